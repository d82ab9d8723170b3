# Every story begins with these objects: a managed class, and what the operator creates for the Gateway tyk/public.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: tyk}
spec:
  controllerName: routewright.dev/tyk
  parametersRef: {group: tyk.tyk.io, kind: OperatorContext, name: managed, namespace: routewright}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: managed, namespace: routewright}
spec: {managed: {}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: public-tyk, namespace: tyk}
spec:
  env: {mode: ce, url: "http://public-tyk-control.tyk.svc:63096"}
  secretRef: {name: public-tyk}
---
apiVersion: v1
kind: Secret
metadata: {name: public-tyk, namespace: tyk}
stringData: {TYK_AUTH: not-shown}
---
apiVersion: v1
kind: Service
metadata: {name: public-tyk, namespace: tyk}
spec: {type: LoadBalancer, ports: [{name: http, port: 80}, {name: https, port: 443}]}
status: {loadBalancer: {ingress: [{ip: 192.0.2.10}]}}
---
apiVersion: v1
kind: Secret
metadata: {name: shop, namespace: tyk}
type: kubernetes.io/tls
stringData: {tls.crt: "@CERTIFICATE@", tls.key: "@KEY@"}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: next, namespace: shop}
spec: {ports: [{port: 80}]}
