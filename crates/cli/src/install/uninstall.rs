//! `flagship uninstall`: what `deploy/uninstall.sh` does, for whoever has only the binary.

use flagship_k8s_api::{GUARD_KEY_SECRET, GUARD_NAME};
use kube::ResourceExt as _;
use serde_json::Value;

use super::args::{Installation, UninstallArgs};
use super::objects::{Named, RBAC, existing, items, kind, list, multiclusters};
use super::{
    DAEMON, PAYLOADS, SYSTEM, delete, deployment, in_context, reach_all, render, tell, wait_until_gone,
};
use crate::cluster::{Cluster, ClusterError};
use crate::exit::{Exit, Stop};
use crate::hints::quoted;
use crate::style::printable;

/// The label of the policies and bindings that a daemon fences with.
const FENCES: &str = "app.kubernetes.io/managed-by=flagship";
/// The Role and the binding of `deploy/extra/follow.yaml`.
const FOLLOW: &str = "kube-vip-multi-cluster-follow";

/// What Flagship has in one cluster.
struct Installed {
    /// The daemon, its rights and its namespace.
    daemon: Vec<Named>,
    /// Admission policies, then the CRD. A policy that outlives the CRD cannot be evaluated, and then refuses
    /// everybody's writes to what was the payload.
    api: Vec<Named>,
    /// What stays for a person to decide on, and why.
    kept: Vec<(Named, &'static str)>,
}

pub(crate) async fn run(args: &UninstallArgs) -> Result<Exit, Stop> {
    let clusters = reach_all(&args.contexts).await?;
    refuse_members(&clusters, "nothing was removed").await?;
    if args.check {
        clusters.iter().try_for_each(|cluster| tell(cluster, "no MultiCluster needs the daemon", false))?;
        return Ok(Exit::Success);
    }
    let manifests =
        render::objects(&Installation { fencing: true, ..Installation::for_namespace("default") })?;
    let mut all = Vec::new();
    for cluster in &clusters {
        refuse_helm(cluster).await?;
        all.push(Installed::find(cluster, &manifests).await.map_err(in_context(&cluster.context))?);
    }
    for (cluster, installed) in clusters.iter().zip(all) {
        installed.remove(cluster, args.dry_run).await?;
    }
    Ok(Exit::Success)
}

async fn refuse_members(clusters: &[Cluster], outcome: &str) -> Result<(), Stop> {
    let (mut commands, mut guarded) = (Vec::new(), Vec::new());
    for cluster in clusters {
        let members = list(cluster, &multiclusters(), "", "").await.map_err(in_context(&cluster.context))?;
        commands.extend(members.iter().map(|(name, member)| {
            (member.data["status"]["leading"] == true, name.kubectl(cluster, "delete"))
        }));
        for (name, member) in &members {
            if member.data["spec"]["election"]["guard"] == true || member.data["status"]["guard"].is_object()
            {
                guarded.push(format!(
                    "\n{}: {name} uses the guard, so its pods stop without the daemon.\nTo keep the payload, \
                     first set spec.election.guard to false, and wait until status.guard is gone. \
                     `flagship unprotect` does both.",
                    cluster.context
                ));
            }
        }
    }
    if commands.is_empty() {
        return Ok(());
    }
    // Leaders last, so that no payload moves to a member that is about to go.
    commands.sort();
    let commands: Vec<String> = commands.into_iter().map(|(_, command)| command).collect();
    Err(Stop::failure(format!(
        "MultiClusters still exist, so {outcome}.\nWithout the daemon, a payload keeps running here \
         while another cluster starts a second copy.\nDeleting a MultiCluster moves its payload to \
         another member. Deleting the last member\ndeletes the payload, unless its \
         spec.apply.deletionPolicy is Orphan.{}\nDelete them while the daemon is still running:\n  {}",
        guarded.concat(),
        commands.join("\n  ")
    )))
}

/// Helm would go on believing in a release whose objects are gone.
async fn refuse_helm(cluster: &Cluster) -> Result<(), Stop> {
    let Some(daemon) = deployment().get(cluster).await.map_err(in_context(&cluster.context))? else {
        return Ok(());
    };
    let release = |part| daemon.annotations().get(&format!("meta.helm.sh/release-{part}"));
    let Some((name, namespace)) = release("name").zip(release("namespace")) else { return Ok(()) };
    let helm = cluster.kubectl.replacen("kubectl", "helm", 1).replacen(" --context ", " --kube-context ", 1);
    let command = printable(&format!("{helm} uninstall --namespace {} {}", quoted(namespace), quoted(name)));
    Err(Stop::failure(format!(
        "the daemon was installed with Helm, so nothing was removed. Uninstall the release, then run \
         this command again:\n  {command}"
    )))
}

impl Installed {
    async fn find(cluster: &Cluster, manifests: &[Value]) -> Result<Self, ClusterError> {
        // The daemon creates it, and its namespace may be kept.
        let key = Named::new(kind("v1", "Secret"), SYSTEM, GUARD_KEY_SECRET);
        let names = std::iter::once(key).chain(manifests.iter().rev().map(Named::of_manifest));
        let shipped = existing(cluster, names).await?;
        let (crd, mut daemon): (Vec<_>, Vec<_>) =
            shipped.into_iter().partition(|object| object.kind.kind == "CustomResourceDefinition");
        let mut kept = Vec::new();
        if !list(cluster, &kind("v1", "PersistentVolumeClaim"), SYSTEM, "").await?.is_empty() {
            let namespace = daemon.pop_if(|object| object.kind.kind == "Namespace");
            kept.extend(namespace.map(|namespace| {
                (namespace, "it contains PVCs, and deleting it can destroy their data. To list them")
            }));
        }
        for binding in bindings_of_the_daemon(cluster).await? {
            if daemon.contains(&binding) {
                continue;
            }
            match binding.name.as_str() {
                PAYLOADS => daemon.push(binding),
                FOLLOW => {
                    let role =
                        Named { kind: kind("rbac.authorization.k8s.io/v1", "Role"), ..binding.clone() };
                    daemon.extend([binding, role]);
                }
                _ => kept.push((
                    binding,
                    "it grants permissions to the daemon's ServiceAccount, but Flagship did not create \
                     it. To delete it",
                )),
            }
        }
        // Those of `deploy/extra/guard-operators.yaml`.
        let guard = ["MutatingAdmissionPolicyBinding", "MutatingAdmissionPolicy"]
            .map(|name| Named::new(kind("admissionregistration.k8s.io/v1", name), "", GUARD_NAME));
        let mut api = existing(cluster, guard).await?;
        for fence in ["ValidatingAdmissionPolicyBinding", "ValidatingAdmissionPolicy"] {
            let fences = list(cluster, &kind("admissionregistration.k8s.io/v1", fence), "", FENCES).await?;
            api.extend(fences.into_iter().map(|(name, _)| name));
        }
        api.extend(crd);
        Ok(Self { daemon, api, kept })
    }

