//! A payload that is applied to another cluster, or with the rights of an account.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clusters::fleet::{Plan, leads};
use flagship_e2e::{World, e2e};
use kube::Api;
use kube::api::DeleteParams;
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);

/// Two clusters, of which one has a member whose payload is applied like this.
fn alone(apply: Value) -> Result<Vec<Plan>> {
    let mut plans = World::two()?;
    plans[0].set("apply", apply);
    Ok(plans)
}

#[test]
fn a_payload_goes_where_its_kubeconfig_leads_and_leaves_with_its_object() {
    let plans = alone(json!({"kubeConfig": {"secretRef": {"name": "sheffield-kubeconfig"}}}));
    e2e("a_payload_goes_where_its_kubeconfig_leads_and_leaves_with_its_object", plans, async |world| {
        let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
        newyork.apply().await?;
        world.condition("newyork", "Stalled", "True", "Secret sheffield-kubeconfig does not exist").await?;
        let kubeconfig = std::fs::read_to_string(sheffield.cluster.admin_kubeconfig())?;
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "stringData": {"value": kubeconfig},
            "metadata": {"name": "sheffield-kubeconfig", "namespace": "default"},
        });
        newyork.cluster.apply(secret).await?;
        newyork.watch.wait("newyork leads", MINUTE, |state| leads(state, "newyork")).await?;
        sheffield.watch.wait("its payload runs in sheffield", MINUTE, clusters::fleet::payload_ready).await?;
        world.condition("newyork", "Ready", "True", "the payload is running in this cluster").await?;
        ensure!(!newyork.state().present(), "it is in its own cluster, too");

        // The way back to where the payload is stays known.
        let secrets: Api<k8s_openapi::api::core::v1::Secret> =
            Api::namespaced(newyork.cluster.client().await?, "default");
        secrets
            .delete("sheffield-kubeconfig", &DeleteParams::default())
            .await
            .context("delete the Secret")?;
        newyork.delete().await?;
        ensure!(!sheffield.state().present(), "the object went before its payload");
        Ok(())
    });
}

#[test]
fn a_payload_is_applied_with_the_rights_of_its_account_and_stopped_without_them() {
    let plans = alone(json!({"serviceAccountName": "deployer"}));
    e2e(
        "a_payload_is_applied_with_the_rights_of_its_account_and_stopped_without_them",
        plans,
        async |world| {
            let newyork = world.member("newyork");
            newyork.apply().await?;
            let refused = "User \"system:serviceaccount:default:deployer\" cannot";
            world.condition("newyork", "Stalled", "True", refused).await?;
            let binding = json!({
                "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                "metadata": {"name": "deployer", "namespace": "default"},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
                "subjects": [{"kind": "ServiceAccount", "name": "deployer", "namespace": "default"}],
            });
            newyork.cluster.apply(binding).await?;
            newyork.wait_leading(MINUTE).await?;

            let bindings: Api<k8s_openapi::api::rbac::v1::RoleBinding> =
                Api::namespaced(newyork.cluster.client().await?, "default");
            bindings.delete("deployer", &DeleteParams::default()).await.context("delete the RoleBinding")?;
            newyork.delete().await?;
            ensure!(!newyork.state().present(), "the object went before its payload");
            Ok(())
        },
    );
}
