# Tyk's own settings for the APIs of a route: an API key in the header Authorization, and at most 10 requests a second for each
# API. Listen path, domain, tags and upstream come from the route; the document must not set them.
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-access
  namespace: shop
data:
  oas.yaml: |
    openapi: 3.0.3
    info: {title: shop access, version: 1.0.0}
    paths: {}
    components:
      securitySchemes:
        apiKey: {type: apiKey, in: header, name: Authorization}
    security:
      - apiKey: []
    x-tyk-api-gateway:
      info: {name: shop access, state: {active: true}}
      server:
        authentication:
          enabled: true
          stripAuthorizationData: true
          securitySchemes:
            apiKey: {enabled: true}
      upstream:
        rateLimit: {enabled: true, rate: 10, per: 1s}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata:
  name: shop-access
  namespace: shop
spec:
  tykOAS:
    configmapRef:
      name: shop-access
      keyName: oas.yaml
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: HTTPRoute
      name: shop
