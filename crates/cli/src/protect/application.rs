//! What is to be protected: found in the cluster where it runs and compared with the standbys, or read from its MultiCluster
//! if an earlier run has got that far.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::owner_label;
use flagship_payload::ObjectId;
use serde_json::{Value, json};

use super::args::ProtectArgs;
use super::database::Database;
use super::namespace::Objects;
use super::roots::Roots;
use super::selection::{
    Facts, Selection, is_default_account, is_selectable, is_supporting, maintainer, unmarked,
};
use super::site::Site;
use crate::application::member::{LEFT_OUT_ANNOTATION, State};
use crate::application::objects::{controller, ids_in_annotation, itemized, listed};
use crate::application::release::Release;
use crate::exit::{Exit, Stop};
use crate::install::objects::{Named, items, kind, multiclusters};
use crate::style::printable;
use crate::writer::{list, read, say};

pub(super) struct Application {
    pub(super) release: Release,
    pub(super) left_out: BTreeSet<ObjectId>,
    /// For each standby: its namespace and the left-out objects, as far as it lacks them.
    pub(super) copies: Vec<Vec<Value>>,
}

impl Application {
    /// Prints what it consists of, and fails if it cannot be protected. Changes nothing.
    pub(super) async fn find(
        args: &ProtectArgs,
        roots: &Roots,
        from: &Site,
        standbys: &[Site],
        database: Option<&Database>,
    ) -> Result<Self, Stop> {
        let of_database = database.map(Database::needs).unwrap_or_default();
        let (release, mut selection) = match &from.state {
            Some(state) => resumed(roots, from, state).await?,
            None => selected(args, roots, from, standbys, database).await?,
        };
        let mut copies = Vec::new();
        for standby in standbys {
            copies.push(match standby.state {
                Some(_) => Vec::new(),
                None => missing(args, from, standby, &release, &mut selection, &of_database).await?,
            });
        }
        refuse(&selection.errors)?;
        say(&format!(
            "Payload of {}/{}: {}.",
            roots.namespace,
            roots.name,
            listed(release.ids().map(|id| format!("{} {}", id.kind, id.name)))
        ))?;
        for (id, why) in selection.left_out.iter().filter(|(_, why)| !why.is_empty()) {
            say(&format!(
                "{} {} is not part of it, because {why}. Each cluster keeps its own.",
                id.kind, id.name
            ))?;
        }
        selection.warnings.iter().try_for_each(|warning| say(&format!("warning: {warning}")))?;
        Ok(Self { release, left_out: selection.left_out.into_keys().chain(of_database).collect(), copies })
    }

    pub(super) fn has_volumes(&self) -> bool {
        let has_templates = |id: &ObjectId| {
            self.release
                .get(id)
                .is_some_and(|object| items(&object["spec"]["volumeClaimTemplates"]).next().is_some())
        };
        self.release
            .ids()
            .chain(&self.left_out)
            .any(|id| id.kind == "PersistentVolumeClaim" || has_templates(id))
    }
}

fn refuse(errors: &[String]) -> Result<(), Stop> {
    if errors.is_empty() {
        return Ok(());
    }
    Err(Stop::failure(format!("cannot protect the application; nothing was changed:{}", itemized(errors))))
}

async fn resumed(roots: &Roots, from: &Site, state: &State) -> Result<(Release, Selection), Stop> {
    let release = Release::read(&from.member.cluster, &from.member.owner, &state.object.spec).await?;
    let left_out = ids_in_annotation(&state.json, LEFT_OUT_ANNOTATION);
    let is_new = |id: &&ObjectId| {
        release.get(id).is_none() && !left_out.contains(id) && release.source_of(id).is_none()
    };
    let new = listed(roots.objects.iter().map(|(id, _)| id).filter(is_new));
    if !new.is_empty() {
        return Err(Stop::failure(printable(&format!(
            "the application {} is already protected, without {new}: choose another name with --name to protect that separately",
            roots.name
        ))));
    }
    let left_out = left_out.into_iter().map(|id| (id, String::new())).collect();
    Ok((release, Selection { left_out, ..Selection::default() }))
}

