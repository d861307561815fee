# Flux installs and runs fleets from the repository that `flagship fleet` writes, and judges their health.
# clusters: newyork:empty sheffield:empty denver:empty
# needs: git git-http source-controller kustomize-controller
# needs: github.com/fluxcd/source-controller github.com/fluxcd/kustomize-controller
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/flux.sh"
source "$ROOT/testing/ecosystem/lib/daemon-pod.sh"

fluxes=(newyork)
synced() { for cluster in "${fluxes[@]}"; do eventually in_sync "$cluster" fleet; done; }

# push MESSAGE: a new member fails until it has its certificate, and Flux would rest for 30 s after that.
push() {
  find git/fleet/clusters -name '*.yaml' -exec sed -i 's/retryInterval: 30s/retryInterval: 4s/' {} +
  commit fleet "$1"
}

# change VERB NAME [FLAGS…]: one command and a commit.
change() {
  flagship fleet "$1" git/fleet "${@:2}" >advice
  push "$*"
}

# certify CALLSIGN CLUSTER…: runs the commands that the last change printed.
certify() {
  for cluster in "${@:2}"; do eventually says "$1" mounts "$cluster"; done
  grep '^  ' advice | bash -e >/dev/null
  for cluster in "${@:2}"; do replace_daemon "$cluster"; done
}

# Of the shop's member in a cluster: its own word, and that of the Flux in $2.
web() { condition "$1" Ready -n shop-production "multicluster/web-$1"; }
health() { condition "$2" Healthy -n flux-system "kustomization/$1.production.shop.web"; }
pod() { k "$1" -n shop-production get pods -o 'jsonpath={.items[*].spec.containers[0].image} {..env[0].value}'; }

# Changes if a member of the shop in production is edited, its lead moves, or its payload is touched.
shop() {
  for cluster in newyork sheffield; do
    k $cluster -n shop-production get multiclusters,deployments,pods \
      -o 'jsonpath={range .items[*]}{.metadata.uid}/{.metadata.generation}/{.status.term}{.metadata.deletionTimestamp} {end}'
  done
}

claim() {
  printf '%s\n' --- 'apiVersion: v1' 'kind: PersistentVolumeClaim' "metadata: {name: $1}" \
    "spec: {storageClassName: '', accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}"
}
volume() {
  k "$1" apply -f - >/dev/null <<<"{\"apiVersion\": \"v1\", \"kind\": \"PersistentVolume\", \"metadata\": {\"name\": \"disk\"},
    \"spec\": {\"accessModes\": [\"ReadWriteOnce\"], \"capacity\": {\"storage\": \"1Gi\"}, \"hostPath\": {\"path\": \"/data\"}}}"
}

# stays CLUSTER OBJECT…: they are there, and nobody has deleted them.
stays() { says '^$' k "$1" get "${@:2}" -o 'jsonpath={..deletionTimestamp}'; }

step "the Flux of newyork installs the example there, and in sheffield through its kubeconfig"
start_git
cp -r "$EXAMPLES/flux" git/fleet
flagship install >git/fleet/base/daemon/install.yaml
push "Copy the example"
start_flux newyork source kustomize
bootstrap newyork fleet clusters/newyork
cp "$(kubeconfig_of sheffield)" sheffield.kubeconfig
secrets=$(sed -n '/create secret generic/,/^```/p' "$ROOT/docs/with/flux.md" | sed '$d')
head -n 1 <<<"$secrets" | bash -e >/dev/null

step "a member that no daemon has seen is in progress"
for cluster in newyork sheffield; do eventually says '^Unknown Progressing' health $cluster newyork; done
tail -n +2 <<<"$secrets" | bash -e >/dev/null
replace_daemon newyork
eventually says '^True' health newyork newyork
says '^Unknown Progressing' health sheffield newyork

step "the leader and a healthy standby are ready"
replace_daemon sheffield
synced
says '^True Leading' web newyork
says '^True Standby' web sheffield
says '^nginx:1.28 .*db.newyork' pod newyork
eventually flagship check -A --context newyork,sheffield

step "a refused payload fails on the standby, and the commit that mends it does not"
values=git/fleet/clusters/sheffield/production/shop/web.yaml
printf '  replicas: ${REPLICAS:=1}\n' >>git/fleet/apps/shop/web/payload.yaml
printf '      REPLICAS: "-1"\n' >>$values
start verdicts k sheffield -n shop-production get multiclusters --watch \
  -o 'jsonpath={.status.observedGeneration} {.status.conditions[?(@.type=="Ready")].reason}{"\n"}'
