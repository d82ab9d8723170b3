# Values of the chart. The comment above a key is its row in the table of README.md (checked by a test), so every key
# has one. values.schema.json knows every key too and refuses others.

ingress:
  # Make an Ingress for a bucket whose `spec.websiteExposure` asks for one.
  enabled: false

gatewayAPI:
  # Make an HTTPRoute for a bucket whose `spec.websiteExposure` asks for one.
  enabled: false

garageBuckets:
  # Manage buckets in Garage from GarageBucket objects. Leave it off beside another operator that does.
  enabled: false
  # On uninstall, and when this controller is switched off, a Job takes the operator's finalizer off the GarageBuckets, so
  # that they can still be deleted. Buckets in Garage are not touched.
  cleanupOnUninstall: true

garageKeys:
  # Manage access keys in Garage and their Secrets from GarageKey objects. Grants the right to read and write Secrets. Leave it
  # off if another operator manages keys.
  enabled: false
  # On uninstall, and when this controller is switched off, a Job removes the operator's finalizer from the GarageKeys, so that
  # they can still be deleted. Keys in Garage stay valid.
  cleanupOnUninstall: true

tyk:
  # Serve Gateway API by Tyk: GatewayClasses of `tyk.controllerName` with their Gateways and HTTPRoutes. Needs the CRDs of
  # Gateway API and of `tyk.tyk.io` (`crds.tyk.enabled`, or Tyk Operator's). Not together with `watchNamespaces`.
  enabled: false
  # Say in the status of TykOasApiDefinitions with `targetRefs` what became of them: true, also while Tyk is off; false,
  # never; as `tyk.enabled` when empty.
  definitions: ""
  # GatewayClasses with another `spec.controllerName` are left alone.
  controllerName: routewright.dev/tyk
  # Features of Gateway API on Tyk that are off by default: `[all]`, or names such as `[exact-path, data-planes]`.
  extensions: []
  # Name of this cluster in the owner of every API in Tyk. The uid of the namespace kube-system when empty. Do not change it
  # later: the operator ignores APIs written under another name.
  clusterId: ""
  # On uninstall, before the rest is deleted, and when this controller is switched off, a Job stops the operator, deletes its
  # APIs from Tyk and takes its traces off HTTPRoutes, Gateways and GatewayClasses.
  cleanupOnUninstall: true
  # That Job leaves the APIs in Tyk: Tyk goes on serving them, and no operator follows their routes.
  keepApis: false

# Who runs the clean-up Jobs, which are hooks. `helm`: Helm itself; a rendering without a cluster (`helm template`, kustomize) has
# none then, since `kubectl apply` would run them with the rest. `argocd`: every rendering has them, for Argo CD alone, which runs
# them when the Application is deleted.
hooksRunBy: helm

# Namespaces to look at; all when empty. With a list, rights on objects of a namespace are given in these only, which must exist.
watchNamespaces: []

# DNS domain of the cluster.
clusterDomain: cluster.local

# Reconciles at once per controller, 1 to 256; 4 times as many of routes on Tyk, which wait for Tyk together.
concurrency: 16

guards:
  # DNS names that tenants may expose; each allows itself and every name below it. Any when empty.
  allowedHostnameSuffixes: []
  # What the key of an annotation on an Ingress may begin with, e.g. `cert-manager.io/`. Anything when empty.
  allowedIngressAnnotationPrefixes: []
  # What the key of an annotation on an HTTPRoute may begin with. Anything when empty.
  allowedHTTPRouteAnnotationPrefixes: []
  # What the key of a label on an Ingress or HTTPRoute may begin with, e.g. `team.example.com/`. Anything when empty.
  allowedLabelPrefixes: []

admissionPolicy:
  # Refuse, by a ValidatingAdmissionPolicy, what the CRDs cannot see: Ingresses across namespaces, and what `guards`
  # forbids. Where the CRDs are not this release's, it carries all rules of `spec.websiteExposure`.
  enabled: true

crds:
  # Leave the CRDs (and with them every object) in place when the release is uninstalled.
  keep: true
  garage:
    # Install and upgrade the CRDs of `garage.rajsingh.info`. One that another release or hand installed is left as it is; a
    # rendering without a cluster (`helm template`, kustomize, Argo CD) cannot see such a one: switch it off there.
    enabled: true
  tyk:
    # The same for the CRDs of `tyk.tyk.io`.
    enabled: false

image:
  # Name of the image.
  repository: ghcr.io/routewright/routewright
  # Tag; the chart's appVersion when empty.
  tag: ""
  # Digest, `sha256:…`; wins over the tag.
  digest: ""
  # IfNotPresent, Always or Never.
  pullPolicy: IfNotPresent

