//! What the API server is told to refuse, as objects. Pure.

use flagship_k8s_api::{
    APPLIED_ANNOTATION, FENCING_MARK, GUARD_LABEL, MULTICLUSTER_LABEL, TERM_ANNOTATION, lease_name,
    owner_label,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Value, json};

use crate::daemon::context::Identity;

/// The claim by which the API server says from which pod a request comes.
pub(crate) const POD_UID: &str = "authentication.kubernetes.io/pod-uid";

/// The annotation that names the MultiCluster, as `namespace/name`.
pub(crate) const FENCE_OF: &str = "kube-vip.io/fence-of";

/// The name of both objects. They live outside of namespaces, and no two MultiClusters share it.
pub(crate) fn name(identity: &Identity) -> String {
    lease_name(&identity.namespace, &identity.name)
}

/// Which requests are judged: writes of the payload's objects by the daemon. Never all objects: whoever selects those
/// can lock a cluster. Nobody else's requests: the garbage collector, the controllers and people go on as they are. Not
/// by field manager, which a delete does not have. No dry runs: a standby tries its payload without leading.
fn requests(identity: &Identity, daemon: &str) -> (Value, Value) {
    let label = owner_label(&identity.namespace, &identity.name);
    let constraints = json!({
        "matchPolicy": "Equivalent",
        "objectSelector": {"matchLabels": {(MULTICLUSTER_LABEL): label}},
        "resourceRules": [{
            "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "scope": "*",
            "operations": ["CREATE", "UPDATE", "DELETE"],
        }],
    });
    let conditions = json!([
        {"name": "flagship-writes", "expression": format!("request.userInfo.username == {}", quoted(daemon))},
        {"name": "not-a-dry-run", "expression": "!has(request.dryRun) || !request.dryRun"},
    ]);
    (constraints, conditions)
}

/// The policy: who may write is in the status of the MultiCluster, which is its parameter.
pub(crate) fn policy(identity: &Identity, daemon: &str, definition: Option<&OwnerReference>) -> Value {
    let (constraints, conditions) = requests(identity, daemon);
    let which = format!("MultiCluster {}/{}", identity.namespace, identity.name);
    let pod = format!(
        "has(request.userInfo.extra) && '{POD_UID}' in request.userInfo.extra \
         && size(request.userInfo.extra['{POD_UID}']) > 0 ? string(request.userInfo.extra['{POD_UID}'][0]) : ''"
    );
    let term = format!(
        "has(object.metadata.annotations) && '{TERM_ANNOTATION}' in object.metadata.annotations \
         ? int(object.metadata.annotations['{TERM_ANNOTATION}']) : 0"
    );
    // A stop patches the volumes that it protects, and the guard its pods. Both leave what was applied as it is.
    let applied = |object: &str| {
        format!(
            "(has({object}.metadata.annotations) && '{APPLIED_ANNOTATION}' in {object}.metadata.annotations \
             ? {object}.metadata.annotations['{APPLIED_ANNOTATION}'] : '')"
        )
    };
    let protects = format!(
        "request.operation == 'UPDATE' && (request.resource.resource in ['persistentvolumeclaims', 'persistentvolumes'] \
         || (request.resource.resource == 'pods' && '{GUARD_LABEL}' in object.metadata.labels)) \
         && {} == {}",
        applied("object"),
        applied("oldObject")
    );
    let spec = json!({
        // If the API server cannot evaluate the policy, it refuses the write.
        "failurePolicy": "Fail",
        "paramKind": {"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster"},
        "matchConstraints": constraints,
        "matchConditions": conditions,
        "variables": [
            // Empty outside of a cluster: then only the term can be judged.
            {"name": "pod", "expression": pod},
            {"name": "term", "expression": term},
            {"name": "protects", "expression": protects},
            {"name": "held", "expression": "has(params.status) && has(params.status.heldTerm) ? params.status.heldTerm : 0"},
            {"name": "stopping", "expression": "has(params.status) && has(params.status.stopping)"},
        ],
        "validations": [
            {
                "expression": "variables.pod == '' || !has(params.status) || !has(params.status.holder) \
                               || params.status.holder == variables.pod",
                "messageExpression": format!(
                    "'{FENCING_MARK} pod ' + variables.pod + ' is no longer the active replica for \
                     {which}; the active replica is ' + params.status.holder"
                ),
                "message": format!("{FENCING_MARK} another daemon replica is active for {which}"),
                "reason": "Forbidden",
            },
            {
                // Deleting needs no lead: it is what follows when there is none.
                "expression": "request.operation == 'DELETE' || variables.protects || (variables.held > 0 && !variables.stopping \
                               && variables.term >= variables.held)",
                "messageExpression": format!(
                    "'{FENCING_MARK} {which} ' + (variables.held == 0 ? 'is not the leader' : \
                     variables.stopping ? 'is stepping down' : 'is the leader in term ' + \
                     string(variables.held)) + ', and this write is from term ' + string(variables.term)"
                ),
                "message": format!("{FENCING_MARK} {which} is not the leader in the term of this write"),
                "reason": "Forbidden",
            },
        ],
    });
    json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
        "metadata": metadata(identity, definition),
        "spec": spec,
    })
}

