//! The payload of a MultiCluster as its cluster has it, read as the daemon reads it.

use flagship_k8s_api::internal::MultiClusterSpec;
use flagship_payload::{Manifest, Owner, Plan, Reach, parse};

use crate::cluster::Cluster;

/// All manifests, or a sentence that says why they cannot be read.
pub(crate) async fn of(
    cluster: &Cluster,
    namespace: &str,
    spec: &MultiClusterSpec,
) -> Result<Vec<Manifest>, String> {
    // Wrong fields are reported for themselves.
    let Ok(settings) = spec.settings() else { return Ok(Vec::new()) };
    let payloads = cluster.engine();
    let texts =
        payloads.read_sources(namespace, &settings.sources).await.map_err(|error| error.to_string())?;
    parse(&texts).map_err(|error| error.to_string())
}

/// The member's plan; `None` if its payload cannot be planned, or goes to a remote cluster.
pub(crate) async fn plan(
    cluster: &flagship_payload::Cluster,
    owner: &Owner,
    spec: &MultiClusterSpec,
) -> Option<Plan> {
    let settings = spec.settings().ok().filter(|_| spec.apply.kube_config.is_none())?;
    let texts = cluster.read_sources(&owner.namespace, &settings.sources).await.ok()?;
    cluster.plan(&texts, owner, Reach { cross_namespace: true }).await.ok()
}

/// The most objects that one sentence names.
const SHOWN: usize = 5;

/// What stays in a cluster when the payload leaves it, as a list for people; `None`: nothing does.
pub(crate) fn staying(manifests: &[Manifest]) -> Option<String> {
    let name = |manifest: &Manifest| match &manifest.namespace {
        Some(namespace) => format!("{} {namespace}/{}", manifest.kind, manifest.name),
        None => format!("{} {}", manifest.kind, manifest.name),
    };
    let claims = |manifest: &Manifest| {
        let templates = manifest.body.get("spec").and_then(|spec| spec["volumeClaimTemplates"].as_array());
        templates.is_some_and(|templates| !templates.is_empty())
    };
    let names: Vec<String> = (manifests.iter())
        .filter_map(|manifest| match manifest.stays() {
            Some(_) => Some(name(manifest)),
            None => claims(manifest).then(|| format!("the PVCs of {}", name(manifest))),
        })
        .collect();
    let more = names.len().saturating_sub(SHOWN);
    let shown = names[..names.len() - more].join(", ");
    match (names.is_empty(), more) {
        (true, _) => None,
        (false, 0) => Some(shown),
        (false, more) => Some(format!("{shown} and {more} more")),
    }
}

#[cfg(test)]
mod tests {
    use flagship_payload::SourceText;

    use super::*;

    #[test]
    fn what_stays_is_named_and_counted() {
        let claim = |at: usize| {
            format!("---\n{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: c{at}}}}}\n")
        };
        let named = |claims: usize| {
            let map = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}\n";
            let text = (0..claims).map(claim).collect::<String>() + map;
            staying(&parse(&[SourceText { origin: "spec.payload".into(), text }]).unwrap())
        };
        assert_eq!(named(0), None);
        assert_eq!(named(1).unwrap(), "PersistentVolumeClaim c0");
        assert!(named(7).unwrap().ends_with("PersistentVolumeClaim c4 and 2 more"));
    }
}
