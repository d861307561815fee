//! The table of `flagship status`: stopped commits and a payload that does not run once before all else, who leads at the
//! head of each fleet, what is wrong right under its members.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use jiff::Timestamp;

use super::view::{ConditionView, DatabaseView, FleetView, HistoryView, LedLastView, MemberView, StatusView};
use crate::args::ClusterArgs;
use crate::liveness::age;
use crate::style::{Cell, INDENT, Style, Tone, beside, bytes, counted, printable, table, wrap};

/// What a narrow terminal does without, the least needed first.
const SPARE: [&str; 4] = ["API", "ADDRESS", "CONTEXT", "RANK"];

/// Writes the view for people.
pub(crate) fn render(view: &StatusView, now: Timestamp, wide: bool, style: Style) -> String {
    let blocks: Vec<String> = view.fleets.iter().map(|fleet| block(fleet, now, wide, style)).collect();
    let payloads = view.fleets.iter().filter_map(|fleet| {
        Some(alarm(&format!("{}: {}", fleet.callsign, fleet.payload_alarm.as_ref()?), style))
    });
    [stopped_commits(view, style), payloads.collect(), unreachable(view, style), blocks.join("\n")].concat()
}

/// A line for each fleet whose database cannot commit.
pub(super) fn stopped_commits(view: &StatusView, style: Style) -> String {
    let lines = view.fleets.iter().filter_map(|fleet| {
        let stopped = fleet.commits_stopped()?;
        let tone = if stopped.alarm { Tone::Bad } else { Tone::Warning };
        Some(style.paint(tone, &wrap(&stopped.line(Some(&fleet.callsign)), 0, 3, style.width)) + "\n")
    });
    lines.collect()
}

pub(super) fn unreachable(view: &StatusView, style: Style) -> String {
    let mut out = String::new();
    for cluster in &view.unreachable {
        let context = format!("{}: UNREACHABLE", printable(&cluster.context));
        let reason = wrap(&cluster.reason, context.chars().count() + 2, INDENT, style.width);
        // Writing to a String does not fail.
        let _ = writeln!(out, "{}  {reason}", style.paint(Tone::Bad, &context));
    }
    out
}

/// A line for each cluster in which nothing was found.
pub(super) fn empty(view: &StatusView, searched: &ClusterArgs) -> String {
    let fleet = searched.fleet.as_ref().map(|fleet| format!(" of fleet {fleet}")).unwrap_or_default();
    let wider =
        if searched.may_miss_namespaces() { " in this namespace (-A searches all namespaces)" } else { "" };
    let line =
        |context: &String| printable(&format!("{context}: no MultiClusters{fleet} found{wider}")) + "\n";
    view.empty.iter().map(line).collect()
}

fn alarm(text: &str, style: Style) -> String {
    style.paint(Tone::Bad, &format!("!! {}", wrap(text, 3, 3, style.width))) + "\n"
}

fn block(fleet: &FleetView, now: Timestamp, wide: bool, style: Style) -> String {
    let mut out = heading(fleet, now, style);
    out.extend(fleet.alarms.iter().map(|text| alarm(text, style)));
    let mut head =
        vec!["", "MEMBER", "CONTEXT", "ROLE", "RANK", "READY", "PAYLOAD", "SEEN", "API", "ADDRESS"];
    if wide {
        head.extend(["NAMESPACE", "TERM", "FOLLOWS", "HOLDER", "WORST FAILOVER"]);
    }
    let rows: Vec<Vec<Cell>> = fleet.members.iter().map(|member| row(fleet, member, now, wide)).collect();
    out.push_str(&table(style, &head, &rows, if wide { &[] } else { &SPARE }));
    for member in fleet.members.iter().filter(|member| member.payload_differs == Some(true)) {
        let note = format!("{}'s payload differs from the leader's", printable(&member.member));
        out.push_str(&(style.paint(Tone::Warning, &note) + "\n"));
    }
    for (member, drain) in fleet.members.iter().filter_map(|one| Some((&one.member, one.drained.as_ref()?))) {
        let reason = if drain.reason.is_empty() { String::new() } else { format!(" ({})", drain.reason) };
        let note = printable(&format!("{member} is drained{reason}: it leads only if no other member can"));
        out.push_str(&(style.paint(Tone::Warning, &note) + "\n"));
    }
    for member in &fleet.members {
        if let Some(count) = member.guard.filter(|count| count.pods > 0) {
            out.push_str(&format!("{count} in {}\n", printable(&member.member)));
        }
    }
    out.extend(fleet.database.as_ref().map(|view| database(view, style)));
    let mut said = BTreeSet::new();
    for member in fleet.members.iter().filter(|member| !member.daemon_down) {
        conditions(&mut out, member, &mut said, style);
    }
    lately(&mut out, fleet, &mut said, now, style);
    out
}

