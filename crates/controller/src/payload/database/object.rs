//! Requests for the database object and its pods, with the payload's permissions. They bypass the daemon's request queue,
//! because commits may hang until they are answered.

use std::fmt::Debug;
use std::time::Duration;

use flagship_database::{FIELD_MANAGER, Names, Preset, Record, Settings, Site, stored_peer};
use flagship_k8s_api::Durability;
use flagship_k8s_api::internal::{DatabaseSpec, MultiClusterStatus};
use flagship_payload::{Cluster, Permits};
use flagship_types::Purpose;
use futures::future::{join, join_all};
use http_body_util::{BodyExt as _, Limited};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::core::Request;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use crate::api::request::{CallError, Caller, Verb};

/// Limits how long a pod or webhook that hangs delays the next decision.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_ANSWER_BYTES: usize = 1024 * 1024;
const HALT_GRACE_SECONDS: u32 = 3;
/// The pods go first, or the operator would begin an orderly demotion that their deletion then breaks.
const DELETE_HEAD_START: Duration = Duration::from_secs(1);
/// The operator writes the status often during a role change.
const CONFLICT_RETRIES: usize = 3;
/// Not that of role patches, whose next apply would then conflict with it.
const FOUNDING_MANAGER: &str = "flagship-founding";

pub(crate) struct DatabaseApi {
    pub client: Client,
    pub caller: Caller,
    pub namespace: String,
}

/// Writes to an object that has just been read.
pub(super) struct Writer<'a> {
    pub api: &'a DatabaseApi,
    pub site: &'a Site,
    pub object: &'a Value,
    pub permits: &'a dyn Permits,
    pub purpose: Purpose,
    /// What a role patch stores.
    pub record: Record,
}

impl DatabaseApi {
    pub(super) async fn preset(&self, spec: &DatabaseSpec) -> Result<Preset, String> {
        let Some(name) = &spec.preset_config_map else {
            return Preset::built_in(spec.preset.as_deref().unwrap_or_default());
        };
        let api: Api<ConfigMap> = Api::namespaced(self.client.clone(), &self.namespace);
        let read = self.caller.call_within(READ_TIMEOUT, Verb::Get, api.get(name)).await;
        let data = read
            .map_err(|error| format!("cannot read the preset's ConfigMap {name}: {error}"))?
            .data
            .unwrap_or_default();
        let key = DatabaseSpec::PRESET_KEY;
        Preset::parse(data.get(key).ok_or_else(|| format!("the ConfigMap {name} has no key {key}"))?)
            .map_err(|error| format!("ConfigMap {name}: {error}"))
    }

    pub(super) async fn get(&self, site: &Site) -> Result<Value, CallError> {
        let request = self
            .requests(site)
            .get(&site.names().name, &Default::default())
            .map_err(kube::Error::BuildRequest)?;
        self.caller.call_within(READ_TIMEOUT, Verb::Get, self.client.request(request)).await
    }

    /// The status code and body of the probe's answer. A body that is not JSON is null.
    pub(super) async fn probe(&self, site: &Site, object: &Value) -> Option<(u16, Value)> {
        let request = http::Request::get(site.probe_path(&self.namespace, object)?)
            .body(kube::client::Body::empty())
            .ok()?;
        let answer = async {
            let (head, body) = self.client.send(request).await.ok()?.into_parts();
            let body = Limited::new(body, MAX_ANSWER_BYTES).collect().await.ok()?.to_bytes();
            Some((head.status.as_u16(), serde_json::from_slice(&body).unwrap_or_default()))
        };
        timeout(READ_TIMEOUT, answer).await.ok()?
    }

    /// Whether the API server and the operator's webhook would accept the opposite role.
    pub(super) async fn try_other_role(&self, site: &Site, object: &Value) -> Result<(), CallError> {
        let now = site.settings(object);
        let mut patch =
            site.role_patch(object, Settings { primary: !now.primary, token: false, ..now }, None);
        if let Some(Value::Object(metadata)) = patch.get_mut("metadata") {
            metadata.remove("resourceVersion");
        }
        self.patch(site, &PatchParams::apply(FIELD_MANAGER).force().dry_run(), &Patch::Apply(patch)).await
    }

    /// Halts a primary for a member that has no node to ask.
    pub(crate) async fn halt_unleased(
        &self,
        status: &MultiClusterStatus,
        member: &str,
        permits: &dyn Permits,
    ) -> Result<(), String> {
        // Not parsed: an invalid configuration may be the reason why there is no node.
        let set = status.configuration.as_ref().and_then(|config| config.in_sync.as_ref());
        let set = set.filter(|set| set.primary.member == member);
        let (Some(set), Some(database)) = (set, &status.database) else { return Ok(()) };
        if set.standby.is_none() && database.durability == Durability::Asynchronous {
            return Ok(());
        }
        let (preset, durability) = (self.preset(&database.spec()).await?, database.durability.into());
        let fleet = status.callsign.clone().unwrap_or_default();
        let names = Names { fleet, name: database.name.clone(), member: member.into(), peer: None };
        let object = &match self.get(&preset.site(names.clone(), durability)?).await {
            Err(error) if error.is_not_found() => return Ok(()),
            read => read.map_err(|error| error.to_string())?,
        };
        let site = &preset.site(Names { peer: stored_peer(object), ..names }, durability)?;
        let settings = site.settings(object);
        let is_adopted = site.names().peer.is_some() && site.foreign(object).is_none();
        if !is_adopted
            || !settings.primary
            || settings.halt
            || !settings.may_be_replaced(set.standby.is_some())
        {
            return Ok(());
        }
        Writer {
            api: self,
            site,
            object,
            permits,
            purpose: Purpose::Delete,
            record: site.observe(object, None).record,
        }
        .halt(Settings { halt: true, ..settings })
        .await
    }

