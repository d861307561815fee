//! An operator's orders to this member: pause, resume, switchover, a lead by force. The node decides; here its answer is
//! made into words for the status, the history and an Event.

use std::collections::BTreeMap;

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{MemberNameText, OperatorOrder, OrderAnswer, OrderKind};
use flagship_node::{Accepted, Command, ElectionInput, NodeHandle, Order, OrderRefused, PREFLIGHT_TIMEOUT};
use flagship_types::{Pause, Term};
use futures::future::OptionFuture;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{Instrument, warn};

use crate::api::annotations::{self, Annotation, Order as Asked};
use crate::api::answers::{ACCEPTED, Answer};
use crate::api::events::Notice;
use crate::api::happenings::Happening;
use crate::api::reasons;
use crate::api::status_writer::StatusHandle;
use crate::daemon::tasks::AbortOnDrop;
use crate::member::history::whole_second;
use crate::member::running::Member;
use crate::member::session::Session;
use crate::payload::preflight::switchover::Cleared;

/// The progress of the commands whose annotations are on the object.
#[derive(Default)]
pub(crate) struct Orders {
    /// Already carried out, by annotation.
    obeyed: BTreeMap<&'static str, String>,
    /// A switchover whose preflight is running. The member keeps reconciling meanwhile.
    pending: Option<Pending>,
}

struct Pending {
    annotation: String,
    result: watch::Receiver<Option<Result<Cleared, OrderRefused>>>,
    _task: AbortOnDrop,
}

impl Orders {
    /// Until the preflight of a pending switchover has ended.
    pub(crate) async fn preflight_done(&mut self) {
        if let Some(pending) = &mut self.pending
            && pending.result.changed().await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }

    /// Starts the preflight of this switchover, or takes its result.
    fn preflight(
        &mut self,
        annotation: &str,
        order: &OperatorOrder,
        member: &Member,
    ) -> Option<Result<Cleared, OrderRefused>> {
        let pending = self.pending.get_or_insert_with(|| {
            let (preflight, to) = (member.preflight.clone(), order.to.clone().map(|to| to.0));
            let (done, result) = watch::channel(None);
            let task = async move {
                done.send_replace(Some(preflight.choose(to, Instant::now() + PREFLIGHT_TIMEOUT).await));
            };
            Pending {
                annotation: annotation.into(),
                result,
                _task: AbortOnDrop(tokio::spawn(task.in_current_span())),
            }
        });
        let result = pending.result.borrow().clone()?;
        self.pending = None;
        Some(result)
    }
}

impl Session {
    /// Carries out what annotations ask for, once, and takes them off.
    pub(crate) async fn obey(&mut self, object: &MultiCluster, member: &Member, orders: &mut Orders) {
        let annotations = annotations::read(object);
        orders.obeyed.retain(|key, _| annotations.iter().any(|annotation| annotation.key == *key));
        // Removing or replacing the annotation cancels a pending switchover.
        let switchover = object.annotations().get(OrderKind::Switchover.annotation());
        orders.pending.take_if(|pending| switchover != Some(&pending.annotation));
        for annotation in annotations {
            if orders.obeyed.get(annotation.key) != Some(&annotation.value) {
                let held = OptionFuture::from(self.status.as_ref().map(StatusHandle::hold_records)).await;
                match &annotation.order {
                    Ok(Asked::Operator(OrderKind::Switchover, order)) if !self.is_answered(&order.id) => {
                        let Some(result) = orders.preflight(&annotation.value, order, member) else {
                            continue;
                        };
                        let (answer, happening) = switch_over(order, result, &member.node).await;
                        let term = if answer.accepted { member.node.snapshot().term } else { Term::NONE };
                        self.history.answer(answer, happening.under(term));
                    }
                    _ => self.carry_out(&annotation, &member.node).await,
                }
                orders.obeyed.insert(annotation.key, annotation.value);
                // If the annotation went first, a crash would leave the command without an answer.
                self.show(Some(member), object.metadata.generation);
                drop(held);
                self.flush().await;
            }
            // Until the stop is stored, the next process has to find the order.
            if object.status.as_ref().is_some_and(|stored| Answer::of(&self.history.kept).is_ahead_of(stored))
            {
                continue;
            }
            // Storing the answer causes a conflict. The watch then shows the object again, and this is retried.
            if let Err(error) = annotations::remove(&self.api, &self.caller, object, annotation.key).await
                && !error.is_conflict()
            {
                warn!(key = annotation.key, %error, "cannot remove the command annotation yet; retrying");
            }
        }
    }

