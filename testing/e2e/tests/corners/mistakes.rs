//! Ten mistakes of a new user. For each, `describe`, `status` and `check` name the cause, `check` fails, and the way out
//! works as it is printed. With `--nocapture` all of that is shown. Needs `kubectl`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Result, ensure};
use clusters::watch::State;
use flagship_e2e::{World, e2e};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, IsCa, KeyPair, SanType};
use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::user::{SYSTEM, User};

const MINUTE: Duration = Duration::from_secs(60);

/// newyork leads; sheffield is applied wrongly, mended and deleted, again and again.
#[test]
fn ten_mistakes_of_a_new_user() {
    e2e("ten_mistakes_of_a_new_user", World::two(), async |world| {
        let user = &User::new(world).await?;
        user.installs("pki", "newyork").await?;
        the_wrong_cluster(user).await?;
        world.member("newyork").apply().await?;
        world.member("newyork").wait_leading(MINUTE).await?;
        let payload = world.facts("newyork")?;
        no_certificate(user).await?;
        two_authorities(user).await?;
        name_constraints(user).await?;
        a_mistyped_callsign(user).await?;
        a_forgotten_fleet(user).await?;
        a_wrong_port(user).await?;
        the_proxy_protocol(user).await?;
        no_secret_for_a_hook(user).await?;
        no_rights(user).await?;
        ensure!(world.facts("newyork")? == payload, "a mistake elsewhere touched the leader's payload");
        Ok(())
    });
}

async fn the_wrong_cluster(user: &User<'_>) -> Result<()> {
    eprintln!("==== 1. sheffield's manifest is applied in newyork");
    apply(user, "newyork", json!({})).await?;
    let printed = look(user, "newyork", "WrongCluster", "in the wrong cluster").await?;
    ensure!(!printed.contains("secret.yaml"), "newyork's certificate is to be replaced");
    user.pastes(&printed, "delete multicluster").await?;
    let watch = &user.world.member("newyork").watch;
    watch.wait("the object is gone", MINUTE, |state| state.members.is_empty()).await.map(drop)
}

async fn no_certificate(user: &User<'_>) -> Result<()> {
    eprintln!("==== 2. No certificate");
    user.mount("sheffield").await?;
    let printed = mistake(user, json!({}), "NoCertificate", "there is no certificate").await?;
    user.pastes(&printed, "pki add-member").await?;
    user.mount("sheffield").await?;
    is_mended(user).await
}

async fn two_authorities(user: &User<'_>) -> Result<()> {
    eprintln!("==== 3. Certificates from two runs of pki init");
    user.types("flagship pki init --fleet federation --member sheffield --out second").await?;
    user.installs("second", "sheffield").await?;
    let printed = mistake(user, json!({}), "ForeignAuthority", "a different CA").await?;
    user.world.condition("newyork", "Joined", "False", "ForeignAuthority").await?;
    user.world.condition("newyork", "Ready", "True", "Leading").await?;
    user.pastes(&printed, "pki add-member").await?;
    user.mount("sheffield").await?;
    is_mended(user).await
}

async fn name_constraints(user: &User<'_>) -> Result<()> {
    eprintln!("==== 4. The company's authority has name constraints");
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // nameConstraints = permitted;URI:flagship
    let permitted = b"\x30\x0e\xa0\x0c\x30\x0a\x86\x08flagship".to_vec();
    authority.custom_extensions = vec![CustomExtension::from_oid_content(&[2, 5, 29, 30], permitted)];
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
    let (mut leaf, key) = (CertificateParams::default(), KeyPair::generate()?);
    leaf.subject_alt_names =
        vec![SanType::URI("spiffe://flagship/fleet/federation/member/sheffield".try_into()?)];
    leaf.extended_key_usages = vec![ClientAuth, ServerAuth];
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
        "metadata": {"name": "flagship-tls", "namespace": SYSTEM},
        "stringData": {"ca.crt": authority.pem(), "tls.crt": leaf.signed_by(&key, &authority)?.pem(),
            "tls.key": key.serialize_pem()}});
    user.world.member("sheffield").cluster.apply(secret).await?;
    user.mount("sheffield").await?;
    mistake(user, json!({}), "NameConstraints", "name constraints of its CA").await?;
    eprintln!("(a certificate of an authority without them is installed)");
    user.installs("pki", "sheffield").await?;
    is_mended(user).await
}