fn database(view: &DatabaseView, style: Style) -> String {
    let rows = view.members.iter().map(|copy| {
        let in_sync = match copy.in_sync {
            _ if copy.may_be_ahead => Cell::new(Tone::Bad, "may be ahead"),
            Some(true) if copy.delay().is_some() => Cell::new(Tone::Warning, "yes, but slow to promote"),
            Some(true) => Cell::new(Tone::Good, "yes"),
            Some(false) => Cell::new(Tone::Warning, "no"),
            None => Cell::new(Tone::Warning, "unknown"),
        };
        let lag = copy.lag_bytes.map_or_else(|| "-".into(), bytes);
        vec![" ".into(), copy.member.clone().into(), copy.role.clone().into(), in_sync, lag.into()]
    });
    let title =
        format!("Database {} ({:?}), as reported by {}", view.name, view.durability, view.reported_by);
    let notes = view.obstacles().chain(view.warnings.iter().map(ToString::to_string)).map(|note| {
        style.paint(Tone::Warning, &format!("  warning: {}", wrap(&note, 11, INDENT, style.width))) + "\n"
    });
    printable(&title)
        + "\n"
        + &table(style, &["", "MEMBER", "ROLE", "IN SYNC", "LAG"], &rows.collect::<Vec<_>>(), &[])
        + &notes.collect::<String>()
}

/// What is wrong with a member. Several conditions often say one thing: it is printed once, under all their names.
fn conditions<'a>(out: &mut String, member: &'a MemberView, said: &mut BTreeSet<&'a str>, style: Style) {
    // The cause first: the other conditions follow from these two.
    let mut conditions: Vec<&ConditionView> = member.conditions.iter().collect();
    conditions.sort_by_key(|one| (one.kind != "Stalled", one.kind != "Joined"));
    for (at, condition) in conditions.iter().enumerate() {
        let same = |other: &&ConditionView| other.message == condition.message;
        if conditions[..at].iter().any(same) || (at > 0 && condition.reason == "NotStarted") {
            continue;
        }
        let alike: Vec<&ConditionView> = member.conditions.iter().filter(same).collect();
        let names: Vec<String> = alike.iter().map(|one| format!("{}={}", one.kind, one.status)).collect();
        let mut reasons: Vec<&str> = alike.iter().map(|one| one.reason.as_str()).collect();
        reasons.dedup();
        let milder = alike.iter().any(|one| one.kind == "Reconciling" || one.is_mild());
        let tone = if milder { Tone::Warning } else { Tone::Bad };
        let what = printable(&format!("{} {} {}", member.member, names.join(" "), reasons.join(" ")));
        let message = match said.insert(&condition.message) {
            true => wrap(&condition.message, what.chars().count() + 4, INDENT, style.width),
            false => "(as above)".into(),
        };
        // Writing to a String does not fail.
        let _ = writeln!(out, "  {}: {message}", style.paint(tone, &what));
    }
}

/// The history, in columns.
fn lately<'a>(
    out: &mut String,
    fleet: &'a FleetView,
    said: &mut BTreeSet<&'a str>,
    now: Timestamp,
    style: Style,
) {
    if fleet.history.is_empty() {
        return;
    }
    // Writing to a String does not fail.
    let _ = writeln!(out, "  {}", style.paint(Tone::Faint, "recent events:"));
    let widest = |text: fn(&HistoryView) -> &str| {
        fleet.history.iter().map(|entry| printable(text(entry)).chars().count()).max().unwrap_or_default()
    };
    let (names, kinds) = (widest(|entry| &entry.member), widest(|entry| &entry.kind));
    for entry in &fleet.history {
        let clock = entry.time.strftime("%H:%M:%SZ");
        let line = format!("{clock}  {} ago", age(now, entry.time));
        let line = style.paint(Tone::Faint, &format!("{line:<20}"));
        let name = printable(&entry.member);
        let kind = printable(&entry.kind);
        let padding = kinds - kind.chars().count();
        let kind = style.paint(Tone::Strong, &kind);
        let is_new = said.insert(&entry.message) || entry.message.is_empty();
        let message =
            beside(if is_new { &entry.message } else { "(as above)" }, 26 + names + kinds, style.width);
        let text = format!("  {line}  {name:<names$}  {kind}{:padding$}{message}", "");
        out.extend(text.lines().flat_map(|line| [line.trim_end(), "\n"]));
    }
}

fn heading(fleet: &FleetView, now: Timestamp, style: Style) -> String {
    let counted: Vec<&MemberView> = fleet.members.iter().filter(|member| member.counts()).collect();
    let alive = counted.iter().filter(|member| is_alive(member)).count();
    let mut cells = vec![Cell::new(Tone::Strong, format!("Fleet {}", fleet.callsign))];
    cells.extend(who_leads(fleet, now));
    cells.extend(
        [format!("term {}", fleet.term), format!("{alive}/{} members alive", counted.len())].map(Cell::from),
    );
    cells.extend(fleet.mode.clone().map(Cell::from));
    let (mut out, mut column) = (String::new(), 0);
    for cell in cells {
        let length = cell.text.chars().count();
        if column > 0 {
            let fits = column + 3 + length <= style.width;
            out.push_str(if fits { "   " } else { "\n   " });
            column = if fits { column + 3 } else { 3 };
        }
        out.push_str(&style.paint(cell.tone, &cell.text));
        column += length;
    }
    out + "\n"
}

