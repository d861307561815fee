//! The process Lease: one Lease whose renewals stand for all members that this replica acts for (E134).
//!
//! It has a new name each time it is created. So a process Lease that was revoked or deleted has ended for good, and
//! whoever has seen that may take the members that name it.

use std::convert::Infallible;
use std::time::Duration;

use flagship_k8s_api::{LOCAL_LEASE, LOCAL_LEASE_POLL, NODE_ANNOTATION, short_hash};
use flagship_node::boot_now;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{DeleteParams, PostParams, Preconditions};
use kube::{Api, ResourceExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info, warn};

use crate::api::request::{CallError, Caller, Verb};
use crate::daemon::relist::Relist;
use crate::replica::directory::{ALIVE, Directory};
use crate::replica::record::{Claims, annotate, holder, revision};

/// A Lease request that takes longer is given up and repeated.
pub(super) const TIMEOUT: Duration = Duration::from_millis(1500);
/// How often a replica that acts for no member renews: its Lease then only shows that it waits.
const IDLE_RENEWAL: Duration = Duration::from_secs(2);
/// Changes of the claims within this time go into one write.
const GATHER: Duration = Duration::from_millis(50);

/// Requests for process Leases.
#[derive(Clone)]
pub(super) struct ProcessLeases {
    pub api: Api<Lease>,
    pub caller: Caller,
    pub relist: Relist,
}

impl ProcessLeases {
    async fn read(&self, name: &str) -> Result<Option<Lease>, CallError> {
        let lease = self.caller.call_within(TIMEOUT, Verb::Get, self.api.get_opt(name)).await?;
        self.relist.api_answered();
        Ok(lease)
    }

    async fn write(&self, lease: &Lease) -> Result<Lease, CallError> {
        let (name, params) = (lease.name_any(), PostParams::default());
        let written = match lease.metadata.resource_version {
            Some(_) => {
                self.caller.call_within(TIMEOUT, Verb::Update, self.api.replace(&name, &params, lease)).await
            }
            None => self.caller.call_within(TIMEOUT, Verb::Create, self.api.create(&params, lease)).await,
        }?;
        self.relist.api_answered();
        Ok(written)
    }

    /// Best effort: what is left is deleted later by another replica.
    pub(super) async fn delete(&self, name: &str, revision: Option<u64>) {
        let unchanged = Preconditions { uid: None, resource_version: revision.map(|at| at.to_string()) };
        let params = DeleteParams::background().preconditions(unchanged);
        if let Err(error) =
            self.caller.call_within(TIMEOUT, Verb::Delete, self.api.delete(name, &params)).await
        {
            debug!(lease = name, %error, "cannot delete a replica's Lease");
        }
    }

    /// Returns once another replica's process Lease has ended. Revokes it if it is not renewed in time.
    pub(super) async fn ended(self, name: String) {
        let (mut version, mut unchanged_since) = (None, Instant::now());
        loop {
            match self.read(&name).await {
                Ok(Some(mut lease)) if !holder(&lease).is_empty() => {
                    if version != lease.resource_version() {
                        (version, unchanged_since) = (lease.resource_version(), Instant::now());
                    } else if unchanged_since.elapsed() >= LOCAL_LEASE {
                        lease.spec.get_or_insert_default().holder_identity = Some(String::new());
                        match self.write(&lease).await {
                            Ok(_) => {
                                return info!(
                                    lease = name,
                                    "revoked the Lease of an unresponsive daemon replica"
                                );
                            }
                            // Writes hang, so the holder could not renew either: it goes first when they work again.
                            Err(CallError::Timeout(_)) => unchanged_since = Instant::now(),
                            Err(error) => debug!(lease = name, %error, "cannot revoke the Lease"),
                        }
                    }
                }
                Ok(_) => return,
                Err(error) => {
                    warn!(lease = name, %error, "cannot read the Lease; retrying");
                    unchanged_since = Instant::now();
                }
            }
            let left = LOCAL_LEASE.checked_sub(unchanged_since.elapsed()).filter(|left| !left.is_zero());
            sleep(left.unwrap_or(LOCAL_LEASE_POLL).min(LOCAL_LEASE_POLL)).await;
        }
    }
}

/// Keeps this process's own.
pub(super) struct Keeper<'a> {
    pub leases: &'a ProcessLeases,
    pub holder: &'a str,
    pub node: Option<&'a str>,
    pub claims: watch::Receiver<Claims>,
    pub directory: &'a watch::Sender<Directory>,
}

