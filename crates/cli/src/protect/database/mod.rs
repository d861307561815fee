//! Gives a running CloudNativePG `Cluster` a second copy, and prepares both for `spec.database`.
//!
//! Nothing here writes `spec.replica` of an existing Cluster or changes its pods: only the daemon changes roles.

mod checks;
mod export;
mod manifests;
pub(super) mod removal;
mod services;
mod shared;

use std::collections::BTreeSet;

use flagship_database::{Names, Preset};
use flagship_k8s_api::{ConditionType, MULTICLUSTER_LABEL, conditions};
use flagship_payload::ObjectId;
use flagship_types::PeerAddress;
use json_patch::merge;
use serde_json::{Value, json};

use super::args::{DatabaseArgs, ProtectArgs};
use super::roots::Roots;
use super::site::Site;
use crate::application::member::{Member, State};
use crate::application::objects::listed;
use crate::application::permissions;
use crate::exit::{Exit, Stop};
use crate::install::objects::{Named, items, kind};
use crate::style::printable;
use crate::writer::{WriterArgs, poll_for, read, say};
use manifests::{Endpoint, changes, patched};
use services::Services;
use shared::Shared;

const PRESET: &str = "cloudnative-pg";
const GROUP: &str = "postgresql.cnpg.io";
const API_VERSION: &str = "postgresql.cnpg.io/v1";
const ROLES: [&str; 2] = [
    include_str!("../../../../../deploy/extra/cloudnative-pg.yaml"),
    include_str!("../../../../../deploy/extra/follow.yaml"),
];
const EXEC: &str = "pods/exec";
/// Continues a sentence about the second copy.
const OLD_SOURCE: &str = "has no data yet, and the Job that copies it keeps the primary's old address";

/// Where each copy is reached from the other cluster, in the order of [`Database::copies`].
pub(super) type Addresses = [PeerAddress; 2];

pub(super) struct Database {
    id: ObjectId,
    fleet: String,
    auto_rewind: bool,
    /// That of `--from` comes first, and exists.
    copies: [DatabaseCopy; 2],
    shared: Shared,
    /// The manifest of the second copy, without `externalClusters`.
    second: Value,
}

/// The database in one cluster.
struct DatabaseCopy {
    member: Member,
    named: Named,
    preset: flagship_database::Site,
    live: Option<Value>,
    /// The spec of its MultiCluster; null if there is none yet.
    spec: Value,
    services: Services,
}

impl DatabaseCopy {
    async fn read(site: &Site, peer: &Site, id: &ObjectId, fleet: &str) -> Result<Self, Stop> {
        let (member, state) = (site.member.clone(), site.state.as_ref());
        let names = Names {
            fleet: fleet.into(),
            name: id.name.clone(),
            member: member.name.clone(),
            peer: Some(peer.member.name.clone()),
        };
        let durability = state.and_then(|state| state.object.spec.database.as_ref()?.durability);
        let preset = Preset::built_in(PRESET)
            .and_then(|preset| preset.site(names, durability.unwrap_or_default().into()))
            .map_err(Stop::failure)?;
        let named = named(id);
        Ok(Self {
            live: read(&member.cluster, &named).await?,
            services: Services::read(&member.cluster, id, fleet).await?,
            spec: state.map(|state| state.json["spec"].clone()).unwrap_or_default(),
            member,
            named,
            preset,
        })
    }

    /// Whether a daemon decides its role.
    fn is_managed(&self) -> bool {
        self.spec["database"].is_object()
    }

    /// The error for a second copy that no further run can finish.
    fn stuck(&self, cause: &str) -> Stop {
        let Self { member, named, .. } = self;
        Stop::failure(printable(&format!(
            "{}: {named} {cause}. Delete it, unless you need its data, and run this command again: {} delete \
             --namespace {} clusters.{GROUP} {}",
            member.context(),
            member.cluster.kubectl,
            named.namespace,
            named.name
        )))
    }
}

/// Why the leader's status does not show a standby that is as current as the durability requires.
pub(super) fn why_not_in_sync(leader: &State) -> Option<String> {
    let which = ConditionType::DatabaseInSync;
    let is_asynchronous =
        conditions::get(&leader.status.conditions, which).is_some_and(|one| one.reason == "Asynchronous");
    (!is_asynchronous && leader.holds(which).is_none()).then(|| leader.why_not(which))
}

