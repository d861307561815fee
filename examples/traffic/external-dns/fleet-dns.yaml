# Apply in every cluster. Fill in your provider's flags; its credentials come from the Secret fleet-dns.
apiVersion: v1
kind: ConfigMap
metadata:
  name: fleet-dns
data:
  payload.yaml: |
    apiVersion: batch/v1
    kind: CronJob
    metadata: {name: fleet-dns}
    spec:
      schedule: "* * * * *"
      concurrencyPolicy: Replace
      jobTemplate:
        spec:
          backoffLimit: 0
          activeDeadlineSeconds: 50
          template:
            spec:
              serviceAccountName: fleet-dns
              restartPolicy: Never
              # A cluster that could not remove its payload must not take the record back. The retries are for the
              # daemon's standby replica.
              initContainers:
              - name: leads
                image: curlimages/curl:8.11.1
                command: [curl, -fsS, --max-time, "2", --retry, "8", --retry-delay, "1", --retry-all-errors,
                  -H, "Connection: close", "http://multi-cluster-leader.kube-vip-multi-cluster-system:8081/leader/federation"]
              containers:
              - name: external-dns
                image: registry.k8s.io/external-dns/external-dns:v0.23.0
                envFrom: [{secretRef: {name: fleet-dns}}]
                args:
                - --once
                - --txt-owner-id=federation # the fleet, so that a new leader may change the old one's record
                - --policy=upsert-only # a Service without an address must not delete the record
                - --min-ttl=30s
                - --source=service
                - --service-type-filter=LoadBalancer
                - --namespace=default
                - --annotation-prefix=fleet-dns.example.com/
                - --domain-filter=example.com
                - --provider=rfc2136
                - --rfc2136-host=ns.example.com
                - --rfc2136-port=53
                - --rfc2136-zone=example.com
                - --rfc2136-axfr
                - --rfc2136-tsig-keyname=fleet-dns
                - --rfc2136-tsig-secret-alg=hmac-sha256
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fleet-dns
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fleet-dns
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fleet-dns
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: fleet-dns}
subjects:
  - {kind: ServiceAccount, name: fleet-dns}
