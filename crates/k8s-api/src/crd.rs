//! The CustomResourceDefinition, generated from the types.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, ValidationRule,
};
use kube::CustomResourceExt as _;

use crate::internal::{MultiCluster, MultiClusterStatus};

/// A new callsign together with a new payload is another application under the same name. Refusing the write keeps the
/// first one's spec, which no daemon could restore. An object that has never seen a leader has nothing to lose.
const SAME_APPLICATION: &str = "!has(self.spec) || !has(oldSelf.spec) || !has(oldSelf.status) || \
    !has(oldSelf.status.callsign) || !has(oldSelf.status.term) || oldSelf.status.term == 0 || \
    (has(self.spec.callsign) ? self.spec.callsign : '') in \
    [oldSelf.status.callsign, has(oldSelf.spec.callsign) ? oldSelf.spec.callsign : ''] || \
    ((has(self.spec.payload) ? self.spec.payload : '') == (has(oldSelf.spec.payload) ? oldSelf.spec.payload : '') && \
    (has(self.spec.payloadFrom) ? has(oldSelf.spec.payloadFrom) && self.spec.payloadFrom == oldSelf.spec.payloadFrom : \
    !has(oldSelf.spec.payloadFrom)))";
const ANOTHER_APPLICATION: &str = "spec.callsign and the payload cannot be changed in the same update, \
    because that would replace the application that this MultiCluster runs. Give a second application its \
    own name or namespace. To replace this one, make the two changes separately, or delete the \
    MultiCluster first";

/// The CRD of MultiClusters.
pub fn crd() -> CustomResourceDefinition {
    let mut crd = MultiCluster::crd();
    let schemas = crd
        .spec
        .versions
        .iter_mut()
        .filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
    for schema in schemas {
        schema.x_kubernetes_validations.get_or_insert_default().push(ValidationRule {
            rule: SAME_APPLICATION.into(),
            message: Some(ANOTHER_APPLICATION.into()),
            ..Default::default()
        });
        if let Some(status) = schema.properties.as_mut().and_then(|fields| fields.get_mut("status")) {
            status.default = Some(JSON(serde_json::json!(MultiClusterStatus::unobserved())));
        }
    }
    crd
}

/// The CRD as YAML, as it stands in `deploy/crds/multiclusters.yaml`.
pub fn crd_yaml() -> Result<String, serde_saphyr::ser_error::Error> {
    let body = serde_saphyr::to_string(&crd())?;
    Ok(format!("# Generated from crates/k8s-api by `flagship crd`. Do not edit.\n{body}"))
}
