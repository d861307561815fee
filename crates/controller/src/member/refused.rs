//! An object whose callsign belongs to another namespace or object: it says so, and takes no part in that fleet.

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{FIELD_MANAGER, REFUSED_CALLSIGN_ANNOTATION};
use flagship_types::Callsign;
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tracing::warn;

use crate::api::request::Verb;
use crate::api::status_writer::WriteError;
use crate::api::{finalizer, memory};
use crate::conditions::view::Stall;
use crate::daemon::callsigns::{Refusal, has_foreign_status, is_annotated};
use crate::member::session::Session;

/// For so long a new object may be the first half of a move, as GitOps tools create before they prune. After that it is
/// a forgotten copy, which must not take over when the original is recreated or leaves this cluster.
const MOVE_WINDOW: SignedDuration = SignedDuration::from_mins(10);

impl Session {
    /// Whether the object may not use this callsign. If so, the status says why.
    pub(crate) async fn is_refused(
        &mut self,
        object: &MultiCluster,
        callsign: &Callsign,
    ) -> Result<bool, WriteError> {
        let Some(refusal) = self.context.callsigns.refusal(object, callsign.as_str()).await else {
            return Ok(false);
        };
        if has_foreign_status(object) {
            self.drop_copied_status().await?;
        }
        let is_annotated = is_annotated(object, callsign.as_str());
        let is_forgotten =
            object.creation_timestamp().is_some_and(|at| Timestamp::now().duration_since(at.0) > MOVE_WINDOW);
        if matches!(refusal, Refusal::Taken { is_settled: true, .. })
            && is_forgotten
            && !is_annotated
            && !finalizer::is_deleting(object)
        {
            self.annotate(object, callsign).await;
        }
        let message = self.explain(&refusal, callsign, is_annotated);
        self.stalled(object, Stall { reason: "CallsignTaken".into(), message });
        Ok(true)
    }

    /// The record and the inventory are the original's. A self-stop or a removal would act on them.
    async fn drop_copied_status(&mut self) -> Result<(), WriteError> {
        let (status, uid) = (self.open_status().await?, self.identity.uid.clone());
        self.history.kept.inventory.clear();
        status.record(Vec::new()).await?;
        status
            .change(move |status| {
                memory::forget(status);
                status.members.clear();
                status.conditions.clear();
                status.object_uid = Some(uid.clone());
            })
            .await
    }

