# Velero backs up a leader and restores it after a failover: what comes back does not lead or run, and data stays.
# clusters: newyork sheffield
# needs: yq velero directory-store github.com/vmware-tanzu/velero
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/operators.sh"
source "$ROOT/testing/ecosystem/lib/velero.sh"

# claims CLUSTER: changes if one is deleted or replaced.
claims() { k "$1" get pvc -o 'jsonpath={range .items[*]}{.metadata.uid}{.metadata.deletionTimestamp} {end}' | grep .; }

# Takes all that newyork has but its data, without a word to the fleet.
lose_newyork() {
  stop newyork-flagship KILL
  k newyork patch multicluster newyork --type merge --patch '{"metadata": {"finalizers": null}}' >/dev/null
  k newyork delete multicluster/newyork configmap/payload deployment/db --ignore-not-found >/dev/null
  eventually none newyork replicasets,pods
}

only_sheffield_runs() {
  eventually stands_by newyork
  eventually none newyork deployments,replicasets,pods
  same "$before" "$(lead sheffield db)"
  same "$data" "$(claims newyork)"
}

export FLAGSHIP_METRICS_BIND_ADDRESS=0
certificates newyork sheffield
volumes newyork db
for cluster in newyork sheffield; do
  install_velero $cluster
  start_daemon $cluster
  k $cluster create configmap payload --from-file "payload.yaml=$EXAMPLE/flux/repository/db/db.yaml" >/dev/null
  # In mode Availability no missing vote holds a restored member back.
  yq '.spec.election = {failback: "Manual"} | .spec.membership.silenceFloor = "10s"' "$EXAMPLE/$cluster.yaml" |
    k $cluster apply -f - >/dev/null
done
eventually leads newyork
eventually stands_by sheffield

step "an update of Velero and a backup touch nothing"
before=$(lead newyork db)
eventually says Available k newyork -n velero get backupstoragelocation default
roll_velero newyork
documented 'backup create fleet'
backed_up=$(status_of newyork term | grep .)
same "$before" "$(lead newyork db)"

step "the data is restored into the standby, which takes it up when newyork is lost"
# It looks into the bucket when it starts, and then only once a minute.
stop sheffield-velero
start_in sheffield velero "${VELERO[@]}"
eventually k sheffield -n velero get backup fleet
documented 'restore create data'
data=$(claims sheffield)
none sheffield deployments,pods
k newyork delete pvc/db pv/db --wait=false >/dev/null
lose_newyork
eventually leads sheffield
same "$data" "$(claims sheffield)"
before=$(lead sheffield db)

step "restored as documented, the founder does not lead while it reaches nobody"
eventually none newyork pvc,pv
ask cut newyork
start_daemon newyork
k newyork apply -f "$EXAMPLES/velero" >/dev/null
documented 'restore create member'
data=$(claims newyork)
eventually says '^False' condition newyork Ready multicluster/newyork
# A founder listens for 6 s.
says 'timed out' not k newyork wait --for create deployment/db --timeout 15s
ask heal
only_sheffield_runs
ask never-twice db

step "the whole namespace, restored into the standby, is deleted again"
restore_all newyork
eventually says LeftoversDeleted k newyork events --for multicluster/newyork
only_sheffield_runs

step "also with the old leader's status, while the daemon runs"
lose_newyork
start_daemon newyork
restore_all newyork --status-include-resources multiclusters.kube-vip.io
only_sheffield_runs

step "and while none runs"
lose_newyork
restore_all newyork --status-include-resources multiclusters.kube-vip.io
same "$backed_up" "$(status_of newyork term)"
eventually says Running k newyork get pods
start_daemon newyork
eventually says RecordOfAnother status_of newyork history
only_sheffield_runs

step "in the other cluster the member does not join, and its payload goes when it is deleted"
eventually flagship switchover --to newyork
eventually leads newyork
before=$(lead newyork db)
data=$(claims sheffield)
restore_all sheffield
eventually says "another cluster's backup" condition sheffield Stalled multicluster/newyork
k sheffield delete multicluster newyork --timeout 2m >/dev/null
eventually none sheffield deployments,replicasets,pods
eventually stands_by sheffield
same "$before" "$(lead newyork db)"
same "$data" "$(claims sheffield)"
