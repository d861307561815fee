//! Lets the telemetry room count what the controller does: neither knows the other.

#![allow(clippy::disallowed_types, reason = "`Observer` has released signatures")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flagship_controller::{LeadPhase, ObservedCondition, Observer, PayloadResult};
use flagship_k8s_api::{DatabaseStatus, GuardStatus, MultiClusterStatus};
use flagship_node::NodeHandle;
use flagship_telemetry::{
    Condition, DatabaseCopyFigures, DatabaseFigures, Leadership, MemberRecorder, Outcome, Phase, Running,
    Telemetry,
};
use flagship_types::{Callsign, MemberName, Role};

type Members = BTreeMap<(Callsign, MemberName), Running>;

/// Hands what is observed to telemetry.
pub(crate) struct TelemetryObserver {
    telemetry: Telemetry,
    /// Guards that keep a member in the metrics: as many as this daemon serves.
    members: Arc<Mutex<Members>>,
}

impl TelemetryObserver {
    pub(crate) fn new(telemetry: Telemetry) -> Self {
        Self { telemetry, members: Arc::default() }
    }

    fn members(&self) -> MutexGuard<'_, Members> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn recorder(&self, callsign: &Callsign, member: &MemberName) -> Option<MemberRecorder> {
        self.telemetry.fleets().recorder(callsign, member)
    }
}

fn outcome(result: PayloadResult) -> Outcome {
    match result {
        PayloadResult::Success => Outcome::Success,
        PayloadResult::Failure => Outcome::Failure,
        PayloadResult::Superseded => Outcome::Superseded,
    }
}

fn database_figures(status: &DatabaseStatus) -> DatabaseFigures {
    let copies = status.members.iter().map(|copy| DatabaseCopyFigures {
        member: copy.name.clone(),
        role: copy.role.clone(),
        in_sync: copy.in_sync,
        lag_bytes: copy.lag_bytes.and_then(|lag| lag.try_into().ok()),
    });
    DatabaseFigures { durability: status.durability.into(), copies: copies.collect() }
}

impl Observer for TelemetryObserver {
    fn api_request(&self, verb: &'static str, code: u16) {
        self.telemetry.recorder().api_request(verb, code);
    }

    fn payload_applied(
        &self,
        callsign: &Callsign,
        member: &MemberName,
        result: PayloadResult,
        took: Duration,
    ) {
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.applied(took, outcome(result));
        }
    }

    fn lead_phase(&self, callsign: &Callsign, member: &MemberName, phase: LeadPhase, after: Duration) {
        let phase = match phase {
            LeadPhase::PayloadCreated => Phase::PayloadCreated,
            LeadPhase::PayloadReady => Phase::PayloadReady,
        };
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.lead_phase(phase, after);
        }
    }

    fn payload_deleted(
        &self,
        callsign: &Callsign,
        member: &MemberName,
        result: PayloadResult,
        took: Duration,
    ) {
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.deleted(took, outcome(result));
        }
    }

    fn payload_objects(&self, callsign: &Callsign, member: &MemberName, objects: usize) {
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.payload_objects(objects as u64);
        }
    }

    fn guard(&self, callsign: &Callsign, member: &MemberName, status: Option<&GuardStatus>) {
        let count = |pods: i64| pods.try_into().unwrap_or(0);
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.guarded_pods(status.map(|status| (count(status.guarded_pods), count(status.pods))));
        }
    }

    fn database(&self, callsign: &Callsign, member: &MemberName, status: Option<&DatabaseStatus>) {
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.database(status.map(database_figures));
        }
    }

    fn database_commit_wait(&self, callsign: &Callsign, member: &MemberName, wait: Option<Duration>) {
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.database_commit_wait(wait);
        }
    }

    fn reconcile_error(&self, callsign: &Callsign, member: &MemberName) {
        if let Some(recorder) = self.recorder(callsign, member) {
            recorder.reconcile_error();
        }
    }

    fn conditions(&self, uid: &str, conditions: &[ObservedCondition<'_>]) {
        let conditions = conditions.iter().map(|observed| {
            let ObservedCondition { callsign, member, namespace, name, status, reason } = *observed;
            Condition { callsign, member, namespace, name, status, reason }
        });
        self.telemetry.conditions().set(uid, conditions);
    }

    fn overheard(&self, member: &MemberName, status: &MultiClusterStatus) {
        let (Some(callsign), Some(role)) = (&status.callsign, &status.role) else { return };
        let leadership = Leadership {
            member: member.to_string(),
            role: role.clone(),
            leader: status.leader.clone(),
            term: status.term.and_then(|term| term.try_into().ok()).unwrap_or(0),
            leads: role == Role::Leader.as_str(),
        };
        self.telemetry.overheard().tell(callsign, leadership);
    }

    fn readiness(&self, state: Result<(), String>) {
        self.telemetry.readiness().set("controller", state);
    }

    fn member_gone(&self, callsign: &Callsign, member: &MemberName) {
        self.members().remove(&(callsign.clone(), member.clone()));
    }

    fn member_joined(&self, callsign: &Callsign, member: &MemberName, node: &NodeHandle) {
        let running = self.telemetry.fleets().add(node.clone());
        self.members().insert((callsign.clone(), member.clone()), running);
    }
}
