# The Secrets that the daemon mounts. `flagship fleet` adds one for each member. Remove an entry only after its
# MultiCluster has been deleted from the cluster.
- op: test
  path: /spec/template/spec/volumes/0/name
  value: tls
- op: add
  path: /spec/template/spec/volumes/0/projected/sources/-
  value:
    secret:
      name: flagship-tls-web.shop.production
      optional: true
      items:
        - {key: ca.crt, path: web.shop.production/web-sheffield/ca.crt}
        - {key: trust.crt, path: web.shop.production/web-sheffield/trust.crt}
        - {key: crl.pem, path: web.shop.production/web-sheffield/crl.pem}
        - {key: tls.crt, path: web.shop.production/web-sheffield/tls.crt}
        - {key: tls.key, path: web.shop.production/web-sheffield/tls.key}
