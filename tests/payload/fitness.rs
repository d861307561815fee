//! Whether a payload would run in a cluster, and could be stopped there, before either is needed.

use std::sync::Arc;
use std::time::Duration;

use flagship_payload::{CALL_TIMEOUT, Cluster, Hindrance, Severity, Warmth};
use flagship_types::Term;
use k8s_openapi::api::core::v1::{Node, Pod, ResourceQuota, Secret};
use kube::Api;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

use crate::bench::{Bench, until};

const PATIENCE: Duration = Duration::from_secs(10);

pub(crate) fn deployment(name: &str, more: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: {name}}}\nspec:\n  selector: {{matchLabels: {{app: {name}}}}}\n  \
         template:\n    metadata: {{labels: {{app: {name}}}}}\n    spec:\n      containers: [{{name: c, image: 'example.com/{name}:1'}}]\n{more}"
    )
}

async fn hindrances(bench: &Bench, yaml: &str) -> Vec<Hindrance> {
    let plan = bench.plan(yaml, false).await.unwrap();
    bench.cluster.would_run(&plan).await.unwrap()
}

pub(crate) async fn what_would_not_run_is_known_before(client: &kube::Client) {
    let bench = Bench::new(client, "pt-fitness").await;
    let needy = deployment("web", "      volumes: [{name: v, secret: {secretName: password}}]\n");
    let found = hindrances(&bench, &needy).await;
    assert!(
        matches!(found.as_slice(), [Hindrance::Missing { what, .. }] if what.name == "password"),
        "{found:?}"
    );
    let secrets: Api<Secret> = Api::namespaced(client.clone(), "pt-fitness");
    let secret = serde_json::from_value(json!({"metadata": {"name": "password"}})).unwrap();
    secrets.create(&PostParams::default(), &secret).await.unwrap();
    assert_eq!(hindrances(&bench, &needy).await, []);

    let nobody = deployment("web", "      serviceAccountName: nobody\n");
    let found = hindrances(&bench, &nobody).await;
    assert!(found.len() == 1 && found[0].to_string().contains("nobody"), "{found:?}");
    let account = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: nobody}\n---\n";
    assert_eq!(hindrances(&bench, &format!("{account}{nobody}")).await, [], "it comes with the payload");

    let set = "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db}\nspec:\n  serviceName: db\n  selector: {matchLabels: {app: db}}\n  \
               template:\n    metadata: {labels: {app: db}}\n    spec:\n      containers: [{name: c, image: i, volumeMounts: [{name: data, \
               mountPath: /data}]}]\n  volumeClaimTemplates:\n  - metadata: {name: data}\n    spec: {accessModes: [ReadWriteOnce], resources: \
               {requests: {storage: 1Gi}}}\n";
    assert_eq!(hindrances(&bench, set).await, [], "its claims are made with it");

    let large = |cpu: &str| {
        let container = format!("name: c, image: i, resources: {{requests: {{cpu: '{cpu}'}}}}");
        format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{name: large}}\nspec: {{containers: [{{{container}}}]}}\n"
        )
    };
    assert_eq!(hindrances(&bench, &large("100m")).await, []);
    let found = hindrances(&bench, &large("1M")).await;
    assert!(matches!(found.as_slice(), [room @ Hindrance::NoRoom { .. }] if !room.is_certain()), "{found:?}");

    let quotas: Api<ResourceQuota> = Api::namespaced(client.clone(), "pt-fitness");
    let quota = json!({"metadata": {"name": "none"}, "spec": {"hard": {"pods": "0"}}});
    quotas.create(&PostParams::default(), &serde_json::from_value(quota).unwrap()).await.unwrap();
    until("the quota is enforced", async || !hindrances(&bench, set).await.is_empty()).await;
    let found = hindrances(&bench, set).await;
    assert!(found[0].is_certain() && found[0].to_string().contains("exceeded quota"), "{found:?}");
    let pods: Api<Pod> = Api::namespaced(client.clone(), "pt-fitness");
    assert!(pods.list(&ListParams::default()).await.unwrap().items.is_empty(), "all that was tried only");
}

