# The Gateway asks for an address that its load balancer does not have.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: tyk
  addresses: [{value: 192.0.2.11}]
  listeners:
    - {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
status:
  conditions: [{type: routewright.dev/DataPlaneReady, status: "True"}]
