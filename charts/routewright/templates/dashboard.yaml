{{- include "routewright.defaults" . }}
{{- if .Values.grafanaDashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "routewright.fullname" . }}-dashboard
  namespace: {{ include "routewright.namespace" $ }}
  labels: {{- include "routewright.objectLabels" (dict "context" . "more" .Values.grafanaDashboard.labels "value" "grafanaDashboard.labels") | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
data:
  {{ include "routewright.fullname" . }}.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