fn named(id: &ObjectId) -> Named {
    Named::new(kind(API_VERSION, &id.kind), &id.namespace, &id.name)
}

impl Database {
    /// Takes the running Cluster out of `roots`, if they name one, and fails if it cannot be protected. Changes nothing.
    pub(super) async fn plan(
        (args, flags): (&ProtectArgs, &DatabaseArgs),
        roots: &mut Roots,
        sites: &[Site],
        election: &Value,
    ) -> Result<Option<Self>, Stop> {
        let usage = |message: &str| Err(Stop::new(Exit::Usage, message));
        let (id, first) = match running(roots, &sites[0]).await?.as_slice() {
            [] if flags.auto_rewind => {
                return usage("--auto-rewind is for a database: name a running one, as in cluster/NAME");
            }
            [] => return Ok(None),
            [one] => one.clone(),
            _ => return usage("a fleet has one database: protect each Cluster separately"),
        };
        roots.objects.retain(|(other, _)| *other != id);
        let [from, to] = sites else {
            return usage("a database has exactly two copies: name one cluster in --to");
        };
        let fleet = format!("{}/{}", roots.namespace, roots.name);
        let copies = [
            DatabaseCopy::read(from, to, &id, &fleet).await?,
            DatabaseCopy::read(to, from, &id, &fleet).await?,
        ];
        let (mut second, omitted) =
            manifests::second_copy(&id, &first, &copies[0].preset, &to.member.name, &from.member.name);
        let mut notes = Vec::new();
        let mut errors = checks::fleet(&id, &copies, from, election);
        for site in sites {
            errors.extend(checks::operator(site, &mut notes).await?);
        }
        if copies[1].live.is_none() {
            errors.extend(checks::dependencies(from, to, &mut second, &mut notes).await?);
            notes.extend((!omitted.is_empty()).then(|| format!(
                "warning: the copy in {} gets no {}, because two copies must not share a backup destination or an \
                 address. Give it its own, or it has none after a failover.",
                to.member.name,
                listed(omitted)
            )));
        }
        let shared = Shared::read(&first, from, &copies[1], &mut errors).await?;
        let auto_rewind =
            flags.auto_rewind || copies.iter().any(|copy| copy.spec["database"]["autoRewind"] == true);
        let database = Self { id, fleet, auto_rewind, copies, shared, second };
        database.check(args, errors).await?;
        database.describe(&first, &notes)?;
        Ok(Some(database))
    }

    fn describe(&self, first: &Value, notes: &[String]) -> Result<(), Stop> {
        let [from, to] = &self.copies;
        say(&format!(
            "Database: {} in {} and {}, outside the payload. They replicate through the {} Service {}, at which \
             PostgreSQL is reachable from outside each cluster.",
            from.named,
            from.member.name,
            to.member.name,
            from.services.local["spec"]["type"].as_str().unwrap_or_default(),
            services::local_name(&self.id)
        ))?;
        if manifests::readiness(first).is_some() {
            say(
                "spec.probes.readiness.periodSeconds becomes 3, so that commits do not wait long for a local replica \
                 that is stuck. The operator rolls the database's pods for that, including the primary.",
            )?;
        }
        notes.iter().try_for_each(|note| say(note))
    }

    /// The objects that must stay in both clusters, and so out of the payload.
    pub(super) fn needs(&self) -> BTreeSet<ObjectId> {
        let services = [services::local_name(&self.id), services::leader_name(&self.id)];
        let services = services.map(|name| shared::id("Service", &self.id.namespace, &name));
        self.shared.ids.iter().cloned().chain(services).collect()
    }

