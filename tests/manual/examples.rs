//! The MultiClusters in the manual, whole or in part, are ones that the daemon takes.

use std::fs;

use clap::Parser as _;
use flagship_cli::Cli;
use flagship_k8s_api::internal::MultiClusterSpec;
use serde_json::{Value, json};

use crate::page::Page;
use crate::schema::Field;

#[test]
fn every_spec_has_known_fields_and_valid_settings() {
    let mut seen = 0;
    for page in Page::all() {
        for spec in page.blocks(&["yaml"]).flat_map(specs) {
            seen += 1;
            assert_eq!(mistakes(spec), [""; 0], "in {}", page.path.display());
        }
    }
    assert!(seen > 0, "no example was found");
}

#[test]
fn a_misspelt_field_or_a_wrong_setting_is_noticed() {
    let spec = json!({"callsign": "federation", "election": {"mode": "Quorum", "voter": ["newyork"]}});
    let found = mistakes(spec);
    assert_eq!(found[0], "spec.election.voter");
    assert!(found[1].contains("spec.election.voters"), "{found:?}");
}

#[tokio::test]
async fn the_complete_examples_have_payloads_that_pass_the_lint() {
    let page = Page::read("docs/multicluster.md");
    assert_eq!(page.blocks(&["yaml"]).flat_map(specs).count(), 3);
    let file = tempfile::NamedTempFile::new().unwrap();
    for example in page.blocks(&["yaml"]) {
        fs::write(&file, example).unwrap();
        let lint = ["flagship", "payload", "lint", "-o", "json", "-f", file.path().to_str().unwrap()];
        let (result, report) =
            flagship_cli::dispatch_captured(Cli::try_parse_from(lint).unwrap().command).await;
        result.unwrap();
        let report: Value = serde_json::from_str(&report).unwrap();
        assert_eq!(report["failures"], 0, "{report:#}");
        assert!(report["objects"].as_u64() > Some(0), "{example}");
    }
}

/// Those of the MultiClusters in a block, and one that stands alone.
fn specs(block: &str) -> Vec<Value> {
    let documents = block.split("\n---\n").map(|text| serde_saphyr::from_str::<Value>(text).expect("YAML"));
    let ours = documents.filter(|document| document.get("kind").is_none_or(|kind| kind == "MultiCluster"));
    ours.filter_map(|mut document| {
        if document.get("kind").is_none() {
            // A part of a spec need not repeat the one field that is required.
            document.get_mut("spec")?["callsign"] = "federation".into();
        }
        Some(document["spec"].take())
    })
    .collect()
}

fn mistakes(spec: Value) -> Vec<String> {
    let mut mistakes = Field::top("spec").unknown_in(&spec);
    match serde_json::from_value::<MultiClusterSpec>(spec) {
        Ok(spec) => mistakes.extend(spec.settings().err().iter().flatten().map(ToString::to_string)),
        Err(error) => mistakes.push(error.to_string()),
    }
    mistakes
}
