# A Service in every cluster leads to the payload, beside Kubernetes' own EndpointSlice controller and garbage collector.
# clusters: newyork sheffield
source "$ROOT/testing/ecosystem/lib/scenario.sh"
export FLAGSHIP_CONTEXTS=newyork,sheffield

slices() { k "$1" get endpointslices -l kubernetes.io/service-name=web "${@:2}"; }
versions() { slices "$1" -o 'jsonpath={.items[*].metadata.resourceVersion}' | grep .; }
followed() { says "$2" condition "$1" Followed "multicluster/$1"; }

goes_to() {
  same "$(slices "$1" -o json | jq -r '[.items[] | "\(.endpoints[]?.addresses[]):\(.ports[].port)"] | sort | join(" ")')" "$2"
}

goes_to_its_pods() {
  local pods
  pods=$(k "$1" get pods -l app=web -o json | jq -er '[.items[].status.podIP + ":80"] | select(length == 2) | sort | join(" ")') \
    && goes_to "$1" "$pods"
}

certificates newyork sheffield
for cluster in newyork sheffield; do
  start_daemon $cluster
  k $cluster apply -f "$EXAMPLES/follow/$cluster.yaml" >/dev/null
done

step "without the rights or the Service the fleet runs, and check says what is missing"
eventually leads newyork
eventually stands_by sheffield
eventually followed sheffield '^False ServiceCannotFollow'
for cluster in newyork sheffield; do k $cluster apply -f "$EXAMPLES/follow/services.yaml" >/dev/null; done
eventually followed sheffield '^False FollowForbidden'
says 'FAIL +sheffield: FollowForbidden' not flagship check --tls-dir pki

step "the Service leads to the pods in the leader's cluster, and to the leader elsewhere"
for cluster in newyork sheffield; do k $cluster apply -f "$ROOT/deploy/extra/follow.yaml" >/dev/null; done
eventually goes_to_its_pods newyork
eventually goes_to sheffield 172.18.100.101:8080
eventually flagship check --tls-dir pki

step "new pods are followed, and a deleted slice comes back"
k newyork delete pods -l app=web >/dev/null
eventually goes_to_its_pods newyork
# Were it only the daemon's timer, two of these would be 15 s apart.
for _ in 1 2 3 4 5 6; do
  k sheffield delete endpointslices -l kubernetes.io/service-name=web --wait=false >/dev/null
  PATIENCE=10 eventually goes_to sheffield 172.18.100.101:8080
done
eventually leads newyork

step "a restart of the daemons changes no slice"
before=$(versions newyork && versions sheffield)
for cluster in sheffield newyork; do
  stop $cluster-flagship
  : >logs/$cluster-flagship
  start_daemon $cluster
  eventually grep 'Service web routes to' logs/$cluster-flagship
done
same "$(versions newyork && versions sheffield)" "$before"

step "a planned move takes the traffic along"
eventually flagship switchover --to sheffield --dry-run
flagship switchover --to sheffield --reason test >/dev/null
eventually goes_to_its_pods sheffield
eventually goes_to newyork 172.18.100.201:8080
ask never-twice web

step "so does a failover, and after a cut both agree again"
ask cut sheffield
eventually goes_to_its_pods newyork
goes_to_its_pods sheffield
k sheffield patch multicluster sheffield --type merge --patch '{"spec": {"candidate": false}}' >/dev/null
ask heal
eventually goes_to sheffield 172.18.100.101:8080

step "without addresses, that of the leader's daemon is used"
k sheffield patch multicluster sheffield --type json --patch '[{"op": "remove", "path": "/spec/follow/0/addresses"}]' >/dev/null
eventually goes_to sheffield 172.18.100.100:8080

step "the slices go with the field, even if no daemon saw the edit, and with the MultiCluster"
stop sheffield-flagship
k sheffield patch multicluster sheffield --type merge --patch '{"spec": {"follow": null}}' >/dev/null
k sheffield delete -f "$ROOT/deploy/extra/follow.yaml" >/dev/null
start_daemon sheffield
eventually followed sheffield '^False FollowForbidden'
k sheffield apply -f "$ROOT/deploy/extra/follow.yaml" >/dev/null
eventually none sheffield endpointslices -l kubernetes.io/service-name=web
eventually followed sheffield '^$'
k newyork delete multicluster newyork >/dev/null
eventually none newyork endpointslices -l kubernetes.io/service-name=web
