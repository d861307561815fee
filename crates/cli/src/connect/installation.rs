//! Installs or updates the daemon or the witness of one cluster.

use flagship_payload::{GroupKind, Readiness, assess, export};
use flagship_types::PeerAddress;
use kube::api::Patch;
use serde_json::{Value, json};

use super::address::exposed_at;
use super::args::ConnectArgs;
use super::settings::{NAME, PEERS, Setting, WITNESS_ANNOTATION, container};
use super::site::Site;
use crate::application::objects::id_of;
use crate::check::report::Level;
use crate::exit::{Exit, Stop};
use crate::install::args::{Installation, ServiceType};
use crate::install::objects::{Named, items, kind};
use crate::install::{in_context, preflight, render, verify};
use crate::writer::{FIELD_MANAGER, Polled, list, read, say};

/// What all daemons are told of the others.
pub(super) struct Peers {
    pub(super) addresses: Vec<PeerAddress>,
    pub(super) witness: Option<PeerAddress>,
}

pub(super) struct Installer<'a> {
    site: &'a Site,
    args: &'a ConnectArgs,
    chosen: Installation,
    /// Without the cluster settings.
    manifests: Vec<Value>,
}

impl<'a> Installer<'a> {
    /// `image`: the one for a new installation.
    pub(super) fn new(site: &'a Site, args: &'a ConnectArgs, image: Option<&str>) -> Result<Self, Stop> {
        let live = site.deployment.as_ref().unwrap_or(&Value::Null);
        let image =
            args.image.as_deref().or(container(live)["image"].as_str()).or(image).ok_or_else(|| {
                let message = "no cluster runs Flagship yet, and there is no public image: build one \
                     (docs/install.md#images), and pass it with --image";
                Stop::new(Exit::Usage, message)
            })?;
        let pull_secret = live["spec"]["template"]["spec"]["imagePullSecrets"][0]["name"].as_str();
        let installed_type = site.service.as_ref().map(|service| match service["spec"]["type"].as_str() {
            Some("NodePort") => ServiceType::NodePort,
            Some("LoadBalancer") => ServiceType::LoadBalancer,
            _ => ServiceType::ClusterIP,
        });
        let default = Installation::for_namespace("default");
        let chosen = Installation {
            image: image.into(),
            image_pull_secret: args.image_pull_secret.clone().or(pull_secret.map(Into::into)),
            replicas: serde_json::from_value(live["spec"]["replicas"].clone()).unwrap_or(default.replicas),
            // `protect` grants permissions where they are needed.
            namespaces: Vec::new(),
            service_type: args.service_type.or(installed_type).unwrap_or(default.service_type),
            service_annotations: installed_annotations(site)
                .into_iter()
                .chain(args.service_annotations.clone())
                .collect(),
            ..default
        };
        let mut manifests =
            if site.is_witness { render::witness(&chosen)? } else { render::objects(&chosen)? };
        for deployment in manifests.iter_mut().filter(|one| one["kind"] == "Deployment" && site.is_openshift)
        {
            // OpenShift assigns a group from the namespace's range, and refuses any other.
            deployment["spec"]["template"]["spec"]["securityContext"]
                .as_object_mut()
                .map(|all| all.remove("fsGroup"));
        }
        Ok(Self { site, args, chosen, manifests })
    }

    /// The checks of `flagship install --check`, for a new daemon. Returns whether they passed.
    pub(super) async fn check(&self) -> Result<bool, Stop> {
        let (site, context) = (self.site, &self.site.cluster.context);
        if let Some(live) = &site.deployment {
            return self.check_installed(live).map(|()| true);
        }
        if site.is_witness {
            return Ok(true);
        }
        let findings = preflight::findings(&site.cluster, &self.chosen, &self.manifests).await;
        let findings = findings.map_err(in_context(context))?;
        for finding in findings.iter().filter(|finding| finding.level != Level::Ok) {
            let level = if finding.level == Level::Fail { "error" } else { "warning" };
            say(&format!(
                "{context}: {level}: {}; {}",
                finding.message,
                finding.hint.as_deref().unwrap_or_default()
            ))?;
        }
        Ok(findings.iter().all(|finding| finding.level != Level::Fail))
    }

