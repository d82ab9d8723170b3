{{- include "routewright.defaults" . }}
{{- /* The user's objects. A string may hold several documents, or none. An object's own labels and annotations win. */}}
{{- range $index, $entry := .Values.extraObjects }}
{{- $text := tpl (ternary $entry (toYaml $entry) (kindIs "string" $entry)) $ }}
{{- range regexSplit "(?m)^---[ \t]*(#.*)?$" $text -1 }}
{{- with fromYaml . }}
{{- if not (and .apiVersion .kind (kindIs "map" .metadata)) }}
{{- fail (printf "extraObjects[%d]: must be an object with apiVersion, kind and metadata. %s" $index (default "" .Error)) }}
{{- end }}
{{- $_ := set .metadata "labels" (include "routewright.overlay" (list (include "routewright.labels" $ | fromYaml) .metadata.labels) | fromYaml) }}
{{- $annotations := include "routewright.overlay" (list $.Values.commonAnnotations .metadata.annotations) | fromYaml }}
{{- if $annotations }}
{{- $_ := set .metadata "annotations" $annotations }}
{{- end }}
---
{{ toYaml . }}
{{- end }}
{{- end }}
{{- end }}
