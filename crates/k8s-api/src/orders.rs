//! What an operator asks of a fleet through an annotation on one member's object, and the answer in its status.

use flagship_types::{MemberName, Term};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Annotation on the leader's MultiCluster: pause the fleet. Its value is an [`OperatorOrder`].
pub const PAUSE_ANNOTATION: &str = "kube-vip.io/pause";
/// Annotation on the leader's MultiCluster, or with nobody leading on a candidate's: end the pause.
pub const RESUME_ANNOTATION: &str = "kube-vip.io/resume";
/// Annotation on the leader's MultiCluster: move the lead.
pub const SWITCHOVER_ANNOTATION: &str = "kube-vip.io/switchover";
/// Annotation on the MultiCluster that is to lead: take the lead without the grants of others.
pub const FORCE_LEAD_ANNOTATION: &str = "kube-vip.io/force-lead";

/// What an operator can ask of a fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OrderKind {
    /// Nothing moves the lead by itself any more.
    Pause,
    /// The pause ends.
    Resume,
    /// The lead moves.
    Switchover,
    /// The lead is taken without the grants of others.
    ForceLead,
}

impl OrderKind {
    /// All there are.
    pub const ALL: [Self; 4] = [Self::Pause, Self::Resume, Self::Switchover, Self::ForceLead];

    /// The order that this annotation gives.
    pub fn of(annotation: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.annotation() == annotation)
    }

    /// The annotation that gives the order.
    pub fn annotation(self) -> &'static str {
        match self {
            Self::Pause => PAUSE_ANNOTATION,
            Self::Resume => RESUME_ANNOTATION,
            Self::Switchover => SWITCHOVER_ANNOTATION,
            Self::ForceLead => FORCE_LEAD_ANNOTATION,
        }
    }

    /// What is typed to give it.
    pub fn verb(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Switchover => "switchover",
            Self::ForceLead => "fleet force-lead",
        }
    }
}

/// Members that one order may name: more than a fleet has that may lead.
const MAX_STOPPED: usize = 64;

/// The value of an order's annotation, as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OperatorOrder {
    /// Told again with the answer, so that who asked knows it from others; anything that is not used twice.
    pub id: String,
    /// Why, in the operator's words; shown in the Event and the history.
    #[serde(default)]
    pub reason: String,
    /// A switchover: to this member; absent: to the best.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<MemberNameText>,
    /// A switchover: only say who would get the lead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
    /// A lead by force: the highest term that the operator knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub above_term: Option<u64>,
    /// A lead by force: whom the operator stopped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stopped: Vec<MemberNameText>,
}

/// A member's name in an annotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct MemberNameText(pub MemberName);

impl TryFrom<String> for MemberNameText {
    type Error = flagship_types::NameError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        MemberName::new(&text).map(Self)
    }
}

impl From<MemberNameText> for String {
    fn from(name: MemberNameText) -> Self {
        name.0.to_string()
    }
}

/// Why the value of an order's annotation was refused. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// Not the expected JSON.
    #[error("the value is not a valid command: {0}; set it with `flagship {1}`")]
    Json(serde_json::Error, &'static str),
    /// Longer than anything flagship writes.
    #[error("the value has {0} bytes: at most {max} are allowed", max = OperatorOrder::MAX_BYTES)]
    TooLong(usize),
    /// More names than a fleet has members that may lead.
    #[error("the value lists {0} stopped members: at most {MAX_STOPPED} are allowed")]
    TooMany(usize),
    /// The term is missing.
    #[error("the value has no aboveTerm: set it with `flagship fleet force-lead --above-term N`")]
    NoTerm,
}

impl OperatorOrder {
    /// The longest value that is read.
    pub const MAX_BYTES: usize = 20_000;

    /// Reads the value of this annotation.
    pub fn parse(key: &str, value: &str) -> Result<Self, OrderError> {
        if value.len() > Self::MAX_BYTES {
            return Err(OrderError::TooLong(value.len()));
        }
        let order: Self = serde_json::from_str(value).map_err(|error| OrderError::Json(error, verb(key)))?;
        if order.stopped.len() > MAX_STOPPED {
            return Err(OrderError::TooMany(order.stopped.len()));
        }
        if key == FORCE_LEAD_ANNOTATION && order.above_term.is_none() {
            return Err(OrderError::NoTerm);
        }
        Ok(order)
    }

    /// The highest term that the operator knows.
    pub fn above(&self) -> Term {
        Term(self.above_term.unwrap_or_default())
    }

    /// The annotation's value.
    pub fn to_value(&self) -> String {
        // A struct of strings, numbers and lists always serialises.
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// What is typed to give the order of this annotation. One that no order has counts as a lead by force, as in the first
/// release: for words only, [`OrderKind::of`] is what decides by.
pub fn verb(key: &str) -> &'static str {
    OrderKind::of(key).unwrap_or(OrderKind::ForceLead).verb()
}

/// The result of an administrator's command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OrderAnswer {
    /// The command's ID.
    pub id: String,
    /// The command: pause, resume, switchover or fleet force-lead.
    pub verb: String,
    /// Whether the command was accepted. If not, nothing was changed.
    pub accepted: bool,
    /// What happens next, or why the command was rejected.
    pub message: String,
    /// The target member of a switchover. Absent if it was rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// When the command was answered.
    pub time: Time,
}

impl OrderAnswer {
    /// Precedes each warning at the end of `message`.
    pub const WARNING: &str = ". Warning: ";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_round_trip_and_refuse_garbage() {
        let name = |name: &str| MemberNameText(MemberName::new(name).unwrap());
        let order = OperatorOrder {
            id: "1-2".into(),
            reason: "burnt \"down\"".into(),
            to: Some(name("sheffield")),
            dry_run: true,
            above_term: Some(7),
            stopped: vec![name("newyork")],
        };
        assert_eq!(OperatorOrder::parse(FORCE_LEAD_ANNOTATION, &order.to_value()).unwrap(), order);
        for bad in
            ["", "true", "{}", r#"{"id":1}"#, r#"{"id":"x","to":"a/b"}"#, r#"{"id":"x","stopped":["A"]}"#]
        {
            let error = OperatorOrder::parse(SWITCHOVER_ANNOTATION, bad).unwrap_err().to_string();
            assert!(error.contains("flagship switchover"), "{bad}: {error}");
        }
        let none = OperatorOrder::parse(FORCE_LEAD_ANNOTATION, r#"{"id":"x"}"#);
        assert!(matches!(none, Err(OrderError::NoTerm)));
        assert!(OperatorOrder::parse(PAUSE_ANNOTATION, r#"{"id":"x"}"#).is_ok());
        let long = "x".repeat(OperatorOrder::MAX_BYTES + 1);
        assert!(matches!(OperatorOrder::parse(PAUSE_ANNOTATION, &long), Err(OrderError::TooLong(_))));
        let many = OperatorOrder { stopped: vec![name("a"); MAX_STOPPED + 1], ..order };
        assert!(matches!(
            OperatorOrder::parse(FORCE_LEAD_ANNOTATION, &many.to_value()),
            Err(OrderError::TooMany(_))
        ));
    }
}
