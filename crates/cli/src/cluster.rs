//! The clusters that are asked: contexts of a kubeconfig, each call bounded in time.

use std::future::Future;
use std::time::Duration;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_k8s_api::{ConditionType, conditions};
use flagship_k8s_client::{LOGIN_TIMEOUT, LoadError, log_in, retrying_when_throttled, shown_path};
use flagship_types::{Callsign, with_causes};
use futures::StreamExt as _;
use kube::api::ListParams;
use kube::config::Kubeconfig;
use kube::{Api, Client, Config};

use crate::args::ClusterArgs;
use crate::hints::{as_text, quoted};
use crate::leases::{Sightings, Told, look};
use crate::liveness::lags;
use crate::selection::select;

/// No single call takes longer: at 3 a.m. an answer about the other clusters matters more.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a call waits for a server that throttles it. Less than [`CALL_TIMEOUT`], so the server's reason is reported.
const THROTTLED_FOR: Duration = Duration::from_secs(3);
/// Pauses in which a daemon may process a fresh edit before its status counts as stale.
const CATCH_UP: [Duration; 2] = [Duration::from_millis(300), Duration::from_millis(900)];
/// MultiClusters per request. Each may hold a payload, and the request has to finish within [`CALL_TIMEOUT`].
const PAGE: u32 = 250;
/// Ends a list that a faulty API server continues for ever.
const MAX_PAGES: u32 = 400;
/// Stands for a context in a pod, which has no kubeconfig.
pub(crate) const IN_CLUSTER: &str = "in-cluster";

/// Login programs that run at once: each may be an interpreter of 100 MiB, and a kubeconfig may have hundreds.
const MAX_LOGINS: usize = 16;
/// Contexts named in an error: enough to see a typing mistake.
const MAX_NAMED: usize = 10;

/// A cluster that can be asked.
#[derive(Clone)]
pub(crate) struct Cluster {
    /// Context, or `in-cluster`.
    pub(crate) context: String,
    pub(crate) client: Client,
    /// The namespace that is looked at; `None`: all.
    pub(crate) namespace: Option<String>,
    /// The fleet that is listed; `None`: all.
    pub(crate) fleet: Option<Callsign>,
    /// The API server's address.
    pub(crate) server: String,
    /// How every command for this cluster begins that is to be typed.
    pub(crate) kubectl: String,
    /// Its Leases as they were seen so far.
    pub(crate) sightings: Sightings,
}

/// An object, and what the Lease of its daemon tells.
pub(crate) struct Member {
    pub(crate) object: MultiCluster,
    pub(crate) lease: Told,
}

/// Why a cluster could not be asked: what happened, and what to do next.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{what}; {next}")]
pub(crate) struct ClusterError {
    pub(crate) what: String,
    pub(crate) next: String,
}

impl ClusterError {
    fn new(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { what: what.into(), next: next.into() }
    }
}

impl Cluster {
    /// The daemon's payload engine, with the user's credentials.
    pub(crate) fn engine(&self) -> flagship_payload::Cluster {
        flagship_payload::Cluster::new(
            self.client.clone(),
            flagship_payload::CALL_TIMEOUT,
            std::sync::Arc::new(()),
        )
    }

