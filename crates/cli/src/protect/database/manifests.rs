//! The manifests and patches of the two Clusters. It reads no cluster.

use flagship_payload::{ObjectId, deployer};
use flagship_types::PeerAddress;
use json_patch::merge;
use serde_json::{Value, json};

use crate::application::objects::metadata;
use crate::install::objects::items;
use crate::protect::selection::unmarked;

const BOOTSTRAP_METHODS: [&str; 3] = ["initdb", "recovery", "pg_basebackup"];
/// A second copy with these would write into the first one's backups and WAL archive, or claim its addresses.
const NOT_SHARED: [&str; 3] = ["spec.backup", "spec.plugins", "spec.managed.services.additional"];

/// A member, and the address of its copy.
#[derive(Clone, Copy)]
pub(super) struct Endpoint<'a> {
    pub(super) member: &'a str,
    pub(super) address: &'a PeerAddress,
}

/// The Secret in a field of the spec, or the one that the operator generates with this suffix.
pub(super) fn secret(cluster: &Value, field: &Value, suffix: &str) -> String {
    let generated = || format!("{}-{suffix}", cluster["metadata"]["name"].as_str().unwrap_or_default());
    field.as_str().filter(|name| !name.is_empty()).map_or_else(generated, Into::into)
}

/// The bootstrap method in use, which names the application's database, owner and password.
pub(super) fn application(cluster: &Value) -> &Value {
    let mut methods = BOOTSTRAP_METHODS.iter().map(|method| &cluster["spec"]["bootstrap"][method]);
    methods.find(|method| method.is_object()).unwrap_or(&Value::Null)
}

/// A list in which each of `entries` is merged into the item with the same `key`, or appended.
pub(super) fn with_entries(list: &Value, key: &str, entries: impl IntoIterator<Item = Value>) -> Value {
    let mut all: Vec<Value> = items(list).cloned().collect();
    for entry in entries {
        match all.iter_mut().find(|other| other[key] == entry[key]) {
            Some(other) => merge(other, &entry),
            None => all.push(entry),
        }
    }
    all.into()
}

/// The period of the readiness probe that several instances need, unless the Cluster has it. The daemon sets the type.
pub(super) fn readiness(cluster: &Value) -> Option<Value> {
    let spec = &cluster["spec"];
    let is_frequent = matches!(spec["probes"]["readiness"]["periodSeconds"].as_u64(), Some(1..=3));
    (spec["instances"].as_u64() >= Some(3) && !is_frequent).then(|| json!({"periodSeconds": 3}))
}

/// The merge patch with which a Cluster can follow its peer.
///
/// It leaves `spec.certificates` alone: the operator renews its CA, which lasts 90 days, only while that does not name it.
pub(super) fn replication(cluster: &Value, [own, peer]: [Endpoint<'_>; 2]) -> Value {
    let (spec, name) = (&cluster["spec"], cluster["metadata"]["name"].as_str().unwrap_or_default());
    let entry = |at: Endpoint<'_>| json!({"name": at.member, "connectionParameters": {"host": at.address.host(), "port": at.address.port().to_string()}});
    let client = secret(cluster, &spec["certificates"]["replicationTLSSecret"], "replication");
    let mut source = entry(peer);
    let login = json!({
        "connectionParameters": {
            "user": "streaming_replica", "application_name": application_name(own.member, name), "dbname": "postgres",
            "sslmode": "verify-ca", "connect_timeout": "3", "tcp_user_timeout": "5000",
        },
        "sslCert": {"name": client, "key": "tls.crt"},
        "sslKey": {"name": client, "key": "tls.key"},
        "sslRootCert": {"name": secret(cluster, &spec["certificates"]["serverCASecret"], "ca"), "key": "ca.crt"},
    });
    merge(&mut source, &login);
    let external = with_entries(&spec["externalClusters"], "name", [entry(own), source]);
    let mut patch = json!({"spec": {"smartShutdownTimeout": 0, "externalClusters": external}});
    if let Some(probe) = readiness(cluster) {
        patch["spec"]["probes"] = json!({"readiness": probe});
    }
    patch
}

/// The name by which the primary knows this member's connection.
pub(super) fn application_name(member: &str, cluster: &str) -> String {
    format!("{member}-{cluster}-0")
}

/// The merge patch of `spec.bootstrap` with which a Cluster that is created again copies its peer. One that has data ignores it.
pub(super) fn bootstrap(cluster: &Value, peer: &str) -> Value {
    let current = application(cluster);
    // With a named Secret, the operator never generates another password.
    let mut copy =
        json!({"source": peer, "secret": {"name": secret(cluster, &current["secret"]["name"], "app")}});
    merge(&mut copy, &json!({"database": current["database"], "owner": current["owner"]}));
    json!({"initdb": null, "recovery": null, "pg_basebackup": copy})
}

/// The merge patch of the metadata that removes a deployment tool's marks.
pub(super) fn without_marks(cluster: &Value) -> Value {
    let mut patch = json!({});
    for key in deployer(&metadata(cluster)).map(|tool| tool.marks).unwrap_or_default() {
        for map in ["labels", "annotations"] {
            if cluster["metadata"][map].get(key).is_some() {
                patch[map][key] = Value::Null;
            }
        }
    }
    patch
}

/// A live Cluster as its owner's manifest, without the fields that the daemon writes.
pub(super) fn authored(id: &ObjectId, live: &Value, preset: &flagship_database::Site) -> Value {
    let mut manifest = preset.without_role(unmarked(id, live));
    manifest["metadata"]["namespace"] = id.namespace.clone().into();
    // The operator derives it from the role.
    remove(&mut manifest, "spec.postgresql.parameters.archive_mode");
    let daemons = items(&live["metadata"]["managedFields"])
        .filter(|entry| entry["manager"] == flagship_database::FIELD_MANAGER);
    for probe in daemons.map(|entry| &entry["fieldsV1"]["f:spec"]["f:probes"]["f:readiness"]) {
        if probe["f:type"].is_object() {
            remove(&mut manifest, "spec.probes.readiness.type");
        }
    }
    // `replica` without `primary` would demote a primary that the daemon has not adopted.
    remove(
        &mut manifest,
        if live["spec"]["replica"].is_null() { "spec.replica" } else { "spec.replica.primary" },
    );
    manifest
}

/// The manifest of the second copy without `externalClusters`, and the fields of the first that it lacks.
pub(super) fn second_copy(
    id: &ObjectId,
    first: &Value,
    preset: &flagship_database::Site,
    own: &str,
    peer: &str,
) -> (Value, Vec<&'static str>) {
    let mut manifest = authored(id, first, preset);
    let omitted = NOT_SHARED.into_iter().filter(|path| remove(&mut manifest, path)).collect();
    let spec = json!({
        "replica": {"self": own, "source": peer}, "bootstrap": bootstrap(first, peer),
        "externalClusters": null, "nodeMaintenanceWindow": null,
    });
    merge(&mut manifest, &json!({"metadata": {"finalizers": null}, "spec": spec}));
    (manifest, omitted)
}

/// Returns whether the field was there.
fn remove(object: &mut Value, path: &str) -> bool {
    let (parent, key) = path.rsplit_once('.').unwrap_or_default();
    let parent = object.pointer_mut(&format!("/{}", parent.replace('.', "/")));
    parent.and_then(Value::as_object_mut).and_then(|fields| fields.remove(key)).is_some()
}

pub(super) fn patched(object: &Value, patch: &Value) -> Value {
    let mut object = object.clone();
    merge(&mut object, patch);
    object
}

pub(super) fn changes(object: &Value, patch: &Value) -> bool {
    patched(object, patch) != *object
}
