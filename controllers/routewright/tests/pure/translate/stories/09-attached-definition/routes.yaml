# A definition attached to a route, one attached to the Gateway (which the first replaces), one that sets what the route
# sets, and one that belongs to Tyk Operator.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [shop.example.com]
  rules: [{backendRefs: [{name: web, port: 8080}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: plain, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [plain.example.com]
  rules: [{backendRefs: [{name: web, port: 8080}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: broken, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [broken.example.com]
  rules: [{backendRefs: [{name: web, port: 8080}]}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: documents, namespace: shop}
data:
  limits.yaml: |
    openapi: 3.0.3
    info: {title: limits, version: 1.0.0}
    paths: {}
    x-tyk-api-gateway:
      info: {name: limits, state: {active: true}}
      server: {authentication: {enabled: true, securitySchemes: {key: {enabled: true}}}}
      upstream: {rateLimit: {enabled: true, rate: 10, per: 1s}}
    components: {securitySchemes: {key: {type: apiKey, in: header, name: Authorization}}}
    security: [{key: []}]
  domain.json: |
    {"openapi": "3.0.3", "info": {"title": "x", "version": "1"}, "paths": {},
     "x-tyk-api-gateway": {"info": {"name": "x", "state": {"active": true}}, "upstream": {},
       "server": {"customDomain": {"enabled": true, "name": "stolen.example.com"}}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: everywhere, namespace: infra}
data:
  oas.json: |
    {"openapi": "3.0.3", "info": {"title": "cors", "version": "1"}, "paths": {},
     "x-tyk-api-gateway": {"info": {"name": "cors", "state": {"active": true}}, "server": {}, "upstream": {},
       "middleware": {"global": {"cors": {"enabled": true, "allowedOrigins": ["https://example.com"]}}}}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: limits, namespace: shop}
spec:
  tykOAS: {configmapRef: {name: documents, keyName: limits.yaml}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: domain, namespace: shop}
spec:
  tykOAS: {configmapRef: {name: documents, keyName: domain.json}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: broken}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: everywhere, namespace: infra}
spec:
  tykOAS: {configmapRef: {name: everywhere, keyName: oas.json}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: public}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: not-attached, namespace: shop}
spec:
  tykOAS: {configmapRef: {name: documents, keyName: limits.yaml}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: nowhere}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: tyk-operators, namespace: shop}
spec:
  tykOAS: {configmapRef: {name: documents, keyName: limits.yaml}}
