use std::sync::Mutex;

use flagship_node::{ElectionRecord, Vote};
use flagship_types::{FleetConfig, Term};
use kube::Client;
use serde_json::{Value, json};

use super::*;
use crate::daemon::ports::NoObserver;
use crate::fixtures::{api_server, refusal};

/// An API server with one object, which counts versions and refuses old ones.
#[derive(Default)]
struct Object {
    version: u64,
    uid: &'static str,
    status: Value,
    /// The statuses of all accepted patches.
    patches: Vec<Value>,
    /// Whether patches are answered with an error.
    down: bool,
}

impl Object {
    fn body(&self) -> Value {
        json!({
            "apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster",
            "metadata": {
                "name": "newyork", "namespace": "default", "uid": self.uid,
                "resourceVersion": self.version.to_string(),
            },
            "spec": {"port": 9990, "callsign": "federation"}, "status": self.status,
        })
    }

    fn answer(&mut self, method: &str, body: &Value) -> (u16, Value) {
        if self.down {
            return refusal(503, "ServiceUnavailable");
        }
        if method == "PATCH" {
            if body["metadata"]["resourceVersion"] != json!(self.version.to_string()) {
                return refusal(409, "Conflict");
            }
            self.version += 1;
            json_patch::merge(&mut self.status, &body["status"]);
            self.patches.push(body["status"].clone());
        }
        (200, self.body())
    }
}

fn server() -> (Arc<Mutex<Object>>, Client) {
    let object = Arc::new(Mutex::new(Object { version: 1, uid: "u-1", ..Default::default() }));
    let shared = Arc::clone(&object);
    (object, api_server(move |method, _, body| shared.lock().unwrap().answer(method, &body)))
}

async fn open(client: Client) -> StatusHandle {
    open_with(client, Recall::default()).await
}

async fn open_with(client: Client, recall: Recall) -> StatusHandle {
    let caller = Caller::new(Arc::new(NoObserver));
    let api = Api::namespaced(client, "default");
    StatusWriter::open(api, caller, "newyork", "u-1", "pod-1", recall).await.unwrap().0
}

fn record(term: u64) -> DurableRecord {
    let election = ElectionRecord {
        version: term,
        vote: Some(Vote { term: Term(term), candidate: "newyork".parse().unwrap() }),
        held: Some(Term(term)),
        term: Term(term),
        ..ElectionRecord::new(FleetConfig::default())
    };
    DurableRecord { epoch: Epoch(99), election }
}

fn fleet() -> Callsign {
    "federation".parse().unwrap()
}

fn shown(role: &str) -> Picture {
    let status = MultiClusterStatus { role: Some(role.into()), ..Default::default() };
    let ready = Condition {
        remedy: None,
        which: ConditionType::Ready,
        status: Some(true),
        reason: "Standby".into(),
        message: "fine".into(),
    };
    Picture { status, conditions: vec![ready] }
}

#[tokio::test(start_paused = true)]
async fn what_programs_act_on_passes_the_statuses_that_wait_for_their_turn() {
    let (object, client) = server();
    let member = flagship_payload::SharedApi::default()
        .member(&flagship_payload::Owner { namespace: "default".into(), name: "newyork".into() });
    let caller = Caller::new(Arc::new(NoObserver)).queued(member.clone());
    let api = Api::namespaced(client, "default");
    let status =
        StatusWriter::open(api, caller, "newyork", "u-1", "pod-1", Recall::default()).await.unwrap().0;
    let others = futures::future::join_all((0..1000).map(async |_| drop(member.seat(Urgency::Report).await)));
    let changes: [fn(&mut MultiClusterStatus); 7] = [
        |status| status.role = Some("Leader".into()),
        |status| status.leading = true,
        |status| status.leader = Some("newyork".into()),
        |status| {
            let entry = json!({"version": "v1", "kind": "Service", "name": "web", "state": "Pending"});
            status.inventory.push(serde_json::from_value(entry).unwrap());
        },
        |status| status.inventory[0].name = "shop".into(),
        |status| status.job_runs.push(Default::default()),
        |status| {
            let answer = json!({"id": "1", "verb": "pause", "accepted": true, "message": "", "time": "2026-01-01T00:00:00Z"});
            status.last_order = serde_json::from_value(answer).unwrap();
        },
    ];
    let writes_after = async |picture: &Picture| {
        status.show(picture.clone());
        tokio::time::sleep(DEBOUNCE * 2).await;
        object.lock().unwrap().patches.len()
    };
    let mut picture = shown("Standby");
    tokio::join!(others, async {
        assert_eq!(writes_after(&picture).await, 0);
        for (before, change) in changes.into_iter().enumerate() {
            change(&mut picture.status);
            assert_eq!(writes_after(&picture).await, before + 1);
        }
        picture.conditions.push(Condition::new(ConditionType::SplitBrainProtected, false, "CannotStop", ""));
        assert_eq!(writes_after(&picture).await, changes.len() + 1);
        picture.conditions[0].message = "for people".into();
        picture.status.leader = None;
        picture.status.inventory[0].uid = "u-2".into();
        assert_eq!(writes_after(&picture).await, changes.len() + 1);
    });
    assert_eq!(writes_after(&picture).await, changes.len() + 2);
}

