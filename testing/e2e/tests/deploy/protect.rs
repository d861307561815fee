//! `connect`, `protect`, `payload apply`, `pki renew` and `unprotect` off the straight path, which the README's test and the kind
//! suite take.

use anyhow::{Result, ensure};

use crate::kubelet::with_kubelets;
use crate::shell::{INVENTORY, Shell, with_clusters};

const CONNECT: &str = "flagship connect newyork sheffield --image flagship:1";
const PROTECT: &str = "flagship protect deploy/web -n shop --from newyork --to sheffield";
const EAST: &str = "kubectl --context newyork -n shop";
const WEST: &str = "kubectl --context sheffield -n shop";
const FLEET: &str = "--context newyork,sheffield -n shop";

/// `web` has a Secret of its own, and shares a ConfigMap with `blog`.
async fn start_applications(shell: &Shell) -> Result<String> {
    let script = format!(
        "{EAST} create namespace shop
         {EAST} create secret generic web --from-literal password=hunter2
         {EAST} create configmap common --from-literal region=eu
         for name in web blog; do
           {EAST} create deployment $name --image $name:1 --dry-run=client -o yaml >$name.yaml
           {EAST} apply -f $name.yaml
           {EAST} set env deployment $name --from configmap/common
         done
         {EAST} set env deployment web --from secret/web
         {EAST} expose deployment web --port 80 --type NodePort
         {EAST} rollout status deployment web"
    );
    shell.run(&script).await?;
    running(shell).await
}

/// Changes if `web` is rolled out or recreated.
async fn running(shell: &Shell) -> Result<String> {
    let facts = "{range .items[*]}{.metadata.uid} {.spec.replicas} {.spec.clusterIP} {..nodePort}{end}";
    shell.run(&format!("{EAST} get replicasets,services -l app=web -o jsonpath='{facts}'")).await
}

#[test]
fn what_would_cost_service_or_data_is_refused_or_left_alone() {
    with_clusters("what_would_cost_service_or_data_is_refused_or_left_alone", &[2, 2], async |shell| {
        let before = start_applications(shell).await?;
        shell.fails(PROTECT, &["run flagship connect first"]).await?;
        shell.fails("flagship connect newyork west=newyork --image f:1", &["are the same cluster"]).await?;
        shell
            .fails(&format!("{CONNECT} --witness newyork"), &["would fail together with that cluster"])
            .await?;
        let inventory = shell.run(INVENTORY).await?;
        shell.says(&format!("{CONNECT} --dry-run\n! test -e .config"), &["(dry run)"]).await?;
        ensure!(shell.run(INVENTORY).await? == inventory, "a dry run changed the cluster");

        with_kubelets(shell, async {
            let unreachable = format!("{CONNECT} --address sheffield=172.18.100.200:1 --timeout 40s");
            let said = shell
                .fails(&unreachable, &["sheffield reaches newyork", "newyork cannot reach sheffield"])
                .await?;
            ensure!(!said.contains("Connected"), "{said}");
            shell.says(&format!("{CONNECT} --address sheffield=172.18.100.200"), &["Connected"]).await?;
            // An upgrade with kubectl keeps the identity.
            shell.run("flagship install --image flagship:1 | kubectl apply -f -").await?;
            ensure!(!shell.says(CONNECT, &["Connected"]).await?.contains("new cluster settings"));

            let helm = format!("{EAST} annotate deployment web meta.helm.sh/release-name=web\n{PROTECT}");
            shell.fails(&helm, &["Helm release web manages", "--take-over"]).await?;
            let protect = format!("{PROTECT} --take-over");
            shell
                .says(&format!("{protect} --dry-run\ntest -z \"$({EAST} get mc -o name)\""), &["Dry run"])
                .await?;
            let twin = format!("{WEST} create namespace shop\n{WEST} apply -f web.yaml\n{protect}");
            shell.fails(&twin, &["sheffield already has Deployment shop/web"]).await?;
            shell.run(&format!("{WEST} delete -f web.yaml")).await?;
            shell.says(&protect, &["ConfigMap common is not part of it", "Protected"]).await?;
            ensure!(running(shell).await? == before, "the adoption restarted it");

            failed_release(shell).await?;
            shell
                .run(&format!(
                    "flagship switchover {FLEET} --to sheffield\n{EAST} get configmap/common deployment/blog"
                ))
                .await?;
            shell.says(&protect, &["runs in sheffield"]).await?;
            shell
                .fails("flagship unprotect web -n shop --context sheffield", &["newyork is a member too"])
                .await?;
            shell.fails(&format!("flagship unprotect deploy/web {FLEET}"), &["not a workload"]).await?;
            shell
                .says(&format!("flagship unprotect wbe {FLEET}"), &["Still protected: ", "shop/web"])
                .await?;
            shell.says(&format!("flagship unprotect web {FLEET}"), &["keeps running in sheffield"]).await?;
            shell.says(&format!("flagship unprotect web {FLEET}"), &["not protected"]).await?;
            shell.fails(&format!("{EAST} get deployment web"), &["NotFound"]).await?;
            let left = shell.run(&format!("{WEST} get deployments,secrets -o yaml")).await?;
            ensure!(left.contains("web:1") && !left.contains("kube-vip.io/"), "{left}");
            Ok(())
        })
        .await
    });
}