    /// Waits for a call, but not for ever.
    pub(crate) async fn call<T>(
        &self,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, ClusterError> {
        let (kubectl, server) = (&self.kubectl, &self.server);
        match tokio::time::timeout(CALL_TIMEOUT, call).await {
            Err(_) => Err(ClusterError::new(
                format!("API server {server} timed out after {}s", CALL_TIMEOUT.as_secs()),
                format!("test the connection: {kubectl} version"),
            )),
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => Err(ClusterError::new(
                format!("{server}: {}", as_text(&reason(&error))),
                match &error {
                    kube::Error::Api(status) if status.code < 500 => {
                        format!("test your access: {kubectl} get mc -A")
                    }
                    _ => format!("test the connection: {kubectl} version"),
                },
            )),
        }
    }

    /// The MultiClusters of the namespace that is looked at.
    pub(crate) async fn objects(&self) -> Result<Vec<MultiCluster>, ClusterError> {
        self.objects_if_installed().await?.ok_or_else(|| {
            ClusterError::new(
                "Flagship is not installed: the cluster has no MultiCluster CRD",
                "install it (docs/install.md), after checking the prerequisites: flagship check --pre",
            )
        })
    }

    async fn list(&self) -> Result<Option<Vec<MultiCluster>>, ClusterError> {
        let api: Api<MultiCluster> = match &self.namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        };
        let (mut params, mut objects) = (ListParams::default().limit(PAGE), Vec::new());
        for _ in 0..MAX_PAGES {
            let page = async {
                match api.list(&params).await {
                    Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
                    other => other.map(Some),
                }
            };
            let Some(page) = self.call(page).await? else { return Ok(None) };
            objects.extend(page.items);
            match page.metadata.continue_.filter(|next| !next.is_empty()) {
                Some(next) => params = params.continue_token(&next),
                None => return Ok(Some(objects)),
            }
        }
        Err(ClusterError::new(
            format!("{} returned more than {MAX_PAGES} pages of MultiClusters", self.server),
            "select one namespace with -n",
        ))
    }

    /// As [`Self::objects`]; `None` where there is no such kind.
    pub(crate) async fn objects_if_installed(&self) -> Result<Option<Vec<MultiCluster>>, ClusterError> {
        let mut objects = self.list().await?;
        if let Some(objects) = &mut objects {
            select(objects, self.fleet.as_ref(), MultiCluster::fleet);
        }
        for object in objects.iter_mut().flatten() {
            object.status.take_if(|status| *status == MultiClusterStatus::unobserved());
        }
        // Only here is it known which cluster a daemon's commands are for.
        for status in objects.iter_mut().flatten().filter_map(|object| object.status.as_mut()) {
            crate::advice::aim_at_cluster(status, &self.kubectl);
        }
        Ok(objects)
    }

    /// The MultiClusters, each with what its daemon's Lease tells.
    pub(crate) async fn members(&self) -> Result<Vec<Member>, ClusterError> {
        let mut objects = self.objects().await?;
        for pause in CATCH_UP {
            if objects.iter().any(lags) {
                tokio::time::sleep(pause).await;
                objects = self.objects().await?;
            }
        }
        let told = look(self, &objects).await;
        for (object, lease) in objects.iter_mut().zip(&told) {
            correct_skew(object, lease);
        }
        Ok(objects.into_iter().zip(told).map(|(object, lease)| Member { object, lease }).collect())
    }
}

/// Converts the times of stopped commits to this machine's clock, because they are shown as a countdown.
fn correct_skew(object: &mut MultiCluster, lease: &Told) {
    let stopped =
        object.status.as_mut().and_then(|status| status.database.as_mut()?.commits_stopped.as_mut());
    let Some((stopped, skew)) = stopped.zip(lease.skew) else { return };
    for time in stopped.since.iter_mut().chain(&mut stopped.failover_at) {
        time.0 = time.0.checked_sub(skew).unwrap_or(time.0);
    }
}