    fn is_answered(&self, id: &str) -> bool {
        self.history.kept.last_order.as_ref().is_some_and(|answer| answer.id == id)
    }

    async fn carry_out(&mut self, annotation: &Annotation, node: &NodeHandle) {
        let happening = match &annotation.order {
            Err(error) => Happening::warning(
                "CommandRefused",
                format!("annotation {} was rejected: {error}", annotation.key),
            ),
            // An earlier process of this member carried it out.
            Ok(Asked::Operator(_, order)) if self.is_answered(&order.id) => return,
            Ok(Asked::Operator(kind, order)) => {
                let (answer, happening) = give(*kind, order, node).await;
                return self.history.answer(answer, happening);
            }
            Ok(Asked::Admit { member: who, reason }) => {
                node.tell(Command::Election(ElectionInput::Admit(who.clone()))).await;
                Happening::normal(
                    "Admitted",
                    format!(
                        "an administrator admitted {who} as a voter although it has no record of its \
                        earlier votes ({reason})"
                    ),
                )
            }
            Ok(Asked::ByRank { member: who, .. }) if *who != self.identity.member => Happening::warning(
                "CommandRefused",
                format!(
                    "annotation {} was rejected: it names {who}, so it must be set on the MultiCluster \
                    of {who}",
                    annotation.key
                ),
            ),
            Ok(Asked::ByRank { reason, .. }) => {
                node.tell(Command::Election(ElectionInput::ByRank)).await;
                Happening::normal(
                    "ByRank",
                    format!(
                        "an administrator cleared any preference for this member from an earlier \
                         switchover, so automatic failback, if enabled, may move leadership to a member \
                         that spec.rank prefers (reason given: {reason})"
                    ),
                )
            }
            Ok(Asked::Forget { member: who, reason }) if *who == self.identity.member => {
                let note = format!(
                    "the command to forget {who} ({reason}) was rejected: a member cannot remove itself. \
                     To take {who} out of the fleet, delete its MultiCluster, which also stops its payload"
                );
                Happening::warning("CommandRefused", note)
            }
            Ok(Asked::Forget { member: who, reason }) => {
                node.tell(Command::Election(ElectionInput::Forget(who.clone()))).await;
                let note = format!(
                    "an administrator declared {who} permanently gone ({reason}); the fleet no longer \
                     waits for it"
                );
                Happening::normal("Forgotten", note)
            }
        };
        self.history.tell(happening);
    }
}

/// Submits a switchover to the successor that passed the preflight, or answers with the refusal.
async fn switch_over(
    order: &OperatorOrder,
    preflight: Result<Cleared, OrderRefused>,
    node: &NodeHandle,
) -> (OrderAnswer, Happening) {
    let Cleared { to, warnings } = match preflight {
        Ok(cleared) => cleared,
        Err(refused) => return told(OrderKind::Switchover, order, &Err(refused), Timestamp::now()),
    };
    let order = OperatorOrder { to: Some(MemberNameText(to)), ..order.clone() };
    let (mut answer, happening) = give(OrderKind::Switchover, &order, node).await;
    answer.message.extend(warnings.iter().flat_map(|warning| [OrderAnswer::WARNING, warning]));
    (answer, happening)
}

/// Gives an order to the node.
async fn give(kind: OrderKind, order: &OperatorOrder, node: &NodeHandle) -> (OrderAnswer, Happening) {
    let answer = node.order(to_node(kind, order)).await;
    told(kind, order, &answer, Timestamp::now())
}

fn to_node(kind: OrderKind, order: &OperatorOrder) -> Order {
    match kind {
        OrderKind::Pause => {
            let most = order.reason.floor_char_boundary(Pause::MAX_REASON);
            let reason = order.reason[..most].to_owned();
            Order::Pause(Some(Pause { since_ms: flagship_node::wall_ms(), reason }))
        }
        OrderKind::Resume => Order::Pause(None),
        OrderKind::Switchover => {
            Order::Switchover { to: order.to.clone().map(|to| to.0), try_only: order.dry_run }
        }
        OrderKind::ForceLead => Order::ForceLead {
            above: order.above(),
            stopped: order.stopped.iter().map(|name| name.0.clone()).collect(),
        },
    }
}

