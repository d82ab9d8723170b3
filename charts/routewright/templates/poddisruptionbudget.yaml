{{- include "routewright.defaults" . }}
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicaCount) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  # A Pod that is not ready does no work, so evicting it is safe.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "routewright.selectorLabels" . | nindent 6 }}
{{- end }}
