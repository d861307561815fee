//! Chooses the mode and the voters of a new fleet.

use serde_json::{Value, json};

use super::args::Mode;
use crate::exit::{Exit, Stop};

/// The limit of `spec.election.voters`.
const MAX_VOTERS: usize = 9;

/// `mode` and `voters` of `spec.election`, as a merge patch.
pub(super) fn choose(wanted: Option<Mode>, clusters: &[&str], witness: Option<&str>) -> Result<Value, Stop> {
    // Their number has to be odd. The witness votes only where the clusters alone would be even.
    let mut voters = clusters[..clusters.len().min(MAX_VOTERS)].to_vec();
    match witness {
        _ if voters.len() % 2 == 1 => {}
        Some(witness) => voters.push(witness),
        None => drop(voters.pop()),
    }
    match (wanted, voters.len() >= 3) {
        (None | Some(Mode::Quorum), true) => Ok(json!({"mode": "Quorum", "voters": voters})),
        (Some(Mode::Quorum), false) => Err(Stop::new(
            Exit::Usage,
            "Quorum mode needs a third vote: add a cluster to --to, or a witness with flagship connect --witness",
        )),
        (Some(Mode::Availability), _) | (None, false) => Ok(json!({"mode": "Availability", "voters": null})),
    }
}

/// What the mode means for the application.
pub(super) fn describe(election: &Value) -> String {
    match election["voters"].as_array().filter(|voters| !voters.is_empty()) {
        Some(voters) => format!(
            "Quorum mode, with the votes of {}: only a cluster with the majority runs the application, and without a majority \
             it is stopped.",
            crate::application::objects::listed(voters.iter().filter_map(Value::as_str))
        ),
        None => "Availability mode: if the clusters cannot reach each other, each runs the application until they can. Quorum \
                 mode prevents that, and needs a witness or a third cluster."
            .into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_is_chosen_where_a_third_vote_exists() {
        let voters = |clusters: &[&str], witness| choose(None, clusters, witness).unwrap()["voters"].take();
        assert_eq!(voters(&["a", "b"], None), Value::Null);
        assert_eq!(voters(&["a", "b"], Some("w")), json!(["a", "b", "w"]));
        assert_eq!(voters(&["a", "b", "c"], Some("w")), json!(["a", "b", "c"]));
        assert_eq!(voters(&["a", "b", "c", "d"], None), json!(["a", "b", "c"]));
        assert_eq!(voters(&["a"; 10], Some("w")).as_array().unwrap().len(), MAX_VOTERS);
        assert_eq!(choose(Some(Mode::Availability), &["a", "b", "c"], None).unwrap()["mode"], "Availability");
        assert_eq!(choose(Some(Mode::Quorum), &["a", "b"], None).unwrap_err().exit, Exit::Usage);
    }
}
