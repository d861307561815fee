//! One daemon issues permits to 1,000 pods. Prints the CPU time that this takes; the test plays the guards.

use std::time::{Duration, Instant};

use anyhow::ensure;
use flagship_e2e::{World, cpu_seconds, e2e};
use flagship_guard::{MAX_PACKET, Request};
use flagship_k8s_api::{GUARD_LABEL, GUARD_NAME, GUARD_PORT};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::api::{Api, PostParams};
use serde_json::{from_value, json};
use tokio::net::UdpSocket;
use tokio::time::{interval, timeout};

const PODS: u32 = 1000;
/// With default timings, a guard requests a permit once a second.
const ROUND: Duration = Duration::from_secs(1);
const ROUNDS: u32 = 20;

async fn is_answered(socket: &UdpSocket, uid: &str) -> bool {
    let request = Request { nonce: [0; 16], pod: uid.into(), probe: false }.encode();
    socket.send(&request).await.is_ok()
        && matches!(timeout(ROUND * 2, socket.recv(&mut [0; MAX_PACKET])).await, Ok(Ok(_)))
}

#[test]
fn a_thousand_pods_get_permits() {
    e2e("a_thousand_pods_get_permits", World::two_in_quorum(), async |world| {
        let (_, leader) = world.settle_in_quorum().await?;
        let (client, params) = (leader.cluster.client().await?, PostParams::default());
        let service = json!({"metadata": {"name": GUARD_NAME}, "spec": {"ports": [{"protocol": "UDP", "port": GUARD_PORT}]}});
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

        let (host, _) = leader.daemon.metrics_address(&leader.cluster);
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        socket.connect((host, GUARD_PORT)).await?;
        world.condition("sheffield", "Guarded", "False", &format!("{PODS} of {PODS}")).await?;
        ensure!(!is_answered(&socket, "no-such-pod").await);
        let pid = leader.daemon.pid(&leader.cluster).await?;
        for asks in [false, true] {
            let (before, began, mut turns) = (cpu_seconds(pid)?, Instant::now(), interval(ROUND / PODS));
            for uid in (0..ROUNDS).flat_map(|_| &uids) {
                turns.tick().await;
                ensure!(!asks || is_answered(&socket, uid).await, "pod {uid} got no permit");
            }
            let (used, took) = (cpu_seconds(pid)? - before, began.elapsed().as_secs_f64());
            let permits = if asks { PODS * ROUNDS } else { 0 };
            eprintln!(
                "{permits} permits in {took:.1} s: the daemon used {:.1} % of a core",
                100.0 * used / took
            );
        }
        Ok(())
    });
}
