# A Gateway, a team with an open, a protected and a redirecting rule, and its neighbour `web`.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: tyk-managed
  listeners: [{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.test]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: keys, namespace: files}
spec: {apiKey: {}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: files, namespace: files}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [files.example.test]
  rules:
    - backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /protected}}]
      filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: keys}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /moved}}]
      filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]
