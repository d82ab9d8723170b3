{{- include "routewright.defaults" . }}
{{- /*
CRDs by group: the first word of a file's name is the group's key under `crds`. One that is there already and is not this
release's is left out, so that Helm neither changes nor deletes it.
*/}}
{{- /* These come only with their toggles, so that Tyk Operator can still install its own. */}}
{{- $unused := list (ternary "" "securitypolicies.tyk.tyk.io" .Values.tyk.policies.enabled) (ternary "" "tyksessions.tyk.tyk.io" .Values.tyk.sessions.enabled) (ternary "" "authenticationfilters.routewright.dev" .Values.tyk.policies.enabled) (ternary "" "limitfilters.routewright.dev" .Values.tyk.policies.enabled) }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $group := regexFind "^[a-z0-9]+" (base $path) }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $whose := include "routewright.whose" (dict "context" $ "name" $crd.metadata.name) }}
{{- if not (index $.Values.crds $group).enabled }}
{{- if eq $whose "ours" }}
{{- $kept := dig "metadata" "annotations" "helm.sh/resource-policy" "" (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd.metadata.name) }}
{{- if ne $kept "keep" }}
{{- fail (printf "crds.%s.enabled=false would delete %s and every object of it: upgrade once with crds.keep=true before" $group $crd.metadata.name) }}
{{- end }}
{{- end }}
{{- else if or (eq $whose "ours") (and (eq $whose "absent") (not (has $crd.metadata.name $unused))) }}
{{- $annotations := include "routewright.overlay" (list $.Values.commonAnnotations $crd.metadata.annotations) | fromYaml }}
{{- if $.Values.crds.keep }}
{{- /* Argo CD and Flux prune what a rendering no longer has, and each needs its own annotation. */}}
{{- $options := splitList "," (get $annotations "argocd.argoproj.io/sync-options") | concat (list "Prune=false" "Delete=false") | compact | uniq | join "," }}
{{- $annotations = mergeOverwrite $annotations (dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" $options "kustomize.toolkit.fluxcd.io/prune" "disabled") }}
{{- end }}
{{- if $annotations }}
{{- $_ := set $crd.metadata "annotations" $annotations }}
{{- end }}
{{- $_ := set $crd.metadata "labels" (mergeOverwrite (include "routewright.labels" $ | fromYaml) (default dict $crd.metadata.labels)) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
