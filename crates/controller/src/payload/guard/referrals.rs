//! The pod IPs of the daemon's replicas, with which guards can bypass the Service (E148).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use flagship_guard::Referral;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::ListParams;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::api::request::{Caller, Verb};
use crate::daemon::tasks::AbortOnDrop;

/// A poll, because watches back off after an API outage, which is when the Service is out of date too.
const INTERVAL: Duration = Duration::from_secs(1);
/// An older list could replace a better one from another replica.
const MAX_AGE: Duration = Duration::from_secs(3);

/// The Service that guards ask first.
pub(crate) struct GuardService {
    pub ip: IpAddr,
    pub selector: String,
}

/// Lists the Service's pods, but only while guards ask.
pub(crate) struct Referrals {
    listed: watch::Receiver<(Referral, Instant)>,
    asked: Arc<Notify>,
    _task: AbortOnDrop,
}

impl Referrals {
    pub(crate) fn start(pods: Api<Pod>, caller: Caller, service: &GuardService) -> Self {
        let (sender, listed) = watch::channel((Referral::default(), Instant::now()));
        let (params, is_ipv4) = (ListParams::default().labels(&service.selector), service.ip.is_ipv4());
        let asked = Arc::new(Notify::new());
        let wanted = Arc::clone(&asked);
        let task = tokio::spawn(async move {
            loop {
                wanted.notified().await;
                match caller.call_within(MAX_AGE, Verb::Get, pods.list(&params)).await {
                    Ok(list) => drop(sender.send_replace((referral(list.items, is_ipv4), Instant::now()))),
                    Err(error) => debug!(%error, "cannot list the daemon's pods"),
                }
                sleep(INTERVAL).await;
            }
        });
        Self { listed, asked, _task: AbortOnDrop(task) }
    }

    /// The datagram for the sender of `request`, if the replicas are known.
    pub(crate) fn reply_to(&self, request: &[u8]) -> Option<Vec<u8>> {
        self.asked.notify_one();
        let (referral, listed) = &*self.listed.borrow();
        (!referral.replicas.is_empty() && listed.elapsed() < MAX_AGE).then(|| referral.encode(request))
    }
}

/// Terminating pods come last, because those of lost nodes can outnumber what a referral holds.
fn referral(mut pods: Vec<Pod>, is_ipv4: bool) -> Referral {
    pods.sort_by_key(|pod| pod.metadata.deletion_timestamp.is_some());
    let replicas = pods
        .into_iter()
        .filter_map(|pod| pod.status)
        .filter(|status| !matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")))
        .flat_map(|status| status.pod_ips.unwrap_or_default())
        .filter_map(|address| address.ip.parse::<IpAddr>().ok())
        .filter(|ip| ip.is_ipv4() == is_ipv4);
    Referral { replicas: replicas.collect() }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    #[test]
    fn running_pods_of_the_services_ip_family_come_first() {
        let pods = json!([
            {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "status": {"podIPs": [{"ip": "10.0.0.1"}]}},
            {"metadata": {}, "status": {"phase": "Failed", "podIPs": [{"ip": "10.0.0.2"}]}},
            {"metadata": {}, "status": {"phase": "Pending"}},
            {"metadata": {}, "status": {"phase": "Running", "podIPs": [{"ip": "fd00::3"}, {"ip": "10.0.0.3"}]}},
        ]);
        assert_eq!(
            json!(super::referral(from_value(pods).unwrap(), true).replicas),
            json!(["10.0.0.3", "10.0.0.1"])
        );
    }
}
