# A GRPCRoute sends its calls to the Pods of its Service.
apiVersion: v1
kind: Service
metadata: {name: orders, namespace: shop}
spec: {ports: [{port: 50051}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: orders-1, namespace: shop, labels: {kubernetes.io/service-name: orders}}
addressType: IPv4
ports: [{port: 50051}]
endpoints: [{addresses: [192.0.2.21]}, {addresses: [192.0.2.22]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: orders, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [rpc.example.com]
  rules:
    - matches: [{method: {service: shop.Orders, method: Get}}]
      backendRefs: [{name: orders, port: 50051}]