    async fn patch(&self, site: &Site, params: &PatchParams, patch: &Patch<Value>) -> Result<(), CallError> {
        let request = self
            .requests(site)
            .patch(&site.names().name, params, patch)
            .map_err(kube::Error::BuildRequest)?;
        let sent = self.client.request_text(request);
        match params.dry_run {
            true => self.caller.call_within(READ_TIMEOUT, Verb::Patch, sent).await.map(drop),
            false => self.caller.call(Verb::Patch, sent).await.map(drop),
        }
    }

    fn requests(&self, site: &Site) -> Request {
        let of = site.object_type();
        Request::new(format!("/apis/{}/namespaces/{}/{}", of.api_version, self.namespace, of.resource))
    }
}

impl Writer<'_> {
    pub(super) async fn set_role(&self, settings: Settings, token: Option<&str>) -> Result<(), String> {
        let Self { api, site, .. } = *self;
        if site.names().peer.is_none() {
            return Err("the other member with a copy is not known yet".into());
        }
        let basis = |object: &Value| {
            let seen = site.observe(object, None);
            (seen.instance, seen.writes, seen.settings)
        };
        let (params, mut object) = (PatchParams::apply(FIELD_MANAGER).force(), self.object.clone());
        for _ in 0..=CONFLICT_RETRIES {
            self.permitted().await?;
            let patch = site.role_patch_with(&object, settings, token, self.record);
            match api.patch(site, &params, &Patch::Apply(patch)).await {
                Err(error) if error.is_conflict() => {
                    object = api.get(site).await.map_err(|error| error.to_string())?;
                }
                result => return result.map_err(|error| error.to_string()),
            }
            if basis(&object) != basis(self.object) {
                break;
            }
        }
        Err("the object was changed at the same time".into())
    }

    /// Deleting the pods works while the operator's webhook is down, and the patch keeps new ones from starting.
    pub(super) async fn halt(&self, settings: Settings) -> Result<(), String> {
        let mut delete = Box::pin(self.delete::<Pod>(
            self.site.pod_selector(),
            DeleteParams::default().grace_period(HALT_GRACE_SECONDS),
        ));
        let patch = async {
            if self.site.settings(self.object) == settings {
                Ok(())
            } else {
                self.set_role(settings, None).await
            }
        };
        let (deleted, patched) = match timeout(DELETE_HEAD_START, &mut delete).await {
            Ok(deleted) => (deleted, patch.await),
            Err(_) => join(delete, patch).await,
        };
        deleted.and(patched)
    }

    pub(super) async fn found(&self) -> Result<(), String> {
        match (self.site.founding_patch(self.object), self.site.waiting_jobs()) {
            (Some(patch), _) => self.merge(patch).await,
            // The next Job must not start while this one's pod has the volume.
            (None, Some(jobs)) => self.delete::<Job>(jobs, DeleteParams::foreground()).await,
            (None, None) => Ok(()),
        }
    }

    pub(super) async fn merge(&self, patch: Value) -> Result<(), String> {
        let params = PatchParams { field_manager: Some(FOUNDING_MANAGER.into()), ..PatchParams::default() };
        self.permitted().await?;
        self.api.patch(self.site, &params, &Patch::Merge(patch)).await.map_err(|error| error.to_string())
    }

    async fn delete<K>(&self, selector: String, params: DeleteParams) -> Result<(), String>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
    {
        let DatabaseApi { client, caller, namespace } = self.api;
        let api: &Api<K> = &Api::namespaced(client.clone(), namespace);
        let list = caller.call(Verb::Get, api.list_metadata(&ListParams::default().labels(&selector))).await;
        let grace = i64::from(params.grace_period_seconds.unwrap_or_default());
        let mut deletes = Vec::new();
        for one in list.map_err(|error| error.to_string())? {
            if one.metadata.deletion_grace_period_seconds.is_some_and(|given| given <= grace) {
                continue;
            }
            let (name, params) = (
                one.name_any(),
                params.clone().preconditions(Preconditions { uid: one.uid(), resource_version: None }),
            );
            deletes.push(async move {
                self.permitted().await?;
                match caller.call(Verb::Delete, api.delete(&name, &params)).await {
                    Err(error) if !error.is_not_found() && !error.is_conflict() => Err(error.to_string()),
                    _ => Ok(()),
                }
            });
        }
        join_all(deletes).await.into_iter().collect()
    }

    pub(super) async fn permitted(&self) -> Result<(), String> {
        Cluster::permitted(self.permits, self.purpose, None)
            .await
            .map(drop)
            .map_err(|denied| denied.to_string())
    }
}
