# Alerts of one release. `$release` becomes the labels of its series.
- alert: RoutewrightNobodyLeads
  expr: max(routewright_leader{$release}) == 0
  for: 2m
  labels: {severity: critical}
  annotations:
    summary: No replica of Routewright holds the lease
    description: Nothing is reconciled. Look at the Lease `<release>-leader` and at the log for what its renewal says.
- alert: RoutewrightDown
  expr: absent(routewright_leader{$release})
  for: 5m
  labels: {severity: critical}
  annotations:
    summary: Routewright is not scraped
    description: No replica answers on /metrics. What is exposed goes on being served; nothing new is.
- alert: RoutewrightPanics
  expr: sum(increase(controller_runtime_reconcile_panics_total{$release}[15m])) by (controller) > 0
  labels: {severity: warning}
  annotations:
    summary: Reconciles of {{ $labels.controller }} panic
    description: A bug. The controller goes on; the log has the object and the place. Please report it.
- alert: RoutewrightForbidden
  expr: sum(increase(controller_runtime_reconcile_errors_total{$release,class="forbidden"}[15m])) by (controller) > 0
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.controller }} lacks rights"
    description: The API server answered 403. Compare the chart's toggles with the rights of the service account.
- alert: RoutewrightErrors
  expr: |
    sum(rate(controller_runtime_reconcile_errors_total{$release}[15m])) by (controller)
      / sum(rate(controller_runtime_reconcile_total{$release}[15m])) by (controller) > 0.5
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: More than half of the reconciles of {{ $labels.controller }} fail
    description: The log names the objects and the error; so do the condition WebsiteExposed of buckets, and Accepted and the events of HTTPRoutes on Tyk.
- alert: RoutewrightExposuresFail
  expr: max(routewright_exposures{$release,reason="ReconcileFailed"}) by (kind) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} websites by {{ $labels.kind }} cannot be exposed"
    description: "`kubectl get garagebuckets -A` lists them; the condition WebsiteExposed of each says what to do."
- alert: RoutewrightExposuresNotReady
  expr: max(routewright_exposures{$release,reason="NotReady"}) by (kind) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} websites by {{ $labels.kind }} are not served"
    description: The gateway has not accepted them; the condition WebsiteExposed of each repeats the gateway's message.
- alert: RoutewrightQueueGrows
  expr: max(workqueue_depth{$release}) by (controller) > 100
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} objects wait for {{ $labels.controller }}"
    description: The API server, Garage or Tyk answers slowly, or `concurrency` is too small.
- alert: RoutewrightUndecodable
  expr: max(routewright_cache_undecodable{$release}) by (kind) > 0
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: Some {{ $labels.kind }} do not fit their type
    description: They are set aside, and the log names them. Perhaps the CRD is newer than the operator.
- alert: RoutewrightRestarts
  expr: sum(increase(routewright_controller_restarts_total{$release}[30m])) by (controller) > 3
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.controller }} keeps restarting"
    description: The log says why it ended.
- alert: RoutewrightTykDown
  expr: max(routewright_tyk_connections{$release,state="down"}) by (mode) > 0
  for: 10m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} connections to Tyk ({{ $labels.mode }}) do not work"
    description: What is served goes on being served; changes of routes wait. The log (`Tyk does not answer as it should`) names OperatorContext and URL, and says what Tyk answers; so does TranslationFailed of routes that changed.
- alert: RoutewrightTykTroubled
  expr: max(routewright_tyk_apis{$release,state="troubled"}) by (mode) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} APIs in Tyk do not stand as their routes want them"
    description: "The condition Accepted of an HTTPRoute (TranslationFailed) and its events (DeletionFailed, CleanupBlocked) say which and why; all at a glance: Conditions, reasons, events in the documentation."
- alert: RoutewrightTykDrifts
  expr: sum(increase(routewright_tyk_drifts_total{$release}[1h])) by (mode, drift) > 10
  labels: {severity: warning}
  annotations:
    summary: "{{ $value }} documents in Tyk were found {{ $labels.drift }} within an hour"
    description: Another client edits the APIs, or a gateway loses its files (app_path without a volume). Routewright restores them.
