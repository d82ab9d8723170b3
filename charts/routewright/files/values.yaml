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
  # `all` leaves out `grpc-routes`, `backend-tls` and `session-persistence`: add them by name.
  extensions: []
  # Name of this cluster in the owner of every API in Tyk. The uid of the namespace kube-system when empty. Do not change it
  # later: the operator ignores APIs written under another name.
  clusterId: ""
  # On uninstall, before the rest is deleted, and when this controller is switched off, a Job stops the operator, deletes its
  # APIs from Tyk and takes its traces off HTTPRoutes, Gateways and GatewayClasses.
  cleanupOnUninstall: true
  # That Job leaves the APIs in Tyk: Tyk goes on serving them, and no operator follows their routes.
  keepApis: false
  policies:
    # Serve AuthenticationFilters and LimitFilters, and write SecurityPolicies to open-source gateways: the routes and limits of keys and JWTs. Implies `tyk.enabled`.
    enabled: false
  sessions:
    # Keep the API keys of TykSessions in Tyk. Implies `tyk.policies.enabled`. Lets the operator create Secrets in all namespaces.
    enabled: false
  hostnameOwners:
    # Refuse, by a ValidatingAdmissionPolicy, a route or ListenerSet for a Gateway of another namespace, unless the labels
    # `hostnames.routewright.dev/<domain>=true` of its own Namespace allow each of its hostnames.
    enabled: false
    # Namespaces of the Gateways that this covers, in addition to `tyk.managed.gatewayNamespaces`. One of the two must be set.
    gatewayNamespaces: []
  managed:
    # Run a Tyk for each Gateway of the class `tyk.managed.className`. Implies `tyk.enabled`, `crds.tyk.enabled`, and all
    # extensions unless `tyk.extensions` lists some. Lets the operator write Deployments, Services and Secrets in all namespaces.
    enabled: false
    # Name of the GatewayClass that the chart creates, with its OperatorContext; none when empty.
    className: tyk-managed
    # Namespaces whose Gateways may be of that class; all when empty.
    gatewayNamespaces: []
    # Pods of Tyk for each Gateway; 0 leaves the number to an autoscaler.
    replicas: 2
    # Base URL of an OTLP/HTTP receiver for the metrics of requests, e.g. `http://collector.monitoring:4318`; none when empty.
    otlpEndpoint: ""
    # `spec.clientAddress` of that OperatorContext. `{trustedProxies: 0}` removes the forwarding headers of clients, and a higher
    # number trusts that many proxies before the Gateway. The headers pass when empty.
    clientAddress: {}
    # Further fields of `spec.managed` in that OperatorContext, such as `image` and `serviceType`.
    settings: {}

# The tool that runs the clean-up Jobs, which are hooks. `helm`: Helm itself; a rendering without a cluster (`helm template`, kustomize) has
# none then, since `kubectl apply` would run them with the rest. `argocd`: every rendering has them, for Argo CD alone, which runs
# them when the Application is deleted.
hooksRunBy: helm

# Namespaces to look at; all when empty. With a list, rights on objects of a namespace are given in these only, which must exist.
watchNamespaces: []

# DNS domain of the cluster; the operator finds it when empty.
clusterDomain: ""

# Reconciles at once per controller, 1 to 256; 4 times as many of routes on Tyk, which wait for Tyk together.
concurrency: 16

guards:
  # DNS names that tenants may expose; each allows itself and every name below it. Any when empty.
  allowedHostnameSuffixes: []
  # Allow a bucket only the hostnames at or below the domains in its Namespace's labels
  # `hostnames.routewright.dev/<domain>=true`. The operator checks this, not the admission policy.
  requireHostnameLabels: false
  # Allowed prefixes of the annotation keys on an Ingress, e.g. `cert-manager.io/`. Anything when empty.
  allowedIngressAnnotationPrefixes: []
  # Allowed prefixes of the annotation keys on an HTTPRoute. Anything when empty.
  allowedHTTPRouteAnnotationPrefixes: []
  # Allowed prefixes of the label keys on an Ingress or HTTPRoute, e.g. `team.example.com/`. Anything when empty.
  allowedLabelPrefixes: []
  # Kinds that an ExtensionRef of a website may name, e.g. `AuthenticationFilter.routewright.dev`. When empty, none if
  # another guard is set, and otherwise any. The operator checks this, not the admission policy.
  allowedFilterKinds: []
  # Let `spec.emptyOnDelete` of a GarageBucket take effect although another guard is set.
  allowEmptyOnDelete: false

admissionPolicy:
  # Refuse, by a ValidatingAdmissionPolicy, what the CRDs cannot see: Ingresses across namespaces, and what `guards`
  # forbids. Where the CRDs are not this release's, it carries all rules of `spec.websiteExposure`.
  enabled: true

