//! The finalizer, which keeps an object until its payload is gone.

use flagship_k8s_api::FINALIZER;
use flagship_k8s_api::internal::MultiCluster;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};

use crate::api::request::{CallError, Caller, Verb};

/// That of the proof of concept, whose objects are served as they are. Nobody else is left to take it off.
const PREDECESSOR: &str = "kube-vip.io/finalizer";

/// Conflicts in a row that one change survives.
const MAX_CONFLICTS: u32 = 5;

/// Whether our finalizer is on the object.
pub(crate) fn is_set(object: &MultiCluster) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

/// Whether the object is being deleted.
pub(crate) fn is_deleting(object: &MultiCluster) -> bool {
    object.metadata.deletion_timestamp.is_some()
}

/// Whether a finalizer is ours to take off.
fn is_ours(finalizer: &str) -> bool {
    [FINALIZER, PREDECESSOR].contains(&finalizer)
}

/// Whether the object is being deleted, and nothing that is left to do for that is ours.
pub(crate) fn is_let_go(object: &MultiCluster) -> bool {
    is_deleting(object) && !object.finalizers().iter().any(|finalizer| is_ours(finalizer))
}

/// Puts the finalizer on the object, unless it is there or the object is being deleted.
pub(crate) async fn add(
    api: &Api<MultiCluster>,
    caller: &Caller,
    object: &MultiCluster,
) -> Result<(), CallError> {
    change(api, caller, object, |object| {
        let wanted = !is_set(object) && !is_deleting(object);
        wanted.then(|| object.finalizers().iter().cloned().chain([FINALIZER.to_owned()]).collect())
    })
    .await
}

/// Takes the finalizer off, and that of the proof of concept. Success also if the object is gone already.
pub(crate) async fn remove(
    api: &Api<MultiCluster>,
    caller: &Caller,
    object: &MultiCluster,
) -> Result<(), CallError> {
    let removed = change(api, caller, object, |object| {
        let (ours, others): (Vec<_>, _) = object.finalizers().iter().cloned().partition(|f| is_ours(f));
        (!ours.is_empty()).then_some(others)
    })
    .await;
    match removed {
        Err(error) if error.is_not_found() => Ok(()),
        result => result,
    }
}

/// Replaces the list of finalizers by what `next` makes of it, guarded by the object's version and uid.
async fn change(
    api: &Api<MultiCluster>,
    caller: &Caller,
    object: &MultiCluster,
    next: impl Fn(&MultiCluster) -> Option<Vec<String>>,
) -> Result<(), CallError> {
    let (name, uid) = (object.name_any(), object.uid());
    let mut object = object.clone();
    for attempt in 0.. {
        let Some(finalizers) = next(&object) else { return Ok(()) };
        let patch = serde_json::json!({
            "metadata": { "resourceVersion": object.resource_version(), "finalizers": finalizers }
        });
        let params = PatchParams::default();
        let Err(error) =
            caller.call(Verb::Patch, api.patch_metadata(&name, &params, &Patch::Merge(&patch))).await
        else {
            return Ok(());
        };
        if !error.is_conflict() || attempt >= MAX_CONFLICTS {
            return Err(error);
        }
        object = caller.call(Verb::Get, async { api.get(&name).await }).await?;
        if object.uid() != uid {
            // Another object of the same name is none of ours.
            return Ok(());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use serde_json::{Value, json};

    use super::*;
    use crate::daemon::ports::NoObserver;
    use crate::fixtures::{api_server, refusal};

    fn object(version: &str, finalizers: &[&str]) -> Value {
        json!({
            "apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster",
            "metadata": {"name": "newyork", "uid": "u", "resourceVersion": version, "finalizers": finalizers},
            "spec": {"port": 9990},
        })
    }

    #[tokio::test]
    async fn other_finalizers_survive_a_conflict() {
        let written = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&written);
        let client = api_server(move |method, _, body| match method {
            "PATCH" if body["metadata"]["resourceVersion"] != "2" => refusal(409, "Conflict"),
            "PATCH" => {
                seen.lock().unwrap().push(body["metadata"]["finalizers"].clone());
                (200, object("3", &[]))
            }
            _ => (200, object("2", &["example.com/other"])),
        });
        let (api, caller) = (Api::namespaced(client, "default"), Caller::new(Arc::new(NoObserver)));
        let stale: MultiCluster = serde_json::from_value(object("1", &[])).unwrap();
        add(&api, &caller, &stale).await.unwrap();
        assert_eq!(*written.lock().unwrap(), [json!(["example.com/other", FINALIZER])]);
    }

    #[tokio::test]
    async fn the_finalizer_of_the_proof_of_concept_goes_with_ours() {
        for ours in [&[FINALIZER, "kube-vip.io/finalizer"][..], &["kube-vip.io/finalizer"]] {
            let written = Arc::new(Mutex::new(Vec::new()));
            let seen = Arc::clone(&written);
            let client = api_server(move |_, _, body| {
                seen.lock().unwrap().push(body["metadata"]["finalizers"].clone());
                (200, object("2", &[]))
            });
            let (api, caller) = (Api::namespaced(client, "default"), Caller::new(Arc::new(NoObserver)));
            let finalizers = [ours, &["example.com/other"]].concat();
            let object: MultiCluster = serde_json::from_value(object("1", &finalizers)).unwrap();
            remove(&api, &caller, &object).await.unwrap();
            assert_eq!(*written.lock().unwrap(), [json!(["example.com/other"])]);
        }
    }

    #[test]
    fn an_object_is_let_go_when_only_others_hold_it() {
        let let_go = |finalizers: &[&str], deleted: bool| {
            let mut object = object("1", finalizers);
            if deleted {
                object["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
            }
            is_let_go(&serde_json::from_value(object).unwrap())
        };
        assert!(let_go(&["example.com/other"], true) && let_go(&[], true));
        assert!(!let_go(&["example.com/other"], false), "nobody deletes it");
        assert!(!let_go(&["example.com/other", FINALIZER], true));
        assert!(!let_go(&["kube-vip.io/finalizer"], true), "nobody else would take it off");
    }

    #[tokio::test]
    async fn an_object_that_is_gone_needs_no_finalizer_off() {
        let client = api_server(|_, _, _| refusal(404, "NotFound"));
        let (api, caller) = (Api::namespaced(client, "default"), Caller::new(Arc::new(NoObserver)));
        let object: MultiCluster = serde_json::from_value(object("1", &[FINALIZER])).unwrap();
        remove(&api, &caller, &object).await.unwrap();
    }
}
