//! `flagship fleet`: an operator's word, written as an annotation on the objects, where each daemon reads it.

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{ADMIT_ANNOTATION, Command, FIELD_MANAGER, FORGET_ANNOTATION};
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::args::FleetArgs;
use crate::cluster::{Cluster, connect, member_name};
use crate::command::FleetCommand;
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::out::print;
use crate::protect::args::DatabaseArgs;
use crate::selection::select;

/// An object to write to.
struct Target {
    cluster: Cluster,
    object: MultiCluster,
}

impl Target {
    fn name(&self) -> &str {
        self.object.metadata.name.as_deref().unwrap_or_default()
    }

    fn namespace(&self) -> &str {
        self.object.metadata.namespace.as_deref().unwrap_or_default()
    }

    fn member(&self) -> &str {
        member_name(&self.object, &self.cluster.context)
    }

    fn callsign(&self) -> String {
        self.object.fleet()
    }
}

pub(crate) async fn run(command: &FleetCommand) -> Result<Exit, Stop> {
    let (args, annotation) = match command {
        FleetCommand::Admit(args) => (args, ADMIT_ANNOTATION),
        FleetCommand::Forget(args) => (args, FORGET_ANNOTATION),
        FleetCommand::ForceLead(args) => return crate::operator::force::run(args).await,
        FleetCommand::Connect(args) => return Box::pin(crate::connect::run(args)).await,
        FleetCommand::Protect(args) => {
            return Box::pin(crate::protect::run(args, &DatabaseArgs::default())).await;
        }
        FleetCommand::ProtectDatabase(args, flags) => {
            return Box::pin(crate::protect::run(args, flags)).await;
        }
        FleetCommand::Unprotect(args) => return Box::pin(crate::protect::unprotect::run(args)).await,
        FleetCommand::Drain(args) => return Box::pin(crate::operator::drain::run(args)).await,
        FleetCommand::Undrain(args) => return Box::pin(crate::operator::drain::undrain::run(args)).await,
        FleetCommand::Dashboard(args) => return Box::pin(crate::dashboard::run(args)).await,
        FleetCommand::Database(command) => return Box::pin(crate::operator::repair::run(command)).await,
        FleetCommand::Repository(command) => return crate::repository::run(command),
    };
    let (targets, unreachable) = gather(args).await;
    let report_unreachable = || {
        unreachable
            .iter()
            .try_for_each(|(context, error)| print(&format!("{context}: UNREACHABLE: {error}\n")))
    };
    let targets = match choose(args, targets, annotation == FORGET_ANNOTATION) {
        // The member may be known in a cluster that did not answer.
        Err(stop) if stop.exit == Exit::NotFound && !unreachable.is_empty() => {
            report_unreachable()?;
            return Err(Stop::new(Exit::Unreachable, stop.message));
        }
        chosen => chosen?,
    };
    let value = Command { member: args.member.to_string(), reason: args.reason.clone() }.to_value();
    let mut failed = false;
    for target in &targets {
        let (context, name) = (&target.cluster.context, target.name());
        let line = match annotate(target, annotation, &value).await {
            Ok(()) => format!("{context}: {}/{name} annotated with {annotation}\n", target.namespace()),
            Err(error) => {
                failed = true;
                format!("{context}: {}/{name} NOT annotated: {error}\n", target.namespace())
            }
        };
        print(&line)?;
    }
    report_unreachable()?;
    print(&Hints::new(&args.selected()).complete("Watch the result: flagship status -w\n"))?;
    Ok(match (failed, unreachable.is_empty()) {
        (true, _) => Exit::Failure,
        (false, false) => Exit::Unreachable,
        (false, true) => Exit::Success,
    })
}

async fn gather(args: &FleetArgs) -> (Vec<Target>, Vec<(String, String)>) {
    let (mut targets, mut unreachable) = (Vec::new(), Vec::new());
    for (context, cluster) in connect(&args.selected()).await {
        let answer = match &cluster {
            Ok(cluster) => cluster.objects().await,
            Err(error) => Err(error.clone()),
        };
        match (cluster, answer) {
            (Ok(cluster), Ok(objects)) => {
                targets.extend(objects.into_iter().map(|object| Target { cluster: cluster.clone(), object }));
            }
            (_, Err(error)) | (Err(error), _) => unreachable.push((context, error.to_string())),
        }
    }
    (targets, unreachable)
}

/// The objects of the fleet that is meant. A member that is to be forgotten is not told.
fn choose(args: &FleetArgs, mut targets: Vec<Target>, forget: bool) -> Result<Vec<Target>, Stop> {
    let member = args.member.as_str();
    select(&mut targets, args.fleet.as_ref(), Target::callsign);
    let knows = |target: &Target| {
        // One that was forgotten has no row any more.
        let known = target.object.status.iter().any(|status| {
            status.members.iter().map(|row| &row.name).chain(&status.forgotten).any(|known| known == member)
        });
        known || target.member() == member
    };
    let mut fleets: Vec<String> =
        targets.iter().filter(|target| knows(target)).map(Target::callsign).collect();
    fleets.sort();
    fleets.dedup();
    match fleets.as_slice() {
        [] => {
            let message = format!(
                "member {member} not found in any fleet in the selected clusters. List all members and \
                 their contexts: flagship status --discover"
            );
            Err(Stop::new(Exit::NotFound, message))
        }
        [fleet] => {
            targets.retain(|target| target.callsign() == *fleet && !(forget && target.member() == member));
            match targets.is_empty() {
                false => Ok(targets),
                true => Err(Stop::new(
                    Exit::NotFound,
                    format!(
                        "cannot forget {member}: the other members must be told, but only {member} itself \
                         was found. Pass the contexts of the remaining members with --context"
                    ),
                )),
            }
        }
        several => Err(Stop::new(
            Exit::Usage,
            format!(
                "{member} is a member of several fleets ({}): select one with --fleet",
                several.join(", ")
            ),
        )),
    }
}

async fn annotate(
    target: &Target,
    annotation: &str,
    value: &str,
) -> Result<(), crate::cluster::ClusterError> {
    let api: Api<MultiCluster> = Api::namespaced(target.cluster.client.clone(), target.namespace());
    let patch = json!({ "metadata": { "annotations": { annotation: value } } });
    let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..PatchParams::default() };
    target.cluster.call(api.patch_metadata(target.name(), &params, &Patch::Merge(&patch))).await.map(drop)
}
