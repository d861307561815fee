//! Two clusters with many fleets, all of which the first one leads.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::daemon::{Daemon, Flagship};
use clusters::fleet::{Fleet, Layout, two_members};
use clusters::harness::Harness;
use clusters::witness::WitnessPlan;
use kube::api::{Api, DynamicObject, ListParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::sleep;

use crate::Arguments;
use crate::history::History;
use crate::usage::Usage;

/// The better rank of `testing/manifests`, and the other.
pub(crate) const LEADER: &str = "sheffield";
pub(crate) const STANDBY: &str = "newyork";
const SETTLE: Duration = Duration::from_secs(240);
const QUIET: Duration = Duration::from_secs(5);

pub(crate) struct Estate {
    pub fleet: Fleet,
    pub history: History,
    /// Each is a namespace, and with member certificates a callsign too.
    apps: Vec<String>,
    cluster_identities: bool,
    kubeconfig: PathBuf,
    pki: PathBuf,
}

impl Estate {
    /// Starts the clusters and daemons, with namespaces, permissions and certificates but no MultiCluster.
    pub(crate) async fn start(harness: &Harness, flagship: &Flagship, arguments: &Arguments) -> Result<Self> {
        let Arguments { fleets, quorum, cluster_identities, .. } = *arguments;
        let mut layout = Layout::from(two_members()?);
        for plan in &mut layout.plans {
            plan.replicas = 2;
            // The leader founds each fleet, so the standby has never run the payload.
            let founds = plan.name() == LEADER;
            plan.set("ready", json!(founds));
        }
        if quorum {
            layout = Layout { witness: Some(WitnessPlan::new()), ..layout }.in_quorum();
        }
        if cluster_identities {
            layout = layout.with_cluster_identities()?;
        }
        let fleet = Fleet::start(harness, flagship, layout).await?;
        let apps: Vec<_> = (1..=fleets).map(app).collect();
        let pki = if cluster_identities { fleet.tls_dir.clone() } else { harness.state_dir().join("pki") };
        for app in &apps {
            add_namespace(&fleet, app).await?;
            if cluster_identities {
                continue;
            }
            let names = [LEADER, STANDBY, "witness"];
            flagship.make_certificates(app, &names, &pki.join(app))?;
            for name in names {
                copy_certificates(&pki.join(app).join(name), &fleet.tls_dir.join(name).join(app).join(name))?;
            }
        }
        if let Some(witness) = &fleet.witness {
            witness.terminate().await?;
            witness.start_again_for(if cluster_identities { &[] } else { &apps }).await?;
        }
        let history = History::follow(&fleet).await?;
        Ok(Self { fleet, history, apps, cluster_identities, kubeconfig: harness.kubeconfig(), pki })
    }

    pub(crate) async fn apply(&self) -> Result<()> {
        for app in &self.apps {
            self.apply_one(app).await?;
        }
        Ok(())
    }

    /// One more fleet, in a new namespace.
    pub(crate) async fn add(&self, number: usize) -> Result<()> {
        add_namespace(&self.fleet, &app(number)).await?;
        self.apply_one(&app(number)).await
    }

    async fn apply_one(&self, app: &str) -> Result<()> {
        for member in &self.fleet.members {
            let mut object = member.plan.object.clone();
            object["metadata"]["namespace"] = json!(app);
            let spec = &mut object["spec"];
            spec["callsign"] = json!(app);
            spec["payload"] = json!(payload("web", app).map(|object| object.to_string()).join("\n---\n"));
            if self.cluster_identities {
                spec["callsign"] = json!("./web");
                let fields = spec.as_object_mut().context("a manifest has no spec")?;
                fields.retain(|field, _| field != "serviceAddress" && field != "fleet");
                object["metadata"]["name"] = json!("web");
            }
            member.cluster.apply(object).await?;
        }
        Ok(())
    }

    /// Waits until every member is ready, in the role that its rank gives it.
    pub(crate) async fn settle(&self) -> Result<()> {
        let began = Instant::now();
        loop {
            let mut unsettled = Vec::new();
            for (cluster, role) in [(LEADER, "Leader"), (STANDBY, "Standby")] {
                let statuses = self.statuses(cluster).await?.into_iter();
                unsettled.extend(
                    statuses.filter(|status| status["role"] != role || ready(status)["status"] != "True"),
                );
            }
            let Some(first) = unsettled.first() else { return Ok(()) };
            ensure!(
                began.elapsed() < SETTLE,
                "{} members do not settle, such as: {}",
                unsettled.len(),
                ready(first)
            );
            sleep(Duration::from_secs(2)).await;
        }
    }

    /// Waits until the statuses and Events that were queued are written.
    pub(crate) async fn until_quiet(&self, cluster: &str) -> Result<()> {
        let (began, member) = (Instant::now(), self.fleet.member(cluster)?);
        while Usage::during(&[member], sleep(QUIET)).await?.0.iter().any(Usage::is_writing) {
            ensure!(began.elapsed() < SETTLE, "{cluster} does not stop writing");
        }
        Ok(())
    }

    /// The replica in the leader's cluster that serves the most members.
    pub(crate) async fn acting_replica(&self) -> Result<&Daemon> {
        let statuses = self.statuses(LEADER).await?;
        let members = |daemon: &&Daemon| {
            let serves = |status: &&Value| daemon.pod().is_some_and(|pod| status["holder"] == pod.name());
            statuses.iter().filter(serves).count()
        };
        self.fleet.member(LEADER)?.daemons().max_by_key(members).context("no replica")
    }

    /// The shortest worst case that a standby announces, in seconds.
    pub(crate) async fn announced_failover(&self) -> Result<u64> {
        let statuses = self.statuses(STANDBY).await?;
        let announced = statuses.iter().map(|status| status["worstCaseFailoverSeconds"]["crash"].as_u64());
        announced.min().flatten().context("a standby announces no worst case")
    }

    /// Times `flagship check -A`, whatever it finds.
    pub(crate) async fn check(&self) -> Result<Duration> {
        let mut check = Command::new(self.fleet.flagship.path());
        check.args(["check", "-A", "--context", &format!("{LEADER},{STANDBY}"), "--tls-dir"]).arg(&self.pki);
        let began = Instant::now();
        let output =
            check.env("KUBECONFIG", &self.kubeconfig).output().await.context("run flagship check")?;
        ensure!(matches!(output.status.code(), Some(0 | 1)), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(began.elapsed())
    }

    /// Times kubectl with the same objects under other names.
    pub(crate) async fn apply_by_kubectl(&self) -> Result<Duration> {
        let items: Vec<_> = self.apps.iter().flat_map(|app| payload("by-kubectl", app)).collect();
        let file = self.pki.with_file_name("by-kubectl.json");
        std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string())?;
        let mut kubectl = Command::new("kubectl");
        kubectl.args(["--context", STANDBY, "apply", "--server-side", "--filename"]).arg(&file);
        kubectl.arg("--cache-dir").arg(self.pki.with_file_name("kubectl-cache"));
        let began = Instant::now();
        let output = kubectl.env("KUBECONFIG", &self.kubeconfig).output().await.context("run kubectl")?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(began.elapsed())
    }

    async fn statuses(&self, cluster: &str) -> Result<Vec<Value>> {
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("kube-vip.io", "v1alpha1", "MultiCluster"));
        let client = self.fleet.member(cluster)?.cluster.client_without_timeout().await?;
        let api: Api<DynamicObject> = Api::all_with(client, &kind);
        let objects = api.list(&ListParams::default()).await.context("list MultiClusters")?;
        Ok(objects.into_iter().map(|object| object.data["status"].clone()).collect())
    }
}