    async fn remove(self, cluster: &Cluster, dry_run: bool) -> Result<(), Stop> {
        if self.daemon.is_empty() && self.api.is_empty() {
            tell(cluster, "Flagship is not installed", false)?;
        }
        delete(cluster, &self.daemon, dry_run).await?;
        // One that was made meanwhile would go with the CRD, and its finalizer would wait for ever.
        refuse_members(std::slice::from_ref(cluster), "the CRD was kept. Reinstall Flagship first").await?;
        delete(cluster, &self.api, dry_run).await?;
        for (object, why) in &self.kept {
            // A delete command for the namespace would take its PVCs along.
            let command = match object.kind.kind.as_str() {
                "Namespace" => format!("{} get pvc --namespace {SYSTEM}", cluster.kubectl),
                _ => object.kubectl(cluster, "delete"),
            };
            tell(cluster, &format!("{object} was kept: {why}:\n  {command}"), false)?;
        }
        if dry_run {
            return Ok(());
        }
        // Nothing can be installed into a namespace that is still ending.
        wait_until_gone(cluster, &[self.daemon, self.api].concat()).await
    }
}

/// Left behind, they give their rights to whoever makes a ServiceAccount of that name.
async fn bindings_of_the_daemon(cluster: &Cluster) -> Result<Vec<Named>, ClusterError> {
    let is_daemon = |subject: &Value| {
        subject["kind"] == "ServiceAccount" && subject["namespace"] == SYSTEM && subject["name"] == DAEMON
    };
    let mut bindings = list(cluster, &kind(RBAC, "RoleBinding"), "", "").await?;
    bindings.extend(list(cluster, &kind(RBAC, "ClusterRoleBinding"), "", "").await?);
    bindings.retain(|(_, binding)| items(&binding.data["subjects"]).any(is_daemon));
    Ok(bindings.into_iter().map(|(name, _)| name).collect())
}
