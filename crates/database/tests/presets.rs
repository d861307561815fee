//! The built-in preset on objects and probe answers, and presets that must be refused.

use flagship_database::{Names, Preset, Probe, ROLE_ANNOTATION, Record, Replication, Settings, Site};
use flagship_types::{Durability, LogPosition};
use json_patch::merge;
use serde_json::{Value, json};

const TEXT: &str = include_str!("../presets/cloudnative-pg.yaml");
const FOLLOWING: Settings = Settings { primary: false, wait: true, halt: false, token: false };
const LEADING: Settings = Settings { primary: true, ..FOLLOWING };

fn site() -> Site {
    let names = Names { fleet: "shop".into(), name: "db".into(), member: "a".into(), peer: Some("b".into()) };
    Preset::built_in("cloudnative-pg")
        .and_then(|preset| preset.site(names, Durability::Synchronous))
        .expect("a valid preset")
}

fn cluster() -> Value {
    json!({
        "metadata": {"name": "db", "uid": "u1", "resourceVersion": "7"},
        "spec": {
            "instances": 1,
            "smartShutdownTimeout": 0,
            "replica": {"self": "a", "source": "b"},
            "bootstrap": {"pg_basebackup": {"source": "b", "owner": "app"}},
            "externalClusters": [
                {"name": "a"},
                {"name": "b", "connectionParameters": {"user": "streaming_replica", "application_name": "a-db-0"}},
            ],
        },
        "status": {"currentPrimary": "db-1", "targetPrimary": "db-1", "systemID": "42"},
    })
}

fn with(object: &Value, patch: &Value) -> Value {
    let mut object = object.clone();
    merge(&mut object, patch);
    object
}

fn set(object: &Value, settings: Settings) -> Value {
    with(object, &site().role_patch(object, settings, Some("t")))
}

#[test]
fn every_setting_reads_back_as_written() {
    for bits in 0..16 {
        let [primary, wait, halt, token] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
        let settings = Settings { primary, wait, halt, token };
        let seen = site().observe(&set(&cluster(), settings), None);
        assert_eq!((seen.settings, seen.writes, seen.outdated, seen.fit), (settings, 1, false, true));
    }
}

#[test]
fn the_stored_id_does_not_change() {
    assert_eq!(site().observe(&cluster(), None).id, 0x9392_6d17_586d_edf3);
}

#[test]
fn only_a_token_issued_after_the_demotion_counts() {
    let issue = |object: &Value, token| with(object, &json!({"status": {"demotionToken": token}}));
    let demoted = set(&issue(&set(&cluster(), LEADING), "old"), FOLLOWING);
    assert_eq!(site().observe(&demoted, None).token, None);
    assert_eq!(site().observe(&set(&issue(&demoted, "new"), FOLLOWING), None).token.as_deref(), Some("new"));
}

#[test]
fn a_local_failover_replaces_a_standby_but_not_a_primary() {
    for (settings, is_same) in [(FOLLOWING, false), (LEADING, true)] {
        let after = with(&set(&cluster(), settings), &json!({"status": {"targetPrimary": "db-2"}}));
        assert_eq!(
            site().observe(&after, None).instance == site().observe(&cluster(), None).instance,
            is_same
        );
    }
}

#[test]
fn commits_wait_for_a_local_replica_once_one_was_ready() {
    let scale = |object: &Value, all, ready| {
        set(&with(object, &json!({"spec": {"instances": all}, "status": {"readyInstances": ready}})), LEADING)
    };
    let three = scale(&cluster(), 3, 3);
    for (object, number, fit) in
        [(scale(&cluster(), 3, 1), 1, true), (scale(&three, 3, 1), 2, true), (scale(&three, 2, 2), 2, false)]
    {
        assert_eq!(object["spec"]["postgresql"]["synchronous"]["number"], number);
        assert_eq!(site().observe(&object, None).fit, fit);
    }
}

#[test]
fn three_instances_need_a_readiness_probe_that_only_an_adoption_requires() {
    let three = with(&cluster(), &json!({"spec": {"instances": 3}}));
    let seen = site().observe(&three, None);
    assert!(
        seen.fit && seen.lacks_recommended && site().warnings(&three, None)[0].contains("probes.readiness")
    );
    let probe = json!({"spec": {"probes": {"readiness": {"periodSeconds": 3}}}});
    assert!(!site().observe(&with(&three, &probe), None).lacks_recommended);
}

#[test]
fn a_promotion_waits_for_a_local_replica_only_if_one_is_ready() {
    let ready = |object: &Value, count| {
        with(object, &json!({"spec": {"instances": 3}, "status": {"readyInstances": count}}))
    };
    let standby = set(&ready(&cluster(), 3), FOLLOWING);
    for (count, number) in [(1, json!(null)), (2, json!(1))] {
        let patch = site().role_patch(&ready(&standby, count), Settings { wait: false, ..LEADING }, None);
        assert_eq!(patch["spec"]["postgresql"]["synchronous"]["number"], number);
    }
}

