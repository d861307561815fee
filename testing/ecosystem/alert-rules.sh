# The rules pass their unit tests, and the chart ships them with monitors that find the daemon.
# clusters:
# needs: promtool helm yq
source "$ROOT/testing/ecosystem/lib/scenario.sh"
rules=$ROOT/deploy/observability/rules.yaml
tests=$ROOT/deploy/observability/rules-test.yaml

step "promtool accepts the rules, and each alert fires in a unit test"
cp "$rules" "$EXAMPLES/prometheus/federation.yaml" .
promtool check config --lint-fatal federation.yaml
promtool test rules "$tests"
diff <(yq -r '.groups[].rules[].alert // empty' "$rules" | sort) \
  <(yq -r '.. | .exp_samples? // empty | .[].labels' "$tests" | grep -o 'Flagship\w*' | sort -u)

step "rules and dashboard ask only for metrics that exist"
metrics=$(grep -ohP '(?<!:)\bflagship_\w+' "$rules" "$ROOT/deploy/observability/dashboard.json" | sed -E 's/_(sum|count)$//' | sort -u)
for metric in $metrics; do
  grep -qF "\`$metric\`" "$ROOT/docs/reference/metrics.md" || fail "there is no metric $metric"
done

step "the dashboard's Leader tile names the leader, or says none"
jq '.panels[] | select(.title == "Leader").targets[0].expr | sub("\\$callsign"; "a"; "g") | sub("\\$cluster"; ".*"; "g") | {tests: [{
  interval: "1m",
  input_series: [{series: "flagship_leader_info{callsign=\"a\", leader=\"east\"}", values: "1 stale"}],
  promql_expr_test: [
    {expr: ., eval_time: "0m", exp_samples: [{labels: "{leader=\"east\"}", value: 1}]},
    {expr: ., eval_time: "1m", exp_samples: [{labels: "{leader=\"none\"}", value: 0}]}
  ]}]}' "$ROOT/deploy/observability/dashboard.json" >leader-tile.json
promtool test rules leader-tile.json

# rendered VALUES JQ_CONDITION
rendered() {
  helm template flagship "$ROOT/deploy/chart" --set "$1" | yq -se --argjson rules "$(yq . "$rules")" '
    def of($kind): .[] | select(.kind == $kind);
    def matches($labels): .metadata.labels | . + $labels == .;
    def serves($port): any(.spec.containers[].ports[]; .name == $port);
    (of("Deployment") | .spec.template) as $pod | '"$2" >/dev/null
}

step "the chart needs the Prometheus Operator only when asked, and has the same rules"
rendered replicas=2 'all(.apiVersion != "monitoring.coreos.com/v1")'
rendered monitoring.rules=true,monitoring.labels.release=no 'of("PrometheusRule") | .spec == $rules and matches({release: "no"})'

step "either monitor leads to the metrics port of the daemon's pods, as the job flagship"
rendered monitoring.podMonitor=true 'of("PodMonitor").spec as $monitor | $pod
  | matches($monitor.selector.matchLabels + {($monitor.jobLabel): "flagship"}) and serves($monitor.podMetricsEndpoints[0].port)'
rendered monitoring.serviceMonitor=true 'of("ServiceMonitor").spec as $monitor
  | (of("Service") | select(matches($monitor.selector.matchLabels + {($monitor.jobLabel): "flagship"})).spec) as $service
  | $pod | matches($service.selector) and serves($service.ports[] | select(.name == $monitor.endpoints[0].port).targetPort)'
says 'scraped twice' not helm template flagship "$ROOT/deploy/chart" --set monitoring.podMonitor=true,monitoring.serviceMonitor=true
