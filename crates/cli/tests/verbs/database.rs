//! What `status`, `explain`, `force-lead`, `drain`, `check` and `payload lint` say about a database.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use flagship_cli::Exit;
use flagship_database::{Names, Preset};
use serde_json::{Value, json};

use crate::operator::answer;
use crate::support::{self, Api, Fleet, said, text};

pub(crate) const OBJECT: &str = "/apis/postgresql.cnpg.io/v1/namespaces/default/clusters/db";
pub(crate) const PROBE: &str = "/api/v1/namespaces/default/pods/https:db-1:8000/proxy/pg/status";
const IN_PAYLOAD: &str = "{apiVersion: postgresql.cnpg.io/v1, kind: Cluster, metadata: {name: db}}";

/// Changes the clusters of the leader and of the other member.
pub(crate) type Change = fn(&mut Api, &mut Api);

fn cluster(member: &str, peer: &str) -> Value {
    let connection = json!({"user": "streaming_replica", "tcp_user_timeout": "5000", "application_name": format!("{member}-db-0")});
    json!({
        "apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster",
        "metadata": {"name": "db", "namespace": "default", "uid": member, "resourceVersion": "7", "labels": {"a": "b"}},
        "spec": {
            "instances": 1, "smartShutdownTimeout": 0, "bootstrap": {"pg_basebackup": {"source": peer}},
            "replica": {"self": member, "source": peer, "primary": "newyork"},
            "postgresql": {"synchronous": {"number": 1}},
            "externalClusters": [{"name": member}, {"name": peer, "connectionParameters": connection}],
        },
        "status": {"currentPrimary": "db-1", "systemID": "42"},
    })
}

/// newyork has the primary, and the copy of sheffield has diverged.
pub(crate) async fn fleet(change: impl FnOnce(&mut Api, &mut Api)) -> Fleet {
    let fleet = support::fleet().await;
    let site =
        Preset::built_in("cloudnative-pg").unwrap().site(Names::default(), Default::default()).unwrap();
    let seen = site.observe(&cluster("newyork", "sheffield"), None);
    for (api, member, peer) in
        [(&fleet.newyork, "newyork", "sheffield"), (&fleet.sheffield, "sheffield", "newyork")]
    {
        let api = &mut *api.lock().unwrap();
        api.on_write = Some(std::sync::Arc::new(|_, _, _| 403));
        api.others.insert(OBJECT, cluster(member, peer));
        api.others.insert(
            PROBE,
            json!({"isPrimary": member == "newyork", "currentLsn": "0/9", "receivedLsn": "0/9"}),
        );
        spec(api)["database"] = json!({"preset": "cloudnative-pg", "name": "db"});
        spec(api)["election"] = json!({"mode": "Quorum", "voters": ["newyork", "sheffield", "paris"]});
        status(api)["members"][1] = json!({"name": "paris", "state": "Alive", "role": "Witness"});
        status(api)["database"] = json!({"name": "db", "members": [
            {"name": "newyork", "role": "Primary", "inSync": true}, {"name": "sheffield", "role": "Diverged"}]});
        status(api)["configuration"] = json!({
            "version": 770, "mode": "Quorum", "voters": ["newyork", "sheffield", "paris"], "failback": "Manual",
            "failbackDelay": "1s", "restartGrace": "3s",
            "inSync": {"primary": {"member": "newyork", "id": format!("{:x}", seen.id)},
                "identity": format!("{:x}", seen.identity), "fork": "0", "aloneSince": format!("{:x}", 1_772_334_000)},
        });
    }
    change(&mut fleet.newyork.lock().unwrap(), &mut fleet.sheffield.lock().unwrap());
    fleet
}

pub(crate) fn spec(api: &mut Api) -> &mut Value {
    &mut api.objects[0]["spec"]
}

pub(crate) fn status(api: &mut Api) -> &mut Value {
    &mut api.objects[0]["status"]
}

