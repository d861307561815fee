//! Watches what decides whether a delete is accepted: webhooks, admission policies and RBAC (E135).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::{BoxStream, select_all};
use kube::api::DynamicObject;
use kube::core::{ApiResource, GroupVersionKind, PartialObjectMeta};
use kube::runtime::watcher::{Config, Error, Event};
use kube::{Api, ResourceExt};
use tracing::warn;

use crate::api::watches::{refusal_code, watch_objects};
use crate::daemon::context::Context;
use crate::daemon::webhooks::Webhook;

const ADMISSION: &str = "admissionregistration.k8s.io";
const RBAC: &str = "rbac.authorization.k8s.io";
/// Of these the webhooks are read.
const CONFIGURATIONS: [&str; 2] = ["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"];
/// Of these only the metadata, to see that they change.
const RULES: [(&str, &str); 6] = [
    (ADMISSION, "ValidatingAdmissionPolicy"),
    (ADMISSION, "ValidatingAdmissionPolicyBinding"),
    (RBAC, "ClusterRole"),
    (RBAC, "ClusterRoleBinding"),
    (RBAC, "Role"),
    (RBAC, "RoleBinding"),
];

type Events = BoxStream<'static, (&'static str, Result<Event<DynamicObject>, Error>)>;

/// Keeps the stop schedule informed for as long as this is polled.
pub(crate) async fn follow(context: Arc<Context>) {
    context.stop_schedule.needed().await;
    let configurations = CONFIGURATIONS.map(|kind| configurations(&context, kind));
    let mut events = select_all(configurations.into_iter().chain(RULES.map(|kind| changes(&context, kind))));
    let mut webhooks: BTreeMap<(&str, String), Vec<Webhook>> = BTreeMap::new();
    let (mut known, mut has_warned) = (BTreeSet::new(), false);
    while let Some((kind, event)) = events.next().await {
        match event {
            Ok(Event::Init) => {
                known.remove(kind);
                webhooks.retain(|(of, _), _| *of != kind);
            }
            Ok(Event::InitApply(object)) => keep(&mut webhooks, kind, &object),
            Ok(Event::InitDone) => drop(known.insert(kind)),
            Ok(Event::Apply(object)) => {
                keep(&mut webhooks, kind, &object);
                context.stop_schedule.changed(object.namespace());
            }
            Ok(Event::Delete(object)) => {
                webhooks.remove(&(kind, object.name_any()));
                context.stop_schedule.changed(object.namespace());
            }
            Err(error) => match refusal_code(&error) {
                // Admission policies are served since Kubernetes 1.30.
                Some(404) => drop(known.insert(kind)),
                Some(403) => {
                    known.remove(kind);
                    if !std::mem::replace(&mut has_warned, true) {
                        warn!(%error, "missing RBAC permission to watch webhooks, admission policies and \
                            roles. Changes to them can block stopping the payload, so each member in \
                            Quorum mode polls every 10 s instead. Apply the current deploy/rbac.yaml");
                    }
                }
                // The watch resumes where it was, or lists again.
                _ => {}
            },
        }
        let is_complete = known.len() == CONFIGURATIONS.len() + RULES.len();
        context
            .stop_schedule
            .set_webhooks(is_complete.then(|| webhooks.values().flatten().cloned().collect()));
    }
}

fn keep(
    all: &mut BTreeMap<(&'static str, String), Vec<Webhook>>,
    kind: &'static str,
    object: &DynamicObject,
) {
    if !CONFIGURATIONS.contains(&kind) {
        return;
    }
    let mut webhooks: Vec<Webhook> =
        serde_json::from_value(object.data["webhooks"].clone()).unwrap_or_default();
    webhooks.retain(Webhook::sees_deletes);
    for webhook in &mut webhooks {
        webhook.name = format!("{kind}/{}/{}", object.name_any(), webhook.name);
    }
    all.insert((kind, object.name_any()), webhooks);
}

fn resource(group: &str, kind: &str) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind))
}

fn configurations(context: &Context, kind: &'static str) -> Events {
    let api = Api::all_with(context.client.clone(), &resource(ADMISSION, kind));
    watch_objects(api, Config::default(), &context.relist).map(move |event| (kind, event)).boxed()
}

fn changes(context: &Context, (group, kind): (&str, &'static str)) -> Events {
    let api: Api<PartialObjectMeta<DynamicObject>> =
        Api::all_with(context.client.clone(), &resource(group, kind));
    let whole = |partial: PartialObjectMeta<DynamicObject>| DynamicObject {
        types: None,
        metadata: partial.metadata,
        data: serde_json::Value::Null,
    };
    let widen = move |event| match event {
        Event::Init => Event::Init,
        Event::InitApply(object) => Event::InitApply(whole(object)),
        Event::InitDone => Event::InitDone,
        Event::Apply(object) => Event::Apply(whole(object)),
        Event::Delete(object) => Event::Delete(whole(object)),
    };
    watch_objects(api, Config::default(), &context.relist).map(move |event| (kind, event.map(widen))).boxed()
}