#[test]
fn the_streaming_probe_is_set_only_while_the_record_asks_for_it() {
    let three = with(&cluster(), &json!({"spec": {"instances": 3}, "status": {"readyInstances": 3}}));
    let probe = |object: &Value| object["spec"]["probes"]["readiness"]["type"].clone();
    assert_eq!(probe(&set(&three, LEADING)), Value::Null);
    let mut record = Record::default();
    record.excludes_replicas = true;
    let excluding = with(&three, &site().role_patch_with(&three, LEADING, None, record));
    assert_eq!((probe(&excluding), site().observe(&excluding, None).outdated), (json!("streaming"), false));
    assert_eq!(probe(&site().role_patch(&excluding, FOLLOWING, None)), Value::Null);
    assert_eq!(probe(&site().without_role(excluding.clone())), Value::Null);

    let fields = json!({"f:spec": {"f:probes": {"f:readiness": {"f:type": {}}}}});
    let owned =
        with(&excluding, &json!({"metadata": {"managedFields": [{"manager": "flux", "fieldsV1": fields}]}}));
    assert!(site().warnings(&owned, None).concat().contains("remove spec.probes.readiness.type"));
}

#[test]
fn a_rewind_has_only_the_other_instances_recreated() {
    let three = with(&cluster(), &json!({"status": {"instanceNames": ["db-1", "db-2", "../db-3"]}}));
    let mark = json!({"metadata": {"annotations": {"alpha.cnpg.io/unrecoverable": "true"}}});
    assert_eq!(site().replica_patches(&three), [("db-2".to_owned(), mark)]);
    assert_eq!(site().replica_patches(&with(&three, &json!({"status": {"currentPrimary": null}}))), []);
}

#[test]
fn a_connection_without_a_timeout_only_warns() {
    let mut object = cluster();
    let seen = site().observe(&object, None);
    assert!(
        seen.fit && !seen.lacks_recommended && site().warnings(&object, None)[0].contains("tcp_user_timeout")
    );
    object["spec"]["externalClusters"][1]["connectionParameters"]["tcp_user_timeout"] = json!("3000");
    assert_eq!(site().warnings(&object, None), [""; 0]);
}

#[test]
fn only_an_archive_that_exists_can_fail() {
    let archiving = with(&cluster(), &json!({"spec": {"plugins": [{"name": "barman"}]}}));
    for (object, message, is_failing) in [
        (&archiving, "exit status 1", true),
        (&archiving, "switchover in progress, refusing archiving", false),
        (&cluster(), "exit status 1", false),
    ] {
        let condition = json!({"type": "ContinuousArchiving", "status": "False", "message": message});
        let object = with(object, &json!({"status": {"conditions": [condition]}}));
        assert_eq!(site().observe(&object, None).archive_failing, is_failing, "{object}");
    }
}

#[test]
fn a_primarys_timeline_is_that_of_its_current_wal_file() {
    let answer = json!({"isPrimary": true, "currentLsn": "0/9", "currentWAL": "0000000A0000000000000001", "timeLineID": 9});
    assert_eq!(site().observe(&cluster(), Some(&answer)).log, Some(LogPosition::new(10, 9)));
}

#[test]
fn an_old_operator_is_named() {
    for (version, is_old) in [
        ("1.28.0", true),
        ("1.30.1", true),
        ("1.30.2", false),
        ("1.30.10", false),
        ("1.31.0-rc1", false),
        ("", false),
    ] {
        let warnings = site().warnings(&cluster(), Some(&json!({"instanceManagerVersion": version})));
        assert_eq!(warnings.iter().any(|warning| warning.contains("1.30.2")), is_old, "{version}");
    }
}

#[test]
fn the_record_belongs_to_one_object_and_survives_other_patches() {
    let mut record = Record::default();
    (record.behind, record.uncompared) = (true, Some((2, u64::MAX)));
    let stored = with(&cluster(), &site().role_patch_with(&cluster(), LEADING, None, record));
    assert_eq!(site().observe(&set(&stored, Settings { halt: true, ..LEADING }), None).record, record);
    let restored = with(&stored, &json!({"metadata": {"uid": "u2"}}));
    assert_eq!(site().observe(&restored, None).record, Record::default());
}

#[test]
fn only_a_synchronous_local_replica_acknowledges_for_its_cluster() {
    let three =
        set(&with(&cluster(), &json!({"spec": {"instances": 3}, "status": {"readyInstances": 3}})), LEADING);
    let row = |name, state, lsn| json!({"applicationName": name, "state": "streaming", "syncState": state, "flushLsn": lsn});
    let flushed = |object: &Value, local| {
        let rows = [row("b-db-0", "sync", "0/9"), row("db-2", local, "0/7"), row("db-3", "async", "0/8")];
        site()
            .observe(object, Some(&json!({"isPrimary": true, "currentLsn": "0/9", "replicationInfo": rows})))
            .replica_flushed
    };
    assert_eq!([flushed(&three, "sync"), flushed(&three, "async")], [Some(7), Some(0)]);
    assert_eq!(flushed(&set(&cluster(), LEADING), "async"), None);
}

