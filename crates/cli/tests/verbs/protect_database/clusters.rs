//! Two API servers that store what they are sent, with just enough of an operator, a load balancer and a daemon.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::Json;
use axum::http::{Method, StatusCode, Uri};
use flagship_cli::Exit;
use flagship_payload::{SourceText, parse};
use serde_json::{Value, json};

use crate::estate::{assert_says, discovery};
use crate::support::{kubeconfig, said, text};

pub(super) const CLUSTER: &str = "/apis/postgresql.cnpg.io/v1/namespaces/default/clusters/db";
pub(super) const MEMBER: &str = "/apis/kube-vip.io/v1alpha1/namespaces/default/multiclusters/db";
pub(super) const OPERATOR: &str = "/apis/apps/v1/namespaces/cnpg-system/deployments/cnpg";
pub(super) const DAEMON: &str = "/apis/apps/v1/namespaces/kube-vip-multi-cluster-system/deployments/kube-vip-multi-cluster-controller-manager";
pub(super) const DAEMON_SERVICE: &str =
    "/api/v1/namespaces/kube-vip-multi-cluster-system/services/multi-cluster-service";

pub(super) fn core(plural: &str, name: &str) -> String {
    format!("/api/v1/namespaces/default/{plural}/{name}")
}

#[derive(Default)]
pub(super) struct Api {
    name: &'static str,
    pub(super) objects: BTreeMap<String, Value>,
    pub(super) writes: usize,
    /// Writes are refused after this many, which interrupts a command.
    pub(super) write_limit: Option<usize>,
    /// The address that the load balancer assigns to `db-local`, instead of a private IP address.
    pub(super) ingress: Option<Value>,
    /// The status of a new Cluster, instead of a ready one.
    pub(super) new_cluster: Option<Value>,
    /// The type and reason of a condition of the MultiCluster that is False.
    pub(super) failing: Option<(&'static str, &'static str)>,
    /// `status.database`, instead of one with only the name.
    pub(super) database: Option<Value>,
}

impl Api {
    pub(super) fn merge(&mut self, path: &str, patch: &Value) {
        json_patch::merge(self.objects.entry(path.into()).or_default(), patch);
    }

    fn answer(&mut self, method: &Method, uri: &Uri, body: Value) -> Result<Value, u16> {
        self.reconcile();
        let (path, query) = (uri.path(), uri.query().unwrap_or_default());
        if query.contains("dryRun") {
            let mut object = self.objects.get(path).cloned().unwrap_or_default();
            json_patch::merge(&mut object, &body);
            return Ok(object);
        }
        if method == Method::DELETE && !self.objects.contains_key(path) {
            return Err(404);
        }
        if method != Method::GET && self.write_limit == Some(self.writes) {
            return Err(403);
        }
        self.writes += usize::from(method != Method::GET);
        Ok(match (method.as_str(), path.rsplit('/').next().unwrap()) {
            ("GET", "version") => json!({}),
            ("GET", "api") => {
                discovery("", &[("pods", "Pod"), ("secrets", "Secret"), ("configmaps", "ConfigMap")])
            }
            ("GET", "apis") => {
                let mut groups = discovery("apps", &[("deployments", "Deployment")]);
                let operator = discovery("postgresql.cnpg.io", &[("clusters", "Cluster")])["items"][0].take();
                groups["items"].as_array_mut().unwrap().push(operator);
                groups
            }
            ("GET", plural) if query.contains("limit") || plural == "multiclusters" => {
                let is_listed = |other: &str| match path == "/apis/apps/v1/deployments" {
                    true => other == OPERATOR,
                    false => other.starts_with(&format!("{path}/")),
                };
                let found = self.objects.iter().filter(|(path, _)| is_listed(path));
                json!({"metadata": {}, "items": Vec::from_iter(found.map(|(_, object)| object))})
            }
            ("GET", _) => self.objects.get(path).cloned().ok_or(404_u16)?,
            ("DELETE", _) => self.objects.remove(path).unwrap(),
            ("POST", _) => {
                let path = format!("{path}/{}", body["metadata"]["name"].as_str().unwrap());
                self.objects.entry(path).or_insert(body).clone()
            }
            _ => {
                self.merge(path, &body);
                self.objects[path].clone()
            }
        })
    }

