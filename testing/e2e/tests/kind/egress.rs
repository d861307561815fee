//! Keeps the clusters' traffic on this machine. A node sends packets for unknown pod and Service addresses to its default gateway.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use clusters::kind;

use crate::lab::{PLOTS, run};
use crate::tell;

/// Marks these rules, so that no other is removed.
const COMMENT: &str = "flagship-kind-egress";
/// The option of `ip`, and the program for the rules.
const FAMILIES: [(&str, &str); 2] = [("-4", "iptables"), ("-6", "ip6tables")];

/// While it exists, the host forwards nothing from the clusters' Docker network to the interfaces of its default routes.
pub(crate) struct Block(());

impl Block {
    /// Also removes the rules of a run that was killed.
    pub(crate) async fn start() -> Result<Self> {
        remove()?;
        let block = Self(());
        for subnet in kind::network_subnets(PLOTS[0].address).await? {
            let (family, iptables) = FAMILIES[usize::from(subnet.contains(':'))];
            let routes = run("ip", &[family, "route", "show", "default"]).await?;
            for interface in interfaces(&routes) {
                let rule = ["-w", "-t", "mangle", "-I", "FORWARD", "-s", &subnet, "-o", interface];
                run(iptables, &[&rule[..], &["-m", "comment", "--comment", COMMENT, "-j", "DROP"]].concat())
                    .await?;
            }
        }
        Ok(block)
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        if let Err(error) = remove() {
            tell(&format!("{error:#}"));
        }
    }
}

fn interfaces(routes: &str) -> impl Iterator<Item = &str> {
    let words = || routes.split_whitespace();
    words().zip(words().skip(1)).filter_map(|(key, value)| (key == "dev").then_some(value))
}

fn remove() -> Result<()> {
    for (_, iptables) in FAMILIES {
        let script = format!(
            "{iptables} -w -t mangle -S FORWARD | sed -n '/--comment \"*{COMMENT}\"* /s/^-A/-D/p' | xargs -rL1 {iptables} -w -t mangle"
        );
        let ended = Command::new("sh").args(["-c", &script]).output().context("run sh")?;
        let error = String::from_utf8_lossy(&ended.stderr);
        ensure!(ended.status.success(), "cannot remove the {iptables} rules {COMMENT}: {error}");
    }
    Ok(())
}
