//! Reads the namespace in which the application runs.

use std::collections::BTreeMap;

use flagship_payload::{Catalog, GroupKind, ObjectId, dependencies};
use futures::future::try_join_all;
use serde_json::Value;

use super::roots::Roots;
use crate::application::objects::{id_of, locate};
use crate::cluster::Cluster;
use crate::exit::Stop;
use crate::writer::{list, read};

/// The kinds that run pods, that refer to workloads, or that give them permissions.
const LISTED: [(&str, &[&str]); 10] = [
    ("", &["Pod", "ReplicationController", "Service", "ServiceAccount"]),
    ("apps", &["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"]),
    ("autoscaling", &["HorizontalPodAutoscaler"]),
    ("batch", &["CronJob", "Job"]),
    ("gateway.networking.k8s.io", &["GRPCRoute", "HTTPRoute", "TCPRoute", "TLSRoute"]),
    ("keda.sh", &["ScaledObject"]),
    ("networking.k8s.io", &["Ingress", "NetworkPolicy"]),
    ("policy", &["PodDisruptionBudget"]),
    ("rbac.authorization.k8s.io", &["Role", "RoleBinding"]),
    ("route.openshift.io", &["Route"]),
];
/// Read only by label or by name: a namespace may hold megabytes of them.
const DATA: (&str, &[&str]) = ("", &["ConfigMap", "PersistentVolumeClaim", "Secret"]);

pub(super) type Objects = BTreeMap<ObjectId, Value>;

pub(super) struct Namespace<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) catalog: &'a Catalog,
    pub(super) name: &'a str,
}

impl Namespace<'_> {
    /// The objects of the listed kinds, and the roots that exist.
    pub(super) async fn objects(&self, roots: &Roots) -> Result<Objects, Stop> {
        let mut objects = self.list(&LISTED, "").await?;
        self.add(&mut objects, roots.objects.iter().map(|(id, _)| id.clone())).await?;
        Ok(objects)
    }

    pub(super) async fn labelled(&self, selector: &str) -> Result<Objects, Stop> {
        self.list(&[LISTED.as_slice(), &[DATA]].concat(), selector).await
    }

    /// Adds what these objects depend on, directly or through their ServiceAccount.
    pub(super) async fn add_dependencies(&self, objects: &mut Objects, of: &Objects) -> Result<(), Stop> {
        let direct: Vec<ObjectId> =
            of.iter().flat_map(|(id, body)| dependencies(id, body).into_keys()).collect();
        let accounts = direct.iter().filter_map(|id| objects.get_key_value(id));
        let indirect: Vec<ObjectId> =
            accounts.flat_map(|(id, body)| dependencies(id, body).into_keys()).collect();
        self.add(objects, direct.into_iter().chain(indirect)).await
    }

    pub(super) async fn get(&self, id: &ObjectId) -> Result<Option<Value>, Stop> {
        let Some(name) = locate(self.catalog, id) else { return Ok(None) };
        read(self.cluster, &name).await
    }

    async fn add(&self, objects: &mut Objects, ids: impl Iterator<Item = ObjectId>) -> Result<(), Stop> {
        for id in ids {
            if !objects.contains_key(&id)
                && let Some(object) = self.get(&id).await?
            {
                objects.insert(id, object);
            }
        }
        Ok(())
    }

    async fn list(&self, kinds: &[(&str, &[&str])], selector: &str) -> Result<Objects, Stop> {
        let kinds = kinds.iter().flat_map(|(group, kinds)| {
            kinds.iter().map(|kind| GroupKind { group: (*group).into(), kind: (*kind).into() })
        });
        let served = kinds.filter_map(|kind| self.catalog.preferred(&kind));
        let lists =
            try_join_all(served.map(|kind| list(self.cluster, &kind.resource, self.name, selector))).await?;
        let objects =
            lists.into_iter().flatten().filter(|object| !flagship_payload::GuardTrial::is_pod(object));
        Ok(objects.map(|object| (id_of(&object, self.name), object)).collect())
    }
}
