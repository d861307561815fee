//! One daemon issues permits to 1,000 pods. Prints the CPU time that this takes; the test plays the guards.

use std::time::{Duration, Instant};

use anyhow::ensure;
use flagship_e2e::{World, cpu_seconds, e2e};
use flagship_guard::{MAX_PACKET, Referral, Request};
use flagship_k8s_api::{GUARD_LABEL, GUARD_NAME, GUARD_PORT};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::{from_value, json};
use tokio::net::UdpSocket;
use tokio::time::{interval, timeout};

const PODS: u32 = 1000;
/// With default timings, a guard requests a permit once a second.
const ROUND: Duration = Duration::from_secs(1);
const ROUNDS: u32 = 20;

async fn is_answered(socket: &UdpSocket, uid: &str, referrals: &mut u32) -> bool {
    let request = Request { nonce: [0; 16], pod: uid.into(), probe: false }.encode();
    let (is_sent, mut reply) = (socket.send(&request).await.is_ok(), [0; MAX_PACKET]);
    while let Ok(Ok(length)) = timeout(ROUND * 2, socket.recv(&mut reply)).await {
        if Referral::decode(&reply[..length], &request).is_err() {
            return is_sent;
        }
        *referrals += 1;
    }
    false
}

#[test]
fn a_thousand_pods_get_permits() {
    e2e("a_thousand_pods_get_permits", World::two_in_quorum(), async |world| {
        let (_, leader) = world.settle_in_quorum().await?;
        let (client, params) = (leader.cluster.client().await?, PostParams::default());
        let (host, _) = leader.daemon.metrics_address(&leader.cluster);
        let replicas = Api::<Pod>::namespaced(client.clone(), leader.cluster.lease_namespace());
        let replica = json!({
            "metadata": {"name": "daemon", "labels": {"app": "daemon"}},
            "spec": {"schedulerName": "none", "containers": [{"name": "c", "image": "c", "securityContext": {
                "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
                "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"},
            }}]},
        });
        replicas.create(&params, &from_value(replica)?).await?;
        let status = Patch::Merge(json!({"status": {"podIP": host, "podIPs": [{"ip": host}]}}));
        replicas.patch_status("daemon", &PatchParams::default(), &status).await?;
        let service = json!({"metadata": {"name": GUARD_NAME}, "spec": {"selector": {"app": "daemon"}, "ports": [{"protocol": "UDP", "port": GUARD_PORT}]}});
        Api::<Service>::namespaced(client.clone(), leader.cluster.lease_namespace())
            .create(&params, &from_value(service)?)
            .await?;
        // Beside an unguarded workload the daemon would keep counting pods, as during a rollout.
        let payload = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}";
        leader.patch(&json!({"spec": {"payload": payload, "election": {"guard": true}}})).await?;
        let pod: Pod = from_value(json!({
            "metadata": {"generateName": "guarded-", "labels": {GUARD_LABEL: "default.sheffield"}},
            "spec": {"schedulerName": "none", "containers": [{"name": "c", "image": "c", "command": ["/.flagship-guard/flagship-guard"]}]},
        }))?;
        let (pods, mut uids) = (Api::namespaced(client, "default"), Vec::new());
        for _ in 0..PODS {
            uids.extend(pods.create(&params, &pod).await?.metadata.uid);
        }

        let mut referrals = 0;
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        socket.connect((host, GUARD_PORT)).await?;
        world.condition("sheffield", "Guarded", "False", &format!("{PODS} of {PODS}")).await?;
        ensure!(!is_answered(&socket, "no-such-pod", &mut referrals).await);
        let pid = leader.daemon.pid(&leader.cluster).await?;
        for asks in [false, true] {
            let (before, began, mut turns) = (cpu_seconds(pid)?, Instant::now(), interval(ROUND / PODS));
            for uid in (0..ROUNDS).flat_map(|_| &uids) {
                turns.tick().await;
                ensure!(!asks || is_answered(&socket, uid, &mut referrals).await, "pod {uid} got no permit");
            }
            let (used, took) = (cpu_seconds(pid)? - before, began.elapsed().as_secs_f64());
            let permits = if asks { PODS * ROUNDS } else { 0 };
            eprintln!(
                "{permits} permits in {took:.1} s: the daemon used {:.1} % of a core",
                100.0 * used / took
            );
        }
        ensure!(referrals > PODS * ROUNDS / 2, "only {referrals} permits came with a referral");
        Ok(())
    });
}
