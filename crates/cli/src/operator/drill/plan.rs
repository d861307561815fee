//! What a drill would do, and whether it may begin: only in a sound fleet, and only if there is a way back.

use std::sync::Arc;

use flagship_k8s_api::MemberNameText;
use flagship_payload::{CALL_TIMEOUT, Cluster, IGNORE_PREFLIGHT_ANNOTATION, Owner, Reach, Severity};
use serde_json::json;

use super::report::Summary;
use crate::exit::{Exit, Stop};
use crate::hints::as_text;
use crate::manifests;
use crate::operator::args::DrillArgs;
use crate::operator::effects::tell_what_stays;
use crate::operator::scene::{Found, Scene, order};
use crate::operator::switchover::{other_settings, print_warnings, request};
use crate::outlook::{Outlook, outlook};
use crate::status::view::DatabaseView;

pub(super) struct Plan<'a> {
    pub(super) scene: &'a Scene,
    pub(super) args: &'a DrillArgs,
    /// Who leads before and after.
    pub(super) home: &'a Found,
    pub(super) target: &'a Found,
    /// What a real failure would lead to.
    verdict: String,
}

fn refusal(exit: Exit, why: &str) -> Stop {
    Stop::new(exit, format!("drill not started: {why}"))
}

impl<'a> Plan<'a> {
    pub(super) async fn make(scene: &'a Scene, args: &'a DrillArgs) -> Result<Self, Stop> {
        if let Some((context, reason)) = scene.unreachable.first() {
            return Err(refusal(Exit::Unreachable, &format!("{context} is unreachable: {reason}")));
        }
        let home = scene.leader()?;
        let ahead = scene.view.database.as_ref().and_then(DatabaseView::ahead);
        if let Some(why) = scene.view.commits_stopped().map(|stopped| &stopped.message).or(ahead.as_ref()) {
            return Err(refusal(Exit::Failure, why));
        }
        let Outlook { verdict, remedy, is_manual, unfit, .. } =
            outlook(&scene.view, |name| scene.find(name).map(|one| (&one.spec, &one.status)));
        if let Some(remedy) = remedy.filter(|_| !is_manual) {
            let unfit = unfit.into_iter().map(|one| one.why);
            let clauses: Vec<_> = [verdict].into_iter().chain(unfit).chain([remedy]).collect();
            return Err(refusal(Exit::Failure, &clauses.join("; ")));
        }
        if let Some(why) = no_way_back(home).await {
            let why = format!("leadership might not return to {} after the drill: {why}", home.name);
            return Err(refusal(Exit::Failure, &why));
        }
        let target = target(scene, home, args).await?;
        if other_settings(&target.name, &target.status).is_some() {
            let why = format!(
                "{} has different spec.election settings, which would apply to the whole fleet while it \
                 leads. Compare them: flagship check",
                target.name
            );
            return Err(refusal(Exit::Failure, &why));
        }
        Ok(Self { scene, args, home, target, verdict })
    }

    pub(super) fn summary(&self) -> Summary {
        Summary {
            fleet: self.scene.view.callsign.clone(),
            leader: self.home.name.clone(),
            target: self.target.name.clone(),
            outlook: self.verdict.clone(),
        }
    }

    pub(super) async fn tell(&self) -> Result<(), Stop> {
        let (home, target) = (&self.home.name, &self.target.name);
        self.scene.say(&format!("Outlook: {}", self.verdict))?;
        self.scene.say(&format!(
            "The drill stops the payload in {home}, starts it in {target}, waits until it is ready, and moves it back. \
             The payload is down during both moves"
        ))?;
        if let Some(database) = &self.scene.view.database {
            self.scene.say(&format!(
                "The primary of the database {} moves too. After each move, there is no automatic failover until the \
                 other copy is in sync",
                database.name
            ))?;
        }
        tell_what_stays(self.home).await?;
        tell_what_stays(self.target).await
    }
}

/// What a leader may lack, but not a member that is to get the lead.
async fn no_way_back(home: &Found) -> Option<String> {
    if !home.status.ready {
        return Some("it is not ready. See why: flagship status".into());
    }
    let Some(settings) = home.spec.settings().ok().filter(|settings| settings.candidate) else {
        return Some("its spec is invalid or sets candidate: false".into());
    };
    let cluster = Cluster::new(home.cluster.client.clone(), CALL_TIMEOUT, Arc::new(()));
    if let Some(why) = Box::pin(no_node(home, &cluster)).await {
        return Some(why);
    }
    if settings.health.gates.is_empty() {
        return None;
    }
    // The status of a leader does not say how its gates are.
    match cluster
        .look_at_gates(&settings.health.gates, &home.namespace, Reach { cross_namespace: true })
        .await
    {
        Ok(closed) => closed.first().map(|gate| as_text(&gate.to_string())),
        Err(error) => Some(format!("cannot read its health gates: {error}")),
    }
}

/// Running pods survive a cordon or a new taint, but could not come back.
async fn no_node(home: &Found, cluster: &Cluster) -> Option<String> {
    let owner = Owner { namespace: home.namespace.clone(), name: home.object.clone() };
    let plan = manifests::plan(cluster, &owner, &home.spec).await?;
    let obstacle = match cluster.preflight_restart(&plan).await {
        Ok(found) => found.into_iter().find(|obstacle| obstacle.severity > Severity::Warning)?,
        Err(error) => return Some(format!("cannot check its nodes: {error}")),
    };
    let ignored = home.annotation(IGNORE_PREFLIGHT_ANNOTATION).await.unwrap_or_default();
    let why = format!(
        "{obstacle}. To override, annotate its MultiCluster with {IGNORE_PREFLIGHT_ANNOTATION}=nodes"
    );
    (!obstacle.check.is_in(&ignored)).then(|| as_text(&why))
}

/// The leader decides who is fit.
async fn target<'a>(scene: &'a Scene, home: &Found, args: &DrillArgs) -> Result<&'a Found, Stop> {
    let mut order = order(&args.reason);
    order.to = args.to.clone().map(MemberNameText);
    order.dry_run = true;
    let answer = request(scene, home, &order).await?;
    print_warnings(&answer)?;
    let name = answer.target.unwrap_or_default();
    let Some(target) = scene.find(&name) else {
        let why = format!("the cluster of {name} is needed to move leadership back: add it to --context");
        return Err(refusal(Exit::NotFound, &why));
    };
    // Changes nothing, and takes the same right as the order to return.
    match target.annotate(json!({})).await {
        Ok(()) => Ok(target),
        Err(stop) => Err(refusal(
            stop.exit,
            &format!(
                "cannot annotate the MultiCluster of {name}, which is needed to move leadership back: {stop}"
            ),
        )),
    }
}
