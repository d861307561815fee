//! `flagship connect`: from empty clusters to daemons that have reached each other. Every step starts from what the clusters
//! have, so it can be repeated, interrupted, or run again with a further cluster.

pub(crate) mod address;
pub(crate) mod args;
mod identities;
mod installation;
mod link_test;
pub(crate) mod settings;
mod site;

use flagship_pki::SecretSettings;
use flagship_types::{MemberName, PeerAddress};

use crate::exit::{Exit, Stop};
use crate::hints::quoted;
use crate::out::print;
use crate::writer::say;
use args::ConnectArgs;
use identities::Identities;
use installation::{Installer, Peers};
use settings::{PEERS, WITNESS};
use site::Site;
pub(crate) use site::WITNESS_NAMESPACE;

pub(crate) async fn run(args: &ConnectArgs) -> Result<Exit, Stop> {
    let writer = &args.writer;
    let sites = Site::read_all(args).await?;
    let installers = checked(args, &sites).await?;
    let identities = Identities::find(args, &sites)?;
    if writer.export.is_none() {
        for installer in &installers {
            installer.expose().await?;
        }
    }
    let mut addresses = Vec::new();
    for (site, installer) in sites.iter().zip(&installers) {
        let address = installer.address().await?;
        let at = address.as_ref().map_or("has no address yet".into(), |at| format!("has the address {at}"));
        say(&format!("{}: {} {at}", site.cluster.context, site.name))?;
        addresses.push(address);
    }
    let peers = peers(args, &sites, &addresses);
    let work = || sites.iter().zip(&installers).zip(addresses.iter().map(Option::as_ref));
    for ((_, installer), address) in work() {
        installer.changed_settings(address, &peers)?;
    }
    outside_witness(args, &identities)?;

    // The witness first: a later run knows it for the daemons' own by its Deployment.
    let (witnesses, daemons): (Vec<_>, Vec<_>) = work().partition(|((site, _), _)| site.is_witness);
    for ((site, installer), address) in witnesses.into_iter().chain(daemons) {
        let name = site.secret_name();
        let settings = SecretSettings { namespace: name.namespace, name: name.name };
        let secret =
            site.secret.is_none().then(|| identities.secret(writer, &site.name, &settings)).transpose()?;
        if let Some(dir) = &writer.export {
            writer.export(dir, site.name.as_str(), "flagship", &installer.manifests(address, &peers))?;
            // In the file that `pki renew --export` replaces.
            writer.export(dir, site.name.as_str(), &settings.name, secret.as_slice())?;
            continue;
        }
        if let Some(secret) = secret {
            writer.create(&site.cluster, &secret).await?;
        }
        installer.install(address, &peers).await?;
        if site.deployment.is_some() {
            // It may serve fleets: replace the pods of one cluster at a time.
            installer.wait_until_ready().await?;
        }
    }
    tell_where_the_key_is(&identities)?;
    if writer.export.is_some() {
        return say(match addresses.contains(&None) {
            true => {
                "Some clusters have no address yet, so these files are incomplete. Apply them, wait until \
                 their Services have addresses, then export again."
            }
            false => {
                "Once these files are applied, run this command without --export to test the links between \
                 the clusters."
            }
        })
        .map(|()| Exit::Success);
    }
    if writer.dry_run {
        return say("Dry run: nothing was changed, and the links were not tested.").map(|()| Exit::Success);
    }
    for installer in &installers {
        installer.wait_until_ready().await?;
    }
    let daemons: Vec<&Site> = sites.iter().filter(|site| !site.is_witness).collect();
    let known = work().filter_map(|((site, _), address)| Some((site.name.clone(), address?.clone())));
    let mut targets: Vec<_> = known.collect();
    if !targets.iter().any(|(name, _)| name.as_str() == WITNESS) {
        targets.extend(MemberName::new(WITNESS).ok().zip(peers.witness));
    }
    link_test::run(writer, &daemons, &targets).await?;
    next_steps(&daemons)
}

