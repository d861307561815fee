# The fleet's CA. Apply it in ONE cluster and copy its Secret to the others: members with different CAs reject each other.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: flagship-bootstrap
  namespace: kube-vip-multi-cluster-system
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: flagship-ca
  namespace: kube-vip-multi-cluster-system
spec:
  isCA: true
  commonName: fleet federation
  secretName: flagship-ca
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
    # If renewal changed the key, the other clusters would no longer trust this one.
    rotationPolicy: Never
  issuerRef:
    name: flagship-bootstrap
    kind: Issuer
    group: cert-manager.io
