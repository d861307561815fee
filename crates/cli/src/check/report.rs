//! What a check found, and how it is shown.

use std::collections::{HashMap, HashSet};

use serde::Serialize;

use crate::exit::Exit;
use crate::hints::{Hints, Part, parts};
use crate::style::{Style, Tone, counted, printable, wrap};

/// Passed checks of rights or links that are listed one by one: the links of two members and a witness.
const MAX_PASSED_PAIRS: usize = 6;
/// Passed checks of any other topic that are listed one by one: those of a few fleets.
const MAX_PASSED: usize = 24;

/// How a check came out. The order is the order of weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    /// As it should be.
    Ok,
    /// Works, but somebody should know.
    Warn,
    /// A failover would go wrong, or already does.
    Fail,
}

/// What a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Topic {
    /// A database that cannot commit. It is shown before the verdict.
    Commits,
    /// Whether the clusters can be asked.
    Clusters,
    /// Whether the objects of a fleet agree.
    Objects,
    /// Chain, identity, expiry.
    Certificates,
    /// Whether members reach each other.
    Links,
    /// Whether a majority is there.
    Voters,
    /// How far clocks are apart.
    Clocks,
    /// Whether the daemon may do what the payload needs.
    Rights,
    /// Whether the payload runs once, and somebody would take over.
    Failover,
}

impl Topic {
    fn as_str(self) -> &'static str {
        match self {
            Self::Commits => "commits",
            Self::Clusters => "clusters",
            Self::Objects => "objects",
            Self::Certificates => "certificates",
            Self::Links => "links",
            Self::Voters => "voters",
            Self::Clocks => "clocks",
            Self::Rights => "permissions",
            Self::Failover => "failover",
        }
    }
}

/// One result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// What it is about.
    pub(crate) topic: Topic,
    /// How it came out.
    pub(crate) level: Level,
    /// What was found.
    pub(crate) message: String,
    /// What to do; there is one for every failure.
    pub(crate) hint: Option<String>,
    /// It says that a failover needs `force-lead`, which changes the report's verdict.
    #[serde(skip)]
    pub(crate) is_manual: bool,
}

impl Finding {
    pub(crate) fn ok(topic: Topic, message: impl Into<String>) -> Self {
        Self { topic, level: Level::Ok, message: message.into(), hint: None, is_manual: false }
    }

    pub(crate) fn warn(topic: Topic, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { topic, level: Level::Warn, message: message.into(), hint: Some(hint.into()), is_manual: false }
    }

    pub(crate) fn fail(topic: Topic, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { topic, level: Level::Fail, message: message.into(), hint: Some(hint.into()), is_manual: false }
    }

    /// Equal for remedies that differ at most in their commands, which name each finding's own cluster or fleet. A remedy
    /// that starts with a command has no prose to share, so there the commands count.
    fn remedy_key(&self) -> Vec<&str> {
        let hint = self.hint.as_deref().unwrap_or_default();
        let prose = parts(hint).into_iter().filter_map(|part| match part {
            Part::Prose(prose) => Some(prose),
            Part::Command(_) => None,
        });
        let prose: Vec<&str> = prose.collect();
        if prose.first() == Some(&"") { vec![hint] } else { prose }
    }

    /// The same, with commands that can be pasted.
    pub(crate) fn completed(self, hints: &Hints) -> Self {
        Self {
            message: hints.complete(&self.message),
            hint: self.hint.map(|hint| hints.complete(&hint)),
            ..self
        }
    }
}

/// Everything that was found. The shape of `-o json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Report {
    /// The results, by topic, in the order in which they were found.
    pub(crate) findings: Vec<Finding>,
    /// How many are as they should be.
    pub(crate) ok: usize,
    /// How many somebody should know.
    pub(crate) warnings: usize,
    /// How many are wrong.
    pub(crate) failures: usize,
}

impl Report {
    pub(crate) fn new(mut findings: Vec<Finding>) -> Self {
        findings.sort_by_key(|finding| finding.topic);
        let count = |level| findings.iter().filter(|finding| finding.level == level).count();
        let (ok, warnings, failures) = (count(Level::Ok), count(Level::Warn), count(Level::Fail));
        Self { findings, ok, warnings, failures }
    }

    /// The checks that passed. Many of one topic take one line, so that they do not push the problems off the screen.
    fn passed(&self) -> Vec<String> {
        let passed: Vec<&Finding> = self.findings.iter().filter(|one| one.level == Level::Ok).collect();
        let topics = passed.chunk_by(|one, next| one.topic == next.topic).flat_map(|all| {
            let topic = all[0].topic;
            let most =
                if matches!(topic, Topic::Rights | Topic::Links) { MAX_PASSED_PAIRS } else { MAX_PASSED };
            match all.len() > most {
                true => vec![format!("{}: {} checks passed (-o json lists them)", topic.as_str(), all.len())],
                false => all.iter().map(|one| one.message.clone()).collect(),
            }
        });
        topics.collect()
    }

