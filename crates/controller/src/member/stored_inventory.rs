//! The inventory of a member that must act even if the search by label fails (E18).

use std::time::Duration;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_payload::Inventory;
use flagship_types::Term;
use tracing::warn;

use crate::api::memory;
use crate::member::session::Session;
use crate::payload::discovery;

/// How long a former leader searches: nobody renews its lease meanwhile.
const LEADER_SEARCH: Duration = Duration::from_secs(1);

impl Session {
    /// The stored inventory plus whatever can be listed, and the term of a payload that may run here.
    pub(crate) async fn best_known_inventory(
        &self,
        status: &MultiClusterStatus,
    ) -> (Inventory, Option<Term>) {
        let stored = Inventory::from_status(&status.inventory);
        let held = memory::held(status);
        let assumed = (!stored.is_empty()).then_some(held.unwrap_or(Term::NONE));
        let limit = if held.is_some() && !stored.is_empty() { LEADER_SEARCH } else { Duration::MAX };
        let (object, owner) = (self.object.borrow().clone(), self.identity.owner());
        let cluster = self.payload_cluster();
        let search = Box::pin(discovery::search(&self.context, &cluster, &object, &owner, &stored));
        let Ok((found, error)) = tokio::time::timeout(limit, search).await else {
            warn!("listing the payload's objects is slow; using the list saved in status.inventory instead");
            return (stored, assumed);
        };
        let (inventory, term) = discovery::merge(status, found.leftovers, found.term);
        let Some(error) = error else { return (inventory, term) };
        warn!(%error, "cannot list all of the payload's objects; continuing with those that were found \
            and those saved in status.inventory");
        (inventory, term.or(assumed))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::{KeptStatus, refusal, slow_api_server};
    use crate::member::prepare::{Prepared, Ready};
    use crate::member::serve::tests::{Bench, bench_over, object};

    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    const SECRETS: &str = "/api/v1/namespaces/default/secrets";

    /// The payload is a ConfigMap and once had a Secret. One path fails with this code, or hangs with 0.
    async fn prepare(
        status: Value,
        (failing, code): (&'static str, u16),
        cross_namespace: bool,
    ) -> Option<Box<Ready>> {
        let mut member = json!(*object(9990, 1));
        member["metadata"]["annotations"] = json!({"applyset.kubernetes.io/contains-group-kinds": "Secret"});
        member["status"] = status;
        let (watched, kept) = (serde_json::from_value(member.clone()).unwrap(), KeptStatus::default());
        let client = slow_api_server(move |request, body| {
            let kinds = |group: &str| {
                let kinds = ["ConfigMap", "Secret"].map(|kind| {
                    json!({"resource": kind.to_lowercase() + "s",
                    "scope": "Namespaced", "responseKind": {"kind": kind}})
                });
                json!({"items": [{"metadata": {"name": group}, "versions": [{"version": "v1", "resources": kinds}]}]})
            };
            let map = json!({"name": "one", "namespace": "default", "uid": "u",
                "labels": {"kube-vip.io/multicluster": "default.newyork"},
                "managedFields": [{"manager": "flagship", "operation": "Apply"}]});
            let answer = match request.uri.path() {
                path if path == failing => refusal(code, "Refused"),
                "/api" => (200, kinds("")),
                "/apis" => (200, kinds("apps")),
                MAPS => (200, json!({"metadata": {}, "items": [{"metadata": map}]})),
                path if path.contains("/multiclusters/") => (200, kept.answer(member.clone(), &body)),
                _ => (200, json!({"metadata": {}, "items": []})),
            };
            async move { if answer.0 == 0 { std::future::pending().await } else { answer } }
        });
        let Bench { mut session, object, .. } = bench_over(client);
        object.send_replace(Arc::new(watched));
        Arc::get_mut(&mut session.context).unwrap().options.allow_cross_namespace = cross_namespace;
        let Prepared::Ready(ready) = session.prepare().await else { return None };
        Some(ready)
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_joins_promptly_whatever_list_fails() {
        let entry = json!({"group": "", "version": "v1", "kind": "ConfigMap", "namespace": "default", "name": "one",
            "uid": "u", "generation": 0, "state": "Ready"});
        let configuration =
            flagship_k8s_api::ConfigurationStatus::from(&flagship_types::FleetConfig::default());
        let status = json!({"term": 7, "heldTerm": 7, "inventory": [entry], "configuration": configuration});
        for path in [SECRETS, MAPS, "/apis"] {
            for code in [403, 404, 429, 503, 0] {
                let began = tokio::time::Instant::now();
                let ready = prepare(status.clone(), (path, code), false).await.expect(path);
                assert!(ready.inventory.len() == 1 && ready.found.is_some(), "{path} {code}");
                assert!(began.elapsed() <= LEADER_SEARCH);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_without_a_record_must_see_the_kinds_of_its_payload() {
        assert!(prepare(json!({}), (MAPS, 403), false).await.is_none());
        assert_eq!(prepare(json!({}), (SECRETS, 403), false).await.unwrap().inventory.len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn the_cross_namespace_flag_needs_no_cluster_wide_list() {
        assert_eq!(prepare(json!({}), ("/api/v1/configmaps", 403), true).await.unwrap().inventory.len(), 1);
    }
}
