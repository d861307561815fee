# A patch for argocd-cm: actions on a MultiCluster. Each writes the annotation that the flagship command would, and the
# daemon removes it. A command's ID must be unique, hence the resource version.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.actions.kube-vip.io_MultiCluster: |
    discovery.lua: |
      local status = obj.status or {}
      local paused = false
      for _, condition in ipairs(status.conditions or {}) do
        paused = paused or (condition.type == "Paused" and condition.status == "True")
      end
      return {
        ["switchover"] = {disabled = not status.leading},
        ["switchover-to"] = {disabled = not status.leading, params = {{name = "member"}}},
        ["pause"] = {disabled = paused or not status.leading},
        -- On a standby, too: the leader may have been lost during the pause.
        ["resume"] = {disabled = not paused},
      }
    definitions:
      - name: switchover
        action.lua: |
          obj.metadata.annotations = obj.metadata.annotations or {}
          obj.metadata.annotations["kube-vip.io/switchover"] =
            '{"id": "argocd-' .. obj.metadata.resourceVersion .. '", "reason": "from Argo CD"}'
          return obj
      - name: switchover-to
        action.lua: |
          local to
          for _, member in ipairs((obj.status or {}).members or {}) do
            if member.name == actionParams.member then to = member.name end
          end
          if to == nil then error("status.members has no member " .. (actionParams.member or "without a name"), 0) end
          obj.metadata.annotations = obj.metadata.annotations or {}
          obj.metadata.annotations["kube-vip.io/switchover"] =
            '{"id": "argocd-' .. obj.metadata.resourceVersion .. '", "reason": "from Argo CD", "to": "' .. to .. '"}'
          return obj
      - name: pause
        action.lua: |
          obj.metadata.annotations = obj.metadata.annotations or {}
          obj.metadata.annotations["kube-vip.io/pause"] =
            '{"id": "argocd-' .. obj.metadata.resourceVersion .. '", "reason": "from Argo CD"}'
          return obj
      - name: resume
        action.lua: |
          obj.metadata.annotations = obj.metadata.annotations or {}
          obj.metadata.annotations["kube-vip.io/resume"] =
            '{"id": "argocd-' .. obj.metadata.resourceVersion .. '", "reason": "from Argo CD"}'
          return obj
