//! The in-sync set and a member's database report, to protobuf and back.

use flagship_types::{DatabaseCopy, DatabaseReport, DatabaseRole, InSyncSet};

use crate::fields::member;
use crate::{DecodeError, pb};

const ROLES: [(DatabaseRole, pb::DatabaseRole); 6] = [
    (DatabaseRole::Primary, pb::DatabaseRole::Primary),
    (DatabaseRole::Standby, pb::DatabaseRole::Standby),
    (DatabaseRole::Empty, pb::DatabaseRole::Empty),
    (DatabaseRole::Halted, pb::DatabaseRole::Halted),
    (DatabaseRole::Diverged, pb::DatabaseRole::Diverged),
    (DatabaseRole::Unrelated, pb::DatabaseRole::Unrelated),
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
    let role = ROLES.iter().find(|(own, _)| *own == report.role).map(|(_, sent)| *sent).unwrap_or_default();
    pb::DatabaseReport { id: report.id, role: role.into(), instance: report.instance, ready: report.ready }
}

pub(crate) fn decode_report(report: pb::DatabaseReport) -> DatabaseReport {
    let role = ROLES.iter().find(|(_, sent)| *sent == report.role()).map(|(own, _)| *own).unwrap_or_default();
    DatabaseReport::new(report.id, report.instance, role, report.ready)
}