impl Keeper<'_> {
    pub(super) async fn run(mut self) -> Infallible {
        let confirm = confirm_while_late(self.leases, self.directory, self.claims.clone());
        tokio::select! {
            biased;
            never = self.renew_forever() => never,
            never = confirm => never,
        }
    }

    async fn renew_forever(&mut self) -> Infallible {
        let mut held = None;
        loop {
            let began = Instant::now();
            held = self.renew(held).await;
            let interval = if self.claims.borrow().acts { LOCAL_LEASE_POLL } else { IDLE_RENEWAL };
            tokio::select! {
                () = sleep_until(began + interval) => {}
                Ok(()) = self.claims.changed() => sleep(GATHER).await,
            }
        }
    }

    /// Renews the Lease, or creates the next one if it has ended. Returns it as last seen.
    async fn renew(&mut self, held: Option<Lease>) -> Option<Lease> {
        if let Some(lease) = held {
            match self.write(lease.clone()).await {
                Ok(lease) => return Some(lease),
                Err(error) if error.is_conflict() || error.is_not_found() => {}
                Err(_) => return Some(lease),
            }
            match self.leases.read(&lease.name_any()).await {
                Err(_) => return Some(lease),
                // The answer to an earlier renewal was lost.
                Ok(Some(live)) if holder(&live) == self.holder && revision(&live) >= revision(&lease) => {
                    return Some(self.write(live.clone()).await.unwrap_or(live));
                }
                Ok(_) => {
                    warn!(
                        lease = lease.name_any(),
                        "this replica's Lease was revoked or deleted; creating a new one"
                    );
                }
            }
        }
        let mut lease = Lease::default();
        let now = Timestamp::now();
        lease.metadata.name = Some(format!("replica.{}.{}", now.as_microsecond(), short_hash(self.holder)));
        lease.spec = Some(LeaseSpec { acquire_time: Some(MicroTime(now)), ..LeaseSpec::default() });
        let created = self.write(lease).await;
        if let Err(error) = &created {
            warn!(%error, "cannot create this replica's shared Lease; falling back to renewing one Lease per member");
            self.directory.send_modify(|directory| (directory.own, directory.has_failed) = (None, true));
        }
        created.ok()
    }

    async fn write(&mut self, mut lease: Lease) -> Result<Lease, CallError> {
        let claims = self.claims.borrow_and_update().clone();
        let duration = if claims.acts { LOCAL_LEASE } else { ALIVE };
        claims.write_to(&mut lease);
        annotate(&mut lease, NODE_ANNOTATION, self.node.map(str::to_owned));
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = Some(self.holder.to_owned());
        spec.lease_duration_seconds = i32::try_from(duration.as_secs()).ok();
        spec.renew_time = Some(MicroTime(Timestamp::now()));
        let (known, sent) = (self.directory.borrow().revision, boot_now());
        let lease = self.leases.write(&lease).await?;
        let was_restored = revision(&lease).is_some_and(|revision| revision < known);
        self.directory.send_modify(|directory| {
            if was_restored {
                directory.forget();
            }
            directory.renewed(&lease, sent);
        });
        if was_restored {
            warn!("the resourceVersion went backwards, probably after an etcd restore; relisting");
            self.leases.relist.request();
        }
        Ok(lease)
    }
}

/// While renewals are late, reads whether the Lease is still unrevoked (E77).
async fn confirm_while_late(
    leases: &ProcessLeases,
    directory: &watch::Sender<Directory>,
    claims: watch::Receiver<Claims>,
) -> Infallible {
    loop {
        sleep(LOCAL_LEASE_POLL).await;
        let (sent, own) = (boot_now(), directory.borrow().own.clone());
        let Some(own) = own.filter(|own| sent.since(own.renewed) >= LOCAL_LEASE / 2) else { continue };
        if !claims.borrow().acts {
            continue;
        }
        let Ok(live) = leases.read(&own.name).await else { continue };
        let is_held = live.is_some_and(|live| !holder(&live).is_empty());
        directory.send_modify(|directory| {
            if let Some(now) = directory.own.as_mut().filter(|now| now.name == own.name) {
                now.confirmed = is_held.then_some(sent);
            }
        });
    }
}
