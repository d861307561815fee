//! A database's in-sync set as it is stored in `status.configuration`.

use flagship_types::{DatabaseCopy, InSyncSet, MemberName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The copies of the database that have every acknowledged commit. Its numbers are hexadecimal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InSyncStatus {
    /// The copy that takes writes, or is about to.
    pub primary: DatabaseCopyStatus,
    /// The copy that commits wait for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<DatabaseCopyStatus>,
    /// The target of a planned move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successor: Option<DatabaseCopyStatus>,
    /// The demotion token of a planned move. It names a log position, and is not a credential.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// A hash of the database's system identifier.
    pub identity: String,
    /// The log position of the last promotion, until the other copy follows.
    pub fork: String,
    /// Since when there is no standby, in seconds of Unix time.
    pub alone_since: String,
}

/// One member's copy of the database.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct DatabaseCopyStatus {
    /// The member in whose cluster it runs.
    pub member: String,
    /// Changes when the data is replaced.
    pub id: String,
}

impl From<&InSyncSet> for InSyncStatus {
    fn from(set: &InSyncSet) -> Self {
        let hex = |number: u64| format!("{number:x}");
        let copy =
            |copy: &DatabaseCopy| DatabaseCopyStatus { member: copy.member.to_string(), id: hex(copy.id) };
        Self {
            primary: copy(&set.primary),
            standby: set.standby.as_ref().map(copy),
            successor: set.successor.as_ref().map(copy),
            token: set.token.clone(),
            identity: hex(set.identity),
            fork: hex(set.fork),
            alone_since: hex(set.alone_since),
        }
    }
}

impl InSyncStatus {
    /// The set that it describes.
    pub fn parse(&self) -> Result<InSyncSet, String> {
        let number = |text: &str| {
            u64::from_str_radix(text, 16).map_err(|_| format!("{text:?} is not a hexadecimal number"))
        };
        let copy = |copy: &DatabaseCopyStatus| -> Result<_, String> {
            let member = MemberName::new(&copy.member).map_err(|error| error.to_string())?;
            Ok(DatabaseCopy { member, id: number(&copy.id)? })
        };
        if self.standby.as_ref().is_some_and(|standby| standby.member == self.primary.member) {
            return Err("names a member twice".into());
        }
        let mut set = InSyncSet::new(copy(&self.primary)?, self.standby.as_ref().map(copy).transpose()?);
        set.successor = self.successor.as_ref().map(copy).transpose()?;
        set.token = self.token.clone().filter(|token| token.len() <= InSyncSet::MAX_TOKEN_BYTES);
        (set.identity, set.fork, set.alone_since) =
            (number(&self.identity)?, number(&self.fork)?, number(&self.alone_since)?);
        Ok(set)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_is_restored_or_refused() {
        let copy = |member: &str, id| DatabaseCopy { member: member.parse().unwrap(), id };
        let mut set = InSyncSet::new(copy("b", u64::MAX), Some(copy("a", 0)));
        (set.successor, set.token) = (Some(copy("a", 1)), Some("t".into()));
        (set.identity, set.fork, set.alone_since) = (17, 18, 19);
        let status = InSyncStatus::from(&set);
        assert_eq!(status.parse(), Ok(set));
        assert!(InSyncStatus { fork: "x".into(), ..status.clone() }.parse().is_err());
        assert!(InSyncStatus { standby: Some(status.primary.clone()), ..status }.parse().is_err());
    }
}
