//! Changes that a user makes to a running database.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::commits::{self, Primary};
use super::failures::{self, Fault};
use super::fleet::Fleet;
use super::health::{eventually, settle};
use super::member::Member;
use super::{example, moves};

pub(super) async fn rebuild(fleet: &Fleet) -> Result<String> {
    let start = settle(fleet).await?;
    let uid = async || start.standby.cluster().await.map(|mut cluster| cluster["metadata"]["uid"].take());
    let before = uid().await?;
    let rebuild =
        async |member: &Member| fleet.flagship(&["database", "rebuild", member.site.name, "--yes"]).await;
    for member in &fleet.members {
        ensure!(rebuild(member).await.is_err(), "a copy that is in sync was rebuilt");
    }
    fleet.edit(&json!({"database": {"durability": "Asynchronous"}})).await?;
    settle(fleet).await?;
    rebuild(start.standby).await?;
    fleet.restore().await?;
    eventually(async || {
        ensure!(uid().await? != before, "the Cluster was not replaced");
        Ok(())
    })
    .await?;
    let audit = commits::verify(fleet, start, Primary::Stayed).await?;
    Ok(format!("{audit}. Switchover to the new copy: {}", moves::switchover(fleet).await?))
}

pub(super) async fn guard(fleet: &Fleet) -> Result<String> {
    fleet.edit(&json!({"election": {"guard": true}})).await?;
    let planned = moves::switchover(fleet).await.context("switchover")?;
    let cut = failures::failover(fleet, Fault::Cut).await.context("cut")?;
    Ok(format!("switchover: {planned}. Cut: {cut}"))
}

pub(super) async fn adopt(fleet: &Fleet) -> Result<String> {
    let start = settle(fleet).await?;
    fleet.edit(&json!({"database": null})).await?;
    eventually(async || {
        for member in &fleet.members {
            let status = member.status().await?;
            let left = [&status["database"], &status["configuration"]["inSync"]];
            ensure!(left.iter().all(|one| one.is_null()), "{} still has {}", member.site.name, json!(left));
        }
        Ok(())
    })
    .await?;
    commits::await_next(start.primary).await?;
    fleet.restore().await?;
    Ok(commits::verify(fleet, start, Primary::Stayed).await?.to_string())
}

pub(super) async fn removal(fleet: &Fleet) -> Result<String> {
    let start = settle(fleet).await?;
    let delete =
        async |member: &Member| member.site.kubectl(&["delete", "multicluster", member.site.name]).await;
    tokio::try_join!(delete(start.primary), delete(start.standby))?;
    let setting = start.primary.cluster().await?["spec"]["postgresql"]["synchronous"].take();
    ensure!(setting.is_null(), "commits still wait for the other copy: {setting}");
    commits::await_next(start.primary).await?;
    for Member { site, .. } in &fleet.members {
        site.put(example::member_kind(), &example::manifest(site, "MultiCluster")?).await?;
    }
    fleet.restore().await?;
    Ok(commits::verify(fleet, start, Primary::Stayed).await?.to_string())
}
