//! Deletes the database object with its volumes, and creates it again as a follower.

use std::io::Write as _;

use kube::api::{DeleteParams, PostParams, Preconditions};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::Repair;
use crate::database::Database;
use crate::exit::{Exit, Stop};
use crate::hints::{as_text, quoted};
use crate::install::objects::{items, kind};
use crate::out::print;
use crate::writer::{list, read, request, yaml};

/// The daemon knows that this manager writes only once, and Flux takes its fields over.
const FIELD_MANAGER: &str = "kubectl-create";
const KEPT_METADATA: [&str; 5] = ["name", "namespace", "labels", "annotations", "ownerReferences"];

impl Repair<'_> {
    pub(super) async fn rebuild(&self, before: &Value) -> Result<(), Stop> {
        // A missing permission or a webhook's refusal must show before the deletion.
        self.claims(before).await?;
        self.create(&self.manifest(before), true).await?;
        let object = self.halt(before).await?;
        let manifest = self.manifest(&object);
        let text = yaml([&manifest])?;
        let _backup = match self.back_up(&text) {
            Ok(file) => file,
            Err(stop) => return Err(self.cancel(before, stop).await),
        };
        let replaced = match self.delete(&object).await {
            Ok(()) => self.recreate(&object, &manifest).await,
            // Without an answer, the deletion may have begun.
            Err(stop) if stop.exit == Exit::Unreachable => Err(stop),
            Err(stop) => return Err(self.cancel(before, stop).await),
        };
        replaced.or_else(|stop| {
            print(&format!("---\n{text}"))?;
            Err(Stop::new(stop.exit, format!(
                "{stop}\nWhen the old object and its PVCs are gone, create it from the manifest above: {} create -f FILE",
                self.copy.cluster.kubectl
            )))
        })
    }

    fn manifest(&self, object: &Value) -> Value {
        let mut manifest = self.copy.site.without_role(object.clone());
        if let Some(fields) = manifest.as_object_mut() {
            fields.remove("status");
        }
        if let Some(metadata) = manifest["metadata"].as_object_mut() {
            metadata.retain(|key, _| KEPT_METADATA.contains(&key.as_str()));
        }
        manifest
    }

    /// The file outlives this process only if that is killed.
    fn back_up(&self, manifest: &str) -> Result<NamedTempFile, Stop> {
        let file = NamedTempFile::with_prefix("flagship-rebuild-")
            .and_then(|mut file| file.write_all(manifest.as_bytes()).map(|()| file))
            .map_err(|error| {
                Stop::failure(format!(
                    "cannot save the manifest ({error}): set $TMPDIR to a writable directory"
                ))
            })?;
        self.scene.say(&format!(
            "Deleting {}. If you interrupt this command now, create it again from {}",
            self.copy,
            file.path().display()
        ))?;
        Ok(file)
    }

    async fn delete(&self, object: &Value) -> Result<(), Stop> {
        let Database { cluster, name, .. } = &self.copy;
        let uid = object["metadata"]["uid"].as_str().map(Into::into);
        let params = DeleteParams::foreground().preconditions(Preconditions { uid, resource_version: None });
        let api = name.api(cluster);
        request(cluster, &format!("delete {name}"), &[404], || api.delete(&name.name, &params))
            .await
            .map(drop)
    }

    /// A new object would adopt PVCs that are left, with their data.
    async fn recreate(&self, old: &Value, manifest: &Value) -> Result<(), Stop> {
        let Database { cluster, name, .. } = &self.copy;
        self.wait("the deletion", "Check the finalizers of what is left.", async || {
            let mut left = self.claims(old).await?;
            let live =
                read(cluster, name).await?.filter(|live| live["metadata"]["uid"] == old["metadata"]["uid"]);
            left.extend(live.map(|_| name.to_string()));
            Ok(if left.is_empty() { Ok(()) } else { Err(format!("still present: {}", left.join(", "))) })
        })
        .await?;
        self.create(manifest, false).await?;
        self.scene.say(&format!("{} was created again", self.copy))
    }

    /// The PVCs that the object owns.
    async fn claims(&self, object: &Value) -> Result<Vec<String>, Stop> {
        let claims = self.owned(object, "PersistentVolumeClaim").await?;
        Ok(claims.iter().map(|claim| format!("PVC {}", name_of(claim))).collect())
    }

    /// Fails if the deletion would take a Secret with it that the new object needs, such as the shared CA or password.
    pub(super) async fn refuse_if_secrets_are_lost(&self, object: &Value) -> Result<(), Stop> {
        let secrets = self.owned(object, "Secret").await?;
        // An operator issues an equivalent certificate from the CA. Anything else that it generates is random.
        let unique = secrets.iter().filter(|secret| secret["type"] != "kubernetes.io/tls");
        let lost: Vec<_> = unique.map(name_of).filter(|name| mentions(&object["spec"], name)).collect();
        if lost.is_empty() {
            return Ok(());
        }
        Err(Stop::failure(format!(
            "cannot rebuild {}: it owns Secrets that the new copy needs, and they would be deleted with it. Remove their \
             owner first: {} -n {} patch secret {} --type=merge --patch {}",
            self.copy,
            self.copy.cluster.kubectl,
            self.copy.name.namespace,
            as_text(&lost.join(" ")),
            quoted(r#"{"metadata":{"ownerReferences":null}}"#)
        )))
    }

    /// The objects of a core kind that are deleted with the object.
    async fn owned(&self, object: &Value, of: &str) -> Result<Vec<Value>, Stop> {
        let mut all = list(self.copy.cluster, &kind("v1", of), &self.copy.name.namespace, "").await?;
        all.retain(|one| {
            items(&one["metadata"]["ownerReferences"]).any(|owner| owner["uid"] == object["metadata"]["uid"])
        });
        Ok(all)
    }

    async fn create(&self, manifest: &Value, dry_run: bool) -> Result<(), Stop> {
        let Database { cluster, name, .. } = &self.copy;
        let object = serde_json::from_value(manifest.clone())
            .map_err(|error| Stop::failure(format!("cannot serialize {name}: {error}")))?;
        let (api, params) =
            (name.api(cluster), PostParams { dry_run, field_manager: Some(FIELD_MANAGER.into()) });
        let what = format!("create {name}{}", if dry_run { " (dry run)" } else { "" });
        // 409: a dry run has passed admission, or a GitOps tool was faster.
        request(cluster, &what, &[409], || api.create(&params, &object)).await.map(drop)
    }
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// Whether any field has this value. A preset does not say which fields refer to Secrets.
fn mentions(value: &Value, name: &str) -> bool {
    match value {
        Value::Object(fields) => fields.values().any(|field| mentions(field, name)),
        Value::Array(all) => all.iter().any(|item| mentions(item, name)),
        _ => value == name,
    }
}
