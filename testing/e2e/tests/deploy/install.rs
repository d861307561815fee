//! `flagship install`, with what comes before and after it.

use anyhow::ensure;

use crate::kubelet::with_kubelets;
use crate::shell::{INVENTORY, manual, with_clusters};

const ROLLED_OUT: &str = "kubectl -n $SYSTEM rollout status $DAEMON\nflagship install --verify";

#[test]
fn the_manual_leads_from_nothing_to_a_failover_and_back_to_nothing() {
    with_clusters(
        "the_manual_leads_from_nothing_to_a_failover_and_back_to_nothing",
        &[2, 1],
        async |shell| {
            let before = shell.run(INVENTORY).await?;
            let mut script =
                String::from("EAST=newyork WEST=sheffield IMAGE=example.com/f:1 SERVICE=LoadBalancer\n");
            for step in 3..=6 {
                script += &manual("install.md", &format!("{step}. "))?;
            }
            with_kubelets(shell, async {
                let words = [
                    "newyork reaches sheffield",
                    "sheffield reaches newyork",
                    "Protected",
                    "requested a switchover from",
                ];
                eprintln!("{}", shell.says(&script, &words).await?);
                Ok(())
            })
            .await?;
            ensure!(shell.run(INVENTORY).await? == before, "something was left behind");
            Ok(())
        },
    );
}

#[test]
fn it_goes_over_the_plain_manifests_and_lives_through_drains() {
    with_clusters("it_goes_over_the_plain_manifests_and_lives_through_drains", &[2], async |shell| {
        let plain = manual("install.md", "Plain manifests")?;
        shell.run(&format!("{} --load-balancer-ip=172.18.100.100", plain.trim_end())).await?;
        shell.fails(ROLLED_OUT, &["the LoadBalancer Service has no external address"]).await?;
        shell.says("flagship install --check", &["no load balancer has given Service"]).await?;
        let facts = "kubectl -n $SYSTEM get pods,services \
                     -o jsonpath='{.items[*].metadata.uid} {..loadBalancerIP} {..nodePort}'";
        let before = shell.says(facts, &["172.18.100.100"]).await?;
        with_kubelets(shell, async {
            shell.run("flagship install | kubectl apply -f -\nflagship install | kubectl diff -f -").await?;
            shell.says(ROLLED_OUT, &["2 replicas ready on 2 nodes"]).await?;
            ensure!(shell.run(facts).await? == before, "the pods or the Service's address changed");
            shell.says("flagship check --pre", &["the address 172.18.100.100"]).await?;

            shell.run("kubectl drain newyork-node-1").await?;
            let said = shell.says(ROLLED_OUT, &["2 replicas ready on 1 node"]).await?;
            shell.fails("kubectl drain newyork-node-2 --timeout 10s", &["disruption budget"]).await?;
            shell.fails("flagship install --verify", &["unschedulable"]).await?;
            shell.run("kubectl uncordon newyork-node-2\nkubectl -n $SYSTEM rollout status $DAEMON").await?;
            shell.run("kubectl uncordon newyork-node-1").await?;
            let hint = said.lines().find_map(|line| line.find("kubectl ").map(|at| &line[at..]));
            shell.run(hint.unwrap_or("false")).await?;
            shell.says(ROLLED_OUT, &["2 replicas ready on 2 nodes"]).await?;

            let variables = "EAST=newyork WEST=newyork IMAGE=flagship:1 SERVICE=NodePort\n";
            let steps = [
                variables,
                &manual("install.md", "Without connect")?,
                &manual("install.md", "Member certificates")?,
            ];
            shell.says(&steps.concat(), &["on 2 nodes", "on every node"]).await.map(drop)
        })
        .await
    });
}

#[test]
fn the_check_says_what_is_missing_and_changes_nothing() {
    with_clusters("the_check_says_what_is_missing_and_changes_nothing", &[2], async |shell| {
        let before = shell.run(INVENTORY).await?;
        let check = "flagship install --check";
        let said =
            shell.says(check, &["is supported", "2 nodes", "whether there is a load balancer"]).await?;
        ensure!(shell.run("flagship check --pre").await? == said, "the two checks differ");
        shell.fails(&format!("{check} --namespaces shop"), &["create namespace shop"]).await?;
        shell.fails("flagship install --verify", &["not installed"]).await?;
        ensure!(shell.run(INVENTORY).await? == before, "a check changed the cluster");

        shell
            .says(&format!("kubectl taint node newyork-node-1 a=b:NoSchedule\n{check}"), &["only one node"])
            .await?;
        shell.fails(&format!("kubectl cordon newyork-node-2\n{check}"), &["no Linux node"]).await?;

        shell.log_in(&shell.clusters[0], "default default", &shell.dir.join("guest")).await?;
        let as_guest = format!("{check} --kubeconfig guest");
        shell
            .fails(
                &as_guest,
                &["RBAC permissions to apply clusterrolebindings", "nodes could not be checked"],
            )
            .await?;
        // Enough for every request, but not to give the daemon its rights.
        let grant = "kubectl create clusterrole writer --verb get,create,patch --resource '*.*'
                     kubectl create clusterrolebinding writer --clusterrole writer --serviceaccount default:default";
        shell.run(grant).await?;
        shell.eventually("kubectl --kubeconfig guest auth can-i create namespaces").await?;
        shell.fails(&as_guest, &["a dry run of ClusterRole", "not currently held"]).await.map(drop)
    });
}
