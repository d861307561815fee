//! The in-sync set of a database: it decides who may lead, and the leader changes it (E150 to E154).

use flagship_types::quorum::has_majority;
use flagship_types::{
    ConfigVersion, DatabaseCopy, DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, FleetConfig,
    InSyncSet, Instant, MemberName, Mode,
};

use crate::election::Election;
use crate::io::{Claim, Permit};
use crate::planted::PlantedBug;
use crate::roles::fresh_term::REFRESH_EVERY;
use crate::state::peer::Peer;
use crate::state::stage::Stage;

/// With fewer versions left in its term, a leader takes a fresh one.
const SPARE_VERSIONS: u64 = 16;

impl Election {
    /// Notes the state of this member's copy.
    pub fn report_database(&mut self, report: Option<DatabaseReport>, now: Instant) {
        self.database = report;
        self.handle_timeout(now);
    }

    /// The set, and what this member may do with its copy.
    pub fn database_view(&self) -> DatabaseView {
        let mut view = DatabaseView::default();
        view.duty = self.database_duty();
        view.in_sync = self.in_sync().cloned();
        view.version = self.config().version;
        let present = self.peers.values().filter(|p| p.is_present());
        let mut sites = present.filter_map(|p| Some((p.name().clone(), p.metadata()?.database?)));
        view.peer = sites.next().filter(|_| sites.next().is_none());
        view
    }

    /// Replaces the set, if this member leads and the configuration still has the version that the caller saw.
    pub fn propose_in_sync(&mut self, seen: ConfigVersion, set: InSyncSet, now: Instant) {
        self.handle_timeout(now);
        let leads = matches!(self.database_duty(), DatabaseDuty::Lead { .. });
        if leads && self.config().version == seen && set.primary.member == self.me {
            self.rewrite_config(
                self.term(),
                FleetConfig { in_sync: Some(Box::new(set)), ..self.config().clone() },
            );
            self.handle_timeout(now);
        }
    }

    pub(crate) fn in_sync(&self) -> Option<&InSyncSet> {
        self.config().in_sync.as_deref()
    }

    fn database_duty(&self) -> DatabaseDuty {
        let config = self.config();
        match (self.permit(self.now), &self.stage) {
            (Some(Permit::Apply { term }), _)
                if config.mode == Mode::Quorum && config.version.term() == term =>
            {
                DatabaseDuty::Lead { is_committed: self.is_set_committed() }
            }
            (Some(Permit::Delete { .. }), Stage::Standby) if self.record.may_vote => DatabaseDuty::Follow,
            _ => DatabaseDuty::Hold,
        }
    }

    /// E151. A voter also stores a configuration after it has elected another leader, but then it renews no lease.
    fn is_set_committed(&self) -> bool {
        let version = self.config().version;
        let confirms =
            |voter: &MemberName| *voter == self.me || self.lease.renewed_under.get(voter) == Some(&version);
        let mut configs = self.record.replaced.as_deref().into_iter().chain([self.config()]);
        let by_majority =
            configs.all(|config| config.mode != Mode::Quorum || has_majority(&config.voters, confirms));
        self.record.stored_config.version == version
            && (by_majority || self.has(PlantedBug::SetCommittedAlone))
    }

    /// Whether this member's copy allows it to lead (E150).
    pub(crate) fn is_in_sync(&self) -> bool {
        self.allows_lead(&self.me, self.database)
    }

    pub(crate) fn is_peer_in_sync(&self, peer: &Peer) -> bool {
        self.allows_lead(peer.name(), peer.metadata().and_then(|metadata| metadata.database))
    }

    fn allows_lead(&self, member: &MemberName, report: Option<DatabaseReport>) -> bool {
        let allows = match (self.in_sync(), report) {
            (Some(set), Some(report)) => set.id_of(member) == Some(report.id),
            (Some(_), None) => false,
            (None, Some(report)) => report.role == DatabaseRole::Primary,
            (None, None) => self.database.is_none(),
        };
        allows || self.has(PlantedBug::StaleCopyLeads)
    }

    /// Whether an earlier leader wrote that version. If this one was elected without it, it was never committed, and its
    /// set may lack this leader (E151).
    pub(crate) fn is_abandoned(&self, version: ConfigVersion) -> bool {
        let term = if let Stage::Leader(lead) = &self.stage { Some(lead.term) } else { self.record.held };
        self.in_sync().is_some() && term.is_some_and(|term| version.term() < term)
    }

    /// A claimant checks this itself, unless its release does not know the set.
    pub(crate) fn is_outside_set(&self, claimant: &MemberName, claim: &Claim) -> bool {
        let set = claim.config.in_sync.as_deref().or(self.in_sync());
        set.is_some_and(|set| set.id_of(claimant).is_none()) && !self.has(PlantedBug::StaleCopyLeads)
    }

    /// An older release passes configurations on without the set. A member without a record needs their version even so (E153).
    pub(crate) fn would_lose_set(&self, relayed: &FleetConfig) -> bool {
        self.record.may_vote && self.in_sync().is_some() && relayed.in_sync.is_none()
    }

    /// Completes a configuration that first arrived through an older release (E153).
    pub(crate) fn restore_set(&mut self, config: &FleetConfig) {
        if config.version == self.config().version && config.in_sync.is_some() && self.in_sync().is_none() {
            self.record.renew_config(config.clone());
            self.store_config();
        }
    }

    /// Without a version left, a lost standby could not be removed, and commits would hang (E152).
    pub(crate) fn keep_spare_versions(&mut self) {
        let Stage::Leader(lead) = self.stage else { return };
        let is_short =
            ConfigVersion(self.config().version.0.saturating_add(SPARE_VERSIONS)).term() > lead.term;
        if is_short
            && self.in_sync().is_some()
            && self.is_unhindered(&lead)
            && !self.has(PlantedBug::VersionsRunOut)
        {
            self.raise(lead, REFRESH_EVERY);
        }
    }

    /// The set after `force-lead` (E154).
    pub(crate) fn forced_set(&self) -> Option<Box<InSyncSet>> {
        let own = self.database.map(|report| DatabaseCopy { member: self.me.clone(), id: report.id });
        own.map(|own| Box::new(InSyncSet::new(own, None)))
    }
}
