# Several fleets in one daemon. Here: the second fleet has the callsign `blue`, and its member in this cluster is named
# `newyork`. With this cluster's context:
#
#   flagship pki init --fleet blue --member newyork --member sheffield --secret-name flagship-tls-blue --out pki/blue
#   kubectl apply -f pki/blue/newyork/secret.yaml
#   kubectl apply -k examples/several-fleets
#
# and with the context of the other cluster:
#
#   kubectl apply -f pki/blue/sheffield/secret.yaml
#   kubectl kustomize examples/several-fleets | sed 's,blue/newyork/,blue/sheffield/,' | kubectl apply -f -
#
# Without `--secret-name` the Secret of the new fleet replaces that of the first one. A Secret's keys may not hold a `/`, so
# each further fleet's Secret is projected into the directory CALLSIGN/MEMBER/ that `flagship run --tls-dir` searches
# first. Add one `op: add` per fleet, with its Secret, callsign and member. Applying `deploy/install.yaml` alone removes
# these mounts, so also use this kustomization to upgrade.
#
# Where all fleets share one CA (cert-manager), one certificate with a URI for each member needs none of this.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - ../../deploy
patches:
  - target:
      kind: Deployment
      name: kube-vip-multi-cluster-controller-manager
    patch: |
      - op: add
        path: /spec/template/spec/volumes/0/projected/sources/-
        value:
          secret:
            name: flagship-tls-blue
            optional: true
            items:
              - {key: ca.crt, path: blue/newyork/ca.crt}
              - {key: tls.crt, path: blue/newyork/tls.crt}
              - {key: tls.key, path: blue/newyork/tls.key}
              - {key: trust.crt, path: blue/newyork/trust.crt}
              - {key: crl.pem, path: blue/newyork/crl.pem}
