{{- include "routewright.defaults" . }}
{{- if .Values.rbac.create }}
{{- $name := include "routewright.clusterName" . }}
{{- $account := include "routewright.serviceAccountName" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
rules:
# Which of the kinds that it works with are served. Each by its name.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  {{- if include "routewright.garage" . }}
  - garagebuckets.garage.rajsingh.info
  - garageclusters.garage.rajsingh.info
  - garagereferencegrants.garage.rajsingh.info
  {{- end }}
  {{- if .Values.garageKeys.enabled }}
  - garagekeys.garage.rajsingh.info
  {{- end }}
  {{- if .Values.tyk.enabled }}
  - gatewayclasses.gateway.networking.k8s.io
  - gateways.gateway.networking.k8s.io
  - referencegrants.gateway.networking.k8s.io
  - operatorcontexts.tyk.tyk.io
  {{- if .Values.tyk.policies.enabled }}
  - securitypolicies.tyk.tyk.io
  - authenticationfilters.routewright.dev
  - limitfilters.routewright.dev
  {{- end }}
  {{- if .Values.tyk.sessions.enabled }}
  - tyksessions.tyk.tyk.io
  {{- end }}
  {{- if include "routewright.listenerSets" . }}
  - listenersets.gateway.networking.k8s.io
  {{- end }}
  {{- if has "grpc-routes" .Values.tyk.extensions }}
  - grpcroutes.gateway.networking.k8s.io
  {{- end }}
  {{- if has "backend-tls" .Values.tyk.extensions }}
  - backendtlspolicies.gateway.networking.k8s.io
  {{- end }}
  {{- end }}
  {{- if or .Values.gatewayAPI.enabled .Values.tyk.enabled }}
  - httproutes.gateway.networking.k8s.io
  {{- end }}
  {{- if include "routewright.definitions" . }}
  - tykoasapidefinitions.tyk.tyk.io
  {{- end }}
  verbs: [list, watch]
{{- if or (include "routewright.garage" .) .Values.tyk.enabled }}
# Labels, while a grant, a listener or guards.requireHostnameLabels needs them.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
{{- end }}
{{- if and .Values.ingress.enabled (not .Values.watchNamespaces) }}
# Whether there is a class for an Ingress.
- apiGroups: [networking.k8s.io]
  resources: [ingressclasses]
  verbs: [list, watch]
{{- end }}
{{- if not .Values.watchNamespaces }}
{{ include "routewright.rules" . }}
{{- end }}
{{- with include "routewright.tykRules" . | trim }}
{{ . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
{{- range .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ . | quote }}
  labels: {{- include "routewright.labels" $ | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
rules:
{{ include "routewright.rules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ . | quote }}
  labels: {{- include "routewright.labels" $ | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
{{- end }}
{{- if and .Values.watchNamespaces (or .Values.garageBuckets.enabled .Values.garageKeys.enabled) }}
---
# A namespace that is being deleted may lose its Role before its buckets: the operator must still see them, see
# that their cluster is gone, and remove its finalizer.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-finalizers
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
rules:
- apiGroups: [garage.rajsingh.info]
  resources: [garagebuckets]
  verbs: [list, watch{{ if .Values.garageBuckets.enabled }}, patch{{ end }}]
{{- if .Values.garageKeys.enabled }}
- apiGroups: [garage.rajsingh.info]
  resources: [garagekeys]
  verbs: [list, watch, patch]
{{- end }}
- apiGroups: [garage.rajsingh.info]
  resources: [garageclusters, garagereferencegrants]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-finalizers
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-finalizers
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
{{- end }}
{{- if .Values.tyk.enabled }}
---
# It gives no right. Its name says that this release answers for the controllerName: Helm refuses a second one with the same,
# since the clean-up of either would delete the APIs of both.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: routewright-tyk-controller:{{ .Values.tyk.controllerName | replace "/" ":" }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
rules: []
{{- end }}
{{- if .Values.leaderElection.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "routewright.fullname" . }}-lease
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ .Release.Name }}-leader]
  verbs: [get, patch]
# What is to be created has no name yet that a rule could hold.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "routewright.fullname" . }}-lease
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "routewright.fullname" . }}-lease
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
{{- end }}
{{- if .Values.tyk.enabled }}
---
# The record of the Tyks that classes led to, which the operator creates. Its ClusterRole lets it read ConfigMaps.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "routewright.fullname" . }}-tyk-places
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ include "routewright.tykPlaces" . }}]
  verbs: [patch]
# RBAC cannot limit a creation to a name.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "routewright.fullname" . }}-tyk-places
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "routewright.fullname" . }}-tyk-places
subjects:
- kind: ServiceAccount
  name: {{ $account }}
  namespace: {{ include "routewright.namespace" $ | quote }}
{{- end }}
{{- end }}