fn app(number: usize) -> String {
    format!("app{number:04}")
}

async fn add_namespace(fleet: &Fleet, name: &str) -> Result<()> {
    for member in &fleet.members {
        member
            .cluster
            .apply(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}))
            .await?;
        member.cluster.apply(binding(name, member.cluster.lease_namespace())).await?;
    }
    Ok(())
}

fn ready(status: &Value) -> &Value {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.find(|condition| condition["type"] == "Ready").unwrap_or(&Value::Null)
}

fn copy_certificates(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to).with_context(|| format!("create {}", to.display()))?;
    for file in ["ca.crt", "tls.crt", "tls.key"] {
        std::fs::copy(from.join(file), to.join(file)).with_context(|| format!("copy {file}"))?;
    }
    Ok(())
}

fn binding(namespace: &str, daemon_namespace: &str) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"name": "payloads", "namespace": namespace},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "ServiceAccount", "name": "kube-vip-multi-cluster-controller-manager", "namespace": daemon_namespace}],
    })
}

fn payload(name: &str, namespace: &str) -> [Value; 4] {
    let labels = json!({"app": name});
    let metadata = json!({"name": name, "namespace": namespace, "labels": labels});
    let container = json!({"name": "web", "image": "web:1", "resources": {"requests": {"cpu": "10m"}}});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
    [
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"colour": "blue"}}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"token": "none"}}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"selector": labels, "ports": [{"port": 80}]}}),
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata,
            "spec": {"selector": {"matchLabels": labels}, "template": template}}),
    ]
}
