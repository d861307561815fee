//! A custom resource whose finalizer nobody removes, next to a younger Deployment outside the payload.

use super::*;

fn metadata<'a>(server: &'a mut Server, place: &str, name: &str) -> &'a mut Value {
    &mut server.objects.get_mut(&format!("{place}/{name}")).unwrap()["metadata"]
}

/// The field managers of the resource and of the Deployment, and more of the Deployment's metadata.
fn scene(operator: &str, authors: &[&str], more: &Value) -> Bench {
    let bench = bench(&[], |server| {
        server.put(DATABASES, "main", None, &json!({}));
        let main = metadata(server, DATABASES, "main");
        main["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        main["finalizers"] = json!(["db.example.com/drain"]);
        main["managedFields"][0]["manager"] = json!(operator);
        server.put(DEPLOYMENTS, "app", None, &json!({}));
        server.pod("app-a", "app", 30, "n1");
        metadata(server, PODS, "app-a")["ownerReferences"][0]["kind"] = json!("Deployment");
        let app = metadata(server, DEPLOYMENTS, "app");
        app["labels"] = json!({});
        app["managedFields"] = authors.iter().map(|name| json!({"manager": name})).collect();
        app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        server.unreadable =
            Some(("/apis/other.io/v1/namespaces/default/caches/cache".into(), 403, "Forbidden"));
    });
    let entry = Entry { version: "v1".into(), uid: uid("main"), generation: 1, state: ObjectState::Ready };
    bench
        .tracker
        .send_modify(|progress| progress.inventory.insert(id("db.example.com", "Database", "main"), entry));
    bench
}

async fn stop(bench: &Bench, timeout: u64) -> Result<usize, DeleteError> {
    let owner = Owner { namespace: "default".into(), name: "newyork".into() };
    let stopped =
        bench.cluster.delete_all(&owner, &bench.permits, Duration::from_secs(timeout), &bench.tracker).await;
    assert_eq!(bench.server.lock().unwrap().deleted, [], "a guess deletes nothing");
    stopped
}

fn owned_by(api_version: &str, kind: &str, name: &str) -> Value {
    json!({"ownerReferences": [{"apiVersion": api_version, "kind": kind, "name": name, "uid": uid(name)}]})
}

#[tokio::test(start_paused = true)]
async fn an_unrelated_workload_does_not_block_the_stop() {
    for (operator, author, more) in [
        ("flagship", "kubectl-client-side-apply", json!({})),
        ("flagship", "helm", json!({})),
        ("db-operator", "some-pipeline", json!({})),
        ("db-operator", "cache-operator", owned_by("other.io/v1", "Cache", "cache")),
    ] {
        assert_eq!(stop(&scene(operator, &[author], &more), 30).await, Ok(1), "{author}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_timeout_calls_a_planned_move_off_and_does_not_restart_the_wait() {
    let bench = scene("flagship", &["helm"], &json!({}));
    assert!(matches!(stop(&bench, 5).await, Err(DeleteError::Stuck { .. })));
    assert_eq!(stop(&bench, 5).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_possible_dependent_blocks_until_the_printed_command_is_run() {
    for (operator, authors, more) in [
        ("flagship", &["helm"][..], owned_by("db.example.com/v1", "Database", "main")),
        ("flagship", &["helm"], json!({"labels": {"db.example.com/role": "primary"}})),
        ("flagship", &["unknown", "kubectl-edit"], json!({})),
        ("db-operator", &["db-operator"], json!({})),
        ("db-operator", &["unknown"], json!({"labels": {"instance": "main"}})),
    ] {
        let bench = scene(operator, authors, &more);
        let message = stop(&bench, 30).await.unwrap_err().to_string();
        assert!(message.contains("Deployment default/app may belong to it"), "{message}");
        assert!(message.contains("' database.db.example.com main --namespace default)"), "{message}");
        let patch: Value = serde_json::from_str(message.split('\'').nth(1).unwrap()).unwrap();
        metadata(&mut bench.server.lock().unwrap(), DATABASES, "main")["annotations"] =
            patch["metadata"]["annotations"].clone();
        stop(&bench, 30).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_resource_that_may_outlive_the_stop_is_never_to_be_marked_keep() {
    let bench = scene("flagship", &["helm"], &owned_by("db.example.com/v1", "Database", "main"));
    bench.server.lock().unwrap().unreadable = Some((format!("{DATABASES}/main"), 403, "Forbidden"));
    let message = stop(&bench, 30).await.unwrap_err().to_string();
    assert!(message.contains(": kubectl delete database.") && !message.contains("patch"), "{message}");
}
