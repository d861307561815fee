//! What `flagship status` shows, as a shape.

mod commits;
mod compose;
mod database;
mod payload;

use std::collections::BTreeMap;

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{Drain, WorstCaseStatus};
use flagship_types::Role;
use jiff::Timestamp;
use serde::Serialize;

use crate::guard::GuardCount;
use crate::hints::Hints;
use crate::liveness::Renewal;
use crate::workloads::Workloads;

use compose::MILD;
pub(crate) use database::{CommitsStopped, CopyView, DatabaseView, STANDBY_AHEAD};

/// What a cluster answered.
pub(crate) struct Answer {
    pub(crate) context: String,
    /// How a command for it begins.
    pub(crate) kubectl: String,
    /// Its objects, each with its daemon's Lease, or why there are none.
    pub(crate) objects: Result<Vec<(MultiCluster, Renewal)>, String>,
    /// What runs there for each object, by [`crate::workloads::key`].
    pub(crate) workloads: BTreeMap<String, Workloads>,
}

/// Everything that `flagship status` knows. The shape of `-o json` and `-o yaml`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StatusView {
    /// Fleets, by callsign.
    pub(crate) fleets: Vec<FleetView>,
    /// Clusters that could not be asked.
    pub(crate) unreachable: Vec<UnreachableView>,
    /// Clusters that answered and hold no MultiCluster where it was looked.
    pub(crate) empty: Vec<String>,
}

impl StatusView {
    /// The same, with commands that can be pasted.
    pub(crate) fn completed(mut self, hints: &Hints) -> Self {
        let several = self.fleets.len() > 1;
        for fleet in &mut self.fleets {
            let hints = hints.of_fleet(several.then_some(&fleet.callsign));
            let conditions = fleet.members.iter_mut().flat_map(|member| &mut member.conditions);
            let history = fleet.history.iter_mut().map(|entry| &mut entry.message);
            let database = fleet.database.iter_mut().flat_map(DatabaseView::messages);
            let messages = conditions.map(|one| &mut one.message).chain(history).chain(database);
            for message in messages.chain(&mut fleet.alarms) {
                *message = hints.complete(message);
            }
        }
        for cluster in &mut self.unreachable {
            cluster.reason = hints.complete(&cluster.reason);
        }
        self
    }
}

/// A cluster that could not be asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct UnreachableView {
    /// Its context.
    pub(crate) context: String,
    /// Why, and what to do.
    pub(crate) reason: String,
}

/// One fleet.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FleetView {
    /// Its name; empty for objects without one.
    pub(crate) callsign: String,
    /// Who leads by its own account; more than one is a split, none may be an election.
    pub(crate) leaders: Vec<LeaderView>,
    /// Whom the members follow, if none of the clusters asked holds the leader.
    pub(crate) followed: Option<String>,
    /// Who led last, if none of the clusters asked leads and none says whom it follows.
    pub(crate) led_last: Option<LedLastView>,
    /// The highest term seen.
    pub(crate) term: i64,
    /// The mode in force, if any member has stored one.
    pub(crate) mode: Option<String>,
    /// Set while an operator has paused the fleet.
    pub(crate) pause: Option<PauseView>,
    /// Set if the payload does not serve, or runs in more than one cluster.
    pub(crate) payload_alarm: Option<String>,
    /// What does not fit together, worst first.
    pub(crate) alarms: Vec<String>,
    /// The members.
    pub(crate) members: Vec<MemberView>,
    /// Absent without a database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) database: Option<DatabaseView>,
    /// What happened lately, oldest first.
    pub(crate) history: Vec<HistoryView>,
}

impl FleetView {
    /// A caveat for each status that could not be checked for staleness.
    pub(crate) fn caveats(&self) -> impl Iterator<Item = &String> {
        self.members.iter().filter_map(|member| member.unverified.as_ref())
    }

    /// Set while its database cannot commit, or may be unable to.
    pub(crate) fn commits_stopped(&self) -> Option<&CommitsStopped> {
        self.database.as_ref()?.commits_stopped.as_ref()
    }

    /// The sentence on stopped commits, unless they stopped for a move that is going well.
    pub(crate) fn commits_alarm(&self) -> Option<&String> {
        self.commits_stopped().filter(|stopped| stopped.alarm).map(|stopped| &stopped.message)
    }

    /// Whether the payload does not serve exactly once, or the database cannot commit.
    pub(crate) fn has_outage(&self) -> bool {
        self.payload_alarm.is_some() || self.commits_alarm().is_some()
    }

    /// Whether anything that is shown needs attention.
    pub(crate) fn has_trouble(&self) -> bool {
        self.problem().is_some()
    }

    /// The worst of what needs attention.
    pub(crate) fn problem(&self) -> Option<String> {
        let members = || self.members.iter().filter(|member| member.counts());
        let absent = |member: &MemberView| {
            let seen = member.seen.as_ref().filter(|seen| seen.state != "Alive")?;
            Some(format!("{} is {}", member.member, seen.state))
        };
        let failing = |member: &MemberView| {
            let conditions = member.conditions.iter().filter(|one| !one.is_mild());
            let cause = conditions.min_by_key(|one| (one.kind != "Stalled", one.kind != "Joined"))?;
            Some(format!("{} {}: {}", member.member, cause.reason, cause.message))
        };
        // Without the leader's status nobody has seen the payload serve.
        let leaderless = || match &self.followed {
            Some(leader) => {
                format!("the cluster of the leader, {leader}, is unreachable or not in --context")
            }
            None => members().find_map(failing).map_or("no leader".into(), |why| format!("no leader: {why}")),
        };
        let worst = (self.payload_alarm.as_ref().or(self.commits_alarm()).or(self.alarms.first()).cloned())
            .or_else(|| self.leaders.is_empty().then(leaderless))
            .or_else(|| members().find_map(absent))
            .or_else(|| self.database.as_ref()?.obstacles().next())
            .or_else(|| members().find_map(failing))?;
        // An alarm names only the symptom. The cause goes first, because the summary cuts the line short.
        let stalled = members().filter(|member| !member.daemon_down).find_map(|member| {
            let stalled = member.conditions.iter().find(|one| one.kind == "Stalled")?;
            Some(format!("{} {}", member.member, stalled.reason))
        });
        Some(match stalled {
            Some(cause) if !worst.contains(&cause) => format!("{cause}; {worst}"),
            _ => worst,
        })
    }
}

