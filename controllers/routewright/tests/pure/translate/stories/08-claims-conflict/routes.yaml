# Two routes on one host and path: the older one is served, and the status of the younger one says so.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: younger, namespace: shop, creationTimestamp: "2026-05-02T00:00:00Z", generation: 4}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /orders}}]
      backendRefs: [{name: web, port: 8080}]
    - matches: [{path: {value: /mine}}]
      backendRefs: [{name: web, port: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: older, namespace: shop, creationTimestamp: "2026-05-01T00:00:00Z"}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [SHOP.example.com]
  rules:
    - matches: [{path: {value: /orders/}}]
      backendRefs: [{name: web, port: 8080}]