#[tokio::test]
async fn what_must_be_durable_is_written_before_the_answer() {
    let (object, client) = server();
    let status = open(client).await;
    let start = status.begin().await.unwrap();
    assert_eq!(object.lock().unwrap().status["holder"], "pod-1");
    assert_eq!(object.lock().unwrap().status["epoch"], json!(start.epoch.0));
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    let stored = object.lock().unwrap().status.clone();
    assert_eq!(stored["vote"], json!({"term": 7, "candidate": "newyork", "configVersion": 0}));
    assert_eq!((&stored["heldTerm"], &stored["callsign"]), (&json!(7), &json!("federation")));
    let mut done = record(8);
    done.election.held = None;
    status.store(&fleet()).persist(&done).await.unwrap();
    assert_eq!(object.lock().unwrap().status.get("heldTerm"), None, "what is over is removed");
}

#[tokio::test]
async fn a_conflict_is_read_again_and_only_our_fields_are_merged() {
    let (object, client) = server();
    let status = open(client).await;
    {
        let mut object = object.lock().unwrap();
        object.version = 50;
        object.status = json!({"role": "Standby"});
    }
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    let object = object.lock().unwrap();
    assert_eq!(object.patches.len(), 1);
    assert_eq!((&object.status["role"], &object.status["term"]), (&json!("Standby"), &json!(7)));
}

#[tokio::test]
async fn another_object_of_the_same_name_is_left_alone() {
    let (object, client) = server();
    let status = open(client).await;
    {
        let mut object = object.lock().unwrap();
        (object.version, object.uid) = (2, "u-2");
    }
    assert!(status.store(&fleet()).persist(&record(7)).await.is_err());
    assert!(object.lock().unwrap().patches.is_empty());
}

#[tokio::test]
async fn a_newer_process_is_not_written_over() {
    let (object, client) = server();
    let status = open(client).await;
    status.begin().await.unwrap();
    {
        let mut object = object.lock().unwrap();
        object.version += 1;
        object.status["epoch"] = json!(i64::MAX);
        object.status["holder"] = json!("pod-2");
    }
    let error = status.store(&fleet()).persist(&record(7)).await.unwrap_err();
    assert!(error.to_string().contains("pod-2"), "{error}");
    assert_eq!(status.usurper().borrow().as_deref(), Some("pod-2"), "which ends the session");
}

#[tokio::test]
async fn an_unanswered_write_is_not_taken_for_done() {
    let (object, client) = server();
    let status = open(client).await;
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    object.lock().unwrap().down = true;
    assert!(status.store(&fleet()).persist(&record(8)).await.is_err());
    {
        // It had arrived after all.
        let mut object = object.lock().unwrap();
        object.down = false;
        object.version += 1;
        object.status["term"] = json!(8);
    }
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    assert_eq!(
        object.lock().unwrap().status["term"],
        json!(7),
        "compared with what is there, not what was thought"
    );
}

#[tokio::test(start_paused = true)]
async fn pictures_are_collected_and_never_loop() {
    let (object, client) = server();
    let status = open(client).await;
    for role in ["Joining", "Candidate", "Leader"] {
        status.show(shown(role));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(object.lock().unwrap().patches.len(), 1, "one write for three changes");
    assert_eq!(object.lock().unwrap().status["role"], "Leader");
    status.show(shown("Leader"));
    let mut later = shown("Leader");
    later.status.lead_since = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(Timestamp::now()));
    status.show(later);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(object.lock().unwrap().patches.len(), 1, "times alone are no change");
}

#[tokio::test(start_paused = true)]
async fn a_picture_waits_for_an_api_server_that_is_away() {
    let (object, client) = server();
    let status = open(client).await;
    object.lock().unwrap().down = true;
    status.show(shown("Leader"));
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(object.lock().unwrap().patches.is_empty());
    object.lock().unwrap().down = false;
    tokio::time::sleep(RETRY * 2).await;
    assert_eq!(object.lock().unwrap().status["role"], "Leader");
}

#[tokio::test]
async fn pictures_do_not_touch_what_is_durable() {
    let (object, client) = server();
    let status = open(client).await;
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    let mut picture = shown("Leader");
    picture.status.term = Some(1);
    picture.status.vote = None;
    status.show(picture);
    status.flush().await.unwrap();
    let stored = object.lock().unwrap().status.clone();
    assert_eq!(
        (&stored["term"], &stored["vote"]["term"], &stored["role"]),
        (&json!(7), &json!(7), &json!("Leader"))
    );
}

