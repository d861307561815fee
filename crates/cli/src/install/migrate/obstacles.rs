//! What a person has to decide before a migration, because the payload would run twice or be lost. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::site::{Member, Origin, Site};
use crate::hints::quoted;
use crate::install::args::MigrateArgs;
use crate::install::{DAEMON, PAYLOADS, SYSTEM};

/// One sentence for each, with the way out.
pub(super) fn find(sites: &[Site<'_>], args: &MigrateArgs) -> Vec<String> {
    let mut obstacles = Vec::new();
    let mut fleets: BTreeMap<&str, Vec<(&Site<'_>, &Member)>> = BTreeMap::new();
    for site in sites {
        obstacles.extend(of_site(site));
        for member in site.members.iter().filter(|member| member.is_old) {
            let found = of_payload(site, member, args.adopt_all).into_iter();
            obstacles.extend(found.map(|obstacle| format!("{}: {obstacle}", site.cluster.context)));
        }
        for member in site.kept() {
            fleets.entry(&member.callsign).or_default().push((site, member));
        }
    }
    fleets.retain(|_, members| members.iter().any(|(_, member)| member.is_old));
    obstacles.extend(fleets.iter().flat_map(|(callsign, members)| of_fleet(callsign, members, args.alone)));
    obstacles
}

fn of_site(site: &Site<'_>) -> Vec<String> {
    let (context, kubectl) = (&site.cluster.context, &site.cluster.kubectl);
    let served = site.kept().filter(|member| member.is_served && !site.predecessor.wildcard.is_empty());
    let mut unbound: BTreeSet<&str> = served.flat_map(Member::namespaces).collect();
    unbound.retain(|namespace| !site.bound.iter().any(|bound| bound == namespace));
    let unbound = unbound.into_iter().map(|namespace| {
        format!(
            "{context}: Flagship already runs here with the RBAC permissions of the proof of concept. The \
             migration removes them, so the daemon could no longer stop its payload in namespace \
             {namespace}. Grant the daemon its own permissions first: {kubectl} create rolebinding \
             {PAYLOADS} --namespace {} --clusterrole=edit --serviceaccount={SYSTEM}:{DAEMON}",
            quoted(namespace)
        )
    });
    let mut emptied: BTreeSet<&str> =
        site.members.iter().filter(|one| one.is_unwanted).map(|one| one.callsign.as_str()).collect();
    emptied.retain(|callsign| !site.kept().any(|kept| kept.callsign == *callsign));
    let emptied = emptied.into_iter().map(|callsign| {
        format!(
            "{context}: --drop would leave no member of fleet {callsign} in this cluster. Append @CONTEXT \
             to the --drop value to limit it to one cluster"
        )
    });
    unbound.chain(emptied).collect()
}

fn of_fleet(callsign: &str, members: &[(&Site<'_>, &Member)], may_be_alone: bool) -> Vec<String> {
    let mut obstacles = Vec::new();
    let mut is_alone = true;
    for (at, (site, Member { name, .. })) in members.iter().enumerate() {
        let context = &site.cluster.context;
        let drop = format!("--drop {}", quoted(&format!("{}/{}@{context}", name.namespace, name.name)));
        for (other_site, Member { name: other, .. }) in &members[..at] {
            let other_context = &other_site.cluster.context;
            is_alone &= other_context == context;
            if other_context == context {
                obstacles.push(format!(
                    "{context}: {other} and {name} share the callsign {callsign}, but a cluster can have \
                     only one member per fleet. Select the one to delete, for example with {drop}"
                ));
            } else if other.name == name.name {
                obstacles.push(format!(
                    "{context}: {name} has the same name as the member in {other_context}, but member \
                     names must be unique. Create a copy of the MultiCluster with a different name in this \
                     cluster, then have the original deleted by adding {drop}"
                ));
            }
        }
    }
    // Flagship goes first into clusters that run a payload, be it another fleet's.
    let runs = members.iter().any(|(_, member)| member.runs());
    for (site, member) in
        members.iter().filter(|(site, one)| runs && site.runs() && one.founds && !one.runs())
    {
        obstacles.push(format!(
            "{}: {} would bootstrap fleet {callsign} and start a second payload before Flagship is \
             installed in the cluster that runs it now. Set spec.ready to false until Flagship runs in \
             all clusters: {} --type merge --patch '{{\"spec\":{{\"ready\":false}}}}'",
            site.cluster.context,
            member.name,
            member.name.kubectl(site.cluster, "patch")
        ));
    }
    if is_alone && !may_be_alone {
        obstacles.push(format!(
            "fleet {callsign} was found in one cluster only; if the proof of concept runs in another, it \
             would start a second payload. Pass all of the fleet's clusters to --context, or add --alone \
             if there are no others"
        ));
    }
    obstacles
}

fn of_payload(site: &Site<'_>, member: &Member, adopt_all: bool) -> Vec<String> {
    let (name, edit) = (&member.name, member.name.kubectl(site.cluster, "edit"));
    if let Some(why) = &member.unreadable {
        return vec![format!("cannot read the payload of {name} ({why}). Fix it: {edit}")];
    }
    if member.is_unwanted && !site.kept().any(|kept| kept.callsign == member.callsign) {
        // The mistake is in `--drop`, and its payload is not to be deleted for that.
        return Vec::new();
    }
    if member.is_dropped {
        let heirs: Vec<_> = site.kept().flat_map(|kept| &kept.payload).map(|part| &part.name).collect();
        let abandoned = member.running().map(|part| &part.name).filter(|object| !heirs.contains(object));
        return Vec::from_iter(abandoned.map(|object| {
            format!(
                "the migration would delete {name}, which would leave its {object} unmanaged. Add that \
                 object to the payload of a remaining MultiCluster. Or, if you no longer need it or any \
                 data it holds, delete it: {}",
                object.kubectl(site.cluster, "delete")
            )
        }));
    }
    let mut obstacles = Vec::new();
    for part in &member.payload {
        let object = &part.name;
        if part.would_move {
            obstacles.push(format!(
                "{object} has no namespace in the payload of {name}, so Flagship would create a second \
                 copy in {}. Add `namespace: default` to its manifest: {edit}",
                name.namespace
            ));
        }
        if part.origin == Origin::Stranger && !adopt_all {
            obstacles.push(format!(
                "{object} is in the payload of {name}, but the proof of concept did not create it. Pass \
                 --adopt-all to let Flagship manage it (and delete it here on failover), or remove it \
                 from the payload: {edit}"
            ));
        }
    }
    obstacles
}
