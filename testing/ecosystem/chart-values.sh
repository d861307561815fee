# The chart's values reach their fields, and the schema rejects those that Kubernetes would.
# clusters:
# needs: helm yq
source "$ROOT/testing/ecosystem/lib/scenario.sh"
chart=$ROOT/deploy/chart

# rendered VALUES_YAML JQ_CONDITION, in which $values are those values
rendered() {
  helm template flagship "$chart" --values - <<<"$1" | yq -se --argjson values "$(yq . <<<"$1")" '
    def of($kind): .[] | select(.kind == $kind);
    (of("Deployment") | .spec.template) as $pod | [of("Pod")] as $hooks | '"$2" >/dev/null
}

step "by default no pod names a user or group, and there are no permissions for follow"
helm lint --strict "$chart"
defaults='[$pod, $hooks[]] | length == 3 and all(.spec
  | .securityContext == {runAsNonRoot: true, seccompProfile: {type: "RuntimeDefault"}}
  and .containers[0].securityContext
    == {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: ["ALL"]}})'
rendered '{}' "$defaults"
rendered '{}' 'all(.metadata.name != "kube-vip-multi-cluster-follow")'

step "the values of an earlier release still render, as with --reuse-values"
rendered '{podLabels: null, affinity: null, podSecurityContext: null, securityContext: null, follow: null,
  service: {labels: null, nodePort: null}, monitoring: {rules: true, alertLabels: null}}' "$defaults"

step "the Service"
rendered 'service: {loadBalancerClass: example.com/lb, loadBalancerSourceRanges: [192.0.2.0/24, "2001:db8::/32"],
  externalTrafficPolicy: Local, nodePort: 30990, labels: {pool: "no"}}' '
  of("Service") | select(.metadata.name == "multi-cluster-service")
  | .spec + ($values.service | del(.nodePort, .labels)) == .spec and .spec.ports[0].nodePort == 30990
  and .metadata.labels.pool == "no" and .metadata.labels["control-plane"] == "controller-manager"'

step "the pods"
rendered 'podLabels: {team: "010"}' '[$pod, $hooks[]] | all(.metadata.labels.team == "010")'
rendered 'affinity: {nodeAffinity: {a: b}, podAntiAffinity: {c: d}}' '
  $pod.spec.affinity == $values.affinity and all($hooks[]; .spec.affinity == {nodeAffinity: {a: "b"}})'
rendered '{podSecurityContext: {runAsUser: 1000660000}, securityContext: {readOnlyRootFilesystem: false}}' '
  [$pod, $hooks[]] | all(.spec | .securityContext.runAsUser == 1000660000 and .securityContext.runAsNonRoot
    and (.containers[0].securityContext | .readOnlyRootFilesystem == false and .capabilities.drop == ["ALL"]))'

step "the permissions for follow"
rendered 'follow: {namespaces: [shop, "no"]}' '
  [.[] | select(.metadata.name == "kube-vip-multi-cluster-follow") | "\(.kind) \(.metadata.namespace)"] | sort
  == ["Role no", "Role shop", "RoleBinding no", "RoleBinding shop"]'

step "labels on every alert, and on no recording rule"
rendered 'monitoring: {rules: true, alertLabels: {team: "on", namespace: monitoring}}' '
  of("PrometheusRule").spec.groups[0].rules | any(.alert)
  and all(if .alert then (.labels | del(.severity)) == $values.monitoring.alertLabels and .labels.severity else .labels == null end)'

step "wrong values"
for wrong in podLabels.control-plane=x service.labels.control-plane=x service.nodePort=70000 \
  service.externalTrafficPolicy=local 'service.loadBalancerSourceRanges={192.0.2.1}' \
  service.type=NodePort,service.loadBalancerClass=x service.type=ClusterIP,service.nodePort=30990 \
  affinity.nodeAfinity.a=b 'follow.namespaces={A}' monitoring.alertLabels.a-b=c; do
  says schema not helm template flagship "$chart" --set "$wrong"
done
