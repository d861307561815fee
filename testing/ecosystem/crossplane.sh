# A claim of Crossplane as payload: ready by its own word, and gone with its pods after a move.
# clusters: newyork sheffield
# needs: yq openssl crossplane template-function github.com/crossplane/crossplane/v2
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/operators.sh"
source "$ROOT/testing/ecosystem/lib/crossplane.sh"

# A PVC in the composition, which belongs to the composite.
cp -r "$EXAMPLE/crossplane" .
cat >>crossplane/definition.yaml <<'EOF'
          ---
          apiVersion: v1
          kind: PersistentVolumeClaim
          metadata:
            name: logs
            namespace: default
            annotations:
              gotemplating.fn.crossplane.io/composition-resource-name: logs
              gotemplating.fn.crossplane.io/ready: "True"
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
EOF
for cluster in newyork sheffield; do
  install_crossplane $cluster
  volumes $cluster db logs
  k $cluster apply -f crossplane >/dev/null
  add_kept $cluster
  eventually k $cluster get databases
done

step "the claim is not ready before Crossplane says so"
stop newyork-crossplane
start_fleet
eventually says '^False.*Database.*has not reconciled it' condition newyork Ready multicluster/newyork
start_crossplane newyork
eventually leads newyork
says Running k newyork get pods -l app=db
use_kept newyork
eventually says logs kept newyork
data=$(kept newyork)

step "a rolling update of Crossplane touches nothing"
before=$(lead newyork db)
roll_crossplane newyork
reconciles newyork db
same "$before" "$(lead newyork db)"

step "the successor waits for a pod that outlives the claim"
hold_pods newyork db
begin_switchover sheffield
eventually none newyork databases,xdatabases,deployments
waits_for_pod newyork sheffield db
release_pods newyork db
eventually leads sheffield

step "a leader that loses its lease ends the pods itself while Crossplane is down"
stop sheffield-crossplane
lose_lease sheffield newyork
says Z k sheffield get xdatabases -o 'jsonpath={.items[0].metadata.deletionTimestamp}'
start_crossplane sheffield
eventually none sheffield databases,xdatabases,deployments,pods
eventually stands_by sheffield
keeps "$data" newyork
says "^$(k newyork get xdatabases -o 'jsonpath={..metadata.uid}')$" k newyork get pvc logs -o 'jsonpath={..ownerReferences[*].uid}'
ask never-twice db
