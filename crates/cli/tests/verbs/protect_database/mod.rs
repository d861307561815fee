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
        assert_eq!(
            spec["probes"],
            json!({"readiness": {"type": "streaming", "maximumLag": "32Mi", "periodSeconds": 3}})
        );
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

    pair.api("east").merge(&core("endpoints", "db-leader"), &json!({"metadata": {}}));
    pair.run(PROTECT).await;
    assert!(selector().is_null() && pair.get("east", &core("endpoints", "db-leader")).is_null());
}
