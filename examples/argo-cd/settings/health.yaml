# A patch for argocd-cm: the health of a MultiCluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.kube-vip.io_MultiCluster: |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end

    local function is(name)
      return conditions[name] ~= nil and conditions[name].status == "True"
    end

    local function health(verdict, condition)
      local message = condition.reason .. ": " .. condition.message
      -- An action cannot wait for its result.
      local order = status.lastOrder
      if order ~= nil and not order.accepted then
        message = "(" .. order.verb .. " refused at " .. order.time .. ": " .. order.message .. ") " .. message
      end
      return {status = verdict, message = message}
    end

    -- Not stalled, because the daemon keeps retrying, but past its timeout.
    local overdue = {NotReadyInTime = true, FailedAsLeader = true}

    if conditions.Ready == nil or status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "waiting for this cluster's daemon"}
    elseif is("Stalled") then
      return health("Degraded", conditions.Stalled)
    elseif not is("Ready") then
      return health(overdue[conditions.Ready.reason] and "Degraded" or "Progressing", conditions.Ready)
    elseif is("Paused") then
      return health("Suspended", conditions.Paused)
    end
    return health(obj.spec.suspend and "Suspended" or "Healthy", conditions.Ready)
