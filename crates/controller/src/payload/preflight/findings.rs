//! Applies an administrator's overrides to one member's obstacles, and words the result.

use std::cmp::Reverse;

use flagship_node::Verdict;
use flagship_payload::{Check, IGNORE_PREFLIGHT_ANNOTATION, Obstacle, Owner, Severity};

use crate::api::lists::clauses;

/// Obstacles that one message spells out.
const MAX_NAMED: usize = 3;
/// Warnings that one message spells out; about as many as fit into it.
pub(crate) const MAX_WARNINGS: usize = 6;
/// The peer protocol and conditions cut longer texts.
const MAX_VERDICT_BYTES: usize = 1024;

pub(crate) struct Findings {
    /// The most severe first.
    obstacles: Vec<Obstacle>,
    /// The sentence that says how to override them.
    override_hint: String,
}

impl Findings {
    pub(super) fn new(mut obstacles: Vec<Obstacle>, ignored: &str, owner: &Owner) -> Self {
        for obstacle in obstacles.iter_mut().filter(|obstacle| obstacle.check.is_in(ignored)) {
            obstacle.severity = Severity::Warning;
            obstacle.remedy = format!(
                "this is only a warning, because the check is overridden by {IGNORE_PREFLIGHT_ANNOTATION}"
            );
        }
        obstacles.sort_by_key(|obstacle| Reverse(obstacle.severity));
        let blocks =
            |check: Check| obstacles.iter().any(|one| one.check == check && one.severity > Severity::Warning);
        let checks = Check::ALL.iter().filter(|check| check.is_in(ignored) || blocks(**check));
        let value = checks.map(|check| check.as_str()).collect::<Vec<_>>().join(",");
        let Owner { namespace, name } = owner;
        let override_hint = format!(
            ". To override, annotate MultiCluster {namespace}/{name} with {IGNORE_PREFLIGHT_ANNOTATION}={value}"
        );
        Self { obstacles, override_hint }
    }

    /// The condition's reason and message, if the payload would not serve.
    pub(crate) fn fatal(&self) -> Option<(&'static str, String)> {
        let worst = self.obstacles.first().filter(|worst| worst.severity == Severity::Fatal)?;
        Some((worst.reason, self.refusal()))
    }

    pub(crate) fn concern(&self, check: Check) -> bool {
        self.obstacles.iter().any(|obstacle| obstacle.check == check)
    }

    /// Adds warnings that come from no check.
    pub(super) fn with_warnings(mut self, warnings: &[String]) -> Self {
        self.obstacles.extend(warnings.iter().map(|warning| {
            let mut obstacle = Obstacle::new(Check::Admission, warning.clone(), "");
            obstacle.severity = Severity::Warning;
            obstacle
        }));
        self
    }

    pub(crate) fn sentences(&self) -> Vec<String> {
        self.obstacles.iter().map(ToString::to_string).collect()
    }

    pub(super) fn verdict(&self) -> Verdict {
        match self.obstacles.first().map(|worst| worst.severity) {
            None | Some(Severity::Warning) => Verdict::Passed(clauses(&self.obstacles, MAX_WARNINGS)),
            Some(Severity::Degraded) => Verdict::Degraded(self.refusal()),
            Some(_) => Verdict::Failed(self.refusal()),
        }
    }

    fn refusal(&self) -> String {
        let (blocking, warnings): (Vec<_>, Vec<_>) =
            self.obstacles.iter().partition(|one| one.severity > Severity::Warning);
        let mut causes = clauses(&blocking, MAX_NAMED);
        if !warnings.is_empty() {
            causes = format!("{causes}. Warnings: {}", clauses(&warnings, MAX_WARNINGS));
        }
        causes
            .truncate(causes.floor_char_boundary(MAX_VERDICT_BYTES.saturating_sub(self.override_hint.len())));
        causes + &self.override_hint
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_covers_only_the_checks_it_names_and_survives_a_long_cause() {
        let verdict = |ignored| {
            let found = [Check::Quota, Check::Nodes].map(|check| Obstacle::new(check, "é".repeat(900), ""));
            Findings::new(found.into(), ignored, &Owner { namespace: "shop".into(), name: "paris".into() })
                .verdict()
        };
        for ignored in ["", "nodes", "true", "unreachable-node,quota"] {
            let Verdict::Failed(text) = verdict(ignored) else { panic!("{ignored} overrides both") };
            assert!(text.ends_with("shop/paris with kube-vip.io/ignore-preflight=quota,nodes"), "{text}");
            assert!(text.len() <= MAX_VERDICT_BYTES);
        }
        assert!(matches!(verdict("nodes, quota"), Verdict::Passed(text) if text.contains("overridden")));
    }
}
