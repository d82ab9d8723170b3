{{- /* The chart's variables; one that the user sets too is the user's. */}}
{{- define "routewright.environment" -}}
{{- $environment := list }}
{{- $users := list }}
{{- range .Values.extraEnv }}
{{- if has .name $users }}
{{- fail (printf "extraEnv: %s is there twice" .name) }}
{{- end }}
{{- $users = append $users .name }}
{{- end }}
{{- range include "routewright.variables" . | fromYamlArray }}
{{- if not (has .name $users) }}
{{- $environment = append $environment . }}
{{- end }}
{{- end }}
{{- concat $environment .Values.extraEnv | toYaml }}
{{- end }}
{{- define "routewright.variables" -}}
- {name: ENABLE_INGRESS, value: {{ .Values.ingress.enabled | quote }}}
- {name: ENABLE_GATEWAY_API, value: {{ .Values.gatewayAPI.enabled | quote }}}
- {name: ENABLE_GARAGE_BUCKETS, value: {{ .Values.garageBuckets.enabled | quote }}}
- {name: ENABLE_GARAGE_KEYS, value: {{ .Values.garageKeys.enabled | quote }}}
- {name: ENABLE_TYK, value: {{ .Values.tyk.enabled | quote }}}
{{- if ne (toString .Values.tyk.definitions) "" }}
- {name: ENABLE_TYK_DEFINITIONS, value: {{ .Values.tyk.definitions | quote }}}
{{- end }}
- {name: TYK_CONTROLLER_NAME, value: {{ .Values.tyk.controllerName | quote }}}
{{- if .Values.tyk.extensions }}
- {name: TYK_EXTENSIONS, value: {{ join "," .Values.tyk.extensions | quote }}}
{{- end }}
{{- if .Values.tyk.clusterId }}
- {name: TYK_CLUSTER_ID, value: {{ .Values.tyk.clusterId | quote }}}
{{- end }}
- {name: WATCH_NAMESPACES, value: {{ join "," .Values.watchNamespaces | quote }}}
- {name: ALLOWED_HOSTNAME_SUFFIXES, value: {{ join "," .Values.guards.allowedHostnameSuffixes | quote }}}
- {name: ALLOWED_INGRESS_ANNOTATION_PREFIXES, value: {{ join "," .Values.guards.allowedIngressAnnotationPrefixes | quote }}}
- {name: ALLOWED_HTTPROUTE_ANNOTATION_PREFIXES, value: {{ join "," .Values.guards.allowedHTTPRouteAnnotationPrefixes | quote }}}
- {name: ALLOWED_LABEL_PREFIXES, value: {{ join "," .Values.guards.allowedLabelPrefixes | quote }}}
- {name: CLUSTER_DOMAIN, value: {{ .Values.clusterDomain | quote }}}
- {name: CONCURRENCY, value: {{ .Values.concurrency | quote }}}
- {name: INSTANCE, value: {{ .Release.Name | quote }}}
- {name: LEADER_ELECT, value: {{ .Values.leaderElection.enabled | quote }}}
- {name: METRICS_ADDR, value: "0.0.0.0:{{ .Values.metrics.port }}"}
- {name: PROBE_ADDR, value: "0.0.0.0:{{ .Values.probes.port }}"}
- {name: LOG_FORMAT, value: {{ .Values.logFormat | quote }}}
- {name: LOG_LEVEL, value: {{ .Values.logLevel | quote }}}
{{- if or .Values.extraCA.secretName .Values.extraCA.configMapName }}
- {name: EXTRA_CA_FILE, value: "/etc/routewright/extra-ca/{{ .Values.extraCA.key }}"}
{{- end }}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
{{- with include "routewright.otelEnv" . | trim }}
{{ . }}
{{- end }}
{{- end }}
{{- include "routewright.defaults" . }}
{{- if and (gt (int .Values.replicaCount) 1) (not .Values.leaderElection.enabled) }}
{{- fail "replicaCount over 1 needs leaderElection.enabled: two replicas would write against each other" }}
{{- end }}
{{- if and .Values.extraCA.secretName .Values.extraCA.configMapName }}
{{- fail "extraCA: set secretName or configMapName, not both" }}
{{- end }}
{{- if and .Values.tyk.enabled .Values.watchNamespaces }}
{{- fail "tyk.enabled needs all namespaces: GatewayClasses have none, and routes of any namespace share hosts and paths of one Tyk. Leave watchNamespaces empty, or install a release of its own for Tyk" }}
{{- end }}
{{- $ca := or .Values.extraCA.secretName .Values.extraCA.configMapName }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  {{- if .Values.leaderElection.enabled }}
  # The defaults, written out: server-side apply takes back what it has set, and Recreate does not go with a rollingUpdate.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}}
  {{- else }}
  # Without a lease the old replica must be gone before the new one acts.
  strategy: {type: Recreate}
  {{- end }}
  selector:
    matchLabels: {{- include "routewright.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "routewright.podLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "routewright.serviceAccountName" . }}
      automountServiceAccountToken: true
      # The operator asks for no Service by a variable.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # Longer than the 25 s that the operator takes to finish what runs, and the traces after it to be sent.
      terminationGracePeriodSeconds: 45
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
      - name: routewright
        image: {{ include "routewright.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args: [run]
        env: {{- include "routewright.environment" . | nindent 8 }}
        ports:
        - {name: metrics, containerPort: {{ .Values.metrics.port }}}
        - {name: probes, containerPort: {{ .Values.probes.port }}}
        livenessProbe:
          httpGet: {path: /livez, port: probes}
          periodSeconds: 10
        readinessProbe:
          httpGet: {path: /readyz, port: probes}
          periodSeconds: 3
        resources: {{- toYaml .Values.resources | nindent 10 }}
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
        {{- if $ca }}
        volumeMounts:
        - {name: extra-ca, mountPath: /etc/routewright/extra-ca, readOnly: true}
        {{- end }}
      {{- if $ca }}
      volumes:
      {{- include "routewright.caVolume" . | nindent 6 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
      {{- else if gt (int .Values.replicaCount) 1 }}
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {{- include "routewright.selectorLabels" . | nindent 12 }}
      {{- end }}
