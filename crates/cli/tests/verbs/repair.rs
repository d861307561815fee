//! `flagship database rewind` and `rebuild`: every refusal, and the order of the writes.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use flagship_cli::Exit;
use flagship_database::Preset;
use serde_json::{Value, json};

use crate::database::{Change, OBJECT, PROBE, admit, expect, fleet, object, run, set, spec, status};
use crate::support::{Api, Fleet};

const REWIND: &str = "database rewind sheffield --yes --timeout 0s";
const REBUILD: &str = "database rebuild sheffield --yes --timeout 0s";
const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";

fn steps(fleet: &Fleet) -> Vec<String> {
    assert_eq!(fleet.newyork.lock().unwrap().patches, []);
    fleet.sheffield.lock().unwrap().patches.iter().map(|(request, body)| step(request, body).into()).collect()
}

fn step<'a>(request: &'a str, body: &Value) -> &'a str {
    let is_repair =
        request.contains("fieldManager=flagship-repair") && body["metadata"]["uid"] == "sheffield";
    match request.split(' ').next().unwrap() {
        "PATCH" if is_repair && body["metadata"]["annotations"]["cnpg.io/fencedInstances"].is_string() => {
            "halt"
        }
        "PATCH" if is_repair => "lift",
        "POST" if request.contains("dryRun=All") => "try",
        "POST" if request.contains("fieldManager=kubectl-create") => "create",
        "DELETE"
            if body["preconditions"]["uid"] == "sheffield" && body["propagationPolicy"] == "Foreground" =>
        {
            "delete"
        }
        _ => request,
    }
}

/// A fleet whose operator and leader react to a repair. The step `at` gets the answer `code`, and is followed by `change`.
async fn operated(at: &'static str, code: u16, change: Change) -> Fleet {
    let fleet = fleet(|_, _| {}).await;
    let leader = fleet.newyork.clone();
    fleet.sheffield.lock().unwrap().on_write =
        Some(std::sync::Arc::new(move |api: &mut Api, request: &str, body: &Value| {
            let (leader, step) = (&mut *leader.lock().unwrap(), step(request, body));
            match step {
                _ if step == at && code == 403 => {}
                "try" => return 409,
                "halt" => {
                    object(api)["metadata"]["managedFields"] = json!([{"manager": "flagship-repair"}]);
                    object(api)["metadata"]["annotations"] = body["metadata"]["annotations"].clone();
                    object(api)["status"]["systemID"] = Value::Null;
                    probe(api)["mightBeUnavailableMaskedError"] = json!("stopped");
                }
                "delete" => drop(api.others.remove(OBJECT)),
                _ => admit(leader, 771),
            }
            if step != at {
                return 200;
            }
            change(leader, api);
            code
        }));
    fleet
}

fn probe(api: &mut Api) -> &mut Value {
    api.others.get_mut(PROBE).unwrap()
}

async fn refused(line: &str, words: &str, change: Change) {
    let fleet = fleet(change).await;
    let (exit, said) = run(&fleet, line).await;
    assert!(exit != Exit::Success && said.contains(words), "{line}: {words}: {said}");
    assert!(steps(&fleet).is_empty(), "{line}: {words}");
}

