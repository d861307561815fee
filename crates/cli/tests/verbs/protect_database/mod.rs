//! `protect` and `unprotect` of a CloudNativePG Cluster.

#![allow(clippy::unwrap_used, reason = "an unwrap in a test helper fails the test")]

mod clusters;

use flagship_cli::Exit;
use serde_json::{Value, json};

use crate::estate::assert_says;
use clusters::{CLUSTER, DAEMON, DAEMON_SERVICE, MEMBER, OPERATOR, Pair, core};

const PROTECT: &str = "protect cluster/db --from east --to west";
const UNPROTECT: &str = "unprotect db --context east,west";
const ROLE: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles/flagship-database-db";

fn exec_rules(pair: &Pair, name: &str) -> Vec<Value> {
    let rules = pair.get(name, ROLE)["rules"].as_array().unwrap().clone();
    rules.into_iter().filter(|rule| rule["resources"] == json!(["pods/exec"])).collect()
}

#[tokio::test]
async fn a_running_cluster_gets_a_second_copy_and_a_fleet() {
    let pair = Pair::new().await;
    pair.changes_nothing(
        Exit::Success,
        &format!("{PROTECT} --dry-run"),
        &["west: Cluster default/db created (dry run)"],
    )
    .await;
    assert_says(&pair.run(PROTECT).await, &["gets no spec.backup, spec.plugins", "at the Service db-leader"]);

    for (own, peer, address) in [("east", "west", "10.0.2.5"), ("west", "east", "10.0.1.5")] {
        let spec = pair.get(own, CLUSTER)["spec"].take();
        let source = &spec["externalClusters"][1];
        assert_eq!(
            (&source["name"], &source["connectionParameters"]["host"]),
            (&json!(peer), &json!(address))
        );
        assert_eq!(source["connectionParameters"]["application_name"], format!("{own}-db-0"));
        let copy = json!({"source": peer, "database": "shop", "owner": "shop", "secret": {"name": "db-app"}});
        assert_eq!(spec["bootstrap"], json!({"pg_basebackup": copy}));
        assert_eq!(spec["smartShutdownTimeout"], 0);
        assert_eq!(spec["postgresql"]["parameters"]["max_connections"], "200");
        assert!(spec["certificates"].is_null(), "the operator would stop renewing its CA");
        assert!(spec["probes"].is_null());
        assert_eq!([spec["backup"].is_object(), spec["plugins"].is_array()], [own == "east"; 2]);

        for name in ["db-ca", "db-app"] {
            let secret = pair.get(own, &core("secrets", name));
            assert_eq!(secret["data"], pair.get(peer, &core("secrets", name))["data"]);
            assert!(
                secret["metadata"]["ownerReferences"][0].is_null(),
                "a rebuild would delete {name} in {own}"
            );
        }
        let annotations = pair.get(own, &core("services", "db-local"))["metadata"]["annotations"].take();
        assert_eq!(annotations, json!({"kube-vip.io/fleet": "default/db", "lb.example/internal": "true"}));

        let spec = pair.get(own, MEMBER)["spec"].take();
        assert_eq!(spec["database"], json!({"preset": "cloudnative-pg", "name": "db"}));
        assert_eq!(
            spec["election"],
            json!({"mode": "Quorum", "voters": ["east", "west", "witness"], "failback": "Manual"})
        );
        let addresses = json!({"east": "10.0.1.5", "west": "10.0.2.5"});
        assert_eq!(
            spec["follow"],
            json!([{"service": "db-leader", "local": "db-local", "addresses": addresses}])
        );
        assert!(!spec["payload"].as_str().unwrap().contains("kind: Cluster"));
        assert_says(&pair.get(own, ROLE).to_string(), &["clusters", "pods/proxy", "endpointslices"]);
        assert!(exec_rules(&pair, own).is_empty());
    }
    pair.changes_nothing(Exit::Success, PROTECT, &["Protected"]).await;

    for command in [&format!("{PROTECT} --auto-rewind"), PROTECT] {
        pair.run(command).await;
        for name in ["east", "west"] {
            assert_eq!(pair.get(name, MEMBER)["spec"]["database"]["autoRewind"], true);
            assert_eq!(
                exec_rules(&pair, name),
                [json!({"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["get", "create"]})]
            );
        }
    }
}

#[tokio::test]
async fn an_interruption_after_any_write_leads_to_the_same_objects() {
    let whole = Pair::new().await;
    whole.run(PROTECT).await;
    for name in ["east", "west"] {
        let writes = whole.api(name).writes;
        for limit in 0..writes {
            let pair = Pair::new().await;
            pair.api(name).write_limit = Some(limit);
            assert_eq!(pair.attempt(PROTECT).await.0, Exit::Failure);
            let is_adopted = pair.get("east", MEMBER).is_object();
            assert!(
                is_adopted || pair.get("east", CLUSTER)["spec"]["replica"].is_null(),
                "the primary was demoted"
            );
            pair.api(name).write_limit = None;
            pair.run(PROTECT).await;
            for cluster in ["east", "west"] {
                assert_eq!(
                    pair.api(cluster).objects,
                    whole.api(cluster).objects,
                    "after {limit} writes in {name}"
                );
            }
        }
    }
}

#[tokio::test]
async fn the_applications_secret_stays_with_the_database() {
    let pair = Pair::new().await;
    let container = json!({"name": "web", "image": "web:1", "envFrom": [{"secretRef": {"name": "db-app"}}]});
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": "web"}},
            "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}}});
    pair.api("east").merge("/apis/apps/v1/namespaces/default/deployments/web", &web);
    // As after an interrupted run, nothing on the Secret shows that the database needs it.
    pair.api("east").merge(&core("secrets", "db-app"), &json!({"metadata": {"ownerReferences": null}}));
    let output = pair.run(&format!("{PROTECT} deployment/web --name db")).await;
    assert_says(
        &output,
        &["Payload of default/db: Deployment web.", "db-app is not part of it, because the database"],
    );
    assert!(pair.get("west", &core("secrets", "db-app")).is_object());
}

#[tokio::test]
async fn node_ports_several_instances_and_another_storage_class_are_handled() {
    let pair = Pair::new().await;
    for (name, class) in [("east", "fast"), ("west", "standard")] {
        pair.api(name).merge(DAEMON_SERVICE, &json!({"spec": {"type": "NodePort"}}));
        let metadata =
            json!({"name": class, "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}});
        pair.api(name).merge(
            &format!("/apis/storage.k8s.io/v1/storageclasses/{class}"),
            &json!({"metadata": metadata}),
        );
    }
    let spec =
        json!({"instances": 3, "storage": {"storageClass": "fast"}, "externalClusters": [{"name": "old"}]});
    pair.api("east").merge(CLUSTER, &json!({"spec": spec}));
    assert_says(&pair.run(PROTECT).await, &["rolls the database's pods", "lacks the StorageClass"]);
    let [east, west] = ["east", "west"].map(|name| pair.get(name, CLUSTER)["spec"].take());
    for spec in [&east, &west] {
        assert_eq!(spec["probes"], json!({"readiness": {"periodSeconds": 3}}));
    }
    assert_eq!([&east["storage"]["storageClass"], &west["storage"]["storageClass"]], ["fast", "standard"]);
    assert_eq!(east["externalClusters"][0]["name"], "old");
    let source = &east["externalClusters"][2]["connectionParameters"];
    assert_eq!([&source["host"], &source["port"]], ["10.2.0.1", "30002"]);
    assert_eq!(pair.get("east", &core("services", "db-leader"))["spec"]["ports"][0]["targetPort"], 30002);
}

#[tokio::test]
async fn refusals_name_the_cause_and_change_nothing() {
    let image = |image: &str| json!({"spec": {"template": {"spec": {"containers": [{"image": image}]}}}});
    let other = |id: &str, replica: Value| json!({"metadata": {"name": "db"}, "spec": {"instances": 1, "replica": replica}, "status": {"systemID": id}});
    let (ca, leader) = (core("secrets", "db-ca"), core("services", "db-leader"));
    for (name, path, patch, cause) in [
        ("west", OPERATOR, Value::Null, "west has no CloudNativePG operator"),
        ("west", OPERATOR, json!({"status": {"availableReplicas": 0}}), "has no available pod"),
        ("west", OPERATOR, image("cnpg:1.30.1"), "west has CloudNativePG 1.30.1"),
        ("east", OPERATOR, image("cnpg:1.9.5-ubi9@sha256:00"), "east has CloudNativePG 1.9.5"),
        ("west", DAEMON, json!({"metadata": {"annotations": null}}), "a third vote"),
        ("east", CLUSTER, json!({"spec": {"instances": 2}}), "spec.instances"),
        ("east", CLUSTER, json!({"spec": {"minSyncReplicas": 1}}), "remove spec.minSyncReplicas"),
        ("east", CLUSTER, json!({"spec": {"replica": {"self": "east", "source": "west"}}}), "is a replica"),
        ("east", CLUSTER, json!({"status": {"phase": "Failing over"}}), "is not ready (Failing over)"),
        (
            "east",
            CLUSTER,
            json!({"metadata": {"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}}),
            "Flux Kustomization apps manages it",
        ),
        (
            "east",
            CLUSTER,
            json!({"spec": {"imageCatalogRef": {"kind": "ImageCatalog", "name": "pg"}}}),
            "west lacks ImageCatalog",
        ),
        ("west", CLUSTER, other("7", Value::Null), "is not a replica of the one in east"),
        (
            "west",
            CLUSTER,
            other("8", json!({"self": "west", "source": "east"})),
            "is not a replica of the one in east",
        ),
        (
            "west",
            &ca,
            json!({"metadata": {}, "data": {"ca.crt": "Y3J0", "ca.key": "b3RoZXI="}}),
            "west has a different Secret",
        ),
        ("east", &leader, json!({"metadata": {}, "spec": {"selector": {"app": "other"}}}), "has a selector"),
        (
            "west",
            DAEMON_SERVICE,
            json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}),
            "to the internet",
        ),
    ] {
        let pair = Pair::new().await;
        match patch.is_null() {
            true => drop(pair.api(name).objects.remove(path)),
            false => pair.api(name).merge(path, &patch),
        }
        pair.changes_nothing(Exit::Failure, PROTECT, &[cause]).await;
    }
    let command = "protect deployment/web --from east --to west --auto-rewind";
    Pair::new().await.changes_nothing(Exit::Usage, command, &["--auto-rewind is for a database"]).await;
}

#[tokio::test]
async fn no_exported_commit_demotes_the_primary() {
    let (pair, command) = (Pair::new().await, format!("{PROTECT} --export DIR"));
    pair.api("east")
        .merge(CLUSTER, &json!({"metadata": {"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}}));
    let cluster = |name: &str| pair.exported(&format!("{name}/default.db.cluster.yaml")).remove(0);
    pair.changes_nothing(Exit::Success, &command, &["only expose the database"]).await;
    pair.apply_exported();

    pair.changes_nothing(Exit::Success, &command, &["Not protected yet"]).await;
    let first = cluster("east");
    assert!(
        first["spec"]["replica"].is_null() && first["spec"]["bootstrap"]["initdb"].is_object(),
        "{first}"
    );
    assert_eq!(first["metadata"]["annotations"]["kustomize.toolkit.fluxcd.io/prune"], "disabled");
    assert_eq!(cluster("west")["spec"]["replica"], json!({"self": "west", "source": "east"}));
    assert_eq!(pair.exported("west/default.db.cluster.shared.secret.yaml").len(), 2);
    pair.apply_exported();

    let commands = [
        "secrets db-ca --type merge",
        "secrets db-app --type merge",
        "clusters.postgresql.cnpg.io db --type merge",
    ];
    pair.changes_nothing(Exit::Success, &command, &commands).await;
    for (own, peer) in [("east", "west"), ("west", "east")] {
        let spec = cluster(own)["spec"].take();
        assert_eq!(spec["replica"], json!({"self": own, "source": peer}));
        assert_eq!(spec["bootstrap"]["pg_basebackup"]["source"], peer);
        assert!(spec["bootstrap"]["initdb"].is_null());
    }

    let command = format!("{UNPROTECT} --export DIR");
    pair.changes_nothing(Exit::Success, &command, &["only stop commits from waiting"]).await;
    let spec = pair.exported("west/default.db.yaml").remove(0)["spec"].take();
    assert!(
        spec["database"].is_null() && spec["candidate"] == false && spec["election"]["mode"] == "Quorum",
        "{spec}"
    );
}

#[tokio::test]
async fn unprotect_releases_the_database_and_keeps_it_reachable() {
    let pair = Pair::new().await;
    pair.run(PROTECT).await;
    pair.api("west").merge(MEMBER, &json!({"spec": {"suspend": true}}));
    pair.changes_nothing(Exit::Failure, UNPROTECT, &["west is suspended"]).await;
    pair.api("west").merge(MEMBER, &json!({"spec": {"suspend": null}}));

    assert_says(&pair.run(UNPROTECT).await, &["primary stays in east"]);
    for name in ["east", "west"] {
        assert!(pair.get(name, MEMBER).is_null() && pair.get(name, ROLE).is_null());
        assert!(pair.get(name, CLUSTER).is_object() && pair.get(name, &core("secrets", "db-ca")).is_object());
    }
    let selector = || pair.get("east", &core("services", "db-leader"))["spec"]["selector"].take();
    assert_eq!(selector(), json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": "primary"}));

    let endpoints = core("endpoints", "db-leader");
    pair.api("east").merge(&endpoints, &json!({"metadata": {}}));
    for (condition, has_selector) in [("Ready", true), ("Followed", false)] {
        pair.api("east").failing = Some((condition, "NoLeader"));
        assert_eq!(pair.attempt(PROTECT).await.0, Exit::Failure);
        assert_eq!(selector().is_object(), has_selector, "{condition}");
        assert!(
            pair.get("east", &endpoints).is_object(),
            "clients have no endpoints until {condition} is True"
        );
    }
    pair.api("east").failing = None;
    pair.run(PROTECT).await;
    assert!(selector().is_null() && pair.get("east", &endpoints).is_null());
}

#[tokio::test]
async fn unprotect_keeps_a_standby_that_the_fleet_depends_on() {
    let pair = Pair::new().await;
    pair.run(PROTECT).await;
    let report = |is_ahead: bool, stopped: Value| {
        let members = json!([{"name": "east", "role": "Primary"}, {"name": "west", "role": "Standby", "inSync": !is_ahead, "mayBeAhead": is_ahead}]);
        pair.api("east").database =
            Some(json!({"name": "db", "members": members, "commitsStopped": stopped}));
    };
    let stopped = json!({"reason": "PrimaryDown", "message": "down", "failoverAt": "2026-01-01T00:00:45Z"});
    for command in [UNPROTECT, &format!("{UNPROTECT} --export DIR")] {
        report(true, Value::Null);
        pair.changes_nothing(Exit::Failure, command, &["west may have acknowledged", "only complete copy"])
            .await;
        for stopped in [stopped.clone(), json!({"reason": "PrimaryDown", "message": "paused"})] {
            report(false, stopped);
            pair.changes_nothing(Exit::Failure, command, &["would cancel the database's failover"]).await;
        }
    }
    // Removing the database is one way to end a wait for the standby.
    report(false, json!({"reason": "WaitingForStandby", "message": "waiting"}));
    pair.run(UNPROTECT).await;
}

#[tokio::test]
async fn the_daemons_probe_type_is_neither_copied_nor_exported() {
    let pair = Pair::new().await;
    let fields = json!({"f:spec": {"f:probes": {"f:readiness": {"f:type": {}}}}});
    let owner =
        json!({"manager": flagship_database::FIELD_MANAGER, "operation": "Apply", "fieldsV1": fields});
    let spec = json!({"instances": 3, "probes": {"readiness": {"type": "streaming", "periodSeconds": 2}}});
    pair.api("east").merge(CLUSTER, &json!({"metadata": {"managedFields": [owner]}, "spec": spec}));
    pair.run(PROTECT).await;
    pair.run(&format!("{PROTECT} --export DIR")).await;
    for cluster in [pair.get("west", CLUSTER), pair.exported("east/default.db.cluster.yaml").remove(0)] {
        assert_eq!(cluster["spec"]["probes"], json!({"readiness": {"periodSeconds": 2}}));
    }
}

#[tokio::test]
async fn a_load_balancer_with_a_host_name_must_be_internal_or_restricted() {
    let scheme = |value: &str| json!({"metadata": {"annotations": {"service.beta.kubernetes.io/aws-load-balancer-scheme": value}}});
    let range = |range: &str| json!({"spec": {"loadBalancerSourceRanges": [range]}});
    for (settings, is_accepted) in [
        (json!({}), false),
        (scheme("internet-facing"), false),
        (range("0.0.0.0/0"), false),
        (scheme("internal"), true),
        (range("10.0.0.0/8"), true),
    ] {
        let (pair, ingress) = (Pair::new().await, json!({"hostname": "lb.example"}));
        pair.api("west").merge(DAEMON_SERVICE, &json!({"status": {"loadBalancer": {"ingress": [ingress]}}}));
        pair.api("west").merge(DAEMON_SERVICE, &settings);
        pair.api("west").ingress = Some(ingress);
        match is_accepted {
            true => drop(pair.run(PROTECT).await),
            false => {
                pair.changes_nothing(
                    Exit::Failure,
                    PROTECT,
                    &["has a host name", "loadBalancerSourceRanges"],
                )
                .await;
            }
        }
    }
}

#[tokio::test]
async fn a_generated_service_that_turns_out_public_is_refused() {
    let pair = Pair::new().await;
    pair.api("west").ingress = Some(json!({"ip": "192.0.2.1"}));
    assert_eq!(pair.attempt(PROTECT).await.0, Exit::Failure);
    for command in [PROTECT, &format!("{PROTECT} --export DIR")] {
        assert_says(&pair.attempt(command).await.1, &["db-local has a public IP address", "delete it now"]);
    }
    assert!(pair.get("west", CLUSTER).is_null());
    // The user's own Service is their choice.
    pair.api("west").merge(&core("services", "db-local"), &json!({"metadata": {"annotations": null}}));
    pair.run(PROTECT).await;
}

#[tokio::test]
async fn the_second_cluster_is_exported_only_after_its_secrets_exist() {
    let (pair, command) = (Pair::new().await, format!("{PROTECT} --export DIR"));
    let (file, ca) = ("west/default.db.cluster.yaml", core("secrets", "db-ca"));
    pair.run(&command).await;
    pair.apply_exported();
    pair.api("west").objects.remove(&ca).unwrap();
    assert_says(&pair.run(&command).await, &["including any that Git ignores"]);
    assert!(!pair.has_exported(file));
    pair.apply_exported();
    pair.run(&command).await;
    assert!(pair.has_exported(file));

    pair.apply_exported();
    pair.api("west").merge(&ca, &json!({"data": {"ca.key": "b3RoZXI="}}));
    pair.changes_nothing(Exit::Failure, &command, &["first delete Cluster default/db there"]).await;
}

#[tokio::test]
async fn the_last_export_requires_a_standby_in_sync() {
    let pair = Pair::new().await;
    pair.run(PROTECT).await;
    for (reason, is_protected) in
        [(None, true), (Some("Asynchronous"), true), (Some("NoStandbyInSync"), false)]
    {
        pair.api("east").failing = reason.map(|reason| ("DatabaseInSync", reason));
        let output = pair.run(&format!("{PROTECT} --export DIR")).await;
        assert_eq!(output.contains("the standbys can take over"), is_protected, "{output}");
        assert_eq!(output.contains("is not in sync (NoStandbyInSync)"), !is_protected, "{output}");
    }
}

#[tokio::test]
async fn a_first_copy_that_cannot_finish_has_to_be_deleted() {
    let failed = json!({"status": {"phase": "Cluster is unrecoverable and needs manual intervention"}});
    for (has_failed, cause) in [(true, "has failed (Cluster is unrecoverable"), (false, "old address")] {
        let pair = Pair::new().await;
        pair.api("west").new_cluster = Some(json!({"phase": "Setting up primary"}));
        for _ in 0..2 {
            assert_says(&pair.attempt(PROTECT).await.1, &["timed out", "longer --timeout"]);
        }
        match has_failed {
            true => pair.api("west").merge(CLUSTER, &failed),
            false => pair.api("east").ingress = Some(json!({"ip": "10.0.1.6"})),
        }
        for _ in 0..2 {
            let (exit, output) = pair.attempt(PROTECT).await;
            assert_says(&output, &[cause, "delete --namespace default clusters.postgresql.cnpg.io db"]);
            assert!(exit == Exit::Failure && !output.contains("timed out"), "{output}");
        }
        assert_says(&pair.run(&format!("{PROTECT} --export DIR")).await, &[cause, "delete it there"]);

        pair.api("west").objects.remove(CLUSTER).unwrap();
        pair.api("west").new_cluster = None;
        pair.run(PROTECT).await;
    }
}
