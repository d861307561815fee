//! A running application from `connect` to `unprotect`, in two empty clusters and a third for the witness. Each command is
//! killed after every step that it reports for the first time, and run again.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::daemon::Flagship;
use clusters::readiness::until;
use flagship_e2e::http_get;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::task::JoinSet;

use crate::site::web_image;
use crate::tell;

const CLUSTERS: [&str; 3] = ["adopt-east", "adopt-west", "adopt-witness"];
/// With a volume that anybody may write, as these clusters may have no provisioner.
const CREATE: &str = r#"
kind create cluster --name $name --config kind.yaml --wait 5m ${FLAGSHIP_NODE_IMAGE:+--image $FLAGSHIP_NODE_IMAGE}
kind load docker-image --name $name $IMAGE $WEB
docker exec $name-control-plane install -d -m 777 /volume
class=manual; [ $name != adopt-witness ] || class=
kubectl --context kind-$name apply -f - <<EOF
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: manual}, provisioner: kubernetes.io/no-provisioner}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: volume},
 spec: {storageClassName: "$class", accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /volume}}}
EOF"#;
const PODS: &str = "$east get pods -l app=shop -o jsonpath='{..metadata.uid} {..restartCount}'";
const DAEMONS: &str = "for name in east west witness; do kubectl --context kind-adopt-$name get pods -A \
    -l 'app.kubernetes.io/name in (flagship,flagship-witness)' -o jsonpath='{..metadata.uid} {..restartCount}'; done";

struct User {
    home: tempfile::TempDir,
    programs: PathBuf,
    image: String,
}

pub(crate) async fn run() -> Result<()> {
    let programs = Flagship::find()?.path().parent().context("flagship is in no directory")?.into();
    let image = std::env::var("KIND_DAEMON_IMAGE").ok();
    let user = User {
        home: tempfile::tempdir()?,
        programs,
        image: image.clone().unwrap_or("flagship:0.1.0".into()),
    };
    if image.is_none() {
        let make = Command::new("make")
            .args(["-C", concat!(env!("CARGO_MANIFEST_DIR"), "/../.."), "docker-build-scratch"])
            .status();
        ensure!(make.await?.success(), "cannot build the image");
    }
    std::fs::write(user.home.path().join("kind.yaml"), clusters::kind::single_node_config().await?)?;
    std::fs::write(
        user.home.path().join("shop.yaml"),
        include_str!("shop.yaml").replace("WEB_IMAGE", &web_image()),
    )?;
    let delete = format!("kind delete clusters {}", CLUSTERS.join(" "));
    user.types(&delete).await?;
    for name in CLUSTERS {
        user.types(&format!("name={name}\n{CREATE}")).await?;
    }
    let result = journey(&user).await;
    if std::env::var_os("KIND_KEEP").is_none() {
        user.types(&delete).await?;
    }
    result
}

async fn journey(user: &User) -> Result<()> {
    user.types("$east create namespace shop; $east apply -f shop.yaml").await?;
    user.types("$east wait deploy/shop --for jsonpath='{.status.availableReplicas}'=2 --timeout 3m").await?;
    let node =
        user.types("$east get nodes -o jsonpath='{..addresses[?(@.type==\"InternalIP\")].address}'").await?;
    let address = (node.trim().parse()?, 30080);
    until("the application answers", Duration::from_secs(60), async || Ok(http_get(address, "/").await.ok()))
        .await?;

    let (pods, clients) = (user.types(PODS).await?, Clients::start(address));
    let connect = "flagship connect kind-adopt-east kind-adopt-west --witness kind-adopt-witness --service-type NodePort";
    user.is_interrupted(&format!("{connect} --image $IMAGE")).await?;
    let said = user
        .is_interrupted("flagship protect deploy/shop -n shop --from kind-adopt-east --to kind-adopt-west")
        .await?;
    ensure!(said.contains("Quorum mode") && said.contains("NOT copied"), "{said}");
    ensure!(user.types(PODS).await? == pods, "a pod was replaced or restarted");
    clients.none_failed("connect and protect")?;

    let (daemons, volume) = (user.types(DAEMONS).await?, "$east get pvc shop -o jsonpath='{.metadata.uid}'");
    let kept = user.types(volume).await?;
    tell(&user.types("flagship drill -n shop").await?);
    ensure!(user.types(volume).await? == kept, "the drill replaced the PVC");
    user.types("$east wait deploy/shop --for jsonpath='{.status.availableReplicas}'=2 --timeout 3m").await?;
    until("the application answers", Duration::from_secs(60), async || Ok(http_get(address, "/").await.ok()))
        .await?;

    let clients = Clients::start(address);
    releases(user).await?;
    clients.none_failed("a good and a bad release")?;

    let (pods, clients) = (user.types(PODS).await?, Clients::start(address));
    user.types("$east create deployment blog --image $WEB -- /web serve").await?;
    user.is_interrupted("flagship protect -l app=blog -n shop --from kind-adopt-east --to kind-adopt-west")
        .await?;
    renewal(user).await?;
    tell(&user.types("flagship check -n shop").await?);
    user.is_interrupted("flagship unprotect shop -n shop").await?;
    ensure!(user.types(DAEMONS).await? == daemons, "a daemon or the witness was restarted");
    ensure!(user.types(PODS).await? == pods, "a pod was replaced or restarted");
    let left = user.types("$west get deployments,services,pods,mc -o name; $east get mc -o name").await?;
    ensure!(!left.contains("shop"), "{left}");
    clients.none_failed("a second application, a renewal and unprotect")
}