/// Changes nothing.
async fn checked<'a>(args: &'a ConnectArgs, sites: &'a [Site]) -> Result<Vec<Installer<'a>>, Stop> {
    if let Some((name, _)) =
        args.addresses.iter().find(|(name, _)| sites.iter().all(|site| site.name != *name))
    {
        let names: Vec<&str> = sites.iter().map(|site| site.name.as_str()).collect();
        return Err(Stop::new(
            Exit::Usage,
            format!("--address names {name}, but the clusters are {}", names.join(", ")),
        ));
    }
    let deployments = || sites.iter().filter_map(|site| site.deployment.as_ref());
    let named = sites.iter().find(|site| site.is_witness).map(Site::installed_address);
    let named = named.or(args.witness_address.clone().map(Some));
    let other = deployments()
        .filter_map(settings::witness_address)
        .find(|at| named.as_ref().is_some_and(|named| named.as_ref() != Some(at)));
    let is_moved =
        args.addresses.iter().any(|(name, at)| name.as_str() == WITNESS && Some(at) == other.as_ref());
    if let Some(other) = other.filter(|_| !args.replace_witness && !is_moved) {
        return Err(Stop::failure(format!(
            "these clusters already have a witness at {other}, and two witnesses with one name could vote \
             twice: permanently stop the existing witness, then add --replace-witness"
        )));
    }
    let image = deployments().find_map(|deployment| settings::container(deployment)["image"].as_str());
    let installers: Vec<_> =
        sites.iter().map(|site| Installer::new(site, args, image)).collect::<Result<_, _>>()?;
    let mut passed = true;
    for installer in &installers {
        passed &= installer.check().await?;
    }
    if passed {
        Ok(installers)
    } else {
        Err(Stop::failure("the checks above failed, and nothing was changed"))
    }
}

/// The clusters that were named, and those that they already know.
fn peers(args: &ConnectArgs, sites: &[Site], addresses: &[Option<PeerAddress>]) -> Peers {
    let deployments =
        || sites.iter().filter(|site| !site.is_witness).filter_map(|site| site.deployment.as_ref());
    let previous_witness = deployments().find_map(settings::witness_address);
    let named_witness =
        sites.iter().zip(addresses).find(|(site, _)| site.is_witness).and_then(|(_, at)| at.clone());
    let witness = named_witness.or(args.witness_address.clone()).or(previous_witness.clone());
    let replaced: Vec<_> = sites.iter().filter_map(Site::installed_address).chain(previous_witness).collect();
    let known =
        deployments().flat_map(|deployment| PEERS.addresses(deployment)).filter(|at| !replaced.contains(at));
    let mut all: Vec<_> = known.chain(addresses.iter().flatten().cloned()).chain(witness.clone()).collect();
    all.sort();
    all.dedup();
    Peers { addresses: all, witness }
}

/// Issues the certificate of a witness that the user runs, and says how to start it.
fn outside_witness(args: &ConnectArgs, identities: &Identities) -> Result<(), Stop> {
    let (Some(address), Some(dir), Ok(name)) =
        (&args.witness_address, &identities.dir, MemberName::new(WITNESS))
    else {
        return Ok(());
    };
    identities.secret(&args.writer, &name, &SecretSettings::for_cluster())?;
    say(&format!(
        "If the witness is not running yet, copy the directory {} to the host {} as witness-tls, create an \
         empty directory witness-state there, and start it: flagship witness --cluster-name {WITNESS} \
         --tls-dir witness-tls --state-dir witness-state --listen :{} --service-address {}",
        dir.join(WITNESS).display(),
        address.host(),
        address.port(),
        quoted(&address.to_string())
    ))
}

fn tell_where_the_key_is(identities: &Identities) -> Result<(), Stop> {
    let Some(dir) = &identities.dir else { return Ok(()) };
    say(&format!(
        "The CA key is kept in {}, and in no cluster. Back it up and keep it secret: you need it to add a cluster or renew \
         certificates, and whoever has it can join every fleet.",
        dir.join("ca.key").display()
    ))
}

fn next_steps(daemons: &[&Site]) -> Result<Exit, Stop> {
    let contexts: Vec<&str> = daemons.iter().map(|site| site.cluster.context.as_str()).collect();
    let (from, to) = contexts.split_first().unwrap_or((&"", &[]));
    print(&format!(
        "\nConnected. Next, name the clusters for later commands, and protect an application:\n  \
         export FLAGSHIP_CONTEXTS={}\n  flagship protect deploy/NAME -n NAMESPACE --from {} --to {}\n",
        quoted(&contexts.join(",")),
        quoted(from),
        quoted(&to.join(","))
    ))?;
    Ok(Exit::Success)
}
