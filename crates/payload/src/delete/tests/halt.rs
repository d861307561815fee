//! The stop after a lost lease.

use super::*;
use crate::delete::halt::ASK_AGAIN;
use crate::inventory::grace::Endings;
use crate::model::error::ApiError;

#[tokio::test(start_paused = true)]
async fn everything_that_runs_is_asked_to_end_at_once_and_waited_for() {
    let bench = bench(&["web", "batch"], |server| {
        server.pod("web-a", "web-1", 30, "n1");
        server.pod("web-b", "web-1", 3, "n2");
        server.pod("batch-a", "batch-1", 0, "n1");
        server.pod("stranger", "another", 30, "n1");
    });
    let halted = async { bench.halt(10).await.unwrap() };
    let asked = async {
        bench.until(|server| server.deleted.len() == 7).await;
        {
            let server = bench.server.lock().unwrap();
            assert_eq!(server.graces("web-a"), [Some(8)]);
            assert_eq!(server.graces("web-b"), [Some(3)]);
            assert_eq!(server.graces("batch-a"), [Some(1)]);
            assert!(server.graces("stranger").is_empty(), "of another payload");
        }
        tokio::time::sleep(Duration::from_secs(600)).await;
        assert_eq!(bench.server.lock().unwrap().deleted.len(), 7, "asked once");
        for pod in ["web-a", "web-b", "batch-a"] {
            let waits = bench.tracker.borrow().waiting_for.clone();
            assert!(waits.is_some(), "it waits as long as there is one");
            bench.server.lock().unwrap().confirm(pod);
        }
    };
    let (gone, ()) = tokio::join!(halted, asked);
    assert_eq!(gone, 4, "Deployments and ReplicaSets");
    // The rest is deleted in order afterwards.
    assert_eq!(bench.tracker.borrow().inventory.ids(), [id("", "ConfigMap", "settings")]);
    assert_eq!(bench.tracker.borrow().waiting_for, None);
    let first = bench.permits.first.lock().unwrap().clone().unwrap();
    let chain = ["web-1", "batch-1"].map(|name| first.get(&id("apps", "ReplicaSet", name)).is_some());
    assert_eq!(chain, [true, true], "whose the pods are was noted before the first delete");
}