/// The binding, without which a policy does nothing.
pub(crate) fn binding(identity: &Identity, definition: Option<&OwnerReference>) -> Value {
    json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": metadata(identity, definition),
        "spec": {
            "policyName": name(identity),
            "paramRef": {
                "name": identity.name, "namespace": identity.namespace,
                // Without its MultiCluster nobody could write what is left, or take it away.
                "parameterNotFoundAction": "Allow",
            },
            "validationActions": ["Deny"],
        },
    })
}

/// Both belong to the definition of MultiClusters, and the garbage collector takes them with it. An API server that starts
/// without that kind cannot set the policy up, and then refuses every write of the payload's objects, whoever asks.
fn metadata(identity: &Identity, definition: Option<&OwnerReference>) -> Value {
    let of = format!("{}/{}", identity.namespace, identity.name);
    json!({
        "name": name(identity),
        "labels": {"app.kubernetes.io/managed-by": "flagship"},
        // There are no owner references from outside of a namespace into one. By the uid a new MultiCluster of the same
        // name changes both objects, so that a delete that was meant for its predecessor's fails.
        "annotations": {(FENCE_OF): of, "kube-vip.io/fence-of-uid": identity.uid},
        "ownerReferences": definition.as_slice(),
    })
}

/// As a string of CEL.
fn quoted(text: &str) -> String {
    let escaped: String =
        text.chars().flat_map(|c| matches!(c, '\\' | '\'').then_some('\\').into_iter().chain([c])).collect();
    format!("'{escaped}'")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::identity;

    #[test]
    fn only_labelled_objects_and_only_the_daemon() {
        let policy = policy(&identity(), "system:serviceaccount:a:b", None);
        let spec = &policy["spec"];
        let selector = &spec["matchConstraints"]["objectSelector"]["matchLabels"];
        assert_eq!(*selector, json!({"kube-vip.io/multicluster": "default.newyork"}));
        assert_eq!(
            spec["matchConditions"][0]["expression"],
            "request.userInfo.username == 'system:serviceaccount:a:b'"
        );
        assert_eq!(spec["paramKind"]["kind"], "MultiCluster");
        let binding = binding(&identity(), None);
        assert_eq!(binding["spec"]["policyName"], policy["metadata"]["name"]);
        assert_eq!(binding["spec"]["paramRef"]["parameterNotFoundAction"], "Allow");
        assert_eq!(binding["spec"]["paramRef"]["namespace"], "default");
    }

    #[test]
    fn a_name_ends_no_string() {
        assert_eq!(quoted(r"it's \ one"), r"'it\'s \\ one'");
    }
}
