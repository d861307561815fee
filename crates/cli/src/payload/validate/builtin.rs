//! Checks names, fields and types of common built-in kinds. The rest of their validation needs a cluster.

use std::collections::BTreeMap;

use flagship_payload::{GroupKind, PlannedObject};
use flagship_types::Term;
use k8s_openapi::Resource;
use k8s_openapi::api::{admissionregistration, apps, autoscaling, batch, core, discovery, networking};
use k8s_openapi::api::{policy, rbac, scheduling, storage};
use k8s_openapi::schemars::{JsonSchema, SchemaGenerator};
use serde_json::Value;

use super::metadata::{self, Name};
use super::schema::{Findings, Validator};

/// The schemas also require fields that the API server defaults or accepts empty; these it does not.
const REQUIRED: &[&str] = &[
    "containerPort",
    "containers",
    "jobTemplate",
    "maxReplicas",
    "mountPath",
    "roleRef",
    "scaleTargetRef",
    "schedule",
    "selector",
    "template",
];

/// Kinds that are invalid without a spec.
const NEED_SPEC: &[&str] = &["CronJob", "DaemonSet", "Deployment", "Job", "Pod", "ReplicaSet", "StatefulSet"];

struct Known {
    api_version: &'static str,
    kind: &'static str,
    name: Name,
    schema: fn() -> Value,
}

const fn known<T: Resource + JsonSchema>(name: Name) -> Known {
    Known { api_version: T::API_VERSION, kind: T::KIND, name, schema: schema_of::<T> }
}

const KINDS: &[Known] = &[
    known::<core::v1::ConfigMap>(Name::USUAL),
    known::<core::v1::Endpoints>(Name::USUAL),
    known::<core::v1::LimitRange>(Name::USUAL),
    known::<core::v1::Namespace>(Name::Label),
    known::<core::v1::PersistentVolume>(Name::USUAL),
    known::<core::v1::PersistentVolumeClaim>(Name::USUAL),
    known::<core::v1::Pod>(Name::USUAL),
    known::<core::v1::ResourceQuota>(Name::USUAL),
    known::<core::v1::Secret>(Name::USUAL),
    known::<core::v1::Service>(Name::Label),
    known::<core::v1::ServiceAccount>(Name::USUAL),
    known::<apps::v1::DaemonSet>(Name::USUAL),
    known::<apps::v1::Deployment>(Name::USUAL),
    known::<apps::v1::ReplicaSet>(Name::USUAL),
    known::<apps::v1::StatefulSet>(Name::USUAL),
    known::<batch::v1::CronJob>(Name::Subdomain(52)),
    known::<batch::v1::Job>(Name::USUAL),
    known::<autoscaling::v1::HorizontalPodAutoscaler>(Name::USUAL),
    known::<autoscaling::v2::HorizontalPodAutoscaler>(Name::USUAL),
    known::<discovery::v1::EndpointSlice>(Name::USUAL),
    known::<networking::v1::Ingress>(Name::USUAL),
    known::<networking::v1::IngressClass>(Name::USUAL),
    known::<networking::v1::NetworkPolicy>(Name::USUAL),
    known::<policy::v1::PodDisruptionBudget>(Name::PathSegment),
    known::<rbac::v1::ClusterRole>(Name::PathSegment),
    known::<rbac::v1::ClusterRoleBinding>(Name::PathSegment),
    known::<rbac::v1::Role>(Name::PathSegment),
    known::<rbac::v1::RoleBinding>(Name::PathSegment),
    known::<scheduling::v1::PriorityClass>(Name::USUAL),
    known::<storage::v1::StorageClass>(Name::USUAL),
    known::<admissionregistration::v1::MutatingWebhookConfiguration>(Name::USUAL),
    known::<admissionregistration::v1::ValidatingWebhookConfiguration>(Name::USUAL),
];

pub(super) fn schema_of<T: JsonSchema>() -> Value {
    SchemaGenerator::default().into_root_schema_for::<T>().to_value()
}

/// Sentences that name the place, the object and the field.
#[derive(Debug, Default)]
pub(in crate::payload) struct Report {
    pub(in crate::payload) failures: Vec<String>,
    pub(in crate::payload) warnings: Vec<String>,
}

pub(in crate::payload) fn check(objects: &[PlannedObject]) -> Report {
    let (mut report, mut schemas) = (Report::default(), BTreeMap::new());
    for object in objects {
        let is_it =
            |known: &&Known| known.api_version == object.resource.api_version && known.kind == object.id.kind;
        let Some(known) = KINDS.iter().find(is_it) else { continue };
        let schema = schemas.entry((known.api_version, known.kind)).or_insert_with(known.schema);
        let body = object.body(Term::NONE);
        let mut findings = Validator::run(schema, |field| REQUIRED.contains(&field), &body, "");
        metadata::check(&body["metadata"], known.name, &mut findings);
        check_workload(&object.id.group_kind(), &body, &mut findings);
        let at = format!("{}: {}", object.place, object.id);
        for field in findings.unknown {
            let (path, advice) = (field.error.path, field.error.message);
            match field.is_typo {
                true => report.failures.push(format!("{at}: {path}: unknown field: {advice}")),
                false => report.warnings.push(format!(
                    "{at}: {path}: unknown field, which the API server rejects unless the field was added \
                     to Kubernetes after this CLI was built: {advice}"
                )),
            }
        }
        report.failures.extend(findings.invalid.iter().map(|error| format!("{at}: {error}")));
    }
    report
}

/// The rules that hand-written workloads break most often.
fn check_workload(kind: &GroupKind, body: &Value, findings: &mut Findings) {
    if !NEED_SPEC.contains(&kind.kind.as_str()) {
        return;
    }
    if body["spec"].is_null() {
        return findings.add("spec", "is required");
    }
    let (template, prefix) = match kind.kind.as_str() {
        "Pod" => (body, ""),
        "CronJob" => (&body["spec"]["jobTemplate"]["spec"]["template"], "spec.jobTemplate.spec.template."),
        _ => (&body["spec"]["template"], "spec.template."),
    };
    if !template.is_object() {
        return;
    }
    if template["spec"].is_null() {
        findings.add(format!("{prefix}spec"), "is required: expected a mapping with containers");
    }
    if !prefix.is_empty() {
        metadata::check_labels_and_annotations(&template["metadata"], &format!("{prefix}metadata"), findings);
    }
    let selected = body["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
    for (key, _) in selected.filter(|(key, value)| template["metadata"]["labels"][key] != **value) {
        let message = format!("does not match spec.selector: set the same value for {key} in both");
        findings.add(format!("{prefix}metadata.labels"), message);
    }
    for list in ["initContainers", "containers"] {
        let containers = template["spec"][list].as_array().into_iter().flatten().enumerate();
        for (at, container) in containers.filter(|(_, container)| container.is_object()) {
            let path = format!("{prefix}spec.{list}[{at}].name");
            Name::Label.check(container["name"].as_str().unwrap_or_default(), &path, findings);
        }
    }
}