#[tokio::test(start_paused = true)]
async fn what_is_refused_keeps_nothing_else_running() {
    let bench = bench(&["bad", "good"], |server| {
        server.pod("good-a", "good-1", 30, "n1");
        server.refuses = Some(format!("{DEPLOYMENTS}/bad"));
    });
    let error = bench.halt(10).await.unwrap_err();
    assert!(error.to_string().contains("Deployment default/bad"), "{error}");
    let server = bench.server.lock().unwrap();
    assert_eq!(server.graces("good-a"), [Some(8)]);
    assert!(!server.objects.contains_key(&format!("{DEPLOYMENTS}/good")));
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_was_given_longer_is_given_less() {
    let bench = bench(&["web"], |server| {
        server.pod("web-a", "web-1", 30, "n1");
        server.pod("web-b", "web-1", 30, "n1");
        server.deleting("web-a", 1, 30);
        server.deleting("web-b", 1, 5);
    });
    let halted = async { bench.halt(10).await.unwrap() };
    let asked = async {
        bench.until(|server| !server.graces("web-a").is_empty()).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        let mut server = bench.server.lock().unwrap();
        assert_eq!(server.graces("web-a"), [Some(8)], "once is enough");
        assert!(server.graces("web-b").is_empty(), "it ends soon enough by itself");
        server.confirm("web-a");
        server.confirm("web-b");
    };
    tokio::join!(halted, asked);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_somebody_else_asked_late_gets_what_is_left() {
    let bench = bench(&["web"], |server| {
        server.pod("web-a", "web-1", 8, "n1");
        server.mute_after = Some(format!("{REPLICA_SETS}/web-1"));
    });
    let begin = Instant::now();
    let garbage_collector = async {
        tokio::time::sleep(Duration::from_secs(6)).await;
        {
            let mut server = bench.server.lock().unwrap();
            assert!(server.mute && server.graces("web-a").is_empty(), "{:?}", server.deleted);
            server.mute = false;
            server.mute_after = None;
            server.deleting("web-a", 0, 8);
        }
        bench.until(|server| !server.graces("web-a").is_empty()).await;
        let asked = begin.elapsed();
        tokio::time::sleep(Duration::from_secs(60)).await;
        let mut server = bench.server.lock().unwrap();
        let [Some(given)] = server.graces("web-a")[..] else { panic!("{:?}", server.graces("web-a")) };
        let ends = asked + Duration::from_secs(given.try_into().unwrap());
        assert!(ends <= Duration::from_millis(8_600), "{given} s from {asked:?}");
        server.confirm("web-a");
    };
    tokio::join!(bench.halt_again_and_again(), garbage_collector);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_ends_in_time_is_not_asked_at_every_round() {
    let bench = bench(&["web"], |server| {
        server.pod("web-a", "web-1", 30, "n1");
        server.pod("web-b", "web-1", 8, "n1");
        server.deleting("web-b", 0, 8);
        // Each round ends with this error, and the next one begins anew.
        server.refuses = Some(format!("{DEPLOYMENTS}/web"));
    });
    let rounds = async {
        tokio::time::sleep(Duration::from_secs(30)).await;
        let mut server = bench.server.lock().unwrap();
        assert!(server.deleted.len() > 100, "it is tried again");
        assert_eq!(server.graces("web-a"), [Some(8)], "by this process");
        assert_eq!(server.graces("web-b"), [], "by somebody else in time");
        server.refuses = None;
        server.confirm("web-a");
        server.confirm("web-b");
    };
    tokio::join!(bench.halt_again_and_again(), rounds);
    assert_eq!(bench.tracker.borrow().endings, Endings::default(), "nothing is left of them");
}

#[tokio::test]
async fn pods_of_a_node_that_does_not_answer_are_named_and_not_forced() {
    let bench = bench(&["web"], |server| {
        server.pod("web-a", "web-1", 30, "n1");
        server.pod("web-b", "web-1", 30, "n2");
        // Asked by an earlier process: the first should have ended long ago.
        server.deleting("web-a", 60, 8);
        server.deleting("web-b", 1, 8);
    });
    let mut seen = bench.tracker.subscribe();
    let halted = async { bench.halt(10).await.unwrap() };
    let told = async {
        let progress = seen.wait_for(|progress| !progress.unconfirmed.is_empty()).await.unwrap().clone();
        assert_eq!(progress.unconfirmed, ["Pod default/web-a on node n1"]);
        let waiting = progress.waiting_for.unwrap();
        assert!(waiting.contains(": kubectl delete pod web-a --namespace default --force)"), "{waiting}");
        let mut server = bench.server.lock().unwrap();
        assert!(server.graces("web-a").is_empty(), "asking again could forget it");
        server.confirm("web-a");
        server.confirm("web-b");
    };
    tokio::join!(halted, told);
    assert!(bench.tracker.borrow().unconfirmed.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_api_server_that_answers_again_costs_a_second() {
    let bench = bench(&["web"], |server| server.mute = true);
    let begin = Instant::now();
    let error = bench.halt(10).await.unwrap_err();
    assert!(matches!(error, DeleteError::Api(ApiError::Timeout { .. })), "{error}");
    assert_eq!(begin.elapsed(), USUAL);
    let begin = Instant::now();
    let answers_again = async {
        tokio::time::sleep(Duration::from_millis(900)).await;
        bench.server.lock().unwrap().mute = false;
    };
    let (halted, ()) = tokio::join!(bench.halt(10), answers_again);
    assert_eq!(halted, Ok(2), "it goes on where it was");
    assert!(begin.elapsed() < ASK_AGAIN * 2, "{:?}", begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn an_api_server_that_was_mute_is_asked_soon_after() {
    for mute in [900, 1_100, 2_900, 3_100, 5_500, 6_900] {
        let bench = bench(&["web"], |server| {
            server.mute = true;
            server.pod("web-a", "web-1", 30, "n1");
        });
        let begin = Instant::now();
        let mute = Duration::from_millis(mute);
        let answers_again = async {
            tokio::time::sleep(mute).await;
            bench.server.lock().unwrap().mute = false;
            bench.until(|server| !server.graces("web-a").is_empty()).await;
            let asked = begin.elapsed();
            assert!(
                asked < mute + ASK_AGAIN + Duration::from_millis(100),
                "{mute:?} mute, asked at {asked:?}"
            );
            // The pod ends in time all the same.
            let given = bench.server.lock().unwrap().graces("web-a")[0].unwrap();
            let given = Duration::from_secs(given.try_into().unwrap());
            assert!(asked + given <= Duration::from_millis(8_600), "{given:?} from {asked:?}");
            bench.server.lock().unwrap().confirm("web-a");
        };
        tokio::join!(bench.halt_again_and_again(), answers_again);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_api_server_still_gets_the_deletions() {
    let bench = bench(&["web"], |server| {
        server.slow = Duration::from_millis(1200);
        server.pod("web-a", "web-1", 30, "n1");
    });
    let begin = Instant::now();
    let halted = async { bench.halt(10).await.unwrap() };
    let asked = async {
        bench.until(|server| !server.graces("web-a").is_empty()).await;
        let took = begin.elapsed().as_secs();
        let left = 8_i64.saturating_sub(i64::try_from(took).unwrap()).max(1);
        let given = bench.server.lock().unwrap().graces("web-a")[0].unwrap();
        assert!((left - 1..=left).contains(&given) && given > 0, "{given} s after {took} s");
        bench.server.lock().unwrap().confirm("web-a");
    };
    tokio::join!(halted, asked);
}

/// Reading them takes 3.8 s, and deleting them 2.2 s: longer than the stop waits before it looks again.
#[tokio::test(start_paused = true)]
async fn hundreds_of_pods_are_deleted_without_a_pause_on_a_busy_api_server() {
    let mut bench = bench(&["web"], |server| {
        server.slow = Duration::from_millis(100);
        (0..600).for_each(|number| server.pod(&format!("web-{number}"), "web-1", 30, "n1"));
    });
    let owner = Owner { namespace: "default".into(), name: "newyork".into() };
    bench.cluster = bench.cluster.sharing(crate::SharedApi::default().member(&owner));
    let begin = Instant::now();
    tokio::select! {
        halted = bench.halt(10) => panic!("{halted:?}"),
        () = bench.until(|server| server.ends.len() == 600) => {}
    }
    assert!(begin.elapsed() < Duration::from_millis(7_500), "{:?}", begin.elapsed());
}

/// Each deletion takes longer than all that are to be asked for one after the other may take together.
#[tokio::test(start_paused = true)]
async fn a_slow_webhook_still_lets_pods_end_in_time() {
    let bench = bench(&["web"], |server| {
        server.slow_webhook = Duration::from_secs(4);
        server.pod("web-a", "web-1", 30, "n1");
    });
    let begin = Instant::now();
    let ended = async {
        // Another cluster starts the payload after 1.05 times the stop grace.
        tokio::time::sleep_until(begin + Duration::from_millis(10_500)).await;
        let mut server = bench.server.lock().unwrap();
        let left: Vec<_> = server.objects.keys().filter(|path| !path.starts_with(PODS)).collect();
        assert!(left.is_empty(), "{left:?}");
        assert!(server.ends["web-a"] <= begin + Duration::from_millis(10_100), "{:?}", server.deleted);
        server.confirm("web-a");
    };
    tokio::join!(bench.halt_again_and_again(), ended);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_deleted_without_leave() {
    let mut bench = bench(&["web"], |server| server.pod("web-a", "web-1", 30, "n1"));
    bench.permits.denied = true;
    let error = bench.halt(10).await.unwrap_err();
    assert!(matches!(error, DeleteError::Denied(_)), "{error}");
    assert!(bench.server.lock().unwrap().deleted.is_empty());
}

#[tokio::test(start_paused = true)]
async fn what_custom_resources_run_is_told_to_end_too() {
    let bench = bench(&["web"], |server| server.put(DATABASES, "main", None, &json!({})));
    let entry = Entry { version: "v1".into(), uid: uid("main"), generation: 1, state: ObjectState::Ready };
    bench
        .tracker
        .send_modify(|progress| progress.inventory.insert(id("db.example.com", "Database", "main"), entry));
    bench.halt(10).await.unwrap();
    let server = bench.server.lock().unwrap();
    assert!(server.deleted.contains(&(format!("{DATABASES}/main"), None)), "{:?}", server.deleted);
}

const OWNERS: &str = "/apis/apps/v1/namespaces/default/owners";

/// A database whose operator makes a set of its own kind, and that the pods: they ask for half an hour.
#[tokio::test(start_paused = true)]
async fn pods_of_custom_resources_get_no_longer_than_others() {
    let bench = bench(&["web"], |server| {
        server.put(DATABASES, "main", None, &json!({}));
        server.put(OWNERS, "main-set", Some("main"), &json!({}));
        server.put(OWNERS, "others", None, &json!({}));
        server.pod("main-0", "main-set", 1800, "n1");
        server.pod("stranger", "others", 1800, "n1");
        server.pod("named", "others", 1800, "n1");
        let named = server.objects.get_mut(&format!("{PODS}/named")).unwrap();
        named["metadata"]["labels"] = json!({"kube-vip.io/multicluster": "default.newyork"});
    });
    let entry = Entry { version: "v1".into(), uid: uid("main"), generation: 1, state: ObjectState::Ready };
    bench
        .tracker
        .send_modify(|progress| progress.inventory.insert(id("db.example.com", "Database", "main"), entry));
    tokio::join!(async { bench.halt(10).await.unwrap() }, async {
        bench.until(|server| server.graces("main-0") == [Some(8)]).await;
        bench.until(|server| server.graces("named") == [Some(8)]).await;
        bench.server.lock().unwrap().confirm("main-0");
        bench.server.lock().unwrap().confirm("named");
        // Its set was not deleted yet when the operator looked.
        bench.server.lock().unwrap().pod("main-1", "main-set", 1800, "n1");
        bench.until(|server| !server.graces("main-1").is_empty()).await;
        let named = || bench.tracker.borrow().restarted.join(" ");
        while !named().contains("Pod default/main-1 (created by db-operator for Owner main-set)") {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        bench.server.lock().unwrap().confirm("main-1");
    });
    assert!(bench.server.lock().unwrap().graces("stranger").is_empty(), "it is somebody else's");
}

#[tokio::test(start_paused = true)]
async fn a_throttled_stop_keeps_its_deadline() {
    let pods: Vec<_> = (0..40).map(|n| format!("web-{n}-a")).collect();
    let bench = bench(&["web"], |server| {
        server.throttled = Some(0);
        pods.iter().for_each(|pod| server.pod(pod, "web-1", 30, "n1"));
    });
    let deadline = Instant::now() + Duration::from_millis(8_600);
    tokio::join!(bench.halt_again_and_again(), async {
        bench.until(|server| server.ends.len() == pods.len()).await;
        let mut server = bench.server.lock().unwrap();
        assert!(server.ends.values().all(|end| *end <= deadline), "{:?}", server.deleted);
        pods.iter().for_each(|pod| server.confirm(pod));
    });
}