pub(crate) async fn what_could_not_be_stopped_is_known_before(client: &kube::Client) {
    let bench = Bench::new(client, "pt-stops").await;
    bench.run(&deployment("web", ""), 1).await;
    until("it runs", async || bench.pods().await == 1).await;
    let inventory = || bench.tracker.borrow().inventory.clone();
    assert_eq!(bench.cluster.try_stop(&inventory(), PATIENCE).await, Ok(None));
    let kind = GroupVersionKind::gvk("admissionregistration.k8s.io", "v1", "ValidatingWebhookConfiguration");
    let webhooks: Api<DynamicObject> = Api::all_with(client.clone(), &ApiResource::from_gvk(&kind));
    let gone = json!({"metadata": {"name": "pt-stops"}, "webhooks": [{
        "name": "gone.example.com", "clientConfig": {"url": "https://127.0.0.1:9/"}, "failurePolicy": "Fail",
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["pods"]}],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "pt-stops"}},
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 1,
    }]});
    webhooks.create(&PostParams::default(), &serde_json::from_value(gone).unwrap()).await.unwrap();
    until("deletes are refused", async || bench.cluster.try_stop(&inventory(), PATIENCE).await.is_err())
        .await;
    let refused = bench.cluster.try_stop(&inventory(), PATIENCE).await.unwrap_err();
    assert!(refused.to_string().contains("gone.example.com"), "{refused}");
    webhooks.delete("pt-stops", &DeleteParams::default()).await.unwrap();
    until("they are taken again", async || bench.cluster.try_stop(&inventory(), PATIENCE).await == Ok(None))
        .await;
    assert_eq!(bench.pods().await, 1, "nothing was deleted by trying");
}

pub(crate) async fn images_are_pulled_beforehand(client: &kube::Client) {
    let bench = Bench::new(client, "pt-warm").await;
    let plan = bench.plan(&deployment("web", ""), false).await.unwrap();
    let pods: Api<Pod> = Api::namespaced(client.clone(), "pt-warm");
    let uid = multicluster(&bench).await;
    let mut warmth = Warmth::default();
    assert!(bench.cluster.keep_warm(&bench.owner, &uid, Some(&plan), &mut warmth).await.unwrap());
    let made = pods.list(&ListParams::default()).await.unwrap().items;
    let image = |pod: &Pod| pod.spec.as_ref().unwrap().containers[0].image.clone();
    assert!(!made.is_empty() && made.iter().all(|pod| image(pod).as_deref() == Some("example.com/web:1")));
    until("every node has pulled, and nothing is left of it", async || {
        let pulls = bench.cluster.keep_warm(&bench.owner, &uid, Some(&plan), &mut warmth).await.unwrap();
        !pulls && pods.list(&ListParams::default()).await.unwrap().items.is_empty()
    })
    .await;
}

/// Creates the owner of the pulling pods, without which they are garbage collected. Returns its UID.
async fn multicluster(bench: &Bench) -> String {
    let object = json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": {"name": bench.owner.name},
        "spec": {"port": 9990, "callsign": "federation"}});
    create(&bench.objects("kube-vip.io/v1alpha1", "MultiCluster"), object).await.metadata.uid.unwrap()
}

async fn create(api: &Api<DynamicObject>, object: Value) -> DynamicObject {
    api.create(&PostParams::default(), &serde_json::from_value(object).unwrap()).await.unwrap()
}