    fn check_installed(&self, live: &Value) -> Result<(), Stop> {
        let context = &self.site.cluster.context;
        let volumes = live["spec"]["template"]["spec"]["volumes"].to_string();
        if !volumes.contains(&format!("\"{}\"", self.site.secret_name().name)) {
            return Err(Stop::failure(format!(
                "{context}: the installed daemon does not mount a cluster certificate, probably because it \
                 is an earlier release: upgrade it first, following docs/upgrading.md"
            )));
        }
        if self.args.writer.export.is_some() {
            let rendered = self.manifest("Deployment");
            return match container(live)["args"] == container(&rendered)["args"] {
                true => Ok(()),
                false => Err(Stop::failure(format!(
                    "{context}: the installed daemon has custom flags, which exported manifests would \
                     lose. Instead of using --export, add the cluster's name, address and peers to your \
                     own manifests (docs/cluster-identities.md)"
                ))),
            };
        }
        if self.changes_image(live) && !is_installed_by_connect(live) {
            say(&format!(
                "{context}: keeps the image {}, because this installation was not made by `flagship \
                 connect`. To change the image, use the tool that installed it",
                container(live)["image"]
            ))?;
        }
        Ok(())
    }

    fn changes_image(&self, live: &Value) -> bool {
        let pull_secret = live["spec"]["template"]["spec"]["imagePullSecrets"][0]["name"].as_str();
        container(live)["image"] != self.chosen.image.as_str()
            || pull_secret != self.chosen.image_pull_secret.as_deref()
    }

    fn manifest(&self, kind: &str) -> Value {
        self.manifests.iter().find(|manifest| manifest["kind"] == kind).cloned().unwrap_or_default()
    }

    /// Whether the Service exists with another type than was asked for.
    fn changes_service_type(&self) -> bool {
        self.site.service.as_ref().is_some_and(|live| live["spec"]["type"] != json!(self.chosen.service_type))
            && self.args.service_type.is_some()
    }

    /// The Service comes first: the daemon is told its address.
    pub(super) async fn expose(&self) -> Result<(), Stop> {
        let (cluster, writer) = (&self.site.cluster, &self.args.writer);
        let (namespace, service) = (self.manifest("Namespace"), self.manifest("Service"));
        let has_own_way = self.site.deployment.is_some() && self.site.installed_address().is_some();
        let Some(live) = &self.site.service else {
            if !has_own_way {
                writer.create(cluster, &namespace).await?;
                writer.create(cluster, &service).await?;
            }
            return Ok(());
        };
        let annotations = &self.args.service_annotations;
        let is_annotated =
            annotations.iter().all(|(key, value)| live["metadata"]["annotations"][key] == *value);
        if self.changes_service_type() || !is_annotated {
            let annotations = Value::from_iter(annotations.iter().cloned());
            let patch =
                json!({"metadata": {"annotations": annotations}, "spec": {"type": service["spec"]["type"]}});
            writer.patch(cluster, &self.site.service_name(), &Patch::Merge(&patch), "updated").await?;
        }
        Ok(())
    }

    /// `None` in a dry run or an export, until the Service has an address.
    pub(super) async fn address(&self) -> Result<Option<PeerAddress>, Stop> {
        let (site, writer) = (self.site, &self.args.writer);
        let given =
            self.args.addresses.iter().rfind(|(name, _)| *name == site.name).map(|(_, at)| at.clone());
        let known = given.or_else(|| site.installed_address().filter(|_| !self.changes_service_type()));
        if known.is_some() {
            return Ok(known);
        }
        if !writer.is_live() {
            return Ok(self.service_address().await?.ok().filter(|_| !self.changes_service_type()));
        }
        let address = async || self.service_address().await;
        writer.poll(&site.cluster.context, "the Service's address", address).await.map(Some)
    }

