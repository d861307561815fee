//! Why a member has no link to its fleet, and the way out. That is never to found a fleet: from here nobody can know
//! whether one runs the payload already.

use flagship_k8s_api::ConditionType;
use flagship_k8s_api::internal::Settings;
use flagship_node::{ConnectFailure, FailedDial, RefusalReason, Snapshot, State, Waiting};
use flagship_types::{CloseCode, PeerAddress};
use serde_json::json;

use crate::api::commands::Advice;
use crate::api::status_writer::Condition;
use crate::conditions::link_failures::{is_linked, names_a_cause};
use crate::conditions::view::View;

/// A longer command might be cut off with its message.
const MAX_COMMAND_BYTES: usize = 400;

/// What keeps a member from all others.
pub(crate) struct Obstacle {
    reason: &'static str,
    message: String,
    advice: Option<Advice>,
    /// It does not pass by itself. Only this member's own dials show that: anybody can connect to it.
    pub lasts: bool,
}

impl Obstacle {
    pub(crate) fn into_condition(self, which: ConditionType, status: bool) -> Condition {
        Condition::new(which, status, self.reason, self.message).advising(self.advice)
    }
}

/// `None`: there is a link, or nothing is known but that nobody answers.
pub(crate) fn obstacle(view: &View<'_>) -> Option<Obstacle> {
    let (snapshot, settings) =
        view.snapshot.zip(view.settings).filter(|(snapshot, _)| !is_linked(snapshot))?;
    let dial = failed_dial(view);
    dial.and_then(|dial| refused_there(view, settings, dial))
        .or_else(|| refused_here(view))
        .or_else(|| never_met(view, snapshot, settings, dial))
}

/// The same, if it is why the member takes no part in its fleet.
pub(crate) fn keeps_out(view: &View<'_>) -> Option<Obstacle> {
    view.snapshot.filter(|snapshot| waits_to_join(snapshot)).and_then(|_| obstacle(view))
}

fn waits_to_join(snapshot: &Snapshot) -> bool {
    matches!(
        snapshot.waiting_for,
        Some(Waiting::FleetUnreachable | Waiting::FoundingByOthers | Waiting::VoterRecords(_))
    )
}

/// The most telling failure at an address that should lead to a link, and does not.
pub(crate) fn failed_dial<'a>(view: &View<'a>) -> Option<&'a FailedDial> {
    let (snapshot, settings) = view.snapshot.zip(view.settings)?;
    let members = snapshot.members.iter().filter(|member| member.state != State::Left);
    let addresses = members.clone().filter_map(|member| member.address.as_ref()).chain(&settings.seeds);
    let is_reached =
        |address| members.clone().any(|member| member.linked && member.address.as_ref() == Some(address));
    let dials = addresses.filter_map(|address| view.link_failures.dial_to(address));
    dials
        .filter(|dial| !is_reached(&dial.address) && !lacks_fleet(settings, dial))
        .max_by_key(|dial| (dial.refusal.map(names_a_cause), dial.failure == ConnectFailure::Refused))
}

/// A peer of the cluster answered, and has no member of this scoped fleet. That is no mistake.
pub(crate) fn lacks_fleet(settings: &Settings, dial: &FailedDial) -> bool {
    settings.callsign.is_scoped() && dial.refusal == Some(RefusalReason::Code(CloseCode::WrongCallsign))
}

/// A peer or witness that has no capacity for this member, with its reason.
pub(crate) fn refused_as_full(view: &View<'_>, settings: &Settings) -> Option<String> {
    let mut dials = settings.seeds.iter().filter_map(|seed| view.link_failures.dial_to(seed));
    let full = dials.find(|dial| dial.refusal == Some(RefusalReason::Code(CloseCode::Full)))?;
    settings
        .callsign
        .is_scoped()
        .then(|| format!("; the peer at {} refused the connection: {}", full.address, full.sentence))
}

fn reason(refusal: RefusalReason) -> &'static str {
    match refusal {
        RefusalReason::ForeignAuthority => "ForeignAuthority",
        RefusalReason::NameConstraints => "NameConstraints",
        RefusalReason::NoMember => "WrongPort",
        RefusalReason::ProxyProtocol => "ProxyProtocol",
        RefusalReason::Code(CloseCode::WrongCallsign) => "WrongCallsign",
        _ => "LinkRefused",
    }
}

