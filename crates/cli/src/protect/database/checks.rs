//! Everything that refuses a database, before the first change.

use flagship_payload::{GroupKind, ObjectId, deployer};
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::Value;

use super::{API_VERSION, Database, DatabaseCopy, GROUP, manifests, patched, services};
use crate::application::objects::{controller, itemized, metadata};
use crate::exit::Stop;
use crate::install::objects::{Named, items, kind};
use crate::protect::args::ProtectArgs;
use crate::protect::site::Site;
use crate::writer::{FIELD_MANAGER, list, read, request};

/// Earlier ones can leave commits hanging after a promotion.
const MIN_OPERATOR: [u64; 3] = [1, 30, 2];
const OPERATOR_LABEL: &str = "app.kubernetes.io/name=cloudnative-pg";
/// PostgreSQL truncates a longer `application_name`.
const MAX_NAME: usize = 63;
const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

pub(super) fn is_ready(cluster: &Value) -> bool {
    items(&cluster["status"]["conditions"]).any(|one| one["type"] == "Ready" && one["status"] == "True")
}

/// The operator does not retry, for example after the Job that copies the data has failed.
pub(super) fn is_unrecoverable(cluster: &Value) -> bool {
    cluster["status"]["phase"] == "Cluster is unrecoverable and needs manual intervention"
}

pub(super) fn has_data(cluster: &Value) -> bool {
    is_ready(cluster) || cluster["status"]["currentPrimary"].as_str().is_some_and(|pod| !pod.is_empty())
}

/// What the operator is doing.
pub(super) fn phase(cluster: &Value) -> String {
    let text = |field: &str| cluster["status"][field].as_str().filter(|text| !text.is_empty());
    match (text("phase"), text("phaseReason")) {
        (Some(phase), Some(reason)) => format!("{phase}: {reason}"),
        (phase, _) => phase.unwrap_or("the operator has not processed the Cluster yet").into(),
    }
}

/// Whether the fleet can have this database.
pub(super) fn fleet(id: &ObjectId, copies: &[DatabaseCopy; 2], from: &Site, election: &Value) -> Vec<String> {
    let mut errors = Vec::new();
    if election["mode"] != "Quorum" && copies[0].spec["database"]["durability"] != "Asynchronous" {
        errors.push(
            "a database needs Quorum mode, and so a third vote: add a witness with flagship connect --witness, and \
             use --mode Quorum"
                .into(),
        );
    }
    for DatabaseCopy { member, spec, .. } in copies {
        if let Some(other) = spec["database"]["name"].as_str().filter(|name| *name != id.name) {
            errors.push(format!(
                "{} already has the database {other}: choose another name with --name",
                member.named()
            ));
        }
        if manifests::application_name(&member.name, &id.name).len() > MAX_NAME {
            errors.push(format!(
                "the names {} and {} are too long for PostgreSQL: together they may have {} characters",
                member.name,
                id.name,
                MAX_NAME - manifests::application_name("", "").len()
            ));
        }
    }
    let leader = from.state.as_ref().and_then(|state| state.status.leader.as_ref());
    if let Some(leader) = leader.filter(|name| **name != from.member.name && !copies[0].is_managed()) {
        errors.push(format!(
            "the application runs in {leader}, and the database in {0}: first run flagship switchover --to {0}",
            from.member.name
        ));
    }
    errors
}

