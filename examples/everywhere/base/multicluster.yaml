# Its payload runs only in the leader's cluster.
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: named-by-the-overlay
spec:
  callsign: federation
  payload: |
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: billing
      labels: {app: billing}
    spec:
      selector:
        matchLabels: {app: billing}
      template:
        metadata:
          labels: {app: billing}
        spec:
          containers:
            - name: billing
              image: nginx:1.28
              envFrom:
                - configMapRef: {name: site}