    async fn service_address(&self) -> Polled<PeerAddress> {
        let cluster = &self.site.cluster;
        let service = read(cluster, &self.site.service_name()).await?.unwrap_or_default();
        if service["spec"]["type"] == "ClusterIP" {
            return Err(Stop::new(
                Exit::Usage,
                format!(
                    "{}: Flagship's Service is of type ClusterIP, so other clusters cannot reach it: \
                     pass your gateway's address with --address {}=HOST:PORT",
                    cluster.context, self.site.name
                ),
            ));
        }
        let address = exposed_at(cluster, &service, &service["spec"]["ports"][0]).await?;
        Ok(address.map_err(|missing| match service["spec"]["type"] == "NodePort" {
            true => missing,
            false => format!("{missing}; if the cluster has none, use --service-type NodePort"),
        }))
    }

    /// The settings that it needs, as far as they are known.
    fn settings(&self, address: Option<&PeerAddress>, peers: &Peers) -> Vec<(Setting, Vec<String>)> {
        let others = peers.addresses.iter().filter(|peer| Some(*peer) != address && !self.site.is_witness);
        let mut settings = vec![
            (NAME, vec![self.site.name.to_string()]),
            (self.site.address_setting(), address.iter().map(ToString::to_string).collect()),
            (PEERS, others.map(ToString::to_string).collect()),
        ];
        settings.retain(|(_, values)| !values.is_empty());
        settings
    }

    fn annotations(&self, peers: &Peers) -> Value {
        let witness = peers.witness.iter().filter(|_| !self.site.is_witness);
        Value::from_iter(witness.map(|address| (WITNESS_ANNOTATION, address.to_string())))
    }

    /// All manifests but the Secret.
    pub(super) fn manifests(&self, address: Option<&PeerAddress>, peers: &Peers) -> Vec<Value> {
        let mut manifests = self.manifests.clone();
        for deployment in manifests.iter_mut().filter(|manifest| manifest["kind"] == "Deployment") {
            if peers.witness.is_some() && !self.site.is_witness {
                deployment["metadata"]["annotations"] = self.annotations(peers);
            }
            let env = &mut deployment["spec"]["template"]["spec"]["containers"][0]["env"];
            let ours = self
                .settings(address, peers)
                .into_iter()
                .map(|(setting, values)| setting.to(&values.join(",")));
            *env = items(env).cloned().chain(ours).collect();
        }
        manifests
    }

    /// The variables to change in an installed Deployment.
    pub(super) fn changed_settings(
        &self,
        address: Option<&PeerAddress>,
        peers: &Peers,
    ) -> Result<Vec<Value>, Stop> {
        let Some(live) = &self.site.deployment else { return Ok(Vec::new()) };
        let mut changed = Vec::new();
        for (setting, wanted) in self.settings(address, peers) {
            let mut have: Vec<String> = setting.addresses(live).iter().map(ToString::to_string).collect();
            have.extend(setting.values(live).into_iter().map(Into::into));
            let is_complete = wanted.iter().all(|value| have.contains(value));
            if setting.flags(live).is_empty() {
                let wanted = wanted.join(",");
                changed.extend((setting.values(live).join(",") != wanted).then(|| setting.to(&wanted)));
            } else if !is_complete {
                return Err(Stop::failure(format!(
                    "{}: the installed Deployment already has its own {} flag, which this command does not \
                     overwrite. Set the flag to {} with the tool that installed the Deployment, and run \
                     this command again",
                    self.site.cluster.context,
                    setting.flag,
                    wanted.join(",")
                )));
            }
        }
        Ok(changed)
    }

