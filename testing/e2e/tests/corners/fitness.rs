//! A standby's warnings reach the user, with the RBAC permissions of the default installation.

use anyhow::{Context, Result, ensure};
use flagship_e2e::{World, e2e};
use serde_json::json;

/// The output of a verb, whatever its exit code.
fn output(world: &World, args: &[&str]) -> String {
    let kubeconfig = world.kubeconfig().display().to_string();
    let clusters = ["--kubeconfig", &kubeconfig, "--context=newyork", "--context=sheffield"];
    let said =
        world.fleet.flagship.run(&[args, &clusters].concat()).unwrap_or_else(|error| format!("{error:#}"));
    eprintln!("$ flagship {}\n{said}", args.join(" "));
    said
}

fn every_verb_names(world: &World, words: &[&str]) -> Result<()> {
    for verb in [&["status"][..], &["check"], &["switchover", "--dry-run"], &["drill", "--dry-run"]] {
        let said = output(world, verb);
        ensure!(words.iter().all(|word| said.contains(word)), "{verb:?} does not name all of {words:?}");
    }
    Ok(())
}

fn payload() -> Result<String> {
    Ok(World::two()?[0].object["spec"]["payload"].as_str().context("a payload")?.to_owned())
}

#[test]
fn a_standby_names_missing_secrets_and_is_unfit_without_its_volume() {
    e2e("a_standby_names_missing_secrets_and_is_unfit_without_its_volume", World::two(), async |world| {
        let (newyork, _) = world.settle().await?;
        let pod = "      imagePullSecrets: [{name: registry-login}]
      volumes: [{name: s, csi: {driver: secrets-store.csi.k8s.io}}, {name: t, secret: {secretName: synced-token}}]
      containers:";
        let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web"}, "spec": {
            "tls": [{"secretName": "web-https"}], "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}});
        let payload = format!("{}\n---\n{ingress}", payload()?.replace("      containers:", pod));
        newyork.patch(&json!({"spec": {"payload": payload}})).await?;
        world.condition("newyork", "Ready", "True", "web-https").await?;
        every_verb_names(world, &["registry-login", "synced-token", "web-https"])?;

        let pvc = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "files"}, "spec": {
            "volumeName": "west-volume", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
        newyork.patch(&json!({"spec": {"payload": format!("{payload}\n---\n{pvc}")}})).await?;
        world.condition("newyork", "Stalled", "True", "ReferenceMissing").await?;
        every_verb_names(world, &["west-volume", "registry-login", "synced-token", "web-https"])
    });
}

#[test]
fn a_standby_reports_that_it_cannot_pull_images() {
    e2e("a_standby_reports_that_it_cannot_pull_images", World::two(), async |world| {
        let (newyork, _) = world.settle().await?;
        // The payload's pods get the default, and the pulling pods request less than the minimum.
        let limits = json!([{"type": "Container", "min": {"cpu": "50m"}, "defaultRequest": {"cpu": "50m"}}]);
        let range = json!({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "floor", "namespace": "default"},
            "spec": {"limits": limits}});
        newyork.cluster.apply(range).await?;
        newyork.patch(&json!({"spec": {"health": {"warm": true}}})).await?;
        world.condition("newyork", "Ready", "True", "minimum cpu").await?;
        world.event(newyork, "health.warm").await?;
        every_verb_names(world, &["health.warm"])?;
        ensure!(
            !output(world, &["status", "--fail-on-trouble"]).contains("exit"),
            "a warning counts as trouble"
        );

        newyork.patch(&json!({"spec": {"health": {"warm": false}}})).await?;
        let is_silent = |state: &clusters::watch::State| {
            !state.status("newyork", "conditions").to_string().contains("health.warm")
        };
        newyork
            .watch
            .wait("the warning is gone", std::time::Duration::from_secs(60), is_silent)
            .await
            .map(drop)
    });
}