# Secrets for pulling the image, as in a Pod.
imagePullSecrets: []

# Replicas. More than one needs `leaderElection.enabled`; one acts, the others follow with warm caches.
replicaCount: 1

leaderElection:
  # Only the holder of a Lease acts. Off: the old Pod ends before the new one starts.
  enabled: true

podDisruptionBudget:
  # Protect the replicas from being drained all at once; only with more than one.
  enabled: true
  # How many may be away at a time.
  maxUnavailable: 1

# error, warn, info, debug or trace, or a filter like `info,kube=warn`.
logLevel: info

# json or text.
logFormat: json

otel:
  # Where traces go by OTLP/gRPC, e.g. `http://collector.observability.svc:4317`. No traces when empty.
  endpoint: ""
  headersSecret:
    # Secret with headers for the collector (`key=value,…`), in the release's namespace.
    name: ""
    # Key in that Secret.
    key: headers
  # Which reconciles are traced, e.g. `traceidratio`; all when empty.
  sampler: ""
  # Argument of the sampler, e.g. `0.1`.
  samplerArg: ""
  # Name of the service; `routewright` when empty.
  serviceName: ""
  # Further attributes of the resource, e.g. `deployment.environment.name: prod`; Pod and namespace are named anyway.
  resourceAttributes: {}

extraCA:
  # Secret with PEM certificates that are trusted besides the system's, for Garage, Tyk and the trace collector; in
  # the release's namespace. Read when a Pod starts.
  secretName: ""
  # The same from a ConfigMap. Only one of the two.
  configMapName: ""
  # Key in the Secret or ConfigMap.
  key: ca.crt

metrics:
  # Port of /metrics.
  port: 8080
  service:
    # A headless Service for scrapers.
    enabled: true

probes:
  # Port of /livez and /readyz.
  port: 8081

serviceMonitor:
  # A ServiceMonitor for the Prometheus Operator. Needs its CRDs and `metrics.service.enabled`.
  enabled: false
  # How often to scrape.
  interval: 30s
  # Further labels, e.g. those that your Prometheus selects by.
  labels: {}

prometheusRule:
  # Alerts for the Prometheus Operator. Needs its CRDs, and `serviceMonitor.enabled` or `prometheusRule.selector`.
  enabled: false
  # Labels of this release's series as in PromQL, e.g. `job="routewright"`, if you scrape in a way of your own; those that the
  # ServiceMonitor gives when empty.
  selector: ""
  # Further labels.
  labels: {}

grafanaDashboard:
  # A ConfigMap with a dashboard for Grafana's sidecar.
  enabled: false
  # Labels by which the sidecar finds it.
  labels:
    grafana_dashboard: "1"

networkPolicy:
  # Let in only scrapes and probes, and out only DNS, the API server, Garage's Admin API, Tyk
  # and the trace collector.
  enabled: false
  # Who may scrape, as peers of a NetworkPolicy; anybody when empty.
  metricsFrom: []
  # Ports of the API server.
  apiServerPorts: [443, 6443]
  # Ports of Garage's Admin APIs; used with `garageBuckets.enabled` or `garageKeys.enabled`.
  garageAdminPorts: [443, 3903]
  # Ports of the APIs of Tyk (gateways, Dashboards); used with `tyk.enabled`.
  tykPorts: [443, 3000, 8080]
  # Further egress rules.
  extraEgress: []

# Further environment variables, as in a Pod. One of a name that the chart sets too takes its place.
extraEnv: []

serviceAccount:
  # Name; the release's when empty.
  name: ""
  # Annotations of the account.
  annotations: {}

# Requests and limits of the Pod. With 10 000 buckets it took 101 MiB.
resources:
  requests: {cpu: 20m, memory: 64Mi}
  limits: {memory: 256Mi}

# Security context of the Pod; meets the restricted Pod Security Standard. OpenShift chooses the user itself: set
# `runAsUser` and `runAsGroup` to null there.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile: {type: RuntimeDefault}

# Security context of the container; the same.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# Annotations of the Pods.
podAnnotations: {}

# Labels of the Pods, besides the chart's; not those that Pods are found by.
podLabels: {}

# Nodes that the Pods may run on.
nodeSelector: {}

# Taints that the Pods tolerate.
tolerations: []

# Affinity of the Pods.
affinity: {}

# How the Pods are spread; over nodes, softly, when empty and there is more than one.
topologySpreadConstraints: []

# PriorityClass of the Pods.
priorityClassName: ""

# In place of the chart's name in names and labels.
nameOverride: ""

# In place of `<release>-<chart>` in names.
fullnameOverride: ""
