# Argo CD gives two clusters their daemon and their member, judges and moves the lead, and finds no drift in what we write.
# clusters: newyork sheffield
# needs: argocd git helm redis-server github.com/argoproj/argo-cd/v3@v3.5.7
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/argo-cd.sh"
source "$ROOT/testing/ecosystem/lib/kept.sh"
HUB=newyork
CHART=repository/examples/argo-cd/member

is() { eventually says "^Synced $2" verdict "federation-$1"; }
# Argo CD looks at once when the health changes, and only every few minutes if just its message does.
refreshed() { refresh "$1" && verdict "$1"; }
shows() { eventually says "^Synced $2" refreshed "federation-$1"; }
lead() { identity newyork web && k newyork get mc/newyork -o 'jsonpath={.metadata.uid} {.status.term}'; }
publish() { commit "$1"; refresh federation-{newyork,sheffield}; }
claims() { k newyork get pvc data data-db-0 -o 'jsonpath={.items[*].metadata.uid}{..deletionTimestamp}'; }
# spared NAME: the last sync would have pruned it, but for its annotation. If not, another sync is begun.
spared() {
  says 'no prune' hub get application federation-newyork \
    -o "jsonpath={.status.operationState.syncResult.resources[?(@.name=='$1')].message}" && return
  argo app sync federation-newyork --prune --timeout 10
  return 1
}
sync_with() {
  hub patch applicationset federation --type json \
    --patch '[{"op": "replace", "path": "/spec/template/spec/syncPolicy/syncOptions/0", "value": "'"$1"'"}]' >/dev/null
  eventually says "$1" hub get application federation-newyork -o 'jsonpath={.spec.syncPolicy}'
  eventually argo app sync federation-newyork
}

step "the cluster generator gives each cluster its own objects; without a daemon they are not healthy"
install_argo
for file in "$EXAMPLES"/argo-cd/settings/*; do hub patch configmap argocd-cm --patch-file "$file" >/dev/null; done
git init --quiet repository
(cd "$ROOT" && cp -r --parents deploy/chart examples/argo-cd "$HOME/repository")
kept_manifests >>$CHART/payload.yaml
cat >>$CHART/payload.yaml <<'EOF'
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: files}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
EOF
for member in newyork sheffield; do volumes $member files; done
commit "Add the fleet"
for member in newyork sheffield; do add_cluster $member; done
for server in "${ARGO_SERVERS[@]}"; do start_argo $server 1; done
eventually argo proj get default
argo cluster set newyork --label example.com/fleet=federation \
  --annotation example.com/address=172.18.100.100 --annotation example.com/rank=10 >/dev/null
argo cluster set sheffield --label example.com/fleet=federation \
  --annotation example.com/address=172.18.100.200 --annotation example.com/rank=5 >/dev/null
for file in "$EXAMPLES"/argo-cd/*.yaml; do
  sed "s|https://git.example.com/fleet.git|file://$HOME/repository|" "$file" | hub apply -f - >/dev/null
done
for member in newyork sheffield; do
  is $member 'Progressing waiting for'
  eventually says '^Synced' verdict flagship-$member
done
synced=$(syncs)

step "leader and standby are healthy"
certificates newyork sheffield
for member in newyork sheffield; do start_daemon $member; done
is newyork 'Healthy Leading'
is sheffield 'Healthy Standby'
says '^pause switchover switchover-to$' offered newyork
says '^$' offered sheffield

step "actions pause and resume the fleet, and a refusal is shown"
act newyork pause
for member in newyork sheffield; do is $member 'Suspended .*from Argo CD'; done
says '^resume switchover switchover-to$' offered newyork
act newyork resume
is sheffield Healthy
act sheffield pause
shows sheffield 'Healthy .pause refused .*send the command to newyork'

step "actions move the lead there and back"
use_kept newyork
data=$(kept newyork)
act newyork switchover
eventually leads sheffield
shows sheffield 'Healthy .*Leading'
says CLUSTER=sheffield k sheffield set env deployment/web --list
shows newyork 'Healthy Standby'
says 'has no member' switch_to sheffield 'new"york'
says '^\{\}$' switch_to sheffield newyork
eventually leads newyork
shows newyork 'Healthy Leading'
keeps "$data" newyork

step "none of that was drift: Argo CD has not synced again"
refresh --all
says '^(Synced ?){4}$' hub get applications -o 'jsonpath={.items[*].status.sync.status}'
same "$synced" "$(syncs)"
before=$(lead)

step "a rolling update of Argo CD; the new one delivers a rank, and heals real drift"
update_argo
hub annotate secret sheffield --overwrite example.com/rank=6 >/dev/null
eventually says '^6$' k sheffield get mc/sheffield -o 'jsonpath={.spec.rank}'
k sheffield patch mc/sheffield --type merge --patch '{"spec": {"rank": 1}}' >/dev/null
eventually says '^6$' k sheffield get mc/sheffield -o 'jsonpath={.spec.rank}'
same "$before" "$(lead)"

step "the fleet needs its founder no more"
sed -i 's/^founder: .*/founder: ""/' $CHART/values.yaml
publish "Found no second fleet"
eventually says '^false$' k newyork get mc/newyork -o 'jsonpath={.spec.ready}'
is newyork 'Healthy Leading'
same "$before" "$(lead)"

