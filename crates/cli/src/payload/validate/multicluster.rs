//! Checks a MultiCluster as the API server and then the daemon would. `tests/payload_verbs` compares the two.

use std::sync::LazyLock;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterSpec};
use flagship_k8s_api::{FieldError, Mode, crd};
use flagship_payload::Manifest;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource as _;
use serde_json::{Value, json};

use super::builtin::schema_of;
use super::metadata::{self, Name};
use super::schema::{Findings, Validator, closest};

/// Whether a manifest is a MultiCluster, or a mistyped one.
pub(in crate::payload) fn is_meant(manifest: &Manifest) -> bool {
    let (group, kind) = (MultiCluster::group(&()), MultiCluster::kind(&()));
    let spec = manifest.body.get("spec").unwrap_or(&Value::Null);
    let has_payload = !spec["payload"].is_null() || !spec["payloadFrom"].is_null();
    let has_callsign = !spec["callsign"].is_null();
    let is_our_group = closest(&manifest.group, [&*group, "kube-vip"]).is_some();
    match closest(&manifest.kind, [&*kind]) {
        // Other projects may have a kind of this name.
        Some(_) => is_our_group || manifest.group.is_empty() || has_callsign || has_payload,
        None => is_our_group && has_callsign,
    }
}

/// The spec, as far as it can be read, and every error.
pub(in crate::payload) fn check(manifest: &Manifest) -> (Option<MultiClusterSpec>, Vec<FieldError>) {
    let mut body = Value::Object(manifest.body.clone());
    let mut errors = type_errors(manifest);
    errors.extend(schema_errors(&body));
    let mut spec = body.get_mut("spec").map(Value::take).unwrap_or_default();
    remove_nulls(&mut spec);
    let spec = match serde_json::from_value::<MultiClusterSpec>(spec) {
        Ok(spec) => spec,
        Err(_) if !errors.is_empty() => return (None, errors),
        Err(error) => return (None, vec![FieldError::new("spec", error)]),
    };
    // The daemon's checks cover the CRD's validation rules but two, and word their advice for the field.
    let mut precise = spec.settings().err().unwrap_or_default();
    precise.extend(follow_errors(&spec).chain(guard_error(&spec)));
    errors.retain(|error| precise.iter().all(|other| other.path != error.path));
    errors.extend(precise);
    (Some(spec), errors)
}

fn type_errors(manifest: &Manifest) -> Vec<FieldError> {
    let fields = [
        ("apiVersion", manifest.api_version(), MultiCluster::api_version(&())),
        ("kind", manifest.kind.clone(), MultiCluster::kind(&())),
    ];
    let wrong = fields.into_iter().filter(|(_, found, right)| found != right);
    wrong.map(|(path, found, right)| FieldError::new(path, format!("is {found}: expected {right}"))).collect()
}

static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    let mut schema = json!(crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take();
    for implicit in ["apiVersion", "kind", "metadata"] {
        schema["properties"][implicit] = json!({});
    }
    schema
});

fn schema_errors(body: &Value) -> Vec<FieldError> {
    let mut findings = Validator::run(&SCHEMA, |_| true, body, "");
    // Only the daemon writes it: the API server discards its values here.
    findings.invalid.retain(|error| !error.path.starts_with("status"));
    let Findings { invalid, unknown } =
        Validator::run(&schema_of::<ObjectMeta>(), |_| true, &body["metadata"], "metadata");
    findings.invalid.extend(invalid);
    findings.unknown.extend(unknown);
    metadata::check(&body["metadata"], Name::USUAL, &mut findings);
    if let Some(error) = findings.invalid.iter_mut().find(|error| error.path == "spec.payload")
        && !body["spec"]["payload"].is_string()
    {
        error.message = "must be a string: use `payload: |` and indent the manifests below it".into();
    }
    let unknown = findings.unknown.into_iter().map(|field| FieldError {
        message: format!("unknown field: {}", field.error.message),
        ..field.error
    });
    unknown.chain(findings.invalid).collect()
}

fn guard_error(spec: &MultiClusterSpec) -> Option<FieldError> {
    (spec.election.guard && spec.election.mode != Some(Mode::Quorum)).then(|| {
        FieldError::new("spec.election.guard", "requires Quorum mode: set mode to Quorum, or remove guard")
    })
}

fn follow_errors(spec: &MultiClusterSpec) -> impl Iterator<Item = FieldError> {
    let entries = spec.follow.iter().enumerate().filter(|_| spec.apply.kube_config.is_some());
    entries.filter(|(_, entry)| entry.addresses.is_empty() || entry.local.is_some()).map(|(at, _)| {
        let message = "spec.apply.kubeConfig runs the payload in a remote cluster, so this Service cannot \
            find the payload by itself. Set `addresses` to the IP address or DNS name of each member's \
            payload, and omit `local`";
        FieldError::new(format!("spec.follow[{at}]"), message)
    })
}

/// As the API server prunes them.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
