# The effect of each value, for settings.rs. The chart is rendered with a group's `base`, and again with all of its `values` set.
# Every place in `at` must contain `has` (default: `set`) in the second rendering, and must not in the first.
#
# A place is a kind and a JSON pointer, and covers every object of the kind. `operator`, `jobs` and `test` are the Pods of the
# Deployment, the clean-up Jobs and `helm test`; `pods` is all of them. `absent: true` expects no such object or field.

- base:
    hooksRunBy: argocd
    tyk: {enabled: true}
    garageBuckets: {enabled: true}
    serviceMonitor: {enabled: true}
    networkPolicy: {enabled: true}
    replicaCount: 2
  values:
    clusterDomain: {set: corp.test, at: [operator/spec/containers/0/env], has: [{name: CLUSTER_DOMAIN, value: corp.test}]}
    concurrency: {set: 3, at: [operator/spec/containers/0/env], has: [{name: CONCURRENCY, value: "3"}]}
    guards.allowEmptyOnDelete: {set: true, at: [operator/spec/containers/0/env], has: [{name: ALLOW_EMPTY_ON_DELETE, value: "true"}]}
    guards.requireHostnameLabels: {set: true, at: [operator/spec/containers/0/env], has: [{name: REQUIRE_HOSTNAME_LABELS, value: "true"}]}
    leaderElection.leaseDuration: {set: 60, at: [operator/spec/containers/0/env], has: [{name: LEADER_ELECT_LEASE_DURATION, value: "60"}]}
    leaderElection.renewDeadline: {set: 45, at: [operator/spec/containers/0/env], has: [{name: LEADER_ELECT_RENEW_DEADLINE, value: "45"}]}
    leaderElection.retryPeriod: {set: 8, at: [operator/spec/containers/0/env], has: [{name: LEADER_ELECT_RETRY_PERIOD, value: "8"}]}
    logLevel: {set: debug, at: [operator/spec/containers/0/env], has: [{name: LOG_LEVEL, value: debug}]}
    logFormat: {set: text, at: [operator/spec/containers/0/env], has: [{name: LOG_FORMAT, value: text}]}
    global.imageRegistry: {set: "mirror.test:5000/hub/", at: [pods/spec/containers/0/image], has: "mirror.test:5000/hub/team/rw:v7"}
    image.repository: {set: registry.test/team/rw, at: [pods/spec/containers/0/image], has: "mirror.test:5000/hub/team/rw:v7"}
    image.tag: {set: v7, at: [pods/spec/containers/0/image], has: "mirror.test:5000/hub/team/rw:v7"}
    image.pullPolicy: {set: Always, at: [pods/spec/containers/0/imagePullPolicy]}
    imagePullSecrets: {set: [{name: own}], at: [pods/spec/imagePullSecrets]}
    global.imagePullSecrets: {set: [shared, {name: other}], at: [pods/spec/imagePullSecrets], has: [{name: shared}, {name: other}]}
    podDisruptionBudget.maxUnavailable: {set: 50%, at: [PodDisruptionBudget/spec/maxUnavailable]}
    proxy.url: {set: "http://proxy.test:3128", at: [NetworkPolicy routewright/spec/egress], has: [{ports: [{port: 3128}]}]}
    proxy.noProxy:
      set: [corp.example, 203.0.113.0/24]
      at: &proxied [operator/spec/containers/0/env, Job routewright-tyk-cleanup/spec/template/spec/containers/0/env]
      has: [{name: NO_PROXY, value: ".corp.test,corp.example,203.0.113.0/24"}]
    proxy.credentialsSecret.name:
      set: login
      at: *proxied
      has: [{name: HTTPS_PROXY, value: "http://$(PROXY_CREDENTIALS)@proxy.test:3128"}]
    proxy.credentialsSecret.key:
      set: auth
      at: *proxied
      has: [{name: PROXY_CREDENTIALS, valueFrom: {secretKeyRef: {name: login, key: auth}}}]
    metrics.service.labels: {set: {scrape: me}, at: [Service/metadata/labels]}
    metrics.service.annotations: {set: {of: service}, at: [Service/metadata/annotations]}
    metrics.scrapeAnnotations: {set: true, at: [operator/metadata/annotations], has: {prometheus.io/scrape: "true", prometheus.io/port: "8080"}}
    probes.port: {set: 9001, at: [operator/spec/containers/0/ports], has: [{name: probes, containerPort: 9001}]}
    probes.liveness: {set: {failureThreshold: 9}, at: [operator/spec/containers/0/livenessProbe], has: {failureThreshold: 9, periodSeconds: 10, timeoutSeconds: 10}}
    probes.readiness: {set: {periodSeconds: 7}, at: [operator/spec/containers/0/readinessProbe], has: {periodSeconds: 7, httpGet: {path: /readyz}}}
    probes.startup: {set: {failureThreshold: 30}, at: [operator/spec/containers/0/startupProbe], has: {failureThreshold: 30, httpGet: {path: /livez}}}
    serviceMonitor.interval: {set: 1m, at: [ServiceMonitor/spec/endpoints/0/interval]}
    serviceMonitor.scrapeTimeout: {set: 5s, at: [ServiceMonitor/spec/endpoints/0/scrapeTimeout]}
    serviceMonitor.namespace: {set: monitoring, at: [ServiceMonitor/metadata/namespace]}
    serviceMonitor.labels: {set: {release: prometheus}, at: [ServiceMonitor/metadata/labels]}
    serviceMonitor.annotations: {set: {of: monitor}, at: [ServiceMonitor/metadata/annotations]}
    serviceMonitor.relabelings: {set: [{targetLabel: site, replacement: east}], at: [ServiceMonitor/spec/endpoints/0/relabelings]}
    serviceMonitor.metricRelabelings: {set: [{action: labeldrop, regex: kind}], at: [ServiceMonitor/spec/endpoints/0/metricRelabelings]}
    networkPolicy.metricsFrom: {set: [{ipBlock: {cidr: 10.0.0.0/8}}], at: [NetworkPolicy routewright/spec/ingress/1/from]}
    networkPolicy.apiServerPorts: {set: [8443], at: [NetworkPolicy routewright-cleanup/spec/egress], has: [{ports: [{port: 8443}]}]}
    networkPolicy.garageAdminPorts: {set: [3999], at: [NetworkPolicy routewright/spec/egress], has: [{ports: [{port: 3999}]}]}
    networkPolicy.extraEgress: {set: [{ports: [{port: 25}]}], at: [NetworkPolicy routewright/spec/egress]}
    extraCA.secretName: {set: ca, at: [operator/spec/volumes], has: [{secret: {secretName: ca}}]}
    extraCA.key: {set: x.pem, at: *proxied, has: [{name: EXTRA_CA_FILE, value: /etc/routewright/extra-ca/x.pem}]}
    otel.endpoint: {set: "http://c:4317", at: [operator/spec/containers/0/env], has: [{value: "http://c:4317"}]}
    otel.headersSecret.name: {set: otel, at: [operator/spec/containers/0/env], has: [{valueFrom: {secretKeyRef: {name: otel}}}]}
    otel.headersSecret.key: {set: list, at: [operator/spec/containers/0/env], has: [{valueFrom: {secretKeyRef: {key: list}}}]}
    extraEnv: {set: [{name: TZ, value: UTC}], at: [pods/spec/containers/0/env]}
    extraArgs: {set: [--log-level=trace], at: [operator/spec/containers/0/args], has: [run, --log-level=trace]}
    extraVolumes: {set: [{name: more, emptyDir: {}}], at: [pods/spec/volumes]}
    extraVolumeMounts: {set: [{name: more, mountPath: /more}], at: [pods/spec/containers/0/volumeMounts]}
    initContainers: {set: [{name: first, image: a}], at: [operator/spec/initContainers]}
    extraContainers: {set: [{name: second, image: b}], at: [operator/spec/containers/1], has: {name: second, image: b}}
    extraObjects:
      set:
        - {apiVersion: v1, kind: Secret, metadata: {name: "{{ .Release.Name }}-map"}}
        - "{apiVersion: v1, kind: Secret, metadata: {name: one}}\n---\n{apiVersion: v1, kind: Secret, metadata: {name: two}}\n"
        - "{{ if false }}kind: Never{{ end }}"
      at: [Secret routewright-map/metadata/labels, Secret one/metadata/labels, Secret two/metadata/labels]
      has: {app.kubernetes.io/instance: routewright}
    serviceAccount.name: {set: own, at: [operator/spec/serviceAccountName, ClusterRoleBinding routewright.ns1/subjects/0/name]}
    serviceAccount.annotations: {set: {role: x}, at: [ServiceAccount own/metadata/annotations]}
    resources: {set: {limits: {memory: 1Gi}}, at: [pods/spec/containers/0/resources]}
    podSecurityContext: {set: {fsGroup: 7}, at: [pods/spec/securityContext]}
    securityContext: {set: {runAsUser: 7}, at: [pods/spec/containers/0/securityContext]}
    podAnnotations: {set: {mesh: "on"}, at: [pods/metadata/annotations]}
    podLabels: {set: {team: web}, at: [pods/metadata/labels]}
    nodeSelector: {set: {pool: system}, at: [pods/spec/nodeSelector]}
    tolerations: {set: [{operator: Exists}], at: [pods/spec/tolerations]}
    affinity: {set: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1}]}}, at: [pods/spec/affinity]}
    topologySpreadConstraints: {set: [{topologyKey: zone}], at: [operator/spec/topologySpreadConstraints]}
    priorityClassName: {set: high, at: [pods/spec/priorityClassName]}
    dnsPolicy: {set: None, at: [pods/spec/dnsPolicy]}
    dnsConfig: {set: {nameservers: [10.0.0.53]}, at: [pods/spec/dnsConfig]}
    hostAliases: {set: [{ip: 10.0.0.1, hostnames: [garage.test]}], at: [pods/spec/hostAliases]}
    strategy:
      set: {rollingUpdate: {maxUnavailable: 0}}
      at: [Deployment/spec/strategy]
      has: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}}
    revisionHistoryLimit: {set: 0, at: [Deployment/spec/revisionHistoryLimit]}
    terminationGracePeriodSeconds: {set: 60, at: [operator/spec/terminationGracePeriodSeconds]}
    deploymentAnnotations: {set: {reloader: "true"}, at: [Deployment/metadata/annotations]}
    commonLabels: {set: {cost: "42"}, at: [pods/metadata/labels, ClusterRole/metadata/labels]}
    commonAnnotations: {set: {owner: web}, at: [Job/metadata/annotations, CustomResourceDefinition/metadata/annotations]}

