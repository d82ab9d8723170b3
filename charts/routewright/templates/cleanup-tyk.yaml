{{- include "routewright.defaults" . }}
{{- /*
Deletes the operator's APIs from Tyk and takes its traces off HTTPRoutes, Gateways and GatewayClasses. Before the release's
objects are deleted, since the way to Tyk (OperatorContexts) may be of a CRD that goes with them; it stops the operator first,
which would put everything back. And after an upgrade that switches the controller off, once the Pods that had it on are gone.
Helm runs it as a hook only if it installed the Deployment; a Job that was applied with the rest finds that it did not.
*/}}
{{- $full := include "routewright.fullname" . }}
{{- /* The name of a Job becomes a label, so it has at most 63 characters. */}}
{{- $name := printf "%s-tyk-cleanup" ($full | trunc 51 | trimSuffix "-") }}
{{- $when := include "routewright.cleanupWhen" (dict "context" . "enabled" .Values.tyk.enabled "uninstall" "pre-delete" "resource" "gatewayclasses/status" "job" $name) | trim }}
{{- if and $when .Values.tyk.cleanupOnUninstall }}
{{- $wide := printf "%s-tyk-cleanup" (include "routewright.clusterName" .) }}
{{- $policy := "before-hook-creation,hook-succeeded,hook-failed" }}
{{- /* Argo CD runs it while the Deployment stands, and leaves no sign of an uninstall on it. */}}
{{- $unasked := and (eq $when "pre-delete") (eq .Values.hooksRunBy "argocd") }}
{{- $rights := include "routewright.cleanupHook" (dict "context" $ "when" $when "weight" "-2" "policy" $policy) }}
{{- $binding := include "routewright.cleanupHook" (dict "context" $ "when" $when "weight" "-1" "policy" $policy) }}
{{- $account := include "routewright.cleanupAccount" (dict "context" . "name" $name) }}
{{- if and .Values.serviceAccount.create (not .Values.jobs.serviceAccountName) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- $rights | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
{{- include "routewright.cleanupNetwork" (dict "context" $ "name" $name "when" $when "policy" $policy "tyk" (not .Values.tyk.keepApis)) }}
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $wide }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- $rights | nindent 4 }}
rules:
# Optional kinds keep their traces when their extension or toggle is disabled.
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, httproutes, grpcroutes]
  verbs: [list, patch]
- apiGroups: [tyk.tyk.io]
  resources: [securitypolicies, tyksessions]
  verbs: [list, patch]
{{- if not .Values.tyk.keepApis }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, backendtlspolicies]
  verbs: [list]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses/status, gateways/status, httproutes/status, grpcroutes/status, backendtlspolicies/status]
  verbs: [patch]
{{- if include "routewright.listenerSets" . }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [listenersets]
  verbs: [list]
- apiGroups: [gateway.networking.k8s.io]
  resources: [listenersets/status]
  verbs: [patch]
{{- end }}
- apiGroups: [tyk.tyk.io]
  resources: [operatorcontexts, tykoasapidefinitions]
  verbs: [list]
- apiGroups: [tyk.tyk.io]
  resources: [operatorcontexts/status, tykoasapidefinitions/status, securitypolicies/status, tyksessions/status]
  verbs: [patch]
# The ways to Tyk that the routes name, each by its name.
- apiGroups: [tyk.tyk.io]
  resources: [operatorcontexts]
  verbs: [get]
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
# The Pods behind the URL of an open-source gateway.
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
{{- if not .Values.tyk.clusterId }}
# Its uid is the cluster in the owner of an API.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
{{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $wide }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- $binding | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $wide }}
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
---
# To see whose the operator is, to stop it, and to see that it has stopped.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- $rights | nindent 4 }}
rules:
- apiGroups: [apps]
  resources: [deployments]
  resourceNames: [{{ $full }}]
  verbs: [get]
{{- if eq $when "pre-delete" }}
- apiGroups: [apps]
  resources: [deployments/scale]
  resourceNames: [{{ $full }}]
  verbs: [patch]
{{- end }}
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
{{- if not .Values.tyk.keepApis }}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ include "routewright.tykPlaces" . }}]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  annotations: {{- $binding | nindent 4 }}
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
{{- $args := list "cleanup" "--tyk" "--yes" }}
{{- if .Values.tyk.keepApis }}
{{- $args = append $args "--keep-apis" }}
{{- end }}
{{- if eq $when "pre-delete" }}
{{- $args = append $args (printf "--stop-deployment=%s" $full) }}
{{- if not $unasked }}
{{- $home := ternary "" (printf "%s/" .Release.Namespace) (eq .Release.Namespace (include "routewright.namespace" .)) }}
{{- $args = append $args (printf "--helm-release=%s%s" $home .Release.Name) }}
{{- end }}
{{- else }}
{{- $args = append $args (printf "--unless-deployed=%s" $full) }}
{{- end }}
{{- $args = append $args (printf "--after-pods=app.kubernetes.io/name=%s,app.kubernetes.io/instance=%s,routewright.dev/tyk=true" (include "routewright.name" .) .Release.Name) }}
{{- $env := list (dict "name" "TYK_CONTROLLER_NAME" "value" .Values.tyk.controllerName) (dict "name" "TYK_CLUSTER_ID" "value" .Values.tyk.clusterId) (dict "name" "POD_NAMESPACE" "value" (include "routewright.namespace" .)) (dict "name" "INSTANCE" "value" .Release.Name) (dict "name" "CLUSTER_DOMAIN" "value" .Values.clusterDomain) }}
{{- if .Values.tyk.extensions }}
{{- $env = append $env (dict "name" "TYK_EXTENSIONS" "value" (join "," .Values.tyk.extensions)) }}
{{- end }}
{{- if .Values.tyk.managed.enabled }}
{{- $env = append $env (dict "name" "ENABLE_TYK_MANAGED" "value" "true") }}
{{- end }}
{{- if or .Values.extraCA.secretName .Values.extraCA.configMapName }}
{{- $env = append $env (dict "name" "EXTRA_CA_FILE" "value" (printf "/etc/routewright/extra-ca/%s" .Values.extraCA.key)) }}
{{- end }}
{{- /* Once: it tries again by itself, and a second Pod would not know what the first one could not delete. */}}
{{ include "routewright.cleanupJob" (dict "context" $ "name" $name "when" $when "backoffLimit" 0 "ca" true "args" $args "env" $env) }}
{{- end }}
