# For every MultiCluster of the fleet.
spec:
  follow:
    - service: web
      local: web-local
      addresses: # each cluster's east-west gateway
        newyork: 172.18.100.104
        sheffield: 172.18.100.204
