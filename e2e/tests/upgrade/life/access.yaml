# For a version with TykSessions: a protected route to Garage's health check, its policy, and one generated key.
apiVersion: v1
kind: ConfigMap
metadata: {name: members, namespace: storage}
data:
  oas.yaml: |
    openapi: 3.0.3
    info: {title: members, version: 1.0.0}
    paths: {}
    components: {securitySchemes: {apiKey: {type: apiKey, in: header, name: X-Key}}}
    security: [{apiKey: []}]
    x-tyk-api-gateway:
      info: {name: members, state: {active: true}}
      server: {authentication: {enabled: true, securitySchemes: {apiKey: {enabled: true}}}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: members, namespace: storage}
spec:
  tykOAS: {configmapRef: {name: members, keyName: oas.yaml}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: members}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: members, namespace: storage}
spec:
  parentRefs: [{name: public, namespace: tyk, sectionName: http}]
  hostnames: [members.example.com]
  rules:
    - matches: [{path: {value: /health}}]
      backendRefs: [{name: garage, port: 3903}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: SecurityPolicy
metadata: {name: members, namespace: storage}
spec:
  access_rights_array: [{kind: HTTPRoute, name: members}]
  rate: 100
  per: 1
  quota_max: 100000
  quota_renewal_rate: 86400
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykSession
metadata: {name: ada, namespace: storage}
spec:
  policies: [{name: members}]
