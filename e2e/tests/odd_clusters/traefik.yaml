apiVersion: v1
kind: Namespace
metadata: {name: projectcontour}
---
{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: contour}, spec: {controller: traefik.io/ingress-controller}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: traefik}, spec: {controllerName: traefik.io/gateway-controller}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: contour, namespace: projectcontour}
spec: {gatewayClassName: traefik, listeners: [{name: http, protocol: HTTP, port: 8000, allowedRoutes: {namespaces: {from: All}}}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: default, namespace: projectcontour}]
---
apiVersion: v1
kind: Service
metadata: {name: envoy, namespace: projectcontour}
spec: {selector: {app: traefik}, ports: [{port: 80, targetPort: 8000}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik, namespace: projectcontour}
spec:
  selector: {matchLabels: {app: traefik}}
  template:
    metadata: {labels: {app: traefik}}
    spec:
      containers:
        - name: traefik
          image: routewright.test/traefik:prebuilt
          args: [--global.checkNewVersion=false, "--entryPoints.web.address=:8000", --providers.kubernetesIngress, --providers.kubernetesGateway]
          readinessProbe: {tcpSocket: {port: 8000}, periodSeconds: 2}
