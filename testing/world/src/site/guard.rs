//! What the guard needs of an installation. Only guarded worlds have it.

use flagship_k8s_api::{GUARD_KEY_SECRET, GUARD_NAME};
use serde_json::{Value, json};

use super::{NAMESPACE, Site};
use crate::api::{DAEMON_NAMESPACE, Key, Server};
use crate::net::GUARD_SERVICE_IP;

const SERVICE: &str = include_str!("../../../../deploy/guard.yaml");

/// # Panics
/// If the shipped manifest is not YAML.
pub(super) fn install(server: &mut Server, cluster: &str) {
    let mut service: Value = serde_saphyr::from_str(SERVICE).expect("deploy/guard.yaml is YAML");
    service["spec"]["clusterIP"] = json!(GUARD_SERVICE_IP);
    server.place(&Key::new("services", DAEMON_NAMESPACE, GUARD_NAME), service);
    // 32 bytes in base64. A key that the daemon generates would differ between two runs of a seed.
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "data": {"seed": format!("{cluster:A<43}=")}});
    server.place(&Key::new("secrets", DAEMON_NAMESPACE, GUARD_KEY_SECRET), secret);
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount"});
    server.place(&Key::new("serviceaccounts", NAMESPACE, "default"), account);
}

fn pod_key(place: usize) -> Key {
    Key::new("pods", DAEMON_NAMESPACE, &format!("daemon-{place}"))
}

impl Site {
    /// Creates the Pod in which a new replica finds its image, and puts it behind the Service.
    pub(super) fn publish_pod(&self, place: usize) {
        let key = pod_key(place);
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": key.name, "namespace": key.namespace, "uid": self.replicas[place].holder},
            "spec": {"containers": [{"name": "manager", "image": format!("flagship:{}", self.rollouts)}]},
        });
        self.cluster.with(|server, nodes| {
            server.replace(&key, &pod);
            nodes.network.lock().endpoints.push(place);
        });
    }

    /// Removes a Pod whose process has exited. That of a dead node stays behind the Service.
    pub(super) fn withdraw_pod(&self, place: usize) {
        self.cluster.with(|server, nodes| {
            server.store.remove(&pod_key(place));
            nodes.network.lock().endpoints.retain(|known| *known != place);
        });
    }
}
