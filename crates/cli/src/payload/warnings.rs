//! What may surprise about a payload that can be applied. All warnings of `flagship payload` are gathered here.

use flagship_k8s_api::{DELETION_ANNOTATION, PayloadSource};
use flagship_payload::{Kind, Plan, PlannedObject, parse_with_warnings};
use flagship_types::Term;

use super::beside::holder_name;
use super::input::{Part, Payload};

/// What is known of a payload without a cluster.
pub(super) struct Seen<'a> {
    pub(super) payload: &'a Payload,
    /// Kinds that nobody knows.
    pub(super) assumed: Vec<Kind>,
    /// `None` if there is none.
    pub(super) plan: Option<Plan>,
}

pub(super) fn warnings(seen: &Seen) -> Vec<String> {
    let parts = seen.payload.parts.iter().filter_map(|part| not_looked_at(seen.payload, part));
    let kinds = seen.assumed.iter().map(has_to_be_served);
    let data = seen.plan.iter().flat_map(|plan| plan.objects().iter().filter_map(data));
    let words = seen.plan.iter().flat_map(|plan| plan.objects().iter().filter_map(unknown_word));
    let secrets = seen.plan.iter().flat_map(|plan| plan.objects().iter().filter_map(readable_secret));
    let volumes =
        seen.plan.iter().flat_map(|plan| plan.objects().iter().filter_map(|pvc| volume_name(plan, pvc)));
    let planned = seen.plan.iter().flat_map(|plan| plan.warnings().iter().map(ToString::to_string));
    read_otherwise(seen.payload)
        .into_iter()
        .chain(planned)
        .chain(parts)
        .chain(kinds)
        .chain(secrets)
        .chain(volumes)
        .chain(data)
        .chain(words)
        .collect()
}

/// What the parser reads otherwise than it looks.
fn read_otherwise(payload: &Payload) -> Vec<String> {
    let warnings = parse_with_warnings(&payload.texts()).map(|parsed| parsed.warnings).unwrap_or_default();
    warnings.iter().map(ToString::to_string).collect()
}

/// A misspelt `delete` keeps an object for ever.
fn unknown_word(object: &PlannedObject) -> Option<String> {
    let (place, id, body) = (&object.place, &object.id, object.body(Term::NONE));
    let word = body["metadata"]["annotations"][DELETION_ANNOTATION].as_str()?;
    let known = ["keep", "delete"].contains(&word.trim().to_ascii_lowercase().as_str());
    (!known).then(|| {
        format!(
            "{place}: {id}: {DELETION_ANNOTATION} has the unknown value {word:?}, which is treated as \
             keep: use keep or delete"
        )
    })
}

/// RBAC usually lets more people read MultiClusters and ConfigMaps than Secrets.
fn readable_secret(object: &PlannedObject) -> Option<String> {
    let (place, id) = (&object.place, &object.id);
    let holder = match place.origin.as_str() {
        _ if !id.group.is_empty() || id.kind != "Secret" => return None,
        "spec.payload" => "MultiCluster",
        origin if origin.starts_with("spec.payloadFrom[") && origin.contains("].configMapKeyRef") => {
            "ConfigMap"
        }
        _ => return None,
    };
    object.body(Term::NONE)["data"].as_object().filter(|data| !data.is_empty())?;
    Some(format!(
        "{place}: anyone who can read the {holder} can read {id}: store its manifest in a Secret, and \
         reference that with secretKeyRef in spec.payloadFrom"
    ))
}

fn volume_name(plan: &Plan, object: &PlannedObject) -> Option<String> {
    let (place, id) = (&object.place, &object.id);
    let body =
        (id.group.is_empty() && id.kind == "PersistentVolumeClaim").then(|| object.body(Term::NONE))?;
    let volume = body["spec"]["volumeName"].as_str().filter(|name| !name.is_empty())?;
    let is_volume = |other: &PlannedObject| other.id.kind == "PersistentVolume" && other.id.name == volume;
    (!plan.objects().iter().any(is_volume)).then(|| {
        format!(
            "{place}: {id} binds only to the PersistentVolume {volume}: create that volume in every \
             cluster, or remove spec.volumeName from the other members' payloads"
        )
    })
}

fn not_looked_at(payload: &Payload, part: &Part) -> Option<String> {
    let Part::Elsewhere(PayloadSource::Key { kind, key, path }) = part else { return None };
    let holder = holder_name(*kind, key, &payload.owner.namespace);
    Some(format!(
        "{path}: {holder} is not in the input, so its part of the payload was not checked: add it with -f"
    ))
}

fn has_to_be_served(kind: &Kind) -> String {
    let (name, api_version) = (&kind.resource.kind, &kind.resource.api_version);
    format!(
        "{name} in {api_version} is not a built-in kind, so every cluster in the fleet needs its CRD. It \
         is assumed to be namespaced"
    )
}

/// Where the lead goes, data does not go along.
fn data(object: &PlannedObject) -> Option<String> {
    let (place, id, body) = (&object.place, &object.id, object.body(Term::NONE));
    let spec = &body["spec"];
    let claims = match id.kind.as_str() {
        "PersistentVolumeClaim" => id.to_string(),
        "StatefulSet" if spec["volumeClaimTemplates"].as_array().is_some_and(|claims| !claims.is_empty()) => {
            format!("each PVC of {id}")
        }
        _ => return None,
    };
    Some(format!(
        "{place}: {claims} stays in its cluster after a failover or switchover, and its data is not \
         copied: the next leader uses a separate volume"
    ))
}