fn cluster_scoped(bench: &Bench, kind: &str) -> Api<DynamicObject> {
    Api::all_with(bench.client.clone(), &ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", kind)))
}

/// Asserts the preflight's findings: for each, the severity and a part of the text.
async fn expect(bench: &Bench, cluster: &Cluster, yaml: &str, expected: &[(Severity, &str)]) {
    let plan = bench.plan(yaml, true).await.unwrap();
    let checked = bench.cluster.check(&plan, Term(1), true).await.unwrap();
    let found = cluster.preflight_start(&plan, &checked).await.unwrap();
    let has = |(severity, text): &(Severity, &str)| {
        found.iter().any(|one| one.severity == *severity && one.to_string().contains(text))
    };
    assert!(found.len() == expected.len() && expected.iter().all(has), "{expected:?}, but: {found:#?}");
}

pub(crate) async fn missing_secrets_are_named_with_their_severity(client: &kube::Client) {
    use Severity::{Fatal, Warning};
    let bench = Bench::new(client, "pt-secrets").await;
    let check = async |yaml: &str, expected: &[(Severity, &str)]| {
        expect(&bench, &bench.cluster, yaml, expected).await;
    };
    let pod = "      imagePullSecrets: [{name: registry}]\n      volumes:\n      - {name: v, secret: {secretName: token}}\n";
    let ingress = "---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web}, spec: {tls: [{secretName: \
                   https}], defaultBackend: {service: {name: web, port: {number: 80}}}}}\n";
    let site = deployment("web", pod) + ingress;
    check(&site, &[(Fatal, "/token"), (Warning, "/registry"), (Warning, "/https")]).await;

    let custom = "---\n{apiVersion: kube-vip.io/v1alpha1, kind: MultiCluster, metadata: {name: other}, spec: {port: 1, callsign: c}}";
    check(&format!("{site}{custom}"), &[(Warning, "/token"), (Warning, "/registry"), (Warning, "/https")])
        .await;
    let csi = format!("{pod}      - {{name: s, csi: {{driver: secrets-store.csi.k8s.io}}}}\n");
    check(&deployment("web", &csi), &[(Warning, "CSI driver"), (Warning, "/registry")]).await;
    for name in ["token", "registry", "https"] {
        create(&bench.objects("v1", "Secret"), json!({"metadata": {"name": name}})).await;
    }
    check(&site, &[]).await;
    check(
        &deployment("web", "      imagePullSecrets: [{name: 'no such name'}]\n"),
        &[(Warning, "no such name")],
    )
    .await;

    let account = json!({"metadata": {"name": "app"}, "imagePullSecrets": [{"name": "mirror"}]});
    create(&bench.objects("v1", "ServiceAccount"), account).await;
    let inherits = deployment("web", "      serviceAccountName: app\n");
    check(&inherits, &[(Warning, "ServiceAccount pt-secrets/app refers to Secret pt-secrets/mirror")]).await;
    check(&format!("{inherits}      imagePullSecrets: [{{name: registry}}]\n"), &[]).await;
    let own = "---\n{apiVersion: v1, kind: ServiceAccount, metadata: {name: own}, imagePullSecrets: [{name: private}]}";
    check(&(deployment("web", "      serviceAccountName: own\n") + own), &[(Warning, "/private")]).await;
}

fn pinned_pvc(name: &str, volume: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": {"volumeName": volume,
        "storageClassName": "", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}})
}

pub(crate) async fn a_pvc_needs_the_volume_that_it_names(client: &kube::Client) {
    let bench = Bench::new(client, "pt-pinned").await;
    let check = async |yaml: &str, expected: &[(Severity, &str)]| {
        expect(&bench, &bench.cluster, yaml, expected).await;
    };
    let (volumes, pvcs) =
        (cluster_scoped(&bench, "PersistentVolume"), bench.objects("v1", "PersistentVolumeClaim"));
    let pvc = pinned_pvc("files", "pt-pinned").to_string();
    check(&pvc, &[(Severity::Fatal, "needs PersistentVolume pt-pinned")]).await;
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pt-pinned"}, "spec": {
        "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/srv/files"}}});
    check(&format!("{pvc}\n---\n{volume}"), &[]).await;
    create(&volumes, volume).await;
    check(&pvc, &[]).await;

    let phase = async || volumes.get("pt-pinned").await.unwrap().data["status"]["phase"].clone();
    create(&pvcs, pinned_pvc("files", "pt-pinned")).await;
    until("it is bound", async || phase().await == "Bound").await;
    check(&pvc, &[]).await;
    let other = pinned_pvc("other", "pt-pinned").to_string();
    check(&other, &[(Severity::Fatal, "is bound to PersistentVolumeClaim pt-pinned/files")]).await;

    pvcs.delete("files", &DeleteParams::default()).await.unwrap();
    until("it is released", async || phase().await == "Released").await;
    check(&pvc, &[(Severity::Fatal, "an earlier PVC")]).await;
    let reserved = Patch::Merge(json!({"spec": {"claimRef": {"uid": null}}}));
    volumes.patch("pt-pinned", &PatchParams::default(), &reserved).await.unwrap();
    check(&pvc, &[]).await;
    volumes.delete("pt-pinned", &DeleteParams::default()).await.unwrap();
}

