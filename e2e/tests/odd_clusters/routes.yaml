apiVersion: v1
kind: Service
metadata: {name: pods, namespace: shop}
spec: {clusterIP: None, selector: {app: web}, ports: [{port: 3000}]}
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: login, namespace: shop}
spec:
  jwt: {issuer: "https://login.test", audiences: [shop], jwksURI: "http://collector.monitoring.svc:8080/keys"}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: kinds, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /service}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /pods}}]
      backendRefs: [{name: pods, port: 3000}]
    - matches: [{path: {value: /hop}}]
      filters: [{type: URLRewrite, urlRewrite: {hostname: inner.test}}]
      backendRefs: [{name: pods, port: 3000}]
    - matches: [{path: {value: /jwt}}]
      filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: login}}]
      backendRefs: [{name: web, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: missing, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /missing}}]
      backendRefs: [{name: missing, port: 80}]
    # Only a share of these requests has no backend, so Tyk looks up a name that does not exist.
    - matches: [{path: {value: /half}}]
      backendRefs: [{name: missing, port: 80}, {name: web, port: 80}]
