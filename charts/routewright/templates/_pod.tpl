{{/* The parts that the Pods of the operator, of the clean-up Jobs and of `helm test` share. Renders no object. */}}

{{/* Refuses values that the API server or the operator would refuse later, with a less clear message. */}}
{{- define "routewright.checkPodValues" -}}
{{- $volumes := include "routewright.volumes" (dict "context" . "ca" true) | fromYamlArray }}
{{- $containers := concat (list (dict "name" "routewright")) .Values.initContainers .Values.extraContainers }}
{{- range $value, $entries := dict "extraEnv" .Values.extraEnv "jobs.extraEnv" .Values.jobs.extraEnv "extraVolumes" $volumes "initContainers, extraContainers" $containers }}
{{- $names := list }}
{{- range $entries }}
{{- if has .name $names }}
{{- fail (printf "%s: %s is there twice" $value .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- end }}
{{- end }}
{{- range .Values.extraArgs }}
{{- if regexMatch "^--(instance|tyk-controller-name|tyk-cluster-id)(=|$)" . }}
{{- fail (printf "extraArgs: %s would not reach the clean-up Jobs, which would then clean up another installation; use the release name, tyk.controllerName or tyk.clusterId" .) }}
{{- end }}
{{- end }}
{{- if not (regexMatch "^([a-z0-9-]+([.][a-z0-9-]+)*)?$" (.Values.clusterDomain | default "")) }}
{{- fail "clusterDomain: write a domain in lower case and without a dot at either end, such as cluster.local, or leave it empty" }}
{{- end }}
{{- if contains "://" (.Values.global.imageRegistry | default "") }}
{{- fail "global.imageRegistry: write a host with an optional port and path, and no scheme, such as mirror.example.com/hub" }}
{{- end }}
{{- if eq (int .Values.metrics.port) (int .Values.probes.port) }}
{{- fail "metrics.port and probes.port must differ" }}
{{- end }}
{{- if and .Values.proxy.credentialsSecret.name (not .Values.proxy.url) }}
{{- fail "proxy.credentialsSecret needs proxy.url" }}
{{- end }}
{{- end }}

{{/*
Refuses two aliases of this chart in one release and namespace: they would share a Lease, and one of them would never act.
`.Release` is the only map that subcharts share, so each notes its namespace there.
*/}}
{{- define "routewright.checkLease" -}}
{{- if and .Values.leaderElection.enabled (kindIs "map" .Release) }}
{{- $namespace := include "routewright.namespace" . }}
{{- $key := printf "routewright.dev/lease/%s" $namespace }}
{{- $holder := get .Release $key | default .Template.BasePath }}
{{- if ne $holder .Template.BasePath }}
{{- fail (printf "%s and %s would share the Lease %s/%s-leader, and only one would act: give one of them a namespaceOverride" (dir $holder) (dir .Template.BasePath) $namespace .Release.Name) }}
{{- end }}
{{- $_ := set .Release $key $holder }}
{{- end }}
{{- end }}

{{- define "routewright.strategy" -}}
{{- /* Without a lease, the old replica must be gone before the new one acts. */}}
{{- $wanted := .Values.strategy }}
{{- $type := $wanted.type | default (ternary "RollingUpdate" "Recreate" (or .Values.leaderElection.enabled (not (empty $wanted.rollingUpdate)))) }}
{{- if eq $type "Recreate" -}}
type: Recreate
{{- else if not .Values.leaderElection.enabled }}
{{- fail "strategy: a rolling update needs leaderElection.enabled: two replicas would write against each other" }}
{{- else }}
{{- /*
The defaults are written out, so that server-side apply removes them on a change to Recreate. In the node's network, a new Pod
may need the ports of the old one.
*/}}
{{- $defaults := ternary (dict "maxSurge" 0 "maxUnavailable" 1) (dict "maxSurge" "25%" "maxUnavailable" "25%") .Values.hostNetwork -}}
type: RollingUpdate
rollingUpdate: {{- include "routewright.overlay" (list $defaults $wanted.rollingUpdate) | nindent 2 }}
{{- end }}
{{- end }}

{{/* The names of a list of pull secrets, separated by commas. */}}
{{- define "routewright.secretNames" -}}
{{- $names := list }}
{{- range . }}
{{- $names = append $names (ternary (dict "name" .) . (kindIs "string" .)).name }}
{{- end }}
{{- join "," $names }}
{{- end }}

{{/* Fields of a PodSpec that are the same in every Pod. */}}
{{- define "routewright.sharedPodSpec" -}}
# The operator asks for no Service by a variable.
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- $secrets := list }}
{{- range concat .Values.global.imagePullSecrets .Values.imagePullSecrets }}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets: {{- toYaml . | nindent 0 }}
{{- end }}
{{- if .Values.hostNetwork }}
hostNetwork: true
{{- end }}
{{- with .Values.dnsPolicy | default (ternary "ClusterFirstWithHostNet" "" .Values.hostNetwork) }}
dnsPolicy: {{ . }}
{{- end }}
{{- with .Values.dnsConfig }}
dnsConfig: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.hostAliases }}
hostAliases: {{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}

{{/* The variables `.own`, then those of the proxy (if `.proxy`), `extraEnv` and `.more`. A later variable replaces an earlier one of its name. */}}
{{- define "routewright.environment" -}}
{{- $environment := list }}
{{- $proxy := ternary (include "routewright.proxyEnv" .context | fromYamlArray) list .proxy }}
{{- range $layer := list .own $proxy .context.Values.extraEnv (default list .more) }}
{{- $names := list }}
{{- range $layer }}
{{- $names = append $names .name }}
{{- end }}
{{- $kept := list }}
{{- range $environment }}
{{- if not (has .name $names) }}
{{- $kept = append $kept . }}
{{- end }}
{{- end }}
{{- $environment = concat $kept $layer }}
{{- end }}
{{- toYaml (default list $environment) }}
{{- end }}

{{- define "routewright.proxyEnv" -}}
{{- $proxy := .Values.proxy }}
{{- with $proxy.url }}
{{- $url := . }}
{{- with $proxy.credentialsSecret.name }}
{{- /* The kubelet expands the reference, so the password is in no manifest. */}}
{{- $url = replace "://" "://$(PROXY_CREDENTIALS)@" $url }}
- name: PROXY_CREDENTIALS
  valueFrom:
    secretKeyRef: {name: {{ quote . }}, key: {{ quote $proxy.credentialsSecret.key }}}
{{- end }}
- {name: HTTPS_PROXY, value: {{ quote $url }}}
- {name: NO_PROXY, value: {{ prepend $proxy.noProxy (printf ".%s" ($.Values.clusterDomain | default "cluster.local")) | uniq | join "," | quote }}}
{{- end }}
{{- end }}

{{/* Volumes of a Pod: `.context`, and `.ca` if the Pod uses `extraCA`. */}}
{{- define "routewright.volumes" -}}
{{- $values := .context.Values }}
{{- if and .ca (or $values.extraCA.secretName $values.extraCA.configMapName) }}
{{ include "routewright.caVolume" .context }}
{{- end }}
{{- with $values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "routewright.volumeMounts" -}}
{{- $values := .context.Values }}
{{- if and .ca (or $values.extraCA.secretName $values.extraCA.configMapName) }}
- {name: extra-ca, mountPath: /etc/routewright/extra-ca, readOnly: true}
{{- end }}
{{- with $values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Labels of a hook's Pod: `.context`, `.role`. The name differs from the operator's, so that its selectors do not match. */}}
{{- define "routewright.hookPodLabels" -}}
{{- $ := .context }}
{{- $own := dict "app.kubernetes.io/name" (printf "%s-%s" (include "routewright.name" $) .role) "app.kubernetes.io/instance" $.Release.Name }}
{{- include "routewright.withLabels" (dict
  "own" (include "routewright.overlay" (list $.Values.commonLabels $.Values.podLabels $own) | fromYaml)
  "more" $.Values.jobs.podLabels "value" "jobs.podLabels" "fixed" (keys $own)
) }}
{{- end }}

{{/*
The PodSpec of a hook, without its account: `.context`, `.role`, `.args`, `.env`, and `.ca` if the Pod connects to Tyk. Another Pod may
run after the release's Secrets and ConfigMaps are deleted, so its references to them are optional.
*/}}
{{- define "routewright.hookPodSpec" -}}
{{- $ := .context }}
{{- $jobs := $.Values.jobs }}
{{- $environment := include "routewright.environment" (dict "context" $ "own" .env "proxy" .ca "more" $jobs.extraEnv) | fromYamlArray }}
{{- $volumes := include "routewright.volumes" . | fromYamlArray }}
{{- $hook := . }}
{{- $sources := concat $environment $volumes }}
{{- range $volumes }}
{{- $sources = concat $sources (default list (default dict .projected).sources) }}
{{- end }}
{{- range $sources }}
{{- $from := default dict .valueFrom }}
{{- if not $hook.ca }}
{{- range compact (list $from.secretKeyRef $from.configMapKeyRef .secret .configMap) }}
{{- $_ := set . "optional" true }}
{{- end }}
{{- end }}
{{- /* The kubelet starts no Pod that asks for the resources of a container that it lacks. */}}
{{- range append (default list (default dict .downwardAPI).items) $from }}
{{- with .resourceFieldRef }}
{{- $_ := set . "containerName" $hook.role }}
{{- end }}
{{- end }}
{{- end }}
restartPolicy: Never
{{ include "routewright.sharedPodSpec" $ }}
containers:
- name: {{ .role }}
  image: {{ include "routewright.image" $ | quote }}
  imagePullPolicy: {{ $.Values.image.pullPolicy }}
  args: {{ toJson .args }}
  env: {{- toYaml $environment | nindent 4 }}
  resources: {{- $jobs.resources | default $.Values.resources | toYaml | nindent 4 }}
  securityContext: {{- toYaml $.Values.securityContext | nindent 4 }}
  {{- with include "routewright.volumeMounts" . | fromYamlArray }}
  volumeMounts: {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $volumes }}
volumes: {{- toYaml . | nindent 0 }}
{{- end }}
{{- with $jobs.nodeSelector | default $.Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $jobs.tolerations | default $.Values.tolerations }}
tolerations: {{- toYaml . | nindent 0 }}
{{- end }}
{{- /* An anti-affinity that spreads the replicas would leave no node for a Job that runs while they do. */}}
{{- with $jobs.affinity | default (pick $.Values.affinity "nodeAffinity") }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $jobs.priorityClassName | default $.Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- end }}