/// What is wrong with the cluster's operator.
pub(super) async fn operator(site: &Site, notes: &mut Vec<String>) -> Result<Option<String>, Stop> {
    let (name, minimum) = (&site.member.name, MIN_OPERATOR.map(|part| part.to_string()).join("."));
    let has_crd =
        site.catalog.preferred(&GroupKind { group: GROUP.into(), kind: "Cluster".into() }).is_some();
    let operators = list(&site.member.cluster, &kind("apps/v1", "Deployment"), "", OPERATOR_LABEL).await?;
    if !has_crd || operators.is_empty() {
        return Ok(Some(format!("{name} has no CloudNativePG operator: install {minimum} or later")));
    }
    let running: Vec<_> =
        operators.iter().filter(|one| one["status"]["availableReplicas"].as_u64() > Some(0)).collect();
    if running.is_empty() {
        return Ok(Some(format!("the CloudNativePG operator in {name} has no available pod: start it")));
    }
    for deployment in running {
        let image = deployment["spec"]["template"]["spec"]["containers"][0]["image"].as_str();
        let tag = image.and_then(|image| Some(image.split('@').next()?.rsplit_once(':')?.1));
        let label = deployment["metadata"]["labels"]["app.kubernetes.io/version"].as_str();
        match [tag, label].into_iter().flatten().find_map(|text| Some((text, version(text)?))) {
            Some((text, version)) if version < MIN_OPERATOR => {
                return Ok(Some(format!(
                    "{name} has CloudNativePG {text}, with which commits can hang after a failover: upgrade it to \
                     {minimum} or later"
                )));
            }
            Some(_) => {}
            None => notes.push(format!(
                "warning: cannot tell the version of CloudNativePG in {name}: check that it is {minimum} or later."
            )),
        }
    }
    Ok(None)
}

/// Reads `1.30.2`, `v1.30.2` and `1.30.2-ubi9`.
fn version(text: &str) -> Option<[u64; 3]> {
    let numbers = text.trim_start_matches('v').split(['-', '+']).next()?.split('.');
    numbers.map(|number| number.parse().ok()).collect::<Option<Vec<u64>>>()?.try_into().ok()
}

/// The image catalog and StorageClasses of the second copy. A class that only the first cluster has is replaced by the default.
pub(super) async fn dependencies(
    from: &Site,
    to: &Site,
    second: &mut Value,
    notes: &mut Vec<String>,
) -> Result<Vec<String>, Stop> {
    let (name, mut errors) = (&to.member.name, Vec::new());
    let reference = &second["spec"]["imageCatalogRef"];
    if let Some((of, catalog)) = reference["kind"].as_str().zip(reference["name"].as_str()) {
        let namespace = if of == "ImageCatalog" { to.member.owner.namespace.as_str() } else { "" };
        let catalog = Named::new(kind(API_VERSION, of), namespace, catalog);
        if read(&to.member.cluster, &catalog).await?.is_none() {
            errors.push(format!("{name} lacks {catalog}: create it there"));
        }
    }
    let classes = kind("storage.k8s.io/v1", "StorageClass");
    let here = list(&from.member.cluster, &classes, "", "").await?;
    let there = list(&to.member.cluster, &classes, "", "").await?;
    let default = there.iter().find(|class| class["metadata"]["annotations"][DEFAULT_CLASS] == "true");
    let tablespaces =
        (0..items(&second["spec"]["tablespaces"]).count()).map(|at| format!("tablespaces/{at}/storage"));
    for volume in ["storage".to_owned(), "walStorage".to_owned()].into_iter().chain(tablespaces) {
        for field in ["storageClass", "pvcTemplate/storageClassName"] {
            let Some(class) = second.pointer_mut(&format!("/spec/{volume}/{field}")) else { continue };
            let has = |all: &[Value]| all.iter().any(|one| one["metadata"]["name"] == *class);
            if !has(&here) || has(&there) {
                continue;
            }
            let lacks = format!("{name} lacks the StorageClass {class}");
            match default {
                Some(default) => {
                    *class = default["metadata"]["name"].clone();
                    notes.push(format!("{lacks}, so its copy uses the default, {class}."));
                }
                None => errors.push(format!("{lacks}, and has no default: create one of them")),
            }
        }
    }
    Ok(errors)
}

