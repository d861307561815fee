//! Each way to leave takes the fencing policy along, which would lock the payload once the CRD is gone.

use anyhow::{Result, ensure};

use crate::kubelet::with_kubelets;
use crate::shell::{INVENTORY, Shell, manual, with_clusters};

const INSTALL: &str = "flagship install --fencing --namespaces default,kube-public";
const WRITE: &str = "kubectl annotate deployment nginx-deployment2 --overwrite written=$RANDOM";
const ABANDON: &str = r#"kubectl patch mc newyork --type merge --patch '{"metadata":{"finalizers":[]}}'
    kubectl delete mc newyork"#;

/// Leaves a fenced payload whose daemon hangs, and so removes nothing.
async fn fence_and_hang(shell: &Shell) -> Result<()> {
    let fence = r#"flagship pki init --fleet federation --member newyork --out pki
        kubectl wait crd/multiclusters.kube-vip.io --for condition=Established
        kubectl apply -f pki/newyork/secret.yaml -f testing/manifests/newyork.yaml
        kubectl patch mc newyork --type merge --patch '{"spec":{"election":{"fencing":"AdmissionPolicy"}}}'
        kubectl wait mc/newyork --for condition=Fenced --timeout 3m
        kubectl wait mc/newyork --for condition=Ready --timeout 3m"#;
    shell.run(&format!("{INSTALL} | kubectl apply -f -")).await?;
    with_kubelets(shell, async { shell.run(fence).await.map(drop) }).await?;
    // As the first release wrote them: the garbage collector does not take them with the CRD.
    let disown = r#"kubectl patch {validatingadmissionpolicy,validatingadmissionpolicybinding}/flagship.default.newyork \
        --type merge --patch '{"metadata":{"ownerReferences":null}}'"#;
    shell.run(disown).await.map(drop)
}

async fn restart_api_server(shell: &Shell) -> Result<()> {
    shell.clusters[0].stop_api_server().await?;
    shell.clusters[0].start_api_server().await
}

async fn leaves_nothing(shell: &Shell, uninstall: &str) -> Result<()> {
    let others = "kubectl create rolebinding mine --clusterrole view --serviceaccount $SYSTEM:${DAEMON#*/}
        echo '{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding,
          metadata: {name: mine}, spec: {policyName: mine, validationActions: [Deny]}}' | sed '1i ---' | kubectl apply -f -";
    shell.run(others).await?;
    let before = shell.run(INVENTORY).await?;
    fence_and_hang(shell).await?;
    shell.run("kubectl apply -f deploy/extra/follow.yaml").await?;
    let installed = shell.run(INVENTORY).await?;
    shell.fails(uninstall, &["delete multicluster --namespace default newyork"]).await?;
    shell.run(ABANDON).await?;
    shell
        .says("flagship uninstall --dry-run", &["ValidatingAdmissionPolicy flagship.default.newyork"])
        .await?;
    ensure!(shell.run(INVENTORY).await? == installed, "a refusal or a dry run deleted something");
    for _ in 0..2 {
        shell.says(uninstall, &["delete rolebinding --namespace default mine"]).await?;
        ensure!(shell.run(INVENTORY).await? == before, "the cluster is not as it was");
    }
    restart_api_server(shell).await?;
    shell.run(WRITE).await.map(drop)
}

#[test]
fn the_script_leaves_nothing() {
    with_clusters("the_script_leaves_nothing", &[1], async |shell| {
        leaves_nothing(shell, "sh deploy/uninstall.sh").await
    });
}

#[test]
fn the_command_leaves_nothing_but_data() {
    with_clusters("the_command_leaves_nothing_but_data", &[1], async |shell| {
        leaves_nothing(shell, "flagship uninstall").await?;
        let with_data = r#"flagship install | kubectl apply -f -
            echo '{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec":
              {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}}' | kubectl -n $SYSTEM apply -f -
            sh deploy/uninstall.sh
            flagship uninstall
            kubectl -n $SYSTEM get pvc data"#;
        shell.says(with_data, &["it contains PVCs"]).await.map(drop)
    });
}

#[test]
fn the_recovery_by_hand_leaves_the_payload_unlocked() {
    with_clusters("the_recovery_by_hand_leaves_the_payload_unlocked", &[1], async |shell| {
        fence_and_hang(shell).await?;
        shell
            .run("kubectl get validatingadmissionpolicies,validatingadmissionpolicybindings -o yaml >fence")
            .await?;
        shell.run(&format!("{INSTALL} | kubectl delete --wait=false --ignore-not-found -f -")).await?;
        shell.run(&manual("install.md", "After `kubectl delete -f`")?).await?;
        shell.eventually("test -z \"$(kubectl get crds -o name)\"").await?;
        restart_api_server(shell).await?;
        shell.run(WRITE).await?;

        // What it guards against.
        shell.run("kubectl create -f fence").await?;
        shell.eventually(&format!("! {WRITE}")).await?;
        shell.fails(WRITE, &["flagship.default.newyork"]).await?;
        shell.run("flagship uninstall").await?;
        shell.eventually(WRITE).await
    });
}
