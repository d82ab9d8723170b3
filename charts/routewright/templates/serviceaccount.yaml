{{- include "routewright.defaults" . }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "routewright.serviceAccountName" . }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $ "more" .Values.serviceAccount.annotations) }}
# Only the Pod that asks for the token gets it.
automountServiceAccountToken: false
{{- end }}
