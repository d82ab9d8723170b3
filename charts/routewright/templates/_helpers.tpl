{{/*
Gives every value that is null or left out its default, since null in the values of a parent chart takes a key away. Each
template begins with it. Maps that users fill as they like (`labels`, `resources`, security contexts) stay as they are: null is
how a key of theirs is taken out. files/values.yaml is a copy of values.yaml, which templates cannot read (a test compares them).
*/}}
{{- define "routewright.defaults" -}}
{{- include "routewright.fill" (dict "values" .Values "defaults" (.Files.Get "files/values.yaml" | fromYaml)) }}
{{- include "routewright.prune" .Values.tyk.managed.settings }}
{{- if .Values.tyk.sessions.enabled }}
{{- $_ := set .Values.tyk.policies "enabled" true }}
{{- end }}
{{- if .Values.tyk.policies.enabled }}
{{- $_ := set .Values.tyk "enabled" true }}
{{- end }}
{{- if .Values.tyk.managed.enabled }}
{{- $_ := set .Values.tyk "enabled" true }}
{{- $_ := set .Values.crds.tyk "enabled" true }}
{{- $extensions := default (list "all") .Values.tyk.extensions }}
{{- $_ := set .Values.tyk "extensions" (ternary $extensions (append $extensions "data-planes" | uniq) (has "all" $extensions)) }}
{{- /* The port of the API of a managed Tyk. */}}
{{- $_ := set .Values.networkPolicy "tykPorts" (append .Values.networkPolicy.tykPorts 63096 | uniq) }}
{{- end }}
{{- /* A release for Tyk alone installs no CRD of Garage, but keeps those that it installed before. */}}
{{- if eq (toString .Values.crds.garage.enabled) "" }}
{{- $wanted := or (include "routewright.garage" .) (eq (include "routewright.whose" (dict "context" . "name" "garagebuckets.garage.rajsingh.info")) "ours") }}
{{- if not (or $wanted .Values.crds.keep (include "routewright.live" .)) }}
{{- fail "crds.keep=false needs crds.garage.enabled set to true or false in a rendering for Tyk alone: it cannot see whether it installed the CRDs of Garage before, and pruning them deletes every GarageBucket" }}
{{- end }}
{{- $_ := set .Values.crds.garage "enabled" (not (empty $wanted)) }}
{{- end }}
{{- end }}

{{- define "routewright.fill" -}}
{{- range $key, $default := .defaults }}
{{- $value := index $.values $key }}
{{- if has $key (list "labels" "resources" "podSecurityContext" "securityContext") }}
{{- else if kindIs "invalid" $value }}
{{- $_ := set $.values $key (deepCopy $default) }}
{{- else if and (kindIs "map" $value) (kindIs "map" $default) }}
{{- include "routewright.fill" (dict "values" $value "defaults" $default) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Removes the nulls and the empty maps from a map, because server-side apply refuses an upgrade to either. `resources: {}` stays, as it
means "no requests". Lists stay whole, and with them every selector.
*/}}
{{- define "routewright.prune" -}}
{{- range $key, $value := . }}
{{- if kindIs "invalid" $value }}
{{- $_ := unset $ $key }}
{{- else if and (kindIs "map" $value) (or $value (ne $key "resources")) }}
{{- include "routewright.prune" $value }}
{{- if not $value }}
{{- $_ := unset $ $key }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "routewright.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "routewright.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 52 | trimSuffix "-" }}
{{- else if contains (include "routewright.name" .) .Release.Name }}
{{- .Release.Name | trunc 52 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "routewright.name" .) | trunc 52 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{/* The namespace of the operator. Templates use this in place of the release's namespace. */}}
{{- define "routewright.namespace" -}}
{{- default .Release.Namespace .Values.namespaceOverride }}
{{- end }}

{{/* Names of cluster-scoped objects: two releases of one name may live in two namespaces. */}}
{{- define "routewright.clusterName" -}}
{{- printf "%s.%s" (include "routewright.fullname" .) (include "routewright.namespace" .) }}
{{- end }}

