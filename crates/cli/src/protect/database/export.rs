//! The database's part of `protect --export`.

use std::path::Path;

use flagship_payload::ObjectId;
use json_patch::merge;
use serde_json::{Value, json};

use super::{Addresses, Database, DatabaseCopy, OLD_SOURCE, changes, checks, manifests, services};
use crate::exit::Stop;
use crate::hints::quoted;
use crate::install::objects::Named;
use crate::out::print;
use crate::protect::never_pruned;
use crate::style::printable;
use crate::writer::{WriterArgs, say};

/// The file of a Service, which `unprotect` writes too.
pub(super) fn service_file(namespace: &str, name: &str) -> String {
    format!("{namespace}.{name}.service")
}

impl Database {
    /// Whether the second Cluster must not be created yet. Its operator would generate a CA and passwords of its own.
    pub(in crate::protect) fn awaits_shared(&self) -> bool {
        self.copies[1].live.is_none() && !self.shared.missing.is_empty()
    }

    /// The first commit, because the Clusters need the Services' addresses and the shared objects.
    pub(in crate::protect) fn export_prerequisites(
        &self,
        writer: &WriterArgs,
        dir: &Path,
    ) -> Result<(), Stop> {
        let file = service_file(&self.id.namespace, &services::local_name(&self.id));
        for DatabaseCopy { member, services, .. } in self.copies.iter().filter(|copy| !copy.services.is_users)
        {
            writer.export(dir, &member.name, &file, std::slice::from_ref(&services.local))?;
        }
        let shared: Vec<_> = self.shared.missing.iter().map(never_pruned).collect();
        let file = format!("{}.{}.cluster.shared", self.id.namespace, self.id.name);
        writer.export(dir, &self.copies[1].member.name, &file, &shared)
    }

    pub(in crate::protect) fn export(
        &self,
        writer: &WriterArgs,
        dir: &Path,
        addresses: &Addresses,
    ) -> Result<(), Stop> {
        self.export_prerequisites(writer, dir)?;
        let ObjectId { namespace, name, .. } = &self.id;
        for (at, copy) in self.copies.iter().enumerate() {
            let export =
                |file: String, manifests: &[Value]| writer.export(dir, &copy.member.name, &file, manifests);
            let leader = copy.services.leader(&addresses[1 - at]);
            export(service_file(namespace, &services::leader_name(&self.id)), &[leader])?;
            export(format!("{namespace}.{name}.cluster.rbac"), &self.role(copy)?)?;
            export(format!("{namespace}.{name}.cluster"), &[never_pruned(&self.manifest(at, addresses))])?;
        }
        Ok(())
    }

    fn manifest(&self, at: usize, addresses: &Addresses) -> Value {
        let copy = &self.copies[at];
        let Some(live) = &copy.live else { return self.second_copy(addresses) };
        let mut manifest = manifests::authored(&self.id, live, &copy.preset);
        merge(&mut manifest, &manifests::replication(live, self.endpoints(at, addresses)));
        // Without `replica`, a Cluster that is created again from this manifest would become a second primary.
        if live["spec"]["replica"].is_object() {
            merge(&mut manifest, &self.bootstrap(at, live));
        }
        manifest
    }

    fn bootstrap(&self, at: usize, live: &Value) -> Value {
        json!({"spec": {"bootstrap": manifests::bootstrap(live, &self.copies[1 - at].member.name)}})
    }

    /// Prints what files cannot do.
    pub(in crate::protect) async fn advise_on_export(&self, addresses: &Addresses) -> Result<(), Stop> {
        let second = &self.copies[1];
        let failed =
            second.live.as_ref().filter(|live| checks::is_unrecoverable(live) && !checks::has_data(live));
        let cause = failed.map(|live| format!("has failed ({})", checks::phase(live)));
        if let Some(cause) =
            cause.or_else(|| self.copies_from_old_address(&addresses[0]).then(|| OLD_SOURCE.into()))
        {
            say(&format!(
                "warning: {} in {} {cause}. Once these files are applied, delete it there and create it again from them.",
                second.named, second.member.name
            ))?;
        }
        let DatabaseCopy { member, named, live, .. } = &self.copies[0];
        say(&format!(
            "The file {}/{}.{}.cluster.yaml replaces your manifest of {named}. Replace it in place: a tool that prunes \
             the Cluster deletes its volumes.",
            member.name, self.id.namespace, self.id.name
        ))?;
        if live.as_ref().is_none_or(|live| live["spec"]["replica"].is_null()) {
            return say(
                "Export again when the condition DatabaseInSync is True, so that this copy can be rebuilt.",
            );
        }
        let mut commands = String::new();
        for (at, copy) in self.copies.iter().enumerate() {
            let mut patches = self.shared.orphaning(copy).await?;
            let live = copy.live.as_ref().filter(|live| changes(live, &self.bootstrap(at, live)));
            patches.extend(live.map(|live| (&copy.named, self.bootstrap(at, live))));
            commands.extend(patches.iter().map(|(name, patch)| kubectl_patch(copy, name, patch)));
        }
        if commands.is_empty() {
            return Ok(());
        }
        say(
            "Before you apply these files, run the following. An apply cannot remove what the operator has set, and a \
             rebuild must keep the CA and the passwords:",
        )?;
        print(&commands)
    }
}

fn kubectl_patch(copy: &DatabaseCopy, name: &Named, patch: &Value) -> String {
    let resource = format!("{}.{}", name.kind.plural, name.kind.group);
    let command = format!(
        "{} patch --namespace {} {} {} --type merge --patch {}",
        copy.member.cluster.kubectl,
        quoted(&name.namespace),
        resource.trim_end_matches('.'),
        quoted(&name.name),
        quoted(&patch.to_string())
    );
    format!("  {}\n", printable(&command))
}
