# The alerts of one release. `$release` becomes the selector of its series routewright_build_info. Every scraper sets `job` and
# `instance`, so no rule needs another target label. A label `cluster`, where series have one, keeps clusters apart.
# Each alert has a section in docs/src/runbooks.md.
# `increase` misses what a new Pod counted before its first scrape, so `unless … offset` adds the series that are new.
- alert: RoutewrightNobodyLeads
  expr: max(routewright_leader and on (cluster, job, instance) $release) by (cluster) == 0
  for: 2m
  labels: {severity: critical}
  annotations:
    summary: No replica of Routewright holds the Lease
    description: Nothing is reconciled. Read the Lease `<release>-leader` and the log of its renewal.
- alert: RoutewrightDown
  expr: absent($release)
  for: 5m
  labels: {severity: critical}
  annotations:
    summary: Routewright is not scraped
    description: No replica answers on /metrics. Existing websites and APIs are still served, but no change takes effect.
- alert: RoutewrightPanics
  expr: |
    sum((increase(controller_runtime_reconcile_panics_total[15m]) > 0
      or controller_runtime_reconcile_panics_total unless controller_runtime_reconcile_panics_total offset 15m)
      and on (cluster, job, instance) $release) by (cluster, controller) > 0
  labels: {severity: warning}
  annotations:
    summary: Reconciles of {{ $labels.controller }} panic
    description: This is a bug. The controller continues, and the log names the object.
- alert: RoutewrightForbidden
  expr: |
    sum((increase(controller_runtime_reconcile_errors_total{class="forbidden"}[15m]) > 0
      or controller_runtime_reconcile_errors_total{class="forbidden"} unless controller_runtime_reconcile_errors_total{class="forbidden"} offset 15m)
      and on (cluster, job, instance) $release) by (cluster, controller) > 0
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.controller }} lacks rights"
    description: The API server answered 403, or Garage refused the admin token. The conditions of the objects say which.
- alert: RoutewrightWatchFails
  expr: sum(rate(routewright_watch_errors_total[3m]) and on (cluster, job, instance) $release) by (cluster, kind) > 0
  for: 10m
  labels: {severity: warning}
  annotations:
    summary: "Routewright cannot watch {{ $labels.kind }}"
    description: Changes of these objects take no effect, and their conditions are out of date. The log names the missing right or the error.
- alert: RoutewrightErrors
  expr: |
    sum(rate(controller_runtime_reconcile_errors_total[15m]) and on (cluster, job, instance) $release) by (cluster, controller)
      / sum(rate(controller_runtime_reconcile_total[15m]) and on (cluster, job, instance) $release) by (cluster, controller) > 0.5
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: More than half of the reconciles of {{ $labels.controller }} fail
    description: The log, the conditions and the events name the objects and the error.
- alert: RoutewrightExposuresFail
  expr: max(routewright_exposures{reason="ReconcileFailed"} and on (cluster, job, instance) $release) by (cluster, kind) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} websites by {{ $labels.kind }} cannot be exposed"
    description: The condition WebsiteExposed of each GarageBucket names the remedy.
- alert: RoutewrightExposuresNotReady
  expr: max(routewright_exposures{reason="NotReady"} and on (cluster, job, instance) $release) by (cluster, kind) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} websites by {{ $labels.kind }} are not served"
    description: The gateway has not accepted them. The condition WebsiteExposed repeats the gateway's message.
- alert: RoutewrightGarageUnreachable
  expr: |
    max(routewright_garage_cluster_unreachable and on (cluster, job, instance) $release) by (cluster, garage_namespace, garage_cluster, reason) > 0
  labels: {severity: critical}
  annotations:
    summary: "The Garage of the GarageCluster {{ $labels.garage_namespace }}/{{ $labels.garage_cluster }} does not answer"
    description: If Garage is down, so are its websites and its S3 API. The condition Ready of the GarageCluster names the cause.