/// This member dialled, and something answered.
fn refused_there(view: &View<'_>, settings: &Settings, dial: &FailedDial) -> Option<Obstacle> {
    let FailedDial { address, sentence, .. } = dial;
    let refusal = dial.refusal.filter(|refusal| names_a_cause(*refusal))?;
    let advice = match refusal {
        RefusalReason::ForeignAuthority if !view.leads() => {
            Some(view.commands.certify_anew(&settings.callsign))
        }
        RefusalReason::NoMember => Some(right_port(view, settings, address)),
        _ => None,
    };
    let message = match refusal {
        RefusalReason::ForeignAuthority => {
            let way_out = match view.leads() {
                true => {
                    ". If that member is also a leader, the payload is running twice. Give the member \
                     that was added later a certificate from the other member's CA"
                }
                false => "",
            };
            format!(
                "the member at {address} has a certificate from a different CA. All members of a fleet \
                 must share one CA, and each run of pki init creates a new one{way_out}"
            )
        }
        RefusalReason::NoMember => {
            format!("the server at {address} is not a Flagship member: {sentence}")
        }
        RefusalReason::ProxyProtocol => format!(
            "the load balancer at {address} seems to use the PROXY protocol: the member behind it \
             receives extra bytes. Disable the PROXY protocol there, because members need plain TCP"
        ),
        _ => format!("cannot connect to {address}: {sentence}"),
    };
    // To a fleet whose member has not started there, a daemon with other fleets is what a closed port is.
    let lasts = !matches!(
        refusal,
        RefusalReason::Code(CloseCode::Full | CloseCode::Stale | CloseCode::WrongCallsign)
    );
    Some(Obstacle { reason: reason(refusal), message, advice, lasts })
}

/// Somebody was turned away here. It may be a stranger, so nothing of this member's certificate is to be changed.
fn refused_here(view: &View<'_>) -> Option<Obstacle> {
    let refusal = view.link_failures.refusal()?;
    let who = refusal.remote.map_or_else(|| "an unknown peer".into(), |remote| remote.ip().to_string());
    let message = match refusal.reason {
        RefusalReason::ForeignAuthority => format!(
            "{who} tried to connect with a certificate from a different CA. All members of a fleet must \
             share one CA, and each run of pki init creates a new one. If that peer should be a member, \
             see the conditions of its MultiCluster for the fix"
        ),
        RefusalReason::ProxyProtocol => format!(
            "{}. Disable the PROXY protocol on the load balancer in front of this member, because \
             members need plain TCP",
            refusal.sentence
        ),
        _ => refusal.sentence.clone(),
    };
    Some(Obstacle { reason: reason(refusal.reason), message, advice: None, lasts: false })
}

/// What is a mistake only as long as no other member was met. It may also be that the others come later.
fn never_met(
    view: &View<'_>,
    snapshot: &Snapshot,
    settings: &Settings,
    dial: Option<&FailedDial>,
) -> Option<Obstacle> {
    if snapshot.members.iter().any(|other| other.name != snapshot.member) {
        return None;
    }
    if settings.seeds.is_empty() && waits_to_join(snapshot) && settings.callsign.is_scoped() {
        let message = "this member has no peers to connect to (the daemon has no --peer and spec.fleet is \
            empty), and no peer has connected to it. Pass the addresses of the other clusters to the \
            daemon with --peer";
        return Some(Obstacle { reason: "NoFleet", message: message.into(), advice: None, lasts: false });
    }
    if settings.seeds.is_empty() && waits_to_join(snapshot) {
        let message = "this member has no peers to connect to (spec.fleet is empty), and no peer has \
            connected to it. Add the address of another member to spec.fleet";
        let advice = Some(Advice::new("To find that address and any other problems", view.commands.check()));
        return Some(Obstacle { reason: "NoFleet", message: message.into(), advice, lasts: false });
    }
    let address = &dial.filter(|dial| dial.failure == ConnectFailure::Refused)?.address;
    let message = format!(
        "connection refused at {address} (from {}): the port is wrong, or the member there has not \
         started",
        seeds_origin(settings)
    );
    let advice = Some(right_port(view, settings, address));
    Some(Obstacle { reason: "PortClosed", message, advice, lasts: false })
}

/// Where the addresses to dial are configured.
pub(crate) fn seeds_origin(settings: &Settings) -> &'static str {
    if settings.callsign.is_scoped() { "spec.fleet or the daemon's --peer" } else { "spec.fleet" }
}

/// Most fleets have one port for all members.
fn right_port(view: &View<'_>, settings: &Settings, wrong: &PeerAddress) -> Advice {
    let port = settings.port;
    let is_other = |right: &PeerAddress| right != wrong && Some(right) != settings.advertised.as_ref();
    // Behind node ports or a gateway, the port that is dialled is not the one that is listened on.
    let is_direct = settings.advertised.as_ref().is_none_or(|own| own.port() == port);
    let right = PeerAddress::parse(wrong.host(), port).ok().filter(|right| is_direct && is_other(right));
    let patch =
        right.filter(|_| settings.seeds.contains(wrong) && !settings.callsign.is_scoped()).map(|right| {
            let seeds = settings.seeds.iter().map(|seed| if seed == wrong { &right } else { seed });
            view.commands.patch(&json!({"fleet": seeds.map(ToString::to_string).collect::<Vec<_>>()}))
        });
    match patch.filter(|patch| patch.len() <= MAX_COMMAND_BYTES) {
        Some(patch) => Advice::new(
            format!(
                "If that member's spec.port is also {port}, correct its address \
            in spec.fleet"
            ),
            patch,
        ),
        None => {
            Advice::new("Compare the address with that member's address and spec.port", view.commands.check())
        }
    }
}

#[cfg(test)]
#[path = "obstacle_tests.rs"]
mod tests;
