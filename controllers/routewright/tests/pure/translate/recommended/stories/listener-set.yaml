# A ListenerSet takes one host, so a guard keeps the route for the wildcard away from it.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: tyk
  allowedListeners: {namespaces: {from: All}}
  listeners:
    - {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
status:
  conditions: [{type: routewright.dev/DataPlaneReady, status: "True"}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: admin, namespace: shop}
spec:
  parentRef: {name: public, namespace: tyk}
  listeners: [{name: admin, port: 80, protocol: HTTP, hostname: admin.example.com}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: ["*.example.com"]
  rules:
    - backendRefs: [{name: web, port: 80}]