- alert: RoutewrightGarageUnusable
  expr: |
    max(routewright_garage_clusters{reason!~"AdminAPIReachable|Pending|Other"} and on (cluster, job, instance) $release) by (cluster, reason) > 0
      unless on (cluster, reason) (routewright_garage_cluster_unreachable and on (cluster, job, instance) $release)
  for: 2m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} GarageClusters cannot be used ({{ $labels.reason }})"
    description: Changes of buckets and keys wait. The condition Ready of each GarageCluster names the cause.
- alert: RoutewrightBucketsLost
  expr: max(routewright_garage_buckets{reason="BucketLost"} and on (cluster, job, instance) $release) by (cluster) > 0
  for: 2m
  labels: {severity: critical}
  annotations:
    summary: Garage no longer has the buckets of {{ $value }} GarageBuckets
    description: Their websites and objects are gone, or the GarageCluster leads to another Garage. Routewright creates nothing in their place.
- alert: RoutewrightBucketsNotReady
  expr: max(routewright_garage_buckets{reason!~"BucketReady|BucketLost|Paused|Other"} and on (cluster, job, instance) $release) by (cluster, reason) > 0
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} GarageBuckets are not ready ({{ $labels.reason }})"
    description: Garage may differ from their specs. The condition Ready of each GarageBucket names the remedy.
- alert: RoutewrightQuotasFull
  expr: max(routewright_garage_quotas and on (cluster, job, instance) $release) by (cluster, state) > 0
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} GarageBuckets have used at least 90 % of a quota ({{ $labels.state }})"
    description: Garage answers 403 to an upload that does not fit. The events QuotaNearlyFull and QuotaFull name the buckets.
- alert: RoutewrightKeysNotReady
  expr: max(routewright_garage_keys{reason!="KeyReady"} and on (cluster, job, instance) $release) by (cluster, reason) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} GarageKeys are not ready ({{ $labels.reason }})"
    description: Their Secrets may be missing or out of date. The condition Ready of each GarageKey names the remedy.
- alert: RoutewrightKeysReplaced
  expr: |
    sum((increase(routewright_garage_key_changes_total{change="KeyReplaced"}[1h]) > 0
      or routewright_garage_key_changes_total{change="KeyReplaced"} unless routewright_garage_key_changes_total{change="KeyReplaced"} offset 1h)
      and on (cluster, job, instance) $release) by (cluster) > 0
  labels: {severity: warning}
  annotations:
    summary: Keys vanished from Garage and were replaced within the last hour
    description: The Secrets hold new credentials. Clients that still use the old ones are refused.
- alert: RoutewrightKeysLeft
  expr: |
    sum((increase(routewright_garage_keys_left_total[1h]) > 0
      or routewright_garage_keys_left_total unless routewright_garage_keys_left_total offset 1h)
      and on (cluster, job, instance) $release) by (cluster) > 0
  labels: {severity: warning}
  annotations:
    summary: Keys of deleted GarageKeys may still be valid in Garage
    description: The operator's log names each key under the reason LeftInGarage.
- alert: RoutewrightQueueGrows
  expr: max(workqueue_depth and on (cluster, job, instance) $release) by (cluster, controller) > 100
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} objects wait for {{ $labels.controller }}"
    description: The API server, Garage or Tyk answers slowly, or `concurrency` is too small.
- alert: RoutewrightUndecodable
  expr: max(routewright_cache_undecodable and on (cluster, job, instance) $release) by (cluster, kind) > 0
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: Some {{ $labels.kind }} do not fit their type
    description: Routewright skips them, and the log names them. The CRD may be newer than the operator.
- alert: RoutewrightRestarts
  expr: sum(increase(routewright_controller_restarts_total[30m]) and on (cluster, job, instance) $release) by (cluster, controller) > 3
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.controller }} keeps restarting"
    description: The log says why the controller ended.
