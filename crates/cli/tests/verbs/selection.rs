//! `--fleet`, `-n` and `-A` work alike on every command that reads MultiClusters.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use clap::{Command, CommandFactory as _};
use flagship_cli::{Cli, Exit};
use serde_json::json;

use crate::estate::{Estate, NEWYORK, SHEFFIELD, assert_says};

/// Commands that take a kubeconfig but select no existing fleet: they act on whole clusters, or create a fleet.
const WITHOUT_SELECTION: [&str; 7] =
    ["run", "install", "uninstall", "migrate", "connect", "protect", "pki renew"];

fn walk<'a>(command: &'a Command, path: &str, found: &mut Vec<(String, &'a Command)>) {
    for sub in command.get_subcommands() {
        let path = format!("{path} {}", sub.get_name()).trim_start().to_owned();
        walk(sub, &path, found);
        found.push((path, sub));
    }
}

#[test]
fn every_command_that_reads_multiclusters_has_the_same_flags() {
    let (root, mut commands) = (Cli::command(), Vec::new());
    walk(&root, "", &mut commands);
    let flag = |command: &Command, long: &str| {
        let arg = command.get_arguments().find(|arg| arg.get_long() == Some(long))?;
        Some((arg.get_short(), arg.get_help().map(ToString::to_string)))
    };
    commands.retain(|(path, command)| {
        flag(command, "kubeconfig").is_some() && !WITHOUT_SELECTION.contains(&path.as_str())
    });
    assert!(commands.len() >= 13, "only {} commands were found", commands.len());
    let status = root.find_subcommand("status").unwrap();
    for (path, command) in commands {
        for long in ["fleet", "all-namespaces"] {
            assert!(flag(command, long).is_some(), "{path} lacks --{long}");
            assert_eq!(flag(command, long), flag(status, long), "{path} --{long}");
        }
        assert_eq!(flag(command, "namespace").and_then(|(short, _)| short), Some('n'), "{path}");
    }
}

/// The fleets `app-000/web` and `app-001/web`, and `app-002` with a plain callsign.
async fn estate() -> Estate {
    let estate = Estate::of(3).await;
    for object in estate.world().fleets[..2].iter_mut().flatten() {
        object["spec"]["callsign"] = json!("./web");
        object["status"]["member"] = object["metadata"]["name"].clone();
    }
    estate
}

#[tokio::test]
async fn every_spelling_selects_one_fleet_in_every_command() {
    for selection in [
        "--fleet app-001/web",
        "--fleet app-001/web -A",
        "--fleet web -n app-001",
        "--fleet ./web -n app-001",
    ] {
        let estate = estate().await;
        let payload = estate.dir.path().join("payload.yaml");
        std::fs::write(&payload, "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}}").unwrap();
        for command in [
            "status",
            "status --discover",
            "check",
            "explain",
            "history",
            "switchover --dry-run",
            "drill --dry-run",
            "pause --reason work",
            "resume",
            "drain sheffield",
            "undrain sheffield",
            "fleet force-lead --to newyork --above-term 0 --i-have-stopped sheffield --reason lost",
            "fleet admit sheffield --reason back",
            "fleet forget sheffield --reason lost",
            &format!("payload diff --context newyork -f {}", payload.display()),
        ] {
            estate.world().requests.clear();
            let (exit, said) = estate.run(&format!("{command} {selection}")).await;
            let what = format!("{command} {selection}: {exit:?}\n{said}");
            assert!(
                exit != Exit::NotFound && !said.contains("no MultiCluster") && !said.contains("several"),
                "{what}"
            );
            assert!(!said.contains("app-000") && !said.contains("app-002"), "{what}");
            let requests = &estate.world().requests;
            assert!(requests.iter().any(|(.., path)| path.ends_with("/app-001/multiclusters")), "{what}");
            assert!(
                !requests.iter().any(|(.., path)| path.contains("app-000") || path.contains("app-002")),
                "{what}"
            );
        }
    }
}

#[tokio::test]
async fn a_name_that_several_namespaces_have_changes_nothing() {
    let estate = estate().await;
    for command in ["switchover -A", "drain newyork"] {
        let said = estate.expect(Exit::Usage, &format!("{command} --fleet web")).await;
        assert_says(&said, &["several fleets (app-000/web, app-001/web)"]);
    }
    assert_eq!(estate.world().led_by(NEWYORK).len(), 3);
    assert_says(&estate.expect(Exit::Success, "status -A --fleet web").await, &["2 fleets"]);
}

#[tokio::test]
async fn a_drain_of_one_fleet_says_so_and_how_to_end_it() {
    let estate = estate().await;
    let said = estate.expect(Exit::Success, "drain newyork --fleet app-002").await;
    assert_says(&said, &["fleet app-002 in newyork is drained", "--fleet app-002\n"]);
    assert_eq!(estate.world().drained(NEWYORK), [2]);
    assert_eq!(estate.world().led_by(SHEFFIELD), [2]);
}

#[tokio::test]
async fn all_namespaces_are_suggested_only_if_they_were_not_searched() {
    let estate = Estate::of(0).await;
    for (command, exit) in [("status", Exit::NotFound), ("check", Exit::Failure)] {
        assert_says(&estate.expect(exit, command).await, &["all namespaces"]);
        for selection in ["-A", "--fleet shop/web"] {
            let said = estate.expect(exit, &format!("{command} {selection}")).await;
            assert!(!said.contains("all namespaces"), "{said}");
        }
    }
}