    fn reconcile(&mut self) {
        let leads = self.name == "east";
        if let Some(service) = self.objects.get_mut(&core("services", "db-local")) {
            let (ip, node_port) = if leads { ("10.0.1.5", 30001) } else { ("10.0.2.5", 30002) };
            let ingress = self.ingress.clone().unwrap_or_else(|| json!({"ip": ip}));
            service["status"] = json!({"loadBalancer": {"ingress": [ingress]}});
            service["spec"]["ports"][0]["nodePort"] = node_port.into();
        }
        if let Some(cluster) = self.objects.get_mut(CLUSTER).filter(|cluster| cluster["status"].is_null()) {
            let ready = json!({"systemID": "7", "conditions": [{"type": "Ready", "status": "True"}]});
            cluster["status"] = self.new_cluster.clone().unwrap_or(ready);
        }
        let Some(member) = self.objects.get_mut(MEMBER) else { return };
        let (mode, has_database) =
            (member["spec"]["election"]["mode"].clone(), member["spec"]["database"].is_object());
        assert!(!has_database || mode == "Quorum", "the CRD refuses a database outside Quorum mode");
        assert!(
            leads || has_database || member["spec"]["candidate"] == false,
            "a standby without a database could lead"
        );
        let conditions = ["Ready", "Leading", "PayloadApplied", "ConfigInForce", "DatabaseInSync", "Followed"].map(|kind| {
            let (status, reason) = self.failing.filter(|(which, _)| *which == kind).map_or(("True", "Leading"), |(_, reason)| ("False", reason));
            json!({"type": kind, "status": status, "reason": reason, "message": reason, "lastTransitionTime": "2026-01-01T00:00:00Z"})
        });
        member["status"] = json!({
            "callsign": "default/db", "member": self.name, "leader": "east", "leading": leads, "term": 1,
            "role": if leads { "Leader" } else { "Standby" }, "conditions": conditions,
            "database": has_database.then(|| self.database.clone().unwrap_or_else(|| json!({"name": "db"}))),
            "members": [{"name": if leads { "west" } else { "east" }, "state": "Alive"}],
            "configuration": {"version": 1, "mode": mode, "failback": "Manual", "failbackDelay": "1s", "restartGrace": "3s"},
        });
        if has_database {
            let peer = if leads { "west" } else { "east" };
            self.merge(
                CLUSTER,
                &json!({"spec": {"replica": {"self": self.name, "source": peer, "primary": "east"}}}),
            );
        }
    }
}

/// What `connect` and the operator's installation leave, and in east a database with the Secrets that the operator generates.
fn objects(name: &str) -> BTreeMap<String, Value> {
    let deployment = |container: Value| {
        json!({"metadata": {"annotations": {"kube-vip.io/witness": "10.0.3.1:9990"}},
            "spec": {"template": {"spec": {"containers": [container]}}}, "status": {"availableReplicas": 1}})
    };
    let annotations = json!({"lb.example/internal": "true", "lb.example/ips": "10.0.0.1", "dns.example/hostname": "fleet.example"});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"annotations": annotations},
        "spec": {"type": "LoadBalancer"}, "status": {"loadBalancer": {"ingress": [{"ip": "10.0.0.1"}]}}});
    let node = json!({"metadata": {}, "status": {"conditions": [{"type": "Ready", "status": "True"}],
        "addresses": [{"type": "InternalIP", "address": if name == "east" { "10.1.0.1" } else { "10.2.0.1" }}]}});
    let mut objects = BTreeMap::from([
        (DAEMON.into(), deployment(json!({"name": "manager", "args": ["--cluster-name", name]}))),
        (OPERATOR.into(), deployment(json!({"image": "registry.example:5000/cloudnative-pg:1.30.2"}))),
        (DAEMON_SERVICE.into(), service),
        ("/api/v1/nodes/node".into(), node),
    ]);
    if name == "east" {
        let cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster",
            "metadata": {"name": "db", "namespace": "default", "uid": "first"},
            "spec": {"instances": 1, "smartShutdownTimeout": 180, "storage": {"size": "2Gi"},
                "postgresql": {"parameters": {"archive_mode": "on", "max_connections": "200"}},
                "bootstrap": {"initdb": {"database": "shop", "owner": "shop", "encoding": "UTF8"}},
                "backup": {"barmanObjectStore": {"destinationPath": "s3://backups"}},
                "plugins": [{"name": "barman-cloud.cloudnative-pg.io", "isWALArchiver": true}]}});
        objects.insert(CLUSTER.into(), cluster);
        let owner =
            json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "db", "uid": "first"});
        for (name, data) in [
            ("db-ca", json!({"ca.crt": "Y3J0", "ca.key": "a2V5"})),
            ("db-app", json!({"password": "aHVudGVyMg=="})),
        ] {
            let metadata = json!({"name": name, "namespace": "default", "ownerReferences": [owner]});
            objects.insert(
                core("secrets", name),
                json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}),
            );
        }
    }
    objects
}

