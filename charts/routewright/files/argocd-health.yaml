# Argo CD's health checks for every kind of Routewright. A server-side apply keeps the other settings of the ConfigMap:
#   kubectl -n argocd apply --server-side --field-manager=routewright -f argocd-health.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.garage.rajsingh.info_GarageBucket: |
    local function condition(kind)
      if obj.status ~= nil and obj.status.conditions ~= nil then
        for _, c in ipairs(obj.status.conditions) do
          if c.type == kind then return c end
        end
      end
      return nil
    end
    local function current(c)
      return c ~= nil and (c.observedGeneration == nil or c.observedGeneration == obj.metadata.generation)
    end
    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = "being deleted" }
    end
    local phase = obj.status ~= nil and obj.status.phase or ""
    local ready = condition("Ready")
    if ready ~= nil and ready.status == "True" and not current(ready) then
      return { status = "Progressing", message = "waiting for the bucket controller" }
    end
    if phase == "Failed" and (ready == nil or current(ready)) then
      return { status = "Degraded", message = ready ~= nil and ready.message or "the bucket failed" }
    end
    -- A bad rule or entry for a key needs a fix by the user, although the bucket works.
    local needsFix = { InvalidSpec = true, GrantDenied = true, LocalAliasTaken = true, InvalidRules = true, RulesNotKept = true }
    if current(ready) and ready.status == "False" and needsFix[ready.reason] then
      return { status = "Degraded", message = ready.message }
    end
    if phase ~= "Ready" or (ready ~= nil and ready.status ~= "True") then
      return { status = "Progressing", message = ready ~= nil and ready.message or "waiting for the bucket controller" }
    end
    if obj.spec.websiteExposure == nil then
      return { status = "Healthy", message = ready ~= nil and ready.message or "the bucket is ready" }
    end
    local exposed = condition("WebsiteExposed")
    if not current(exposed) then
      return { status = "Progressing", message = "waiting for WebsiteExposed" }
    end
    -- An Ingress counts as exposed although no controller serves it.
    local reconciling = condition("Reconciling")
    if current(reconciling) and reconciling.reason == "IngressClassMissing" then
      return { status = "Degraded", message = reconciling.message }
    end
    if exposed.status == "True" then
      return { status = "Healthy", message = exposed.message }
    end
    if exposed.reason == "NotReady" or exposed.reason == "WaitingForAlias" then
      return { status = "Progressing", message = exposed.message }
    end
    return { status = "Degraded", message = exposed.message }
  resource.customizations.health.garage.rajsingh.info_GarageKey: |
    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = "being deleted" }
    end
    local phase, ready = "", nil
    if obj.status ~= nil then
      phase = obj.status.phase or ""
      for _, c in ipairs(obj.status.conditions or {}) do
        if c.type == "Ready" then ready = c end
      end
    end
    local isStale = ready ~= nil and ready.observedGeneration ~= nil and ready.observedGeneration ~= obj.metadata.generation
    if isStale or (ready == nil and phase == "") then
      return { status = "Progressing", message = "waiting for the key controller" }
    end
    local message = ready ~= nil and ready.message or phase
    if phase == "Failed" or phase == "Expired" then
      return { status = "Degraded", message = message }
    end
    -- A pause or an outage keeps the phase Ready, so the condition must agree.
    if phase == "Ready" and (ready == nil or ready.status == "True") then
      return { status = "Healthy", message = message }
    end
    return { status = "Progressing", message = message }
  resource.customizations.health.garage.rajsingh.info_GarageCluster: |
    local phase, ready = "", nil
    if obj.status ~= nil then
      phase = obj.status.phase or ""
      for _, c in ipairs(obj.status.conditions or {}) do
        if c.type == "Ready" then ready = c end
      end
    end
    if ready ~= nil and ready.observedGeneration ~= nil and ready.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "waiting for the cluster controller" }
    end
    local message = ready ~= nil and ready.message or phase
    if phase == "Running" then
      return { status = "Healthy", message = message }
    end
    if phase == "Failed" or phase == "Degraded" then
      return { status = "Degraded", message = message }
    end
    -- Every reason of a connect-only cluster needs a fix by the user, except a Garage that does not answer.
    if ready ~= nil and ready.status == "False" and ready.reason ~= "AdminAPIUnreachable" then
      return { status = "Degraded", message = message }
    end
    return { status = "Progressing", message = message }
  resource.customizations.health.garage.rajsingh.info_GarageReferenceGrant: |
    return { status = "Healthy", message = "a grant has no status" }
  resource.customizations.health.routewright.dev_AuthenticationFilter: &verdict |
    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = "being deleted" }
    end
    local status, verdict = obj.status or {}, nil
    for _, c in ipairs(status.conditions or {}) do
      if c.type == "Ready" or c.type == "Accepted" or c.type == "Connected" then verdict = c end
    end
    local seen = (verdict or status).observedGeneration
    if seen ~= nil and seen ~= obj.metadata.generation then
      return { status = "Progressing", message = "waiting for the controller" }
    end
    if verdict == nil then
      -- Tyk Operator's CRDs have no conditions.
      if status.latestTransaction ~= nil and status.latestTransaction.status == "Failed" then
        return { status = "Degraded", message = status.latestTransaction.error or "the last transaction failed" }
      end
      return { status = "Healthy", message = "no fault is reported" }
    end
    if verdict.status == "True" then
      return { status = "Healthy", message = verdict.message }
    end
    -- These end when another object of the sync arrives, or when Tyk answers.
    local waits = {
      NotAttached = true, RouteNotFound = true, RouteNotServed = true, PolicyNotFound = true, PolicyNotReady = true,
      TykFailed = true, Unreachable = true,
    }
    return { status = waits[verdict.reason] and "Progressing" or "Degraded", message = verdict.message }
  resource.customizations.health.tyk.tyk.io_OperatorContext: *verdict
  resource.customizations.health.tyk.tyk.io_TykOasApiDefinition: *verdict
  resource.customizations.health.tyk.tyk.io_SecurityPolicy: *verdict
  resource.customizations.health.tyk.tyk.io_TykSession: *verdict
  resource.customizations.health.routewright.dev_LimitFilter: *verdict
