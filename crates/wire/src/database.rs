//! The in-sync set and a member's database report, to protobuf and back.

use flagship_types::{DatabaseCopy, DatabaseReport, DatabaseRole, InSyncSet};

use crate::fields::member;
use crate::{DecodeError, pb};

pub(crate) fn encode_set(set: &InSyncSet) -> Vec<pb::DatabaseCopy> {
    let copies = [&set.primary].into_iter().chain(&set.standby);
    copies.map(|copy| pb::DatabaseCopy { member: copy.member.to_string(), id: copy.id }).collect()
}

pub(crate) fn decode_set(copies: &[pb::DatabaseCopy]) -> Result<Option<Box<InSyncSet>>, DecodeError> {
    let field = "config.in_sync";
    let copy = |copy: &pb::DatabaseCopy| {
        member(field, &copy.member).map(|member| DatabaseCopy { member, id: copy.id })
    };
    let set = match copies {
        [] => return Ok(None),
        [primary] => InSyncSet::new(copy(primary)?, None),
        [primary, standby] if primary.member != standby.member => {
            InSyncSet::new(copy(primary)?, Some(copy(standby)?))
        }
        _ => return Err(DecodeError::new(field, "must name one member, or two different ones")),
    };
    Ok(Some(Box::new(set)))
}

pub(crate) fn encode_report(report: DatabaseReport) -> pb::DatabaseReport {
    let role = match report.role {
        DatabaseRole::Primary => pb::DatabaseRole::Primary,
        DatabaseRole::Standby => pb::DatabaseRole::Standby,
        _ => pb::DatabaseRole::Unspecified,
    };
    pb::DatabaseReport { id: report.id, role: role.into() }
}

pub(crate) fn decode_report(report: pb::DatabaseReport) -> DatabaseReport {
    let role = match report.role() {
        pb::DatabaseRole::Primary => DatabaseRole::Primary,
        pb::DatabaseRole::Standby => DatabaseRole::Standby,
        pb::DatabaseRole::Unspecified => DatabaseRole::Unknown,
    };
    DatabaseReport::new(report.id, role)
}
