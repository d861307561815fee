# Argo CD's four servers, with their objects in the cluster $HUB and the git repository in ./repository.

hub() { k "$HUB" -n argocd "$@"; }
ARGO_SERVERS=(repo-server application-controller applicationset-controller server)

install_argo() {
  install_crds "$HUB" "$SOURCES"/github.com/argoproj/argo-cd/v3/manifests/crds/*-crd.yaml
  hub create namespace argocd
  hub create configmap argocd-cm
  hub create secret generic argocd-secret --from-literal "server.secretkey=$SRANDOM$SRANDOM"
  hub label configmap/argocd-cm secret/argocd-secret app.kubernetes.io/part-of=argocd
  cp "$(kubeconfig_of "$HUB")" argo.kubeconfig
  kubectl --kubeconfig argo.kubeconfig config set-context --current --namespace argocd
  mkdir tmp
  start redis redis-server --bind 127.0.0.1 --save ''
} >/dev/null

# start_argo SERVER GENERATION: controllers of two generations can run side by side.
start_argo() {
  local redis=--redis=127.0.0.1:6379 repo=127.0.0.1:8081 flags
  case $1 in
    repo-server) flags=($redis) ;;
    server) flags=($redis --repo-server $repo --insecure --disable-auth --address 127.0.0.1 --dex-server 127.0.0.1:5556) ;;
    application-controller)
      flags=($redis --repo-server $repo --commit-server 127.0.0.1:8086 --metrics-port "910$2" --persist-resource-health) ;;
    applicationset-controller)
      flags=(--argocd-repo-server $repo --metrics-addr ":920$2" --probe-addr ":930$2" --webhook-addr ":940$2") ;;
  esac
  start "$1-$2" env "ARGOCD_BINARY_NAME=argocd-$1" "KUBECONFIG=$HOME/argo.kubeconfig" "TMPDIR=$HOME/tmp" \
    ARGOCD_GPG_ENABLED=false ARGOCD_FAKE_IN_CLUSTER=true "ARGOCD_PLUGINSOCKFILEPATH=$HOME/tmp" \
    "ARGOCD_ASK_PASS_SOCK=$HOME/tmp/ask-pass.sock" argocd "${flags[@]}"
}

# The two that others call have one port each, so there the old one ends first.
update_argo() {
  local server
  for server in repo-server server; do
    stop $server-1
    start_argo $server 2
  done
  eventually argo app list
  for server in application-controller applicationset-controller; do
    start_argo $server 2
    eventually grep -qE 'Starting workers|Cluster successfully synced' logs/$server-2
    stop $server-1
  done
}

argo() { argocd --server 127.0.0.1:8080 --plaintext "$@"; }

# add_cluster CLUSTER: the Secret that `argocd cluster add` leaves.
add_cluster() {
  k "$1" config view --minify --flatten -o json | jq --arg name "$1" '.clusters[0].cluster as $cluster | .users[0].user | {
    apiVersion: "v1", kind: "Secret", metadata: {$name, labels: {"argocd.argoproj.io/secret-type": "cluster"}},
    stringData: {$name, server: $cluster.server, config: {bearerToken: .token, tlsClientConfig: {
      caData: $cluster["certificate-authority-data"], certData: .["client-certificate-data"], keyData: .["client-key-data"]
    }} | tojson}}' | hub create -f - >/dev/null
}

commit() {
  git -C repository add --all
  git -C repository -c user.name=scenario -c user.email=scenario@example.com commit --quiet --message "$1"
}

# refresh APPLICATION…: waits until they have been compared with the repository anew.
refresh() {
  hub annotate applications "$@" --overwrite argocd.argoproj.io/refresh=normal >/dev/null
  eventually says '^$' hub get applications -o 'jsonpath={..metadata.annotations.argocd\.argoproj\.io/refresh}'
}

# verdict APPLICATION: "SYNC HEALTH MESSAGES".
verdict() {
  hub get "application/$1" \
    -o 'jsonpath={.status.sync.status} {.status.health.status} {.status.resources[*].health.message} {.status.conditions}'
}

# Changes whenever Argo CD syncs, also to heal.
syncs() { hub get applications -o 'jsonpath={.items[*].status.operationState.startedAt}' | grep .; }

# act MEMBER ACTION
act() { argo app actions run "federation-$1" "$2" --kind MultiCluster; }

# offered MEMBER: the actions that are not disabled.
offered() {
  argo app actions list "federation-$1" --kind MultiCluster -o json | jq -r 'map(select(.Disabled | not).Action) | sort | join(" ")'
}

# switch_to MEMBER TARGET: as the web interface does, since the command passes no parameters.
switch_to() {
  jq -n --arg from "$1" --arg to "$2" '{group: "kube-vip.io", version: "v1alpha1", kind: "MultiCluster", namespace: "default",
    resourceName: $from, action: "switchover-to", resourceActionParameters: [{name: "member", value: $to}]}' |
    curl -sS --json @- "127.0.0.1:8080/api/v1/applications/federation-$1/resource/actions/v2"
}

# install_local_argo CLUSTER: an Argo CD for that cluster alone, in the namespace default, without its controller.
install_local_argo() {
  install_crds "$1" "$SOURCES"/github.com/argoproj/argo-cd/v3/manifests/crds/*-crd.yaml
  k "$1" create configmap argocd-cm
  k "$1" create secret generic argocd-secret --from-literal "server.secretkey=$SRANDOM$SRANDOM"
  k "$1" label configmap/argocd-cm secret/argocd-secret app.kubernetes.io/part-of=argocd
  jq -n '{apiVersion: "argoproj.io/v1alpha1", kind: "AppProject", metadata: {name: "default"},
    spec: {sourceRepos: ["*"], destinations: [{namespace: "*", server: "*"}]}}' | k "$1" create -f -
  mkdir "tmp-$1"
  start_in "$1" redis redis-server --bind 127.0.0.1 --save ''
  start_local "$1" repo repo-server --port 8091
} >/dev/null

start_local_controller() { start_local "$1" argo application-controller --repo-server 127.0.0.1:8091; }

# start_local CLUSTER NAME SERVER [FLAGS…]
start_local() {
  local tmp=$HOME/tmp-$1
  start_in "$1" "$2" env "ARGOCD_BINARY_NAME=argocd-$3" "TMPDIR=$tmp" ARGOCD_GPG_ENABLED=false ARGOCD_FAKE_IN_CLUSTER=true \
    "ARGOCD_PLUGINSOCKFILEPATH=$tmp" "ARGOCD_ASK_PASS_SOCK=$tmp/ask-pass.sock" argocd --redis=127.0.0.1:6379 "${@:4}"
}