# The settings of the Jobs win over those of the operator.
- base:
    hooksRunBy: argocd
    tyk: {enabled: true}
    garageBuckets: {enabled: true}
    podMonitor: {enabled: true}
    podLabels: {team: web}
    podAnnotations: {mesh: "on"}
    extraEnv: [{name: TZ, value: UTC}]
    nodeSelector: {pool: system}
    tolerations: [{key: system}]
    affinity: {nodeAffinity: {}}
    priorityClassName: high
  values:
    jobs.serviceAccountName: {set: cleaner, at: [jobs/spec/serviceAccountName, RoleBinding routewright-tyk-cleanup/subjects/0/name]}
    jobs.annotations: {set: {of: job}, at: [Job/metadata/annotations]}
    jobs.ttlSecondsAfterFinished: {set: 2592000, at: [Job/spec/ttlSecondsAfterFinished]}
    jobs.podLabels: {set: {team: jobs}, at: [jobs/metadata/labels, test/metadata/labels]}
    jobs.podAnnotations: {set: {mesh: "off"}, at: [jobs/metadata/annotations, test/metadata/annotations]}
    jobs.extraEnv: {set: [{name: TZ, value: CET}], at: [jobs/spec/containers/0/env, test/spec/containers/0/env]}
    jobs.resources: {set: {limits: {memory: 99Mi}}, at: [jobs/spec/containers/0/resources, test/spec/containers/0/resources]}
    jobs.nodeSelector: {set: {pool: batch}, at: [jobs/spec/nodeSelector, test/spec/nodeSelector]}
    jobs.tolerations: {set: [{key: batch}], at: [jobs/spec/tolerations, test/spec/tolerations]}
    jobs.affinity: {set: {podAffinity: {}}, at: [jobs/spec/affinity, test/spec/affinity]}
    jobs.priorityClassName: {set: low, at: [jobs/spec/priorityClassName, test/spec/priorityClassName]}
    podMonitor.interval: {set: 1m, at: [PodMonitor/spec/podMetricsEndpoints/0/interval]}
    podMonitor.scrapeTimeout: {set: 5s, at: [PodMonitor/spec/podMetricsEndpoints/0/scrapeTimeout]}
    podMonitor.namespace: {set: monitoring, at: [PodMonitor/metadata/namespace]}
    podMonitor.labels: {set: {release: prometheus}, at: [PodMonitor/metadata/labels]}
    podMonitor.annotations: {set: {of: monitor}, at: [PodMonitor/metadata/annotations]}
    podMonitor.relabelings: {set: [{targetLabel: site, replacement: east}], at: [PodMonitor/spec/podMetricsEndpoints/0/relabelings]}
    podMonitor.metricRelabelings: {set: [{action: labeldrop, regex: kind}], at: [PodMonitor/spec/podMetricsEndpoints/0/metricRelabelings]}
    hostNetwork: {set: true, at: [pods/spec], has: {hostNetwork: true, dnsPolicy: ClusterFirstWithHostNet}}
    image.digest:
      set: "sha256:0000000000000000000000000000000000000000000000000000000000000000"
      at: [pods/spec/containers/0/image]
      has: "ghcr.io/routewright/routewright@sha256:0000000000000000000000000000000000000000000000000000000000000000"

