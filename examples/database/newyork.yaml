apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: db
spec:
  instances: 1 # or at least 3
  imageName: ghcr.io/cloudnative-pg/postgresql:15
  resources: {requests: {cpu: 200m}}
  storage: {size: 2Gi}
  smartShutdownTimeout: 0 # a promotion ends with a restart, which must not wait for open sessions
  certificates: {serverCASecret: db-ca, clientCASecret: db-ca}
  # Do not set replica.primary or postgresql.synchronous: Flagship owns them.
  replica: {self: newyork, source: sheffield}
  bootstrap:
    pg_basebackup: {source: sheffield, database: app, owner: app, secret: {name: db-password}}
  externalClusters: # named after the members, with the addresses of db-local
    - name: newyork
      connectionParameters: {host: 172.18.100.101}
    - name: sheffield
      connectionParameters:
        host: 172.18.100.201
        user: streaming_replica
        application_name: newyork-db-0
        dbname: postgres
        sslmode: verify-ca
        connect_timeout: "3"
        tcp_user_timeout: "5000"
      sslCert: {name: db-replication, key: tls.crt}
      sslKey: {name: db-replication, key: tls.key}
      sslRootCert: {name: db-ca, key: ca.crt}
---
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: newyork
spec:
  callsign: federation
  ready: true
  rank: 10
  serviceAddress: 172.18.100.100
  fleet: [172.18.100.200, 172.18.100.240]
  election:
    mode: Quorum
    voters: [newyork, sheffield, witness]
    failback: Manual # every move interrupts commits
  database: {preset: cloudnative-pg, name: db}
  follow:
    - service: db-leader
      local: db-local
      addresses: # db-local's load balancer in each cluster
        newyork: 172.18.100.101
        sheffield: 172.18.100.201
  payload: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: client, labels: {app: client}}
    spec:
      selector: {matchLabels: {app: client}}
      template:
        metadata: {labels: {app: client}}
        spec:
          terminationGracePeriodSeconds: 3
          containers:
          - name: client
            image: ghcr.io/cloudnative-pg/postgresql:15
            command: [sh, -c, "trap exit TERM; while :; do psql -c 'select now()'; sleep 10; done & wait"]
            resources: {requests: {cpu: 50m}}
            env:
            - {name: PGHOST, value: db-leader}
            - {name: PGUSER, value: app}
            - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db-password, key: password}}}
