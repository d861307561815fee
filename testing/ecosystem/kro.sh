# An instance of kro's ResourceGraphDefinition as payload: ready by its own word, and gone with its pods after a move.
# clusters: newyork sheffield
# needs: yq kro github.com/kubernetes-sigs/kro
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/operators.sh"
source "$ROOT/testing/ecosystem/lib/kro.sh"

# A PVC in the graph, which kro would delete with the instance.
yq '.spec.resources += [{id: "logs", readyWhen: ["${logs.status.phase == \"Bound\"}"], template: {
  apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: {name: "logs"},
  spec: {accessModes: ["ReadWriteOnce"], resources: {requests: {storage: "1Gi"}}}}}]' "$EXAMPLE/kro/definition.yaml" >graph.json
for cluster in newyork sheffield; do
  install_kro $cluster
  volumes $cluster db logs
  k $cluster apply -f graph.json -f "$EXAMPLE/kro/payload.yaml" -f "$EXAMPLE/kro/rbac.yaml" >/dev/null
  add_kept $cluster
  eventually k $cluster get databases
done

step "the instance is not ready before kro says so"
stop newyork-kro
start_fleet
eventually says '^False.*Database.*has not reconciled it' condition newyork Ready multicluster/newyork
start_kro newyork
eventually leads newyork
says Running k newyork get pods -l app=db
use_kept newyork
data=$(kept newyork)
says logs echo "$data"

step "a rolling update of kro touches nothing"
before=$(lead newyork db)
roll_kro newyork
reconciles newyork db
same "$before" "$(lead newyork db)"

step "the successor waits for a pod that outlives the instance"
hold_pods newyork db
begin_switchover sheffield
eventually none newyork databases,deployments
waits_for_pod newyork sheffield db
release_pods newyork db
eventually leads sheffield

step "a leader that loses its lease ends the pods itself while kro is down"
stop sheffield-kro
lose_lease sheffield newyork
start_kro sheffield
eventually none sheffield databases,deployments,pods
eventually stands_by sheffield
keeps "$data" newyork
says "^$(k newyork get database db -o 'jsonpath={.metadata.uid}')$" k newyork get pvc logs -o 'jsonpath={.metadata.labels.kro\.run/instance-id}'

step "and while kro runs, which makes anew what is missing"
lose_lease newyork sheffield
eventually stands_by newyork
none newyork databases,deployments,pods
keeps "$data" newyork
ask never-twice db