- base:
    hooksRunBy: argocd
    tyk: {enabled: true}
    garageBuckets: {enabled: true}
    garageKeys: {enabled: true}
    grafanaDashboard: {enabled: true}
    serviceAccount: {name: existing}
  values:
    rbac.create: {set: false, at: [Role, RoleBinding, ClusterRole, ClusterRoleBinding], absent: true}
    serviceAccount.create: {set: false, at: [ServiceAccount], absent: true}
    garageBuckets.cleanupOnUninstall: {set: false, at: [Job routewright-cleanup], absent: true}
    garageKeys.cleanupOnUninstall: {set: false, at: [Job routewright-key-cleanup], absent: true}
    podMonitor.enabled: {set: true, at: [PodMonitor/spec/selector/matchLabels], has: {app.kubernetes.io/instance: routewright}}
    grafanaDashboard.labels: {set: {boards: "yes"}, at: [ConfigMap/metadata/labels]}
    namespaceOverride: {set: "2024", at: [Deployment/metadata/namespace, PodMonitor/spec/namespaceSelector/matchNames/0]}

- base: {}
  values:
    nameOverride: {set: edge, at: [Deployment/spec/selector/matchLabels], has: {app.kubernetes.io/name: edge}}
    fullnameOverride: {set: front, at: [Deployment/metadata/name]}

