//! `flagship payload diff`: what a payload would change in a cluster, found out by the daemon's own check.

use std::sync::Arc;

use flagship_k8s_api::internal::MultiCluster;
use flagship_payload::{
    ApiError, CALL_TIMEOUT, Changes, Failure, Failures, Inventory, ObjectError, Owner, Plan, PlanError,
    Progress, Reach, SourceError, SourceText, client_to,
};
use flagship_types::Term;

use super::args::DiffArgs;
use super::input::{Input, Part, Payload};
use super::text::text;
use super::{files, reach};
use crate::cluster::{Cluster, ClusterError, connect};
use crate::connect::settings::allows_cross_namespace;
use crate::exit::{Exit, Stop};
use crate::out::print;
use crate::selection::ambiguous;
use crate::style::Style;

pub(super) async fn run(args: &DiffArgs) -> Result<Exit, Stop> {
    // As with `kubectl diff`, 1 says that there is a difference, and nothing else.
    let is_error = |stop: Stop| match stop.exit {
        Exit::Failure => Stop::new(Exit::Usage, stop.message),
        _ => stop,
    };
    let changes = changes(args).await.map_err(is_error)?;
    print(&text(&changes, Style::detect()).map_err(is_error)?).map_err(is_error)?;
    Ok(if changes.changes.is_empty() { Exit::Success } else { Exit::Failure })
}

async fn changes(args: &DiffArgs) -> Result<Changes, Stop> {
    let texts = files::read(&args.input)?;
    let cluster = cluster(args).await?;
    let args = &aimed(args, &cluster).await?;
    let usual = cluster.namespace.clone().unwrap_or_default();
    let input = Input::of(texts, &args.input, args.namespace.as_deref(), &usual)?;
    let mut payload = only(input.payloads)?;
    if !payload.wrong.is_empty() {
        return Err(Stop::failure(payload.wrong.join("\n")));
    }
    let object = object(&cluster, &mut payload, args.input.name.is_some()).await?;
    compare(&cluster, &payload, object.as_ref(), reach(&args.input)).await
}

/// What these texts would change as the payload of an existing MultiCluster.
pub(super) async fn of_member(
    cluster: &Cluster,
    owner: &Owner,
    object: &MultiCluster,
    texts: Vec<SourceText>,
) -> Result<Changes, Stop> {
    let parts = texts.into_iter().map(Part::Here).collect();
    let payload =
        Payload { owner: owner.clone(), place: None, parts, wrong: Vec::new(), apply: None, guard: false };
    let daemon = crate::writer::read(cluster, &crate::install::deployment()).await;
    // A daemon that cannot be read refuses such objects itself.
    let is_confined = matches!(daemon, Ok(Some(daemon)) if !allows_cross_namespace(&daemon));
    compare(cluster, &payload, Some(object), Reach { cross_namespace: !is_confined }).await
}

/// Turns `--fleet` and `-A` into the name and namespace of the MultiCluster that they find.
async fn aimed(args: &DiffArgs, cluster: &Cluster) -> Result<DiffArgs, Stop> {
    let mut args = args.clone();
    if args.fleet.is_none() && !args.all_namespaces {
        return Ok(args);
    }
    let context = &cluster.context;
    let mut objects = cluster.objects().await.map_err(|error| unreachable(context, &error))?;
    objects.retain(|object| args.input.name.is_none() || object.metadata.name == args.input.name);
    if objects.len() > 1 {
        let fleets: Vec<String> = objects.iter().map(MultiCluster::fleet).collect();
        return Err(ambiguous(fleets.iter().map(String::as_str)));
    }
    let Some(object) = objects.pop() else {
        let message = format!(
            "{context}: no MultiCluster matches --fleet and --name in the selected namespaces (-n, -A)"
        );
        return Err(Stop::new(Exit::NotFound, message));
    };
    (args.input.name, args.namespace) = (object.metadata.name, object.metadata.namespace);
    Ok(args)
}

async fn cluster(args: &DiffArgs) -> Result<Cluster, Stop> {
    let connections = connect(&args.cluster()).await;
    let first = connections.into_iter().next();
    let (context, cluster) = first.ok_or_else(|| Stop::failure("no cluster selected: pass --context"))?;
    cluster.map_err(|error| unreachable(&context, &error))
}

fn unreachable(context: &str, error: &ClusterError) -> Stop {
    Stop::new(Exit::Unreachable, format!("{context}: {error}"))
}

/// A cluster has one member of a fleet, and the manifests of all of them may lie in one folder.
fn only(mut payloads: Vec<Payload>) -> Result<Payload, Stop> {
    let names: Vec<String> = payloads.iter().map(|payload| payload.owner.name.clone()).collect();
    match payloads.pop() {
        Some(payload) if payloads.is_empty() => Ok(payload),
        _ => Err(Stop::new(
            Exit::Usage,
            format!(
                "the input has several MultiClusters ({}): select this cluster's with --name",
                names.join(", ")
            ),
        )),
    }
}

