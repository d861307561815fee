# An Application of Argo CD as payload: ready by its health, its pods gone before the successor starts, and its data kept.
# clusters: newyork sheffield
# needs: yq argocd git redis-server github.com/argoproj/argo-cd/v3@v3.5.7
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/operators.sh"
source "$ROOT/testing/ecosystem/lib/argo-cd.sh"

git init --quiet repository
cp -r "$EXAMPLE/flux/repository/db" repository
commit "Add the application"
for cluster in newyork sheffield; do
  install_local_argo $cluster
  sed "s|https://git.example.com/apps.git|file://$HOME/repository|" "$EXAMPLE/argo-cd/payload.yaml" |
    k $cluster apply -f - -f "$EXAMPLE/argo-cd/rbac.yaml" >/dev/null
  add_kept $cluster
  volumes $cluster db
done

step "the Application is not ready before Argo CD says so"
start_fleet
eventually says '^False.*Application.*has not reconciled it' condition newyork Ready multicluster/newyork
for cluster in newyork sheffield; do start_local_controller $cluster; done
eventually leads newyork
says Running k newyork get pods -l app=db
use_kept newyork
data=$(kept newyork)

step "the successor waits for its pods, and Argo CD leaves the PVC"
hold_pods newyork db
begin_switchover sheffield
eventually says 'Z' k newyork get pods -l app=db -o 'jsonpath={..deletionTimestamp}'
eventually says 'Application.*default/db|Pod default/db-' status_of newyork conditions
none sheffield applications,deployments,pods
release_pods newyork db
eventually leads sheffield
keeps "$data" newyork

step "without its finalizer Argo CD leaves everything, and the daemon deletes the workloads"
k sheffield get configmap payload -o yaml | sed 's/resources-finalizer.argocd.argoproj.io//' | k sheffield replace -f - >/dev/null
eventually says '^$' k sheffield get application db -o 'jsonpath={.metadata.finalizers[*]}'
eventually says 'does not delete its objects' k sheffield events --for multicluster/sheffield
begin_switchover newyork
eventually leads newyork
none sheffield applications,deployments,pods
keeps "$data" newyork

step "a leader that loses its lease ends the pods itself while Argo CD is down"
stop newyork-argo
lose_lease newyork sheffield
start_local_controller newyork
eventually none newyork applications,deployments,pods
eventually stands_by newyork
keeps "$data" newyork
ask never-twice db
