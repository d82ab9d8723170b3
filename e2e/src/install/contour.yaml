apiVersion: v1
kind: ConfigMap
metadata: {name: contour, namespace: projectcontour}
data:
  contour.yaml: |
    gateway:
      gatewayRef: {name: contour, namespace: projectcontour}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: contour, namespace: projectcontour}
spec:
  replicas: 1
  selector: {matchLabels: {app: contour}}
  template:
    metadata: {labels: {app: contour}}
    spec:
      serviceAccountName: contour
      terminationGracePeriodSeconds: 1
      containers:
        - name: contour
          image: CONTOUR_IMAGE
          imagePullPolicy: Never
          args:
            - serve
            - --incluster
            - --insecure
            - --xds-address=0.0.0.0
            - --xds-port=8001
            - --config-path=/config/contour.yaml
            - --ingress-class-name=contour
            - --disable-leader-election
            # Kinds and versions of Gateway API that this Contour expects and newer CRDs do not serve.
            - --disable-feature=tlsroutes
            - --disable-feature=tcproutes
            - --disable-feature=backendtlspolicies
          env:
            - {name: CONTOUR_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          ports: [{containerPort: 8001}, {containerPort: 8000}]
          readinessProbe: {tcpSocket: {port: 8001}, periodSeconds: 1}
          volumeMounts: [{name: config, mountPath: /config}]
      volumes: [{name: config, configMap: {name: contour}}]
---
apiVersion: v1
kind: Service
metadata: {name: contour, namespace: projectcontour}
spec:
  selector: {app: contour}
  ports: [{name: xds, port: 8001}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: envoy, namespace: projectcontour}
spec:
  replicas: 1
  selector: {matchLabels: {app: envoy}}
  template:
    metadata: {labels: {app: envoy}}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      initContainers:
        - name: bootstrap
          image: CONTOUR_IMAGE
          imagePullPolicy: Never
          args:
            - bootstrap
            - /config/envoy.json
            - --xds-address=contour
            - --xds-port=8001
            - --xds-resource-version=v3
            - --admin-address=/config/admin.sock
          env: [{name: CONTOUR_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
          volumeMounts: [{name: config, mountPath: /config}]
      containers:
        - name: envoy
          image: ENVOY_IMAGE
          imagePullPolicy: Never
          args: [-c, /config/envoy.json, --service-cluster, projectcontour, --service-node, $(POD_NAME), --log-level, warn]
          env: [{name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          ports: [{containerPort: 8080}, {containerPort: 8443}, {containerPort: 8002}]
          readinessProbe: {httpGet: {path: /ready, port: 8002}, periodSeconds: 1}
          volumeMounts: [{name: config, mountPath: /config}]
      volumes: [{name: config, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: envoy, namespace: projectcontour}
spec:
  type: LoadBalancer
  selector: {app: envoy}
  ports:
    - {name: http, port: 80, targetPort: 8080}
    - {name: https, port: 443, targetPort: 8443}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: contour}
spec: {controller: projectcontour.io/ingress-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: contour}
spec: {controllerName: projectcontour.io/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: contour, namespace: projectcontour}
spec:
  gatewayClassName: contour
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      allowedRoutes: {namespaces: {from: All}}
