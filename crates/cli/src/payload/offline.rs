//! The daemon's own plan of a payload, made without a cluster.

use flagship_payload::{Catalog, Manifest, Objection, Plan, Reach, SourceError, SourceText};

use super::input::{Payload, manifests};
use super::validate::builtin;
use super::warnings::{Seen, warnings};

/// What can be said of a payload without a cluster.
#[derive(Debug, Default)]
pub(super) struct Outlook {
    /// `None` if something keeps it from being applied, or if all of it is elsewhere.
    pub(super) plan: Option<Plan>,
    /// What keeps it from being applied: where, what, and what to do.
    pub(super) failures: Vec<String>,
    /// What may surprise.
    pub(super) warnings: Vec<String>,
}

pub(super) fn look(payload: &Payload, beside: &[Manifest], reach: Reach) -> Outlook {
    let mut failures = payload.wrong.clone();
    let mut seen = Seen { payload, assumed: Vec::new(), plan: None };
    // Of a payload that is elsewhere, or that has no usable field, it would only be said that it is empty.
    let texts = payload.texts();
    if texts.iter().map(|text| text.text.len()).sum::<usize>() > SourceText::MAX_BYTES {
        failures.push(SourceError::TooLong.to_string());
    } else if !texts.is_empty() || (payload.parts.is_empty() && failures.is_empty()) {
        match manifests(&texts) {
            Err(errors) => failures.extend(errors.iter().map(ToString::to_string)),
            Ok(manifests) => {
                let (catalog, assumed) = Catalog::without_cluster(&manifests, beside);
                seen.assumed = assumed;
                match Plan::build(manifests, &catalog, payload.owner.clone(), reach) {
                    Ok(plan) => seen.plan = Some(plan),
                    Err(objections) => failures.extend(objections.0.iter().map(sentence)),
                }
            }
        }
    }
    let fields = builtin::check(seen.plan.as_ref().map(Plan::objects).unwrap_or_default());
    failures.extend(fields.failures);
    let warnings = [fields.warnings, warnings(&seen)].concat();
    Outlook { plan: seen.plan.filter(|_| failures.is_empty()), failures, warnings }
}

fn sentence(objection: &Objection) -> String {
    match objection {
        // Its own sentence speaks of a cluster that was asked.
        Objection::UnknownKind { place, api_version, kind, hint } => {
            format!("{place}: Kubernetes has no kind {kind} in {api_version}: {hint}")
        }
        other => other.to_string(),
    }
}
