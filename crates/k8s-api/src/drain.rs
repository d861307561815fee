//! The annotation with which `flagship drain` keeps the lead off a member. Unlike an order, it stays on the object.

use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};

use crate::conditions::{self, ConditionType};
use crate::spec::MultiCluster;
use crate::status::MultiClusterStatus;

/// Annotation on a MultiCluster: this member leads only if no other member can. Its value is a [`Drain`].
pub const DRAINED_ANNOTATION: &str = "kube-vip.io/drained";

/// The value of [`DRAINED_ANNOTATION`], as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Drain {
    /// Why, in the administrator's words.
    pub reason: String,
    /// The term that the member held when it was drained. The daemon leaves that lead to a switchover, so the command
    /// line decides how many payloads move concurrently.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
}

impl Drain {
    /// Part of the message of the condition `Leading` once the daemon enforces the annotation. Older daemons ignore it.
    pub const CONFIRMATION: &str = "; this member is drained";

    /// For a member that holds this term, if any.
    pub fn new(reason: &str, term: Option<i64>) -> Self {
        Self { reason: reason.into(), term }
    }

    /// The annotation's value.
    pub fn to_value(&self) -> String {
        // A string and a number always serialize.
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl MultiCluster {
    /// Any value drains the member: one that is not the expected JSON counts as an empty one.
    pub fn drain(&self) -> Option<Drain> {
        self.annotations()
            .get(DRAINED_ANNOTATION)
            .map(|value| serde_json::from_str(value).unwrap_or_default())
    }
}

impl MultiClusterStatus {
    /// Whether the daemon that wrote this status enforces a drain.
    pub fn confirms_drain(&self) -> bool {
        conditions::get(&self.conditions, ConditionType::Leading)
            .is_some_and(|leading| leading.message.contains(Drain::CONFIRMATION))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_value_drains() {
        let read = |value: &str| {
            let mut object = MultiCluster::default();
            object.annotations_mut().insert(DRAINED_ANNOTATION.into(), value.into());
            object.drain()
        };
        let drain = Drain::new("new \"racks\"", Some(7));
        assert_eq!(read(&drain.to_value()), Some(drain));
        for value in ["", "true", r#"{"term":"x"}"#] {
            assert_eq!(read(value), Some(Drain::default()), "{value}");
        }
        assert_eq!(MultiCluster::default().drain(), None);
    }
}
