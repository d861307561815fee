# The certificate of member newyork of fleet federation. In each other cluster, use that member's name instead.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: flagship-ca
  namespace: kube-vip-multi-cluster-system
spec:
  ca:
    secretName: flagship-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: flagship-tls
  namespace: kube-vip-multi-cluster-system
spec:
  secretName: flagship-tls
  duration: 2160h
  # 30 days before expiry: the daemon warns at 30 % of the lifetime left, which is 27 days here.
  renewBefore: 720h
  privateKey:
    # Flagship does not accept RSA keys.
    algorithm: ECDSA
    size: 256
    encoding: PKCS8
    rotationPolicy: Always
  usages:
    - digital signature
    - client auth
    - server auth
  # The member's identity; no DNS names are needed. For several fleets in one daemon, list one URI per member.
  uris:
    - spiffe://flagship/fleet/federation/member/newyork
  # Informational only.
  commonName: newyork
  issuerRef:
    name: flagship-ca
    kind: Issuer
    group: cert-manager.io