#[tokio::test]
async fn a_refused_repair_writes_nothing() {
    let cases: &[(&str, Change)] = &[
        ("has no leader", |a, _| *status(a) = json!({"role": "Standby"})),
        ("split brain", |_, b| status(b)["leading"] = json!(true)),
        ("giving up leadership", |a, _| status(a)["stopping"] = json!(3)),
        ("is stale", |_, b| admit(b, 771)),
        ("two members are named", |a, b| a.objects.push(b.objects[0].clone())),
        ("sheffield is in sync", |a, _| admit(a, 771)),
        ("planned move", |a, _| set(a)["successor"] = json!({"member": "sheffield", "id": "1"})),
        ("not the primary yet", |a, _| set(a)["primary"]["member"] = json!("sheffield")),
        ("not the primary yet", |a, _| *set(a) = Value::Null),
        ("not a running primary", |a, _| drop(a.others.remove(PROBE))),
        ("not a running primary", |a, _| probe(a)["isPrimary"] = json!(false)),
        ("not a running primary", |a, _| probe(a)["mightBeUnavailableMaskedError"] = json!("x")),
        ("not a running primary", |a, _| object(a)["spec"]["replica"]["primary"] = json!("sheffield")),
        ("not a running primary", |a, _| {
            object(a)["metadata"]["deletionTimestamp"] = json!("2026-03-01T03:00:00Z");
        }),
        ("not the primary on record", |a, _| object(a)["metadata"]["uid"] = json!("new")),
        ("not the primary on record", |a, _| object(a)["status"]["systemID"] = json!("43")),
        ("also the leader's object", |a, b| *object(b) = object(a).clone()),
        ("has no spec.database", |_, b| spec(b)["database"] = Value::Null),
        ("does not match", |_, b| spec(b)["database"]["name"] = json!("other")),
        ("does not exist", |_, b| drop(b.others.remove(OBJECT))),
        ("permission to get pods/proxy", |_, b| b.forbidden.push(PROBE)),
        ("part of the payload", |_, b| {
            object(b)["metadata"]["labels"][flagship_k8s_api::MULTICLUSTER_LABEL] = json!("x");
        }),
        ("managed by the fleet", |_, b| {
            object(b)["metadata"]["annotations"]["kube-vip.io/database"] =
                json!(r#"{"fleet":"x","writes":1}"#);
        }),
    ];
    for line in [REWIND, REBUILD] {
        for (words, change) in cases {
            refused(line, words, *change).await;
        }
        refused(&line.replace(" --yes", ""), "add --yes", |_, _| {}).await;
        refused(&line.replace("sheffield", "newyork"), "newyork is the leader", |_, _| {}).await;
        for context in ["newyork", "sheffield"] {
            refused(&format!("{line} --context={context}"), "not in --context", |_, _| {}).await;
        }
    }
    refused(REWIND, "not a follower", |_, b| object(b)["spec"]["replica"]["primary"] = json!("sheffield"))
        .await;
    refused(REWIND, "not a follower", |_, b| probe(b)["isPrimary"] = json!(true)).await;
    refused(REWIND, "system identifier", |_, b| object(b)["status"]["systemID"] = json!("43")).await;
    refused(REWIND, "system identifier", |_, b| object(b)["status"]["systemID"] = Value::Null).await;
    refused(REWIND, "lost part of its log", |_, b| {
        let site =
            Preset::built_in("cloudnative-pg").unwrap().site(Default::default(), Default::default()).unwrap();
        let record = json!({"record": [site.observe(object(b), None).id, {"behind": true}]});
        object(b)["metadata"]["annotations"]["kube-vip.io/database"] = json!(record.to_string());
    })
    .await;
    refused(REWIND, "has no pod", |_, b| object(b)["status"]["currentPrimary"] = Value::Null).await;
    refused(REWIND, "no rewind command", |_, b| {
        let preset = include_str!("../../../database/presets/cloudnative-pg.yaml").split("\nrewind:").next();
        b.others.insert(
            "/api/v1/namespaces/default/configmaps/own",
            json!({"metadata": {}, "data": {"preset.yaml": preset}}),
        );
        spec(b)["database"] = json!({"name": "db", "presetConfigMap": "own"});
    })
    .await;
    refused(REBUILD, "replace spec.bootstrap", |_, b| object(b)["spec"]["bootstrap"] = json!({"initdb": {}}))
        .await;
    refused(REBUILD, "empty destination", |_, b| {
        object(b)["spec"]["plugins"] = json!([{"isWALArchiver": true}]);
    })
    .await;
    refused(REBUILD, "cannot list persistentvolumeclaims", |_, b| b.forbidden.push(CLAIMS)).await;
}

#[tokio::test]
async fn a_copy_that_may_be_the_only_complete_one_needs_the_override() {
    let ahead: Change = |_, b| probe(b)["receivedLsn"] = json!("0/A");
    let recorded: Change = |a, _| {
        let id = u64::from_str_radix(set(a)["primary"]["id"].as_str().unwrap(), 16).unwrap();
        object(a)["metadata"]["annotations"]["kube-vip.io/database"] =
            json!(json!({"record": [id, {"behind": true}]}).to_string());
    };
    for change in [ahead, recorded] {
        for line in [REWIND, REBUILD] {
            refused(line, "--discard-commits", change).await;
        }
        let fleet = operated("create", 201, |_, _| {}).await;
        change(&mut fleet.newyork.lock().unwrap(), &mut fleet.sheffield.lock().unwrap());
        expect(&fleet, &format!("{REBUILD} --discard-commits"), Exit::Success, &["sheffield is in sync"])
            .await;
    }
    // A former primary is ahead with changes that were never acknowledged. After force-lead, a person has chosen.
    for (field, value) in [("fork", "8"), ("aloneSince", "0")] {
        let fleet = operated("create", 201, |_, _| {}).await;
        set(&mut fleet.newyork.lock().unwrap())[field] = json!(value);
        ahead(&mut fleet.newyork.lock().unwrap(), &mut fleet.sheffield.lock().unwrap());
        expect(&fleet, REBUILD, Exit::Success, &["sheffield is in sync"]).await;
    }
}

#[tokio::test]
async fn an_asynchronous_copy_that_is_ahead_needs_the_override_unless_it_was_replaced() {
    let ahead: Change = |a, b| {
        spec(a)["database"]["durability"] = json!("Asynchronous");
        set(a)["aloneSince"] = json!("0");
        probe(b)["receivedLsn"] = json!("0/A");
    };
    for line in [REWIND, REBUILD] {
        refused(line, "--discard-commits", ahead).await;
    }
    let fleet = fleet(ahead).await;
    set(&mut fleet.newyork.lock().unwrap())["fork"] = json!("8");
    expect(&fleet, "database rebuild sheffield", Exit::Usage, &["add --yes"]).await;
}

/// The Cluster names a CA, a password and a certificate, and owns these Secrets.
fn own_secrets(api: &mut Api, owned: &[&str]) {
    let spec = &mut object(api)["spec"];
    spec["bootstrap"]["pg_basebackup"]["secret"] = json!({"name": "db-app"});
    spec["externalClusters"][1]["sslRootCert"] = json!({"name": "db-ca"});
    spec["externalClusters"][1]["sslCert"] = json!({"name": "db-replication"});
    let secrets = [
        ("db-app", "kubernetes.io/basic-auth"),
        ("db-ca", "Opaque"),
        ("db-pull", "kubernetes.io/dockerconfigjson"),
        ("db-replication", "kubernetes.io/tls"),
    ];
    let secrets = secrets.map(|(name, kind)| {
        let uid = if owned.contains(&name) { "sheffield" } else { "other" };
        let owner = json!({"apiVersion": "x/v1", "kind": "Cluster", "name": "db", "uid": uid});
        json!({"metadata": {"name": name, "ownerReferences": [owner]}, "type": kind})
    });
    api.others.insert(SECRETS, json!({"metadata": {}, "items": secrets}));
}

#[tokio::test]
async fn a_rebuild_never_deletes_the_shared_ca_or_password() {
    refused(REBUILD, "patch secret db-ca --type", |_, b| own_secrets(b, &["db-ca", "db-replication"])).await;
    refused(REBUILD, "patch secret db-app db-ca --type", |_, b| own_secrets(b, &["db-app", "db-ca"])).await;
    let fleet = operated("create", 201, |_, _| {}).await;
    own_secrets(&mut fleet.sheffield.lock().unwrap(), &["db-pull", "db-replication"]);
    expect(&fleet, REBUILD, Exit::Success, &["sheffield is in sync"]).await;
}

#[tokio::test]
async fn a_rebuild_halts_deletes_and_creates_a_follower() {
    let cases: [(&str, u16, Change); 3] = [
        ("create", 201, |_, _| {}),
        ("create", 409, |_, _| {}),
        ("halt", 200, |_, b| drop(b.others.remove(PROBE))),
    ];
    for (at, code, change) in cases {
        let fleet = operated(at, code, change).await;
        expect(&fleet, REBUILD, Exit::Success, &["sheffield is in sync"]).await;
        assert_eq!(steps(&fleet), ["try", "halt", "delete", "create"]);
        let created = fleet.sheffield.lock().unwrap().patches[3].1.clone();
        assert_eq!(
            created["metadata"],
            json!({"name": "db", "namespace": "default", "labels": {"a": "b"}, "annotations": {}})
        );
        assert!(created["status"].is_null() && created["spec"]["postgresql"]["synchronous"].is_null());
    }
}

#[tokio::test]
async fn a_rebuild_stops_at_the_step_that_fails() {
    let cases: &[(&str, u16, &str, &str, Change)] = &[
        ("try", 403, "try", "dry run", |_, _| {}),
        ("halt", 200, "try halt lift", "sheffield is in sync", |a, _| admit(a, 771)),
        ("halt", 200, "try halt lift", "not a running primary", |a, _| drop(a.others.remove(PROBE))),
        ("halt", 200, "try halt lift", "was replaced", |_, b| object(b)["metadata"]["uid"] = json!("new")),
        ("halt", 200, "try halt lift", "not confirmed the halt", |_, b| {
            probe(b)["mightBeUnavailableMaskedError"] = Value::Null;
        }),
        ("delete", 403, "try halt delete lift", "cannot delete", |_, _| {}),
        ("delete", 200, "try halt delete", "still present: PVC db-1", |_, b| {
            let owner = json!({"apiVersion": "x/v1", "kind": "Cluster", "name": "db", "uid": "sheffield"});
            let claims = json!([{"metadata": {"name": "other"}}, {"metadata": {"name": "db-1", "ownerReferences": [owner]}}]);
            b.others.insert(CLAIMS, json!({"metadata": {}, "items": claims}));
        }),
        ("create", 403, "try halt delete create", "pg_basebackup", |_, _| {}),
        ("create", 201, "try halt delete create", "may still catch up", |a, _| {
            status(a)["database"]["members"][1]["inSync"] = json!(false);
        }),
    ];
    for (at, code, written, words, change) in cases {
        let fleet = operated(at, *code, *change).await;
        expect(&fleet, REBUILD, Exit::Failure, &[words]).await;
        assert_eq!(steps(&fleet).join(" "), *written, "{words}");
    }
}

#[tokio::test]
async fn an_asynchronous_copy_is_repaired_once_it_streams() {
    for (state, exit) in [("catchup", Exit::Failure), ("streaming", Exit::Success)] {
        let fleet =
            operated("create", 201, |a, _| status(a)["database"]["members"][1]["inSync"] = json!(false))
                .await;
        spec(&mut fleet.newyork.lock().unwrap())["database"]["durability"] = json!("Asynchronous");
        probe(&mut fleet.newyork.lock().unwrap())["replicationInfo"] =
            json!([{"applicationName": "sheffield-db-0", "state": state, "flushLsn": "0/9"}]);
        expect(&fleet, REBUILD, exit, &["streaming"]).await;
    }
}

#[tokio::test]
async fn a_rewind_runs_kubectl_during_the_halt() {
    // Only a process of its own can have another $PATH.
    let Some(dir) = std::env::var_os("KUBECTL_DIR").map(PathBuf::from) else {
        let dir = tempfile::tempdir().unwrap();
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.arg("a_rewind_runs_kubectl_during_the_halt")
            .env("PATH", dir.path())
            .env("KUBECTL_DIR", dir.path());
        let output = test.output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("ok. 1 passed"), "{said}");
        return;
    };
    // Only the check mentions pg_ls_dir.
    let install = |check: u8, code: u8| {
        let script = format!(
            "#!/bin/sh\n[ $1 = version ] && exit\ncase \"$*\" in *pg_ls_dir*) exit {check};; esac\n\
             printf '%s|' \"$@\" >\"$0.log\"\necho no WAL >&2\nexit {code}\n"
        );
        std::fs::write(dir.join("kubectl"), script).unwrap();
        std::fs::set_permissions(dir.join("kubectl"), std::fs::Permissions::from_mode(0o755)).unwrap();
    };
    refused(REWIND, "needs kubectl", |_, _| {}).await;

    install(3, 0);
    refused(REWIND, "flagship database rebuild sheffield", |_, _| {}).await;
    install(1, 0);
    refused(REWIND, "cannot check whether", |_, _| {}).await;

    install(0, 0);
    let changes: [Change; 2] = [|a, _| admit(a, 771), |_, b| drop(b.others.remove(PROBE))];
    for change in changes {
        let fleet = operated("halt", 200, change).await;
        expect(&fleet, REWIND, Exit::Failure, &["The halt was lifted"]).await;
        assert_eq!(steps(&fleet), ["halt", "lift"]);
        assert!(!dir.join("kubectl.log").exists());
    }

    let fleet = operated("", 200, |_, _| {}).await;
    expect(&fleet, REWIND, Exit::Success, &["sheffield is in sync"]).await;
    assert_eq!(steps(&fleet), ["halt", "lift"]);
    let call = std::fs::read_to_string(dir.join("kubectl.log")).unwrap();
    let rest = "--context|sheffield|exec|--namespace|default|db-1|--container|postgres|--|bash|";
    assert!(call.starts_with(&format!("--kubeconfig|{}|{rest}", fleet.kubeconfig)), "{call}");

    install(0, 1);
    let fleet = operated("", 200, |_, _| {}).await;
    expect(&fleet, REWIND, Exit::Failure, &["no WAL", "flagship database rebuild sheffield --kubeconfig"])
        .await;
    probe(&mut fleet.sheffield.lock().unwrap())["isPrimary"] = json!(true);
    expect(&fleet, REWIND, Exit::Failure, &["stays halted by an earlier repair"]).await;
    assert_eq!(steps(&fleet), ["halt", "halt"]);
}
