//! `flagship protect` and `flagship unprotect`: a running application becomes the payload of a fleet, or stops being one.
//! Neither restarts a pod, except to add or remove the guard.
//!
//! Until the founder has adopted the objects, its daemon could not stop them. So the standbys are no candidates until then.

mod application;
pub(crate) mod args;
mod database;
mod election;
mod guard;
mod namespace;
mod roots;
mod selection;
mod site;
pub(crate) mod unprotect;

use std::path::Path;
use std::time::Duration;

use flagship_k8s_api::ConditionType;
use flagship_payload::Owner;
use flagship_types::MemberName;
use json_patch::merge;
use serde_json::{Value, json};

use crate::application::member::{
    ADOPTING_ANNOTATION, LEFT_OUT_ANNOTATION, Member, UNRELEASED_ANNOTATION, unlisted,
};
use crate::application::objects::{catalog, ids_to_annotation, listed};
use crate::application::permissions;
use crate::application::release::Release;
use crate::connect::settings::WITNESS;
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::install::objects::multiclusters;
use crate::install::reach_one;
use crate::install::render::payload_binding;
use crate::writer::{WriterArgs, say};
use application::Application;
use args::{DatabaseArgs, ProtectArgs};
use database::Database;
use roots::Roots;
use site::Site;

const FOUNDER_RANK: usize = 100;
/// Leaves gaps for members that are added by hand.
const RANK_STEP: usize = 10;

struct Protection<'a> {
    args: &'a ProtectArgs,
    /// The one in which the application runs comes first.
    sites: Vec<Site>,
    application: Application,
    database: Option<Database>,
    fleet: String,
    election: Value,
}

pub(crate) async fn run(args: &ProtectArgs, flags: &DatabaseArgs) -> Result<Exit, Stop> {
    let protection = Box::pin(Protection::plan(args, flags)).await?;
    match &args.writer.export {
        Some(dir) => protection.export(dir).await?,
        None => protection.apply().await?,
    }
    Ok(Exit::Success)
}

impl<'a> Protection<'a> {
    /// Changes nothing.
    async fn plan(args: &'a ProtectArgs, flags: &DatabaseArgs) -> Result<Self, Stop> {
        let from = reach_one(&args.clusters(), &args.from).await?;
        let kinds = catalog(&from).await?;
        let mut roots = Roots::of(args, &kinds, from.namespace.as_deref().unwrap_or_default())?;
        let owner = Owner { namespace: roots.namespace.clone(), name: roots.name.clone() };
        let mut sites = vec![Site::read(from, kinds, &owner, &args.writer).await?];
        for context in &args.to {
            let cluster = reach_one(&args.clusters(), context).await?;
            let kinds = catalog(&cluster).await?;
            let site = Site::read(cluster, kinds, &owner, &args.writer).await?;
            if sites.iter().any(|other| other.member.name == site.member.name) {
                return Err(Stop::new(
                    Exit::Usage,
                    format!("cluster {} is named twice in --from and --to", site.member.name),
                ));
            }
            sites.push(site);
        }
        let election = election(args, &sites)?;
        let database = Database::plan((args, flags), &mut roots, &sites, &election).await?;
        let application = Application::find(args, &roots, &sites[0], &sites[1..], database.as_ref()).await?;
        for (at, site) in sites.iter().enumerate().filter(|(_, site)| site.state.is_none()) {
            site.try_payload(&application.release, at == 0).await?;
        }
        guard::check(args, &sites, &election, &application.release).await?;
        say(&election::describe(&election))?;
        if application.has_volumes() {
            say(
                "Volume contents are NOT copied. After a failover the application starts with the other cluster's own PVCs, which \
                 are empty unless you replicate or restore its data there. The PVCs that it leaves behind are kept.",
            )?;
        }
        Ok(Self {
            args,
            sites,
            application,
            database,
            fleet: format!("{}/{}", owner.namespace, owner.name),
            election,
        })
    }