/// A member that says it leads.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct LeaderView {
    /// Its name.
    pub(crate) member: String,
    /// Under which term.
    pub(crate) term: i64,
    /// Since when.
    pub(crate) since: Option<Timestamp>,
}

/// An operator stopped everything that moves the lead by itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct PauseView {
    /// Since when.
    pub(crate) since: Option<Timestamp>,
    /// Why.
    pub(crate) reason: String,
}

/// Who led last by its own record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LedLastView {
    /// Its name.
    pub(crate) member: String,
    /// Under which term.
    pub(crate) term: i64,
    /// Objects of its payload that were applied and are not known to be gone.
    pub(crate) payload_objects: usize,
}

/// One member.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MemberView {
    /// Its name.
    pub(crate) member: String,
    /// The context that holds its object; `None`: known from others only.
    pub(crate) context: Option<String>,
    /// The object's namespace.
    pub(crate) namespace: Option<String>,
    /// Its role by its own account, else by that of others.
    pub(crate) role: Option<String>,
    /// Its rank.
    pub(crate) rank: Option<i64>,
    /// Its own word on whether all is well.
    pub(crate) ready: Option<bool>,
    /// Objects of the payload that are ready, and all.
    pub(crate) payload: Option<PayloadView>,
    /// Whether its payload differs from the leader's; absent for the leader, and if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payload_differs: Option<bool>,
    /// Absent if the guard is not in use, or its daemon is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guard: Option<GuardCount>,
    /// How the leader (or whoever knows) sees it.
    pub(crate) seen: Option<SeenView>,
    /// Where others reach it.
    pub(crate) address: Option<String>,
    /// Whom it follows.
    pub(crate) leader: Option<String>,
    /// Its term.
    pub(crate) term: Option<i64>,
    /// Who serves it.
    pub(crate) holder: Option<String>,
    /// How long nobody leads at the most if the leader fails now, as this member reckons.
    pub(crate) worst_case_failover: Option<WorstCaseStatus>,
    /// Its daemon is down, cannot write, or is being replaced: role, readiness, term and conditions are what was
    /// written last.
    pub(crate) daemon_down: bool,
    /// Set if its status is out of date although its daemon may be running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stale: Option<String>,
    /// Set if nothing shows whether its daemon still maintains its status.
    #[serde(skip)]
    pub(crate) unverified: Option<String>,
    /// What runs in its cluster, whatever its status says.
    #[serde(skip)]
    pub(crate) workloads: Workloads,
    /// It led when it last wrote, and may do so still.
    pub(crate) may_lead: bool,
    /// An operator said that it will not come back.
    pub(crate) forgotten: bool,
    /// Set if it leads only when no other member can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) drained: Option<Drain>,
    /// Conditions that are not fine.
    pub(crate) conditions: Vec<ConditionView>,
}

impl MemberView {
    /// Whether it is stepping down, by its own current status.
    pub(crate) fn is_stopping(&self) -> bool {
        let is_current = self.context.is_some() && !self.daemon_down;
        is_current && self.role.as_deref() == Some(Role::Stopping.as_str())
    }

    /// Whether it is a member still: not once it left or an operator said that it will not come back.
    pub(crate) fn counts(&self) -> bool {
        !self.forgotten && self.seen.as_ref().is_none_or(|seen| seen.state != "Left")
    }

    /// Whether it has a cluster that told nothing. A witness has none.
    pub(crate) fn is_unasked(&self) -> bool {
        self.context.is_none() && self.counts() && self.role.as_deref() != Some(Role::Witness.as_str())
    }
}

/// How much of the payload is there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct PayloadView {
    /// Ready objects.
    pub(crate) ready: usize,
    /// All objects in the inventory.
    pub(crate) total: usize,
}

/// How others see a member.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct SeenView {
    /// Who sees it so.
    pub(crate) by: String,
    /// Alive, Suspect, Away, Down or Left.
    pub(crate) state: String,
    /// Since when.
    pub(crate) since: Option<Timestamp>,
}

/// A condition that is not fine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ConditionView {
    /// Which.
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// Its status.
    pub(crate) status: String,
    /// Why, in one word.
    pub(crate) reason: String,
    /// Why, in a sentence.
    pub(crate) message: String,
}

impl ConditionView {
    /// Whether it is only a warning.
    pub(crate) fn is_mild(&self) -> bool {
        MILD.contains(&self.reason.as_str()) || (self.kind == "Ready" && self.status == "True")
    }
}

/// One thing that happened.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct HistoryView {
    /// When.
    pub(crate) time: Timestamp,
    /// Who says so.
    pub(crate) member: String,
    /// What, in one word.
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// Under which term.
    pub(crate) term: i64,
    /// A sentence.
    pub(crate) message: String,
}