#[test]
fn conditions_that_nothing_is_said_of_go() {
    let mut server = MultiClusterStatus::default();
    let stalled = Condition {
        remedy: None,
        which: ConditionType::Stalled,
        status: Some(true),
        reason: "InvalidSpec".into(),
        message: "spec.port".into(),
    };
    let both = Picture { conditions: vec![stalled, shown("x").conditions[0].clone()], ..shown("x") };
    server = compose(&server, &both, Timestamp::UNIX_EPOCH);
    assert_eq!(server.conditions.len(), 2);
    let later = compose(&server, &shown("x"), Timestamp::now());
    assert_eq!(later.conditions.len(), 1);
    assert_eq!(later.conditions[0].last_transition_time.0, Timestamp::UNIX_EPOCH, "Ready did not change");
}

/// The answer that a record is durable rests on what the API server has now: another process may serve the member, and may
/// have voted since.
#[tokio::test]
async fn a_record_is_not_durable_once_another_process_serves_the_member() {
    let (object, client) = server();
    let status = open(client).await;
    status.begin().await.unwrap();
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    {
        let mut object = object.lock().unwrap();
        object.version += 1;
        object.status["epoch"] = json!(i64::MAX);
        object.status["holder"] = json!("pod-2");
        object.status["vote"] = json!({"term": 9, "candidate": "sheffield", "configVersion": 0});
    }
    let again = status.store(&fleet()).persist(&record(7)).await;
    assert!(again.is_err(), "the vote on record is sheffield's by now, and pod-2 serves the member");
}

/// A CRD that does not know a field (an older one, or that of the proof of concept) drops it, and answers 200.
#[tokio::test]
async fn what_the_api_server_dropped_is_not_durable() {
    let object = Arc::new(Mutex::new(Object { version: 1, uid: "u-1", ..Default::default() }));
    let (shared, knows_all) = (Arc::clone(&object), Arc::new(Mutex::new(false)));
    let upgraded = Arc::clone(&knows_all);
    let client = api_server(move |method, _, body| {
        let mut object = shared.lock().unwrap();
        object.answer(method, &body);
        if !*upgraded.lock().unwrap() {
            object.status.as_object_mut().map(|status| status.remove("objectUid"));
            let vote = object.status.get_mut("vote").and_then(Value::as_object_mut);
            vote.map(|vote| vote.remove("stopGrace"));
        }
        (200, object.body())
    });
    let status = open(client).await;
    status.begin().await.expect("that a new field of little weight is missing holds nobody up");
    let mut promised = record(7);
    promised.election.promise =
        Some(flagship_node::Promise { lease: Duration::from_secs(3), stop_grace: Duration::from_secs(10) });
    let stored = status.store(&fleet()).persist(&promised).await;
    assert!(stored.unwrap_err().to_string().contains("status.vote.stopGrace"));
    let dropped = || status.recall.kept().dropped;
    assert_eq!((dropped(), status.recall.kept().old_crd), (vec!["status.vote.stopGrace".to_owned()], true));
    // What it did not change is no reason to refuse a request.
    status.change(|status| status.chosen = true).await.unwrap();
    *knows_all.lock().unwrap() = true;
    status.store(&fleet()).persist(&promised).await.unwrap();
    assert_eq!(dropped(), [""; 0], "the CRD was upgraded");
}

