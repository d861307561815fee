//! The annotations on a database object mean what they meant.

use flagship_database::{Names, Preset, ROLE_ANNOTATION, Settings, Site, stored_peer};
use flagship_types::Durability;
use serde_json::{Value, json};

use super::sample;
use crate::multicluster::lost;

/// The Cluster, the status of its MultiCluster, and the preset for both.
fn database(file: &str) -> (Value, Value, Site) {
    let object = sample(&format!("database/{file}"));
    let status = sample(&format!("multicluster/{file}"))["status"].take();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let names = Names {
        fleet: text(&status["callsign"]),
        name: text(&status["database"]["name"]),
        member: text(&object["spec"]["replica"]["self"]),
        peer: stored_peer(&object),
    };
    let site = Preset::built_in("cloudnative-pg").unwrap().site(names, Durability::Synchronous).unwrap();
    (object, status, site)
}

#[test]
fn each_copy_keeps_its_role_and_is_not_patched_again() {
    for (file, peer, primary, wait, writes) in [
        ("founding", "newyork", true, false, 1),
        ("primary", "sheffield", true, true, 5),
        ("in-sync-standby", "newyork", false, true, 1),
        ("primary-after-failover", "newyork", true, false, 2),
        ("diverged", "sheffield", false, true, 8),
    ] {
        let (object, _, site) = database(file);
        assert_eq!(site.names().peer.as_deref(), Some(peer), "{file}");
        assert_eq!((site.foreign(&object), site.problems(&object)), (None, vec![]), "{file}");
        let seen = site.observe(&object, None);
        let settings = Settings { primary, wait, halt: false, token: false };
        assert_eq!((seen.settings, seen.writes, seen.outdated), (settings, writes, false), "{file}");
    }
}

/// With another hash, an upgraded daemon would take its copy for a replaced one.
#[test]
fn each_copy_has_the_id_that_the_in_sync_set_names() {
    for (file, place) in [
        ("founding", "primary"),
        ("primary", "primary"),
        ("in-sync-standby", "standby"),
        ("primary-after-failover", "primary"),
    ] {
        let (object, status, site) = database(file);
        let (seen, set) = (site.observe(&object, None), &status["configuration"]["inSync"]);
        // A standby is in sync only as long as its instance stays the same.
        let id = if place == "standby" { seen.instance } else { seen.id };
        assert_eq!(format!("{id:x}"), set[place]["id"].as_str().unwrap(), "{file}");
        assert_eq!(format!("{:x}", seen.identity), set["identity"].as_str().unwrap(), "{file}");
    }
}

#[test]
fn a_patch_with_the_same_role_keeps_the_annotation_whole() {
    let marker = |object: &Value| -> Value {
        serde_json::from_str(object["metadata"]["annotations"][ROLE_ANNOTATION].as_str().unwrap()).unwrap()
    };
    for file in ["primary", "in-sync-standby", "primary-after-failover", "diverged"] {
        let (object, _, site) = database(file);
        let mut expected = marker(&object);
        expected["writes"] = json!(expected["writes"].as_u64().unwrap() + 1);
        let patch = site.role_patch(&object, site.settings(&object), None);
        assert_eq!(lost(file, &expected, &marker(&patch)), [""; 0]);
    }
}

#[test]
fn an_interrupted_founding_restores_the_bootstrap() {
    let (mut object, _, site) = database("founding");
    assert!(site.observe(&object, None).founding);
    let patch = site.founded_patch(&object);
    json_patch::merge(&mut object, &patch);
    let original =
        json!({"source": "newyork", "database": "app", "owner": "app", "secret": {"name": "db-password"}});
    assert_eq!(object["spec"]["bootstrap"], json!({"pg_basebackup": original}));
    assert!(!site.observe(&object, None).founding);
}
