//! The fleet that is meant, as the clusters show it, and orders to one of its members.

use std::time::{Duration, Instant};

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_k8s_api::{
    BY_RANK_ANNOTATION, Command, Drain, FIELD_MANAGER, OperatorOrder, OrderAnswer, OrderKind,
};
use flagship_types::Callsign;
use jiff::Timestamp;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::survey::Survey;
use crate::args::ClusterArgs;
use crate::cluster::{Cluster, ClusterError, member_name};
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::out::print;
use crate::selection::ambiguous;
use crate::status::view::{FleetView, MemberView};
use crate::style::{INDENT, Style, wrap};

/// How often a member's status is read while something is waited for.
pub(super) const POLL: Duration = Duration::from_millis(100);

/// A member in a cluster that can be asked.
#[derive(Clone)]
pub(crate) struct Found {
    pub(crate) name: String,
    /// The name of its MultiCluster.
    pub(crate) object: String,
    pub(crate) namespace: String,
    pub(crate) cluster: Cluster,
    pub(super) status: MultiClusterStatus,
    pub(super) spec: flagship_k8s_api::internal::MultiClusterSpec,
    /// Set if it is drained.
    pub(super) drain: Option<Drain>,
    /// Its daemon runs, as far as can be told.
    pub(super) alive: bool,
}

/// The fleet that is meant.
pub(crate) struct Scene {
    pub(crate) view: FleetView,
    pub(crate) found: Vec<Found>,
    /// Clusters that could not be asked, with the reason.
    pub(crate) unreachable: Vec<(String, String)>,
    pub(crate) hints: Hints,
}

impl Scene {
    /// Reads the fleet, and says so first if its database cannot commit.
    pub(crate) async fn look(args: &ClusterArgs, fleet: Option<&Callsign>) -> Result<Self, Stop> {
        let scene = Self::read(args, fleet).await?;
        if let Some(stopped) = scene.view.commits_stopped() {
            scene.say(&stopped.line(None))?;
        }
        Ok(scene)
    }

    /// Prints nothing, for a command whose output is for a program.
    pub(super) async fn read(args: &ClusterArgs, fleet: Option<&Callsign>) -> Result<Self, Stop> {
        let args = args.of_fleet(fleet);
        let Survey { mut scenes, unreachable, .. } = Survey::of(&args).await;
        if scenes.len() > 1 {
            return Err(ambiguous(scenes.iter().map(|scene| scene.view.callsign.as_str())));
        }
        let scene = scenes.pop().ok_or_else(|| not_found(args.fleet.as_ref(), &unreachable))?;
        Ok(Self { hints: Hints::new(&args), ..scene })
    }

    /// Prints a paragraph, as wide as the terminal and with commands that can be pasted.
    pub(super) fn say(&self, text: &str) -> Result<(), Stop> {
        print(&(wrap(&self.hints.complete(text), 0, INDENT, Style::detect().width) + "\n"))
    }

    /// The member of that name, if its cluster can be asked.
    pub(crate) fn find(&self, name: &str) -> Option<&Found> {
        // A second object that was refused the callsign has no record.
        self.found.iter().filter(|one| one.name == name).min_by_key(|one| one.status.callsign.is_none())
    }

    /// Who leads, to be told something.
    pub(crate) fn leader(&self) -> Result<&Found, Stop> {
        let view = &self.view;
        match view.leaders.as_slice() {
            [one] => {
                match view.members.iter().find(|other| other.member != one.member && other.is_stopping()) {
                    Some(old) => Err(Stop::failure(format!(
                        "{} is the leader, but {} is still stopping its payload. Run this command again when it \
                     has finished: flagship status -w",
                        one.member, old.member
                    ))),
                    None => self.find(&one.member).ok_or_else(|| self.elsewhere(&one.member)),
                }
            }
            [] => match &view.followed {
                Some(name) => Err(self.elsewhere(name)),
                None => Err(Stop::failure(format!(
                    "fleet {} has no leader. See what its members are waiting for: flagship status -w",
                    view.callsign
                ))),
            },
            several => {
                let names: Vec<_> = several.iter().map(|leader| leader.member.as_str()).collect();
                Err(Stop::failure(format!(
                    "split brain: {} lead at the same time. Restore the network between them first; one \
                     of them then steps down automatically",
                    names.join(" and ")
                )))
            }
        }
    }

    fn elsewhere(&self, leader: &str) -> Stop {
        let mut message = format!(
            "the cluster of the leader, {leader}, is unreachable or not in --context. Find its context: \
             flagship status --discover"
        );
        for (context, reason) in &self.unreachable {
            message = format!("{message}\n{context}: {reason}");
        }
        let exit = if self.unreachable.is_empty() { Exit::NotFound } else { Exit::Unreachable };
        Stop::new(exit, message)
    }
}

pub(super) fn not_found(wanted: Option<&Callsign>, unreachable: &[(String, String)]) -> Stop {
    let mut message = match wanted {
        Some(wanted) => format!("no MultiCluster of fleet {wanted} found"),
        None => "no MultiCluster found".to_owned(),
    };
    message.push_str(
        " in the selected contexts and namespaces (--context, -n, -A). Search all of them: flagship status --discover",
    );
    for (context, reason) in unreachable {
        message = format!("{message}\n{context}: {reason}");
    }
    let exit = if unreachable.is_empty() { Exit::NotFound } else { Exit::Unreachable };
    Stop::new(exit, message)
}