    pub(super) async fn install(&self, address: Option<&PeerAddress>, peers: &Peers) -> Result<(), Stop> {
        let (site, cluster, writer) = (self.site, &self.site.cluster, &self.args.writer);
        let what = if site.is_witness { "witness" } else { "daemon" };
        if let Some(live) = &site.deployment {
            let (env, annotations) = (self.changed_settings(address, peers)?, self.annotations(peers));
            let witness = &annotations[WITNESS_ANNOTATION];
            if !env.is_empty()
                || (!witness.is_null() && live["metadata"]["annotations"][WITNESS_ANNOTATION] != *witness)
            {
                let pod = json!({"spec": {"containers": [{"name": container(live)["name"], "env": env}]}});
                let patch = json!({"metadata": {"annotations": annotations}, "spec": {"template": pod}});
                let change = "has new cluster settings (name, address or peers); its pods restart, and \
                     payloads keep running";
                writer.patch(cluster, &site.deployment_name(), &Patch::Strategic(&patch), change).await?;
            }
            if !self.changes_image(live) || !is_installed_by_connect(live) {
                return Ok(());
            }
        }
        // The Deployment comes last, so that a later run can tell from it that the rest is there.
        let mut manifests = self.manifests(address, peers);
        manifests.retain(|manifest| {
            render::is_guard(manifest)
                || !["Namespace", "Service"].contains(&manifest["kind"].as_str().unwrap_or_default())
        });
        manifests.sort_by_key(|manifest| manifest["kind"] == "Deployment");
        for manifest in &manifests {
            match manifest["kind"] == "PersistentVolumeClaim" {
                // People create it beforehand to choose its storage class.
                true => writer.create(cluster, manifest).await.map(drop)?,
                false => writer.apply(cluster, manifest).await?,
            }
        }
        let verb = if site.deployment.is_some() { "upgraded to" } else { "installed with" };
        writer.changed(&cluster.context, &format!("{what} {verb} image {}", self.chosen.image))
    }

    pub(super) async fn wait_until_ready(&self) -> Result<(), Stop> {
        let (cluster, name) = (&self.site.cluster, self.site.deployment_name());
        let rolled_out = async || {
            let deployment = read(cluster, &name).await?.unwrap_or_default();
            let kind = GroupKind { group: "apps".into(), kind: "Deployment".into() };
            match assess(&kind, &deployment) {
                Readiness::Ready if deployment["spec"]["replicas"] == 0 => {
                    Ok(Err("its Deployment is scaled to zero".into()))
                }
                Readiness::Ready => Ok(Ok(())),
                Readiness::InProgress(why) | Readiness::Failed(why) => {
                    Ok(Err(self.pod_trouble(&name, &deployment).await?.unwrap_or(why)))
                }
            }
        };
        let what = if self.site.is_witness { "the witness" } else { "the daemon" };
        self.args.writer.wait(&cluster.context, what, rolled_out).await
    }

    async fn pod_trouble(&self, name: &Named, deployment: &Value) -> Result<Option<String>, Stop> {
        let pods = list(&self.site.cluster, &kind("v1", "Pod"), &name.namespace, "").await?;
        let mut running = pods.iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        let refused = items(&deployment["status"]["conditions"]).find(|one| one["type"] == "ReplicaFailure");
        Ok(refused
            .and_then(|one| one["message"].as_str())
            .or_else(|| running.find_map(verify::trouble))
            .map(Into::into))
    }
}

/// An export that lacked one might make an internal load balancer public.
fn installed_annotations(site: &Site) -> Vec<(String, String)> {
    let exported =
        site.service.as_ref().map(|service| export(&id_of(service, ""), service)).unwrap_or_default();
    let all = exported["metadata"]["annotations"].as_object().into_iter().flatten();
    all.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.into()))).collect()
}

fn is_installed_by_connect(deployment: &Value) -> bool {
    items(&deployment["metadata"]["managedFields"])
        .any(|entry| entry["manager"] == FIELD_MANAGER && entry["operation"] == "Apply")
}
