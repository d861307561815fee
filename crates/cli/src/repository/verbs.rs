//! What each verb changes in the contents of a repository, and when it refuses.

use std::collections::{BTreeMap, BTreeSet};

use super::args::{AppArgs, ClusterArgs, EnvironmentArgs, NewAppArgs, RepositoryCommand};
use super::contents::{App, Cluster, Contents, Fleet, Member};
use super::layout;
use super::tree::Tree;
use crate::exit::{Exit, Stop};
use crate::install::args::MAX_LABEL;

pub(super) fn carry_out(
    command: &RepositoryCommand,
    mut contents: Contents,
    tree: &Tree,
) -> Result<Contents, Stop> {
    let name = &command.entry().name;
    match command {
        RepositoryCommand::AddCluster(args) => add_cluster(&mut contents, args, tree)?,
        RepositoryCommand::AddEnvironment(args) => add_environment(&mut contents, args, tree)?,
        RepositoryCommand::AddTenant(_) => _ = contents.tenants.entry(name.clone()).or_default(),
        RepositoryCommand::AddApp(NewAppArgs { app: AppArgs { tenant, .. }, image }) => {
            let apps = contents.tenants.get_mut(tenant).ok_or_else(|| unknown("tenant", tenant, tree))?;
            apps.entry(name.clone()).or_insert_with(|| App { image: image.clone() });
        }
        _ if !tree.has(layout::DAEMON) && contents == Contents::default() => {
            return Err(Stop::new(
                Exit::NotFound,
                format!("{} is not a fleet repository: pass the repository's root directory", tree.word()),
            ));
        }
        RepositoryCommand::RemoveCluster(_) => remove_cluster(&mut contents, name, tree)?,
        RepositoryCommand::RemoveEnvironment(_) => {
            contents.environments.remove(name);
            contents.clusters.values_mut().for_each(|cluster| _ = cluster.environments.remove(name));
        }
        RepositoryCommand::RemoveTenant(_) => _ = contents.tenants.remove(name),
        RepositoryCommand::RemoveApp(AppArgs { tenant, .. }) => {
            contents.tenants.entry(tenant.clone()).and_modify(|apps| _ = apps.remove(name));
        }
    }
    check_namespaces(&contents)?;
    check_lengths(&contents)?;
    Ok(contents)
}

fn add_cluster(contents: &mut Contents, args: &ClusterArgs, tree: &Tree) -> Result<(), Stop> {
    let ClusterArgs { entry, address, rank, environments, via } = args;
    let name = &entry.name;
    if let Some(missing) = environments.iter().find(|one| !contents.environments.contains(*one)) {
        return Err(unknown("environment", missing, tree));
    }
    if let Some(known) = contents.clusters.get_mut(name) {
        if known.address != *address || rank.is_some_and(|rank| rank != known.rank) {
            return Err(Stop::failure(format!(
                "cluster {name} already exists with address {} and rank {}: to change them, edit \
                 overlays/{name}/member.yaml",
                known.address, known.rank
            )));
        }
        if via.is_some() && known.via != *via {
            return Err(Stop::failure(format!(
                "cluster {name} is already managed by a different Flux than the one that --via names: to \
                 change that, remove the cluster, and add it again in a later commit"
            )));
        }
        known.environments.extend(environments.iter().cloned());
        return Ok(());
    }
    if let Some((other, _)) = contents.clusters.iter().find(|(_, other)| other.address == *address) {
        return Err(Stop::failure(format!(
            "{address} is already the address of {other}: each cluster needs its own"
        )));
    }
    if let Some(via) = via {
        if contents.clusters.get(via).is_none_or(|cluster| cluster.via.is_some()) {
            return Err(Stop::new(
                Exit::NotFound,
                format!("the repository has no cluster {via} that runs Flux: correct --via"),
            ));
        }
        if tree.has(&format!("clusters/{name}/flux-system")) {
            return Err(Stop::failure(format!(
                "{name} has its own Flux in clusters/{name}/flux-system, which would overwrite the Flux \
                 installation of {via}: omit --via"
            )));
        }
    }
    let environments = match environments.as_slice() {
        [] if contents.environments.len() > 1 => {
            let all = Vec::from_iter(contents.environments.iter().cloned()).join(",");
            return Err(Stop::new(
                Exit::Usage,
                format!(
                    "the repository has several environments: select the ones that cluster {name} should \
                     run, for example with --environment {all}"
                ),
            ));
        }
        [] => contents.environments.clone(),
        named => named.iter().cloned().collect(),
    };
    let cluster =
        Cluster { address: address.clone(), rank: rank.unwrap_or_default(), via: via.clone(), environments };
    contents.clusters.insert(name.clone(), cluster);
    Ok(())
}

