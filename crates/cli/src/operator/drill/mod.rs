//! `flagship drill`: a switchover and the way back, with the time that each took.

mod plan;
mod report;

use std::time::{Duration, Instant};

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{BY_RANK_ANNOTATION, MemberNameText, OrderKind};
use flagship_payload::MoveEffects;
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::plan::Plan;
use self::report::{Move, Report};
use super::args::DrillArgs;
use super::scene::{Found, POLL, Scene, order};
use super::switchover::{follow, fresh};
use crate::args::CheckOutput;
use crate::exit::{Exit, Stop};
use crate::hints::as_text;
use crate::hints::quoted;
use crate::operator::effects::{effects, lost_volumes};
use crate::out::{captured, print, regardless};

/// Between two requests for the lead. Each one that is refused goes into the leader's history.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// Between two looks at the payload while it is held at the target.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Kubernetes retries binding a PVC every 15 s.
const REBIND: Duration = Duration::from_secs(30);

pub(crate) async fn run(args: &DrillArgs) -> Result<Exit, Stop> {
    let mut report = Report { dry_run: args.dry_run, restored: true, ..Report::default() };
    // On the heap: it is large, and would else be part of every verb's stack.
    let drill = Box::pin(drill(args, &mut report));
    if matches!(args.output, CheckOutput::Table) {
        return drill.await;
    }
    let (result, _for_people) = captured(drill).await;
    report.passed = result.is_ok();
    report.error = result.as_ref().err().map(|stop| args.fleet.hints().complete(&stop.message));
    print(&format!("{:#}\n", serde_json::json!(report)))?;
    result
}

async fn drill(args: &DrillArgs, report: &mut Report) -> Result<Exit, Stop> {
    let scene = Scene::look(&args.fleet.clusters, args.fleet.fleet.as_ref()).await?;
    let plan = Plan::make(&scene, args).await?;
    report.plan = Some(plan.summary());
    plan.tell().await?;
    if args.dry_run {
        print("Nothing was changed\n")?;
        return Ok(Exit::Success);
    }
    // The plan has said so if they cannot be read.
    let before = effects(plan.home).await.unwrap_or_default();
    let mut interrupts = Interrupts::catch()?;
    // A terminal that closes may say so twice, so this one never gives the way back up.
    let mut hangup = catch(SignalKind::hangup())?;
    report.restored = false;
    // Not interrupted: with an order under way nobody could say where the lead will be.
    let began = match plan.order(plan.home, plan.target).await {
        Ok(began) => began,
        Err(stop) => return Err(Stop::new(stop.exit, format!("{stop}\n{}", plan.standing().await))),
    };
    let there = tokio::select! {
        there = interrupts.or(plan.go_there(began, report)) => there,
        _ = hangup.recv() => Err(Stop::failure("the terminal was closed")),
    };
    if there.is_err() {
        // A terminal that has gone must not keep the lead from returning.
        drop(print(&format!(
            "Ending the drill early and moving leadership back to {}; press Ctrl-C to stop without \
             finishing the move back\n",
            plan.home.name
        )));
    }
    let back = interrupts.or(regardless(Box::pin(plan.come_back(report)))).await;
    report.restored = back.is_ok();
    let restored = format!("{} leads again, and its payload is ready", plan.home.name);
    let there = match (there, &back) {
        (Ok(()), Ok(())) => interrupts.or(plan.verify_volumes(&before)).await,
        (there, _) => there,
    };
    match (there, back) {
        (Ok(()), Ok(())) => print(&format!("The drill passed: {restored}\n")).map(|()| Exit::Success),
        (Err(why), Ok(())) => Err(Stop::failure(format!("the drill failed: {why}\n{restored}"))),
        (there, Err(why)) => {
            let first = there.err().map(|why| format!("the drill failed: {why}\n")).unwrap_or_default();
            Err(Stop::failure(format!(
                "{first}moving leadership back failed: {why}\n{}",
                plan.standing().await
            )))
        }
    }
}

fn leads(status: &MultiClusterStatus) -> bool {
    status.role.as_deref() == Some("Leader") && status.stopping.is_none()
}

