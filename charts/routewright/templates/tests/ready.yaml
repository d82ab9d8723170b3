{{- include "routewright.defaults" . }}
{{- /*
`helm test`: a Pod asks every replica for its state, through the headless Service. Like the clean-up Jobs, the Pod is missing from
a rendering that kubectl would apply. Argo CD skips test hooks.
*/}}
{{- if and .Values.metrics.service.enabled (or (include "routewright.live" .) (eq .Values.hooksRunBy "argocd")) }}
{{- $name := printf "%s-test" (include "routewright.fullname" .) }}
{{- $namespace := include "routewright.namespace" . }}
{{- $annotations := include "routewright.overlay" (list .Values.podAnnotations .Values.jobs.podAnnotations (dict "helm.sh/hook-output-log-policy" "hook-failed")) | fromYaml }}
{{- $address := printf "%s-metrics.%s.svc:%d" (include "routewright.fullname" .) $namespace (int .Values.probes.port) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "routewright.hookPodLabels" (dict "context" $ "role" "test") | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" "test" "weight" "0" "policy" "before-hook-creation,hook-succeeded" "more" $annotations) | nindent 4 }}
spec:
  # For the account's pull secrets and admission rules; the Pod gets no token.
  serviceAccountName: {{ include "routewright.serviceAccountName" . }}
  automountServiceAccountToken: false
  {{- include "routewright.hookPodSpec" (dict "context" $ "role" "test" "args" (list "probe" $address) "env" list "ca" false) | trim | nindent 2 }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" "test" "weight" "-2" "policy" "before-hook-creation,hook-succeeded,hook-failed") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ include "routewright.name" . }}-test
      app.kubernetes.io/instance: {{ .Release.Name }}
  policyTypes: [Ingress, Egress]
  egress:
  - ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
    - {protocol: UDP, port: 5353}
    - {protocol: TCP, port: 5353}
  - to:
    - podSelector:
        matchLabels: {{- include "routewright.selectorLabels" . | nindent 10 }}
    ports:
    - {protocol: TCP, port: {{ .Values.probes.port }}}
{{- end }}
{{- end }}
