//! The in-sync set and a member's database report, to protobuf and back.

use flagship_types::{DatabaseCopy, DatabaseReport, DatabaseRole, InSyncSet, LogPosition, MoveObstacle};

use crate::DecodeError;
use crate::fields::member;
use crate::internal::pb;

const ROLES: [(DatabaseRole, pb::DatabaseRole); 6] = [
    (DatabaseRole::Primary, pb::DatabaseRole::Primary),
    (DatabaseRole::Standby, pb::DatabaseRole::Standby),
    (DatabaseRole::Empty, pb::DatabaseRole::Empty),
    (DatabaseRole::Halted, pb::DatabaseRole::Halted),
    (DatabaseRole::Diverged, pb::DatabaseRole::Diverged),
    (DatabaseRole::Unrelated, pb::DatabaseRole::Unrelated),
];
const OBSTACLES: [(MoveObstacle, pb::MoveObstacle); 4] = [
    (MoveObstacle::ReplayPaused, pb::MoveObstacle::ReplayPaused),
    (MoveObstacle::ReplayBehind, pb::MoveObstacle::ReplayBehind),
    (MoveObstacle::ParametersTooLow, pb::MoveObstacle::ParametersTooLow),
    (MoveObstacle::ArchiveFailing, pb::MoveObstacle::ArchiveFailing),
];

pub(crate) fn encode_set(set: &InSyncSet) -> pb::InSyncSet {
    let copy = |copy: &DatabaseCopy| pb::DatabaseCopy { member: copy.member.to_string(), id: copy.id };
    pb::InSyncSet {
        primary: Some(copy(&set.primary)),
        standby: set.standby.as_ref().map(copy),
        successor: set.successor.as_ref().map(copy),
        token: set.token.clone().unwrap_or_default(),
        identity: set.identity,
        fork: set.fork,
        alone_since: set.alone_since,
    }
}

pub(crate) fn decode_set(sent: &pb::InSyncSet) -> Result<Box<InSyncSet>, DecodeError> {
    let field = "config.in_sync";
    let copy = |copy: &pb::DatabaseCopy| {
        member(field, &copy.member).map(|member| DatabaseCopy { member, id: copy.id })
    };
    let primary = copy(sent.primary.as_ref().ok_or_else(|| DecodeError::new(field, "has no primary"))?)?;
    let mut set = InSyncSet::new(primary, sent.standby.as_ref().map(copy).transpose()?);
    if set.standby.as_ref().is_some_and(|standby| standby.member == set.primary.member) {
        return Err(DecodeError::new(field, "names a member twice"));
    }
    if sent.token.len() > InSyncSet::MAX_TOKEN_BYTES {
        return Err(DecodeError::new(field, "has a token that is too long"));
    }
    set.successor = sent.successor.as_ref().map(copy).transpose()?;
    set.token = Some(sent.token.clone()).filter(|token| !token.is_empty());
    (set.identity, set.fork, set.alone_since) = (sent.identity, sent.fork, sent.alone_since);
    Ok(Box::new(set))
}

pub(crate) fn encode_report(report: DatabaseReport) -> pb::DatabaseReport {
    let used = report.limits.iter().rposition(|limit| *limit != 0).map_or(0, |last| last + 1);
    pb::DatabaseReport {
        id: report.id,
        role: encode_variant(&ROLES, Some(report.role)),
        instance: report.instance,
        ready: report.ready,
        disconnected_at: report
            .disconnected_at
            .map(|end| pb::LogPosition { timeline: end.timeline, offset: end.offset }),
        obstacle: encode_variant(&OBSTACLES, report.obstacle),
        hands_over: report.hands_over,
        behind: report.behind,
        limits: report.limits[..used].to_vec(),
        replaced: report.replaced,
        promotable: report.promotable,
    }
}

pub(crate) fn decode_report(sent: &pb::DatabaseReport) -> DatabaseReport {
    let role = decode_variant(&ROLES, &sent.role()).unwrap_or_default();
    let mut report = DatabaseReport::new(sent.id, sent.instance, role, sent.ready);
    report.disconnected_at = sent.disconnected_at.map(|end| LogPosition::new(end.timeline, end.offset));
    report.obstacle = decode_variant(&OBSTACLES, &sent.obstacle());
    (report.hands_over, report.behind) = (sent.hands_over, sent.behind);
    report.limits.iter_mut().zip(&sent.limits).for_each(|(own, sent)| *own = *sent);
    (report.replaced, report.promotable) = (sent.replaced, sent.promotable);
    report
}

fn encode_variant<Own: Copy + PartialEq, Sent: Copy + Into<i32>>(
    all: &[(Own, Sent)],
    value: Option<Own>,
) -> i32 {
    all.iter().find(|(own, _)| Some(*own) == value).map_or(0, |(_, sent)| (*sent).into())
}

fn decode_variant<Own: Copy, Sent: PartialEq>(all: &[(Own, Sent)], value: &Sent) -> Option<Own> {
    all.iter().find(|(_, sent)| sent == value).map(|(own, _)| *own)
}
