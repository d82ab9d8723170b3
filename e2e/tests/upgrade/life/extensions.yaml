# For a version with extensions: a selector with its dispatcher, an exact path, and a ListenerSet.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: shared, namespace: tyk}
spec:
  gatewayClassName: tyk
  allowedListeners: {namespaces: {from: All}}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: shared.example.com}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: canary, namespace: shop}
spec:
  parentRef: {name: shared, namespace: tyk}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: canary.example.com}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: canary, namespace: shop}
spec:
  parentRefs: [{kind: ListenerSet, name: canary}]
  rules:
    - matches: [{headers: [{name: X-Canary, value: always}]}]
      backendRefs: [{name: web-next, port: 80}]
    - matches: [{path: {type: Exact, value: /cart}}]
      timeouts: {request: 5s}
      backendRefs: [{name: web, port: 80}]
