# Two hostnames, one of them a wildcard: an API for each. The listener narrows the second route to what both name.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra, sectionName: http}]
  hostnames: [shop.example.com, "*.shop.example.com"]
  rules:
    - backendRefs: [{name: web, port: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: any, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  rules:
    - matches: [{path: {value: /healthz}}, {path: {value: /status/}}]
      backendRefs: [{name: web, port: 8080}]