crds:
  # Leave the CRDs (and with them every object) in place when the release is uninstalled.
  keep: true
  garage:
    # Install and upgrade the CRDs of `garage.rajsingh.info`. One that another release or hand installed is left as it is; a
    # rendering without a cluster (`helm template`, kustomize, Argo CD) cannot see such a one: switch it off there. When empty: true,
    # except in a release for Tyk alone.
    enabled: ""
  tyk:
    # Install and upgrade the CRDs of `tyk.tyk.io`, unless another release or a user installed them.
    enabled: false
  routewright:
    # Install and upgrade the CRDs of AuthenticationFilter and LimitFilter while `tyk.policies.enabled` is on, unless another release or a user installed them.
    enabled: true

image:
  # Name of the image. The default is a placeholder until an image is published.
  repository: ghcr.io/routewright/routewright
  # Tag; the chart's appVersion when empty.
  tag: ""
  # Digest, `sha256:…`; wins over the tag.
  digest: ""
  # IfNotPresent, Always or Never.
  pullPolicy: IfNotPresent

# Secrets for pulling the image, as in a Pod.
imagePullSecrets: []

global:
  # Registry that replaces the one in `image.repository` and in the default images of managed data planes, e.g. a mirror. A parent chart shares this value with its subcharts.
  imageRegistry: ""
  # Pull secrets in addition to `imagePullSecrets`, also for managed data planes: names, or objects with a `name`.
  imagePullSecrets: []

# Replicas. More than one needs `leaderElection.enabled`; one acts, the others follow with warm caches.
replicaCount: 1

leaderElection:
  # Only the holder of a Lease acts. Off: the old Pod ends before the new one starts.
  enabled: true
  # Seconds that a follower waits after the last renewal that it saw. Must be longer than `renewDeadline`.
  leaseDuration: 15
  # Seconds that the leader writes after sending a successful renewal. Must be longer than `retryPeriod`.
  renewDeadline: 10
  # Seconds between two renewals.
  retryPeriod: 5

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

proxy:
  # Forward proxy for `https` connections to Garage and Tyk, e.g. `http://proxy.example.com:3128`. Plain `http`, Services, private
  # addresses and the cluster's API server are always reached directly.
  url: ""
  # More domains, addresses and networks that are reached directly.
  noProxy: []
  credentialsSecret:
    # Secret with `user:password` for the proxy, percent-encoded, in the operator's namespace.
    name: ""
    # Key in that Secret.
    key: credentials

metrics:
  # Port of /metrics.
  port: 8080
  service:
    # A headless Service for scrapers.
    enabled: true
    # More labels of the Service.
    labels: {}
    # Annotations of the Service.
    annotations: {}
  # Add the `prometheus.io/scrape`, `port` and `path` annotations to the operator's Pods.
  scrapeAnnotations: false

probes:
  # Port of /livez and /readyz.
  port: 8081
  # Timing of the liveness probe: the numeric fields of a Probe.
  liveness: {periodSeconds: 10, timeoutSeconds: 10}
  # Timing of the readiness probe.
  readiness: {periodSeconds: 3}
  # Timing of a startup probe; no startup probe when empty.
  startup: {}

podMonitor:
  # A PodMonitor for the Prometheus Operator, in place of a ServiceMonitor.
  enabled: false
  # How often to scrape.
  interval: 30s
  # Time limit of a scrape; Prometheus's default when empty.
  scrapeTimeout: ""
  # Namespace of the PodMonitor; the operator's when empty.
  namespace: ""
  # More labels, e.g. those that your Prometheus selects by.
  labels: {}
  # Annotations of the PodMonitor.
  annotations: {}
  # Relabelings of the targets, before the scrape.
  relabelings: []
  # Relabelings of the samples, after the scrape.
  metricRelabelings: []

serviceMonitor:
  # A ServiceMonitor for the Prometheus Operator. Needs its CRDs and `metrics.service.enabled`.
  enabled: false
  # How often to scrape.
  interval: 30s
  # Time limit of a scrape; Prometheus's default when empty.
  scrapeTimeout: ""
  # Namespace of the ServiceMonitor; the operator's when empty.
  namespace: ""
  # Annotations of the ServiceMonitor.
  annotations: {}
  # Relabelings of the targets, before the scrape.
  relabelings: []
  # Relabelings of the samples, after the scrape.
  metricRelabelings: []
  # Further labels, e.g. those that your Prometheus selects by.
  labels: {}

prometheusRule:
  # Alerts for the Prometheus Operator. Needs its CRDs, and any scrape of the operator's Pods.
  enabled: false
  # Further PromQL matchers for this release's `routewright_build_info`, e.g. `cluster="prod"`.
  selector: ""
  # Further labels.
  labels: {}
  # Labels added to every alert, e.g. for routing.
  alertLabels: {}
  # Changes by alert name: `enabled`, `expr`, `for`, `labels`, `annotations`. Example: `{RoutewrightTykDrifts: {enabled: false}}`.
  alerts: {}
  # The page of runbooks. Each alert's `runbook_url` adds `#` and the alert's name in lower case. The default is a placeholder until the book is published.
  runbookUrl: https://routewright.github.io/routewright/runbooks.html

