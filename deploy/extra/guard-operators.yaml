# Guards the pods that operators create for a payload with spec.election.guard (docs/guard.md). Needs Kubernetes 1.36.
#
# The leader lists the owners of those pods in its MultiCluster's status.guard.operators, which this policy reads. So the
# daemon needs no permission to write admission policies, and a MultiCluster affects only its own namespace. The policy
# never rejects a pod: one that cannot be guarded starts unchanged, and the Guarded condition reports it.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: flagship-guard
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  failurePolicy: Ignore
  reinvocationPolicy: Never
  paramKind: {apiVersion: kube-vip.io/v1alpha1, kind: MultiCluster}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
    # A Deployment stands for its ReplicaSets, whose names are not known in advance.
    - name: owned-by-the-payload
      expression: >-
        params.?status.?guard.?operators.hasValue() && object.metadata.?ownerReferences.orValue([]).exists(owner,
          params.status.guard.operators.owners.exists(listed,
            listed == owner.apiVersion.split('/')[0] + '/' + owner.kind + '/' + owner.name
            || (owner.kind == 'ReplicaSet'
              && listed + '-' + object.metadata.?labels[?'pod-template-hash'].orValue('') == 'apps/Deployment/' + owner.name)))
    - name: can-be-guarded
      expression: >-
        !object.metadata.?labels[?'kube-vip.io/guard'].hasValue()
        && !object.spec.?hostPID.orValue(false) && !object.spec.?shareProcessNamespace.orValue(false)
        && object.spec.?os.name.orValue('') != 'windows'
        && object.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') != 'windows'
  variables:
    - name: guard
      expression: params.status.guard.operators
    - name: exempt
      expression: object.metadata.?annotations[?'kube-vip.io/guard-exempt'].orValue('').split(',').map(name, name.trim())
    # The containers to wrap, each with its JSON pointer.
    - name: targets
      expression: >-
        (object.spec.?initContainers.orValue([]).transformList(i, c, {'at': dyn('/spec/initContainers/' + string(i)), 'c': dyn(c)})
          + object.spec.containers.transformList(i, c, {'at': dyn('/spec/containers/' + string(i)), 'c': dyn(c)})
        ).filter(t, !(t.c.name in variables.exempt))
    - name: applies
      expression: >-
        size(variables.targets) > 0 && variables.targets.all(t, has(t.c.command)
          && !(t.c.command[0] in ['/init', '/sbin/init', '/usr/sbin/init', '/lib/systemd/systemd', '/usr/lib/systemd/systemd']))
    - name: gated
      expression: >-
        !has(object.spec.nodeName) && !object.metadata.ownerReferences.exists(owner, owner.kind == 'DaemonSet')
    - name: installer
      expression: >-
        {
          'name': dyn('flagship-guard'),
          'image': dyn(variables.guard.image),
          'imagePullPolicy': dyn('IfNotPresent'),
          'command': dyn(['/flagship-guard', 'install', '--dir', '/.flagship-guard',
            '--address', string(variables.guard.address), '--key', string(variables.guard.key)]),
          'env': dyn([{'name': dyn('POD_UID'), 'valueFrom': dyn({'fieldRef': {'fieldPath': 'metadata.uid'}})}]),
          'resources': dyn({
            'requests': dyn(object.spec.containers[0].?resources.?requests.orValue({})),
            'limits': dyn(object.spec.containers[0].?resources.?limits.orValue({}))
          }.transformMap(bound, all, all.transformMap(name, quantity, name in ['cpu', 'memory', 'ephemeral-storage'], quantity))),
          'securityContext': dyn({
            'allowPrivilegeEscalation': dyn(false),
            'capabilities': dyn({'drop': ['ALL']}),
            'readOnlyRootFilesystem': dyn(true),
            'runAsNonRoot': dyn(object.spec.?securityContext.?runAsUser.orValue(1) != 0),
            'seccompProfile': dyn({'type': 'RuntimeDefault'})
          }),
          'volumeMounts': dyn([{'name': 'flagship-guard', 'mountPath': '/.flagship-guard'}])
        }
    - name: evictable
      expression: "'cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes'"
  # One patch, so a failure cannot leave a pod half changed.
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          !variables.applies ? [] :
          variables.targets.filter(t, !has(t.c.volumeMounts)).map(t, JSONPatch{op: 'add', path: string(t.at) + '/volumeMounts', value: []})
          + variables.targets.map(t, JSONPatch{op: 'add', path: string(t.at) + '/volumeMounts/-',
              value: {'name': dyn('flagship-guard'), 'mountPath': dyn('/.flagship-guard'), 'readOnly': dyn(true)}})
          + variables.targets.map(t, JSONPatch{op: 'add', path: string(t.at) + '/command',
              value: ['/.flagship-guard/flagship-guard', 'run', '--termination-log', string(t.c.terminationMessagePath), '--'] + t.c.command})
          + (has(object.spec.initContainers) ? [] : [JSONPatch{op: 'add', path: '/spec/initContainers', value: []}])
          + (has(object.spec.volumes) ? [] : [JSONPatch{op: 'add', path: '/spec/volumes', value: []}])
          + (has(object.spec.schedulingGates) ? [] : [JSONPatch{op: 'add', path: '/spec/schedulingGates', value: []}])
          + (has(object.metadata.labels) ? [] : [JSONPatch{op: 'add', path: '/metadata/labels', value: {}}])
          + (has(object.metadata.annotations) ? [] : [JSONPatch{op: 'add', path: '/metadata/annotations', value: {}}])
          + (variables.gated ? [JSONPatch{op: 'add', path: '/spec/schedulingGates/-', value: {'name': 'kube-vip.io/guard'}}] : [])
          + [
            JSONPatch{op: 'add', path: '/spec/initContainers/0', value: variables.installer},
            JSONPatch{op: 'add', path: '/spec/volumes/-', value: {'name': dyn('flagship-guard'), 'emptyDir': dyn({})}},
            JSONPatch{op: 'add', path: '/metadata/labels/kube-vip.io~1guard', value: variables.guard.label},
            JSONPatch{op: 'add', path: '/metadata/annotations/' + jsonpatch.escapeKey(variables.evictable),
              value: object.metadata.?annotations[?variables.evictable].optMap(own, own + ',').orValue('') + 'flagship-guard'}
          ]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: flagship-guard
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  policyName: flagship-guard
  # Every MultiCluster in the pod's namespace.
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
