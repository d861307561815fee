//! The commands of `examples/database/README.md`, pasted after `connect`. Then a rebuild of the first copy, and `unprotect`.

use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use clusters::daemon::Flagship;
use tokio::process::Command;

use crate::lab::{self, PLOTS};
use crate::site::{DEPLOYMENT, Plot, SYSTEM, Site};
use crate::{database, tell, witness};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const MAX_COMMANDS: usize = 6;
/// What the README expects of the clusters: its contexts, its image and a default StorageClass.
const PREPARE: &str = r#"
for name in newyork sheffield; do
  kubectl config rename-context kind-$name $name
  kubectl --context $name wait namespace/shop --for=delete --timeout 2m
  node="docker exec $name-control-plane"
  image=$($node ctr -n k8s.io images ls -q | grep -F "$KIND_POSTGRES_IMAGE" | sed -n 1p)
  $node ctr -n k8s.io images tag --force $image ghcr.io/cloudnative-pg/postgresql:15
  kubectl --context $name apply -f - <<EOF
{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
 volumeBindingMode: WaitForFirstConsumer,
 metadata: {name: setup, labels: {test: setup}, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}
EOF
  for _ in 1 2; do
    kubectl --context $name create -f - <<EOF
{apiVersion: v1, kind: PersistentVolume, metadata: {generateName: setup-, labels: {test: setup}},
 spec: {storageClassName: setup, accessModes: [ReadWriteOnce], capacity: {storage: 2Gi},
  local: {path: $($node mktemp -d /var/setup-XXXXXXXX)},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}
EOF
  done
  kubectl --context $name -n cnpg-system wait deployments --all --for=condition=Available --timeout 3m
done"#;
/// The witness can start once `connect` has issued its certificate.
const CONNECT: &str = r"
flagship connect newyork sheffield --witness-address 172.18.100.241 --pki-dir $WORK/pki & connect=$!
until [ -s $WORK/pki/witness/tls.key ]; do kill -0 $connect; sleep 1; done
mkdir $WORK/witness-state
docker run --detach --restart on-failure --name flagship-setup-witness --user 0 --network kind --ip 172.18.100.241 \
  --volume $WORK/pki/witness:/tls:ro --volume $WORK/witness-state:/state $IMAGE \
  witness --cluster-name witness --tls-dir /tls --state-dir /state --service-address 172.18.100.241
wait $connect";
/// The clusters have no load balancer for this namespace.
const ASSIGN_ADDRESSES: &str = r#"
for pair in newyork=172.18.100.101 sheffield=172.18.100.201; do
  k="kubectl --context ${pair%=*} -n shop"
  docker exec ${pair%=*}-control-plane ip address replace ${pair#*=}/32 dev eth0
  $k wait service/db-local --for=create --timeout 2m
  $k patch service db-local --subresource status --type merge \
    --patch "{\"status\": {\"loadBalancer\": {\"ingress\": [{\"ip\": \"${pair#*=}\"}]}}}"
done"#;
/// Leaves the clusters as the other tests expect them.
const CLEAN_UP: &str = r#"
set +e
for k in "$newyork" "$sheffield"; do $k delete multiclusters --all --timeout 90s & done; wait
docker rm --force flagship-setup-witness
for k in "$newyork" "$sheffield"; do
  $k delete clusters.postgresql.cnpg.io,deployments,services,pods --all --force --wait=false
  $k delete namespace shop --ignore-not-found --wait=false
  $k delete persistentvolumes,storageclasses -l test=setup --wait=false
  $k -n $SYSTEM annotate deployment $DAEMON kube-vip.io/witness-
  $k -n $SYSTEM set env deployment $DAEMON FLAGSHIP_CLUSTER_NAME- FLAGSHIP_CLUSTER_ADDRESS- FLAGSHIP_PEER-
  $k -n $SYSTEM delete secret $IDENTITY --ignore-not-found
  $k -n $SYSTEM rollout status deployment $DAEMON --timeout 3m
done"#;
const PROCESSES: &str = "
$newyork get pods -l cnpg.io/podRole=instance -o jsonpath='{..metadata.uid} {..restartCount}'
$newyork get pods -l app=shop -o jsonpath='{..metadata.uid} {..restartCount}'
$newyork exec deploy/shop -- psql -Atc 'select pg_postmaster_start_time()'";
const STATE: &str = r#"
for k in "$newyork" "$sheffield"; do
  $k get clusters.postgresql.cnpg.io,pods
  $k get mc -o jsonpath='{range ..conditions[*]}{.type}={.status} {.message}{"\n"}{end}'
  $k logs -l cnpg.io/cluster=db --tail 10 || true
done"#;

struct User {
    work: tempfile::TempDir,
    path: String,
}

pub(crate) async fn run() -> Result<()> {
    let [newyork, sheffield] = PLOTS.map(|plot| Plot { nodes: 1, ..plot });
    if std::env::var_os("DATABASE_REUSE").is_none() {
        for plot in [newyork, sheffield] {
            lab::harness(Some(plot)).await?;
        }
        database::setup::prepare([&Site::open(newyork).await?, &Site::open(sheffield).await?]).await?;
    }
    let program = Flagship::find()?;
    let programs = program.path().parent().context("flagship is in no directory")?;
    let path = format!("{}:{}", programs.display(), std::env::var("PATH")?);
    let user = User { work: tempfile::tempdir()?, path };
    let kubeconfig = lab::run("kubectl", &["config", "view", "--raw"]).await?;
    std::fs::write(user.work.path().join("kubeconfig"), kubeconfig)?;
    let result = journey(&user).await;
    if let Err(error) = &result {
        tell(&format!("FAILED: {error:#}"));
        tell(&user.types(STATE).await.unwrap_or_else(|error| error.to_string()));
    }
    let cleaned = user.types(CLEAN_UP).await;
    lab::remove_clusters().await?;
    result.and(cleaned.map(drop))
}

async fn journey(user: &User) -> Result<()> {
    let readme = std::fs::read_to_string(format!("{ROOT}/examples/database/README.md"))?;
    let blocks: Vec<&str> =
        readme.split("```console\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let [start, protect, switchover] = blocks[..] else { bail!("expected three blocks: {blocks:?}") };
    ensure!(blocks.concat().lines().count() <= MAX_COMMANDS, "too many commands: {blocks:?}");

    user.types(PREPARE).await?;
    user.types(CONNECT).await?;
    user.pastes(start).await?;
    user.sql("newyork", "db-rw", "create table orders (id int); insert into orders values (1)").await?;
    let before = user.types(PROCESSES).await?;
    tokio::try_join!(user.pastes(protect), user.types(ASSIGN_ADDRESSES))?;
    user.sql("newyork", "db-leader", "insert into orders values (2)").await?;
    ensure!(user.types(PROCESSES).await? == before, "protect restarted the database or the application");

    user.pastes(switchover).await?;
    user.sql("sheffield", "db-leader", "insert into orders values (3)").await?;
    let said = user.pastes(protect).await?;
    let is_change = |line: &&str| {
        (line.starts_with("newyork: ") || line.starts_with("sheffield: ")) && line.contains(" shop/")
    };
    let changes = said.lines().filter(is_change).filter(|line| !line.contains("waiting for")).count();
    ensure!(changes == 0, "a second run changed something");

    rebuild(user).await?;
    user.pastes("flagship unprotect shop -n shop --context newyork,sheffield").await?;
    user.types("$sheffield delete clusters.postgresql.cnpg.io db --cascade=foreground").await?;
    user.sql("newyork", "db-leader", "insert into orders values (5)").await?;
    let ids = user.sql("newyork", "db-rw", "select distinct id from orders order by id").await?;
    ensure!(ids.split_whitespace().eq(["1", "2", "3", "4", "5"]), "the orders are {ids}");
    Ok(())
}

/// The first copy is deleted with all that it owns, and must become a primary with the same CA and password.
async fn rebuild(user: &User) -> Result<()> {
    let set = |durability: &str| {
        let patch = serde_json::json!({"spec": {"database": {"durability": durability}}});
        format!(
            r#"for k in "$sheffield" "$newyork"; do $k patch mc shop --type merge --patch '{patch}'; done"#
        )
    };
    // A copy that is in sync cannot be rebuilt.
    user.types(&set("Asynchronous")).await?;
    user.types("$sheffield wait mc shop --for=condition=DatabaseInSync=False --timeout 2m").await?;
    user.pastes("flagship database rebuild newyork -n shop --context newyork,sheffield --yes").await?;
    user.types(&set("Synchronous")).await?;
    user.types("$sheffield wait mc shop --for=condition=DatabaseInSync --timeout 3m").await?;
    user.pastes("flagship switchover -n shop --context newyork,sheffield --to newyork").await?;
    user.sql("newyork", "db-leader", "insert into orders values (4)").await?;
    user.types("$newyork wait mc shop --for=condition=DatabaseInSync --timeout 3m").await.map(drop)
}

impl User {
    async fn types(&self, script: &str) -> Result<String> {
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", &format!("exec 2>&1\n{script}")]).current_dir(ROOT);
        bash.env("WORK", self.work.path()).env("KUBECONFIG", self.work.path().join("kubeconfig"));
        bash.envs([
            ("PATH", self.path.as_str()),
            ("newyork", "kubectl --context newyork -n shop"),
            ("sheffield", "kubectl --context sheffield -n shop"),
            ("IMAGE", witness::IMAGE),
            ("SYSTEM", SYSTEM),
            ("DAEMON", DEPLOYMENT),
            ("IDENTITY", flagship_types::ClusterIdentity::SECRET),
        ]);
        let output = bash.stdin(Stdio::null()).kill_on_drop(true).output().await?;
        let said = String::from_utf8(output.stdout)?;
        ensure!(output.status.success(), "$ {script}\n{said}");
        Ok(said)
    }

    async fn pastes(&self, commands: &str) -> Result<String> {
        let started = Instant::now();
        let said = self.types(commands).await?;
        tell(&format!("$ {}\n{said}({:.0?})", commands.trim(), started.elapsed()));
        Ok(said)
    }

    /// Runs in the application's pod, with its password. It retries, because a new primary restarts once.
    async fn sql(&self, member: &str, host: &str, sql: &str) -> Result<String> {
        let psql = format!("${member} exec deploy/shop -- timeout 20 psql -h {host} -Atc '{sql}'");
        self.types(&format!("until {psql}; do [ $SECONDS -lt 90 ]; sleep 1; done")).await
    }
}
