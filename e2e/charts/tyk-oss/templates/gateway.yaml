{{- $name := printf "%s-tyk-gateway" .Release.Name }}
{{- $gateway := (index .Values "tyk-gateway").gateway }}
apiVersion: v1
kind: Secret
metadata: {name: tyk-operator-conf}
stringData:
  TYK_MODE: ce
  TYK_URL: http://gateway-svc-{{ $name }}.{{ .Release.Namespace }}.svc:8080
  TYK_AUTH: {{ .Values.global.secrets.APISecret | quote }}
  TYK_ORG: orgid
---
apiVersion: v1
kind: Service
metadata: {name: gateway-svc-{{ $name }}}
spec:
  selector: {app: gateway-{{ $name }}}
  ports: [{name: http, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: gateway-{{ $name }}}
spec:
  replicas: {{ $gateway.replicaCount }}
  selector:
    matchLabels: {app: gateway-{{ $name }}}
  template:
    metadata:
      labels: {app: gateway-{{ $name }}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: gateway
          image: docker.tyk.io/tyk-gateway/tyk-gateway:{{ $gateway.image.tag }}
          env:
            - name: TYK_DOUBLE_SECRET
              valueFrom:
                secretKeyRef: {name: tyk-operator-conf, key: TYK_AUTH}
          readinessProbe: {{ toJson $gateway.readinessProbe }}
          startupProbe: {{ toJson $gateway.startupProbe }}
