//! One of the clusters of an application.

use std::sync::Arc;

use flagship_payload::{Catalog, Owner, Reach};
use flagship_types::Term;

use super::namespace::Namespace;
use crate::application::member::{Member, State};
use crate::application::release::Release;
use crate::cluster::Cluster;
use crate::connect::settings::{cluster_name, witness_address};
use crate::exit::Stop;
use crate::install::deployment;
use crate::install::objects::{Named, kind};
use crate::payload::diff::{refused, unplanned};
use crate::writer::{WriterArgs, read};

pub(super) struct Site {
    pub(super) member: Member,
    pub(super) catalog: Arc<Catalog>,
    /// Its MultiCluster, if an earlier run has created it.
    pub(super) state: Option<State>,
    /// Whether `connect` has given its daemon a witness.
    pub(super) has_witness: bool,
}

impl Site {
    pub(super) async fn read(
        cluster: Cluster,
        catalog: Arc<Catalog>,
        owner: &Owner,
        writer: &WriterArgs,
    ) -> Result<Self, Stop> {
        let context = cluster.context.clone();
        let daemon = read(&cluster, &deployment()).await?.unwrap_or_default();
        let name = cluster_name(&daemon).ok_or_else(|| {
            Stop::failure(format!(
                "{context} has no Flagship daemon with a cluster identity: run flagship connect first"
            ))
        })?;
        let member = Member { cluster, name: name.to_string(), owner: owner.clone() };
        let state = member.read().await?;
        if let Some(state) = &state {
            let object = member.named();
            if state.is_terminating() {
                return Err(Stop::failure(format!(
                    "{context}: {object} is being deleted: let flagship unprotect finish first"
                )));
            }
            if state.object.spec.callsign != Some(format!("./{}", owner.name)) {
                return Err(Stop::failure(format!(
                    "{context}: {object} exists for another fleet: choose another name with --name"
                )));
            }
            member.refuse_if_managed(state, writer)?;
        }
        Ok(Self { member, catalog, state, has_witness: witness_address(&daemon).is_some() })
    }

    pub(super) fn namespace(&self) -> Namespace<'_> {
        Namespace {
            cluster: &self.member.cluster,
            catalog: &self.catalog,
            name: &self.member.owner.namespace,
        }
    }

    pub(super) async fn has_namespace(&self) -> Result<bool, Stop> {
        let name = Named::new(kind("v1", "Namespace"), "", &self.member.owner.namespace);
        Ok(read(&self.member.cluster, &name).await?.is_some())
    }

    /// The daemon's own dry run of the payload. Without the namespace, only the kinds can be checked.
    pub(super) async fn try_payload(&self, release: &Release, adopts: bool) -> Result<(), Stop> {
        let (context, engine) = (self.member.context(), self.member.cluster.engine());
        let in_context = |stop: Stop| {
            Stop::new(stop.exit, format!("{context} cannot run the application:\n{}", stop.message))
        };
        let plan = engine.plan(&release.texts()?, &self.member.owner, Reach::default()).await;
        let plan = plan.map_err(|error| in_context(unplanned(context, error)))?;
        if self.has_namespace().await? {
            engine
                .check(&plan, Term::NONE, adopts)
                .await
                .map_err(|failures| in_context(refused(context, failures)))?;
        }
        Ok(())
    }
}
