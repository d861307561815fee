//! A payload, with a cluster to apply it to and leave to write.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flagship_payload::{
    Applied, ApplyError, ApplyOptions, CALL_TIMEOUT, Cluster, DeleteError, Denied, Owner, Permits, Plan,
    PlanError, Progress, Purpose, Reach, SourceText, Tracker, WritePermit,
};
use flagship_types::Term;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Pod};
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::Value;

pub(crate) struct Open {
    term: Term,
    /// How many writes are still permitted.
    pub(crate) left: AtomicUsize,
}

impl Open {
    pub(crate) fn new(term: u64) -> Self {
        Self { term: Term(term), left: AtomicUsize::new(usize::MAX) }
    }
}

#[async_trait::async_trait]
impl Permits for Open {
    async fn permit(&self, _: Purpose) -> Result<WritePermit, Denied> {
        let left = self.left.load(Ordering::SeqCst);
        if left == 0 {
            return Err(Denied::Refused("the test says so".into()));
        }
        self.left.store(left - 1, Ordering::SeqCst);
        Ok(WritePermit { term: self.term, not_after: self.now() })
    }
    fn now(&self) -> flagship_types::Instant {
        flagship_types::Instant::ZERO
    }
}

/// One payload in a namespace of its own.
pub(crate) struct Bench {
    pub(crate) client: kube::Client,
    pub(crate) cluster: Cluster,
    pub(crate) owner: Owner,
    pub(crate) tracker: Tracker,
}

pub(crate) const OPTIONS: ApplyOptions = ApplyOptions { force: false, timeout: Duration::from_secs(20) };
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

impl Bench {
    pub(crate) async fn new(client: &kube::Client, namespace: &str) -> Self {
        let client = client.clone();
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let metadata = ObjectMeta { name: Some(namespace.into()), ..Default::default() };
        let _ =
            namespaces.create(&PostParams::default(), &Namespace { metadata, ..Default::default() }).await;
        let maps: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
        maps.delete_collection(&DeleteParams::default(), &ListParams::default()).await.unwrap();
        let cluster = Cluster::new(client.clone(), CALL_TIMEOUT, Arc::new(()));
        let owner = Owner { namespace: namespace.into(), name: "newyork".into() };
        Self { client, cluster, owner, tracker: Tracker::new(Progress::default()) }
    }

    pub(crate) async fn plan(&self, yaml: &str, cross_namespace: bool) -> Result<Plan, PlanError> {
        let text = SourceText { origin: "spec.payload".into(), text: yaml.into() };
        self.cluster.plan(&[text], &self.owner, Reach { cross_namespace }).await
    }

    /// Plans, checks and applies; returns (created, updated, kept).
    pub(crate) async fn run(&self, yaml: &str, term: u64) -> (usize, usize, usize) {
        let plan = self.plan(yaml, true).await.unwrap();
        let checked = self.cluster.check(&plan, Term(term), false).await.unwrap();
        let permits = Open::new(term);
        let applied =
            self.cluster.apply(&plan, &checked, &permits, Term(term), OPTIONS, &self.tracker).await.unwrap();
        self.cluster.prune(&plan, &permits, TIMEOUT, &self.tracker).await.unwrap();
        (applied.created, applied.updated, applied.kept)
    }

    pub(crate) async fn delete_all(&self) -> Result<usize, DeleteError> {
        self.cluster.delete_all(&self.owner, &Open::new(1), TIMEOUT, &self.tracker).await
    }

    /// What an apply would do with a payload that is here, object by object, and what it did.
    pub(crate) async fn apply(&self, yaml: &str, force: bool) -> Result<Applied, ApplyError> {
        let plan = self.plan(yaml, true).await.unwrap();
        let known = self.tracker.borrow().clone();
        let checked = self.cluster.examine(&plan, Term(1), force, &known).await;
        let options = ApplyOptions { force, ..OPTIONS };
        self.cluster.apply(&plan, &checked, &Open::new(1), Term(1), options, &self.tracker).await
    }

    /// Objects of a kind in this namespace.
    pub(crate) fn objects(&self, api_version: &str, kind: &str) -> Api<DynamicObject> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        Api::namespaced_with(self.client.clone(), &self.owner.namespace, &resource)
    }

    /// Creates or changes an object of this namespace as somebody else would. Returns it.
    pub(crate) async fn write_as(&self, manager: &str, object: Value) -> DynamicObject {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let (api, name) = (
            self.objects(&text(&object["apiVersion"]), &text(&object["kind"])),
            text(&object["metadata"]["name"]),
        );
        let field_manager = Some(manager.to_owned());
        if api.get_opt(&name).await.unwrap().is_some() {
            let params = PatchParams { field_manager, ..PatchParams::default() };
            return api.patch(&name, &params, &Patch::Merge(object)).await.unwrap();
        }
        let params = PostParams { field_manager, ..PostParams::default() };
        api.create(&params, &serde_json::from_value(object).unwrap()).await.unwrap()
    }

    /// The names of the objects of a core kind that are not being deleted.
    pub(crate) async fn names(&self, kind: &str) -> Vec<String> {
        let all = self.objects("v1", kind).list(&ListParams::default()).await.unwrap().into_iter();
        let there = all.map(|one| one.metadata).filter(|one| one.deletion_timestamp.is_none());
        there.filter_map(|one| one.name).filter(|name| name != "kube-root-ca.crt").collect()
    }

    pub(crate) fn config_maps(&self) -> Api<ConfigMap> {
        Api::namespaced(self.client.clone(), &self.owner.namespace)
    }

    pub(crate) async fn pods(&self) -> usize {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &self.owner.namespace);
        pods.list(&ListParams::default()).await.unwrap().items.len()
    }
}

pub(crate) fn config_map(name: &str, value: &str) -> String {
    format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata: {{k: {value:?}}}\n")
}

/// Waits until it holds.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begin = std::time::Instant::now();
    while !holds().await {
        assert!(begin.elapsed() < TIMEOUT, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A namespaced kind of version v1 that takes any fields.
pub(crate) fn definition(group: &str, kind: &str) -> String {
    let plural = kind.to_lowercase() + "s";
    format!(
        "---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {{name: {plural}.{group}, annotations: {{api-approved.kubernetes.io: unapproved}}}}
spec:
  group: {group}
  scope: Namespaced
  names: {{kind: {kind}, plural: {plural}}}
  versions:
  - {{name: v1, served: true, storage: true, schema: {{openAPIV3Schema: {{type: object, x-kubernetes-preserve-unknown-fields: true}}}}}}
"
    )
}

/// The owner references of something that a controller creates for this object.
pub(crate) fn owned_by(owner: &DynamicObject) -> Value {
    let (types, metadata) = (owner.types.as_ref().unwrap(), &owner.metadata);
    serde_json::json!([{"apiVersion": types.api_version, "kind": types.kind, "name": metadata.name, "uid": metadata.uid, "controller": true}])
}
