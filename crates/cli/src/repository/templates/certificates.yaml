# The Secrets that the daemon mounts. `flagship fleet` adds one for each member. Remove an entry only after its
# MultiCluster has been deleted from the cluster.
- op: test
  path: /spec/template/spec/volumes/0/name
  value: tls
