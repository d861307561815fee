//! A minimal database operator with its own preset. It changes roles and issues tokens, and has no data.

use std::time::Duration;

use serde_json::{Value, json};

use crate::api::{DEFINITIONS, Key, Server};
use crate::net::ClusterId;
use crate::site::NAMESPACE;
use crate::world::World;

const RESOURCE: &str = "databases.example.com";
const PROBE: &str = "/api/v1/namespaces/default/pods/http:db-1:8000/proxy/status";
const PROMOTION: Duration = Duration::from_secs(2);
/// As long as a slow one of CloudNativePG.
const DEMOTION: Duration = Duration::from_secs(8);

const PRESET: &str = r#"
object: {apiVersion: example.com/v1, kind: Database, resource: databases}
pods: {database: "${NAME}"}
role:
  field: /spec/primary
  lead: {spec: {primary: true}}
  follow: {spec: {primary: false}}
  halt: {spec: {halted: true}}
  primary: {path: /spec/primary, oneOf: [true]}
  changing: {path: /status/demoting, oneOf: [true]}
token: {from: /status/token, to: /spec/token}
status:
  hasData: {path: /status/pod, oneOf: [db-1]}
  running: {path: /status/pod, oneOf: [db-1]}
  identity: /status/system
  instance: [/status/pod]
synchronous:
  field: /spec/waitFor
  layouts: [{name: single, when: {all: []}, wait: "${PEER}"}]
probe:
  pod: /status/pod
  scheme: http
  port: 8000
  path: /status
  primary: /primary
  stopped: {path: /stopped, oneOf: [true]}
  written: /position
  received: /position
  streams: /streams
  peer: {all: []}
  synchronous: {path: /synchronous, oneOf: [true]}
  flushed: /position
"#;

/// The operator of one copy.
pub(crate) struct Operator {
    pub(super) cluster: ClusterId,
    peer: ClusterId,
    /// The role in which the copy runs.
    is_primary: bool,
    /// When the role change that is under way ends.
    changes_at: Option<Duration>,
}

impl Operator {
    /// Creates a running copy, its preset and the daemon's permissions.
    pub(super) fn install(world: &World, cluster: ClusterId, peer: ClusterId, is_primary: bool) -> Self {
        let fields = json!({"type": "object", "additionalProperties": true});
        let schema = json!({"type": "object", "properties": {"spec": fields, "status": fields}});
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "spec": {
                "group": "example.com", "scope": "Namespaced", "names": {"plural": "databases", "kind": "Database"},
                "versions": [{
                    "name": "v1", "served": true, "subresources": {"status": {}},
                    "schema": {"openAPIV3Schema": schema},
                }],
            },
        });
        let preset = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"preset.yaml": PRESET}});
        let copy = json!({
            "apiVersion": "example.com/v1", "kind": "Database",
            "spec": {"primary": is_primary}, "status": {"pod": "db-1", "system": "1"},
        });
        world.sites[cluster].cluster.with(|server, _| {
            server.place(&Key::new(DEFINITIONS, "", RESOURCE), definition);
            server.place(&Key::new("configmaps", NAMESPACE, "preset"), preset);
            server.place(&key(), copy);
            server.rbac.grant("example.com", "databases", &["get", "patch"]);
            server.rbac.grant("", "pods/proxy", &["get"]);
        });
        Self { cluster, peer, is_primary, changes_at: None }
    }

    pub(crate) fn reconcile(&mut self, world: &World) {
        let (own, peer) = (spec(world, self.cluster), spec(world, self.peer));
        let (wants_primary, is_halted) = (own["primary"] == true, own["halted"] == true);
        let mut status = Value::Null;
        match self.changes_at {
            None if wants_primary != self.is_primary && !is_halted => {
                self.changes_at = Some(world.now + if self.is_primary { DEMOTION } else { PROMOTION });
                status = json!({"demoting": self.is_primary});
            }
            Some(at) if at <= world.now => {
                let token = self.is_primary.then(|| at.as_millis().to_string());
                status = json!({"demoting": false, "token": token});
                (self.is_primary, self.changes_at) = (!self.is_primary, None);
            }
            // A new pod starts in the object's role, and there is no token.
            None if is_halted && !wants_primary => self.is_primary = false,
            _ => {}
        }
        let stream = json!({"position": 1, "synchronous": own["waitFor"].is_string()});
        let streams =
            Vec::from_iter((peer["primary"] == false && peer["halted"].is_null()).then_some(stream));
        let stopped = is_halted || (self.is_primary && self.changes_at.is_some());
        let answer =
            json!({"primary": self.is_primary, "stopped": stopped, "position": 1, "streams": streams});
        world.sites[self.cluster].cluster.with(|server, _| {
            server.proxied.insert(PROBE.into(), answer);
            if !status.is_null() {
                server.change(&key(), "operator", "status", |object| {
                    crate::api::merge_patch(&mut object["status"], &status);
                });
            }
        });
    }

    pub(super) fn takes_writes(&self, world: &World) -> bool {
        self.is_primary && self.changes_at.is_none() && spec(world, self.cluster)["halted"].is_null()
    }

    pub(super) fn is_demoting(&self) -> bool {
        self.is_primary && self.changes_at.is_some()
    }

    /// Whether commits wait for the other copy.
    pub(super) fn waits(&self, world: &World) -> bool {
        spec(world, self.cluster)["waitFor"].is_string()
    }
}

fn key() -> Key {
    Key::new(RESOURCE, NAMESPACE, "db")
}

fn spec(world: &World, cluster: ClusterId) -> Value {
    let read = |server: &mut Server, _: &mut _| server.store.get(&key()).map(|object| object["spec"].clone());
    world.sites[cluster].cluster.with(read).unwrap()
}
