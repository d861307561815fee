//! The kinds of a cluster that is not asked: those that Kubernetes itself serves, and what manifests say of others.

use std::any::TypeId;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use flagship_k8s_api::internal::MultiCluster;
use k8s_openapi::{NamespaceResourceScope, Resource};
use kube::core::{ApiResource, GroupVersionKind};

use crate::model::catalog::{Catalog, Kind};
use crate::model::object::{GroupKind, Manifest};

/// Adds kinds of one API version. Plural and scope come from the types.
macro_rules! add {
    ($kinds:ident, $version:path: $($kind:ident)+) => {{
        use $version as version;
        $kinds.extend([$(kind::<version::$kind>()),+]);
    }};
}

impl Catalog {
    /// All kinds that Kubernetes itself serves, in all their versions, the preferred version of each first.
    pub fn builtin() -> Self {
        let mut catalog = Self::default();
        kinds().into_iter().for_each(|kind| catalog.add(kind));
        catalog
    }

    /// The kinds with which a payload can be planned although no cluster is asked: those of Kubernetes itself, of flagship,
    /// and those that manifests `beside` the payload define. What nobody knows is taken for a custom resource that lives
    /// in a namespace; those kinds come along, since the cluster has to serve them.
    pub fn without_cluster(payload: &[Manifest], beside: &[Manifest]) -> (Self, Vec<Kind>) {
        let mut catalog = Self::builtin();
        catalog.add(Kind { resource: ApiResource::erase::<MultiCluster>(&()), namespaced: true });
        beside.iter().for_each(|manifest| drop(catalog.learn(manifest)));
        // Planning adds these by itself; here they only keep a version that they do not have from being taken for unknown.
        let mut own_kinds = Self::default();
        let made: BTreeSet<GroupKind> =
            payload.iter().flat_map(|manifest| own_kinds.learn(manifest)).collect();
        let is_known = |wanted: &GroupKind| made.contains(wanted) || catalog.preferred(wanted).is_some();
        let mut assumed: Vec<Kind> = Vec::new();
        for manifest in payload {
            let wanted = GroupKind { group: manifest.group.clone(), kind: manifest.kind.clone() };
            if !is_builtin_group(&wanted.group) && !is_known(&wanted) {
                let named = GroupVersionKind::gvk(&wanted.group, &manifest.version, &wanted.kind);
                let kind = Kind { resource: ApiResource::from_gvk(&named), namespaced: true };
                if !assumed.contains(&kind) {
                    assumed.push(kind);
                }
            }
        }
        assumed.iter().cloned().for_each(|kind| catalog.add(kind));
        (catalog, assumed)
    }
}

/// Whether Kubernetes itself serves this group. A CRD's group must have a dot, which covers groups that were removed.
pub(crate) fn is_builtin_group(group: &str) -> bool {
    static GROUPS: LazyLock<BTreeSet<String>> =
        LazyLock::new(|| kinds().into_iter().map(|kind| kind.resource.group).collect());
    !group.contains('.') || GROUPS.contains(group)
}

/// There is no way to list the types: `tests/payload_verbs.rs` holds this against what a real API server serves.
fn kinds() -> Vec<Kind> {
    use k8s_openapi::{api, apiextensions_apiserver as extensions, kube_aggregator as aggregator};
    let mut all = Vec::new();
    add!(all, api::core::v1: Binding ComponentStatus ConfigMap Endpoints Event LimitRange Namespace Node);
    add!(all, api::core::v1: PersistentVolume PersistentVolumeClaim Pod PodTemplate ReplicationController);
    add!(all, api::core::v1: ResourceQuota Secret Service ServiceAccount);
    add!(all, api::apps::v1: ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet);
    add!(all, api::batch::v1: CronJob Job);
    add!(all, api::autoscaling::v2: HorizontalPodAutoscaler);
    add!(all, api::autoscaling::v1: HorizontalPodAutoscaler);
    add!(all, api::networking::v1: IPAddress Ingress IngressClass NetworkPolicy ServiceCIDR);
    add!(all, api::discovery::v1: EndpointSlice);
    add!(all, api::policy::v1: PodDisruptionBudget);
    add!(all, api::rbac::v1: ClusterRole ClusterRoleBinding Role RoleBinding);
    add!(all, api::storage::v1: CSIDriver CSINode CSIStorageCapacity StorageClass VolumeAttachment);
    add!(all, api::storage::v1: VolumeAttributesClass);
    add!(all, api::storagemigration::v1: StorageVersionMigration);
    add!(all, api::storagemigration::v1beta1: StorageVersionMigration);
    add!(all, api::scheduling::v1: PriorityClass);
    add!(all, api::scheduling::v1beta1: PodGroup Workload);
    add!(all, api::scheduling::v1alpha3: CompositePodGroup PodGroup Workload);
    add!(all, api::node::v1: RuntimeClass);
    add!(all, api::resource::v1: DeviceClass DeviceTaintRule ResourceClaim ResourceClaimTemplate ResourceSlice);
    add!(all, api::resource::v1beta2: DeviceClass DeviceTaintRule ResourceClaim ResourceClaimTemplate);
    add!(all, api::resource::v1beta2: ResourceSlice);
    add!(all, api::resource::v1beta1: DeviceClass ResourceClaim ResourceClaimTemplate ResourceSlice);
    add!(all, api::resource::v1alpha3: DeviceTaintRule ResourcePoolStatusRequest);
    add!(all, api::coordination::v1: Lease);
    add!(all, api::coordination::v1beta1: LeaseCandidate);
    add!(all, api::coordination::v1alpha2: LeaseCandidate);
    add!(all, api::events::v1: Event);
    add!(all, api::lifecycle::v1alpha1: Eviction EvictionRequest);
    add!(all, api::certificates::v1: CertificateSigningRequest ClusterTrustBundle PodCertificateRequest);
    add!(all, api::certificates::v1beta1: ClusterTrustBundle PodCertificateRequest);
    add!(all, api::authentication::v1: SelfSubjectReview TokenReview);
    add!(all, api::authorization::v1: LocalSubjectAccessReview SelfSubjectAccessReview);
    add!(all, api::authorization::v1: SelfSubjectRulesReview SubjectAccessReview);
    add!(all, api::flowcontrol::v1: FlowSchema PriorityLevelConfiguration);
    add!(all, api::apiserverinternal::v1alpha1: StorageVersion);
    add!(all, api::admissionregistration::v1: MutatingAdmissionPolicy MutatingAdmissionPolicyBinding);
    add!(all, api::admissionregistration::v1: MutatingWebhookConfiguration ValidatingAdmissionPolicy);
    add!(all, api::admissionregistration::v1: ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration);
    add!(all, api::admissionregistration::v1beta1: MutatingAdmissionPolicy MutatingAdmissionPolicyBinding);
    add!(all, api::admissionregistration::v1alpha1: MutatingAdmissionPolicy MutatingAdmissionPolicyBinding);
    add!(all, extensions::pkg::apis::apiextensions::v1: CustomResourceDefinition);
    add!(all, aggregator::pkg::apis::apiregistration::v1: APIService);
    all
}

fn kind<T: Resource>() -> Kind
where
    T::Scope: 'static,
{
    let resource = ApiResource {
        group: T::GROUP.into(),
        version: T::VERSION.into(),
        api_version: T::API_VERSION.into(),
        kind: T::KIND.into(),
        plural: T::URL_PATH_SEGMENT.into(),
    };
    Kind { resource, namespaced: TypeId::of::<T::Scope>() == TypeId::of::<NamespaceResourceScope>() }
}

#[cfg(test)]
#[path = "builtin_tests.rs"]
mod tests;
