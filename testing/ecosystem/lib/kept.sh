# What a move must not lose: volumes, generated keys and assigned addresses.

# volumes CLUSTER [NAMESPACE/]PVC…: nobody provisions them in these clusters. $RECLAIM is their reclaim policy.
volumes() {
  jq -n '$ARGS.positional[] | split("/") | {apiVersion: "v1", kind: "PersistentVolume", metadata: {name: join("-")}, spec: {
    claimRef: {namespace: (.[-2] // "default"), name: .[-1]}, capacity: {storage: "1Gi"}, accessModes: ["ReadWriteOnce"],
    persistentVolumeReclaimPolicy: (env.RECLAIM // "Retain"), hostPath: {path: "/nowhere"}}}' --args "${@:2}" |
    k "$1" create -f - >/dev/null
}

# Manifests to add to a payload.
kept_manifests() {
  cat <<'EOF'
---
{apiVersion: v1, kind: Secret, metadata: {name: master-key}}
---
{apiVersion: v1, kind: Service, metadata: {name: front}, spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}
EOF
}

# add_kept CLUSTER: adds them to the ConfigMap "payload".
add_kept() {
  k "$1" get configmap payload -o json | jq --arg more "$(kept_manifests)" '.data["payload.yaml"] += $more' |
    k "$1" replace -f - >/dev/null
}

# use_kept CLUSTER: the application generates its key, and the provider assigns an address.
use_kept() {
  k "$1" patch secret master-key --field-manager application --patch "{\"stringData\": {\"key\": \"$SRANDOM\"}}"
  k "$1" patch service front --subresource status --type merge \
    --patch "{\"status\": {\"loadBalancer\": {\"ingress\": [{\"hostname\": \"lb-$SRANDOM.example.com\"}]}}}"
} >/dev/null

# kept CLUSTER [PVC…]: changes if the key, the address or the volume of a PVC does, or if a PVC is replaced, other than
# those that are named. Fails while a PVC is not bound.
kept() {
  k "$1" get secret/master-key service/front -o 'jsonpath={..data.key} {..ingress[0].hostname}{"\n"}' &&
    k "$1" get pvc,pv -o json | jq -r '.items | map(select(.kind == "PersistentVolume")) as $volumes | .[] |
      select(.kind == "PersistentVolumeClaim") | if .status.phase != "Bound" or .metadata.deletionTimestamp then error else . end |
      .spec.volumeName as $volume | .metadata | [.name, if .name | IN($ARGS.positional[]) then "" else .uid end,
        ($volumes[].metadata | select(.name == $volume).uid)] | join(" ")' --args "${@:2}"
}

# keeps BEFORE CLUSTER [PVC…]
keeps() { same "$1" "$(kept "${@:2}")"; }