fn told(
    kind: OrderKind,
    order: &OperatorOrder,
    answer: &Result<Accepted, OrderRefused>,
    now: Timestamp,
) -> (OrderAnswer, Happening) {
    let verb = kind.verb();
    let accepted = answer.is_ok();
    let target = match answer {
        Ok(Accepted::Target(to)) => Some(to.to_string()),
        _ => None,
    };
    let message = match (answer, order.dry_run) {
        (Err(because), _) => reasons::order(because),
        (Ok(Accepted::Config), _) if kind == OrderKind::Pause => "the fleet is paused".into(),
        (Ok(Accepted::Config), _) => "the fleet is resumed".into(),
        (Ok(Accepted::Target(to)), true) => format!("leadership would move to {to}"),
        (Ok(Accepted::Target(to)), false) => format!("leadership is moving to {to}"),
        (Ok(Accepted::Term(term)), _) => format!("this member is taking over as the leader in term {term}"),
    };
    let why = if order.reason.is_empty() { String::new() } else { format!(" ({})", order.reason) };
    let notice = match accepted {
        true => Notice::normal(ACCEPTED, format!("an administrator requested {verb}{why}: {message}")),
        false => Notice::warning(
            "OrderRefused",
            format!(
                "an administrator requested {verb}{why}, but it was rejected and nothing changed: \
                {message}"
            ),
        ),
    };
    // Every member tells by itself when a pause begins or ends, and a dry run changes nothing: neither belongs into
    // the history once more.
    let is_told = order.dry_run || (accepted && matches!(kind, OrderKind::Pause | OrderKind::Resume));
    let happening = if is_told { Happening::new(notice).event_only() } else { Happening::new(notice) };
    let time = Time(whole_second(now));
    (OrderAnswer { id: order.id.clone(), verb: verb.into(), accepted, message, target, time }, happening)
}

#[cfg(test)]
mod tests {
    use flagship_node::NoPause;

    use super::*;

    fn order(reason: &str) -> OperatorOrder {
        OperatorOrder { id: "7".into(), reason: reason.into(), ..OperatorOrder::default() }
    }

    #[test]
    fn orders_reach_the_node_as_they_were_given() {
        let name = |name: &str| MemberNameText(name.parse().unwrap());
        let Order::Pause(Some(pause)) = to_node(OrderKind::Pause, &order(&"é".repeat(300))) else {
            panic!()
        };
        assert!(pause.reason.len() <= Pause::MAX_REASON && pause.since_ms > 0);
        assert_eq!(to_node(OrderKind::Resume, &order("")), Order::Pause(None));
        let switchover = OperatorOrder { to: Some(name("sheffield")), dry_run: true, ..order("") };
        let expected = Order::Switchover { to: Some("sheffield".parse().unwrap()), try_only: true };
        assert_eq!(to_node(OrderKind::Switchover, &switchover), expected);
        let force = OperatorOrder { above_term: Some(7), stopped: vec![name("newyork")], ..order("") };
        let expected = Order::ForceLead { above: Term(7), stopped: vec!["newyork".parse().unwrap()] };
        assert_eq!(to_node(OrderKind::ForceLead, &force), expected);
    }

    #[test]
    fn a_refusal_is_told_with_its_reason_and_stays_in_the_history() {
        let because = Err(OrderRefused::Pause(NoPause::LedBy("sheffield".parse().unwrap())));
        let (answer, happening) = told(OrderKind::Pause, &order("work"), &because, Timestamp::UNIX_EPOCH);
        assert!(
            !answer.accepted && answer.id == "7" && answer.message.contains("send the command to sheffield")
        );
        assert!(happening.notice.warning && happening.history);
        assert_eq!(
            happening.notice.note,
            "an administrator requested pause (work), but it was rejected and nothing changed: this member is not \
             the leader; send the command to sheffield, which is or may be the leader"
        );
    }

    #[test]
    fn a_dry_run_is_no_history() {
        let to = || Ok(Accepted::Target("sheffield".parse().unwrap()));
        let (answer, happening) = told(OrderKind::Switchover, &order("drill"), &to(), Timestamp::UNIX_EPOCH);
        assert!(answer.accepted && answer.target.as_deref() == Some("sheffield") && happening.history);
        let dry = OperatorOrder { dry_run: true, ..order("drill") };
        let (answer, happening) = told(OrderKind::Switchover, &dry, &to(), Timestamp::UNIX_EPOCH);
        assert_eq!(answer.message, "leadership would move to sheffield");
        assert!(!happening.history);
    }
}
