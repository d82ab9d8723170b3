# A canary: 70 to 30, one backend switched off, one headless Service with two ready addresses.
apiVersion: v1
kind: Service
metadata: {name: stable, namespace: shop}
spec: {ports: [{port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: canary, namespace: shop}
spec: {clusterIP: None, ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: canary-x1, namespace: shop, labels: {kubernetes.io/service-name: canary}}
addressType: IPv4
ports: [{name: http, port: 8081}]
endpoints:
  - {addresses: [10.1.0.7], conditions: {ready: true}}
  - {addresses: [10.1.0.8]}
  - {addresses: [10.1.0.9], conditions: {ready: false}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: canary, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [shop.example.com]
  rules:
    - backendRefs:
        - {name: stable, port: 8080, weight: 70}
        - {name: canary, port: 80, weight: 30}
        - {name: retired, port: 80, weight: 0}