/// The innermost cause says what a person can act on; the outer layers only that a request failed.
pub(crate) fn reason(error: &kube::Error) -> String {
    if let kube::Error::Api(status) = error {
        return status.message.clone();
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// A context and what became of it.
pub(crate) type Connection = (String, Result<Cluster, ClusterError>);

/// Logs in to all clusters asked for, side by side. Nothing is sent to them yet.
pub(crate) async fn connect(args: &ClusterArgs) -> Vec<Connection> {
    connect_to(args, |kubeconfig| named(args, &known(kubeconfig))).await
}

/// The same for every context of the kubeconfig.
pub(crate) async fn connect_all(args: &ClusterArgs) -> Vec<Connection> {
    connect_to(args, |kubeconfig| known(kubeconfig).into_iter().map(Into::into).collect()).await
}

async fn connect_to(args: &ClusterArgs, choose: impl FnOnce(&Kubeconfig) -> Vec<String>) -> Vec<Connection> {
    let kubeconfig = match flagship_k8s_client::load(args.kubeconfig.as_deref()) {
        Ok(kubeconfig) => kubeconfig,
        Err(error) => return without_kubeconfig(args, &error).await,
    };
    let mut contexts = choose(&kubeconfig);
    if contexts.is_empty() {
        contexts.push(kubeconfig.current_context.clone().unwrap_or_default());
    }
    let logins = futures::stream::iter(contexts).map(|context| with_context(args, &kubeconfig, context));
    logins.buffered(MAX_LOGINS).collect().await
}

/// The contexts that [`connect`] would log in to. Empty if the kubeconfig has none of them, as in a pod.
pub(crate) fn contexts(args: &ClusterArgs) -> Vec<String> {
    let Ok(kubeconfig) = flagship_k8s_client::load(args.kubeconfig.as_deref()) else { return Vec::new() };
    let known = known(&kubeconfig);
    let mut contexts = named(args, &known);
    if contexts.is_empty() {
        contexts.extend(kubeconfig.current_context.clone());
    }
    if contexts.iter().any(|context| known.contains(&context.as_str())) { contexts } else { Vec::new() }
}

fn known(kubeconfig: &Kubeconfig) -> Vec<&str> {
    kubeconfig.contexts.iter().map(|context| context.name.as_str()).collect()
}

/// The contexts that were named, each once. A comma parts them, unless it is part of a known name.
fn named(args: &ClusterArgs, known: &[&str]) -> Vec<String> {
    let mut named: Vec<String> = Vec::new();
    for given in &args.contexts {
        let names = match known.contains(&given.as_str()) {
            true => vec![given.as_str()],
            false => given.split(',').map(str::trim).collect(),
        };
        for name in names {
            if !name.is_empty() && !named.iter().any(|other| other == name) {
                named.push(name.into());
            }
        }
    }
    named
}

/// Where the kubeconfig comes from, for people.
fn origin(args: &ClusterArgs) -> String {
    match (&args.kubeconfig, std::env::var_os("KUBECONFIG").filter(|value| !value.is_empty())) {
        (Some(path), _) => format!("{} (--kubeconfig)", shown_path(path)),
        (None, Some(value)) => format!("{} ($KUBECONFIG)", shown_path(value.as_ref())),
        (None, None) => "~/.kube/config ($KUBECONFIG is not set)".into(),
    }
}

async fn with_context(args: &ClusterArgs, kubeconfig: &Kubeconfig, context: String) -> Connection {
    let known = known(kubeconfig);
    if context.is_empty() {
        let what = format!("{} has no current context", origin(args));
        return ("?".into(), Err(ClusterError::new(what, choose_context(&known))));
    }
    if !known.contains(&context.as_str()) {
        let what = format!("context {context} not found in {}", origin(args));
        let next = choose_context(&known);
        return (context, Err(ClusterError::new(what, next)));
    }
    let cluster = match flagship_k8s_client::config(kubeconfig, Some(&context)) {
        Ok(config) => cluster(args, &context, kubectl(args, Some(&context)), config).await,
        Err(error) => {
            let what = format!("cannot use context {context} from {}: {}", origin(args), with_causes(&error));
            Err(ClusterError::new(
                what,
                format!("test the connection: {} version", kubectl(args, Some(&context))),
            ))
        }
    };
    (context, cluster)
}

fn choose_context(known: &[&str]) -> String {
    match known {
        [] => "the kubeconfig has no contexts: pass another file with --kubeconfig FILE".into(),
        known => {
            let named = known.get(..MAX_NAMED).unwrap_or(known).join(", ");
            let more = if known.len() > MAX_NAMED { ", … (kubectl config get-contexts)" } else { "" };
            format!("name one of these contexts: {named}{more}")
        }
    }
}

/// In a pod there is no kubeconfig, and the service account is what is meant.
async fn without_kubeconfig(args: &ClusterArgs, error: &LoadError) -> Vec<Connection> {
    let named = named(args, &[]);
    let wanted = !named.is_empty() || args.kubeconfig.is_some() || !matches!(error, LoadError::Missing);
    if let Some(config) = Config::incluster().ok().filter(|_| !wanted) {
        let context = String::from(IN_CLUSTER);
        return vec![(context.clone(), cluster(args, &context, kubectl(args, None), config).await)];
    }
    let pod = if wanted { "" } else { ", and no in-cluster service account was found" };
    let error = ClusterError::new(
        format!("cannot load kubeconfig {}: {error}{pod}", origin(args)),
        "pass --kubeconfig FILE or set $KUBECONFIG",
    );
    let contexts = if named.is_empty() { vec!["?".into()] } else { named };
    contexts.into_iter().map(|context| (context, Err(error.clone()))).collect()
}

/// How a command for a cluster begins; in a pod there are no contexts.
fn kubectl(args: &ClusterArgs, context: Option<&str>) -> String {
    let mut command = String::from("kubectl");
    let file = args.kubeconfig.as_deref().map(shown_path);
    for (flag, value) in [("--kubeconfig", file.as_deref()), ("--context", context)] {
        if let Some(value) = value {
            command = format!("{command} {flag} {}", quoted(value));
        }
    }
    command
}

async fn cluster(
    args: &ClusterArgs,
    context: &str,
    kubectl: String,
    mut config: Config,
) -> Result<Cluster, ClusterError> {
    config.default_retry = false;
    // Each call has its own limit. One on reading counts idle time too, and would fail a healthy cluster after a wait for another.
    (config.connect_timeout, config.read_timeout) = (None, None);
    let usual = (!args.all_namespaces).then(|| config.default_namespace.clone());
    let server = config.cluster_url.to_string().trim_end_matches('/').to_string();
    let client = log_in(config, args.login_timeout.unwrap_or(LOGIN_TIMEOUT)).await.map_err(|error| {
        let what = format!("cannot use context {context} from {}: {error}", origin(args));
        ClusterError::new(what, format!("test the connection: {kubectl} version"))
    })?;

    Ok(Cluster {
        context: context.into(),
        client: retrying_when_throttled(client, THROTTLED_FOR),
        namespace: args.named_namespace().map(Into::into).or(usual),
        fleet: args.fleet.clone(),
        server,
        kubectl,
        sightings: Sightings::default(),
    })
}

/// A second MultiCluster for a fleet that its cluster has already joined. It is no member, and the payload is not its own.
/// With member certificates that takes an original of its name in another namespace: otherwise this is another cluster's member,
/// whose payload may have been restored with it.
pub(crate) fn is_refused_copy<'a>(
    object: &MultiCluster,
    mut in_its_cluster: impl Iterator<Item = &'a MultiCluster>,
) -> bool {
    let is_original = |other: &MultiCluster| {
        other.metadata.namespace != object.metadata.namespace
            && other.metadata.name == object.metadata.name
            && other.fleet() == object.fleet()
            && !is_callsign_taken(other)
    };
    is_callsign_taken(object) && (object.uses_cluster_identity() || in_its_cluster.any(is_original))
}

fn is_callsign_taken(object: &MultiCluster) -> bool {
    let stalled =
        object.status.as_ref().and_then(|status| conditions::get(&status.conditions, ConditionType::Stalled));
    stalled.is_some_and(|stalled| stalled.reason == "CallsignTaken")
}

/// The object's name in its fleet. The context stands in for a cluster name that no daemon has written yet.
pub(crate) fn member_name<'a>(object: &'a MultiCluster, context: &'a str) -> &'a str {
    let is_copy = object.uses_cluster_identity() && is_callsign_taken(object);
    let name = if is_copy { object.metadata.name.as_deref() } else { object.member_name() };
    name.unwrap_or(context)
}

/// For the tests of other modules.
#[cfg(test)]
pub(crate) mod testing {
    use super::*;

    pub(crate) fn cluster_at(server: &str) -> Cluster {
        Cluster {
            context: "newyork".into(),
            client: Client::try_from(Config::new(server.parse().unwrap())).unwrap(),
            namespace: Some("default".into()),
            fleet: None,
            server: server.into(),
            kubectl: "kubectl --context newyork".into(),
            sightings: Sightings::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_name_the_cluster_as_it_was_named() {
        let args =
            |file: Option<&str>| ClusterArgs { kubeconfig: file.map(Into::into), ..ClusterArgs::default() };
        assert_eq!(kubectl(&args(None), None), "kubectl");
        assert_eq!(kubectl(&args(None), Some("newyork")), "kubectl --context newyork");
        assert_eq!(
            kubectl(&args(Some("a/b")), Some("newyork")),
            "kubectl --kubeconfig a/b --context newyork"
        );
        assert_eq!(kubectl(&args(Some("my files/it's")), None), r"kubectl --kubeconfig 'my files/it'\''s'");
    }

    #[test]
    fn contexts_are_a_list_unless_one_is_named_so() {
        let args = ClusterArgs {
            contexts: vec!["a, b,".into(), "c,d".into(), "a".into()],
            ..ClusterArgs::default()
        };
        assert_eq!(named(&args, &["c,d"]), ["a", "b", "c,d"]);
    }

    async fn refused(kubeconfig: &str, contexts: &[&str]) -> String {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config");
        if !kubeconfig.is_empty() {
            std::fs::write(&path, kubeconfig).unwrap();
        }
        let contexts = contexts.iter().map(ToString::to_string).collect();
        let args = ClusterArgs { kubeconfig: Some(path.clone()), contexts, ..ClusterArgs::default() };
        let said: Vec<String> = connect(&args)
            .await
            .into_iter()
            .filter_map(|(context, cluster)| Some(format!("{context}: {}", cluster.err()?)))
            .collect();
        said.join("\n").replace(&path.display().to_string(), "FILE")
    }

    #[tokio::test]
    async fn what_was_tried_is_named_and_what_to_do() {
        let two = "contexts: [{name: newyork, context: {cluster: gone}}, {name: paris}]";
        let cases = [
            (
                refused("", &["a", "b"]).await,
                "a: cannot load kubeconfig FILE (--kubeconfig): the file does not exist; pass --kubeconfig FILE or \
                 set $KUBECONFIG\nb: cannot load kubeconfig ",
            ),
            (
                refused(two, &["nobody"]).await,
                "nobody: context nobody not found in FILE (--kubeconfig); name one of these contexts: newyork, paris",
            ),
            (
                refused(two, &[]).await,
                "?: FILE (--kubeconfig) has no current context; name one of these contexts: newyork, paris",
            ),
            (
                refused("contexts: []", &["x"]).await,
                "the kubeconfig has no contexts: pass another file with --kubeconfig",
            ),
            (
                refused(two, &["newyork"]).await,
                "newyork: cannot use context newyork from FILE (--kubeconfig): the context's cluster \"gone\" is not \
                 defined; test the connection: kubectl --kubeconfig FILE --context newyork version",
            ),
            (
                refused("contexts: 3", &[]).await,
                "cannot load kubeconfig FILE (--kubeconfig): invalid YAML at line 1",
            ),
        ];
        for (said, expected) in cases {
            assert!(said.contains(expected), "{expected}\n{said}");
        }
    }
}