push "Ask for the impossible"
eventually says '^False .*stalled resources' health sheffield newyork
says '^False PayloadRefused' web sheffield
refused=$(k sheffield -n shop-production get multicluster/web-sheffield -o 'jsonpath={.metadata.generation}')
sed -i /REPLICAS/d $values
push "Take it back"
synced
grep -q "^$((refused + 1)) Standby" logs/verdicts
not grep -E "^($refused Standby|$((refused + 1)) PayloadRefused)" logs/verdicts
before=$(shop)

step "a rolling update of both controllers"
roll_flux newyork source
roll_flux newyork kustomize

step "a tenant is added, and an app of it with a claim"
for cluster in newyork sheffield; do volume $cluster; done
change add-tenant bank
flagship fleet add-app git/fleet ledger --tenant bank --image nginx:1.28 >advice
claim books >>git/fleet/apps/bank/ledger/multicluster.yaml
push "Add a ledger with a claim in every cluster"
certify ledger.bank.production newyork sheffield
synced
identity newyork ledger >/dev/null
same "$before" "$(shop)"

step "the tenant is removed: its payload goes, its data stays"
change remove-tenant bank
synced
for cluster in newyork sheffield; do
  eventually none $cluster multiclusters,deployments,pods -n bank-production
  stays $cluster -n bank-production namespace/bank-production pvc/books
done
same "$before" "$(shop)"
ask never-twice ledger

step "an environment is added and removed"
change add-environment staging --cluster newyork
certify web.shop.staging newyork
synced
says '^True Leading' condition newyork Ready -n shop-staging multicluster/web-newyork
change remove-environment staging
synced
eventually none newyork multiclusters,deployments,pods -n shop-staging
stays newyork namespace/shop-staging
same "$before" "$(shop)"

step "a third cluster is added, with a Flux of its own"
change add-cluster denver --address 172.18.100.220
start_flux denver source kustomize
bootstrap denver fleet clusters/denver
fluxes+=(denver)
certify web.shop.production denver
synced
says '^True Standby' web denver
same "$before" "$(shop)"

step "the third cluster is removed: its member leaves, its daemon stays"
change remove-cluster denver
synced
eventually none denver multiclusters -A
eventually says '^Left$' k newyork -n shop-production get multicluster/web-newyork \
  -o 'jsonpath={.status.members[?(@.name=="web-denver")].state}'
stays denver -n $SYSTEM deployment/$DAEMON crd/multiclusters.kube-vip.io namespace/shop-production
same "$before" "$(shop)"
for process in source kustomize flagship; do stop denver-$process; done
fluxes=(newyork)

step "a move is in progress and no error, and the payload gets the other cluster's values"
logged=$(wc -l <logs/newyork-kustomize)
# Holds the new pods Pending, which the preflight would refuse.
k sheffield -n shop-production annotate multicluster/web-sheffield kube-vip.io/ignore-preflight=nodes >/dev/null
k sheffield cordon -l kubernetes.io/hostname >/dev/null
start move flagship switchover -A --context newyork,sheffield --to web-sheffield --reason scenario
eventually says '^False Progressing' web sheffield
k newyork -n flux-system annotate kustomization/sheffield.production.shop.web reconcile.fluxcd.io/requestedAt=move >/dev/null
eventually says '^Unknown Progressing' health sheffield newyork
reconcile newyork -n flux-system kustomization/newyork.production.shop.web
says '^Unknown Progressing' health sheffield newyork
k sheffield uncordon -l kubernetes.io/hostname >/dev/null
wait "${PIDS[move]}"
synced
not grep 'health check failed' <(tail -n +$((logged + 1)) logs/newyork-kustomize)
says '^nginx:1.29 .*db.sheffield' pod sheffield

step "the remote cluster is removed while it leads, and hands over"
change remove-cluster sheffield
synced
eventually none sheffield multiclusters,deployments,pods -n shop-production
eventually says '^True Leading' web newyork
stays sheffield -n $SYSTEM deployment/$DAEMON crd/multiclusters.kube-vip.io namespace/shop-production
ask never-twice web