{{- define "routewright.serviceAccountName" -}}
{{- if not (or .Values.serviceAccount.create .Values.serviceAccount.name) }}
{{- fail "serviceAccount.create=false needs serviceAccount.name: the namespace's default account must not get the operator's rights" }}
{{- end }}
{{- default (include "routewright.fullname" .) .Values.serviceAccount.name }}
{{- end }}

{{- define "routewright.image" -}}
{{- $repository := .Values.image.repository }}
{{- with .Values.global.imageRegistry }}
{{- /* As in Docker, the first part is a registry if it has a dot or a port, or is localhost. */}}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") }}
{{- end }}
{{- if .Values.image.digest }}
{{- printf "%s@%s" $repository .Values.image.digest }}
{{- else }}
{{- printf "%s:%s" $repository (default .Chart.AppVersion .Values.image.tag) }}
{{- end }}
{{- end }}

{{- define "routewright.selectorLabels" -}}
app.kubernetes.io/name: {{ include "routewright.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Labels of every object: the chart's and `commonLabels`. */}}
{{- define "routewright.labels" -}}
{{- include "routewright.withLabels" (dict
  "own" (include "routewright.chartLabels" . | fromYaml) "more" .Values.commonLabels "value" "commonLabels"
  "fixed" (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/managed-by" "routewright.dev/garage-buckets" "routewright.dev/garage-keys" "routewright.dev/tyk")
) }}
{{- end }}

{{/* The field `annotations` in an object's metadata, if it has any: `commonAnnotations`, overridden by `.more`. */}}
{{- define "routewright.annotations" -}}
{{- with include "routewright.overlay" (list .context.Values.commonAnnotations .more) | fromYaml }}
  annotations: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}

{{/* Merges a list of maps, one level deep. A later map wins, also with an empty value. */}}
{{- define "routewright.overlay" -}}
{{- $merged := dict }}
{{- range . }}
{{- range $key, $value := . }}
{{- $_ := set $merged $key $value }}
{{- end }}
{{- end }}
{{- toYaml $merged }}
{{- end }}

{{- define "routewright.chartLabels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{ include "routewright.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/*
Labels of the chart (`.own`) and the user's (`.more`, of the value `.value`), each key once. The user's win, but for the keys that
objects are found by (`.fixed`).
*/}}
{{- define "routewright.withLabels" -}}
{{- $labels := deepCopy .own }}
{{- range $key, $label := .more }}
{{- if and (has $key $.fixed) (ne (toString $label) (get $.own $key)) }}
{{- fail (printf "%s: the label %s is the chart's own, objects are found by it; leave it out" $.value $key) }}
{{- end }}
{{- $_ := set $labels $key $label }}
{{- end }}
{{- toYaml $labels }}
{{- end }}

{{/* Labels of an object that the user may add to: `.context`, `.more`, `.value`. */}}
{{- define "routewright.objectLabels" -}}
{{- include "routewright.withLabels" (dict
  "own" (include "routewright.labels" .context | fromYaml) "more" .more "value" .value
  "fixed" (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/managed-by")
) }}
{{- end }}

{{/*
Labels of the operator's Pods. Those of `routewright.dev` tell which feature a Pod has on: a clean-up looks at them, and waits
until the Pods that write to Tyk are gone.
*/}}
{{- define "routewright.podLabels" -}}
{{- $own := include "routewright.labels" . | fromYaml }}
{{- if .Values.garageBuckets.enabled }}
{{- $_ := set $own "routewright.dev/garage-buckets" "true" }}
{{- end }}
{{- if .Values.garageKeys.enabled }}
{{- $_ := set $own "routewright.dev/garage-keys" "true" }}
{{- end }}
{{- if .Values.tyk.enabled }}
{{- $_ := set $own "routewright.dev/tyk" "true" }}
{{- end }}
{{- include "routewright.withLabels" (dict
  "own" $own "more" .Values.podLabels "value" "podLabels"
  "fixed" (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "routewright.dev/garage-buckets" "routewright.dev/garage-keys" "routewright.dev/tyk")
) }}
{{- end }}

{{/* A controller that needs rights on objects besides reading is on. */}}
{{- define "routewright.anything" -}}
{{- if or .Values.ingress.enabled .Values.gatewayAPI.enabled .Values.garageBuckets.enabled .Values.garageKeys.enabled .Values.tyk.enabled }}true{{ end }}
{{- end }}

{{/* The half for Garage runs: a release for Tyk alone, or for its definitions, has no right on its kinds. */}}
{{- define "routewright.garage" -}}
{{- $tyk := or .Values.tyk.enabled (include "routewright.definitions" .) }}
{{- if or .Values.ingress.enabled .Values.gatewayAPI.enabled .Values.garageBuckets.enabled .Values.garageKeys.enabled (not $tyk) }}true{{ end }}
{{- end }}

{{/* Name of the ConfigMap with the operator's record of the Tyks that its classes led to. The operator creates it. */}}
{{- define "routewright.tykPlaces" -}}
{{- .Release.Name }}-tyk-places
{{- end }}

{{/* TykOasApiDefinitions are looked at. */}}
{{- define "routewright.definitions" -}}
{{- $said := toString .Values.tyk.definitions }}
{{- if or (eq $said "true") (and (eq $said "") .Values.tyk.enabled) }}true{{ end }}
{{- end }}

{{/* Whether the extension listener-sets is enabled. */}}
{{- define "routewright.listenerSets" -}}
{{- if or (has "all" .Values.tyk.extensions) (has "listener-sets" .Values.tyk.extensions) }}true{{ end }}
{{- end }}

{{/*
Whose a CRD in the cluster is: "absent", "ours" (this release installed it) or "other". Without a cluster, as in
`helm template`, it is absent.
*/}}
{{- define "routewright.whose" -}}
{{- $there := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" .name }}
{{- $owner := dig "metadata" "annotations" dict (default dict $there) }}
{{- $release := .context.Release }}
{{- if not $there }}absent
{{- else if and (eq (get $owner "meta.helm.sh/release-name") $release.Name) (eq (get $owner "meta.helm.sh/release-namespace") $release.Namespace) }}ours
{{- else }}other
{{- end }}
{{- end }}

{{/* The rules of the CRD of GarageBuckets are in force, because this release installs it. */}}
{{- define "routewright.ownBuckets" -}}
{{- if and .Values.crds.garage.enabled (ne (include "routewright.whose" (dict "context" . "name" "garagebuckets.garage.rajsingh.info")) "other") }}true{{ end }}
{{- end }}

{{/*
The release that is there may patch a resource (`.resource`): what only one of its controllers does tells that it was on.
*/}}
{{- define "routewright.managed" -}}
{{- $name := include "routewright.clusterName" .context }}
{{- $roles := list }}
{{- if .context.Values.rbac.create }}
{{- $roles = list (lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" $name) }}
{{- range .context.Values.watchNamespaces }}
{{- $roles = append $roles (lookup "rbac.authorization.k8s.io/v1" "Role" . $name) }}
{{- end }}
{{- end }}
{{- /* With `rbac.create=false` the release has no roles; the labels of its Pods show the same. */}}
{{- $deployment := lookup "apps/v1" "Deployment" (include "routewright.namespace" .context) (include "routewright.fullname" .context) }}
{{- $feature := ternary (replace "garage" "garage-" .resource) "tyk" (hasPrefix "garage" .resource) }}
{{- $managed := hasKey (dig "spec" "template" "metadata" "labels" dict (default dict $deployment)) (printf "routewright.dev/%s" $feature) }}
{{- $resource := .resource }}
{{- range $roles }}
{{- range (dig "rules" list (default dict .)) }}
{{- if and (has $resource (default list .resources)) (has "patch" (default list .verbs)) }}
{{- $managed = true }}
{{- end }}
{{- end }}
{{- end }}
{{- if $managed }}true{{ end }}
{{- end }}

{{/* The annotations of the live context of the managed class, during an upgrade of a release that had Tyk on. */}}
{{- define "routewright.contextAnnotations" -}}
{{- if and .Release.IsUpgrade (.Capabilities.APIVersions.Has "tyk.tyk.io/v1alpha1/OperatorContext") (include "routewright.managed" (dict "context" . "resource" "gatewayclasses/status")) }}
{{- $name := printf "%s-managed" (include "routewright.fullname" .) }}
{{- $live := lookup "tyk.tyk.io/v1alpha1" "OperatorContext" (include "routewright.namespace" .) $name }}
{{- dig "metadata" "annotations" dict (default dict $live) | toYaml }}
{{- end }}
{{- end }}

{{/*
A rollback can delete the managed class, which then stays while it has Gateways. Helm would time out waiting for it, so
the release leaves it out, unless the values would change which controller or namespaces it has.
*/}}
{{- define "routewright.classIsTerminating" -}}
{{- if and .Release.IsUpgrade (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass") }}
{{- $class := lookup "gateway.networking.k8s.io/v1" "GatewayClass" "" .Values.tyk.managed.className | default dict }}
{{- $live := list (dig "spec" "controllerName" "" $class) (dig "metadata" "annotations" "routewright.dev/gateway-namespaces" "" $class) }}
{{- $wanted := list .Values.tyk.controllerName (join "," .Values.tyk.managed.gatewayNamespaces) }}
{{- if and (dig "metadata" "deletionTimestamp" "" $class) (deepEqual $live $wanted) }}true{{ end }}
{{- end }}
{{- end }}

{{/* Helm renders for a cluster that it talks to: only then a list is an object, even an empty one. */}}
{{- define "routewright.live" -}}
{{- if lookup "batch/v1" "Job" (include "routewright.namespace" .) "" }}true{{ end }}
{{- end }}

{{/*
When the Job `.job` cleans up what its controller (`.enabled`) left: `.uninstall`; or after an upgrade that switches the
controller off, and after each one that follows until it has succeeded (a Job that failed stays), and on uninstall in case it has
not. Empty: never.

A rendering without a cluster has no hook: `kubectl apply` would run it with the rest. Argo CD runs hooks as hooks, and has to be
named (`hooksRunBy`).
*/}}
{{- define "routewright.cleanupWhen" -}}
{{- $failed := lookup "batch/v1" "Job" (include "routewright.namespace" .context) .job }}
{{- if .enabled }}
{{- if or (include "routewright.live" .context) (eq .context.Values.hooksRunBy "argocd") }}{{ .uninstall }}{{ end }}
{{- else if or $failed (include "routewright.managed" .) }}post-upgrade,{{ .uninstall }}
{{- end }}
{{- end }}

{{/* Annotations of a hook: `.context`, `.when`, `.policy`, `.weight`, and optionally `.more`. */}}
{{- define "routewright.cleanupHook" -}}
{{- $own := dict "helm.sh/hook" .when "helm.sh/hook-delete-policy" .policy "helm.sh/hook-weight" .weight }}
{{- include "routewright.overlay" (list .context.Values.commonAnnotations .more $own) }}
{{- end }}

{{/* The account of the clean-up Job `.name`. It equals `.name` if the chart creates the account. */}}
{{- define "routewright.cleanupAccount" -}}
{{- $values := .context.Values }}
{{- $values.jobs.serviceAccountName | default (ternary .name $values.serviceAccount.name $values.serviceAccount.create) }}
{{- end }}

{{/* A clean-up Job: `.context`, `.name`, `.when`, `.backoffLimit`, `.args`, `.env`, and `.ca` if it uses `extraCA`. */}}
{{- define "routewright.cleanupJob" -}}
{{- $ := .context }}
{{- $annotations := include "routewright.overlay" (list $.Values.jobs.annotations (dict "helm.sh/hook-output-log-policy" "hook-failed")) | fromYaml }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" $ | nindent 4 }}
  annotations:
    {{- /* One that failed stays, so that its log can be read; the next one replaces it. */}}
    {{- include "routewright.cleanupHook" (dict "context" $ "when" .when "weight" "0" "policy" "before-hook-creation,hook-succeeded" "more" $annotations) | nindent 4 }}
spec:
  backoffLimit: {{ .backoffLimit }}
  activeDeadlineSeconds: 240
  {{- with $.Values.jobs.ttlSecondsAfterFinished }}
  ttlSecondsAfterFinished: {{ int . }}
  {{- end }}
  template:
    metadata:
      labels: {{- include "routewright.hookPodLabels" (dict "context" $ "role" "cleanup") | nindent 8 }}
      {{- with include "routewright.overlay" (list $.Values.podAnnotations $.Values.jobs.podAnnotations) | fromYaml }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "routewright.cleanupAccount" . }}
      automountServiceAccountToken: true
      {{- include "routewright.hookPodSpec" (dict "context" $ "role" "cleanup" "args" .args "env" .env "ca" .ca) | trim | nindent 6 }}
{{- end }}

{{/* A hook that lets the Pods of a clean-up out, where a namespace lets none: `.name`, `.when`, `.policy`, `.context`;
`.tyk` when they speak to Tyk. */}}
{{- define "routewright.cleanupNetwork" -}}
{{- $ := .context }}
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" $ | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" .when "weight" "-2" "policy" .policy) | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ include "routewright.name" $ }}-cleanup
      app.kubernetes.io/instance: {{ $.Release.Name }}
  policyTypes: [Ingress, Egress]
  egress: {{- include "routewright.egress" (dict "context" $ "garage" false "tyk" .tyk) | nindent 2 }}
{{- end }}
{{- end }}

{{/* What the Pods of the operator, and of its clean-up, may reach: `.context`; `.garage` and `.tyk` when they speak to these. */}}
{{- define "routewright.egress" -}}
{{- $values := .context.Values -}}
# DNS. The DNS Pods of OpenShift listen on 5353.
- ports:
  - {protocol: UDP, port: 53}
  - {protocol: TCP, port: 53}
  - {protocol: UDP, port: 5353}
  - {protocol: TCP, port: 5353}
# A rule without ports would let everything out, so no ports, no rule.
{{- with $values.networkPolicy.apiServerPorts }}
# The API server: its address is no Pod's, so only the port can be named.
- ports:
{{- range . }}
  - {protocol: TCP, port: {{ . }}}
{{- end }}
{{- end }}
{{- if and .garage $values.networkPolicy.garageAdminPorts }}
# Garage's Admin APIs.
- ports:
{{- range $values.networkPolicy.garageAdminPorts }}
  - {protocol: TCP, port: {{ . }}}
{{- end }}
{{- end }}
{{- if and .tyk $values.networkPolicy.tykPorts }}
# The APIs of Tyk.
- ports:
{{- range $values.networkPolicy.tykPorts }}
  - {protocol: TCP, port: {{ . }}}
{{- end }}
{{- end }}
{{- if $values.otel.endpoint }}
# The trace collector.
- ports:
  - {protocol: TCP, port: {{ include "routewright.portOf" $values.otel.endpoint }}}
{{- end }}
{{- if and (or .garage .tyk) $values.proxy.url }}
# The proxy.
- ports:
  - {protocol: TCP, port: {{ include "routewright.portOf" $values.proxy.url }}}
{{- end }}
{{- with $values.networkPolicy.extraEgress }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "routewright.caVolume" -}}
- name: extra-ca
  {{- if .Values.extraCA.secretName }}
  secret: {secretName: {{ .Values.extraCA.secretName | quote }}}
  {{- else }}
  configMap: {name: {{ .Values.extraCA.configMapName | quote }}}
  {{- end }}
{{- end }}

{{/* Rights on namespaced objects: in every namespace, or in the watched ones. */}}
{{- define "routewright.rules" -}}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
{{- if include "routewright.garage" . }}
- apiGroups: [garage.rajsingh.info]
  resources: [garagebuckets, garageclusters, garagereferencegrants]
  verbs: [list, watch]
# The exposure controllers state their condition even while they are switched off.
- apiGroups: [garage.rajsingh.info]
  resources: [garagebuckets/status]
  verbs: [patch]
{{- end }}
{{- if or .Values.ingress.enabled .Values.gatewayAPI.enabled .Values.garageKeys.enabled }}
# Optional: whether the backend of a website and the endpoint of a key exist.
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
{{- end }}
{{- if .Values.ingress.enabled }}
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [get, list, watch, create, patch, delete]
{{- end }}
{{- if .Values.gatewayAPI.enabled }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes]
  verbs: [get, list, watch, create, patch, delete]
{{- end }}
{{- if .Values.garageBuckets.enabled }}
# Finalizers and annotations of a bucket, and the status of clusters.
- apiGroups: [garage.rajsingh.info]
  resources: [garagebuckets, garageclusters/status]
  verbs: [patch]
# Admin tokens, each read by its name.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
{{- end }}
{{- if .Values.garageKeys.enabled }}
- apiGroups: [garage.rajsingh.info]
  resources: [garagekeys]
  verbs: [list, watch, patch]
- apiGroups: [garage.rajsingh.info]
  resources: [garagekeys/status, garageclusters/status]
  verbs: [patch]
# The Secrets of keys. The operator lists only those with its labels, and reads tokens and keys to import by name.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch, delete]
{{- end }}
{{- end }}

{{/* Gateway API on Tyk looks at all namespaces, so these rights are cluster-wide. */}}
{{- define "routewright.tykRules" -}}
{{- if .Values.tyk.enabled }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways, httproutes, referencegrants]
  verbs: [list, watch]
- apiGroups: [tyk.tyk.io]
  resources: [operatorcontexts]
  # Read again for the credential, which no cache holds.
  verbs: [get, list, watch]
- apiGroups: [tyk.tyk.io]
  resources: [operatorcontexts/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
# Of Secrets and ConfigMaps only names and versions are listed and watched; those that something refers to are read by name.
- apiGroups: [""]
  resources: [secrets, configmaps]
  verbs: [get, list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses/status, gateways/status, httproutes/status]
  verbs: [patch]
# Finalizers, and the annotation of a route that names its APIs.
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, httproutes]
  verbs: [patch]
{{- if include "routewright.listenerSets" . }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [listenersets]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [listenersets/status]
  verbs: [patch]
{{- end }}
{{- if has "grpc-routes" .Values.tyk.extensions }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [grpcroutes]
  verbs: [list, watch, patch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [grpcroutes/status]
  verbs: [patch]
{{- end }}
{{- if has "backend-tls" .Values.tyk.extensions }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [backendtlspolicies]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [backendtlspolicies/status]
  verbs: [patch]
{{- end }}
{{- if .Values.tyk.policies.enabled }}
- apiGroups: [tyk.tyk.io]
  resources: [securitypolicies]
  verbs: [list, watch, patch]
- apiGroups: [tyk.tyk.io]
  resources: [securitypolicies/status]
  verbs: [patch]
- apiGroups: [routewright.dev]
  resources: [authenticationfilters, limitfilters]
  verbs: [list, watch]
- apiGroups: [routewright.dev]
  resources: [authenticationfilters/status, limitfilters/status]
  verbs: [patch]
{{- end }}
{{- if .Values.tyk.sessions.enabled }}
- apiGroups: [tyk.tyk.io]
  resources: [tyksessions]
  verbs: [list, watch, patch]
- apiGroups: [tyk.tyk.io]
  resources: [tyksessions/status]
  verbs: [patch]
# The Secrets of generated keys.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
{{- end }}
{{- if .Values.tyk.managed.enabled }}
# The objects of managed data planes. `get` finds the owner of a foreign object that has the name of one.
- apiGroups: [""]
  resources: [secrets, services]
  verbs: [get, create, patch, delete]
- apiGroups: [tyk.tyk.io]
  resources: [operatorcontexts]
  verbs: [create, patch, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# Why a Pod of a data plane does not run.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
{{- end }}
{{- end }}
{{- if include "routewright.definitions" . }}
- apiGroups: [tyk.tyk.io]
  resources: [tykoasapidefinitions]
  verbs: [list, watch]
- apiGroups: [tyk.tyk.io]
  resources: [tykoasapidefinitions/status]
  verbs: [patch]
{{- end }}
{{- end }}

{{/* Traces: the standard's variables, and none without an endpoint. */}}
{{- define "routewright.otelEnv" -}}
{{- with .Values.otel }}
{{- if .endpoint }}
- name: OTEL_EXPORTER_OTLP_ENDPOINT
  value: {{ .endpoint | quote }}
{{- if .headersSecret.name }}
- name: OTEL_EXPORTER_OTLP_HEADERS
  valueFrom:
    secretKeyRef: {name: {{ .headersSecret.name | quote }}, key: {{ .headersSecret.key | quote }}}
{{- end }}
{{- with .sampler }}
- name: OTEL_TRACES_SAMPLER
  value: {{ . | quote }}
{{- end }}
{{- with .samplerArg }}
- name: OTEL_TRACES_SAMPLER_ARG
  value: {{ . | quote }}
{{- end }}
{{- with .serviceName }}
- name: OTEL_SERVICE_NAME
  value: {{ . | quote }}
{{- end }}
{{- with .resourceAttributes }}
{{- $pairs := list }}
{{- range $key, $value := . }}
{{- $pairs = append $pairs (printf "%s=%s" $key $value) }}
{{- end }}
- name: OTEL_RESOURCE_ATTRIBUTES
  value: {{ join "," $pairs | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The port that a URL names; that of its scheme when it names none. */}}
{{- define "routewright.portOf" -}}
{{- $scheme := ternary "443" "80" (hasPrefix "https:" .) }}
{{- regexFind "[0-9]+$" (regexFind ":[0-9]+(/|$)" . | trimSuffix "/") | default $scheme }}
{{- end }}

{{/* The paths in `value` that `schema` does not know, each after a space. */}}
{{- define "routewright.unknownFields" -}}
{{- if and (kindIs "map" .value) .schema.properties }}
{{- range $name, $value := .value }}
{{- $path := printf "%s.%s" $.path $name }}
{{- if hasKey $.schema.properties $name }}
{{- include "routewright.unknownFields" (dict "path" $path "value" $value "schema" (get $.schema.properties $name)) }}
{{- else }} {{ $path }}
{{- end }}
{{- end }}
{{- else if and (kindIs "slice" .value) (hasKey .schema "items") }}
{{- range $index, $value := .value }}
{{- include "routewright.unknownFields" (dict "path" (printf "%s[%d]" $.path $index) "value" $value "schema" $.schema.items) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The values in tyk.managed.settings that the API server would drop without a word. */}}
{{- define "routewright.unknownSettings" -}}
{{- with .Values.tyk.managed.settings }}
{{- $version := first ($.Files.Get "files/crds/tyk.tyk.io_operatorcontexts.yaml" | fromYaml).spec.versions }}
{{- $schema := $version.schema.openAPIV3Schema.properties.spec.properties.managed }}
{{- include "routewright.unknownFields" (dict "path" "tyk.managed.settings" "value" . "schema" $schema) | trim | replace " " ", " }}
{{- end }}
{{- end }}
