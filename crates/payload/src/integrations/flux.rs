//! Flux's Kustomizations and HelmReleases in a payload. Flux takes their deletion for the end of the application, and here it
//! comes with every move of the lead.

use flagship_k8s_api::DELETION_ANNOTATION;
use serde_json::{Map, Value, json};

use crate::integrations::tracking::Maker;
use crate::manifest::ParseWarning;
use crate::model::object::{GroupKind, annotations};
use crate::model::retention::DATA;
use crate::plan::object::PlannedObject;

/// Has Flux mark the data that it makes, so that it leaves that behind.
pub(crate) fn keep_data(kind: &GroupKind, body: &mut Map<String, Value>) {
    let maker = Maker::of_kind(kind);
    let Some((key, value)) = maker.and_then(Maker::keep_mark) else { return };
    let opts_out = annotations(body)
        .get(DELETION_ANNOTATION)
        .is_some_and(|word| word.trim().eq_ignore_ascii_case("delete"));
    let (list, addition) = match maker {
        // A new post-renderer has Helm upgrade a release that runs.
        Some(Maker::HelmRelease) if opts_out => return,
        Some(Maker::HelmRelease) => ("postRenderers", json!({"kustomize": {"patches": [mark(key, value)]}})),
        _ => ("patches", mark(key, value)),
    };
    let Some(spec) = body.get_mut("spec").and_then(Value::as_object_mut) else { return };
    match spec.entry(list).or_insert(Value::Null) {
        Value::Array(list) if !list.contains(&addition) => list.push(addition),
        none @ Value::Null => *none = json!([addition]),
        _ => {}
    }
}

/// A patch of kustomize, which ignores its kind and name if it has a target.
fn mark(key: &str, value: &str) -> Value {
    let patch =
        json!({"apiVersion": "v1", "kind": "Any", "metadata": {"name": "any", "annotations": {key: value}}});
    let kinds = DATA.map(|(_, kind)| kind).join("|");
    let target =
        json!({"kind": format!("({kinds})"), "annotationSelector": format!("{DELETION_ANNOTATION}!=delete")});
    json!({"patch": patch.to_string(), "target": target})
}

/// Settings with which a move does not go as people expect.
pub(crate) fn surprises(object: &PlannedObject) -> Vec<ParseWarning> {
    let is_kustomization = match Maker::of_kind(&object.id.group_kind()) {
        Some(Maker::Kustomization) => true,
        Some(Maker::HelmRelease) => false,
        _ => return Vec::new(),
    };
    let manifest = object.manifest();
    let spec = &manifest["spec"];
    let orphans = match spec["deletionPolicy"].as_str() {
        None | Some("MirrorPrune") => spec["prune"] == false,
        Some(policy) => policy == "Orphan",
    };
    let surprises = [
        (spec["suspend"] == true, "is suspended, so a new leader runs nothing for it: remove spec.suspend"),
        (
            spec["kubeConfig"].is_object(),
            "applies to another cluster, where a move neither ends its pods nor waits for them: use the MultiCluster's \
             apply.kubeConfig instead",
        ),
        (
            spec["targetNamespace"].as_str().is_some_and(|target| target != object.id.namespace),
            "runs its pods in another namespace: a move waits for them only if the daemon has the role edit there too",
        ),
        (
            orphans,
            "leaves behind what it made. A move deletes its workloads all the same, and stalls at a custom resource \
             that runs pods: set spec.deletionPolicy to Delete",
        ),
        (
            is_kustomization && spec["wait"] != true && spec["healthChecks"].is_null(),
            "is ready once it is applied, whether or not its pods run: set spec.wait to true",
        ),
    ];
    let warning = |(_, what)| {
        let message = format!("{} {what}", object.id);
        ParseWarning { place: object.place.clone(), line: object.place.line, message }
    };
    surprises.into_iter().filter(|(holds, _)| *holds).map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_can_do_without_the_post_renderer() {
        let kind = GroupKind { group: "helm.toolkit.fluxcd.io".into(), kind: "HelmRelease".into() };
        let mut body = json!({"metadata": {"annotations": {DELETION_ANNOTATION: "delete"}}, "spec": {}});
        keep_data(&kind, body.as_object_mut().unwrap());
        assert_eq!(body["spec"], json!({}));
    }

    #[test]
    fn data_is_marked_once_and_after_the_patches_of_people() {
        let kind = GroupKind { group: "kustomize.toolkit.fluxcd.io".into(), kind: "Kustomization".into() };
        let mut body = Map::from_iter([("spec".to_owned(), json!({"patches": [{"patch": "own"}]}))]);
        keep_data(&kind, &mut body);
        keep_data(&kind, &mut body);
        let ours = mark("kustomize.toolkit.fluxcd.io/prune", "disabled");
        assert_eq!(body["spec"]["patches"], json!([{"patch": "own"}, ours]));
    }
}