/// The MultiCluster as the cluster has it, if it does. Manifests for which nobody was named are for the only one there is.
async fn object(cluster: &Cluster, payload: &mut Payload, named: bool) -> Result<Option<MultiCluster>, Stop> {
    let own = Cluster { namespace: Some(payload.owner.namespace.clone()), ..cluster.clone() };
    let mut objects = own.objects().await.map_err(|error| unreachable(&cluster.context, &error))?;
    let name = |object: &MultiCluster| object.metadata.name.clone().unwrap_or_default();
    if payload.place.is_some() || named {
        return Ok(objects.into_iter().find(|object| name(object) == payload.owner.name));
    }
    if objects.len() > 1 {
        let names: Vec<_> = objects.iter().map(name).collect();
        let namespace = &payload.owner.namespace;
        let message = format!(
            "namespace {namespace} has several MultiClusters ({}): select one with --name",
            names.join(", ")
        );
        return Err(Stop::new(Exit::Usage, message));
    }
    let only = objects.pop();
    if let Some(object) = &only {
        payload.owner.name = name(object);
    }
    Ok(only)
}

async fn compare(
    cluster: &Cluster,
    payload: &Payload,
    object: Option<&MultiCluster>,
    reach: Reach,
) -> Result<Changes, Stop> {
    let context = cluster.context.as_str();
    let open = |client| flagship_payload::Cluster::new(client, CALL_TIMEOUT, Arc::new(()));
    let home = open(cluster.client.clone());
    let texts = texts(&home, payload).await.map_err(|error| unplanned(context, error.into()))?;
    let live = object.and_then(|object| object.spec.settings().ok());
    let live = live.map(|settings| (settings.apply, settings.destination));
    let (apply, destination) = payload.apply.clone().or(live).unzip();
    let destination = destination.unwrap_or_default();
    let client = client_to(&destination, &cluster.client, &payload.owner.namespace);
    let payloads = open(client).serving(&destination).with_owners_in(cluster.client.clone());
    let plan = payloads.plan(&texts, &payload.owner, reach).await;
    let plan = plan.map_err(|error| unplanned(context, error))?;
    let force = apply.is_some_and(|apply| apply.force);
    let status = object.and_then(|object| object.status.as_ref());
    let plan = crate::guard::as_applied(&payloads, plan, status).await;
    let plan = plan.map_err(|error| unanswered(context, error))?;
    let known = status
        .map(|status| Progress::restored(&status.clone().into(), Inventory::from_status(&status.inventory)));
    let known = known.unwrap_or_default();
    let checked = payloads.examine(&plan, Term::NONE, force, &known).await;
    if let Some(failures) = checked.refused() {
        return Err(refused(context, failures));
    }
    let inventory = match apply.is_none_or(|apply| apply.prune) {
        true => applied(&payloads, &plan, known.inventory)
            .await
            .map_err(|error| unplanned(context, error.into()))?,
        false => Inventory::default(),
    };
    let changes = payloads.diff(&plan, &checked, Term::NONE, &inventory).await;
    changes.map_err(|failures| refused(context, failures))
}

/// All parts, in order: those that were not given are read where the daemon reads them.
async fn texts(
    payloads: &flagship_payload::Cluster,
    payload: &Payload,
) -> Result<Vec<SourceText>, SourceError> {
    let mut texts = Vec::new();
    for part in &payload.parts {
        match part {
            Part::Here(text) => texts.push(text.clone()),
            Part::Elsewhere(source) => {
                let source = std::slice::from_ref(source);
                texts.extend(payloads.read_sources(&payload.owner.namespace, source).await?);
            }
        }
    }
    Ok(texts)
}

/// What was applied before, as the daemon finds it: by its status and by label.
async fn applied(
    payloads: &flagship_payload::Cluster,
    plan: &Plan,
    mut applied: Inventory,
) -> Result<Inventory, ApiError> {
    let mut kinds = applied.kinds();
    kinds.extend(plan.kinds());
    applied.unite(&payloads.discover_owned(plan.owner(), plan.reach(), &kinds).await?);
    Ok(applied)
}

pub(crate) fn unplanned(context: &str, error: PlanError) -> Stop {
    match error {
        PlanError::Api(error) | PlanError::Source(SourceError::Api { error, .. }) => {
            unanswered(context, error)
        }
        PlanError::Objections(objections) => Stop::failure(lines(&objections.0)),
        other => Stop::failure(other.to_string()),
    }
}

pub(crate) fn refused(context: &str, failures: Failures) -> Stop {
    let no_answer = |failure: &Failure| match &failure.error {
        ObjectError::Api(error) if error.code() == 0 => Some(error.clone()),
        _ => None,
    };
    if let Some(error) = failures.0.iter().find_map(no_answer) {
        return unanswered(context, error);
    }
    let mine = |failure: Failure| match failure.error {
        ObjectError::Api(error) => Failure { error: ObjectError::Api(for_people(error)), ..failure },
        _ => failure,
    };
    Stop::failure(lines(&failures.0.into_iter().map(mine).collect::<Vec<_>>()))
}

fn unanswered(context: &str, error: ApiError) -> Stop {
    let exit = if error.code() == 0 { Exit::Unreachable } else { Exit::Failure };
    Stop::new(exit, format!("{context}: {}", for_people(error)))
}

/// The daemon's hints are about its own rights. Here a person asks.
fn for_people(error: ApiError) -> ApiError {
    match error {
        ApiError::Refused { verb, what, code, reason, message, hint } => {
            let hint = match code {
                401 => "; log in to the cluster, or pass a different --context",
                // Without a hint, admission refused.
                403 if !hint.is_empty() => {
                    "; this command requires RBAC permission to read and patch the payload's objects"
                }
                _ => "",
            };
            ApiError::Refused { verb, what, code, reason, message, hint }
        }
        other => other,
    }
}

fn lines(all: &[impl ToString]) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}
