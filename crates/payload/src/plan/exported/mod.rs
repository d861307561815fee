//! Makes the output of `kubectl get -o yaml` portable: drops the fields that its cluster assigned, and skips the objects
//! that controllers create.

pub(crate) mod fields;
pub(crate) mod generated;

use crate::manifest::ParseWarning;
use crate::model::object::{ObjectId, Place};
use fields::Assigned;

/// `creator` is set if the object is skipped.
pub(super) fn warnings(
    id: &ObjectId,
    place: &Place,
    creator: Option<&str>,
    assigned: &Assigned,
) -> Vec<ParseWarning> {
    let warning = |text: &String| ParseWarning {
        place: place.clone(),
        line: place.line,
        message: format!("{id} {text}"),
    };
    match creator {
        Some(creator) => {
            vec![warning(&format!("is skipped because {creator} creates it: remove it from the payload"))]
        }
        None => assigned.warnings.iter().map(warning).collect(),
    }
}

#[cfg(test)]
mod tests;
