# A definition demands a key. The rule that Tyk cannot serve answers 500.
apiVersion: v1
kind: ConfigMap
metadata: {name: access, namespace: shop}
data:
  oas.yaml: |
    openapi: 3.0.3
    paths: {}
    components: {securitySchemes: {key: {type: apiKey, in: header, name: Authorization}}}
    security: [{key: []}]
    x-tyk-api-gateway:
      server: {authentication: {enabled: true, securitySchemes: {key: {enabled: true}}}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: access, namespace: shop}
spec:
  tykOAS: {configmapRef: {name: access, keyName: oas.yaml}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /orders}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /admin}}]
      retry: {attempts: 2}
      backendRefs: [{name: web, port: 80}]