impl Found {
    pub(crate) fn new(object: &MultiCluster, cluster: &Cluster, members: &[MemberView]) -> Self {
        let name = member_name(object, &cluster.context).to_owned();
        let is_it = |context: &Option<String>| context.as_deref() == Some(cluster.context.as_str());
        let row = members.iter().find(|row| row.member == name && is_it(&row.context));
        Self {
            object: object.metadata.name.clone().unwrap_or_default(),
            namespace: object.metadata.namespace.clone().unwrap_or_default(),
            cluster: cluster.clone(),
            alive: object.status.is_some() && row.is_some_and(|row| !row.daemon_down),
            status: object.status.clone().unwrap_or_default(),
            spec: object.spec.clone(),
            drain: object.drain(),
            name,
        }
    }

    fn api(&self) -> Api<MultiCluster> {
        Api::namespaced(self.cluster.client.clone(), &self.namespace)
    }

    /// Its status now.
    pub(super) async fn read(&self) -> Result<MultiClusterStatus, ClusterError> {
        let object = self.cluster.call(self.api().get(&self.object)).await?;
        Ok(object.status.unwrap_or_default())
    }

    /// One of its annotations now.
    pub(super) async fn annotation(&self, key: &str) -> Option<String> {
        self.cluster.call(self.api().get(&self.object)).await.ok()?.metadata.annotations?.remove(key)
    }

    pub(super) async fn annotate(&self, annotations: serde_json::Value) -> Result<(), Stop> {
        let patch = json!({ "metadata": { "annotations": annotations } });
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..PatchParams::default() };
        let send = self.api();
        let written =
            self.cluster.call(send.patch_metadata(&self.object, &params, &Patch::Merge(&patch))).await;
        written
            .map(drop)
            .map_err(|error| Stop::new(Exit::Unreachable, format!("{}: {error}", self.cluster.context)))
    }

    /// The value of the annotation with which rank decides again (E91).
    pub(super) fn by_rank(&self, reason: &str) -> String {
        Command { member: self.name.clone(), reason: reason.into() }.to_value()
    }

    /// Lets a member that gave the lead away by a switchover ask for it again.
    pub(super) async fn let_rank_decide(&self, reason: &str) -> Result<(), Stop> {
        self.annotate(json!({ BY_RANK_ANNOTATION: self.by_rank(reason) })).await
    }

    /// Ends the pin that a switchover put on this member's lead, if it has one.
    pub(super) async fn unpin(&self, reason: &str) -> Result<(), Stop> {
        let is_pinned = async || self.read().await.map_or(true, |status| status.chosen);
        if !is_pinned().await {
            return Ok(());
        }
        self.let_rank_decide(reason).await?;
        let since = Instant::now();
        while is_pinned().await {
            if since.elapsed() >= ANSWER_TIMEOUT {
                // Left there, it would undo a later switchover once a daemon understands it.
                self.annotate(json!({ BY_RANK_ANNOTATION: null })).await?;
                return Err(Stop::failure(format!(
                    "moving leadership to {} turned off automatic failback, and that member did not confirm \
                     in time that it is back on. Check that its daemon is reachable, and upgrade it if it \
                     is older than this command",
                    self.name
                )));
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Gives an order and waits for the answer.
    pub(super) async fn give(&self, kind: OrderKind, order: &OperatorOrder) -> Result<OrderAnswer, Stop> {
        let key = kind.annotation();
        self.annotate(json!({ key: order.to_value() })).await?;
        let timeout =
            if kind == OrderKind::Switchover && self.alive { SWITCHOVER_TIMEOUT } else { ANSWER_TIMEOUT };
        let until = Instant::now() + timeout;
        loop {
            // A cluster that does not answer for a moment does so in time, or not.
            if let Some(answer) = self.read().await.ok().and_then(|status| status.last_order)
                && answer.id == order.id
            {
                return Ok(answer);
            }
            if Instant::now() >= until {
                return Err(Stop::failure(format!(
                    "timed out waiting for {} to respond ({}s). The request stays in the annotation \
                     {key} on its MultiCluster, and runs when its daemon reads it. To cancel it: {} \
                     annotate mc -n {} {} {key}-",
                    self.name,
                    timeout.as_secs(),
                    self.cluster.kubectl,
                    self.namespace,
                    self.object
                )));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// As [`Self::give`]; a refusal is an error.
    pub(super) async fn command(&self, kind: OrderKind, order: &OperatorOrder) -> Result<OrderAnswer, Stop> {
        let answer = self.give(kind, order).await?;
        match answer.accepted {
            true => Ok(answer),
            false => Err(Stop::failure(format!(
                "{} refused {}: {}. Nothing was changed",
                self.name,
                refused_what(kind),
                answer.message
            ))),
        }
    }
}

/// What was refused, after "refused".
fn refused_what(kind: OrderKind) -> &'static str {
    match kind {
        OrderKind::Pause => "to pause",
        OrderKind::Resume => "to resume",
        OrderKind::Switchover => "the switchover",
        OrderKind::ForceLead => "to become the leader by force",
    }
}

/// A daemon that runs sees its object within moments; its status is collected for 300 ms.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The same, plus the 30 s that a preflight may take.
const SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(40);

/// An order with an id that nobody used before.
pub(super) fn order(reason: &str) -> OperatorOrder {
    let id = format!("{}-{}", Timestamp::now().as_nanosecond(), std::process::id());
    OperatorOrder { id, reason: reason.into(), ..OperatorOrder::default() }
}
