{{- include "routewright.defaults" . }}
{{- if .Values.serviceMonitor.enabled }}
{{- if not .Values.metrics.service.enabled }}
{{- fail "serviceMonitor.enabled needs metrics.service.enabled" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ .Values.serviceMonitor.namespace | default (include "routewright.namespace" $) | quote }}
  labels: {{- include "routewright.objectLabels" (dict "context" . "more" .Values.serviceMonitor.labels "value" "serviceMonitor.labels") | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $ "more" .Values.serviceMonitor.annotations) }}
spec:
  selector:
    matchLabels: {{- include "routewright.selectorLabels" . | nindent 6 }}
  namespaceSelector: {matchNames: [{{ include "routewright.namespace" $ | quote }}]}
  endpoints:
  - port: metrics
    {{- include "routewright.scrapeEndpoint" .Values.serviceMonitor | nindent 4 }}
{{- end }}
