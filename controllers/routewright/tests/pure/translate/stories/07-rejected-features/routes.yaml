# One feature that cannot be served in each route: nothing of them is, and each message names its field.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: exact, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  rules:
    - matches: [{path: {type: Exact, value: /login}}]
      backendRefs: [{name: web, port: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: headers, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  rules:
    - matches: [{headers: [{name: version, value: two}]}]
      backendRefs: [{name: web, port: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: timeouts, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  rules:
    - timeouts: {request: 1s}
      backendRefs: [{name: web, port: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: secret, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  rules:
    - filters:
        - type: RequestHeaderModifier
          requestHeaderModifier: {set: [{name: authorization, value: "Bearer $secret_env.token"}]}
      backendRefs: [{name: web, port: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: later, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  rules:
    - filters: [{type: Teleport, teleport: {to: mars}}]
      backendRefs: [{name: web, port: 8080}]
