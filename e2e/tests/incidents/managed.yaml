# A managed Gateway with settings of its own.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: shop}
spec: {managed: {replicas: 1}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: shop}
spec:
  gatewayClassName: tyk-managed
  infrastructure: {parametersRef: {group: tyk.tyk.io, kind: OperatorContext, name: shop}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: https, protocol: HTTPS, port: 443, hostname: shop.test, tls: {certificateRefs: [{name: shop}]}}