pub(crate) fn set(api: &mut Api) -> &mut Value {
    &mut status(api)["configuration"]["inSync"]
}

pub(crate) fn object(api: &mut Api) -> &mut Value {
    api.others.get_mut(OBJECT).unwrap()
}

/// This member's status says that sheffield is in sync.
pub(crate) fn admit(api: &mut Api, version: i64) {
    status(api)["configuration"]["version"] = json!(version);
    set(api)["standby"] = json!({"member": "sheffield", "id": "1"});
    set(api)["aloneSince"] = json!("0");
    status(api)["database"]["members"][1] =
        json!({"name": "sheffield", "role": "Standby", "inSync": true, "lagBytes": 16});
}

/// The exit code, and the output in one line.
pub(crate) async fn run(fleet: &Fleet, line: &str) -> (Exit, String) {
    let mut args: Vec<_> = line.split(' ').chain(["--kubeconfig", &fleet.kubeconfig]).collect();
    args.extend((!line.contains("--context")).then_some("--context=newyork,sheffield"));
    let (exit, text) = said(&args).await;
    (exit, text.split_whitespace().collect::<Vec<_>>().join(" "))
}

pub(crate) async fn expect(fleet: &Fleet, line: &str, exit: Exit, words: &[&str]) {
    let said = run(fleet, line).await;
    assert!(
        said.0 == exit && words.iter().all(|words| said.1.contains(words)),
        "{line}: {words:?}: {said:?}"
    );
}

#[tokio::test]
async fn a_standby_that_the_leader_has_admitted_loses_nothing() {
    let fleet = fleet(|leader, _| admit(leader, 771)).await;
    expect(&fleet, "status", Exit::Success, &["newyork Primary yes - sheffield Standby yes 16 B"]).await;
    expect(&fleet, "explain", Exit::Success, &["loses nothing", "sheffield would take over"]).await;
    let view: Value = serde_json::from_str(&run(&fleet, "status -o json").await.1).unwrap();
    assert_eq!(
        view["fleets"][0]["database"]["members"][1],
        json!({"member": "sheffield", "role": "Standby", "inSync": true, "lagBytes": 16})
    );
    assert!(!run(&support::fleet().await, "status -o json").await.1.contains("database"));
    expect(&fleet, "drain sheffield --dry-run", Exit::Success, &["keeps its copy of the database"]).await;
}

#[tokio::test]
async fn a_standby_that_missed_its_removal_is_not_believed() {
    let fleet = fleet(|_, other| admit(other, 769)).await;
    expect(
        &fleet,
        "explain",
        Exit::Failure,
        &["commits since 2026-03-01 03:00:00Z", "no member would take over"],
    )
    .await;
    expect(&fleet, "status --context=sheffield", Exit::Success, &["sheffield Standby unknown"]).await;
    fleet.sheffield.lock().unwrap().daemon = Some(|object, _, order| {
        answer(object, order, true, "done", None);
        object["status"]["role"] = json!("Leader");
    });
    let force = "fleet force-lead --above-term 3 --i-have-stopped newyork --reason x --context=sheffield";
    expect(&fleet, force, Exit::Success, &["may have continued alone"]).await;
}

#[tokio::test]
async fn a_missing_standby_is_trouble_unless_that_was_chosen() {
    for (reason, exit) in [("NoStandbyInSync", Exit::Failure), ("Asynchronous", Exit::Success)] {
        let condition = json!({"type": "DatabaseInSync", "status": "False", "reason": reason, "message": "m",
            "lastTransitionTime": "2026-03-01T03:00:00Z"});
        let fleet = fleet(|leader, _| status(leader)["conditions"] = json!([condition])).await;
        expect(&fleet, "status --fail-on-trouble", exit, &[]).await;
    }
}

