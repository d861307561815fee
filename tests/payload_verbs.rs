//! `flagship payload diff` and `lint` against a real API server, and the kinds with which the other verbs do without one.

#![allow(clippy::unwrap_used, reason = "a test; clippy exempts only its test functions")]

#[path = "payload_verbs/lint.rs"]
mod lint;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser as _;
use flagship_cli::{Cli, Dispatched, Exit, dispatch_captured};
use flagship_k8s_api::internal::MultiCluster;
use flagship_payload::{
    ApplyOptions, CALL_TIMEOUT, Catalog, Cluster, Denied, Kind, Owner, Permits, Progress, Purpose, Reach,
    SourceText, Tracker, WritePermit,
};
use flagship_types::Term;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{Api, ObjectMeta, Patch, PatchParams, PostParams};
use kube::discovery::{Discovery, Scope};
use serde_json::json;

#[test]
fn payload_verbs_on_a_real_control_plane() {
    clusters::isolate::test("payload_verbs_on_a_real_control_plane", || async {
        let scratch = clusters::scratch::Scratch::create()?;
        let harness = clusters::harness::Harness::open(scratch.path(), clusters::network::Mode::Namespaces)?;
        let options = clusters::cluster::Options::new("verbs", std::net::Ipv4Addr::new(172, 18, 100, 160));
        let cluster = harness.start(options).await?;
        let client = cluster.client().await?;
        all_kinds_that_are_served_are_known(&client).await;
        let shop = Shop { client, kubeconfig: cluster.admin_kubeconfig().display().to_string() };
        shop.open().await;
        lint::lint_agrees_on_a_deployment(&shop.client).await;
        lint::lint_agrees_on_multiclusters(&shop.client).await;
        a_diff_shows_what_an_apply_would_do(&shop).await;
        what_cannot_be_applied_is_no_difference(&shop).await;
        drop(cluster);
        harness.remove("verbs").await
    });
}

async fn all_kinds_that_are_served_are_known(client: &kube::Client) {
    let builtin = Catalog::builtin();
    let discovery = Discovery::new(client.clone()).run_aggregated().await.unwrap();
    let mut served = 0;
    for group in discovery.groups().filter(|group| group.name() != "kube-vip.io") {
        for version in group.versions() {
            for (resource, capabilities) in group.versioned_resources(version) {
                let known = builtin.get(&resource.group, &resource.version, &resource.kind);
                let kind =
                    Kind { resource: resource.clone(), namespaced: capabilities.scope == Scope::Namespaced };
                assert_eq!(
                    known,
                    Some(&kind),
                    "crates/payload/src/model/builtin.rs lacks it, or has it otherwise"
                );
                served += 1;
            }
        }
    }
    assert!(served > 50, "{served}");
}

/// A namespace with a MultiCluster whose payload was applied.
struct Shop {
    client: kube::Client,
    kubeconfig: String,
}

const PAYLOAD: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: pages}
data: {title: Hello, footer: none}
---
apiVersion: v1
kind: Secret
metadata: {name: key}
stringData: {same: hush, other: secret}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: 'web:1'}]}
";

struct Open;

#[async_trait::async_trait]
impl Permits for Open {
    async fn permit(&self, _: Purpose) -> Result<WritePermit, Denied> {
        Ok(WritePermit { term: Term(3), not_after: self.now() })
    }
    fn now(&self) -> flagship_types::Instant {
        flagship_types::Instant::ZERO
    }
}

impl Shop {
    async fn open(&self) {
        let metadata = ObjectMeta { name: Some("shop".into()), ..Default::default() };
        let namespaces: Api<Namespace> = Api::all(self.client.clone());
        namespaces
            .create(&PostParams::default(), &Namespace { metadata, ..Default::default() })
            .await
            .unwrap();
        let newyork = json!({
            "apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": {"name": "newyork"},
            "spec": {"callsign": "f", "payload": PAYLOAD},
        });
        let object = serde_json::from_value(newyork).unwrap();
        self.multiclusters().create(&PostParams::default(), &object).await.unwrap();
    }

    fn multiclusters(&self) -> Api<MultiCluster> {
        Api::namespaced(self.client.clone(), "shop")
    }

    /// As the daemon does it, with what it writes into the status.
    async fn apply(&self) {
        let cluster = Cluster::new(self.client.clone(), CALL_TIMEOUT, Arc::new(()));
        let owner = Owner { namespace: "shop".into(), name: "newyork".into() };
        let text = SourceText { origin: "spec.payload".into(), text: PAYLOAD.into() };
        let plan = cluster.plan(&[text], &owner, Reach::default()).await.unwrap();
        let checked = cluster.check(&plan, Term(3), false).await.unwrap();
        let tracker = Tracker::new(Progress::default());
        let options = ApplyOptions { force: false, timeout: Duration::from_secs(20) };
        cluster.apply(&plan, &checked, &Open, Term(3), options, &tracker).await.unwrap();
        let status = json!({"status": {"inventory": tracker.borrow().inventory.to_status()}});
        let params = PatchParams::default();
        self.multiclusters().patch_status("newyork", &params, &Patch::Merge(status)).await.unwrap();
    }