async fn failed_release(shell: &Shell) -> Result<()> {
    let stored = async |kubectl: &str| {
        shell.run(&format!("{kubectl} get mc web -o jsonpath='{{.spec.payload}}'")).await
    };
    let good = stored(WEST).await?;
    let export = format!("{EAST} get deployment web -o yaml | flagship payload apply {FLEET} --prune -f -");
    shell.fails(&export, &["would remove Secret shop/web, which the application still uses"]).await?;
    let neighbour = format!("flagship payload apply {FLEET} -f web.yaml -f blog.yaml");
    shell.fails(&neighbour, &["Deployment shop/blog already exists outside the payload"]).await?;
    let unschedulable =
        r#"{"spec": {"progressDeadlineSeconds": 1, "template": {"spec": {"nodeSelector": {"no": "node"}}}}}"#;
    let bad = format!(
        "kubectl patch --local -f web.yaml --patch '{unschedulable}' -o yaml | flagship payload apply {FLEET} -f -"
    );
    shell
        .fails(&bad, &["+      nodeSelector", "Unschedulable", "last good release is kept in sheffield"])
        .await?;
    ensure!(stored(WEST).await? == good && stored(EAST).await? != good);
    shell
        .says(&format!("flagship payload apply {FLEET} --rollback --min-ready 1s"), &["have this release"])
        .await?;
    ensure!(stored(EAST).await? == good);

    let secret = "kubectl create secret generic web --from-literal password=new --dry-run=client -o yaml";
    let said = shell
        .says(
            &format!("{secret} | flagship payload apply {FLEET} --min-ready 1s -f -"),
            &["sheffield: payload updated: Secret web"],
        )
        .await?;
    ensure!(
        !said.contains("bmV3") && stored(WEST).await? == good,
        "a Secret was shown, or other objects changed: {said}"
    );
    shell.run(&format!("test $({WEST} get secrets -o name | wc -l) = 1")).await.map(drop)
}

#[test]
fn exported_files_lead_through_the_same_steps() {
    with_clusters("exported_files_lead_through_the_same_steps", &[2, 2], async |shell| {
        let before = start_applications(shell).await?;
        let commit = "for name in newyork sheffield; do
            for try in 1 2; do kubectl --context $name apply --server-side -f git/$name && break; done
          done";
        let step = async |command: &str, words: &str| {
            shell.says(&format!("{command} --export git\n{commit}"), &[words]).await
        };
        with_kubelets(shell, async {
            step(CONNECT, "Some clusters have no address yet").await?;
            shell.eventually(&format!("{CONNECT} --export git | grep -q 'to test the links'")).await?;
            step(CONNECT, "to test the links").await?;
            shell.says(CONNECT, &["Connected"]).await?;

            step(PROTECT, "Not protected yet").await?;
            shell.run("! grep -r -e aHVudGVyMg -e 'PRIVATE KEY' git --exclude '*.secret.yaml'").await?;
            shell.run(&format!("{EAST} wait mc/web --for condition=Ready --timeout 90s")).await?;
            step(PROTECT, "is adopted").await?;
            shell.eventually(&format!("flagship explain {FLEET}")).await?;

            let secret = "kubectl create secret generic web --from-literal password=new --dry-run=client -o yaml >secret.yaml";
            let release = format!("{secret}\nflagship payload apply {FLEET} -f secret.yaml --min-ready 1s");
            step(&release, "then run this command again").await?;
            step(&release, "bring the release to the standbys").await?;

            let unprotect = format!("flagship unprotect web {FLEET}");
            step(&unprotect, "Do not delete").await?;
            shell.eventually(&format!("{unprotect} --export git | grep -q 'Now delete'")).await?;
            shell.run(&format!("{EAST} delete mc web --wait=false\n{WEST} delete mc web\n{EAST} wait mc/web --for delete")).await?;
            ensure!(running(shell).await? == before, "it was restarted");
            Ok(())
        })
        .await
    });
}

#[test]
fn each_renewed_certificate_goes_into_its_own_secret() {
    with_clusters("each_renewed_certificate_goes_into_its_own_secret", &[1], async |shell| {
        let issue = "kubectl apply -f deploy/namespace.yaml
            flagship pki init --fleet red --member newyork --member witness --days 20 --out pki/red
            flagship pki init --fleet blue --member newyork --days 20 --secret-name flagship-tls-blue --out pki/blue
            kubectl apply -f pki/red/newyork/secret.yaml -f pki/blue/newyork/secret.yaml";
        shell.run(issue).await?;
        let show = async |secret: &str| {
            let get = format!(r"kubectl -n $SYSTEM get secret {secret} -o jsonpath='{{.data.tls\.crt}}'");
            shell
                .attempt(&format!("{get} | base64 -d >shown.crt\nflagship pki show shown.crt"))
                .await
                .map(|(_, said)| said)
        };
        let before = show("flagship-tls").await?;
        shell.says("flagship pki renew --all --apply --dry-run", &["(dry run)"]).await?;
        shell
            .says(
                "flagship pki renew --all",
                &["add --apply", "witness in fleet red is in none of these clusters"],
            )
            .await?;
        ensure!(
            show("flagship-tls").await?.lines().last() == before.lines().last(),
            "renewed without --apply"
        );
        shell
            .fails("flagship pki renew --all --apply --pki-dir pki/blue", &["fleet red", "--pki-dir"])
            .await?;
        shell.says("flagship pki renew --all --apply", &["fleet blue is already valid"]).await?;
        for (secret, fleet) in [("flagship-tls", "fleet red"), ("flagship-tls-blue", "fleet blue")] {
            let shown = show(secret).await?;
            ensure!(shown.contains(fleet) && shown.contains("364"), "{shown}");
        }
        let by_hand = "flagship pki add-member --fleet blue --member newyork --out pki/blue --force\ncat pki/blue/newyork/secret.yaml";
        shell.says(by_hand, &["name: flagship-tls-blue"]).await.map(drop)
    });
}
