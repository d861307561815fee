//! Who would take over if the leader failed now, and why the others would not: one answer for `explain`, `check` and a
//! switchover that is refused.

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, MemberStatus, conditions};

/// The members that may follow the leader, by its word.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Heirs {
    /// Those that are fit, the best first.
    pub(crate) fit: Vec<String>,
    /// The others.
    pub(crate) unfit: Vec<Unfit>,
}

/// A member that could not take over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unfit {
    pub(crate) name: String,
    /// The leader's word: a sentence that begins with its name.
    pub(crate) seen: String,
    /// The same, with what it says itself.
    pub(crate) why: String,
}

/// `leader` is the leader's name and status; `own` has the status of a member whose cluster was asked: what is wrong there it
/// knows best.
pub(crate) fn heirs<'a>(
    (leader, status): (&str, &MultiClusterStatus),
    own: impl Fn(&str) -> Option<&'a MultiClusterStatus>,
) -> Heirs {
    let others = status.members.iter().filter(|row| row.name != leader && row.state != "Left");
    let may = |row: &&MemberStatus| row.role.as_deref() != Some("Witness");
    let (mut fit, unfit): (Vec<_>, Vec<_>) =
        others.filter(may).partition(|row| row.unfit.is_none() && row.state == "Alive");
    fit.sort_by(|a, b| b.rank.cmp(&a.rank).then_with(|| a.name.cmp(&b.name)));
    let why = |row: &MemberStatus| {
        let seen = row.unfit.clone().unwrap_or_else(|| format!("{} is {}", row.name, row.state));
        let why = match own(&row.name).and_then(trouble) {
            Some(says) => format!("{seen}; it reports: {says}"),
            None => seen.clone(),
        };
        Unfit { name: row.name.clone(), seen, why }
    };
    Heirs {
        fit: fit.into_iter().map(|row| row.name.clone()).collect(),
        unfit: unfit.into_iter().map(why).collect(),
    }
}

/// What a member says is wrong with it.
pub(crate) fn trouble(status: &MultiClusterStatus) -> Option<&str> {
    let ready = conditions::get(&status.conditions, ConditionType::Ready)?;
    (ready.status == "False").then_some(ready.message.as_str())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

    use super::*;

    fn row(name: &str, rank: i64, state: &str, unfit: Option<&str>) -> MemberStatus {
        let (name, state, unfit) = (name.into(), state.into(), unfit.map(Into::into));
        MemberStatus { name, state, rank: Some(rank), unfit, ..MemberStatus::default() }
    }

    #[test]
    fn the_best_fit_member_follows_and_the_others_say_themselves_what_is_wrong() {
        let members = vec![
            row("a", 9, "Alive", None),
            row("b", 8, "Alive", Some("b has a payload that its API server refuses")),
            row("c", 5, "Alive", None),
            row("d", 7, "Down", None),
        ];
        let status = MultiClusterStatus { members, ..MultiClusterStatus::default() };
        let ready = Condition {
            type_: "Ready".into(),
            status: "False".into(),
            reason: "ReferenceMissing".into(),
            message: "Deployment shop/web needs Secret shop/password".into(),
            last_transition_time: Time(jiff::Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        let b = MultiClusterStatus { conditions: vec![ready], ..MultiClusterStatus::default() };
        let found = heirs(("a", &status), |name| (name == "b").then_some(&b));
        assert_eq!(found.fit, ["c"]);
        assert_eq!(
            found.unfit.into_iter().map(|unfit| unfit.why).collect::<Vec<_>>(),
            [
                "b has a payload that its API server refuses; it reports: Deployment shop/web needs \
                 Secret shop/password",
                "d is Down"
            ]
        );
    }
}