    /// A new MultiCluster, with these fields for its payload.
    fn manifest(&self, at: usize, payload: &Value) -> Value {
        let Owner { namespace, name } = &self.sites[at].member.owner;
        let mut manifest = json!({
            "apiVersion": multiclusters().api_version, "kind": "MultiCluster",
            "metadata": {"name": name, "namespace": namespace, "annotations": {ADOPTING_ANNOTATION: "true"}},
            "spec": {
                "callsign": format!("./{name}"), "rank": FOUNDER_RANK.saturating_sub(at * RANK_STEP),
                // A cluster that returns has old data, and a second move is a second outage.
                "election": {"failback": "Manual"},
                // It ran before Flagship came, so deleting the MultiClusters must not delete it.
                "apply": {"deletionPolicy": "Orphan"},
            },
        });
        // `force` stays: whoever created the objects still owns fields in them, and would block later releases.
        let role = if at == 0 {
            json!({"ready": true, "apply": {"force": true}})
        } else {
            json!({"candidate": false})
        };
        for spec in [&role, payload, &json!({"election": self.election})] {
            merge(&mut manifest["spec"], spec);
        }
        if guard::is_on_in_any(&self.sites) {
            merge(&mut manifest["spec"], &guard::spec(true));
        }
        merge(
            &mut manifest["metadata"]["annotations"],
            &json!({LEFT_OUT_ANNOTATION: ids_to_annotation(&self.application.left_out)}),
        );
        manifest
    }

    /// What ends the adoption in a MultiCluster.
    fn finished() -> Value {
        json!({"metadata": {"annotations": {ADOPTING_ANNOTATION: null}}, "spec": {"candidate": null}})
    }

    fn copies(&self, at: usize) -> &[Value] {
        at.checked_sub(1).map_or(&[], |standby| &self.application.copies[standby])
    }

    fn role(&self, site: &Site) -> Result<Vec<Value>, Stop> {
        permissions::role(&site.catalog, &site.member.owner, &self.fleet, self.application.release.ids())
    }

    async fn apply(&self) -> Result<(), Stop> {
        let (writer, release) = (&self.args.writer, &self.application.release);
        let mut payloads = Vec::new();
        // Everything that can be refused comes before the first MultiCluster.
        for (at, site) in self.sites.iter().enumerate().filter(|(_, site)| site.state.is_none()).rev() {
            let Member { cluster, owner, .. } = &site.member;
            for copy in self.copies(at) {
                writer.create(cluster, copy).await?;
                if copy["kind"] == "ServiceAccount" {
                    // Kubernetes creates the default one itself, without them.
                    let change = "updated with the imagePullSecrets that it has in the source cluster";
                    writer.append(cluster, copy, "imagePullSecrets", change).await?;
                }
            }
            if self.copies(at).iter().any(|copy| copy["kind"] == "Namespace") {
                site.try_payload(release, false).await?;
            }
            writer.create(cluster, &payload_binding(&owner.namespace)?).await?;
            permissions::grant(writer, cluster, &self.role(site)?).await?;
            payloads.push((at, release.store(writer, cluster, owner, &self.fleet).await?));
        }
        let database = match &self.database {
            Some(database) => Some((database, Box::pin(database.prepare(writer)).await?)),
            None => None,
        };
        for (at, payload) in payloads.iter_mut().rev() {
            if let Some((database, addresses)) = &database {
                merge(payload, &database.spec(*at, addresses));
            }
            writer.create(&self.sites[*at].member.cluster, &self.manifest(*at, payload)).await?;
        }
        for site in self.sites.iter().filter(|site| site.state.is_some() && self.args.mode.is_some()) {
            site.member
                .update(writer, &json!({"spec": {"election": self.election}}), "has new election settings")
                .await?;
        }
        if let Some((database, addresses)) = &database {
            database.attach(writer, addresses).await?;
        }
        let leader = self.leader();
        leader.wait_until_serving(writer, "the application to be adopted and ready", Duration::ZERO).await?;
        if let Some((database, addresses)) = &database {
            database.route(writer, addresses).await?;
        }
        if writer.dry_run {
            self.guard().await?;
            return say("Dry run: nothing was changed.");
        }
        say(&format!("{}: leads, and the application is ready", leader.context()))?;
        for (at, site) in self.sites.iter().enumerate() {
            if site.member.state().await?.has(ADOPTING_ANNOTATION) {
                let change = if at == 0 { "has adopted the application" } else { "may now take over" };
                site.member.update(writer, &Self::finished(), change).await?;
            }
        }
        let standbys: Vec<&Member> =
            self.sites.iter().map(|site| &site.member).filter(|one| one.name != leader.name).collect();
        if let Some(database) = &self.database {
            database.wait_until_in_sync(writer, leader).await?;
        }
        for standby in &standbys {
            standby.wait_until_standing_by(writer).await?;
        }
        wait_until_fit(writer, leader, &standbys).await?;
        self.guard().await?;
        self.next_steps(leader, &standbys)
    }