    /// The exit code, and all that is said.
    async fn diff(&self, yaml: &str, args: &[&str]) -> (Exit, String) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("shop.yaml");
        std::fs::write(&file, yaml).unwrap();
        let file: &Path = &file;
        let fixed =
            ["flagship", "payload", "diff", "--kubeconfig", &self.kubeconfig, "-f", file.to_str().unwrap()];
        let cli = Cli::try_parse_from(fixed.iter().chain(args)).unwrap();
        match dispatch_captured(cli.command).await {
            (Ok(Dispatched::Done(exit)), text) => (exit, text),
            (Err(stop), text) => (stop.exit, text + &stop.message),
            (Ok(other), _) => panic!("{other:?}"),
        }
    }
}

async fn a_diff_shows_what_an_apply_would_do(shop: &Shop) {
    let (exit, text) = shop.diff(PAYLOAD, &["-n", "shop"]).await;
    eprintln!("{text}");
    assert_eq!((exit, text.matches("--- /dev/null\n").count()), (Exit::Failure, 4));
    assert!(text.contains("+  same: '***'\n") || text.contains("+  same: \"***\"\n"), "{text}");
    assert!(
        text.contains("+    kube-vip.io/multicluster: shop.newyork\n"),
        "for the only MultiCluster: {text}"
    );

    shop.apply().await;
    assert_eq!(shop.diff(PAYLOAD, &["-n", "shop"]).await, (Exit::Success, String::new()));

    let maps: Api<ConfigMap> = Api::namespaced(shop.client.clone(), "shop");
    let before = maps.get("pages").await.unwrap();
    let kept = PAYLOAD.split("---\n").take(2).collect::<Vec<_>>().join("---\n");
    let edited = kept.replace("Hello", "Goodbye").replace("secret", "changed");
    let (exit, text) = shop.diff(&edited, &["-n", "shop"]).await;
    eprintln!("{text}");
    assert_eq!(exit, Exit::Failure);
    let changed = "--- ConfigMap shop/pages (in the cluster)
+++ ConfigMap shop/pages (with the payload)
@@ -1,7 +1,7 @@
 apiVersion: v1
 data:
   footer: none
-  title: Hello
+  title: Goodbye
 kind: ConfigMap
";
    assert!(text.starts_with(changed), "{text}");
    assert!(text.contains("*** (before)") && text.contains("*** (after)"), "{text}");
    assert!(!text.contains("c2VjcmV0") && !text.contains("secret\n"), "a value in the clear: {text}");
    assert!(text.contains("--- Deployment shop/web (in the cluster)\n+++ /dev/null\n"), "{text}");
    assert!(text.ends_with(
        "# PersistentVolumeClaim shop/data is no longer in the payload but stays in the cluster: \
         Flagship does not prune data\n"
    ));
    assert_eq!(maps.get("pages").await.unwrap(), before, "nothing was written");

    // The same from the MultiCluster's own manifest, with a part that only the cluster has; without pruning.
    let more = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "more"}, "data": {"all": edited}});
    maps.create(&PostParams::default(), &serde_json::from_value(more).unwrap()).await.unwrap();
    let manifest = "
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata: {name: newyork, namespace: shop}
spec: {callsign: f, apply: {prune: false}, payloadFrom: [{configMapKeyRef: {name: more, key: all}}]}
";
    let (exit, text) = shop.diff(manifest, &[]).await;
    assert_eq!(exit, Exit::Failure);
    assert!(
        text.starts_with(changed)
            && !text.contains("/dev/null")
            && !text.contains("no longer in the payload"),
        "{text}"
    );
}

async fn what_cannot_be_applied_is_no_difference(shop: &Shop) {
    let map = |name: &str, more: &str| {
        format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}{more}}}")
    };
    for (yaml, expected) in [
        (map("a", ", dta: {}"), ".dta: field not declared in schema"),
        (map("kube-root-ca.crt", ""), "exists and was not created by this MultiCluster"),
        (map("a", "").replace("v1", "v7"), "this cluster has no kind ConfigMap in v7"),
    ] {
        let (exit, text) = shop.diff(&yaml, &["-n", "shop"]).await;
        eprintln!("{text}");
        assert!(exit == Exit::Usage && text.contains(expected), "{exit:?} {text}");
    }
}