fn add_environment(contents: &mut Contents, args: &EnvironmentArgs, tree: &Tree) -> Result<(), Stop> {
    if let Some(missing) = args.clusters.iter().find(|one| !contents.clusters.contains_key(*one)) {
        return Err(Stop::new(
            Exit::NotFound,
            format!("{} has no cluster {missing}: add it first", tree.word()),
        ));
    }
    let is_new = contents.environments.insert(args.entry.name.clone());
    for (name, cluster) in &mut contents.clusters {
        if args.clusters.contains(name) || (is_new && args.clusters.is_empty()) {
            cluster.environments.insert(args.entry.name.clone());
        }
    }
    Ok(())
}

fn remove_cluster(contents: &mut Contents, name: &str, tree: &Tree) -> Result<(), Stop> {
    if let Some((served, _)) = contents.clusters.iter().find(|(_, other)| other.via.as_deref() == Some(name))
    {
        return Err(Stop::failure(format!(
            "cannot remove {name}, because its Flux also manages cluster {served}: remove {served} first"
        )));
    }
    let (leaving, staying): (Vec<_>, Vec<_>) = (contents.members().into_iter())
        .filter(|member| tree.has(&layout::member(member)))
        .partition(|member| member.cluster == name);
    for member in &leaving {
        let callsign = member.fleet.callsign();
        if !staying.iter().any(|other| other.fleet == member.fleet) {
            return Err(Stop::failure(format!(
                "cluster {name} has the last member of fleet {callsign}, so removing it would stop the \
                 app: first add another cluster and wait until it has joined, or remove the app or the \
                 environment"
            )));
        }
        if let Some(path) = names_as_voter(tree, member)? {
            return Err(Stop::failure(format!(
                "{} is a voter in {callsign}, so removing it could lose the quorum: first remove it from \
                 the voters in {path}, and push that change",
                member.name()
            )));
        }
    }
    contents.clusters.remove(name);
    Ok(())
}

/// The file that makes a member a voter. The environment's voters replace the app's.
fn names_as_voter(tree: &Tree, member: &Member<'_>) -> Result<Option<String>, Stop> {
    let Fleet { environment, tenant, app } = member.fleet;
    for path in
        [format!("environments/{environment}/member.yaml"), format!("apps/{tenant}/{app}/multicluster.yaml")]
    {
        if let Some(voters) =
            tree.documents(&path)?.iter().find_map(|one| one["spec"]["election"]["voters"].as_array())
        {
            let mut names = voters.iter().filter_map(|voter| Some(voter.as_str()?.replace("${APP}", app)));
            return Ok(names.any(|name| name == member.name()).then_some(path));
        }
    }
    Ok(None)
}

/// The daemon gets the role `edit` in each, so none may be somebody else's.
fn check_namespaces(contents: &Contents) -> Result<(), Stop> {
    let mut owners = BTreeMap::new();
    for tenant in contents.tenants.keys() {
        for namespace in contents.environments.iter().map(|environment| format!("{tenant}-{environment}")) {
            let is_reserved = namespace.starts_with("kube-") || namespace.ends_with("-system");
            if let Some(owner) =
                owners.insert(namespace.clone(), tenant.as_str()).or(is_reserved.then_some("the cluster"))
            {
                let message = format!(
                    "tenant {tenant} would share the namespace {namespace} with {owner}: choose another name"
                );
                return Err(Stop::new(Exit::Usage, message));
            }
        }
    }
    Ok(())
}

/// Flux writes the name of a Kustomization into a label. All other names are shorter.
fn check_lengths(contents: &Contents) -> Result<(), Stop> {
    let mut names = BTreeSet::new();
    for (name, cluster) in &contents.clusters {
        names.insert(format!("{name}.flagship"));
        for environment in &cluster.environments {
            for (tenant, apps) in &contents.tenants {
                names.insert(format!("{name}.{environment}.{tenant}"));
                names.extend(apps.keys().map(|app| format!("{name}.{environment}.{tenant}.{app}")));
            }
        }
    }
    names.iter().find(|name| name.len() > MAX_LABEL).map_or(Ok(()), |name| {
        Err(Stop::new(
            Exit::Usage,
            format!(
                "the Kustomization name {name} is longer than the {MAX_LABEL} characters that Flux \
                 allows: choose a shorter name"
            ),
        ))
    })
}

fn unknown(kind: &str, name: &str, tree: &Tree) -> Stop {
    Stop::new(
        Exit::NotFound,
        format!("there is no {kind} {name}. To add it: flagship fleet add-{kind} {} {name}", tree.word()),
    )
}