    /// Turns the guard on, or suggests it.
    async fn guard(&self) -> Result<(), Stop> {
        let writer = &self.args.writer;
        if self.args.guard {
            guard::turn_on(writer, &self.sites).await?;
            self.leader().wait_until_serving(writer, "the guarded pods to be ready", Duration::ZERO).await?;
        } else if self.election["mode"] == "Quorum" && !guard::is_on_in_any(&self.sites) {
            guard::suggest(&self.sites, &self.application.release).await?;
        }
        Ok(())
    }

    /// It may have failed over since an earlier run.
    fn leader(&self) -> &Member {
        let known = self.sites[0].state.as_ref().and_then(|state| state.status.leader.as_ref());
        &self.sites.iter().find(|site| Some(&site.member.name) == known).unwrap_or(&self.sites[0]).member
    }

    fn next_steps(&self, leader: &Member, standbys: &[&Member]) -> Result<(), Stop> {
        let hints = Hints::new(&self.args.clusters()).of_fleet(Some(&self.fleet));
        let standbys = listed(standbys.iter().map(|one| &one.name));
        say(&format!("Protected: {} runs in {}, and {standbys} can take over.", self.fleet, leader.name))?;
        self.database.iter().try_for_each(Database::next_steps)?;
        say(&hints.complete("Flagship now reverts edits made with kubectl. To release a change: flagship payload apply -f FILE"))?;
        say(&hints.complete("To rehearse a failover, which interrupts the application twice: flagship drill"))
    }

    /// Two commits: the second, which lets the standbys lead, is written once the founder has adopted the application.
    async fn export(&self, dir: &Path) -> Result<(), Stop> {
        let mut states = self.sites.iter().filter_map(|site| site.state.as_ref());
        let leader = states.find(|state| state.holds(ConditionType::Ready) == Some("Leading"));
        let is_adopted = leader.is_some();
        let database = match &self.database {
            Some(database) => match database.addresses().await? {
                Some(addresses) if !database.awaits_shared() => Some((database, addresses)),
                _ => return self.export_prerequisites(dir, database),
            },
            None => None,
        };
        for (at, site) in self.sites.iter().enumerate() {
            let Member { name, owner, cluster } = &site.member;
            let release = match &site.state {
                Some(state) => Release::read(cluster, owner, &state.object.spec).await?,
                None => self.application.release.clone(),
            };
            let (payload, secret) = release.exported(owner, &self.fleet)?;
            let mut member = site
                .state
                .as_ref()
                .map_or_else(|| self.manifest(at, &payload), |state| state.manifest(&payload));
            merge(&mut member["spec"]["election"], &self.election);
            if let Some((database, addresses)) = &database {
                merge(&mut member["spec"], &database.spec(at, addresses));
            }
            if is_adopted && site.state.as_ref().is_none_or(|state| state.has(ADOPTING_ANNOTATION)) {
                merge(&mut member, &Self::finished());
            }
            if is_adopted && self.args.guard {
                merge(&mut member["spec"], &guard::spec(true));
            }
            let file = |what: &str| format!("{}.{}{what}", owner.namespace, owner.name);
            // All applications of a namespace share this file.
            self.args.writer.export(
                dir,
                name,
                &owner.namespace,
                &[never_pruned(&payload_binding(&owner.namespace)?)],
            )?;
            self.args.writer.export(
                dir,
                name,
                &file(".shared"),
                &Vec::from_iter(self.copies(at).iter().map(never_pruned)),
            )?;
            self.args.writer.export(dir, name, &file(".rbac"), &self.role(site)?)?;
            self.args.writer.export(
                dir,
                name,
                &file(""),
                &Vec::from_iter([member].into_iter().chain(secret)),
            )?;
        }
        if let Some((database, addresses)) = &database {
            database.export(&self.args.writer, dir, addresses)?;
            database.advise_on_export(addresses).await?;
            if let Some(why) = leader.and_then(database::why_not_in_sync) {
                return say(&format!(
                    "Not protected yet: the second copy of the database is not in sync ({why}). Apply these files, wait \
                     until the condition DatabaseInSync is True, then export again."
                ));
            }
        }
        say(match is_adopted {
            true => "The application is adopted. Once these files are applied, the standbys can take over.",
            false => {
                "Not protected yet: in these files the standbys may not lead, so that the application cannot run twice. Apply \
                      them, wait until the application is adopted, then export again and apply the result."
            }
        })
    }

