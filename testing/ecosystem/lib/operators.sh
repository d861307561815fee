# What the scenarios of examples/operators share: newyork and sheffield with a witness, and the ways in which the lead moves.

source "$ROOT/testing/ecosystem/lib/kept.sh"
EXAMPLE=$EXAMPLES/operators
export FLAGSHIP_CONTEXTS=newyork,sheffield

start_fleet() {
  certificates newyork sheffield witness
  mkdir -m 700 votes
  start witness flagship witness --callsign federation --tls-dir pki/witness --state-dir votes \
    --fleet 172.18.100.100,172.18.100.200
  local cluster
  for cluster in newyork sheffield; do
    start_daemon $cluster
    k $cluster apply -f "$EXAMPLE/$cluster.yaml" >/dev/null
  done
}

status_of() { k "$1" get multicluster "$1" -o "jsonpath={.status.$2}"; }

# lead CLUSTER APP: changes with the term, and if the application is touched.
lead() { status_of "$1" term && identity "$1" "$2"; }

# hold_pods CLUSTER APP: once they are deleted they stay until release_pods, like pods that are slow to end.
hold_pods() { finalizers "$1" "$2" '["example.com/slow"]'; }
release_pods() { finalizers "$1" "$2" null; }
finalizers() {
  k "$1" get pods -l "app=$2" -o name |
    xargs kubectl --context "$1" patch --type merge --patch "{\"metadata\": {\"finalizers\": $3}}" >/dev/null
}

# begin_switchover TO
begin_switchover() {
  eventually flagship switchover --to "$1" --dry-run
  start switchover flagship switchover --to "$1"
}

# refuses PATTERN TO: a switchover is refused for a PVC, and check fails.
refuses() { says "$1.*ignore-preflight=volumes" not flagship switchover --to "$2" --dry-run && says "FAIL[^"$'\n'"]*$1" not flagship check; }

# waits_for_pod FROM TO APP: the old leader says so, and the new one has started nothing.
waits_for_pod() {
  eventually says "Pod default/$3-" status_of "$1" conditions
  none "$2" deployments,pods
}

# lose_lease FROM TO
lose_lease() {
  ask cut "$1"
  eventually leads "$2"
  none "$1" deployments,replicasets,pods
  ask heal
}

# reconciles CLUSTER APP: a controller puts back a label that is taken off the Deployment.
reconciles() {
  k "$1" label deployment "$2" app- >/dev/null
  eventually says "^$2\$" k "$1" get deployment "$2" -o 'jsonpath={.metadata.labels.app}'
}
