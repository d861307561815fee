//! The daemon's settings, read from its Deployment.

use flagship_k8s_api::Lockdown;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Container, PodSpec};
use kube::Api;
use kube::api::ListParams;

use crate::args::CheckArgs;
use crate::cluster::Cluster;
use crate::lockdown::{ACCOUNT, ACCOUNT_VARIABLE, account};

/// The pod template that runs as this ServiceAccount, `NAMESPACE:NAME`. `None` if there is none, or it cannot be read.
pub(super) async fn pod(cluster: &Cluster, account: &str) -> Option<PodSpec> {
    let (namespace, account) = account.split_once(':')?;
    let api: Api<Deployment> = Api::namespaced(cluster.client.clone(), namespace);
    let deployments = cluster.call(api.list(&ListParams::default())).await.ok()?;
    let mut pods = deployments.into_iter().filter_map(|deployment| deployment.spec.template.spec);
    pods.find(|pod| pod.service_account_name.as_deref() == Some(account))
}

/// The limits that decide who applies payloads in this cluster.
pub(super) async fn lockdown(cluster: &Cluster, args: &CheckArgs) -> Lockdown {
    let mut lockdown = Lockdown::default();
    lockdown.default_service_account = match &args.default_service_account {
        Some(given) => Some(given.clone()),
        None => {
            let pod = pod(cluster, &args.service_account).await;
            pod.and_then(|pod| pod.containers.iter().find_map(default_account))
        }
    };
    lockdown
}

/// As in the daemon, the flag wins over the environment.
fn default_account(container: &Container) -> Option<String> {
    let mut words = container.command.iter().chain(&container.args).flatten();
    let flag = words.find_map(|word| word.strip_prefix("--")?.strip_prefix(ACCOUNT));
    let name = match flag {
        Some("") => words.next()?.as_str(),
        Some(value) => value.strip_prefix('=')?,
        None => container.env.iter().flatten().rfind(|one| one.name == ACCOUNT_VARIABLE)?.value.as_deref()?,
    };
    account(name).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_default_account_is_read_from_the_flag_or_the_environment() {
        let env = json!([{"name": ACCOUNT_VARIABLE, "value": "env"}]);
        for (container, expected) in [
            (json!({"args": ["run", "--default-service-account=a"], "env": env}), Some("a")),
            (json!({"command": ["flagship", "run", "--default-service-account"], "args": ["b"]}), Some("b")),
            (json!({"args": ["run"], "env": env}), Some("env")),
            (json!({"args": ["run", "--default-service-account=$(NAME)"]}), None),
            (json!({"args": ["run"]}), None),
        ] {
            let found = default_account(&serde_json::from_value(container.clone()).unwrap());
            assert_eq!(found.as_deref(), expected, "{container}");
        }
    }
}