- base: {hooksRunBy: argocd, networkPolicy: {enabled: true}}
  values:
    tyk.managed.enabled:
      set: true
      at: [operator/spec/containers/0/env, Job routewright-tyk-cleanup/spec/template/spec/containers/0/env]
      has: [{name: ENABLE_TYK_MANAGED, value: "true"}, {name: TYK_EXTENSIONS, value: all}]

- base: {tyk: {managed: {enabled: true}}}
  values:
    global.imageRegistry: {set: mirror.test, at: [operator/spec/containers/0/env], has: [{name: TYK_IMAGE_REGISTRY, value: mirror.test}]}
    global.imagePullSecrets: {set: [a, {name: b}], at: [operator/spec/containers/0/env], has: [{name: TYK_IMAGE_PULL_SECRETS, value: "a,b"}]}
    tyk.managed.className: {set: edge, at: [GatewayClass/metadata/name]}
    tyk.managed.gatewayNamespaces: {set: [a, b], at: [GatewayClass/metadata/annotations], has: {routewright.dev/gateway-namespaces: "a,b"}}
    tyk.managed.replicas: {set: 5, at: [OperatorContext/spec/managed/replicas]}
    tyk.managed.otlpEndpoint: {set: "http://collector.obs:4318", at: [OperatorContext/spec/managed/telemetry/endpoint]}
    tyk.managed.settings: {set: {serviceType: NodePort}, at: [OperatorContext/spec/managed]}
    tyk.managed.clientAddress: {set: {trustedProxies: 0}, at: [OperatorContext/spec/clientAddress]}
    tyk.hostnameOwners.enabled: {set: true, at: [ValidatingAdmissionPolicyBinding/spec/validationActions], has: [Deny]}
    tyk.hostnameOwners.gatewayNamespaces: {set: [b, c], at: [ValidatingAdmissionPolicy/spec/variables/0/expression], has: '["a","b","c"]'}

