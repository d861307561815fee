# Alerts fire on their real faults and none in planned work, in each cluster's Prometheus and in one that federates them.
# The rules wait as long as they do for users, so this takes a quarter of an hour.
# clusters: newyork sheffield
# needs: prometheus prometheus-kubernetes yq ip openssl
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/prometheus.sh"
source "$ROOT/testing/ecosystem/lib/prometheus-faults.sh"
PATIENCE=480
# No fault here raises these, so only rules-test.yaml covers them. A copy diverges only in a running database.
UNIT_TESTED=(Flagship{BadRelease,DatabaseDiverged,PayloadDegraded,RolloutStuck,WitnessFull})

ever_fired() { echo "count_over_time(ALERTS{alertstate=\"firing\", ${1:-}}[${SECONDS}s])"; }
order() { flagship "${@:2}" -n "$1" --context newyork,sheffield --reason scenario >/dev/null; }
term() { k "$1" -n "$2" get multicluster "$1" -o 'jsonpath={.status.term}' | grep .; }

# fires ALERT LABELS CLUSTER…: in the Prometheus of these clusters, and in the federating one.
fires() {
  local server
  for server in "${@:3}" global; do
    eventually has "$server" "ALERTS{alertstate=\"firing\", alertname=\"$1\", $2}"
  done
  echo "$1" >>fired
  step "  $1{$2} in" "${@:3}" global
}

step "two fleets, two replicas in each cluster, a witness, three Prometheus servers"
fleet database "$QUORUM"
fleet calm
# As SPIRE leaves them just before it renews them.
redate calm ca '-20 hours' '+4 hours'
redate calm newyork '-25 minutes' '+35 minutes'
start_monitored_clusters
start_witness pki database
for name in database calm; do eventually settled $name; done
for server in newyork sheffield global; do start_prometheus $server; done
eventually everywhere has 'sum(callsign:flagship_payload_ready:max) == 2'

step "a rolling update of the daemons, with one leader suspended, and of each Prometheus"
state() { identity newyork database && term newyork database && identity newyork calm && term newyork calm; }
before=$(state)
edit newyork calm '{"suspend": true}'
for cluster in newyork sheffield; do
  k $cluster -n $SYSTEM rollout restart $DAEMON >/dev/null
  play_kubelet $cluster
done
new_pods=$(for cluster in newyork sheffield; do daemon_pods $cluster; done | cut -d ' ' -f 1 | paste -sd '|')
eventually has global "sum(flagship_payload_ready{pod=~\"$new_pods\"}) == 4"
eventually everywhere has_no "up{job=\"flagship\", pod!~\"$new_pods\"}"
# Two cannot share a database, so the old one ends first, as in a StatefulSet.
for server in newyork sheffield global; do
  stop $server-prometheus
  start_prometheus $server
done
eventually everywhere has "timestamp(callsign:flagship_term:max) > $EPOCHSECONDS"
edit newyork calm '{"suspend": false}'
same "$before" "$(state)"

step "a planned switchover of each fleet; no alert has fired, and none is on its way"
for name in database calm; do order $name switchover --to sheffield; done
eventually has global 'count(member:flagship_role:max{role="Leader", member="sheffield"}) == 2'
eventually everywhere has_no 'timestamp(ALERTS) > time() - 30'
everywhere has_no "$(ever_fired)"

step "faults side by side; the fleet calm is spared"
for cluster in newyork sheffield; do
  k $cluster -n $SYSTEM scale $DAEMON --replicas 1 >/dev/null
  play_kubelet $cluster
done
fleet flaky '.membership.silenceFloor = "3s"'
fleet stuck
fleet hooked '.hooks.beforePromote.url = "http://127.0.0.1:9/fence" | .health.promoteTimeout = "1h"'
fleet neglected '.payload.spec.template.spec.schedulingGates = [{name: "never"}] | .follow = [{service: "missing"}]
  | if .ready then . else .health.gates = [{apiVersion: "v1", kind: "ConfigMap", name: "missing"}] end'