impl Plan<'_> {
    /// Has the lead moved, and returns when that was asked for.
    async fn order(&self, from: &Found, to: &Found) -> Result<Instant, Stop> {
        let mut order = order(&self.args.reason);
        order.to =
            Some(MemberNameText::try_from(to.name.clone()).map_err(|why| Stop::failure(why.to_string()))?);
        let began = Instant::now();
        from.command(OrderKind::Switchover, &order).await.map(|_| began)
    }

    /// Follows a move until the payload is ready.
    async fn measure(&self, from: &Found, to: &Found, began: Instant) -> Result<Move, Stop> {
        print(&format!("\n{} is handing over leadership to {}\n", from.name, to.name))?;
        let status = follow(self.scene, from, &to.name, began, self.args.timeout).await?;
        let measured = Move::new(from, to, began.elapsed(), &status.unwrap_or_default());
        print(&format!("{measured}\n"))?;
        Ok(measured)
    }

    async fn go_there(&self, began: Instant, report: &mut Report) -> Result<(), Stop> {
        report.moves.push(self.measure(self.home, self.target, began).await?);
        self.hold().await
    }

    /// An operator may delete a PVC in a way that no check foresees. A retained volume takes a moment to be bound again.
    async fn verify_volumes(&self, before: &MoveEffects) -> Result<(), Stop> {
        let (name, since) = (&self.home.name, Instant::now());
        loop {
            let why = match lost_volumes(self.home, before).await {
                Ok(lost) if lost.is_empty() => return Ok(()),
                Ok(lost) => format!(
                    "in {name}, these PVCs are gone or no longer bound to their original volume: {}",
                    as_text(&lost.join(", "))
                ),
                Err(error) => format!("cannot verify the volumes of {name}: {error}"),
            };
            if since.elapsed() >= REBIND.min(self.args.timeout) {
                return Err(Stop::failure(why));
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// Watches all along: a payload that fails must neither stay down for the rest of the time nor pass by recovering.
    async fn hold(&self) -> Result<(), Stop> {
        let Found { name, cluster, .. } = self.target;
        let since = Instant::now();
        loop {
            let read = self.target.read().await;
            if read.as_ref().is_ok_and(|status| !(leads(status) && status.ready)) {
                return Err(Stop::failure(format!(
                    "{name} lost leadership or its payload stopped being ready"
                )));
            }
            let left = self.args.hold.saturating_sub(since.elapsed());
            if left.is_zero() {
                return read
                    .map(drop)
                    .map_err(|error| Stop::failure(format!("{}: {error}", cluster.context)));
            }
            tokio::time::sleep(left.min(LOOK_AGAIN)).await;
        }
    }

    /// From wherever the lead is by now: a move may be under way, have been called off, or have ended at a third member.
    async fn come_back(&self, report: &mut Report) -> Result<(), Stop> {
        let since = Instant::now();
        loop {
            let (why, pause) = match self.leader().await {
                None => (Stop::failure("the fleet has no leader, or more than one"), POLL),
                Some(leader) if leader.name != self.home.name => match self.order(&leader, self.home).await {
                    Ok(began) => {
                        report.moves.push(self.measure(&leader, self.home, began).await?);
                        self.restore_rank().await?;
                        return self.let_ask_again(&leader).await;
                    }
                    // A member that has just stopped its payload needs a moment to be fit again.
                    Err(refused) => (refused, ASK_AGAIN),
                },
                Some(home) if home.status.ready && self.move_is_over(&home.status) => {
                    return self.restore_rank().await;
                }
                Some(home) => (
                    Stop::failure(format!(
                        "{} is the leader, but {}",
                        home.name,
                        match home.status.ready {
                            true => "the drill's move away from it is still pending: wait for it to finish",
                            false => "its payload was not ready before the timeout: check its pods",
                        }
                    )),
                    POLL,
                ),
            };
            if since.elapsed() >= self.args.timeout {
                return Err(why);
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Whether the first leader's status is from after the move that it agreed to, and not from just before.
    fn move_is_over(&self, now: &MultiClusterStatus) -> bool {
        let before = &self.home.status;
        now.held_term != before.held_term || fresh(&before.history, &now.history, "HandoverFailed").is_some()
    }

    /// The one member that leads now, with its present status.
    async fn leader(&self) -> Option<Found> {
        let mut leaders = Vec::new();
        for one in &self.scene.found {
            let status = one.read().await.ok().filter(leads);
            leaders.extend(status.map(|status| Found { status, ..one.clone() }));
        }
        leaders.pop().filter(|_| leaders.is_empty())
    }

    /// A switchover pins the lead (E91). That is undone, unless it was pinned before.
    async fn restore_rank(&self) -> Result<(), Stop> {
        if self.home.status.chosen {
            return Ok(());
        }
        self.home.unpin("drill").await
    }

    /// Who gave the lead away by a switchover does not ask for it (E91), which matters if it has the higher rank.
    async fn let_ask_again(&self, former: &Found) -> Result<(), Stop> {
        if self.home.status.chosen || former.spec.rank <= self.home.spec.rank {
            return Ok(());
        }
        former.let_rank_decide("drill").await
    }

    /// What each member says, and what is left to type.
    async fn standing(&self) -> String {
        let mut lines = Vec::new();
        for one in &self.scene.found {
            lines.push(report::standing(one).await);
        }
        let Found { name, object, namespace, cluster, status, .. } = self.home;
        lines.push(format!(
            "Only if a member other than {name} ends up as the leader, move leadership back: flagship \
             switchover --to {}",
            quoted(name)
        ));
        if !status.chosen {
            let annotation = quoted(&format!("{BY_RANK_ANNOTATION}={}", self.home.by_rank("drill")));
            let (kubectl, namespace, name) = (&cluster.kubectl, quoted(namespace), quoted(object));
            lines.push(format!(
                "In any case, once {} is the leader, re-enable automatic failback to the highest-ranked \
                 member: {kubectl} annotate mc -n {namespace} {name} {annotation}",
                self.home.name
            ));
        }
        lines.join("\n")
    }
}

fn catch(kind: SignalKind) -> Result<Signal, Stop> {
    signal(kind).map_err(|error| Stop::failure(format!("cannot catch signals: {error}")))
}

/// Ctrl-C, and the signal with which a pipeline cancels a job.
struct Interrupts {
    interrupt: Signal,
    terminate: Signal,
}

impl Interrupts {
    fn catch() -> Result<Self, Stop> {
        Ok(Self { interrupt: catch(SignalKind::interrupt())?, terminate: catch(SignalKind::terminate())? })
    }

    async fn or(&mut self, work: impl Future<Output = Result<(), Stop>>) -> Result<(), Stop> {
        tokio::select! {
            result = work => return result,
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
        Err(Stop::failure("interrupted by a signal"))
    }
}
