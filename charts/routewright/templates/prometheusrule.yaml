{{- include "routewright.defaults" . }}
{{- if .Values.prometheusRule.enabled }}
{{- if not (or .Values.serviceMonitor.enabled .Values.prometheusRule.selector) }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled, or the labels of your own scraping in prometheusRule.selector: without this release's series RoutewrightDown would always fire" }}
{{- end }}
{{- $job := printf "namespace=%q,service=\"%s-metrics\"" (include "routewright.namespace" .) (include "routewright.fullname" .) }}
{{- $job = default $job .Values.prometheusRule.selector }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ include "routewright.namespace" $ }}
  labels: {{- include "routewright.objectLabels" (dict "context" . "more" .Values.prometheusRule.labels "value" "prometheusRule.labels") | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  groups:
  - name: {{ include "routewright.clusterName" . }}
    rules:
    {{- .Files.Get "files/alerts.yaml" | trim | replace "$release" $job | nindent 4 }}
{{- end }}