# The default of tyk.managed.replicas does not hide a number in the settings.
- base: {tyk: {managed: {enabled: true}}}
  values:
    tyk.managed.settings: {set: {replicas: 0}, at: [OperatorContext/spec/managed]}

# Of these settings, only the misspelt ones are reported.
- base: {tyk: {managed: {enabled: true}}}
  values:
    tyk.managed.settings:
      set:
        accesLogs: true
        env: [{name: A, value: b}]
        redis: {persistant: true, resources: {limits: {memory: 1Gi}}}
        service: {type: NodePort, nodePorts: [{port: 80, nodePort: 30080, node: 1}]}
      at: [OperatorContext/metadata/annotations]
      has:
        routewright.dev/unknown-settings: tyk.managed.settings.accesLogs, tyk.managed.settings.redis.persistant, tyk.managed.settings.service.nodePorts[0].node

# The Jobs can start with the longest name, and with references that were written for the operator's Pod.
- base: {hooksRunBy: argocd, tyk: {enabled: true}}
  values:
    fullnameOverride:
      set: nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn
      at: [Job nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn-tyk-cleanup/kind]
      has: Job

- base: {hooksRunBy: argocd, garageBuckets: {enabled: true}}
  values:
    extraEnv:
      set: [{name: CORES, valueFrom: {resourceFieldRef: {containerName: routewright, resource: limits.cpu}}}]
      at: [jobs/spec/containers/0/env]
      has: [{valueFrom: {resourceFieldRef: {containerName: cleanup}}}]
    extraVolumes:
      set:
        - name: all
          projected:
            sources:
              - {secret: {name: own}}
              - {downwardAPI: {items: [{path: cores, resourceFieldRef: {containerName: routewright, resource: limits.cpu}}]}}
      at: [jobs/spec/volumes]
      has: [{projected: {sources: [{secret: {optional: true}}, {downwardAPI: {items: [{resourceFieldRef: {containerName: cleanup}}]}}]}}]

- base: {}
  values:
    tyk.policies.enabled: {set: true, at: [operator/spec/containers/0/env], has: [{name: ENABLE_TYK_POLICIES, value: "true"}]}

- base: {}
  values:
    tyk.sessions.enabled:
      set: true
      at: [operator/spec/containers/0/env]
      has: [{name: ENABLE_TYK_POLICIES, value: "true"}, {name: ENABLE_TYK_SESSIONS, value: "true"}]
