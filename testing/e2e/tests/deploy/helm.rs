//! The chart, with the real Helm.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::kubelet::with_kubelets;
use crate::shell::{INVENTORY, Shell, manual, with_clusters};

/// What a command prints, but for what only Helm needs.
async fn objects(shell: &Shell, command: &str) -> Result<BTreeSet<String>> {
    let mut objects: Vec<Value> = serde_saphyr::from_multiple(&shell.run(command).await?)?;
    objects.retain(|object| object["metadata"]["name"] != "kube-vip-multi-cluster-hooks");
    objects.iter_mut().for_each(Value::sort_all_objects);
    let keep = r#""annotations":{"helm.sh/resource-policy":"keep"},"#;
    // Kustomize writes the limits of the CRD without a fraction.
    Ok(objects.iter().map(|object| object.to_string().replace(keep, "").replace(".0,", ",")).collect())
}

#[test]
fn the_chart_renders_what_the_command_prints() {
    with_clusters("the_chart_renders_what_the_command_prints", &[1], async |shell| {
        shell.says("helm version --short", &["v4."]).await?;
        shell.run("helm lint --strict deploy/chart").await?;
        let template = "helm template flagship deploy/chart --no-hooks";
        for (command, values) in [
            ("flagship install", ""),
            (
                "flagship install --image example.com/f:1 --image-pull-secret pull --replicas 3 --namespaces no,010 \
                 --fencing --allow-cross-namespace --load-balancer-ip 192.0.2.1 --service-annotation a=true",
                "--set replicas=3,fencing=true --set-string 'image.repository=example.com/f,image.tag=1,\
                 imagePullSecrets[0].name=pull,namespaces={no,010},extraArgs={--allow-cross-namespace},\
                 service.loadBalancerIP=192.0.2.1,service.annotations.a=true'",
            ),
            (
                "kubectl kustomize $(realpath deploy/../examples)/several-fleets; echo ---; cat deploy/service.yaml",
                r#"--set-json 'extraFleets=[{"secretName":"flagship-tls-blue","callsign":"blue","member":"newyork"}]'"#,
            ),
        ] {
            let differing =
                &objects(shell, command).await? ^ &objects(shell, &format!("{template} {values}")).await?;
            ensure!(differing.is_empty(), "{command}: {differing:#?}");
        }
        for wrong in
            ["replicas=0", "replica=2", "service.type=Ingress", "service.loadBalancerIP=x", "namespaces={A}"]
        {
            shell.fails(&format!("{template} --set '{wrong}'"), &["schema"]).await?;
        }
        shell.fails(&format!("{template} --kube-version 1.26.9"), &["kubeVersion"]).await?;
        shell.run(&format!("{template} --kube-version 1.27.1-eks-1")).await?;

        // Over kubectl's installation, from another namespace. The daemon's admits restricted pods only.
        let take_over = "flagship install | kubectl apply -f -
            helm install flagship deploy/chart --take-ownership --force-conflicts --wait \
              --set 'podAnnotations.a=b,nodeSelector.type=kwok,tolerations[0].key=k,resources.limits.memory=1Gi'
            helm test flagship
            kubectl -n $SYSTEM get $DAEMON -o yaml
            helm uninstall flagship
            kubectl get namespace $SYSTEM";
        let words = ["a: b", "type: kwok", "- key: k", "memory: 1Gi", "Active"];
        with_kubelets(shell, async { shell.says(take_over, &words).await.map(drop) }).await
    });
}

#[test]
fn helm_installs_upgrades_and_leaves_no_payload_alone() {
    with_clusters("helm_installs_upgrades_and_leaves_no_payload_alone", &[2], async |shell| {
        let before = shell.run(INVENTORY).await?;
        with_kubelets(shell, async {
            install_and_upgrade(shell).await?;
            uninstall(shell).await
        })
        .await?;
        shell.run("flagship uninstall").await?;
        ensure!(shell.run(INVENTORY).await? == before, "something was left behind");
        Ok(())
    });
}

async fn install_and_upgrade(shell: &Shell) -> Result<()> {
    let variables = "EAST=newyork WEST=newyork IMAGE=example.com:5000/f:1 SERVICE=LoadBalancer";
    shell.says(&format!("{variables}\n{}", manual("install.md", "Helm")?), &["Succeeded"]).await?;
    shell.fails("flagship uninstall", &["helm --kube-context newyork uninstall"]).await?;

    shell.run("kubectl -n $SYSTEM delete service multi-cluster-service").await?;
    shell.fails("helm -n $SYSTEM test flagship", &["Failed"]).await?;
    shell.says("cat flagship-test.log", &["multi-cluster-service is missing"]).await?;

    let upgrade = "cp -R deploy/chart next
        sed -i 's/- vipmc/- newer/' next/templates/crd.yaml
        helm -n $SYSTEM upgrade flagship next --reuse-values --set replicas=3 --wait
        helm -n $SYSTEM test flagship
        cat flagship-test.log
        kubectl get crd multiclusters.kube-vip.io -o jsonpath={.spec.names.shortNames}";
    shell.says(upgrade, &["3 replicas ready on 2 nodes", "newer"]).await.map(drop)
}

async fn uninstall(shell: &Shell) -> Result<()> {
    let lead = "flagship pki init --fleet federation --member newyork --out pki
        kubectl apply -f pki/newyork/secret.yaml -f testing/manifests/newyork.yaml
        kubectl wait mc/newyork --for condition=Ready --timeout 3m";
    shell.run(lead).await?;
    let uninstall = "helm -n $SYSTEM uninstall flagship --wait";
    eprintln!("{}", shell.fails(uninstall, &["flagship-delete-multiclusters-first"]).await?);
    shell.says("cat flagship-delete-*.log", &["delete multicluster --namespace default newyork"]).await?;
    shell.says("flagship install --verify\nhelm -n $SYSTEM status flagship", &["uninstalling"]).await?;
    shell.says("helm -n $SYSTEM rollback flagship 3\nhelm -n $SYSTEM status flagship", &["deployed"]).await?;
    shell.fails(uninstall, &[]).await?;

    let key = "kubectl -n $SYSTEM get secret flagship-guard-key";
    shell.run(&format!("{key} || kubectl -n $SYSTEM create secret generic flagship-guard-key")).await?;
    shell.run(&format!("kubectl delete mc newyork\n{uninstall}")).await?;
    shell.fails(key, &["NotFound"]).await?;
    shell.says("kubectl get deployments -A", &["No resources found"]).await?;
    shell.run("kubectl -n $SYSTEM get crd/multiclusters.kube-vip.io secret/flagship-tls").await.map(drop)
}