- alert: RoutewrightGatewayDown
  expr: min(routewright_tyk_data_plane_up{program="tyk"} and on (cluster, job, instance) $release) by (cluster, gateway_namespace, gateway) == 0
  for: 30s
  labels: {severity: critical}
  annotations:
    summary: "The Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} has no ready Pod of Tyk"
    description: All its routes are down. The condition routewright.dev/DataPlaneReady of the Gateway gives the cause.
- alert: RoutewrightGatewayRedisDown
  expr: min(routewright_tyk_data_plane_up{program="redis"} and on (cluster, job, instance) $release) by (cluster, gateway_namespace, gateway) == 0
  for: 1m
  labels: {severity: critical}
  annotations:
    summary: "The Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} has no ready Pod of Redis"
    description: Tyk refuses valid keys. The condition routewright.dev/DataPlaneReady of the Gateway gives the cause.
- alert: RoutewrightGatewayUnreachable
  expr: min(routewright_tyk_gateway_reachable{program="tyk"} and on (cluster, job, instance) $release) by (cluster, gateway_namespace, gateway) == 0
  for: 30s
  labels: {severity: critical}
  annotations:
    summary: "The Tyk of the Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} does not answer"
    description: All its routes are down, unless only the operator is cut off. The condition Connected of the GatewayClass gives the cause.
- alert: RoutewrightGatewayRedisUnreachable
  expr: min(routewright_tyk_gateway_reachable{program="redis"} and on (cluster, job, instance) $release) by (cluster, gateway_namespace, gateway) == 0
  for: 30s
  labels: {severity: critical}
  annotations:
    summary: "The Tyk of the Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} cannot reach its Redis"
    description: Tyk refuses valid keys. Its log names the address of Redis.
- alert: RoutewrightTykNotConnected
  expr: max(routewright_tyk_classes{condition="Connected",status="False"} and on (cluster, job, instance) $release) by (cluster, reason) > 0
  for: 10m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} GatewayClasses have no connection to Tyk ({{ $labels.reason }})"
    description: Changes of routes wait. The condition Connected of the GatewayClass names the OperatorContext, the field and the remedy.
- alert: RoutewrightTykDown
  expr: |
    max(routewright_tyk_connections{state="down"} and on (cluster, job, instance) $release) by (cluster, mode) > 0
      unless on (cluster) max(routewright_tyk_classes{condition="Connected",status="False"} and on (cluster, job, instance) $release) by (cluster) > 0
  for: 10m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} connections to Tyk ({{ $labels.mode }}) do not work"
    description: Changes of routes wait, and traffic fails if that Tyk is down. The log names the OperatorContext and quotes the answer.
- alert: RoutewrightTykReplicaOutOfSync
  expr: max(routewright_tyk_replicas{state!="in_sync"} and on (cluster, job, instance) $release) by (cluster, tyk_namespace, tyk_pod) > 0
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: "The Pod {{ $labels.tyk_namespace }}/{{ $labels.tyk_pod }} of Tyk lacks routes or does not answer"
    description: If the Pod is ready, some requests get wrong answers. The condition routewright.dev/ReplicasInSync of the Gateway gives the cause.
- alert: RoutewrightTykTroubled
  expr: max(routewright_tyk_apis{state="troubled"} and on (cluster, job, instance) $release) by (cluster, mode) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} APIs in Tyk differ from their routes"
    description: The reason TranslationFailed and the events DeletionFailed and CleanupBlocked of HTTPRoutes say which and why.
- alert: RoutewrightTykDrifts
  expr: sum(increase(routewright_tyk_drifts_total[1h]) and on (cluster, job, instance) $release) by (cluster, mode, drift) > 10
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} documents in Tyk were found {{ $labels.drift }} within an hour"
    description: Another client edits the APIs, or a gateway loses its files. Routewright restores them.