    /// A commit before those two, because the copies of a database need each other's addresses and the same Secrets.
    fn export_prerequisites(&self, dir: &Path, database: &Database) -> Result<(), Stop> {
        for (at, Site { member, .. }) in self.sites.iter().enumerate() {
            let namespace = self.copies(at).iter().filter(|copy| copy["kind"] == "Namespace");
            let file = format!("{}.namespace", member.owner.namespace);
            self.args.writer.export(
                dir,
                &member.name,
                &file,
                &Vec::from_iter(namespace.map(never_pruned)),
            )?;
        }
        database.export_prerequisites(&self.args.writer, dir)?;
        say(
            "Not protected yet: these files only expose the database to the other cluster, and copy the Secrets that it \
             needs there. Apply them, including any that Git ignores, wait until the Services have addresses, then \
             export again.",
        )
    }
}

/// Removing a Namespace or PVC from Git must not delete the data that it has by then.
fn never_pruned(manifest: &Value) -> Value {
    let mut manifest = manifest.clone();
    let marks = json!({"kustomize.toolkit.fluxcd.io/prune": "disabled", "argocd.argoproj.io/sync-options": "Prune=false,Delete=false"});
    merge(&mut manifest["metadata"]["annotations"], &marks);
    manifest
}

/// That of the existing fleet, unless another mode is asked for.
fn election(args: &ProtectArgs, sites: &[Site]) -> Result<Value, Stop> {
    let names: Vec<&str> = sites.iter().map(|site| site.member.name.as_str()).collect();
    let states = || sites.iter().filter_map(|site| site.state.as_ref());
    if let (None, Some(other)) = (&sites[0].state, sites.iter().find(|site| site.state.is_some())) {
        return Err(Stop::failure(format!(
            "{} already has {}, and {} does not: to add a standby, give the cluster that has it as --from; for another \
             application, choose another name with --name",
            other.member.name,
            other.member.named(),
            names[0]
        )));
    }
    if states().any(|state| state.has(UNRELEASED_ANNOTATION)) && states().count() < sites.len() {
        return Err(Stop::failure(
            "a release is unfinished, and a new standby would get it: finish it or roll it back first",
        ));
    }
    let members: Vec<Member> = sites.iter().map(|site| site.member.clone()).collect();
    if let Some(others) = unlisted(&members, states()) {
        return Err(Stop::new(
            Exit::Usage,
            format!("{others} is also a member of this fleet: add its context to --to"),
        ));
    }
    let connected = sites.iter().all(|site| site.has_witness).then_some(WITNESS);
    match states().next().filter(|_| args.mode.is_none()) {
        Some(state) => {
            let mut election = state.json["spec"]["election"].as_object().cloned().unwrap_or_default();
            // Each member keeps its own.
            election.remove("guard");
            Ok(election.into())
        }
        None => {
            election::choose(args.mode, &names, args.witness.as_ref().map(MemberName::as_str).or(connected))
        }
    }
}

/// Only the leader's view shows that a failover would go to them.
async fn wait_until_fit(writer: &WriterArgs, leader: &Member, standbys: &[&Member]) -> Result<(), Stop> {
    let are_fit = async || {
        let state = leader.state().await?;
        let objection =
            |standby: &&Member| match state.status.members.iter().find(|row| row.name == standby.name) {
                Some(row) if row.state == "Alive" => {
                    row.unfit.as_ref().map(|why| format!("{}: {why}", row.name))
                }
                Some(_) | None => Some(format!("{} has no link to {}", leader.name, standby.name)),
            };
        let unsettled = [ConditionType::Leading, ConditionType::ConfigInForce]
            .into_iter()
            .find(|which| state.holds(*which).is_none());
        Ok(standbys
            .iter()
            .find_map(objection)
            .or(unsettled.map(|which| state.why_not(which)))
            .map_or(Ok(()), Err))
    };
    writer.wait(leader.context(), "the standbys to be able to take over", are_fit).await
}
