# The port of a Service asks for HTTP/2, WebSocket or TLS.
apiVersion: v1
kind: Service
metadata: {name: h2c, namespace: shop}
spec: {ports: [{port: 80, appProtocol: kubernetes.io/h2c}]}
---
apiVersion: v1
kind: Service
metadata: {name: chat, namespace: shop}
spec: {ports: [{port: 80, appProtocol: kubernetes.io/ws}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: next, namespace: shop}
spec:
  targetRefs: [{group: "", kind: Service, name: next}]
  validation: {wellKnownCACertificates: System, hostname: next.shop.svc.cluster.local}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /h2c}}]
      backendRefs: [{name: h2c, port: 80}]
    - matches: [{path: {value: /chat}}]
      backendRefs: [{name: chat, port: 80}]
    - matches: [{path: {value: /tls}}]
      backendRefs: [{name: next, port: 80}]
