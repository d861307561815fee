//! What it all comes to: the mode, whether the payload runs once, and whether somebody would take over.

use flagship_k8s_api::Mode;
use jiff::Timestamp;

use super::objects::Located;
use super::report::{Finding, Topic};
use crate::hints::Hints;
use crate::outlook::{Outlook, outlook};
use crate::status::view::{Answer, FleetView, StatusView};
use crate::workloads;

pub(crate) fn check(objects: &[Located], hints: &Hints) -> Vec<Finding> {
    if objects.is_empty() {
        let message = "no MultiCluster found, so no member would take over";
        return vec![Finding::fail(
            Topic::Failover,
            message,
            "search all contexts and namespaces: flagship status --discover",
        )];
    }
    let answers: Vec<Answer> = (objects.iter())
        .map(|one| Answer {
            context: one.context.clone(),
            kubectl: one.cluster.clone(),
            objects: Ok(vec![(one.object.clone(), one.renewal)]),
            workloads: [(workloads::key(&one.object), one.workloads.clone())].into(),
        })
        .collect();
    let fleets = StatusView::new(&answers, Timestamp::now()).fleets;
    let findings = fleets.iter().flat_map(|view| {
        let members: Vec<&Located> = objects.iter().filter(|one| one.callsign() == view.callsign).collect();
        let hints = hints.of_fleet((fleets.len() > 1).then_some(&view.callsign));
        fleet(view, &members).into_iter().map(move |finding| finding.completed(&hints))
    });
    findings.collect()
}

fn fleet(view: &FleetView, members: &[&Located]) -> Vec<Finding> {
    let said = |what: &str| format!("{}: {what}", view.callsign);
    let mut findings = vec![Finding::ok(Topic::Failover, said(mode(view, members)))];
    findings.extend(super::commits::check(view));
    if let Some(alarm) = &view.payload_alarm {
        findings.push(Finding::fail(
            Topic::Failover,
            said(alarm),
            "fix the cause that the other findings report; docs/guarantees.md explains what each mode guarantees",
        ));
    }
    let unasked: Vec<&str> =
        view.members.iter().filter(|one| one.is_unasked()).map(|one| one.member.as_str()).collect();
    if !unasked.is_empty() {
        let message = said(&format!(
            "members not checked, because their MultiClusters were not found in the selected clusters: {}",
            unasked.join(", ")
        ));
        findings.push(Finding::warn(
            Topic::Failover,
            message,
            "find their contexts, and add them to --context: flagship status --discover",
        ));
    }
    for caveat in view.caveats() {
        let message = said(caveat);
        let hint = "you need permission to list Leases in the daemon's namespace; with many fleets, check one \
             namespace at a time";
        findings.push(Finding::warn(Topic::Failover, message, hint));
    }
    // Of two objects with one name, the one that leads.
    let found = |name: &str| {
        let named = members.iter().filter(|one| one.name == name);
        named
            .filter_map(|one| Some((&one.object.spec, one.object.status.as_ref()?)))
            .max_by_key(|(_, status)| status.leading)
    };
    let Outlook { verdict, remedy, is_manual, unfit, .. } = outlook(view, found);
    findings.extend(unfit.iter().map(|unfit| {
        let message = said(&format!("a standby cannot take over: {}", unfit.seen));
        Finding::warn(Topic::Failover, message, "see why: flagship explain")
    }));
    findings.push(match remedy {
        None => Finding::ok(Topic::Failover, said(&verdict)),
        Some(remedy) if is_manual => {
            Finding { is_manual, ..Finding::warn(Topic::Failover, said(&verdict), remedy) }
        }
        Some(remedy) => Finding::fail(Topic::Failover, said(&verdict), remedy),
    });
    findings
}

/// The mode in force, else the one asked for, and what it means.
fn mode(view: &FleetView, members: &[&Located]) -> &'static str {
    let quorum = match &view.mode {
        Some(mode) => mode == "Quorum",
        None => members.iter().all(|one| one.object.spec.election.mode == Some(Mode::Quorum)),
    };
    match quorum {
        true => {
            "Quorum mode: there are never two leaders; the payload stops if a majority of the voters is \
             unreachable (docs/guarantees.md)"
        }
        false => {
            "Availability mode: during a network partition, the payload runs on both sides (docs/guarantees.md)"
        }
    }
}

#[cfg(test)]
#[path = "failover_tests.rs"]
mod tests;
