//! Answers the guards of all members on one socket (E140, E141). It needs neither the API server nor the replica lease.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use aws_lc_rs::signature::Ed25519KeyPair;
use flagship_guard::{Answer, MAX_PACKET, Request};
use flagship_node::{NodeHandle, PodLease, boot_now};
use flagship_payload::GuardConfig;
use tokio::sync::OnceCell;
use tokio::time::Instant;
use tracing::debug;

use crate::daemon::guard_ledger::Ledger;
use crate::daemon::planted::{self, PlantedBug};
use crate::daemon::ports::GuardSocket;
use crate::daemon::tasks::AbortOnDrop;

/// Keeps a socket that fails for good from taking a whole core.
const AFTER_ERROR: Duration = Duration::from_millis(10);

type Accounts = Arc<Mutex<Vec<Weak<Account>>>>;

/// The daemon's side of the guard. It starts when the first member needs it.
#[derive(Default)]
pub(crate) struct Issuer {
    accounts: Accounts,
    pub listening: OnceCell<AbortOnDrop>,
    /// Read when this replica first acts for a guarded member: a key that a standby read earlier might have been replaced.
    pub key: Arc<OnceLock<Key>>,
    /// In a standby replica, one member at a time tries to start listening.
    pub standby_turn: tokio::sync::Mutex<()>,
    /// What new pods are given, and when that was read.
    pub config: tokio::sync::Mutex<Option<(GuardConfig, Instant)>>,
}

pub(crate) struct Key {
    pub seed: Vec<u8>,
    pub pair: Ed25519KeyPair,
}

/// One member's guarded pods. They get permits for as long as it exists.
pub(crate) struct Account {
    node: NodeHandle,
    ledger: Mutex<Ledger>,
}

impl Account {
    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lease(&self) -> Option<PodLease> {
        let invented = || PodLease {
            until: boot_now() + Duration::from_secs(17),
            notice: Duration::ZERO,
            is_exclusive: false,
        };
        self.node.pod_lease().or_else(|| planted::has(PlantedBug::PermitsWithoutLease).then(invented))
    }
}

impl Issuer {
    pub(crate) fn open(&self, node: NodeHandle, ledger: Ledger) -> Arc<Account> {
        let account = Arc::new(Account { node, ledger: Mutex::new(ledger) });
        let mut accounts = self.accounts.lock().unwrap_or_else(PoisonError::into_inner);
        accounts.retain(|account| account.strong_count() > 0);
        accounts.push(Arc::downgrade(&account));
        account
    }

    pub(crate) fn serve(
        &self,
        socket: Box<dyn GuardSocket>,
        referral: impl Fn(&[u8]) -> Option<Vec<u8>> + Send + 'static,
    ) -> AbortOnDrop {
        let (accounts, key) = (Arc::clone(&self.accounts), Arc::clone(&self.key));
        AbortOnDrop(tokio::spawn(async move {
            let mut buffer = [0; MAX_PACKET];
            loop {
                let (length, sender) = match socket.receive(&mut buffer).await {
                    Ok(received) => received,
                    Err(error) => {
                        debug!(%error, "cannot receive a guard's request");
                        tokio::time::sleep(AFTER_ERROR).await;
                        continue;
                    }
                };
                let request = buffer.get(..length).unwrap_or_default();
                let Ok(decoded) = Request::decode(request) else { continue };
                // First, because a guard forgets its request when the answer arrives.
                if !decoded.probe
                    && let Some(referral) = referral(request)
                {
                    socket.reply(&referral, sender);
                }
                if let Some(key) = key.get()
                    && let Some(answer) = answer(&accounts, &decoded)
                {
                    let sign = |message: &[u8]| key.pair.sign(message).as_ref().try_into().unwrap_or([0; 64]);
                    socket.reply(&answer.encode(request, sign), sender);
                }
            }
        }))
    }
}

fn answer(accounts: &Accounts, request: &Request) -> Option<Answer> {
    let accounts = accounts.lock().unwrap_or_else(PoisonError::into_inner);
    if request.probe {
        // A path to a standby replica does not prove that permits arrive.
        return accounts.iter().any(|account| account.strong_count() > 0).then(Answer::default);
    }
    let now = boot_now();
    accounts
        .iter()
        .filter_map(Weak::upgrade)
        .find_map(|account| account.ledger().request(&request.pod, now, || account.lease()))
}