grafanaDashboard:
  # A ConfigMap for Grafana's sidecar, with dashboards for the operator and for each enabled feature.
  enabled: false
  # The namespace of the ConfigMap; the release's when empty.
  namespace: ""
  # Labels by which the sidecar finds it.
  labels:
    grafana_dashboard: "1"
  # Annotations, e.g. `grafana_folder`.
  annotations: {}

networkPolicy:
  # Let in only scrapes and probes, and out only DNS, the API server, Garage's Admin API, Tyk
  # and the trace collector.
  enabled: false
  # The NetworkPolicy peers that may scrape; all when empty.
  metricsFrom: []
  # Ports of the API server.
  apiServerPorts: [443, 6443]
  # Ports of Garage's Admin APIs; used with `garageBuckets.enabled` or `garageKeys.enabled`.
  garageAdminPorts: [443, 3903]
  # Ports of the APIs of Tyk (gateways, Dashboards); used with `tyk.enabled`.
  tykPorts: [443, 3000, 8080]
  # Further egress rules.
  extraEgress: []

# Further environment variables, as in a Pod. One of a name that the chart sets too takes its place. The Jobs get them too.
extraEnv: []

# More arguments of `routewright run`. A flag wins over the chart's variable, but brings no rights and does not reach the Jobs.
extraArgs: []

# More volumes of the operator's Pods and the Jobs.
extraVolumes: []

# More volume mounts of the operator's container and the Jobs.
extraVolumeMounts: []

# Init containers of the operator's Pods, including native sidecars. The Jobs do not get them.
initContainers: []

# More containers in the operator's Pods. The Jobs do not get them.
extraContainers: []

# More objects of the release, each a map or a YAML string, rendered as a template. They get the chart's labels and `commonAnnotations`.
extraObjects: []

rbac:
  # Create the roles and bindings of the operator and the Jobs. When off, grant the rights yourself.
  create: true

serviceAccount:
  # Create the ServiceAccounts of the operator and the Jobs. When off, `serviceAccount.name` must name an existing account.
  create: true
  # Name; the release's when empty.
  name: ""
  # Annotations of the account.
  annotations: {}

# Requests and limits of the Pod. With 10 000 buckets it took 80 MiB.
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

# Run the Pods in the node's network. The metrics and probe ports must be free there; the restricted Pod Security Standard forbids this.
hostNetwork: false

# DNS policy of the Pods; `ClusterFirstWithHostNet` with `hostNetwork`, and otherwise `ClusterFirst`, when empty.
dnsPolicy: ""

# DNS settings of the Pods.
dnsConfig: {}

# Entries for /etc/hosts in the Pods.
hostAliases: []

# Update strategy of the Deployment; a rolling update when empty. Without `leaderElection.enabled`, only `Recreate` is possible.
strategy: {}

# Number of old ReplicaSets to keep.
revisionHistoryLimit: 10

# Seconds that a Pod may take to stop. The operator needs up to 26 s to finish its reconciles, and then sends its last traces.
terminationGracePeriodSeconds: 45

# Annotations of the Deployment.
deploymentAnnotations: {}

# Labels of every object and every Pod.
commonLabels: {}

# Annotations of every object.
commonAnnotations: {}

jobs:
  # Existing ServiceAccount for the clean-up Jobs. When empty, each Job gets its own, or `serviceAccount.name` if `serviceAccount.create` is off.
  serviceAccountName: ""
  # Annotations of the clean-up Jobs.
  annotations: {}
  # Seconds until Kubernetes deletes a failed Job; 0 keeps it. The chart repeats a failed clean-up only while its Job exists.
  ttlSecondsAfterFinished: 0
  # Labels of the Pods of the Jobs and of `helm test`, over `podLabels`.
  podLabels: {}
  # Annotations of these Pods, over `podAnnotations`, e.g. to turn off the sidecar of a service mesh.
  podAnnotations: {}
  # Environment variables of these Pods, over `extraEnv`.
  extraEnv: []
  # Requests and limits of these Pods; `resources` when empty.
  resources: {}
  # Nodes that these Pods may run on; `nodeSelector` when empty.
  nodeSelector: {}
  # Taints that these Pods tolerate; `tolerations` when empty.
  tolerations: []
  # Affinity of these Pods; the node affinity of `affinity` when empty.
  affinity: {}
  # PriorityClass of these Pods; `priorityClassName` when empty.
  priorityClassName: ""

# Namespace of the operator and its objects, which must exist; the release's when empty.
namespaceOverride: ""

# In place of the chart's name in names and labels.
nameOverride: ""

# In place of `<release>-<chart>` in names.
fullnameOverride: ""
