{{- include "routewright.defaults" . }}
{{- if .Values.metrics.service.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "routewright.fullname" . }}-metrics
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.objectLabels" (dict "context" . "more" .Values.metrics.service.labels "value" "metrics.service.labels") | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $ "more" .Values.metrics.service.annotations) }}
spec:
  clusterIP: None
  # Followers are scraped too.
  publishNotReadyAddresses: true
  selector: {{- include "routewright.selectorLabels" . | nindent 4 }}
  ports:
  - {name: metrics, port: {{ .Values.metrics.port }}, targetPort: metrics}
{{- end }}
