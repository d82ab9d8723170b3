{{- include "routewright.defaults" . }}
{{- if .Values.grafanaDashboard.enabled }}
{{- $full := include "routewright.fullname" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}-dashboard
  namespace: {{ default (include "routewright.namespace" .) .Values.grafanaDashboard.namespace | quote }}
  labels: {{- include "routewright.objectLabels" (dict "context" . "more" .Values.grafanaDashboard.labels "value" "grafanaDashboard.labels") | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $ "more" .Values.grafanaDashboard.annotations) }}
data:
  {{- range $name, $isWanted := dict "operator" true "garage" (include "routewright.garage" .) "tyk" .Values.tyk.enabled "traffic" .Values.tyk.managed.enabled }}
  {{- if $isWanted }}
  {{ $full }}-{{ $name }}.json: {{ $.Files.Get (printf "files/dashboards/%s.json" $name) | quote }}
  {{- end }}
  {{- end }}
{{- end }}