async fn releases(user: &User) -> Result<()> {
    let standby = "$west get mc shop -o jsonpath='{.spec.payload}'";
    user.types(
        "sed s/first/second/ shop.yaml >good.yaml; sed 's/image: .*/image: missing:1/' good.yaml >bad.yaml",
    )
    .await?;
    user.is_interrupted("flagship payload apply -n shop -f good.yaml").await?;
    let good = user.types(standby).await?;
    ensure!(good.contains("second"), "{good}");
    let failed = user.types("! flagship payload apply -n shop -f bad.yaml").await?;
    tell(&failed);
    ensure!(
        failed.contains("last good release") && user.types(standby).await? == good,
        "the standby has the bad release"
    );
    user.is_interrupted("flagship payload apply -n shop --rollback").await?;
    ensure!(user.types("$east get mc shop -o jsonpath='{.spec.payload}'").await? == good);
    Ok(())
}

/// The daemons' metrics show the certificate that they have loaded.
async fn renewal(user: &User) -> Result<()> {
    user.is_interrupted("flagship pki renew --all --apply --days 800 --context kind-adopt-east,kind-adopt-west,kind-adopt-witness").await?;
    let expiries = "for name in east west witness; do k=\"kubectl --context kind-adopt-$name\"
        for pod in $($k get pods -A -l 'app.kubernetes.io/name in (flagship,flagship-witness)' \
            -o jsonpath='{range .items[*]}{.metadata.namespace}/pods/{.metadata.name} {end}'); do
          $k get --raw /api/v1/namespaces/$pod:8080/proxy/metrics | sed -n 's/^flagship_certificate_expiry[^ ]* //p'
        done; done";
    let in_two_years = std::time::UNIX_EPOCH.elapsed()?.as_secs_f64() + 730.0 * 86_400.0;
    until("all have loaded their new certificate", Duration::from_secs(180), async || {
        let times: Vec<f64> =
            user.types(expiries).await?.lines().map(str::parse).collect::<Result<_, _>>()?;
        Ok((times.len() >= CLUSTERS.len() && times.iter().all(|time| *time > in_two_years)).then_some(()))
    })
    .await
}

impl User {
    fn shell(&self, script: &str) -> Result<Command> {
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", &format!("exec 2>&1\n{script}")]).current_dir(&self.home);
        bash.env("PATH", format!("{}:{}", self.programs.display(), std::env::var("PATH")?))
            .env("KUBECONFIG", self.home.path().join("kubeconfig"))
            .env("XDG_CONFIG_HOME", self.home.path())
            .env("FLAGSHIP_CONTEXTS", "kind-adopt-east,kind-adopt-west")
            .env("east", "kubectl --context kind-adopt-east -n shop")
            .env("west", "kubectl --context kind-adopt-west -n shop")
            .env("IMAGE", &self.image)
            .env("WEB", web_image());
        bash.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        Ok(bash)
    }

    async fn types(&self, script: &str) -> Result<String> {
        let output = self.shell(script)?.output().await?;
        let said = String::from_utf8(output.stdout)?;
        ensure!(output.status.success(), "$ {script}\n{said}");
        Ok(said)
    }

    /// Returns what the last run printed, which was the first to report no new step.
    async fn is_interrupted(&self, command: &str) -> Result<String> {
        tell(&format!("$ {command}"));
        let (mut seen, start) = (BTreeSet::new(), Instant::now());
        for kills in 0..60 {
            let mut child = self.shell(&format!("exec {command}"))?.spawn()?;
            let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
            let (mut said, mut is_killed) = (String::new(), false);
            while let Some(line) = lines.next_line().await? {
                said.extend([&line, "\n"]);
                if seen.insert(line.clone()) {
                    tell(&format!("  {line}"));
                    // Steps begin with their cluster, and are done when they are printed.
                    let is_step = line.starts_with("kind-adopt-")
                        || line.starts_with("link test: adopt-east reaches adopt-west");
                    if is_step && !is_killed && !line.contains("waiting for") {
                        child.start_kill()?;
                        is_killed = true;
                    }
                }
            }
            let status = child.wait().await?;
            if !is_killed {
                ensure!(status.success(), "it failed after {kills} interruptions:\n{said}");
                ensure!(kills > 0, "it was never interrupted");
                tell(&format!(
                    "  (finished after {kills} interruptions and {} s)",
                    start.elapsed().as_secs()
                ));
                return Ok(said);
            }
        }
        anyhow::bail!("it makes no progress")
    }
}

/// Sends requests one after the other, each on a new connection, until it is dropped.
struct Clients {
    /// Answered and failed.
    counts: Arc<[AtomicU64; 2]>,
    _task: JoinSet<()>,
}

impl Clients {
    fn start(address: (Ipv4Addr, u16)) -> Self {
        let (counts, mut task) = (Arc::<[AtomicU64; 2]>::default(), JoinSet::new());
        let shared = Arc::clone(&counts);
        task.spawn(async move {
            loop {
                let answer = tokio::time::timeout(Duration::from_secs(3), http_get(address, "/")).await;
                shared[usize::from(!matches!(answer, Ok(Ok((200, _)))))].fetch_add(1, Relaxed);
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
        Self { counts, _task: task }
    }

    fn none_failed(self, during: &str) -> Result<()> {
        let [answered, failed] = [0, 1].map(|at| self.counts[at].load(Relaxed));
        tell(&format!("== {during}: {answered} requests answered, {failed} failed"));
        ensure!(answered > 0 && failed == 0, "requests failed during {during}");
        Ok(())
    }
}
