{{- include "routewright.defaults" . }}
{{- if .Values.prometheusRule.enabled }}
{{- $values := .Values.prometheusRule }}
{{- $namespace := include "routewright.namespace" . }}
{{- $installation := printf "%s/%s" $namespace .Release.Name }}
{{- /* The operator labels this series with the namespace of its Pod and with --instance. */}}
{{- $matchers := list (printf "installation=%q" $installation) $values.selector | compact }}
{{- $release := printf "routewright_build_info{%s}" (join "," $matchers) }}
{{- $names := list }}
{{- $rules := list }}
{{- range $rule := .Files.Get "files/alerts.yaml" | fromYamlArray }}
{{- $names = append $names $rule.alert }}
{{- $override := default dict (index $values.alerts $rule.alert) }}
{{- if dig "enabled" true $override }}
{{- $_ := set $rule.annotations "runbook_url" (printf "%s#%s" $values.runbookUrl (lower $rule.alert)) }}
{{- /* An AlertmanagerConfig matches only alerts of its namespace. A user's expression may tell its series apart by these labels. */}}
{{- range $label, $value := dict "namespace" $namespace "installation" $installation }}
{{- $_ := set $rule.labels $label (hasKey $override "expr" | ternary (printf "{{ or $labels.%s %q }}" $label $value) $value) }}
{{- end }}
{{- $rule = mergeOverwrite $rule (dict "labels" (deepCopy $values.alertLabels)) (deepCopy (omit $override "enabled")) }}
{{- $rules = append $rules (set $rule "expr" (replace "$release" $release $rule.expr)) }}
{{- end }}
{{- end }}
{{- range $name, $_ := $values.alerts }}
{{- if not (has $name $names) }}
{{- fail (printf "prometheusRule.alerts.%s: the chart has no such alert; use one of %s" $name (join ", " $names)) }}
{{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.objectLabels" (dict "context" . "more" .Values.prometheusRule.labels "value" "prometheusRule.labels") | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  groups:
  - name: {{ include "routewright.clusterName" . }}
    rules: {{- toYaml $rules | nindent 4 }}
{{- end }}
