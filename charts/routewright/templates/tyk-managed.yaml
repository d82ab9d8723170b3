{{- include "routewright.defaults" . }}
{{- if and .Values.tyk.managed.enabled .Values.tyk.managed.className }}
{{- $name := printf "%s-managed" (include "routewright.fullname" .) }}
{{- $namespace := include "routewright.namespace" . }}
{{- $annotations := deepCopy .Values.commonAnnotations }}
{{- /*
Helm cannot create an object together with its CRD. Until the CRD is served, the context is a hook that carries the release's
ownership, so that the next upgrade adopts it. A rendering without a cluster runs no hook, and needs none.
*/}}
{{- if and (include "routewright.live" .) (not (.Capabilities.APIVersions.Has "tyk.tyk.io/v1alpha1/OperatorContext")) }}
{{- $_ := set $annotations "helm.sh/hook" "post-install,post-upgrade" }}
{{- $_ := set $annotations "meta.helm.sh/release-name" .Release.Name }}
{{- $_ := set $annotations "meta.helm.sh/release-namespace" .Release.Namespace }}
{{- end }}
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- $settings := deepCopy .Values.tyk.managed.settings }}
  {{- with .Values.tyk.managed.replicas }}
  {{- $_ := set $settings "replicas" . }}
  {{- end }}
  managed: {{- toYaml $settings | nindent 4 }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ .Values.tyk.managed.className | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- $allowed := dict }}
  {{- with .Values.tyk.managed.gatewayNamespaces }}
  {{- $_ := set $allowed "routewright.dev/gateway-namespaces" (join "," .) }}
  {{- end }}
  {{- with merge $allowed .Values.commonAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  controllerName: {{ .Values.tyk.controllerName | quote }}
  parametersRef:
    group: tyk.tyk.io
    kind: OperatorContext
    name: {{ $name }}
    namespace: {{ $namespace | quote }}
{{- end }}
