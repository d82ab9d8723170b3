# A Gateway on that Tyk.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: tyk}
spec:
  env: {mode: ce, url: "http://shop-tyk.$NAMESPACE.svc"}
  secretRef: {name: tyk}
  dataPlane: {serviceRef: {name: shop-tyk}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: $NAMESPACE}
spec:
  controllerName: routewright.dev/tyk
  parametersRef: {group: tyk.tyk.io, kind: OperatorContext, namespace: $NAMESPACE, name: tyk}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: shop}
spec: {gatewayClassName: $NAMESPACE, listeners: [{name: http, protocol: HTTP, port: 80}]}