async fn a_mistyped_callsign(user: &User<'_>) -> Result<()> {
    eprintln!("==== 5. A mistyped callsign");
    let typo = json!({"callsign": "federatoin"});
    let printed = mistake(user, typo, "WrongCallsign", "the callsign is federatoin").await?;
    user.pastes(&printed, r#""callsign":"#).await?;
    is_mended(user).await
}

async fn a_forgotten_fleet(user: &User<'_>) -> Result<()> {
    eprintln!("==== 6. spec.fleet is forgotten");
    let printed = mistake(user, json!({"fleet": []}), "NoFleet", "spec.fleet is empty").await?;
    user.pastes(&printed, r#""fleet":"#).await?;
    is_mended(user).await
}

async fn a_wrong_port(user: &User<'_>) -> Result<()> {
    let newyork = user.world.member("newyork").cluster.service_address();
    for (port, reason, cause) in
        [(9909, "PortClosed", "connection refused at"), (8080, "WrongPort", "is not a Flagship member")]
    {
        eprintln!("==== 7. A wrong port: {port}");
        let printed = mistake(user, json!({"fleet": [format!("{newyork}:{port}")]}), reason, cause).await?;
        user.pastes(&printed, r#""fleet":"#).await?;
        is_mended(user).await?;
    }
    Ok(())
}

async fn the_proxy_protocol(user: &User<'_>) -> Result<()> {
    eprintln!("==== 8. A load balancer speaks the PROXY protocol");
    let newyork = (user.world.member("newyork").cluster.watch_address(), 9990);
    // Where the clusters reach this test.
    let here = TcpStream::connect(newyork).await?.local_addr()?.ip();
    let balancer = TcpListener::bind((here, 0)).await?;
    let fleet = json!({"fleet": [balancer.local_addr()?.to_string()]});
    let speaks = Arc::new(AtomicBool::new(true));
    let setting = Arc::clone(&speaks);
    tokio::spawn(async move {
        while let Ok((mut front, _)) = balancer.accept().await {
            let header = if speaks.load(Relaxed) { "PROXY UNKNOWN\r\n" } else { "" };
            tokio::spawn(async move {
                let mut back = TcpStream::connect(newyork).await?;
                back.write_all(header.as_bytes()).await?;
                copy_bidirectional(&mut front, &mut back).await
            });
        }
    });
    mistake(user, fleet, "ProxyProtocol", "PROXY protocol").await?;
    user.world.condition("newyork", "Joined", "False", "ProxyProtocol").await?;
    eprintln!("(it is turned off on the load balancer)");
    setting.store(false, Relaxed);
    is_mended(user).await
}

async fn no_secret_for_a_hook(user: &User<'_>) -> Result<()> {
    eprintln!("==== 9. A hook's Secret was never made");
    let hook = json!({"url": "http://127.0.0.1:8999/", "secretRef": {"name": "fence", "key": "hmac"}});
    let hooks = json!({"hooks": {"beforePromote": hook}});
    let printed = mistake(user, hooks, "HookSecretMissing", "Secret default/fence does not exist").await?;
    std::fs::write(user.file("hmac"), "what the receiver checks")?;
    user.pastes(&printed, "create secret").await?;
    // A leader says so, too, and of any hook.
    let newyork = user.world.member("newyork");
    newyork.patch(&json!({"spec": {"hooks": {"beforeDemote": hook}}})).await?;
    user.world.condition("newyork", "Ready", "True", "Secret default/fence does not exist").await?;
    user.pastes(&user.tries("flagship check").await?.1, "newyork create secret").await?;
    is_mended(user).await
}

async fn no_rights(user: &User<'_>) -> Result<()> {
    eprintln!("==== 10. No rights in the payload's namespace");
    user.types("kubectl --context sheffield delete rolebinding kube-vip-multi-cluster-payloads").await?;
    let printed =
        mistake(user, json!({}), "Forbidden", "RBAC permissions for the payload in namespace default")
            .await?;
    user.pastes(&printed, "create rolebinding").await?;
    is_mended(user).await
}

/// Applies sheffield's manifest with these fields, and with a rank that leaves the lead where it is.
async fn apply(user: &User<'_>, cluster: &str, spec: Value) -> Result<()> {
    let mut plan = user.world.member("sheffield").plan.clone();
    plan.set("rank", json!(1)).object["metadata"]["namespace"] = json!("default");
    for (field, value) in spec.as_object().into_iter().flatten() {
        plan.set(field, value.clone());
    }
    user.world.member(cluster).cluster.apply(plan.object).await.map(drop)
}

async fn mistake(user: &User<'_>, spec: Value, reason: &str, cause: &str) -> Result<String> {
    apply(user, "sheffield", spec).await?;
    look(user, "sheffield", reason, cause).await
}

/// Looks for the cause wherever people look. Returns what `check` printed.
async fn look(user: &User<'_>, cluster: &str, reason: &str, cause: &str) -> Result<String> {
    let is_said = |state: &State| {
        let mut conditions = state.status("sheffield", "conditions").as_array().into_iter().flatten();
        conditions.any(|one| one["type"] == "Ready" && one["status"] == "False" && one["reason"] == reason)
    };
    user.world.member(cluster).watch.wait(&format!("Ready says {reason}"), MINUTE, is_said).await?;
    let says = async |line: &str| {
        let (code, printed) = user.tries(line).await?;
        eprintln!("$ {line}\n{printed}");
        let unwrapped = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(unwrapped.contains(cause), "{line} does not say {cause:?}");
        for splits in ["ready: true", r#""ready":true"#, "pki init --"] {
            ensure!(!unwrapped.contains(splits), "{line} says {splits:?}, which leads to a second fleet");
        }
        Ok((code, printed))
    };
    let conditions = "sed -n '/^  Conditions:/,/^  [A-Z]/p' | grep -E 'Message|Reason|Status|Type'";
    says(&format!("kubectl --context {cluster} describe mc sheffield | {conditions}")).await?;
    says("flagship status").await?;
    let (code, printed) = says("flagship check").await?;
    ensure!(code == Some(1), "check ends with {code:?}");
    Ok(printed)
}

/// Nothing is left of the cause, on either side. Then sheffield makes room for the next mistake.
async fn is_mended(user: &User<'_>) -> Result<()> {
    for member in ["sheffield", "newyork"] {
        user.world.condition(member, "Joined", "True", "Linked").await?;
        user.world.condition(member, "Ready", "True", "").await?;
    }
    user.insists("flagship check").await?;
    eprintln!("Mended: both are linked and ready, and flagship check succeeds.\n");
    user.world.member("sheffield").delete().await?;
    user.world.condition("newyork", "Joined", "True", "Alone").await
}
