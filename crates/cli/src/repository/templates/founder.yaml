  patches:
    # This member bootstraps the fleet. Never copy this patch to another member, or both may run the payload.
    - target: {kind: MultiCluster}
      patch: '[{"op": "add", "path": "/spec/ready", "value": true}]'
