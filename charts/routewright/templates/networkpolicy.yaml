{{- include "routewright.defaults" . }}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  podSelector:
    matchLabels: {{- include "routewright.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  # The kubelet's.
  - ports:
    - {protocol: TCP, port: {{ .Values.probes.port }}}
  - ports:
    - {protocol: TCP, port: {{ .Values.metrics.port }}}
    {{- with .Values.networkPolicy.metricsFrom }}
    from: {{- toYaml . | nindent 4 }}
    {{- end }}
  egress: {{- include "routewright.egress" (dict "context" . "garage" (or .Values.garageBuckets.enabled .Values.garageKeys.enabled) "tyk" .Values.tyk.enabled) | nindent 2 }}
{{- end }}
