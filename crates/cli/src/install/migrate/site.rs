//! One cluster as a migration finds it: its MultiClusters, and what is there of their payloads. Only reads.

use std::collections::BTreeSet;

use flagship_k8s_api::{FINALIZER, MULTICLUSTER_LABEL};
use flagship_payload::{GroupKind, SourceText, parse};
use kube::ResourceExt as _;
use kube::api::DynamicObject;

use super::predecessor::{self, Predecessor};
use crate::cluster::{Cluster, ClusterError};
use crate::install::objects::{Named, RBAC, kind, list, multiclusters};
use crate::install::{PAYLOADS, service_type};

pub(super) struct Site<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) predecessor: Predecessor,
    pub(super) members: Vec<Member>,
    /// The namespaces in which the daemon has rights for payloads without the wildcard.
    pub(super) bound: Vec<String>,
    /// The type of the daemon's Service, if there is one.
    pub(super) service_type: Option<String>,
}

/// A MultiCluster.
pub(super) struct Member {
    pub(super) name: Named,
    pub(super) callsign: String,
    /// Whether it is still the proof of concept's.
    pub(super) is_old: bool,
    /// Whether a daemon of Flagship has taken it up.
    pub(super) is_served: bool,
    /// `spec.ready`: it founds its fleet if it hears nobody.
    pub(super) founds: bool,
    /// Whether `--drop` names it.
    pub(super) is_unwanted: bool,
    /// Whether it goes: for that, or as it is being deleted.
    pub(super) is_dropped: bool,
    pub(super) payload: Vec<Part>,
    /// Why its payload cannot be read.
    pub(super) unreadable: Option<String>,
}

/// An object of a payload, where the proof of concept puts it.
pub(super) struct Part {
    pub(super) name: Named,
    /// Whether Flagship would put it into another namespace.
    pub(super) would_move: bool,
    /// Whether it stays in a cluster that the payload leaves.
    pub(super) stays: bool,
    pub(super) origin: Origin,
}

/// Who made an object of a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// It is not in this cluster.
    Absent,
    Predecessor,
    Flagship,
    Stranger,
}

impl<'a> Site<'a> {
    pub(super) async fn read(cluster: &'a Cluster, drop: &[String]) -> Result<Self, ClusterError> {
        let predecessor = Predecessor::find(cluster).await?;
        let was_here = predecessor.all().next().is_some();
        let objects = list(cluster, &multiclusters(), "", "").await?;
        let callsign =
            |object: &DynamicObject| object.data["spec"]["callsign"].as_str().unwrap_or_default().to_owned();
        let mut members = Vec::new();
        for (name, object) in &objects {
            let has = |wanted| object.finalizers().iter().any(|finalizer| finalizer == wanted);
            // It put its finalizer only on objects that had found their fleet.
            let is_old = has(predecessor::FINALIZER) || (was_here && !has(FINALIZER));
            let has_twin =
                objects.iter().any(|(other, it)| other != name && callsign(it) == callsign(object));
            let anywhere = format!("{}/{}", name.namespace, name.name);
            let is_unwanted = has_twin
                && (drop.contains(&anywhere) || drop.contains(&format!("{anywhere}@{}", cluster.context)));
            let mut member = Member {
                name: name.clone(),
                callsign: callsign(object),
                is_old,
                is_unwanted,
                is_served: has(FINALIZER),
                founds: object.data["spec"]["ready"] == true,
                is_dropped: is_old && (is_unwanted || object.metadata.deletion_timestamp.is_some()),
                payload: Vec::new(),
                unreadable: None,
            };
            member.read_payload(cluster, object.data["spec"]["payload"].as_str().unwrap_or_default()).await?;
            members.push(member);
        }
        let bindings =
            list(cluster, &kind(RBAC, "RoleBinding"), "", "").await?.into_iter().map(|(name, _)| name);
        let bound =
            bindings.filter(|binding| binding.name == PAYLOADS).map(|binding| binding.namespace).collect();
        Ok(Self { cluster, predecessor, members, bound, service_type: service_type(cluster).await? })
    }

    /// Whether any payload runs here.
    pub(super) fn runs(&self) -> bool {
        self.kept().any(Member::runs)
    }

    /// The members that go on.
    pub(super) fn kept(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.is_dropped)
    }
}

impl Member {
    async fn read_payload(&mut self, cluster: &Cluster, text: &str) -> Result<(), ClusterError> {
        let manifests = parse(&[SourceText { origin: "spec.payload".into(), text: text.into() }]);
        self.unreadable = manifests.as_ref().err().map(ToString::to_string);
        let payloads = cluster.engine();
        let catalog = payloads.catalog().await.map_err(|error| ClusterError {
            what: error.to_string(),
            next: format!("test API discovery: {} api-resources", cluster.kubectl),
        })?;
        for manifest in manifests.unwrap_or_default() {
            let kind = GroupKind { group: manifest.group.clone(), kind: manifest.kind.clone() };
            // A kind that is not served has no objects.
            let Some(kind) = catalog.preferred(&kind) else { continue };
            let within = |otherwise| match kind.namespaced {
                true => manifest.namespace.as_deref().unwrap_or(otherwise),
                false => "",
            };
            let from_now_on = within(self.name.namespace.as_str());
            let so_far = if self.is_old { within("default") } else { from_now_on };
            let name = Named::new(kind.resource.clone(), so_far, &manifest.name);
            let origin = name.get(cluster).await?.as_ref().map_or(Origin::Absent, origin);
            let (would_move, stays) = (so_far != from_now_on, manifest.stays().is_some());
            self.payload.push(Part { name, would_move, stays, origin });
        }
        Ok(())
    }

    pub(super) fn runs(&self) -> bool {
        self.running().next().is_some()
    }

    /// Where a daemon needs rights for it.
    pub(super) fn namespaces(&self) -> BTreeSet<&str> {
        let objects = self.payload.iter().map(|part| &part.name).chain([&self.name]);
        objects.map(|object| object.namespace.as_str()).filter(|namespace| !namespace.is_empty()).collect()
    }

    /// What of its payload is here and may be in one cluster only.
    pub(super) fn running(&self) -> impl Iterator<Item = &Part> {
        self.payload.iter().filter(|part| part.origin != Origin::Absent && !part.stays)
    }
}

fn origin(object: &DynamicObject) -> Origin {
    if object.owner_references().is_empty() && object.managed_fields().iter().any(predecessor::wrote) {
        Origin::Predecessor
    } else if object.labels().contains_key(MULTICLUSTER_LABEL) {
        Origin::Flagship
    } else {
        Origin::Stranger
    }
}
