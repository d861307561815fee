//! The in-sync set of a database: it decides who may lead, and the leader changes it (E150 to E154).

use flagship_types::quorum::has_majority;
use flagship_types::{
    ConfigVersion, DatabaseCopy, DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, FleetConfig,
    InSyncSet, Instant, MemberName, Mode,
};

use crate::election::Election;
use crate::io::{Claim, NoForce, Permit, Presence, ResignReason};
use crate::planted::PlantedBug;
use crate::roles::fresh_term::REFRESH_EVERY;
use crate::state::peer::{Paced, Peer};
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
        view.quorum = self.config().mode == Mode::Quorum;
        let standby = self
            .in_sync()
            .and_then(|set| self.peers.get(&set.standby.as_ref().or(set.successor.as_ref())?.member));
        view.has_standby_left = standby.is_some_and(|peer| peer.view.presence == Presence::Left);
        let mut sites = self.other_copies();
        view.peer =
            sites.next().filter(|_| sites.next().is_none()).map(|(name, report)| (name.clone(), report));
        view
    }

    /// Replaces or removes the set, if this member leads and the configuration still has the version that the caller saw.
    pub fn propose_in_sync(&mut self, seen: ConfigVersion, set: Option<InSyncSet>, now: Instant) {
        self.handle_timeout(now);
        let leads = matches!(self.database_duty(), DatabaseDuty::Lead { .. } | DatabaseDuty::Demote);
        if leads
            && self.config().version == seen
            && set.as_ref().is_none_or(|set| set.primary.member == self.me)
        {
            self.write_set(set);
            self.handle_timeout(now);
        }
    }

    pub(crate) fn write_set(&mut self, set: Option<InSyncSet>) {
        self.rewrite_config(self.term(), FleetConfig { in_sync: set.map(Box::new), ..self.config().clone() });
    }

    /// A promotion or hanging commits may be waiting for a set, which is announced only once it is stored.
    pub(crate) fn announce_set_soon(&mut self) {
        if self.database.is_some() {
            for peer in self.peers.values_mut() {
                peer.hasten(Paced::Announce);
            }
        }
    }

    pub(crate) fn in_sync(&self) -> Option<&InSyncSet> {
        self.config().in_sync.as_deref()
    }

    fn other_copies(&self) -> impl Iterator<Item = (&MemberName, DatabaseReport)> {
        self.peers
            .values()
            .filter(|p| p.is_present())
            .filter_map(|p| Some((p.name(), p.metadata()?.database?)))
    }

    fn database_duty(&self) -> DatabaseDuty {
        let (config, is_free) = (self.config(), self.quorum().is_none());
        let is_removed = self.orders.retired == Some(ResignReason::Removal);
        match (self.permit(self.now), &self.stage) {
            (Some(Permit::Apply { term }), _) if is_free || config.version.term() == term => {
                DatabaseDuty::Lead { is_committed: self.is_set_committed() }
            }
            (Some(Permit::Delete { term }), Stage::Stopping(stopping)) => match self.stored_successor() {
                _ if matches!(stopping.reason, ResignReason::LeaseLost | ResignReason::Superseded) => {
                    DatabaseDuty::Halt
                }
                _ if term != self.term() => DatabaseDuty::Halt,
                Some(_) if is_free || self.lease_until().is_some() => DatabaseDuty::Demote,
                Some(_) => DatabaseDuty::Hold,
                None if is_removed => DatabaseDuty::Leave,
                None => DatabaseDuty::Halt,
            },
            (Some(Permit::Delete { .. }), _) if self.record.may_vote && !is_removed => DatabaseDuty::Follow,
            _ => DatabaseDuty::Hold,
        }
    }

    /// A voter has stored a new set. Only a renewal commits it, and a promotion or hanging commits may be waiting (E151).
    pub(crate) fn confirm_set_soon(&mut self, voter: &MemberName) {
        if self.in_sync().is_some() && self.database_duty() == (DatabaseDuty::Lead { is_committed: false }) {
            self.hasten_renewal(voter);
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
        let own = self.database.map(|own| (&self.me, own));
        let mut others = self
            .other_copies()
            .chain(own)
            .filter(|(name, _)| *name != member)
            .map(|(_, other)| other.role)
            .peekable();
        let allows = match (self.in_sync(), report) {
            // Without a majority, nothing could revoke the token (E160).
            (Some(InSyncSet { successor: Some(successor), token: Some(_), .. }), Some(report))
                if self.quorum().is_none() && !self.is_rebuilt(successor) =>
            {
                successor.is(member, report)
            }
            (Some(set), Some(report)) => set.eligible().any(|copy| copy.is(member, report)),
            (Some(_), None) => false,
            (None, Some(report)) => match report.role {
                DatabaseRole::Primary => others.all(|role| role != DatabaseRole::Primary),
                DatabaseRole::Empty => {
                    others.peek().is_some() && others.all(|role| role == DatabaseRole::Empty)
                }
                _ => false,
            },
            (None, None) => self.database.is_none(),
        };
        allows || self.has(PlantedBug::StaleCopyLeads)
    }

    /// Whether that peer has replaced its copy, without having written a newer set.
    fn is_rebuilt(&self, copy: &DatabaseCopy) -> bool {
        let metadata = self.peers.get(&copy.member).and_then(Peer::metadata);
        let report = metadata.filter(|m| m.config == self.config().version).and_then(|m| m.database);
        report.is_some_and(|report| report.id != 0 && ![report.id, report.instance].contains(&copy.id))
    }

    /// Availability: another member has been forced to lead, and its set has arrived.
    pub(crate) fn is_replaced_as_primary(&self) -> bool {
        self.quorum().is_none()
            && self.in_sync().is_some_and(|set| set.eligible().all(|copy| copy.member != self.me))
    }

    /// Whether an earlier leader wrote that version. If this one was elected without it, it was never committed, and its
    /// set may lack this leader (E151).
    pub(crate) fn is_abandoned(&self, version: ConfigVersion) -> bool {
        let term = if let Stage::Leader(lead) = &self.stage { Some(lead.term) } else { self.record.held };
        self.in_sync().is_some()
            && term.is_some_and(|term| version.term() < term)
            && !self.has(PlantedBug::AbandonedSetAdopted)
    }

    /// A claimant checks this itself, unless its release does not know the set.
    pub(crate) fn is_outside_set(&self, claimant: &MemberName, claim: &Claim) -> bool {
        let set = claim.config.in_sync.as_deref().or(self.in_sync());
        set.is_some_and(|set| set.eligible().all(|copy| copy.member != *claimant))
            && !self.has(PlantedBug::StaleCopyLeads)
    }

    /// An older release passes configurations on without the set. A member without a record needs their version even so (E153).
    pub(crate) fn would_lose_set(&self, from: &MemberName, relayed: &FleetConfig) -> bool {
        let Some(set) = self.in_sync() else { return false };
        // That member removed the set on purpose, and may have lost its lease before it could announce that.
        let has_released = set.eligible().any(|copy| copy.member == *from)
            && self
                .peers
                .get(from)
                .and_then(Peer::metadata)
                .is_some_and(|metadata| metadata.database.is_none());
        self.record.may_vote && relayed.in_sync.is_none() && !has_released
    }

    /// A leader does not announce a version again that this member already has from an older release (E153).
    pub(crate) fn ask_for_set(&mut self) {
        if self.database.is_some() && self.in_sync().is_none() {
            let has_copy = |p: &Peer| p.metadata().is_some_and(|metadata| metadata.database.is_some());
            for leader in self.names(|p| p.is_linked() && p.says_it_leads() && has_copy(p)) {
                self.ask_record(&leader);
            }
        }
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

    /// The set after `force-lead` (E154). An empty copy never replaces one that may have data.
    pub(crate) fn forced_set(&self) -> Result<Option<InSyncSet>, NoForce> {
        let Some(report) = self.database else {
            return if self.in_sync().is_none() { Ok(None) } else { Err(NoForce::NoDatabase) };
        };
        let id = match report.role {
            DatabaseRole::Empty
                if self.other_copies().map(|(_, other)| other.role).eq([DatabaseRole::Empty]) =>
            {
                report.id
            }
            DatabaseRole::Empty | DatabaseRole::Unknown => return Err(NoForce::NoDatabase),
            _ => report.instance,
        };
        Ok(Some(InSyncSet::new(DatabaseCopy { member: self.me.clone(), id }, None)))
    }

    /// Whether this member leads, but only `force-lead` lets it use its copy.
    pub(crate) fn is_promotion_blocked(&self) -> bool {
        let awaits_log = self.in_sync().is_some_and(|set| set.successor.as_ref() == Some(&set.primary));
        matches!(self.database_duty(), DatabaseDuty::Lead { .. })
            && (awaits_log || !self.is_in_sync() || self.database.is_some_and(|own| own.behind))
    }
}
