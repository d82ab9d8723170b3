# A gate stands in front of each limited rule. The open rule's leaf counts by itself, and the protected one has a limiter.
apiVersion: routewright.dev/v1alpha1
kind: LimitFilter
metadata: {name: office, namespace: shop}
spec:
  allow: [192.0.2.0/24, "2001:db8::/32"]
  deny: [192.0.2.66]
  rate: {requests: 100, per: 1m, by: Address}
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: keys, namespace: shop}
spec: {apiKey: {}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /status}}]
      filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: LimitFilter, name: office}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /api}}]
      filters:
        - {type: ExtensionRef, extensionRef: {group: routewright.dev, kind: LimitFilter, name: office}}
        - {type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: keys}}
      backendRefs: [{name: web, port: 80}]
