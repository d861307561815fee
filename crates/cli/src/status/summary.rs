//! The summary of `flagship status -A`: one line per fleet, problems first.

use std::collections::BTreeSet;

use super::table::{is_alive, stopped_commits, unreachable};
use super::view::{FleetView, MemberView, StatusView};
use crate::style::{Cell, Style, Tone, counted, printable, table};

const HEAD: [&str; 7] = ["FLEET", "NAMESPACE", "LEADER", "ALIVE", "PAYLOAD", "DRAINED", "PROBLEM"];
/// A problem is cut to the width of the terminal, but not below this.
const NARROWEST: usize = 30;

pub(super) fn render(view: &StatusView, style: Style) -> String {
    let mut fleets: Vec<_> = view.fleets.iter().map(|fleet| (fleet, fleet.problem())).collect();
    fleets.sort_by_key(|(fleet, problem)| (!fleet.has_outage(), problem.is_none()));
    let mut rows: Vec<Vec<Cell>> = fleets.iter().map(|(fleet, _)| row(fleet)).collect();
    let width = |column: usize| {
        rows.iter().map(|row| row[column].text.chars().count()).fold(HEAD[column].len(), usize::max) + 2
    };
    let left = style.width.saturating_sub((0..HEAD.len() - 1).map(width).sum()).max(NARROWEST);
    for (row, (fleet, problem)) in rows.iter_mut().zip(&fleets) {
        let tone = if fleet.has_outage() { Tone::Bad } else { Tone::Warning };
        row.push(problem.as_ref().map_or_else(|| "-".into(), |problem| Cell::new(tone, cut(problem, left))));
    }
    let troubled = fleets.iter().filter(|(_, problem)| problem.is_some()).count();
    let total = format!(
        "{}, {troubled} with problems. For details, use --fleet FLEET or -o wide\n",
        counted(fleets.len(), "fleet")
    );
    [stopped_commits(view, style), unreachable(view, style), table(style, &HEAD, &rows, &[]), total].concat()
}

/// All columns but the problem.
fn row(fleet: &FleetView) -> Vec<Cell> {
    let list = |names: BTreeSet<&str>| match names.is_empty() {
        true => "-".to_owned(),
        false => Vec::from_iter(names).join(","),
    };
    let members: Vec<&MemberView> = fleet.members.iter().filter(|member| member.counts()).collect();
    let leaders = fleet.leaders.iter().map(|leader| leader.member.as_str()).chain(fleet.followed.as_deref());
    let leads = |member: &&&MemberView| fleet.leaders.iter().any(|leader| leader.member == member.member);
    let payload = members.iter().find(leads).and_then(|leader| leader.payload);
    let drained = members.iter().filter(|member| member.drained.is_some());
    vec![
        Cell::new(Tone::Strong, fleet.callsign.clone()),
        list(members.iter().filter_map(|member| member.namespace.as_deref()).collect()).into(),
        list(leaders.collect()).into(),
        format!("{}/{}", members.iter().filter(|member| is_alive(member)).count(), members.len()).into(),
        payload.map_or_else(|| "-".into(), |payload| format!("{}/{}", payload.ready, payload.total)).into(),
        list(drained.map(|member| member.member.as_str()).collect()).into(),
    ]
}

fn cut(text: &str, width: usize) -> String {
    let text = printable(text);
    match text.chars().count() > width {
        true => text.chars().take(width - 1).chain(['…']).collect(),
        false => text,
    }
}
