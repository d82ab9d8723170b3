# The ConfigMap of the definition is missing. A forwarder keeps the requests from other routes.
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
