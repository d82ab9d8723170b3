{{- include "routewright.defaults" . }}
{{- $name := printf "%s-managed" (include "routewright.fullname" .) }}
{{- $namespace := include "routewright.namespace" . }}
{{- $isServed := .Capabilities.APIVersions.Has "tyk.tyk.io/v1alpha1/OperatorContext" }}
{{- $live := include "routewright.contextAnnotations" . | fromYaml }}
{{- $owner := dict "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace }}
{{- $metadata := dict "name" $name "namespace" $namespace "labels" (include "routewright.labels" . | fromYaml) }}
{{- $context := dict "apiVersion" "tyk.tyk.io/v1alpha1" "kind" "OperatorContext" "metadata" $metadata "spec" (dict "managed" dict) }}
{{- if and .Values.tyk.managed.enabled .Values.tyk.managed.className }}
{{- $settings := deepCopy .Values.tyk.managed.settings }}
{{- /* The default of tyk.managed.replicas must not hide a number in the settings. */}}
{{- if and .Values.tyk.managed.replicas (not (and (hasKey $settings "replicas") (eq (int .Values.tyk.managed.replicas) 2))) }}
{{- $_ := set $settings "replicas" .Values.tyk.managed.replicas }}
{{- end }}
{{- with .Values.tyk.managed.otlpEndpoint }}
{{- $_ := set $settings "telemetry" (mergeOverwrite (default dict $settings.telemetry) (dict "endpoint" .)) }}
{{- end }}
{{- /* Server-side apply refuses an upgrade that empties the map. Zero replicas mean the same as no number. */}}
{{- $_ := set $context.spec "managed" (default (dict "replicas" 0) $settings) }}
{{- include "routewright.prune" .Values.tyk.managed.clientAddress }}
{{- with .Values.tyk.managed.clientAddress }}
{{- $_ := set $context.spec "clientAddress" . }}
{{- end }}
{{- $annotations := deepCopy .Values.commonAnnotations }}
{{- with include "routewright.unknownSettings" . }}
{{- $_ := set $annotations "routewright.dev/unknown-settings" . }}
{{- end }}
{{- /* A rendering without a cluster runs no hook, and has no revisions. */}}
{{- $isLive := include "routewright.live" . }}
{{- /*
Helm cannot create an object together with its CRD. Until the CRD is served, the context is a hook that carries the release's
ownership, so that the next upgrade adopts it. A rollback runs the hook again, which restores its settings.
*/}}
{{- if and $isLive (not $isServed) }}
{{- $annotations = mergeOverwrite $annotations $owner (dict "helm.sh/hook" "post-install,post-upgrade,post-rollback") }}
{{- end }}
{{- /*
A rollback to that revision deletes the context, unless the live object says `keep`. An uninstall looks for `keep` only at the
top of each document, and so still deletes the item of a List.
*/}}
{{- if and $isLive (ne (get $annotations "helm.sh/resource-policy") "keep") }}
{{- $annotations = mergeOverwrite $annotations (dict "helm.sh/resource-policy" "keep" "routewright.dev/kept-for-rollback" "true") }}
{{- if $isServed }}
{{- $context = dict "apiVersion" "v1" "kind" "List" "items" (list $context) }}
{{- end }}
{{- end }}
{{- with $annotations }}
{{- $_ := set $metadata "annotations" . }}
{{- end }}
{{ toYaml $context }}
{{- if not (include "routewright.classIsTerminating" .) }}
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
{{- else if and (hasKey $live "routewright.dev/kept-for-rollback") (deepEqual $owner (pick $live "meta.helm.sh/release-name" "meta.helm.sh/release-namespace")) }}
{{- /* `keep` also protects the context from the upgrade that drops the class. A hook of the same name deletes it. */}}
{{- $_ := set $metadata "annotations" (dict "helm.sh/hook" "post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") }}
{{ toYaml $context }}
{{- end }}