step "a refused payload is degraded, and the old one runs on"
sed -i 's/^replicas: 2/replicas: -1/' $CHART/values.yaml
publish "Break the payload"
is newyork 'Degraded .*replicas'
sed -i 's/^replicas: -1/replicas: 2/' $CHART/values.yaml
publish "Mend the payload"
is newyork 'Healthy Leading'
same "$before" "$(lead)"

step "tracking by label prunes nothing, whichever way Argo CD applies"
hub patch configmap argocd-cm --patch '{"data": {"application.resourceTrackingMethod": "label"}}' >/dev/null
refresh --all
eventually says newyork k newyork get mc -l app.kubernetes.io/instance=federation-newyork -o name
for option in ServerSideApply=true ServerSideApply=false Replace=true; do
  sync_with $option
  eventually says kube-vip.io/payload k newyork get mc/newyork -o 'jsonpath={.metadata.finalizers}'
  refresh federation-newyork
  is newyork 'Healthy Leading'
  same "$before" "$(lead)"
done

step "check finds a payload with the Application's label, and its data is spared, also once the StatefulSet is gone"
cat >>$CHART/payload.yaml <<'EOF'
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  labels: {app.kubernetes.io/instance: {{ .Release.Name }}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
  labels: {app.kubernetes.io/instance: {{ .Release.Name }}}
spec:
  selector:
    matchLabels: {app.kubernetes.io/instance: {{ .Release.Name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/instance: {{ .Release.Name }}}
    spec: {containers: [{name: db, image: db}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
EOF
publish "Label a claim as charts do"
eventually says 'Claim data has the label' not flagship check --context newyork
eventually claims
data=$(claims)
for object in data db; do eventually spared $object; done
cp "$EXAMPLES/argo-cd/member/payload.yaml" $CHART
publish "Take the database out"
eventually none newyork statefulsets
eventually spared data-db-0
same "$data" "$(claims)"
k newyork label pvc --all app.kubernetes.io/instance- >/dev/null
refresh federation-newyork
is newyork 'Healthy Leading'

step "a cluster that loses its label keeps daemon, member and payload"
hub label secret newyork example.com/fleet- >/dev/null
eventually none newyork -n argocd application/federation-newyork
# The chart's guard against uninstalling holds the other Application.
eventually k newyork -n $SYSTEM get pod flagship-delete-multiclusters-first
says deployment k newyork -n $SYSTEM get deployments -o name
same "$before" "$(lead)"

step "deleted as Argo CD deletes, the leader hands over"
k newyork delete mc/newyork --cascade=foreground --timeout 2m >/dev/null
eventually leads sheffield
shows sheffield 'Healthy Leading'
ask never-twice web
