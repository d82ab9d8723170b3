{{- define "routewright.variables" -}}
- {name: ENABLE_INGRESS, value: {{ .Values.ingress.enabled | quote }}}
- {name: ENABLE_GATEWAY_API, value: {{ .Values.gatewayAPI.enabled | quote }}}
- {name: ENABLE_GARAGE_BUCKETS, value: {{ .Values.garageBuckets.enabled | quote }}}
- {name: ENABLE_GARAGE_KEYS, value: {{ .Values.garageKeys.enabled | quote }}}
- {name: ENABLE_TYK, value: {{ .Values.tyk.enabled | quote }}}
{{- if ne (toString .Values.tyk.definitions) "" }}
- {name: ENABLE_TYK_DEFINITIONS, value: {{ .Values.tyk.definitions | quote }}}
{{- end }}
{{- if .Values.tyk.managed.enabled }}
- {name: ENABLE_TYK_MANAGED, value: {{ .Values.tyk.managed.enabled | quote }}}
{{- if .Values.global.imageRegistry }}
- {name: TYK_IMAGE_REGISTRY, value: {{ .Values.global.imageRegistry | quote }}}
{{- end }}
{{- if .Values.global.imagePullSecrets }}
- {name: TYK_IMAGE_PULL_SECRETS, value: {{ include "routewright.secretNames" .Values.global.imagePullSecrets | quote }}}
{{- end }}
{{- end }}
{{- if .Values.tyk.policies.enabled }}
- {name: ENABLE_TYK_POLICIES, value: {{ .Values.tyk.policies.enabled | quote }}}
{{- end }}
{{- if .Values.tyk.sessions.enabled }}
- {name: ENABLE_TYK_SESSIONS, value: {{ .Values.tyk.sessions.enabled | quote }}}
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
- {name: REQUIRE_HOSTNAME_LABELS, value: {{ .Values.guards.requireHostnameLabels | quote }}}
- {name: ALLOWED_INGRESS_ANNOTATION_PREFIXES, value: {{ join "," .Values.guards.allowedIngressAnnotationPrefixes | quote }}}
- {name: ALLOWED_HTTPROUTE_ANNOTATION_PREFIXES, value: {{ join "," .Values.guards.allowedHTTPRouteAnnotationPrefixes | quote }}}
- {name: ALLOWED_LABEL_PREFIXES, value: {{ join "," .Values.guards.allowedLabelPrefixes | quote }}}
{{- if .Values.guards.allowEmptyOnDelete }}
- {name: ALLOW_EMPTY_ON_DELETE, value: {{ .Values.guards.allowEmptyOnDelete | quote }}}
{{- end }}
{{- if .Values.guards.allowedFilterKinds }}
- {name: ALLOWED_FILTER_KINDS, value: {{ join "," .Values.guards.allowedFilterKinds | quote }}}
{{- end }}
- {name: CLUSTER_DOMAIN, value: {{ .Values.clusterDomain | quote }}}
- {name: CONCURRENCY, value: {{ .Values.concurrency | quote }}}
- {name: INSTANCE, value: {{ .Release.Name | quote }}}
- {name: LEADER_ELECT, value: {{ .Values.leaderElection.enabled | quote }}}
- {name: LEADER_ELECT_LEASE_DURATION, value: {{ .Values.leaderElection.leaseDuration | quote }}}
- {name: LEADER_ELECT_RENEW_DEADLINE, value: {{ .Values.leaderElection.renewDeadline | quote }}}
- {name: LEADER_ELECT_RETRY_PERIOD, value: {{ .Values.leaderElection.retryPeriod | quote }}}
- {name: METRICS_ADDR, value: "[::]:{{ .Values.metrics.port }}"}
- {name: PROBE_ADDR, value: "[::]:{{ .Values.probes.port }}"}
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
{{- with .Values.leaderElection }}
{{- if not (and (lt (int .retryPeriod) (int .renewDeadline)) (lt (int .renewDeadline) (int .leaseDuration))) }}
{{- fail (printf "leaderElection: retryPeriod (%v) must be shorter than renewDeadline (%v), and that shorter than leaseDuration (%v)" .retryPeriod .renewDeadline .leaseDuration) }}
{{- end }}
{{- end }}
{{- if and .Values.extraCA.secretName .Values.extraCA.configMapName }}
{{- fail "extraCA: set secretName or configMapName, not both" }}
{{- end }}
{{- if and .Values.tyk.enabled .Values.watchNamespaces }}
{{- fail "tyk.enabled needs all namespaces: GatewayClasses have none, and routes of any namespace share hosts and paths of one Tyk. Leave watchNamespaces empty, or install a release of its own for Tyk" }}
{{- end }}
{{- include "routewright.checkPodValues" . }}
{{- include "routewright.checkLease" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "routewright.fullname" . }}
  namespace: {{ include "routewright.namespace" $ | quote }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $ "more" .Values.deploymentAnnotations) }}
spec:
  replicas: {{ .Values.replicaCount }}
  revisionHistoryLimit: {{ int .Values.revisionHistoryLimit }}
  strategy: {{- include "routewright.strategy" . | nindent 4 }}
  selector:
    matchLabels: {{- include "routewright.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "routewright.podLabels" . | nindent 8 }}
      {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString .Values.metrics.port) "prometheus.io/path" "/metrics" }}
      {{- with include "routewright.overlay" (list (ternary $scrape dict .Values.metrics.scrapeAnnotations) .Values.podAnnotations) | fromYaml }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "routewright.serviceAccountName" . }}
      automountServiceAccountToken: true
      {{- include "routewright.sharedPodSpec" . | trim | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 6 }}
      {{- end }}
      containers:
      - name: routewright
        image: {{ include "routewright.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args: {{ prepend .Values.extraArgs "run" | toJson }}
        env: {{- include "routewright.environment" (dict "context" . "proxy" true "own" (include "routewright.variables" . | fromYamlArray)) | nindent 8 }}
        ports:
        - {name: metrics, containerPort: {{ .Values.metrics.port }}}
        - {name: probes, containerPort: {{ .Values.probes.port }}}
        {{- range $probe, $path := dict "liveness" "/livez" "readiness" "/readyz" "startup" "/livez" }}
        {{- with index $.Values.probes $probe }}
        {{ $probe }}Probe:
          httpGet: {path: {{ $path }}, port: probes}
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- end }}
        resources: {{- toYaml .Values.resources | nindent 10 }}
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
        {{- with include "routewright.volumeMounts" (dict "context" . "ca" true) | fromYamlArray }}
        volumeMounts: {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.extraContainers }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with include "routewright.volumes" (dict "context" . "ca" true) | fromYamlArray }}
      volumes: {{- toYaml . | nindent 6 }}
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