/// By a restore of etcd or of a backup while the daemon lives.
#[tokio::test]
async fn a_status_that_was_put_back_is_written_again() {
    let (object, client) = server();
    let status = open(client).await;
    status.begin().await.unwrap();
    status.store(&fleet()).persist(&record(3)).await.unwrap();
    let backup = object.lock().unwrap().status.clone();
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    let put_back = || {
        let mut object = object.lock().unwrap();
        object.version += 1;
        object.status = backup.clone();
        serde_json::from_value::<MultiClusterStatus>(backup.clone()).unwrap()
    };
    let term = || object.lock().unwrap().status["vote"]["term"].clone();
    put_back();
    status.show(shown("Standby"));
    status.flush().await.unwrap();
    assert_eq!(term(), json!(7), "this process voted in term 7, and the next one does not know");
    // Nothing else is to be written: it is seen by the watch.
    status.compare(&put_back());
    tokio::time::timeout(Duration::from_secs(5), async {
        while term() != json!(7) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await
    .unwrap();
    assert_eq!(status.recall.kept().put_back, 2);
    assert_eq!(memory::of(&status.read().await.unwrap()).vote.unwrap().term, 7);
}

/// An operator has a member forget its record while its daemon runs, as after a restore.
#[tokio::test]
async fn a_record_that_was_removed_is_not_written_again() {
    let (object, client) = server();
    let status = open(client).await;
    status.begin().await.unwrap();
    let mut voted = record(7);
    voted.election.config.version = flagship_types::ConfigVersion(3);
    status.store(&fleet()).persist(&voted).await.unwrap();
    {
        let mut object = object.lock().unwrap();
        object.version += 1;
        for field in ["configuration", "vote", "term", "heldTerm"] {
            object.status.as_object_mut().unwrap().remove(field);
        }
    }
    let again = status.store(&fleet()).persist(&record(8)).await;
    assert!(again.unwrap_err().to_string().contains("saved votes were removed"));
    assert_eq!(status.recall.kept().forgotten, 1);
    let start = status.begin().await.unwrap();
    assert_eq!((start.status.vote, start.status.term), (None, None));
    status.store(&fleet()).persist(&record(9)).await.unwrap();
}

/// A slow write of an earlier session arrives after the next one has begun.
#[tokio::test]
async fn an_earlier_session_writes_nothing_over_a_later_one() {
    let (object, client) = server();
    let recall = Recall::default();
    let one = open_with(client.clone(), recall.clone()).await;
    let first = one.begin().await.unwrap().epoch;
    one.store(&fleet()).persist(&DurableRecord { epoch: first, ..record(3) }).await.unwrap();
    let two = open_with(client, recall).await;
    let second = two.begin().await.unwrap().epoch;
    two.store(&fleet()).persist(&DurableRecord { epoch: second, ..record(7) }).await.unwrap();
    assert!(one.store(&fleet()).persist(&record(4)).await.is_err());
    one.show(shown("Leader"));
    assert!(one.flush().await.is_err());
    assert_eq!(object.lock().unwrap().status["vote"]["term"], json!(7));
}

/// A restore sets the replica's Lease back as well, so that this process takes it anew.
#[tokio::test]
async fn the_next_session_knows_what_the_last_one_wrote() {
    let (object, client) = server();
    let recall = Recall::default();
    let one = open_with(client.clone(), recall.clone()).await;
    one.begin().await.unwrap();
    one.store(&fleet()).persist(&record(3)).await.unwrap();
    let backup = object.lock().unwrap().status.clone();
    one.store(&fleet()).persist(&record(7)).await.unwrap();
    drop(one);
    {
        let mut object = object.lock().unwrap();
        object.version += 1;
        object.status = backup;
    }
    let start = open_with(client, recall).await.begin().await.unwrap();
    assert_eq!(start.status.vote.unwrap().term, 7);
}

/// What an operator does to a record that a process could not start with counts.
#[tokio::test]
async fn before_its_start_a_process_defends_no_memory() {
    let (object, client) = server();
    object.lock().unwrap().status = json!({"vote": {"term": 3, "candidate": "newyork", "configVersion": 0}});
    let status = open(client).await;
    status.show(shown("Joining"));
    status.flush().await.unwrap();
    {
        let mut object = object.lock().unwrap();
        object.version += 1;
        object.status.as_object_mut().unwrap().remove("vote");
    }
    status.show(shown("Standby"));
    status.flush().await.unwrap();
    assert_eq!(object.lock().unwrap().status.get("vote"), None);
}

#[tokio::test]
async fn only_a_member_that_outlives_its_object_stores_without_it() {
    let (object, client) = server();
    let recall = Recall::default();
    let status = open_with(client, recall.clone()).await;
    *object.lock().unwrap() = Object { version: 9, uid: "u-2", ..Default::default() };
    assert!(status.store(&fleet()).persist(&record(7)).await.is_err());
    recall.outlive_object();
    status.store(&fleet()).persist(&record(7)).await.unwrap();
    assert_eq!(status.read().await.unwrap().term, Some(7));
    assert!(object.lock().unwrap().patches.is_empty(), "another object has the name");
}

#[tokio::test(start_paused = true)]
async fn throttled_reads_and_writes_are_repeated_after_retry_after() {
    let (kept, rejects) = (crate::fixtures::KeptStatus::default(), std::sync::atomic::AtomicBool::new(true));
    let client = api_server(move |_, _, body| {
        if rejects.fetch_not(std::sync::atomic::Ordering::Relaxed) {
            return (429, json!({"code": 429, "details": {"retryAfterSeconds": 1}}));
        }
        (200, kept.answer(json!({"metadata": {"uid": "u"}, "spec": {"port": 9990}}), &body))
    });
    let (api, caller, began) =
        (Api::default_namespaced(client), Caller::new(Arc::new(NoObserver)), Instant::now());
    let (status, _) =
        StatusWriter::open(api, caller, "newyork", "u", "pod-1", Recall::default()).await.unwrap();
    assert_eq!(status.begin().await.unwrap().status.holder.as_deref(), Some("pod-1"));
    assert_eq!(began.elapsed(), Duration::from_secs(2));
}