fn who_leads(fleet: &FleetView, now: Timestamp) -> Vec<Cell> {
    let may_lead = |name: &str| fleet.members.iter().any(|member| member.may_lead && member.member == name);
    match (fleet.leaders.as_slice(), &fleet.followed, &fleet.led_last) {
        ([], Some(followed), _) => {
            vec![Cell::new(Tone::Warning, format!("leader {followed} (reported by other members)"))]
        }
        ([], None, None) => vec![Cell::new(Tone::Bad, "NO LEADER")],
        ([], None, Some(last)) if may_lead(&last.member) => vec![
            Cell::new(Tone::Bad, "NO LEADER KNOWN"),
            Cell::new(Tone::Bad, format!("{} was the last leader and may still lead", last.member)),
        ],
        ([], None, Some(last)) => vec![Cell::new(Tone::Bad, "NO LEADER"), led_last(last).into()],
        ([leader], ..) => {
            let since = leader.since.map(|since| format!(" for {}", age(now, since))).unwrap_or_default();
            vec![Cell::new(Tone::Good, format!("leader {}{since}", leader.member))]
        }
        (several, ..) => vec![Cell::new(Tone::Bad, format!("{} LEADERS", several.len()))],
    }
}

/// What became of the last leader: without a daemon nobody touches its payload.
fn led_last(last: &LedLastView) -> String {
    let member = printable(&last.member);
    match last.payload_objects {
        0 => format!("last leader was {member}"),
        objects => {
            format!(
                "last leader was {member}, whose payload is still running ({})",
                counted(objects, "object")
            )
        }
    }
}

/// Alive as far as anybody can tell: others say so, or there are no others and it takes part.
pub(super) fn is_alive(member: &MemberView) -> bool {
    let takes_part = member.role.as_deref().is_some_and(|role| role != "Joining");
    !member.daemon_down && member.seen.as_ref().map_or(takes_part, |seen| seen.state == "Alive")
}

fn row(fleet: &FleetView, member: &MemberView, now: Timestamp, wide: bool) -> Vec<Cell> {
    let leads = fleet.leaders.iter().any(|leader| leader.member == member.member);
    let or_dash = |text: Option<String>| text.filter(|text| !text.is_empty()).unwrap_or_else(|| "-".into());
    let role = or_dash(member.role.clone());
    let role = match member.role.as_deref() {
        Some(_) if member.may_lead => Cell::new(Tone::Bad, format!("{role}?")),
        Some(_) if member.daemon_down => Cell::new(Tone::Warning, format!("was {role}")),
        Some("Leader") => Cell::new(Tone::Good, role),
        Some("Stopping" | "Candidate" | "Joining") => Cell::new(Tone::Warning, role),
        _ => role.into(),
    };
    let ready = match member.ready.filter(|_| !member.daemon_down) {
        Some(true) => Cell::new(Tone::Good, "yes"),
        Some(false) => Cell::new(Tone::Bad, "NO"),
        None => "-".into(),
    };
    let payload = match member.payload {
        Some(payload) if payload.ready < payload.total => {
            Cell::new(Tone::Warning, format!("{}/{}", payload.ready, payload.total))
        }
        Some(payload) => format!("{}/{}", payload.ready, payload.total).into(),
        None => "-".into(),
    };
    let api = match member.context {
        Some(_) => Cell::new(Tone::Plain, "ok"),
        None if member.is_unasked() => Cell::new(Tone::Warning, "unknown"),
        None => "-".into(),
    };
    let mark = if leads { Cell::new(Tone::Good, "*") } else { " ".into() };
    let name_tone = if leads { Tone::Strong } else { Tone::Plain };
    let mut cells = vec![
        mark,
        Cell::new(name_tone, member.member.clone()),
        or_dash(member.context.clone()).into(),
        role,
        or_dash(member.rank.map(|rank| rank.to_string())).into(),
        ready,
        payload,
        seen(member, now),
        api,
        or_dash(member.address.clone()).into(),
    ];
    if wide {
        cells.push(or_dash(member.namespace.clone()).into());
        cells.push(or_dash(member.term.map(|term| term.to_string())).into());
        cells.push(or_dash(member.leader.clone()).into());
        cells.push(or_dash(member.holder.clone()).into());
        let worst = member
            .worst_case_failover
            .map(|worst| format!("{}s, after a restart {}s", worst.crash, worst.announced_restart));
        cells.push(or_dash(worst).into());
    }
    cells
}

/// How others see it, and since when.
fn seen(member: &MemberView, now: Timestamp) -> Cell {
    let Some(seen) = &member.seen else {
        // Those who forgot it have no row of it any more.
        return if member.forgotten { Cell::new(Tone::Warning, "forgotten") } else { "-".into() };
    };
    let tone = match seen.state.as_str() {
        "Alive" => Tone::Plain,
        "Down" => Tone::Bad,
        _ => Tone::Warning,
    };
    let since = seen.since.map(|since| format!(" {}", age(now, since))).unwrap_or_default();
    let state = if member.forgotten { "forgotten" } else { seen.state.as_str() };
    Cell::new(tone, format!("{state}{since}"))
}
