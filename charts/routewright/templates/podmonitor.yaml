{{/* The settings of a scrape, from the values of a ServiceMonitor or PodMonitor. */}}
{{- define "routewright.scrapeEndpoint" -}}
path: /metrics
interval: {{ .interval }}
{{- with .scrapeTimeout }}
scrapeTimeout: {{ . }}
{{- end }}
{{- with .relabelings }}
relabelings: {{- toYaml . | nindent 0 }}
{{- end }}
{{- with .metricRelabelings }}
metricRelabelings: {{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}
{{- include "routewright.defaults" . }}
{{- if .Values.podMonitor.enabled }}
{{- if .Values.serviceMonitor.enabled }}
{{- fail "podMonitor.enabled and serviceMonitor.enabled: choose one, or every sample is counted twice" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ .Values.podMonitor.namespace | default (include "routewright.namespace" $) | quote }}
  labels: {{- include "routewright.objectLabels" (dict "context" . "more" .Values.podMonitor.labels "value" "podMonitor.labels") | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $ "more" .Values.podMonitor.annotations) }}
spec:
  selector:
    matchLabels: {{- include "routewright.selectorLabels" . | nindent 6 }}
  namespaceSelector: {matchNames: [{{ include "routewright.namespace" $ | quote }}]}
  podMetricsEndpoints:
  - port: metrics
    {{- include "routewright.scrapeEndpoint" .Values.podMonitor | nindent 4 }}
{{- end }}
