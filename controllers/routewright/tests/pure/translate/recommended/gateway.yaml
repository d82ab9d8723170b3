# The Gateway of each story that has none of its own.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: tyk
  listeners:
    - {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
status:
  conditions: [{type: routewright.dev/DataPlaneReady, status: "True"}]