#[test]
fn the_log_is_not_checked_if_an_archive_can_supply_it() {
    let (site, mut archived) = (site(), cluster());
    archived["spec"]["externalClusters"][1]["plugin"] = json!({"name": "archive"});
    let rewind = site.rewind().unwrap();
    assert!(rewind.check(&cluster()).is_some() && rewind.check(&archived).is_none());
}

#[test]
fn what_others_write_is_not_taken_for_flagships() {
    let edited = with(
        &set(&cluster(), LEADING),
        &json!({
            "metadata": {
                "annotations": {"cnpg.io/fencedInstances": "[\"*\"]", ROLE_ANNOTATION: r#"{"fleet":"other","writes":1}"#},
                "managedFields": [{"manager": "flux", "fieldsV1": {"f:spec": {"f:replica": {"f:primary": {}}}}}],
            },
            "spec": {"postgresql": {"synchronous": {"standbyNamesPre": ["b-db-0", "backup"]}}},
        }),
    );
    assert_eq!(site().settings(&edited), Settings { wait: false, ..LEADING });
    assert!(site().problems(&edited)[0].contains("remove spec.replica.primary"));
    assert!(site().foreign(&edited).is_some());
}

#[test]
fn a_doubtful_answer_is_never_synchronous() {
    let row =
        json!({"applicationName": "b-db-0", "state": "streaming", "syncState": "sync", "flushLsn": "1/A"});
    let answer = |rows| json!({"isPrimary": true, "currentLsn": "1/B", "replicationInfo": rows});
    let stream = |synchronous| {
        Probe::Primary(Some(Replication { written: 0x1_0000_000B, flushed: 0x1_0000_000A, synchronous }))
    };
    for (answer, expected) in [
        (answer(json!([row])), stream(true)),
        (answer(json!([with(&row, &json!({"syncState": "quorum"}))])), stream(false)),
        (answer(json!([with(&row, &json!({"flushLsn": "FFFFFFFFF/0"}))])), Probe::Primary(None)),
        (answer(json!([row, row])), Probe::Primary(None)),
        (json!({"isPrimary": true, "mightBeUnavailableMaskedError": "x"}), Probe::Stopped { primary: true }),
        (json!({"isPrimary": "true"}), Probe::Unreadable),
        (json!([1]), Probe::Unreadable),
    ] {
        assert_eq!(site().observe(&cluster(), Some(&answer)).probe, expected, "{answer}");
    }
    let local =
        with(&cluster(), &json!({"spec": {"postgresql": {"parameters": {"synchronous_commit": "local"}}}}));
    assert_eq!(site().observe(&local, Some(&answer(json!([row])))).probe, stream(false));
}

#[test]
fn only_a_copy_that_waits_for_its_peer_is_founded_and_its_spec_is_restored() {
    let empty = with(
        &cluster(),
        &json!({"status": {"currentPrimary": null, "systemID": null, "phase": "Setting up primary"}}),
    );
    assert_eq!(site().observe(&empty, None).probe, Probe::Empty);
    for change in [
        json!({"status": null}),
        json!({"status": {"currentPrimary": "db-1"}}),
        json!({"spec": {"bootstrap": {"pg_basebackup": null, "recovery": {"source": "b"}}}}),
    ] {
        assert_eq!(site().observe(&with(&empty, &change), None).probe, Probe::Down, "{change}");
    }
    let founding = with(&empty, &site().founding_patch(&empty).unwrap());
    assert_eq!(founding["spec"]["bootstrap"], json!({"initdb": {"owner": "app"}}));
    assert_eq!(with(&founding, &site().founded_patch(&founding))["spec"], empty["spec"]);
}

#[test]
fn a_pod_name_cannot_redirect_the_probe() {
    assert!(site().probe_path("shop", &cluster()).is_some());
    assert_eq!(
        site()
            .probe_path("shop", &with(&cluster(), &json!({"status": {"currentPrimary": "x/../../secrets"}}))),
        None
    );
}

#[test]
fn an_invalid_preset_is_refused_with_its_cause() {
    assert_eq!(
        Preset::parse(&format!("\u{feff}{}", TEXT.replace('\n', "\r\n"))),
        Preset::built_in("cloudnative-pg")
    );
    for (from, to, cause) in [
        ("pods: {cnpg.io/cluster: \"${NAME}\", ", "pods: {", "pods must"),
        ("${PEER}", "${LEADER}", "variable"),
        ("/pg/status", "/../../secrets", "probe.path"),
        ("identity: /status", "identity: .status", "JSON Pointer"),
        ("oneOf: [0]", "equals: 0", "a check must"),
        ("\ntoken:", "\ntokens:", "tokens"),
        ("primary: \"${PEER}\"", "primary: \"${MEMBER}\"", "different values"),
        ("{metadata: {annotations:", "{metadata: {ownerReferences:", "nothing else"),
        ("# The probe", &"#".repeat(70_000), "64 KiB"),
    ] {
        let error = Preset::parse(&TEXT.replace(from, to)).unwrap_err();
        assert!(error.contains(cause), "{from}: {error}");
    }
}