- alert: RoutewrightGatewaysNotProgrammed
  expr: max(routewright_tyk_gateways{condition="Programmed",status="False"} and on (cluster, job, instance) $release) by (cluster, reason) > 0
  for: 30m
  labels: {severity: info}
  annotations:
    summary: "{{ $value }} Gateways on Tyk are not programmed ({{ $labels.reason }})"
    description: The condition Programmed of each Gateway names the remedy.
- alert: RoutewrightCertificateEnds
  expr: |
    min(routewright_tyk_certificate_expiry_timestamp_seconds and on (cluster, job, instance) $release) by (cluster, gateway_namespace, gateway, secret)
      - time() < 7 * 86400
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "The certificate in {{ $labels.secret }} ends within seven days, or has ended"
    description: "Clients of the Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} refuse it from then on. Renew the certificate."
- alert: RoutewrightCertificateExpired
  expr: |
    min(routewright_tyk_certificate_expiry_timestamp_seconds and on (cluster, job, instance) $release)
      by (cluster, gateway_namespace, gateway, secret) < time()
  labels: {severity: critical}
  annotations:
    summary: "The certificate in {{ $labels.secret }} of the Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} has expired"
    description: Clients refuse to connect by HTTPS. Renew the certificate.
- alert: RoutewrightCertificateLost
  expr: |
    max(routewright_tyk_certificate_faults{state="lost"} and on (cluster, job, instance) $release)
      by (cluster, gateway_namespace, gateway, listener_set, listener) > 0
  for: 30s
  labels: {severity: critical}
  annotations:
    summary: "The listener {{ $labels.listener }} of {{ with $labels.listener_set }}the ListenerSet {{ . }} on {{ end }}the Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} has lost its certificate"
    description: The listener serves nothing. Its condition ResolvedRefs names the Secret or the missing grant.
- alert: RoutewrightCertificateUnusable
  expr: |
    max(routewright_tyk_certificate_faults{state!="lost"} and on (cluster, job, instance) $release)
      by (cluster, gateway_namespace, gateway, listener_set, listener) > 0
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: "The listener {{ $labels.listener }} of {{ with $labels.listener_set }}the ListenerSet {{ . }} on {{ end }}the Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} cannot use its Secret"
    description: Tyk serves the last good certificate, if it had one. The condition ResolvedRefs of the listener gives the cause.
- alert: RoutewrightGatewayMemoryLow
  expr: |
    max(routewright_tyk_memory_estimate_ratio and on (cluster, job, instance) $release) by (cluster, gateway_namespace, gateway, costliest_namespace) >= 0.8
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: "The routes of {{ $labels.gateway_namespace }}/{{ $labels.gateway }} need {{ $value | humanizePercentage }} of Tyk's memory limit"
    description: "The routes of namespace {{ $labels.costliest_namespace }} need most. Raise the limit before a reload ends the Pods."
- alert: RoutewrightRoutesUnprotected
  expr: |
    max(routewright_tyk_routes{reason=~"Bypassed|SourceHidden|AuthenticationRemoved"} and on (cluster, job, instance) $release) by (cluster, reason) > 0
      or max(routewright_tyk_grpc_routes{reason=~"Bypassed|SourceHidden|AuthenticationRemoved"} and on (cluster, job, instance) $release) by (cluster, reason) > 0
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: "Requests can avoid the authentication or the limits of a route ({{ $labels.reason }})"
    description: The condition routewright.dev/Authentication or routewright.dev/LimitFilter of the route names the rule and the remedy.
- alert: RoutewrightRouteErrors
  expr: |
    sum(rate(tyk_route_requests_total{code=~"5.."}[5m])) by (cluster, gateway_namespace, gateway, route_namespace, route)
      / sum(rate(tyk_route_requests_total[5m])) by (cluster, gateway_namespace, gateway, route_namespace, route) > 0.05
  for: 10m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value | humanizePercentage }} of the requests for {{ $labels.route_namespace }}/{{ $labels.route }} fail"
    description: "The Gateway {{ $labels.gateway_namespace }}/{{ $labels.gateway }} answers them with a status of 500 or above."