pub(crate) async fn a_reference_that_may_not_be_read_is_a_warning(client: &kube::Client) {
    let bench = Bench::new(client, "pt-unreadable").await;
    let admin = client.clone();
    let nobody = tower::service_fn(move |mut request: http::Request<kube::client::Body>| {
        let admin = admin.clone();
        request.headers_mut().insert("impersonate-user", http::HeaderValue::from_static("nobody"));
        async move { admin.send(request).await }
    });
    let nobody = Cluster::new(kube::Client::new(nobody, "default"), CALL_TIMEOUT, Arc::new(()));
    let plan = bench.plan(&pinned_pvc("files", "absent").to_string(), false).await.unwrap();
    let checked = bench.cluster.check(&plan, Term(1), false).await.unwrap();
    let found = nobody.preflight_start(&plan, &checked).await.unwrap();
    assert!(found.iter().all(|one| one.severity == Severity::Warning), "{found:?}");
    assert!(
        found.iter().any(|one| one.cause.contains("PersistentVolumeClaim pt-unreadable/files")),
        "{found:?}"
    );
}

pub(crate) async fn images_are_pulled_with_the_workloads_account_and_placement(client: &kube::Client) {
    let bench = Bench::new(client, "pt-warm-pool").await;
    let uid = multicluster(&bench).await;
    let nodes: Api<Node> = Api::all(client.clone());
    let node = json!({"metadata": {"name": "pt-pool", "labels": {"pool": "web"}, "annotations": {"kwok.x-k8s.io/node": "fake"}},
        "spec": {"taints": [{"key": "pool", "effect": "NoSchedule"}]}});
    nodes.create(&PostParams::default(), &serde_json::from_value(node).unwrap()).await.unwrap();
    let account = json!({"metadata": {"name": "app"}, "imagePullSecrets": [{"name": "registry"}]});
    create(&bench.objects("v1", "ServiceAccount"), account).await;
    until("the node and the default account are ready", async || {
        nodes.get("pt-pool").await.unwrap().spec.unwrap().taints.unwrap().len() == 1
            && bench.objects("v1", "ServiceAccount").get_opt("default").await.unwrap().is_some()
    })
    .await;
    let payload = [
        deployment(
            "web",
            "      serviceAccountName: app\n      nodeSelector: {pool: web}\n      tolerations: [{key: pool}]\n",
        ),
        deployment("api", "      serviceAccountName: own\n"),
        deployment("lost", "      serviceAccountName: absent\n"),
        "{apiVersion: v1, kind: ServiceAccount, metadata: {name: own}, imagePullSecrets: [{name: mirror}]}\n"
            .into(),
    ];
    let plan = bench.plan(&payload.join("---\n"), false).await.unwrap();
    let mut warmth = Warmth::default();
    bench.cluster.keep_warm(&bench.owner, &uid, Some(&plan), &mut warmth).await.unwrap_err();
    assert!(matches!(warmth.failures().as_slice(), [one] if one.contains("absent")), "{warmth:?}");

    let pods = bench.objects("v1", "Pod");
    let created = pods.list(&ListParams::default()).await.unwrap().items;
    let fields = ["/containers/0/image", "/serviceAccountName", "/imagePullSecrets/0/name", "/nodeName"];
    let describe = |pod: &DynamicObject| {
        fields.map(|field| pod.data["spec"].pointer(field).and_then(Value::as_str).unwrap_or("-")).join(" ")
    };
    let mut described: Vec<_> = created.iter().map(describe).collect();
    described.sort();
    assert_eq!(
        described,
        ["example.com/api:1 default mirror payload-node-1", "example.com/web:1 app registry pt-pool"]
    );

    let web = created.iter().find(|pod| pod.data["spec"]["nodeName"] == "pt-pool").unwrap();
    let name = web.metadata.name.as_deref().unwrap();
    until("kwok is done with it", async || {
        pods.get(name).await.unwrap().data["status"]["phase"] == "Running"
    })
    .await;
    let denied = Patch::Merge(
        json!({"status": {"containerStatuses": [{"name": "image-0", "image": "example.com/web:1",
        "state": {"waiting": {"reason": "ImagePullBackOff", "message": "401"}}}]}}),
    );
    pods.patch_status(name, &PatchParams::default(), &denied).await.unwrap();
    let plan = bench.plan(&payload[0], false).await.unwrap();
    assert!(!bench.cluster.keep_warm(&bench.owner, &uid, Some(&plan), &mut warmth).await.unwrap());
    assert_eq!(
        warmth.failures(),
        ["health.warm: node pt-pool cannot pull example.com/web:1 (ImagePullBackOff: 401)"]
    );

    bench.cluster.keep_warm(&bench.owner, &uid, None, &mut warmth).await.unwrap();
    assert!(warmth.failures().is_empty());
    until("no pod is left", async || bench.pods().await == 0).await;
    nodes.delete("pt-pool", &DeleteParams::default()).await.unwrap();
}
