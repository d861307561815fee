//! A Kustomization that leaves everything behind, against the same API server in memory.

use super::*;

const KUSTOMIZE: &str = "kustomize.toolkit.fluxcd.io";
const APP: &str = "/apis/kustomize.toolkit.fluxcd.io/v1/namespaces/default/kustomizations/app";

/// It has made the Deployment db, and another Kustomization the Deployment other.
fn kustomized() -> Bench {
    let bench = bench(&[], |server| {
        server.put(
            &format!("/apis/{KUSTOMIZE}/v1/namespaces/default/kustomizations"),
            "app",
            None,
            &json!({}),
        );
        for (name, maker) in [("db", "app"), ("other", "another")] {
            server.deployment(name);
            server.pod(&format!("{name}-a"), &format!("{name}-1"), 30, "n1");
            let metadata = metadata_of(server, name);
            metadata["labels"] = json!({"kustomize.toolkit.fluxcd.io/name": maker,
                "kustomize.toolkit.fluxcd.io/namespace": "default"});
            metadata["managedFields"][0]["manager"] = json!("kustomize-controller");
        }
    });
    let entry = Entry { version: "v1".into(), uid: uid("app"), generation: 1, state: ObjectState::Ready };
    bench
        .tracker
        .send_modify(|progress| progress.inventory.insert(id(KUSTOMIZE, "Kustomization", "app"), entry));
    bench
}

fn metadata_of<'a>(server: &'a mut Server, deployment: &str) -> &'a mut Value {
    &mut server.objects.get_mut(&format!("{DEPLOYMENTS}/{deployment}")).unwrap()["metadata"]
}

/// Whether a move deletes the Deployment db after this change.
async fn db_goes(change: impl FnOnce(&mut Server)) -> bool {
    let bench = kustomized();
    bench.server.lock().unwrap().confirm("db-a");
    change(&mut bench.server.lock().unwrap());
    bench.cluster.delete_all(&owner(), &bench.permits, USUAL, &bench.tracker).await.unwrap();
    !bench.server.lock().unwrap().objects.contains_key(&format!("{DEPLOYMENTS}/db"))
}

fn owner() -> Owner {
    Owner { namespace: "default".into(), name: "newyork".into() }
}

#[tokio::test(start_paused = true)]
async fn a_move_waits_for_the_pods_of_what_was_made() {
    let bench = kustomized();
    bench.server.lock().unwrap().deleting("db-a", 0, 30);
    let delete =
        async || bench.cluster.delete_all(&owner(), &bench.permits, USUAL * 60, &bench.tracker).await;
    assert!(tokio::time::timeout(USUAL, delete()).await.is_err(), "it did not wait");
    let recorded = bench.permits.first.lock().unwrap().clone().unwrap();
    assert!(recorded.get(&id("apps", "ReplicaSet", "db-1")).is_some(), "noted before the first delete");
    assert!(tokio::time::timeout(USUAL, delete()).await.is_err(), "the next try forgot the pod");
    bench.server.lock().unwrap().confirm("db-a");
    delete().await.unwrap();
    let left: Vec<String> = bench.server.lock().unwrap().objects.keys().cloned().collect();
    assert_eq!(
        left,
        [format!("{PODS}/other-a"), format!("{DEPLOYMENTS}/other"), format!("{REPLICA_SETS}/other-1")]
    );
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_ends_the_pods_of_what_was_made() {
    let bench = kustomized();
    let ended = async {
        bench.until(|server| server.graces("db-a") == [Some(8)]).await;
        bench.server.lock().unwrap().confirm("db-a");
    };
    join(bench.halt(10), ended).await.0.unwrap();
    assert!(bench.server.lock().unwrap().graces("other-a").is_empty());
}

#[tokio::test(start_paused = true)]
async fn what_was_noted_for_a_stop_that_was_called_off_is_not_pruned() {
    let mut bench = kustomized();
    bench.permits.denied = true;
    bench.cluster.delete_all(&owner(), &bench.permits, USUAL, &bench.tracker).await.unwrap_err();
    let noted = [id("apps", "Deployment", "db"), id("apps", "ReplicaSet", "db-1")];
    assert!(noted.iter().all(|id| bench.tracker.borrow().inventory.get(id).is_some()));
    let pruned =
        bench.cluster.delete(&noted, &owner(), &bench.permits, Purpose::Prune, USUAL, &bench.tracker).await;
    assert_eq!(pruned, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_maker_that_cannot_be_read_or_searched_stays() {
    for (path, code) in [(APP, 401), (APP, 500), (APP, 503), (APP, 504), (DEPLOYMENTS, 503)] {
        let bench = kustomized();
        bench.server.lock().unwrap().unreadable = Some((path.into(), code, "not now"));
        bench.halt(10).await.unwrap_err();
        bench.cluster.delete_all(&owner(), &bench.permits, USUAL, &bench.tracker).await.unwrap_err();
        assert!(bench.server.lock().unwrap().deleted.is_empty(), "{path} {code}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_maker_that_somebody_else_deleted_is_still_followed() {
    assert!(db_goes(|server| drop(server.objects.remove(APP))).await);
}

#[tokio::test(start_paused = true)]
async fn labels_alone_prove_nothing() {
    assert!(
        !db_goes(|server| metadata_of(server, "db")["managedFields"][0]["manager"] = json!("kubectl")).await
    );
    let unread = json!([{"apiVersion": "example.com/v1", "kind": "Hidden", "name": "a", "uid": "a"}]);
    assert!(!db_goes(|server| metadata_of(server, "db")["ownerReferences"] = unread).await);
}

#[tokio::test(start_paused = true)]
async fn the_inventory_of_flux_decides_unless_it_may_lag() {
    for (listed, ready, goes) in [("db", "True", true), ("web", "True", false), ("web", "Unknown", true)] {
        let status = json!({"conditions": [{"type": "Ready", "status": ready}],
            "inventory": {"entries": [{"id": format!("default_{listed}_apps_Deployment")}]}});
        assert_eq!(db_goes(|server| server.objects.get_mut(APP).unwrap()["status"] = status).await, goes);
    }
}
