//! The layout of the report, its JSON and its exit code.

use super::{fleet, worst};
use crate::check::report::{Finding, Report, Topic};
use crate::check::{links, objects};
use crate::exit::Exit;
use crate::style::Style;

#[test]
fn a_sound_fleet_is_sound() {
    let mut findings = objects::check(&fleet());
    findings.extend(links::by_status(&fleet()));
    assert_eq!(worst(&findings), []);
    let report = Report::new(findings);
    assert_eq!(report.exit(), Exit::Success);
    assert!(
        report.render(Style::PLAIN).starts_with("a failover should succeed (0 failed, 0 warnings, 5 ok)\n"),
        "{}",
        report.render(Style::PLAIN)
    );
}

#[test]
fn the_report_begins_with_a_verdict_and_the_exit_code_follows() {
    let report = Report::new(vec![
        Finding::fail(Topic::Links, "a sees b as Down", "nc a b"),
        Finding::ok(Topic::Objects, "fine"),
        Finding::warn(Topic::Clocks, "odd", "timedatectl"),
    ]);
    let text = "\
a failover may fail (1 failed, 1 warning, 1 ok)

links
  FAIL  a sees b as Down
             nc a b

clocks
  warn  odd
        -> timedatectl

passed
  ok    fine
";
    assert_eq!(report.render(Style::PLAIN), text);
    assert_eq!(report.exit(), Exit::Failure);
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!(json["findings"][1]["level"], "fail");
    assert_eq!(json["failures"], 1);
}

#[test]
fn a_shared_remedy_is_printed_once_with_each_distinct_command() {
    let report = Report::new(vec![
        Finding::fail(Topic::Objects, "a", "edit it: kubectl edit a; then retry"),
        Finding::warn(Topic::Objects, "b", "something else"),
        Finding::warn(Topic::Objects, "c", "edit it: kubectl edit c; then retry"),
        Finding::fail(Topic::Links, "d", "edit it: kubectl edit a; then retry"),
        Finding::fail(Topic::Rights, "e", "kubectl grant x"),
        Finding::fail(Topic::Rights, "f", "kubectl grant y"),
        Finding::fail(Topic::Rights, "g", "kubectl grant x"),
    ]);
    let text = "\
a failover may fail (5 failed, 2 warnings, 0 ok)

objects
  FAIL  a
  warn  c
  FAIL  d
        -> edit it:
             kubectl edit a
             kubectl edit c
           then retry
  warn  b
        -> something else

permissions
  FAIL  e
  FAIL  g
             kubectl grant x
  FAIL  f
             kubectl grant y
";
    assert_eq!(report.render(Style::PLAIN), text);
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!(json["findings"][2]["hint"], "edit it: kubectl edit c; then retry");
    assert_eq!(json["findings"][4]["topic"], "rights");
}

#[test]
fn many_good_rights_take_one_line_and_hide_nothing() {
    let mut findings = vec![Finding::ok(Topic::Rights, "may"); 7];
    findings.push(Finding::fail(Topic::Rights, "may not", "ask"));
    let text = Report::new(findings).render(Style::PLAIN);
    let end = "  FAIL  may not\n        -> ask\n\npassed\n  ok    permissions: 7 checks passed (-o json lists them)\n";
    assert!(text.ends_with(end), "{text}");
}
