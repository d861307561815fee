//! `flagship migrate`, on clusters that have the objects of the proof of concept. Its program does not run.

use anyhow::{Result, ensure};

use crate::kubelet::with_kubelets;
use crate::shell::{INVENTORY, Shell, manual, with_clusters};

const PODS: &str = "kubectl --context sheffield get pods -o name";
const IS_ADMINISTRATOR: &str =
    "kubectl auth can-i get secrets -n kube-system --as system:serviceaccount:$SYSTEM:${DAEMON#*/}";

/// Both clusters as the proof of concept has them, with the payload in sheffield, created by this field manager.
async fn predecessor(shell: &Shell, manager: &str) -> Result<()> {
    let script = format!(
        "for name in newyork sheffield; do . testing/e2e/tests/deploy/predecessor.sh $name; done
         $k get multicluster sheffield -o jsonpath={{.spec.payload}} | $k create --field-manager {manager} -f -
         $k rollout status deployment nginx-deployment2"
    );
    shell.run(&script).await.map(drop)
}

#[test]
fn the_payload_runs_on_and_nothing_else_is_left() {
    with_clusters("the_payload_runs_on_and_nothing_else_is_left", &[1, 1], async |shell| {
        let empty = shell.run(INVENTORY).await?;
        predecessor(shell, "manager").await?;
        let pods = shell.run(PODS).await?;
        shell.run(IS_ADMINISTRATOR).await?;
        shell
            .fails(
                "flagship check --pre --context newyork,sheffield",
                &[
                    "grants the daemon all permissions",
                    "flagship migrate --dry-run --context newyork,sheffield\n",
                ],
            )
            .await?;
        let mut script = manual("migrate.md", "Steps")?.replace("kind-", "");
        for step in 1..=3 {
            script += &manual("migrate.md", &format!("{step}. "))?;
        }
        with_kubelets(shell, async {
            let said = shell.run(&script).await?;
            eprintln!("{said}");
            let (last_right, first_stop) =
                (said.rfind("manager-rolebinding deleted\n"), said.find("manager deleted\n"));
            ensure!(last_right.is_some() && last_right < first_stop, "a standby could have taken over");
            ensure!(shell.run(PODS).await? == pods, "the payload was restarted");
            let started = "kubectl get events --field-selector involvedObject.name=nginx-deployment2";
            shell.says(started, &["No resources found"]).await?;
            shell.fails(IS_ADMINISTRATOR, &["no"]).await?;
            shell.says("flagship migrate --context newyork,sheffield", &["Nothing to migrate"]).await?;
            let left = shell.run("kubectl get -A namespaces,sa,roles,services,leases,mc -o yaml").await?;
            for trace in
                ["created-by", "leader-election-role", "metrics-service", "c31fe5d6", "vip.io/finalizer"]
            {
                ensure!(!left.contains(trace), "{trace} is left");
            }
            // It is Flagship's now: an edit is applied, and it goes with the lead.
            let edit = "k='kubectl --context sheffield'
                sed 's/nginx:latest/nginx:edited/' testing/manifests/sheffield.yaml | $k apply -f -
                $k wait deployment/nginx-deployment2 --for jsonpath={..image}=nginx:edited --timeout 2m
                $k delete mc sheffield
                $k get deployments,pods";
            shell.says(edit, &["No resources found"]).await?;
            shell.eventually("kubectl get deployment nginx-deployment2").await?;
            shell.run("kubectl delete mc newyork\nflagship uninstall").await.map(drop)
        })
        .await?;
        ensure!(shell.run(INVENTORY).await? == empty, "something was left behind");
        Ok(())
    });
}

#[test]
fn what_would_run_twice_or_be_lost_is_refused_until_somebody_decides() {
    with_clusters(
        "what_would_run_twice_or_be_lost_is_refused_until_somebody_decides",
        &[1, 1],
        async |shell| {
            predecessor(shell, "kubectl-create").await?;
            // An operator of the same name has only touched it.
            shell.run("kubectl --context sheffield annotate deployment nginx-deployment2 a=b --field-manager manager").await?;
            // Too early, as people will.
            shell.run("flagship install | kubectl apply -f -").await?;
            let twin =
                "sed 's/nginx-deployment2/other/; s|^metadata:|&\\n  finalizers: [kube-vip.io/finalizer]|' \
                      testing/manifests/sheffield.yaml | kubectl -n kube-public apply -f -
                    kubectl create deployment other --image nginx --field-manager manager";
            shell.run(twin).await?;
            let state =
                format!("{INVENTORY}\nkubectl --context sheffield get multiclusters,deployments -o yaml");
            let before = shell.run(&state).await?;

            shell.fails("flagship migrate --context sheffield", &["in one cluster only"]).await?;
            shell.run("flagship migrate --context sheffield --alone --adopt-all --dry-run").await?;
            shell
                .fails("flagship migrate --context newyork,sheffield,leeds", &["context leeds not found"])
                .await?;
            let migrate = "flagship migrate --context newyork,sheffield";
            let obstacles = [
                "share the callsign",
                "has the same name as",
                "a second copy in kube-public",
                "did not create it",
            ];
            eprintln!("{}", shell.fails(migrate, &obstacles).await?);
            shell
                .fails(
                    &format!("{migrate} --drop kube-public/sheffield --drop default/newyork"),
                    &["leave no member"],
                )
                .await?;
            let decided = format!("{migrate} --drop kube-public/sheffield@newyork --adopt-all");
            let delete = "kubectl --context newyork delete deployment --namespace default other";
            shell.fails(&decided, &[delete]).await?;
            ensure!(shell.run(&state).await? == before, "a refusal or a dry run changed something");

            shell.says(&format!("{delete}\n{decided}"), &["nginx-deployment2 adopted"]).await?;
            let edit = "k='kubectl --context sheffield'
                $k get multicluster sheffield -o jsonpath={.spec.payload} | sed s/nginx:latest/edited/ |
                  $k apply --server-side --field-manager flagship --dry-run=server -f -";
            shell.run(edit).await?;
            shell.says("kubectl -n kube-public get multiclusters", &["No resources found"]).await?;
            shell.run("kubectl -n $SYSTEM rollout status $DAEMON").await?;
            shell.run("flagship install --check --context newyork,sheffield").await.map(drop)
        },
    );
}

#[test]
fn a_second_fleet_keeps_its_rights_and_starts_no_second_payload() {
    with_clusters("a_second_fleet_keeps_its_rights_and_starts_no_second_payload", &[1, 1], async |shell| {
        predecessor(shell, "manager").await?;
        let blue = r#"sed 's/federation/blue/; s|^metadata:|&\n  finalizers: [kube-vip.io/payload]|' \
              testing/manifests/newyork.yaml | kubectl -n kube-public apply -f -
            kubectl -n kube-public create deployment nginx-deployment2 --image nginx
            kubectl -n $SYSTEM patch service multi-cluster-service --patch '{"spec":{"type":"NodePort"}}'"#;
        shell.run(blue).await?;
        shell.fails("flagship install --check", &["--service-type NodePort"]).await?;
        let migrate = "flagship migrate --context newyork,sheffield --dry-run";
        let said = shell
            .fails(migrate, &["its payload in namespace kube-public", "would bootstrap fleet federation"])
            .await?;
        for command in said.lines().filter(|line| line.trim_start().starts_with("kubectl ")) {
            shell.run(command).await?;
        }
        shell.says(migrate, &["--service-type NodePort"]).await.map(drop)
    });
}
