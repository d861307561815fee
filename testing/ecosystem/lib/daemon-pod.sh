# A kubelet's part for a daemon that Flux has installed in an empty cluster.

DAEMON=kube-vip-multi-cluster-controller-manager

# mounts CLUSTER: prints "SECRET KEY PATH" for each file that the daemon's Deployment names.
mounts() {
  k "$1" -n $SYSTEM get deployment $DAEMON -o json |
    jq -r '.spec.template.spec.volumes[0].projected.sources[].secret | .name + (.items[]? | " \(.key) \(.path)")'
}

# replace_daemon CLUSTER: with one that has these files, and a token of its ServiceAccount.
replace_daemon() {
  local files secrets secret key path token kubeconfig=$HOME/clusters/$1/daemon.kubeconfig
  files=$(mounts "$1")
  secrets=$(k "$1" -n $SYSTEM get secrets -o json)
  while read -r secret key path; do
    # The Secrets are optional.
    jq -e --arg secret "$secret" 'any(.items[]; .metadata.name == $secret)' <<<"$secrets" >/dev/null || continue
    mkdir -p "$HOME/mounts/$1/${path%/*}"
    jq -je --arg secret "$secret" --arg key "$key" \
      '.items[] | select(.metadata.name == $secret) | .data[$key] // "" | @base64d' <<<"$secrets" >"$HOME/mounts/new"
    mv "$HOME/mounts/new" "$HOME/mounts/$1/$path"
  done <<<"$files"
  token=$(k "$1" -n $SYSTEM create token $DAEMON)
  k "$1" config view --minify --raw -o json | jq --arg token "$token" '.users[0].user = {$token}' >"$kubeconfig"
  [[ -z ${PIDS[$1-flagship]:-} ]] || stop "$1-flagship"
  TLS_DIR=$HOME/mounts/$1 start_daemon "$1"
}
