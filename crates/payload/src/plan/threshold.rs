//! How many available pods a workload needs to serve.

use flagship_k8s_api::MIN_AVAILABLE_ANNOTATION;
use serde_json::Value;

use crate::manifest::ParseWarning;
use crate::plan::object::PlannedObject;

/// The value of [`MIN_AVAILABLE_ANNOTATION`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Threshold {
    Exempt,
    Pods(u32),
    Percent(u32),
}

impl Threshold {
    pub(crate) fn of(object: &Value) -> Option<Self> {
        Self::parse(object["metadata"]["annotations"][MIN_AVAILABLE_ANNOTATION].as_str()?)
    }

    fn parse(text: &str) -> Option<Self> {
        let percent = text.trim().strip_suffix('%');
        match (percent.unwrap_or(text.trim()).parse().ok()?, percent) {
            (0, _) => Some(Self::Exempt),
            (pods, None) => Some(Self::Pods(pods)),
            (percent, Some(_)) => (percent <= 100).then_some(Self::Percent(percent)),
        }
    }

    /// Never more than are desired: scaling down is no failure.
    pub(crate) fn required(self, desired: u64) -> u64 {
        match self {
            Self::Exempt => 0,
            Self::Pods(pods) => desired.min(pods.into()),
            Self::Percent(percent) => desired.saturating_mul(percent.into()).div_ceil(100),
        }
    }
}

/// Warns of an annotation that is ignored.
pub(crate) fn invalid(object: &PlannedObject) -> Option<ParseWarning> {
    let text = object.annotations().remove(MIN_AVAILABLE_ANNOTATION)?;
    let message = format!(
        "{}: ignoring invalid {MIN_AVAILABLE_ANNOTATION} {text:?}: use a number of pods, a percentage up to \
         100%, or \"0\" to exempt the workload",
        object.id
    );
    let place = object.place.clone();
    Threshold::parse(&text).is_none().then_some(ParseWarning { line: place.line, place, message })
}