#[tokio::test]
async fn asynchronous_durability_is_a_warning_and_allows_a_drill() {
    for (durability, is_refused) in [("Synchronous", true), ("Asynchronous", false)] {
        let fleet = fleet(|leader, _| {
            status(leader)["database"]["durability"] = json!(durability);
            status(leader)["ready"] = json!(true);
            leader.daemon = Some(|object, _, order| answer(object, order, true, "agreed", Some("sheffield")));
        })
        .await;
        let (_, said) = run(&fleet, "drill --dry-run").await;
        assert_eq!(said.contains("drill not started: if newyork failed"), is_refused, "{said}");
        assert_eq!(said.contains("The primary of the database db moves too"), !is_refused, "{said}");
        let report: Value = serde_json::from_str(&run(&fleet, "check -o json").await.1).unwrap();
        let mut findings = report["findings"].as_array().unwrap().iter().map(Value::to_string);
        let verdict = findings.find(|one| one.contains("no other copy")).unwrap();
        assert_eq!(verdict.contains(r#""fail""#), is_refused, "{verdict}");
        assert_eq!(verdict.contains(r#"needs force-lead: docs/databases.md""#), !is_refused, "{verdict}");
    }
}

#[tokio::test]
async fn forcing_a_leader_waits_for_the_new_set() {
    let fleet = fleet(|leader, _| set(leader)["successor"] = set(leader)["primary"].clone()).await;
    let force = "fleet force-lead --to newyork --above-term 3 --i-have-stopped --reason x --timeout 0s";
    status(&mut fleet.newyork.lock().unwrap())["configuration"]["version"] = json!(771);
    fleet.newyork.lock().unwrap().daemon = Some(|object, _, order| answer(object, order, true, "done", None));
    expect(&fleet, force, Exit::Failure, &["has not reached newyork", "to become the primary"]).await;
    fleet.newyork.lock().unwrap().daemon = Some(|object, _, order| {
        answer(object, order, true, "done", None);
        object["status"]["configuration"]["inSync"]["successor"] = Value::Null;
    });
    expect(&fleet, force, Exit::Success, &[]).await;
}

#[tokio::test]
async fn check_finds_what_keeps_a_database_from_failing_over() {
    let cases: [(&str, Change); 10] = [
        ("in sheffield meets the preset's requirements", |_, _| {}),
        ("spec.database is the same", |_, b| spec(b)["database"]["durability"] = json!("Synchronous")),
        ("spec.database differs", |_, b| spec(b)["database"]["durability"] = json!("Strict")),
        ("is set only in newyork", |_, b| spec(b)["database"] = Value::Null),
        ("there is no preset", |_, b| spec(b)["database"]["preset"] = json!("x")),
        ("the preset is missing", |_, b| spec(b)["database"] = json!({"name": "db", "presetConfigMap": "x"})),
        ("set spec.replica.source to newyork", |_, b| object(b)["spec"]["replica"]["source"] = json!("x")),
        ("is part of the payload", |_, b| spec(b)["payload"] = json!(IN_PAYLOAD)),
        ("permission to get, patch clusters.postgresql.cnpg.io", |_, b| b.forbidden.push("clusters")),
        ("permission to get pods/proxy", |_, b| b.forbidden.push("pods")),
    ];
    for (words, change) in cases {
        let (_, said) = run(&fleet(change).await, "check").await;
        assert!(said.contains(words), "{words}: {said}");
    }
}

#[tokio::test]
async fn lint_checks_the_preset_and_the_payload() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (preset, name, words) in [
        ("cloudnative-pg", "db", "is part of the payload"),
        ("cloudnative-pg", "another", "the payload is valid"),
        ("x", "db", "there is no preset"),
    ] {
        let mut object = support::object("newyork", 1, true);
        object["spec"]["payload"] = json!(IN_PAYLOAD);
        object["spec"]["database"] = json!({"preset": preset, "name": name, "durability": "Asynchronous"});
        std::fs::write(&file, object.to_string()).unwrap();
        let (_, said) = said(&["payload", "lint", "-f", text(file.path())]).await;
        assert!(said.contains(words), "{words}: {said}");
    }
}