pub(super) struct Pair {
    apis: Vec<Arc<Mutex<Api>>>,
    kubeconfig: String,
    dir: tempfile::TempDir,
}

impl Pair {
    pub(super) async fn new() -> Self {
        let (mut apis, mut servers) = (Vec::new(), Vec::new());
        for name in ["east", "west"] {
            let api = Arc::new(Mutex::new(Api { name, objects: objects(name), ..Api::default() }));
            apis.push(Arc::clone(&api));
            let handle = move |method: Method, uri: Uri, body: String| async move {
                match api.lock().unwrap().answer(
                    &method,
                    &uri,
                    serde_json::from_str(&body).unwrap_or_default(),
                ) {
                    Ok(body) => (StatusCode::OK, Json(body)),
                    Err(code) => (
                        StatusCode::from_u16(code).unwrap(),
                        Json(json!({"status": "Failure", "code": code})),
                    ),
                }
            };
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            servers.push(format!("http://{}", listener.local_addr().unwrap()));
            tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(handle)).await });
        }
        let dir = tempfile::tempdir().unwrap();
        Self {
            apis,
            kubeconfig: kubeconfig(dir.path(), &[("east", &servers[0]), ("west", &servers[1])]),
            dir,
        }
    }

    pub(super) fn api(&self, name: &str) -> MutexGuard<'_, Api> {
        self.apis[usize::from(name == "west")].lock().unwrap()
    }

    /// Null if there is none.
    pub(super) fn get(&self, name: &str, path: &str) -> Value {
        self.api(name).objects.get(path).cloned().unwrap_or_default()
    }

    pub(super) async fn attempt(&self, command: &str) -> (Exit, String) {
        let args = command.split(' ').map(|word| if word == "DIR" { text(self.dir.path()) } else { word });
        let args = Vec::from_iter(args.chain(["--timeout", "1ms", "--kubeconfig", &self.kubeconfig]));
        let (exit, output) = Box::pin(said(&args)).await;
        (exit, output.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    pub(super) async fn run(&self, command: &str) -> String {
        let (exit, output) = self.attempt(command).await;
        assert_eq!(exit, Exit::Success, "{command}:\n{output}");
        output
    }

    pub(super) async fn changes_nothing(&self, exit: Exit, command: &str, expected: &[&str]) {
        let writes = || self.apis.iter().map(|api| api.lock().unwrap().writes).sum::<usize>();
        let before = writes();
        let (actual, output) = self.attempt(command).await;
        assert_says(&output, expected);
        assert_eq!((actual, writes()), (exit, before), "{command}:\n{output}");
    }

    pub(super) fn has_exported(&self, file: &str) -> bool {
        self.dir.path().join(file).exists()
    }

    /// The objects in an exported file.
    pub(super) fn exported(&self, file: &str) -> Vec<Value> {
        let text = std::fs::read_to_string(self.dir.path().join(file)).unwrap();
        let manifests = parse(&[SourceText { origin: file.into(), text }]).unwrap();
        manifests.into_iter().map(|manifest| Value::Object(manifest.body)).collect()
    }

    /// Merges the exported Services, Clusters, MultiClusters and Secrets into their clusters.
    pub(super) fn apply_exported(&self) {
        for name in ["east", "west"] {
            for file in std::fs::read_dir(self.dir.path().join(name)).unwrap() {
                for object in self.exported(text(&file.unwrap().path())) {
                    let own = object["metadata"]["name"].as_str().unwrap();
                    let path = match object["kind"].as_str().unwrap() {
                        "Cluster" => CLUSTER.into(),
                        "MultiCluster" => MEMBER.into(),
                        "Service" => core("services", own),
                        "Secret" => core("secrets", own),
                        _ => continue,
                    };
                    self.api(name).merge(&path, &object);
                }
            }
        }
    }
}
