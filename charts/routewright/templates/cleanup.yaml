{{- include "routewright.defaults" . }}
{{- /*
After the operator and its rights have gone, so that it cannot put them back: takes its finalizer off the GarageBuckets, and in a second
Job off the GarageKeys. On uninstall, and when an upgrade switches the controller off. The hook's own account and rights live as long as the Job.
*/}}
{{- $full := include "routewright.fullname" . }}
{{- range $kind, $toggle := dict "buckets" .Values.garageBuckets "keys" .Values.garageKeys }}
{{- with $ }}
{{- $suffix := ternary "key-cleanup" "cleanup" (eq $kind "keys") }}
{{- $name := printf "%s-%s" ($full | trunc (int (sub 62 (len $suffix)))) $suffix }}
{{- $when := include "routewright.cleanupWhen" (dict "context" . "enabled" $toggle.enabled "uninstall" "post-delete" "resource" (print "garage" $kind) "job" $name) | trim }}
{{- if and $when $toggle.cleanupOnUninstall }}
{{- $wide := printf "%s-%s" (include "routewright.clusterName" .) $suffix }}
{{- $policy := "before-hook-creation,hook-succeeded,hook-failed" }}
{{- $account := include "routewright.cleanupAccount" (dict "context" . "name" $name) }}
{{- if and .Values.serviceAccount.create (not .Values.jobs.serviceAccountName) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" $when "weight" "-2" "policy" $policy) | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
{{- include "routewright.cleanupNetwork" (dict "context" $ "name" $name "when" $when "policy" $policy "tyk" false) }}
{{- if .Values.rbac.create }}
{{- range (.Values.watchNamespaces | default (list "")) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if . }}Role{{ else }}ClusterRole{{ end }}
metadata:
  name: {{ $wide }}
  {{- with . }}
  namespace: {{ . | quote }}
  {{- end }}
  labels: {{- include "routewright.labels" $ | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" $when "weight" "-2" "policy" $policy) | nindent 4 }}
rules:
- apiGroups: [garage.rajsingh.info]
  resources: [garage{{ $kind }}]
  verbs: [list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if . }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata:
  name: {{ $wide }}
  {{- with . }}
  namespace: {{ . | quote }}
  {{- end }}
  labels: {{- include "routewright.labels" $ | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" $when "weight" "-1" "policy" $policy) | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ if . }}Role{{ else }}ClusterRole{{ end }}
  name: {{ $wide }}
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
{{- end }}
---
# To see that the operator is being uninstalled, or has this feature off.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" $when "weight" "-2" "policy" $policy) | nindent 4 }}
rules:
- apiGroups: [apps]
  resources: [deployments]
  resourceNames: [{{ $full }}]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- include "routewright.cleanupHook" (dict "context" $ "when" $when "weight" "-1" "policy" $policy) | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
{{- end }}
---
{{ include "routewright.cleanupJob" (dict
  "context" $ "name" $name "when" $when "backoffLimit" 2 "ca" false
  "args" (list "cleanup" "--garage" "--yes" (printf "--unless-deployed=%s" $full))
  "env" (list
    (dict "name" "WATCH_NAMESPACES" "value" (join "," .Values.watchNamespaces))
    (dict "name" "GARAGE_ONLY" "value" $kind)
    (dict "name" "POD_NAMESPACE" "value" (include "routewright.namespace" .)))
) }}
{{- end }}
{{- end }}
{{- end }}