redate neglected ca '-9 years' '+60 days'
redate neglected newyork '-355 days' '+10 days'
fleet uncertified '.callsign = "another"'
fleet dataless "$QUORUM"' | .database = {preset: "cloudnative-pg", name: "missing"}'
# Its container has no command.
edit sheffield database '{"election": {"guard": true}}'
stop witness KILL
mkdir no-certificates
start_witness no-certificates database
for name in flaky stuck; do eventually settled $name; done
eventually order neglected pause
k newyork -n stuck annotate multicluster newyork kube-vip.io/ignore-preflight=deletes >/dev/null
refuse_to_delete_pods stuck
eventually order stuck switchover --to sheffield --wait=false

step "the link of one fleet comes and goes, and then stays away"
term_is_recorded() {
  local recorded
  recorded="callsign:flagship_term:max{callsign=\"flaky\"} == $(term sheffield flaky)" &&
    has sheffield "$recorded" && has global "$recorded"
}
for change in add delete add delete add; do
  eventually term_is_recorded
  black_hole $change flaky
  if [[ $change == add ]]; then eventually leads sheffield -n flaky; else eventually settled flaky; fi
done
has global 'flagship_splits_total{callsign="flaky"} >= 2'

fires FlagshipHadTwoLeaders 'callsign="flaky"' newyork sheffield
fires FlagshipFlapping 'callsign="flaky"' sheffield
fires FlagshipNoLeader 'callsign="another"' newyork sheffield
fires FlagshipPayloadNowhere 'callsign="hooked"' newyork
fires FlagshipMemberDown 'callsign="database", peer="witness"' newyork sheffield
fires FlagshipCertificateExpiring 'callsign="neglected", member="newyork"' newyork
fires FlagshipAuthorityExpiring 'callsign="neglected"' newyork sheffield
fires FlagshipTwoLeaders 'callsign="flaky"'
fires FlagshipPayloadNotReady 'callsign="neglected"' newyork sheffield
fires FlagshipNoSuccessor 'callsign="neglected"' newyork sheffield
fires FlagshipNoSuccessor 'callsign="database"' newyork sheffield
fires FlagshipNotFollowed 'callsign="neglected"' newyork sheffield
fires FlagshipMemberStalled 'callsign="another", reason="NoCertificate"' newyork sheffield
fires FlagshipNoMember 'job="flagship-witness"'
fires FlagshipNotProtected 'callsign="database", member="newyork"' newyork
PATIENCE=1020 fires FlagshipNotGuarded 'callsign="database", member="sheffield"' sheffield
fires FlagshipNoStandbyInSync 'callsign="dataless"' newyork
fires FlagshipPaused 'callsign="neglected"' newyork sheffield
fires FlagshipHandoverStuck 'callsign="stuck"' newyork
everywhere has_no "$(ever_fired 'callsign=~"calm|", job!="flagship-witness"')"
for name in database calm stuck; do ask never-twice $name; done

step "sheffield is cut off, and its daemons die"
ask cut sheffield
for process in "${!PIDS[@]}"; do [[ $process != sheffield-pod-* ]] || end_replica "$process" KILL; done
fires FlagshipDaemonDown 'job="flagship", cluster=~"sheffield|"' sheffield
fires FlagshipNoLeader 'callsign="database"' newyork
fires FlagshipMemberDown 'callsign="calm", peer="sheffield"' newyork
leads newyork -n calm
has_no global 'ALERTS{alertname="FlagshipTwoLeaders"}'
has_no newyork "$(ever_fired 'alertname="FlagshipDaemonDown"')"

step "no alert is unaccounted for, and every query of the dashboard has data, except for a database's lag"
diff <(yq -r '.groups[].rules[].alert // empty' rules.yaml | sort) <(printf '%s\n' "${UNIT_TESTED[@]}" | sort -u - fired)
jq -r '(.. | .expr? // empty), (.templating.list[] | select(.type == "query").query | sub("label_values\\((?<series>.*),.*"; .series))' \
  "$ROOT/deploy/observability/dashboard.json" |
  sed "/flagship_guard_/s/\$callsign/database/g; /flagship_database_lag_/d; /flagship_database_/s/\$callsign/dataless/g" |
  sed "s/\$callsign/flaky/g; s/\$cluster/sheffield|/g; s/\$__rate_interval/1m/g; s/\$__range/${SECONDS}s/g" | grep . >queries
for server in sheffield global; do
  rules_work $server
  while read -r expression; do
    has $server "count_over_time((($expression) > -Inf)[${SECONDS}s:15s])"
  done <queries
done