    /// The warnings and failures, grouped by remedy. A group takes the place of its first finding.
    fn problems(&self) -> Vec<Vec<&Finding>> {
        let (mut groups, mut places) = (Vec::<Vec<&Finding>>::new(), HashMap::new());
        for finding in
            self.findings.iter().filter(|one| one.level != Level::Ok && one.topic != Topic::Commits)
        {
            let place = *places.entry(finding.remedy_key()).or_insert(groups.len());
            match groups.get_mut(place) {
                Some(group) => group.push(finding),
                None => groups.push(vec![finding]),
            }
        }
        groups
    }

    pub(crate) fn exit(&self) -> Exit {
        if self.failures > 0 { Exit::Failure } else { Exit::Success }
    }

    pub(crate) fn render(&self, style: Style) -> String {
        let warned = match self.findings.iter().any(|one| one.is_manual) {
            true => "a planned move should succeed, but a failover needs force-lead",
            false => "a failover should succeed, with warnings",
        };
        let failed =
            match self.findings.iter().any(|one| one.level == Level::Fail && one.topic != Topic::Commits) {
                true => "a failover may fail",
                false => "the database needs attention",
            };
        let stopped = self.findings.iter().filter(|one| one.topic == Topic::Commits).map(|one| {
            let (tone, mark) =
                if one.level == Level::Fail { (Tone::Bad, "!! ") } else { (Tone::Warning, "") };
            style.paint(tone, &wrap(&format!("{mark}{}", one.message), 0, 3, style.width)) + "\n"
        });
        stopped.chain([self.render_with(style, ["a failover should succeed", warned, failed])]).collect()
    }

    /// With these verdicts for a report that is clean, has warnings, or has failures.
    pub(crate) fn render_with(&self, style: Style, [clean, warned, failed]: [&str; 3]) -> String {
        let (tone, verdict) = match (self.failures, self.warnings) {
            (0, 0) => (Tone::Good, clean),
            (0, _) => (Tone::Warning, warned),
            _ => (Tone::Bad, failed),
        };
        let counts =
            format!("{} failed, {}, {} ok", self.failures, counted(self.warnings, "warning"), self.ok);
        let mut lines = vec![format!("{} ({counts})", style.paint(tone, verdict))];
        let heading = |text: &str| format!("\n{}", style.paint(Tone::Strong, text));
        let line = |level, message: &str| {
            let mark = match level {
                Level::Ok => style.paint(Tone::Good, "ok  "),
                Level::Warn => style.paint(Tone::Warning, "warn"),
                Level::Fail => style.paint(Tone::Bad, "FAIL"),
            };
            format!("  {mark}  {}", wrap(message, 8, 8, style.width))
        };
        for groups in self.problems().chunk_by(|one, next| one[0].topic == next[0].topic) {
            lines.push(heading(groups[0][0].topic.as_str()));
            for group in groups {
                lines.extend(group.iter().map(|one| line(one.level, &one.message)));
                lines.extend(remedy(group, style));
            }
        }
        if self.ok > 0 {
            lines.push(heading("passed"));
            lines.extend(self.passed().iter().map(|message| line(Level::Ok, message)));
        }
        lines.join("\n") + "\n"
    }
}

/// The lines of a group's remedy: its prose once, and each distinct command on a line of its own.
fn remedy(group: &[&Finding], style: Style) -> Vec<String> {
    let hints: Vec<Vec<Part<'_>>> = group.iter().filter_map(|one| one.hint.as_deref()).map(parts).collect();
    let mut lines = Vec::new();
    for (at, part) in hints.first().into_iter().flatten().enumerate() {
        match part {
            Part::Prose(prose) => {
                let prose = wrap(prose.trim_start_matches([';', ',', '.']), 11, 11, style.width);
                let arrow = if at == 0 { "->" } else { "  " };
                lines.extend((!prose.is_empty()).then(|| format!("        {arrow} {prose}")));
            }
            // Without an arrow, which would be a redirection when pasted.
            Part::Command(_) => {
                let mut seen = HashSet::new();
                let commands = hints.iter().filter_map(|hint| match hint.get(at)? {
                    Part::Command(command) => seen.insert(*command).then(|| printable(command)),
                    Part::Prose(_) => None,
                });
                lines.extend(commands.map(|command| format!("             {command}")));
            }
        }
    }
    lines
}
