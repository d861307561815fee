//! What is left for the user to do after a change: above all the Secrets, which do not belong into a repository.

use std::collections::BTreeSet;

use super::args::{AppArgs, NewAppArgs, RepositoryCommand};
use super::contents::{Contents, Fleet, Member};
use super::tree::Tree;
use super::{layout, lists};
use crate::exit::Stop;

/// A repeated command is no error, but a mistyped name or a new image must not pass for done.
pub(super) fn without_change(command: &RepositoryCommand) -> String {
    let name = &command.entry().name;
    let why = match command {
        RepositoryCommand::AddCluster(_)
        | RepositoryCommand::AddEnvironment(_)
        | RepositoryCommand::AddTenant(_) => format!("{name} already exists"),
        RepositoryCommand::AddApp(NewAppArgs { app: AppArgs { tenant, .. }, .. }) => {
            format!("{name} already exists; to change its image, edit apps/{tenant}/{name}/payload.yaml")
        }
        RepositoryCommand::RemoveCluster(_) => format!("there is no cluster {name}"),
        RepositoryCommand::RemoveEnvironment(_) => format!("there is no environment {name}"),
        RepositoryCommand::RemoveTenant(_) => format!("there is no tenant {name}"),
        RepositoryCommand::RemoveApp(AppArgs { tenant, .. }) => format!("{tenant} has no app {name}"),
    };
    format!("Nothing to change: {why}.\n")
}

pub(super) fn after_change(tree: &Tree, before: &Contents, after: &Contents) -> Result<String, Stop> {
    let mut lines = vec![String::new()];
    if tree.is_below_top() {
        lines.push(format!(
            "Warning: {} is not the root of its git repository, but the generated paths are relative to that root.",
            tree.word()
        ));
    }
    let lists = after.clusters.keys().map(|name| format!("clusters/{name}/kustomization.yaml"));
    lines.extend(lists.filter(|list| tree.has(list)).map(|list| {
        format!("Warning: Flux applies only the files listed in {list}. Keep that list up to date.")
    }));
    if !tree.has(layout::DAEMON) {
        lines.push(format!(
            "To choose the daemon's image: flagship install --image IMAGE >{}/{}",
            tree.word(),
            layout::DAEMON
        ));
    }
    for (name, cluster) in after.clusters.iter().filter(|(name, _)| !before.clusters.contains_key(*name)) {
        lines.push(match &cluster.via {
            None => {
                format!("If you have not done so yet, bootstrap Flux in {name} with --path clusters/{name}.")
            }
            Some(via) => format!(
                "Flux in {via} needs the kubeconfig of {name} in a Secret: kubectl --context {via} -n \
                 flux-system create secret generic {name}-kubeconfig --from-file value=FILE"
            ),
        });
    }
    let (old, new) = (before.members(), after.members());
    let mut commands = Vec::new();
    for members in Vec::from_iter(&new - &old).chunk_by(|one, other| one.fleet == other.fleet) {
        let fleet = members[0].fleet;
        let (exists, certified) = (before.fleets().contains(&fleet), certified(tree, after, fleet)?);
        if !exists && !certified.is_empty() {
            lines.push(format!(
                "Warning: fleet {} existed before and will be bootstrapped again. Push this change only \
                 after the fleet's old MultiClusters are gone from every cluster, or the payload may run \
                 twice. The old certificates can be reused.",
                fleet.callsign()
            ));
        }
        for member in members {
            lines.extend(missing_values(tree, member, &old)?);
        }
        let newcomers: Vec<_> =
            members.iter().filter(|member| !certified.contains(member)).copied().collect();
        if !newcomers.is_empty() {
            commands.extend(certify(&newcomers, exists || !certified.is_empty()));
        }
    }
    lines.push("Commit and push.".into());
    if !old.is_subset(&new) {
        lines.push(
            "Flux then deletes the MultiClusters of the removed members. Namespaces, PVCs, certificates, \
             the daemon and its RBAC permissions are kept."
                .into(),
        );
    }
    if !commands.is_empty() {
        lines.push("Once Flux has installed the daemon, issue and apply the new members' certificates. Do not commit them:".into());
    }
    Ok([lines, commands].concat().join("\n") + "\n")
}

/// The members, present or removed, whose certificates are mounted.
fn certified<'a>(tree: &Tree, contents: &'a Contents, fleet: Fleet<'a>) -> Result<Vec<Member<'a>>, Stop> {
    let mut members = Vec::new();
    for member in contents.clusters.keys().map(|cluster| Member { fleet, cluster }) {
        members.extend(lists::is_mounted(tree, &member)?.then_some(member));
    }
    Ok(members)
}

/// Without the values that the app has elsewhere, a new member might lead with an old image or the wrong database.
fn missing_values(tree: &Tree, new: &Member<'_>, old: &BTreeSet<Member<'_>>) -> Result<Option<String>, Stop> {
    let mut names = BTreeSet::new();
    for other in
        old.iter().filter(|other| (other.fleet.tenant, other.fleet.app) == (new.fleet.tenant, new.fleet.app))
    {
        names.extend(variables(tree, other)?);
    }
    let missing = Vec::from_iter(&names - &variables(tree, new)?).join(", ");
    Ok((!missing.is_empty()).then(|| {
        format!(
            "Other members of this app set the variables {missing}: set them in {} too.",
            layout::member(new)
        )
    }))
}

fn variables(tree: &Tree, member: &Member<'_>) -> Result<BTreeSet<String>, Stop> {
    let sync = tree.yaml(&layout::member(member))?;
    let values = sync["spec"]["postBuild"]["substitute"].as_object();
    Ok(values.into_iter().flat_map(|values| values.keys().cloned()).collect())
}

/// The commands for new members of one fleet.
fn certify(members: &[Member<'_>], has_authority: bool) -> Vec<String> {
    let fleet = members[0].fleet;
    let (callsign, secret) = (fleet.callsign(), fleet.secret());
    let verb = if has_authority { "add-member" } else { "init" };
    let names = members.iter().map(Member::name).collect::<Vec<_>>().join(" --member ");
    let make = format!(
        "  flagship pki {verb} --fleet {callsign} --member {names} --secret-name {secret} --out ~/pki/{callsign}"
    );
    let apply = |member: &Member<'_>| {
        format!(
            "  kubectl --context {} apply -f ~/pki/{callsign}/{}/secret.yaml",
            member.cluster,
            member.name()
        )
    };
    std::iter::once(make).chain(members.iter().map(apply)).collect()
}
