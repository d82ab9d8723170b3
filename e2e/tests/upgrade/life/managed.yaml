# For a version with managed data planes, in place of the other files.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: managed, namespace: tyk}
spec:
  managed:
    image: routewright.test/tyk-managed:1
    javascript: false
    replicas: 1
    serviceType: ClusterIP
    redis: {image: "routewright.test/valkey:prebuilt"}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: managed}
spec:
  controllerName: routewright.dev/tyk
  parametersRef: {group: tyk.tyk.io, kind: OperatorContext, name: managed, namespace: tyk}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: managed
  listeners:
    - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
    - name: https
      protocol: HTTPS
      port: 443
      hostname: shop.example.com
      tls: {certificateRefs: [{name: certificate}]}
      allowedRoutes: {namespaces: {from: All}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: health, namespace: storage}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /health}}]
      backendRefs: [{name: garage, port: 3903}]
