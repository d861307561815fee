# A Kustomization and a HelmRelease as payload: their pods are gone before the successor starts, and their data stays.
# clusters: newyork sheffield
# needs: yq git git-http source-controller kustomize-controller helm-controller
# needs: github.com/fluxcd/source-controller github.com/fluxcd/kustomize-controller github.com/fluxcd/helm-controller
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/operators.sh"
source "$ROOT/testing/ecosystem/lib/flux.sh"

step "lint warns of what does not go with a move"
yq -r '.data[]' "$EXAMPLE/flux/payload.yaml" | sed 's/true/false/' >careless.yaml
says 'does not delete its objects.*set spec.wait' flagship payload lint -f careless.yaml

start_git
cp -r "$EXAMPLE/flux/repository" git/apps
# A StatefulSet that would take its claim with it.
sed 's/\bdb\b/logs/' git/apps/db/db.yaml | yq -y -s '.[0] as $claim | .[1] | .kind = "StatefulSet" | .spec |= (
  del(.strategy, .template.spec.volumes) | .volumeClaimTemplates = [$claim | .metadata.name = "data"] |
  .persistentVolumeClaimRetentionPolicy.whenDeleted = "Delete")' >git/apps/db/logs.yaml
commit apps "Add the applications"
for cluster in newyork sheffield; do
  start_flux $cluster source kustomize helm
  sed "s|https://git.example.com|$GIT_URL|" "$EXAMPLE/flux/source.yaml" |
    k $cluster apply -f - -f "$EXAMPLE/flux/rbac.yaml" -f "$EXAMPLE/flux/payload.yaml" >/dev/null
  add_kept $cluster
done

step "the leader is ready when both say so"
export RECLAIM=Delete
volumes sheffield db queue cache data-logs-0
volumes newyork db cache data-logs-0
start_fleet
eventually says '^True' condition newyork Ready kustomization/db
says '^False.*HelmRelease' condition newyork Ready multicluster/newyork
volumes newyork queue
eventually leads newyork
none sheffield kustomizations,helmreleases

step "a rolling update of Flux touches nothing, and the Kustomization then brings a HelmRelease of its own"
before=$(lead newyork db && identity newyork queue)
for controller in source kustomize helm; do roll_flux newyork $controller; done
yq -y 'select(.kind == "HelmRelease") | .metadata.name = "cache"' careless.yaml >git/apps/db/cache.yaml
commit apps "Add a cache"
for cluster in newyork sheffield; do reconcile $cluster gitrepository/apps; done
eventually says '^True' condition newyork Ready helmrelease/cache
eventually leads newyork
same "$before" "$(lead newyork db && identity newyork queue)"
use_kept newyork
eventually says cache kept newyork
data=$(kept newyork cache)

step "Helm would delete the PVC of that nested one: moves are refused until the daemon may retain its volume"
eventually says 'default/cache would be deleted with HelmRelease' k newyork events --for multicluster/newyork
same 1 "$(k newyork events --for multicluster/newyork | grep -c 'would be deleted')"
eventually refuses 'default/cache would be deleted' sheffield
k newyork annotate multicluster newyork kube-vip.io/ignore-preflight=volumes >/dev/null
eventually flagship switchover --to sheffield --dry-run
k newyork annotate multicluster newyork kube-vip.io/ignore-preflight- >/dev/null
for cluster in newyork sheffield; do k $cluster apply -f "$ROOT/deploy/extra/volumes.yaml" >/dev/null; done

step "then that PVC is deleted in a move, and its successor gets its volume"
flagship switchover --to sheffield >/dev/null
eventually says '^True' condition sheffield Ready helmrelease/cache
none newyork pvc cache
eventually flagship switchover --to newyork
eventually keeps "$data" newyork cache
eventually says '^Delete$' k newyork get pv cache -o 'jsonpath={.spec.persistentVolumeReclaimPolicy}'
eventually says '^True' condition newyork Ready helmrelease/cache

step "a mark by its author needs no such permission"
for cluster in newyork sheffield; do k $cluster delete -f "$ROOT/deploy/extra/volumes.yaml" >/dev/null; done
yq -yi '.spec.commonMetadata.annotations["helm.sh/resource-policy"] = "keep"' git/apps/db/cache.yaml
commit apps "Keep the cache"
for cluster in newyork sheffield; do reconcile $cluster gitrepository/apps; done
eventually says '^True UpgradeSucceeded' condition newyork Ready helmrelease/cache
eventually leads newyork
data=$(kept newyork)

step "the successor waits for the pods of each, and the claims stay"
for app in db queue cache; do hold_pods newyork $app; done
begin_switchover sheffield
eventually none newyork kustomizations,helmreleases,deployments
# The status names one pod, and counts the others.
eventually says 'Pod default/.* and 2 more' status_of newyork conditions
release_pods newyork db
eventually says 'Pod default/.* and 1 more' status_of newyork conditions
release_pods newyork queue
waits_for_pod newyork sheffield cache
release_pods newyork cache
eventually leads sheffield
keeps "$data" newyork

step "what suspended ones leave behind: workloads are deleted, a custom resource is left to people"
k sheffield patch kustomization/db helmrelease/queue --type merge --patch '{"spec": {"suspend": true}}' >/dev/null
begin_switchover newyork
eventually says 'default/cache .it has workloads' status_of sheffield conditions
none newyork deployments,pods

step "once that is deleted its pods are ended, even if nobody finishes it"
k sheffield patch helmrelease cache --type merge \
  --patch '{"metadata": {"finalizers": ["example.com/gone"]}, "spec": {"suspend": true}}' >/dev/null
k sheffield delete helmrelease cache --wait=false >/dev/null
eventually leads newyork
none sheffield deployments,pods
k sheffield patch helmrelease cache --type merge --patch '{"metadata": {"finalizers": null}}' >/dev/null

step "a leader that loses its lease ends the pods itself while Flux is down"
stop newyork-kustomize
stop newyork-helm
lose_lease newyork sheffield
for controller in kustomize helm; do start_flux_controller newyork $controller; done
eventually none newyork kustomizations,helmreleases,deployments,pods
eventually stands_by newyork
keeps "$data" newyork
for app in db queue cache; do ask never-twice $app; done

step "the Namespace of a nested Kustomization would take a marked claim with it, and is warned of"
volumes sheffield shop/db
mkdir git/apps/shop
k sheffield create namespace shop --dry-run=client -o yaml >git/apps/shop/namespace.yaml
k sheffield create rolebinding edit --clusterrole edit --group system:serviceaccounts --dry-run=client -o yaml \
  >git/apps/shop/rights.yaml
yq -y -s '.[0] | .metadata.annotations["kustomize.toolkit.fluxcd.io/prune"] = "disabled"' git/apps/db/db.yaml >git/apps/shop/claim.yaml
yq -y -s '.[0] | .metadata.name = "shop" | .spec += {path: "./shop", targetNamespace: "shop", prune: true}' careless.yaml \
  >git/apps/db/shop.yaml
commit apps "Add a shop"
reconcile sheffield gitrepository/apps
eventually says 'shop/db would be deleted with Namespace shop' k sheffield events --for multicluster/sheffield