    async fn annotate(&self, object: &MultiCluster, callsign: &Callsign) {
        let annotations = json!({ REFUSED_CALLSIGN_ANNOTATION: callsign.as_str() });
        let metadata = json!({ "resourceVersion": object.resource_version(), "annotations": annotations });
        let patch = Patch::Merge(json!({ "metadata": metadata }));
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..Default::default() };
        let write = self.api.patch_metadata(&self.identity.name, &params, &patch);
        if let Err(error) = self.caller.call(Verb::Patch, write).await {
            warn!(%error, "cannot write the annotation {REFUSED_CALLSIGN_ANNOTATION}; retrying");
        }
    }

    fn explain(&self, refusal: &Refusal, callsign: &Callsign, is_annotated: bool) -> String {
        let holder = if callsign.is_scoped() { "object" } else { "namespace" };
        let (cause, condition) = match refusal {
            Refusal::Taken { namespace, name, .. } => (
                format!("callsign {callsign} is already used by the MultiCluster {namespace}/{name}"),
                "delete that MultiCluster (which stops its payload in this cluster)",
            ),
            Refusal::Annotated => (
                format!(
                    "this MultiCluster is still marked as a duplicate (another {holder} used callsign \
                    {callsign} earlier)"
                ),
                "make sure that nothing else still uses the callsign",
            ),
        };
        let release = match is_annotated {
            true => format!(
                ", then: kubectl annotate multicluster {} --namespace {} {REFUSED_CALLSIGN_ANNOTATION}-",
                self.identity.name, self.identity.namespace
            ),
            false => String::new(),
        };
        format!(
            "{cause}, so this MultiCluster does not join the fleet. A different application needs its own \
             spec.callsign. To use the callsign in this {holder} instead, {condition}{release}"
        )
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use kube::runtime::watcher::Event;
    use serde_json::Value;

    use super::*;
    use crate::daemon::callsigns::tests::{member, serving};
    use crate::fixtures::{KeptStatus, api_server, no_kinds};
    use crate::member::prepare::Prepared;
    use crate::member::serve::tests::{Bench, bench_over, object};

    /// The object of the bench, created so many minutes ago, beside the holder of its callsign. Returns the patches of
    /// its metadata too.
    fn copy(minutes: i64, status: Value, holder: MultiCluster) -> (Bench, Arc<Mutex<Vec<Value>>>) {
        let mut copy = (*object(9990, 1)).clone();
        copy.metadata.creation_timestamp = Some(Time(Timestamp::now() - SignedDuration::from_mins(minutes)));
        copy.status = serde_json::from_value(status).unwrap();
        let (stored, kept, patches) =
            (json!(copy), KeptStatus::default(), Arc::<Mutex<Vec<Value>>>::default());
        let seen = Arc::clone(&patches);
        let bench = bench_over(api_server(move |method, path, body| match path {
            "/api" | "/apis" => no_kinds(path),
            _ if path.contains("/multiclusters/") => {
                if method == "PATCH" && !path.ends_with("/status") {
                    seen.lock().unwrap().push(body["metadata"].clone());
                }
                (200, kept.answer(stored.clone(), &body))
            }
            _ => (200, json!({"metadata": {}, "items": []})),
        }));
        bench.object.send_replace(Arc::new(copy));
        bench.session.context.callsigns.observe(&Event::Apply(holder));
        (bench, patches)
    }

    fn holder() -> MultiCluster {
        member("shop", 1, &serving("shop"))
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_object_waits_for_the_holder_and_then_takes_its_place() {
        let (Bench { mut session, object: _object, .. }, patches) = copy(1, json!({}), holder());
        assert!(matches!(session.prepare().await, Prepared::Wait(_)));
        let stall = session.stall.clone().unwrap();
        assert!(stall.reason == "CallsignTaken" && stall.message.contains("shop/newyork"), "{stall:?}");
        session.context.callsigns.observe(&Event::Delete(holder()));
        assert!(matches!(session.prepare().await, Prepared::Ready(_)));
        assert!(patches.lock().unwrap().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_forgotten_copy_is_annotated_unless_the_holder_is_leaving() {
        let mut leaving = holder();
        leaving.metadata.deletion_timestamp = Some(Time(Timestamp::now()));
        for (holder, annotated) in
            [(holder(), true), (leaving, false), (member("shop", 1, &json!({})), false)]
        {
            let (Bench { mut session, object: _object, .. }, patches) = copy(11, json!({}), holder);
            assert!(matches!(session.prepare().await, Prepared::Wait(_)));
            let is_it = |patch: &Value| patch["annotations"][REFUSED_CALLSIGN_ANNOTATION] == "federation";
            assert_eq!(patches.lock().unwrap().iter().any(is_it), annotated);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_does_not_act_on_the_status_that_it_came_with() {
        let mut status = serving("shop");
        status["heldTerm"] = json!(7);
        status["inventory"] =
            json!([{"version": "v1", "kind": "Pod", "namespace": "shop", "name": "web", "state": "Ready"}]);
        let (Bench { mut session, object: _object, .. }, _) = copy(1, status, holder());
        assert!(matches!(session.prepare().await, Prepared::Wait(_)));
        tokio::time::sleep(Duration::from_secs(1)).await;
        let stored = session.stored().await.unwrap();
        assert_eq!((stored.callsign, stored.held_term, stored.inventory.len()), (None, None, 0));
    }
}