async fn selected(
    args: &ProtectArgs,
    roots: &Roots,
    from: &Site,
    standbys: &[Site],
    database: Option<&Database>,
) -> Result<(Release, Selection), Stop> {
    let (namespace, context) = (from.namespace(), from.member.context());
    let mut live = namespace.objects(roots).await?;
    let mut named = Objects::new();
    for (id, manifest) in &roots.objects {
        let not_found =
            || Stop::new(Exit::NotFound, format!("{context}: {id} does not exist: check -n and --from"));
        named.insert(id.clone(), live.get(id).or(manifest.as_ref()).ok_or_else(not_found)?.clone());
    }
    if let Some(selector) = &args.selector {
        let mut labelled = namespace.labelled(selector).await?;
        labelled.retain(|id, object| is_selectable(id, object));
        if labelled.is_empty() {
            return Err(Stop::new(
                Exit::NotFound,
                printable(&format!("{context}: nothing in namespace {} matches {selector}", roots.namespace)),
            ));
        }
        live.extend(labelled.clone());
        named.extend(labelled);
    }
    let (mut fleets, mut needed_by_fleets) = (BTreeMap::new(), BTreeSet::new());
    for object in list(namespace.cluster, &multiclusters(), &roots.namespace, "").await? {
        let name = Named::of_manifest(&object).name;
        fleets.insert(owner_label(&roots.namespace, &name), name);
        needed_by_fleets.extend(ids_in_annotation(&object, LEFT_OUT_ANNOTATION));
    }
    let (fleets, needed_by_fleets, take_over) = (&fleets, &needed_by_fleets, args.take_over);
    let attached = Facts { live: &live, fleets, needed_by_fleets, take_over }.attach(named);
    namespace.add_dependencies(&mut live, &attached.payload).await?;
    let facts = Facts { live: &live, fleets, needed_by_fleets, take_over };
    let mut selection = facts.complete(attached);
    for id in database.map(Database::needs).unwrap_or_default() {
        if selection.payload.remove(&id).is_some() || selection.left_out.contains_key(&id) {
            selection.left_out.insert(id, "the database also uses it".into());
        }
    }
    for standby in standbys {
        for id in Vec::from_iter(
            selection.payload.keys().filter(|id| is_supporting(id) && live.contains_key(id)).cloned(),
        ) {
            // It may hold that cluster's own password, or data that was restored there.
            if standby.namespace().get(&id).await?.is_some() && selection.errors.is_empty() {
                selection.payload.remove(&id);
                selection.left_out.insert(id, format!("{} already has one", standby.member.name));
            }
        }
    }
    for id in selection.left_out.keys().filter(|id| !live.contains_key(id)) {
        selection.errors.push(format!("{id} cannot be part of the payload: create it with kubectl first"));
    }
    let has_workload = !selection.payload.keys().all(is_supporting);
    if !has_workload && database.is_none() {
        selection.errors.push("it has no workload: name one, as in deploy/NAME".into());
    }
    refuse(&selection.errors)?;
    let mut release = Release::default();
    let placeholder = database.filter(|_| !has_workload).map(Database::placeholder);
    for manifest in facts.manifests(&selection).into_iter().chain(placeholder) {
        release.insert(manifest, &roots.namespace);
    }
    Ok((release, selection))
}

/// What a new standby lacks, and can be copied to it once.
async fn missing(
    args: &ProtectArgs,
    from: &Site,
    standby: &Site,
    release: &Release,
    selection: &mut Selection,
    of_database: &BTreeSet<ObjectId>,
) -> Result<Vec<Value>, Stop> {
    let (name, there) = (&standby.member.name, standby.namespace());
    let mut copies = Vec::new();
    if !standby.has_namespace().await? {
        let source = read(&from.member.cluster, &Named::new(kind("v1", "Namespace"), "", there.name)).await?;
        copies.push(namespace_manifest(there.name, &source.unwrap_or_default()));
    }
    for id in release.ids() {
        let existing = there.get(id).await?;
        let label = existing
            .as_ref()
            .map(|object| &object["metadata"]["labels"][flagship_k8s_api::MULTICLUSTER_LABEL]);
        // What this application left there earlier is adopted again, unless it still runs.
        if label.is_some_and(|label| *label != *standby.member.owner.label() || !is_supporting(id)) {
            selection.errors.push(format!(
                "{name} already has {id}, and a standby must not: check --from and --to, or give it another name or namespace there"
            ));
        }
    }
    for id in selection.left_out.keys().filter(|id| !of_database.contains(id)) {
        let Some(object) = from.namespace().get(id).await? else { continue };
        // The standby's default account gets the pull secrets of this one.
        if there.get(id).await?.is_some() && !is_default_account(id) {
            continue;
        }
        let is_released = |tool: &String| {
            args.take_over
                && controller(&object).is_none()
                && (from.state.is_some() || selection.former_tools.contains(tool))
        };
        match maintainer(&object).filter(|tool| !is_released(tool)) {
            _ if !is_supporting(id) => {
                selection.warnings.push(format!("{name} lacks {id}: create one there"));
            }
            // A copy would go stale without anybody noticing.
            Some(maintainer) => {
                let text = format!(
                    "{name} lacks {id}, which {maintainer} manages in {}: set that up in {name} too",
                    from.member.name
                );
                if selection.required.contains(id) {
                    selection.errors.push(text);
                } else {
                    selection.warnings.push(text);
                }
            }
            None => {
                let mut copy = unmarked(id, &object);
                copy["metadata"]["namespace"] = id.namespace.clone().into();
                copies.push(copy);
            }
        }
    }
    Ok(copies)
}

/// With the labels that configure pods, such as Pod Security and sidecar injection.
fn namespace_manifest(name: &str, source: &Value) -> Value {
    let marks = flagship_payload::deployer(&crate::application::objects::metadata(source))
        .map(|tool| tool.marks)
        .unwrap_or_default();
    let mut labels = source["metadata"]["labels"].as_object().cloned().unwrap_or_default();
    labels.retain(|key, _| key != "kubernetes.io/metadata.name" && !marks.contains(&key.as_str()));
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
}
