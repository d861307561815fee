//! `flagship payload lint`: everything that keeps a payload from being applied, and what may surprise.

use std::fmt::Write as _;

use flagship_payload::{Plan, PlannedObject};
use serde::Serialize;

use super::args::LintArgs;
use super::input::{Input, Unusable};
use super::offline::look;
use super::{USUAL_NAMESPACE, files, reach};
use crate::args::CheckOutput;
use crate::exit::{Exit, Stop};
use crate::out::print;
use crate::style::{Style, Tone, counted, printable};

pub(super) fn run(args: &LintArgs) -> Result<Exit, Stop> {
    let texts = files::read(&args.input)?;
    let report = match Input::of(texts, &args.input, args.namespace.as_deref(), USUAL_NAMESPACE) {
        Ok(input) => Report::new(&input, args),
        Err(unusable @ Unusable::Text(..)) => Report::unreadable(&unusable),
        Err(other) => return Err(other.into()),
    };
    print(&match args.output {
        CheckOutput::Table => report.render(Style::detect()),
        CheckOutput::Json => {
            let json = serde_json::to_string_pretty(&report);
            json.map_err(|error| Stop::failure(format!("cannot serialize the report: {error}")))? + "\n"
        }
    })?;
    Ok(if report.failures > 0 { Exit::Failure } else { Exit::Success })
}

/// How much a finding weighs; the words of `flagship check`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Level {
    /// Can be applied, but somebody should know.
    Warn,
    /// Keeps the payload from being applied as specified.
    Fail,
}

#[derive(Debug, Serialize)]
struct Finding {
    /// Where the payload would be; `None` if what was given cannot be read.
    namespace: Option<String>,
    /// Whose payload it is; `None` also of manifests for which nobody was named.
    multicluster: Option<String>,
    level: Level,
    message: String,
}

impl Finding {
    fn whose(&self) -> String {
        match (&self.namespace, &self.multicluster) {
            (Some(namespace), Some(name)) => format!("payload of MultiCluster {namespace}/{name}"),
            (Some(namespace), None) => format!("payload in namespace {namespace}"),
            (None, _) => "cannot parse the input".into(),
        }
    }
}

/// The shape of `-o json`.
#[derive(Debug, Serialize)]
struct Report {
    findings: Vec<Finding>,
    /// Objects that would be applied.
    objects: usize,
    warnings: usize,
    failures: usize,
}

impl Report {
    fn new(input: &Input, args: &LintArgs) -> Self {
        let mut findings = Vec::new();
        let mut objects = 0;
        for payload in &input.payloads {
            let outlook = look(payload, &input.beside, reach(&args.input));
            let planned = outlook.plan.as_ref().map(Plan::objects).unwrap_or_default();
            objects += planned.len();
            let owner = &payload.owner;
            let named = payload.place.is_some() || args.input.name.is_some();
            let finding = |level| {
                move |message| Finding {
                    namespace: Some(owner.namespace.clone()),
                    multicluster: named.then(|| owner.name.clone()),
                    level,
                    message,
                }
            };
            findings.extend(outlook.failures.into_iter().map(finding(Level::Fail)));
            if payload.guard {
                findings.extend(
                    planned.iter().flat_map(PlannedObject::guard_obstacles).map(finding(Level::Fail)),
                );
            }
            findings.extend(outlook.warnings.into_iter().map(finding(Level::Warn)));
        }
        Self::counted(findings, objects)
    }

    fn unreadable(unusable: &Unusable) -> Self {
        let finding = |message| Finding { namespace: None, multicluster: None, level: Level::Fail, message };
        Self::counted(unusable.sentences().into_iter().map(finding).collect(), 0)
    }

    fn counted(findings: Vec<Finding>, objects: usize) -> Self {
        let count = |level| findings.iter().filter(|finding| finding.level == level).count();
        let (warnings, failures) = (count(Level::Warn), count(Level::Fail));
        Self { findings, objects, warnings, failures }
    }

    fn render(&self, style: Style) -> String {
        let mut out = String::new();
        let mut last = String::new();
        for finding in &self.findings {
            let whose = finding.whose();
            if whose != last {
                // Writing to a String does not fail.
                let _ = writeln!(out, "{}", style.paint(Tone::Strong, &printable(&whose)));
                last = whose;
            }
            let mark = match finding.level {
                Level::Warn => style.paint(Tone::Warning, "warn"),
                Level::Fail => style.paint(Tone::Bad, "FAIL"),
            };
            let _ = writeln!(out, "  {mark}  {}", printable(&finding.message));
        }
        let (tone, verdict) = match (self.failures, self.warnings) {
            (0, 0) => (Tone::Good, "the payload is valid"),
            (0, _) => (Tone::Warning, "the payload is valid, with warnings"),
            _ => (Tone::Bad, "the payload is invalid"),
        };
        let (objects, warnings) = (counted(self.objects, "object"), counted(self.warnings, "warning"));
        let _ =
            writeln!(out, "{objects}, {warnings}, {} failed: {}", self.failures, style.paint(tone, verdict));
        out
    }
}
