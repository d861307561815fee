//! How many pods the quotas of a namespace leave beside those of the payload.

use k8s_openapi::api::core::v1::ResourceQuota;
use kube::api::ListParams;

use crate::client::cluster::Cluster;
use crate::model::error::ApiError;
use crate::model::observer::Verb;
use crate::model::pod_template::pods_of;
use crate::plan::Plan;

impl Cluster {
    /// `None`: no quota counts pods, as far as this identity may see.
    pub(crate) async fn spare_pods(&self, plan: &Plan, nodes: u64) -> Result<Option<u64>, ApiError> {
        let quotas = self.typed::<ResourceQuota>(&plan.owner().namespace);
        let every = ListParams::default();
        match self.ask(Verb::List, "resource quotas", || quotas.list(&every)).await {
            Ok(quotas) => Ok(spare(&quotas.items, wanted(plan, nodes))),
            Err(error) if error.code() == 403 => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// The pods that the payload needs in its own namespace.
fn wanted(plan: &Plan, nodes: u64) -> u64 {
    let near = plan.objects().iter().filter(|object| object.id.namespace == plan.owner().namespace);
    near.map(|object| pods_of(&object.id, &object.manifest(), nodes)).fold(0, u64::saturating_add)
}

fn spare(quotas: &[ResourceQuota], wanted: u64) -> Option<u64> {
    let statuses = quotas.iter().filter_map(|quota| quota.status.as_ref());
    let rooms = statuses.flat_map(|status| {
        ["pods", "count/pods"].into_iter().filter_map(|resource| {
            let hard = &status.hard.as_ref()?.get(resource)?.0;
            let used = status.used.as_ref().and_then(|used| used.get(resource));
            // Pods are counted in whole numbers; 10k of them leave room whatever is reckoned here.
            let number = |text: &str| text.parse::<u64>().ok();
            let used = used.and_then(|used| number(&used.0)).unwrap_or_default();
            Some(number(hard)?.saturating_sub(used).saturating_sub(wanted))
        })
    });
    rooms.min()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_tightest_quota_counts_and_the_payload_comes_first() {
        let quota = |resource: &str, hard: &str, used: &str| {
            let value = json!({"status": {"hard": {resource: hard}, "used": {resource: used}}});
            serde_json::from_value::<ResourceQuota>(value).unwrap()
        };
        assert_eq!(spare(&[], 3), None);
        assert_eq!(spare(&[quota("limits.cpu", "4", "1")], 3), None);
        assert_eq!(spare(&[quota("pods", "10", "2")], 3), Some(5));
        assert_eq!(spare(&[quota("pods", "10", "2"), quota("count/pods", "4", "1")], 3), Some(0));
    }
}
