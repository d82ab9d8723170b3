# One good rule, one with retries: the good one is served, and the message begins with Dropped Rule.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: half, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /good}}]
      backendRefs: [{name: web, port: 8080}]
    - matches: [{path: {value: /bad}}]
      retry: {attempts: 3}
      backendRefs: [{name: web, port: 8080}]