    /// The payload of a fleet without workloads, because a payload cannot be empty.
    pub(super) fn placeholder(&self) -> Value {
        let name = &self.id.name;
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("{name}-flagship-leader")},
            "data": {"database": name}})
    }

    /// The fields that the MultiCluster needs, as a merge patch of its spec.
    pub(super) fn spec(&self, at: usize, addresses: &Addresses) -> Value {
        let (existing, service) = (&self.copies[at].spec, services::leader_name(&self.id));
        let hosts =
            self.copies.iter().zip(addresses).map(|(copy, at)| (copy.member.name.as_str(), at.host()));
        let own = json!({"service": service, "local": services::local_name(&self.id), "addresses": Value::from_iter(hosts)});
        let mut database = json!({"name": self.id.name});
        if !self.copies[at].is_managed() {
            database["preset"] = PRESET.into();
        }
        if self.auto_rewind {
            database["autoRewind"] = true.into();
        }
        json!({"database": database, "follow": manifests::with_entries(&existing["follow"], "service", [own])})
    }

    fn endpoints<'a>(&'a self, at: usize, addresses: &'a Addresses) -> [Endpoint<'a>; 2] {
        [at, 1 - at].map(|at| Endpoint { member: &self.copies[at].member.name, address: &addresses[at] })
    }

    /// The merge patch of an existing copy.
    fn patch(&self, at: usize, live: &Value, addresses: &Addresses) -> Value {
        let mut patch = manifests::replication(live, self.endpoints(at, addresses));
        patch["metadata"] = manifests::without_marks(live);
        patch["spec"]["bootstrap"] = manifests::bootstrap(live, &self.copies[1 - at].member.name);
        patch
    }

    fn second_copy(&self, addresses: &Addresses) -> Value {
        let mut manifest = self.second.clone();
        merge(&mut manifest, &manifests::replication(&self.second, self.endpoints(1, addresses)));
        manifest
    }

    fn role(&self, copy: &DatabaseCopy) -> Result<Vec<Value>, Stop> {
        let mut rules = Vec::new();
        for text in ROLES {
            let objects = serde_saphyr::from_multiple::<Value>(text)
                .map_err(|error| Stop::failure(format!("cannot render the manifests: {error}")))?;
            rules.extend(objects.iter().flat_map(|object| items(&object["rules"])).cloned());
        }
        rules.retain(|rule| rule["resources"] != json!([EXEC]));
        for rule in rules.iter_mut().filter(|rule| rule["resources"] == json!(["clusters"])) {
            rule["resourceNames"] = json!([self.id.name]);
        }
        if self.auto_rewind {
            rules.push(json!({"apiGroups": [""], "resources": [EXEC], "verbs": ["get", "create"]}));
        }
        permissions::bound_role("flagship-database", &copy.member.owner, &self.fleet, &rules)
    }

    /// `None` until both Services have one.
    pub(super) async fn addresses(&self) -> Result<Option<Addresses>, Stop> {
        let [first, second] = &self.copies;
        let first = first.services.address(&first.member.cluster).await?;
        let second = second.services.address(&second.member.cluster).await?;
        Ok(first.ok().zip(second.ok()).map(Into::into))
    }

    /// Whether the first copying of the data began with another address. Its Job reads that only once.
    fn copies_from_old_address(&self, source: &PeerAddress) -> bool {
        let [first, second] = &self.copies;
        let empty = second.live.iter().filter(|live| !checks::has_data(live));
        empty
            .flat_map(|live| items(&live["spec"]["externalClusters"]))
            .filter(|entry| entry["name"] == *first.member.name)
            .map(|entry| &entry["connectionParameters"])
            .any(|old| {
                let port = old["port"].as_str().map_or(Ok(services::PORT), str::parse);
                old["host"] != *source.host() || port != Ok(source.port())
            })
    }

    /// Everything up to a running second copy. The namespaces must exist.
    pub(super) async fn prepare(&self, writer: &WriterArgs) -> Result<Addresses, Stop> {
        let [first, second] = &self.copies;
        for copy in &self.copies {
            writer.create(&copy.member.cluster, &copy.services.local).await?;
            permissions::grant(writer, &copy.member.cluster, &self.role(copy)?).await?;
        }
        let addresses = [
            first.services.wait_for_address(writer, &first.member.cluster).await?,
            second.services.wait_for_address(writer, &second.member.cluster).await?,
        ];
        // Before the patch, after which a repeated run could not tell.
        if self.copies_from_old_address(&addresses[0]) {
            if !second.is_managed() {
                return Err(second.stuck(OLD_SOURCE));
            }
            say(&format!(
                "warning: {} in {name} {OLD_SOURCE}: afterwards run flagship database rebuild {name}",
                second.named,
                name = second.member.name
            ))?;
        }
        for copy in &self.shared.missing {
            writer.create(&second.member.cluster, copy).await?;
        }
        for (at, copy) in self.copies.iter().enumerate() {
            let cluster = &copy.member.cluster;
            writer.create(cluster, &copy.services.leader(&addresses[1 - at])).await?;
            // Before the patch, which allows a rebuild.
            self.shared.orphan(writer, copy).await?;
            let patch = |live: &Value| {
                Ok(Some(self.patch(at, live, &addresses)).filter(|patch| changes(live, patch)))
            };
            if writer.edit(cluster, &copy.named, patch).await?.is_some() {
                let change = format!("{} has the settings for replication and a later rebuild", copy.named);
                writer.changed(&cluster.context, &change)?;
            }
        }
        if second.live.is_none() {
            writer.create(&second.member.cluster, &self.second_copy(&addresses)).await?;
        }
        if !second.is_managed() {
            self.wait_until_copied(writer, &addresses[0]).await?;
        }
        Ok(addresses)
    }

    async fn wait_until_copied(&self, writer: &WriterArgs, source: &PeerAddress) -> Result<(), Stop> {
        let second @ DatabaseCopy { member, named, .. } = &self.copies[1];
        let is_running = async || {
            let live = read(&member.cluster, named).await?.unwrap_or_default();
            if checks::is_unrecoverable(&live) {
                return Err(second.stuck(&format!("has failed ({})", checks::phase(&live))));
            }
            Ok(if checks::is_ready(&live) { Ok(()) } else { Err(checks::phase(&live)) })
        };
        if writer.dry_run {
            return Ok(());
        }
        let remedy = format!(
            "Run the same command again to continue: a large database needs a longer --timeout. If the copy makes no \
             progress, check that pods in {} reach {source}, and read the log of its Job: {} logs --namespace {} -l \
             cnpg.io/cluster={}",
            member.name, member.cluster.kubectl, self.id.namespace, self.id.name
        );
        poll_for(writer.timeout, member.context(), "the second copy of the database", &remedy, is_running)
            .await
    }

    /// Adds the database to MultiClusters that an earlier run created without it.
    pub(super) async fn attach(&self, writer: &WriterArgs, addresses: &Addresses) -> Result<(), Stop> {
        // The standby first: without spec.database it could start the application beside a read-only copy.
        for (at, copy) in self.copies.iter().enumerate().rev().filter(|(_, copy)| copy.spec.is_object()) {
            let patch = json!({"spec": self.spec(at, addresses)});
            copy.member.update(writer, &patch, "has new database settings").await?;
        }
        Ok(())
    }

    /// Hands the clients' Service to the daemons, which can route it only once there is a leader.
    pub(super) async fn route(&self, writer: &WriterArgs, addresses: &Addresses) -> Result<(), Stop> {
        for (at, DatabaseCopy { member, services, .. }) in self.copies.iter().enumerate() {
            services.route_by_daemon(writer, member, &addresses[1 - at]).await?;
        }
        Ok(())
    }

    pub(super) async fn wait_until_in_sync(&self, writer: &WriterArgs, leader: &Member) -> Result<(), Stop> {
        let is_in_sync = async || Ok(why_not_in_sync(&leader.state().await?).map_or(Ok(()), Err));
        writer.wait(leader.context(), "the second copy to be in sync", is_in_sync).await?;
        for DatabaseCopy { member, .. } in &self.copies {
            services::wait_until_routed(writer, member).await?;
            if self.auto_rewind && member.state().await?.json["spec"]["database"]["autoRewind"] != true {
                return Err(Stop::failure(format!(
                    "{}: this release of the daemon has no automatic rewind: upgrade it, and run this command again",
                    member.context()
                )));
            }
        }
        Ok(())
    }

    pub(super) fn next_steps(&self) -> Result<(), Stop> {
        say(&format!(
            "The database's primary follows the leader, and clients in both clusters reach it at the Service {}.",
            services::leader_name(&self.id)
        ))?;
        say(
            "If you keep a manifest of the Cluster, replace it with the one that this command writes with --export DIR.",
        )
    }
}

/// The Clusters among the roots that exist, and are not part of a payload.
async fn running(roots: &Roots, from: &Site) -> Result<Vec<(ObjectId, Value)>, Stop> {
    let ids = roots.objects.iter().map(|(id, _)| id).filter(|id| id.group == GROUP && id.kind == "Cluster");
    let mut found = Vec::new();
    for id in ids.collect::<BTreeSet<_>>() {
        let live = read(&from.member.cluster, &named(id)).await?;
        let live = live.filter(|live| live["metadata"]["labels"][MULTICLUSTER_LABEL].is_null());
        found.extend(live.map(|live| (id.clone(), live)));
    }
    Ok(found)
}
