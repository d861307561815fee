//! Proves that each daemon can dial each other one and the witness, from its own pod and with its own certificate.
//!
//! For each target there is a temporary fleet in which all members know the target's address only, and the target knows
//! nobody's. So a member that sees the target has dialled it. No member is a candidate, so no payload is applied.

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{ConditionType, DEFAULT_PORT, conditions};
use flagship_types::{MemberName, PeerAddress};
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::site::Site;
use crate::cluster::Cluster;
use crate::exit::{Exit, Stop};
use crate::install::objects::{Named, kind, multiclusters};
use crate::install::render::payload_binding;
use crate::writer::{WriterArgs, list, read, say};

const NAMESPACE: &str = "flagship-link-test";

type Target = (MemberName, PeerAddress);

pub(super) async fn run(writer: &WriterArgs, daemons: &[&Site], targets: &[Target]) -> Result<(), Stop> {
    // A witness remembers the addresses of an earlier run's fleet, and would dial them itself.
    let run = format!("{:x}", jiff::Timestamp::now().as_millisecond());
    try_join_all(daemons.iter().map(|site| prepare(writer, &site.cluster))).await?;
    let proven = async {
        for (at, target) in targets.iter().enumerate() {
            let name = format!("link-{run}-{at}");
            let create = async |site: &&Site| writer.apply(&site.cluster, &member(&name, site, target)).await;
            try_join_all(daemons.iter().map(create)).await?;
        }
        let mut linked = Vec::new();
        let poll = async || Ok(unproven(daemons, targets, &run, &mut linked).await?.map_or(Ok(()), Err));
        writer.poll("link test", "all links", poll).await
    };
    let proven = proven.await;
    let cleaned = try_join_all(daemons.iter().map(|site| clean_up(writer, &site.cluster))).await;
    proven.and(cleaned.map(drop))
}

fn member(name: &str, site: &Site, (target, address): &Target) -> Value {
    // An empty list would stand for all peers.
    let seed = if site.name == *target { format!("127.0.0.1:{DEFAULT_PORT}") } else { address.to_string() };
    let payload = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}).to_string();
    json!({
        "apiVersion": multiclusters().api_version, "kind": "MultiCluster",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {"callsign": format!("./{name}"), "candidate": false, "fleet": [seed], "payload": payload},
    })
}

/// Prints the links that are new, and returns why the others are missing.
async fn unproven(
    daemons: &[&Site],
    targets: &[Target],
    run: &str,
    linked: &mut Vec<String>,
) -> Result<Option<String>, Stop> {
    let mut missing = Vec::new();
    for site in daemons {
        let objects = list(&site.cluster, &multiclusters(), NAMESPACE, "").await?;
        for (at, (target, address)) in targets.iter().enumerate().filter(|(_, (name, _))| *name != site.name)
        {
            let link = format!("{} reaches {target} at {address}", site.name);
            let object =
                objects.iter().find(|object| object["metadata"]["name"] == format!("link-{run}-{at}"));
            let object =
                object.and_then(|object| serde_json::from_value::<MultiCluster>(object.clone()).ok());
            let status = object.and_then(|object| object.status).unwrap_or_default();
            if linked.contains(&link) {
                continue;
            }
            if status.members.iter().any(|member| member.name == target.as_str() && member.state == "Alive") {
                say(&format!("link test: {link}, with mutual TLS"))?;
                linked.push(link);
                continue;
            }
            let mut causes = [ConditionType::Stalled, ConditionType::Joined].into_iter();
            let cause = causes.find_map(|which| conditions::get(&status.conditions, which));
            let cause = cause.map_or("its daemon has not started the test", |condition| &condition.message);
            missing.push(format!("{} cannot reach {target} at {address} ({cause})", site.name));
        }
    }
    Ok((!missing.is_empty()).then(|| missing.join("; ")))
}

fn namespace() -> Named {
    Named::new(kind("v1", "Namespace"), "", NAMESPACE)
}

async fn prepare(writer: &WriterArgs, cluster: &Cluster) -> Result<(), Stop> {
    remove_members(writer, cluster).await?;
    let is_free = async || {
        let namespace = read(cluster, &namespace()).await?.unwrap_or_default();
        let is_terminating = namespace["metadata"]["deletionTimestamp"].is_string();
        Ok(if is_terminating { Err("it is terminating".into()) } else { Ok(()) })
    };
    writer
        .poll(&cluster.context, &format!("the previous run's namespace {NAMESPACE} to be deleted"), is_free)
        .await?;
    writer
        .apply(cluster, &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}))
        .await?;
    writer.apply(cluster, &payload_binding(NAMESPACE)?).await
}

async fn clean_up(writer: &WriterArgs, cluster: &Cluster) -> Result<(), Stop> {
    remove_members(writer, cluster).await?;
    writer.delete(cluster, &namespace()).await
}

async fn remove_members(writer: &WriterArgs, cluster: &Cluster) -> Result<(), Stop> {
    let members = async || list(cluster, &multiclusters(), NAMESPACE, "").await;
    for member in members().await? {
        let name = Named::of_manifest(&member);
        if !name.name.starts_with("link-") {
            let message = format!(
                "{}: {name} is in the namespace that the link test creates and deletes: move it to another \
                 namespace, and run this command again",
                cluster.context
            );
            return Err(Stop::new(Exit::Failure, message));
        }
        writer.delete(cluster, &name).await?;
    }
    let are_gone =
        async || Ok(members().await?.is_empty().then_some(()).ok_or("the daemon is removing them".into()));
    writer.poll(&cluster.context, "the link test's temporary MultiClusters to be deleted", are_gone).await
}
