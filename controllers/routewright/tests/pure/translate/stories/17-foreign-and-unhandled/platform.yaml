# What the platform team owns: class, connection, data plane, Gateway.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: tyk}
spec:
  controllerName: routewright.dev/tyk
  parametersRef: {group: tyk.tyk.io, kind: OperatorContext, name: edge, namespace: tyk}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: edge, namespace: tyk}
spec:
  secretRef: {name: connection}
  dataPlane:
    serviceRef: {name: gateway}
    tags: [edge]
---
apiVersion: v1
kind: Secret
metadata: {name: connection, namespace: tyk}
stringData: {TYK_MODE: pro, TYK_URL: "http://dashboard.tyk:3000", TYK_AUTH: not-shown, TYK_ORG: 5e9d9544a1dcd60001d0ed20}
---
apiVersion: v1
kind: Service
metadata: {name: gateway, namespace: tyk}
spec:
  type: LoadBalancer
  ports: [{name: http, port: 80}, {name: https, port: 443}]
status:
  loadBalancer: {ingress: [{ip: 192.0.2.10}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: infra}
spec:
  gatewayClassName: tyk
  infrastructure:
    parametersRef: {group: tyk.tyk.io, kind: OperatorContext, name: public}
  listeners:
    - {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: public, namespace: infra}
spec:
  dataPlane:
    serviceRef: {name: gateway, namespace: tyk}
    tags: [edge]