impl Database {
    /// Fails with `errors`, and with all that is wrong with the two Clusters.
    pub(super) async fn check(&self, args: &ProtectArgs, mut errors: Vec<String>) -> Result<(), Stop> {
        let addresses = [services::pending()?, services::pending()?];
        errors.extend(self.roles());
        for (at, copy) in self.copies.iter().enumerate() {
            errors.extend(copy.services.errors.iter().cloned());
            let about = |problem: String| format!("{} in {}: {problem}", copy.named, copy.member.name);
            let Some(live) = &copy.live else { continue };
            let wanted = patched(live, &self.patch(at, live, &addresses));
            errors.extend(
                copy.preset.foreign(live).into_iter().chain(copy.preset.problems(&wanted)).map(about),
            );
            errors.extend(reverted(args, live).map(about));
            if args.writer.export.is_some() && copy.services.has_selector() && !copy.is_managed() {
                errors.push(about(format!(
                    "its Service {} has a selector, which an export cannot remove: delete the Service",
                    services::leader_name(&self.id)
                )));
            }
        }
        if !errors.is_empty() {
            return Err(Stop::failure(format!(
                "cannot protect the database; nothing was changed:{}",
                itemized(&errors)
            )));
        }
        // The operator's webhooks have the last word.
        for (at, DatabaseCopy { member, named, live, .. }) in self.copies.iter().enumerate() {
            let (cluster, api, field_manager) =
                (&member.cluster, named.api(&member.cluster), Some(FIELD_MANAGER.into()));
            if let Some(live) = live {
                let patch = Patch::Merge(self.patch(at, live, &addresses));
                let params = PatchParams { dry_run: true, field_manager, ..PatchParams::default() };
                let what = format!("update {named} (dry run)");
                request(cluster, &what, &[], || api.patch(&named.name, &params, &patch)).await?;
            } else {
                let object = serde_json::from_value(self.second_copy(&addresses))
                    .map_err(|error| Stop::failure(format!("cannot serialize {named}: {error}")))?;
                let (params, what) =
                    (PostParams { dry_run: true, field_manager }, format!("create {named} (dry run)"));
                // 404: the namespace does not exist yet.
                request(cluster, &what, &[404], || api.create(&params, &object)).await?;
            }
        }
        Ok(())
    }

    /// Unless the daemons decide the roles already, the first copy must be a running primary, and the second its replica.
    fn roles(&self) -> Vec<String> {
        let ([first, second], mut errors) = (&self.copies, Vec::new());
        let (named, from, to) = (&first.named, &first.member.name, &second.member.name);
        let Some(source) = &first.live else { return vec![format!("{named} was deleted in {from}")] };
        if !first.is_managed() || second.live.is_none() {
            if !first.preset.settings(source).primary {
                errors.push(format!("{named} in {from} is a replica: give the primary's cluster as --from"));
            } else if !is_ready(source) {
                errors.push(format!("{named} in {from} is not ready ({}): wait until it is", phase(source)));
            }
        }
        let Some(target) = &second.live else { return errors };
        let identity =
            |cluster: &Value| cluster["status"]["systemID"].as_str().unwrap_or_default().to_owned();
        let (ours, theirs) = (identity(source), identity(target));
        let is_unrelated = !ours.is_empty() && !theirs.is_empty() && ours != theirs;
        let follows =
            !second.preset.settings(target).primary && target["spec"]["replica"]["source"] == **from;
        if is_unrelated || !(follows || second.is_managed()) {
            errors.push(format!(
                "{to} already has a {named} that is not a replica of the one in {from}: check --from and --to, or \
                 delete it there if you do not need its data"
            ));
        }
        errors
    }
}

/// Why an edit of this Cluster would not last.
fn reverted(args: &ProtectArgs, live: &Value) -> Option<String> {
    if live["metadata"]["deletionTimestamp"].is_string() {
        return Some("it is being deleted".into());
    }
    if let Some(owner) = controller(live) {
        return Some(format!(
            "{owner} controls it, and would undo the changes: set it up by hand (docs/databases.md)"
        ));
    }
    let tool = deployer(&metadata(live)).filter(|_| args.writer.export.is_none() && !args.take_over)?;
    Some(format!(
        "{} manages it and would undo the changes: add --export DIR and commit the files",
        tool.name
    ))
}
