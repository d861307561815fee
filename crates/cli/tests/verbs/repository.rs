//! The verbs that write a fleet repository. What Flux makes of one is in `testing/ecosystem/flux.sh`.

#![allow(clippy::unwrap_used, reason = "a helper's unwrap fails the test as it should")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use clap::Parser as _;
use flagship_cli::{Cli, Exit};
use similar::{ChangeTag, TextDiff};

use crate::support::{said, text};

const DENVER: &str = "add-cluster denver --address 2001:db8::1 --rank 99";
const MOUNTS: &str = "overlays/newyork/daemon/certificates.yaml";
const SEEDS: &str = "overlays/newyork/environments/production/member.yaml";

type Files = BTreeMap<String, String>;

fn files(root: &Path) -> Files {
    let mut all = Files::new();
    for entry in fs::read_dir(root).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        match entry.path() {
            dir if dir.is_dir() => {
                all.extend(files(&dir).into_iter().map(|(path, text)| (format!("{name}/{path}"), text)));
            }
            file => _ = all.insert(name, fs::read_to_string(file).unwrap()),
        }
    }
    all
}

struct Repository(tempfile::TempDir);

impl Repository {
    fn empty() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// By the first commands of the manual's page.
    async fn example() -> Self {
        let repository = Self::empty();
        let block = include_str!("../../../../docs/with/flux.md").split("```").nth(1).unwrap();
        for line in block.lines().filter_map(|line| line.strip_prefix("flagship fleet ")) {
            repository.run(&line.replace(" . ", " ")).await;
        }
        repository
    }

    fn files(&self) -> Files {
        files(self.0.path())
    }

    fn edit(&self, path: &str, edit: impl FnOnce(String) -> String) {
        let file = self.0.path().join(path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, edit(fs::read_to_string(&file).unwrap_or_default())).unwrap();
    }

    async fn said(&self, line: &str) -> (Exit, String) {
        let words: Vec<_> = line.split(' ').collect();
        said(&[&["fleet", words[0], text(self.0.path())], &words[1..]].concat()).await
    }

    /// Twice, and the second time must change nothing.
    async fn run(&self, line: &str) -> String {
        let (exit, said) = self.said(line).await;
        assert_eq!(exit, Exit::Success, "{line}: {said}");
        let once = self.files();
        let (exit, again) = self.said(line).await;
        assert!(exit == Exit::Success && again.starts_with("Nothing to change: "), "{line}: {again}");
        assert!(self.changed_since(&once).is_empty(), "{line}");
        said
    }

    async fn refuses(&self, line: &str, why: &str) {
        let before = self.files();
        let (exit, said) = self.said(line).await;
        assert!(exit != Exit::Success && said.contains(why), "{line}: {said}");
        assert!(self.changed_since(&before).is_empty(), "{line}");
    }

    fn changed_since(&self, before: &Files) -> Vec<String> {
        let now = self.files();
        let paths = before.keys().chain(now.keys().filter(|path| !before.contains_key(*path)));
        paths.filter(|path| before.get(*path) != now.get(*path)).cloned().collect()
    }

    fn founders(&self) -> Vec<String> {
        self.files()
            .into_iter()
            .filter(|(_, text)| text.contains("/spec/ready"))
            .map(|(path, _)| path)
            .collect()
    }
}

#[tokio::test]
async fn the_example_is_what_the_verbs_write_with_values_for_each_cluster() {
    let mut written = Repository::example().await.files();
    assert_eq!(written.remove("base/daemon/install.yaml"), Some(said(&["install"]).await.1));
    let example = files(Path::new("../../examples/flux"));
    assert_eq!(Vec::from_iter(example.keys()), Vec::from_iter(written.keys()));
    for (path, text) in &written {
        for change in TextDiff::from_lines(text, &example[path]).iter_all_changes() {
            let is_edit = ["image:", "IMAGE_TAG", "env:", "DATABASE_URL"]
                .iter()
                .any(|word| change.value().contains(word));
            assert!(change.tag() == ChangeTag::Equal || is_edit, "{path}: {change}");
        }
    }
}

#[tokio::test]
async fn a_cluster_comes_and_goes_without_a_change_to_the_others() {
    let repository = Repository::example().await;
    let before = repository.files();
    let said = repository.run(DENVER).await;
    assert!(said.contains("pki add-member --fleet web.shop.production --member web-denver "), "{said}");
    assert!(repository.changed_since(&before).iter().all(|path| path.contains("/denver/")));
    repository.run("remove-cluster denver").await;
    assert_eq!(repository.changed_since(&before), ["clusters/denver/removed.txt"]);
    repository.run(&format!("{DENVER} --via newyork")).await;
    repository.run("remove-cluster denver").await;
    assert!(repository.changed_since(&before).is_empty());
}

#[tokio::test]
async fn of_all_else_that_comes_and_goes_only_the_mounts_stay() {
    let repository = Repository::example().await;
    let before = repository.files();
    let lines = [
        "add-tenant bank",
        "add-app db --tenant bank --image db:1",
        "add-environment staging --cluster sheffield",
        "add-app api --tenant shop --image api:1",
        "remove-tenant bank",
        "remove-environment staging",
        "remove-app api --tenant shop",
    ];
    for line in lines.repeat(2) {
        repository.run(line).await;
    }
    assert_eq!(repository.changed_since(&before), [MOUNTS, &MOUNTS.replace("newyork", "sheffield")]);
    assert_eq!(repository.files()[MOUNTS].matches("op: add").count(), 3);
}

#[tokio::test]
async fn only_a_new_fleet_gets_a_founder() {
    let repository = Repository::empty();
    let leeds = "add-cluster leeds --address leeds.example.com";
    for line in
        ["add-tenant shop", "add-app web --tenant shop --image web", "add-environment live", leeds, DENVER]
    {
        repository.run(line).await;
    }
    assert_eq!(repository.founders(), ["clusters/leeds/live/shop/web.yaml"]);
    for line in ["remove-cluster leeds", leeds, "add-environment test"] {
        repository.run(line).await;
    }
    assert_eq!(repository.founders(), ["clusters/denver/test/shop/web.yaml"]);
}

#[tokio::test]
async fn a_fleet_that_comes_back_keeps_its_authority_and_its_edited_mounts() {
    let repository = Repository::example().await;
    assert!(!repository.run("add-environment test --cluster newyork").await.contains("twice"));
    repository.edit(MOUNTS, |text| text.replace("key: ca.crt", "key: root.pem"));
    let mounts = repository.files().remove(MOUNTS);
    repository.run("remove-environment test").await;
    let said = repository.run("add-environment test").await;
    assert!(said.contains("may run twice"), "{said}");
    assert!(said.contains("pki add-member --fleet web.shop.test --member web-sheffield --secret"), "{said}");
    assert_eq!(repository.files().remove(MOUNTS), mounts);
}

#[tokio::test]
async fn what_a_command_leaves_undone_is_said() {
    let repository = Repository::example().await;
    repository.edit("clusters/sheffield/production/shop/web.yaml", |text| text + "      DATABASE_URL: db\n");
    for (line, undone) in [
        (DENVER, "set the variables DATABASE_URL: set them in clusters/denver/production/shop/web.yaml"),
        (
            "add-environment test",
            "set the variables DATABASE_URL: set them in clusters/newyork/test/shop/web.yaml",
        ),
        ("remove-cluster shefield", "no cluster shefield"),
        ("add-app web --tenant shop --image nginx:2", "to change its image"),
    ] {
        let said = repository.run(line).await;
        assert!(said.contains(undone), "{line}: {said}");
    }
}

#[tokio::test]
async fn edits_comments_and_the_marks_of_windows_survive() {
    let repository = Repository::example().await;
    repository.edit("overlays/sheffield/notes.txt", |_| "mine".into());
    for path in repository.files().keys() {
        repository.edit(path, |text| format!("\u{feff}# mine\n{text}# the end").replace('\n', "\r\n"));
    }
    let before = repository.files();
    repository.run("add-environment staging").await;
    repository.run("remove-cluster sheffield").await;
    let after = repository.files();
    assert!(after.contains_key("overlays/sheffield/notes.txt"));
    assert!(
        after[MOUNTS].starts_with(&before[MOUNTS])
            && after[MOUNTS].ends_with("staging/web-newyork/tls.key}\r\n")
    );
    assert_eq!(after[SEEDS], before[SEEDS].replace("    - \"172.18.100.200:9990\" # sheffield\r\n", ""));
    let mut changed = repository.changed_since(&before);
    changed.retain(|path| !path.contains("sheffield") && !path.contains("staging"));
    assert_eq!(changed, [MOUNTS, SEEDS]);
}

#[tokio::test]
async fn a_refusal_says_why_and_writes_nothing() {
    Repository::empty().refuses("remove-tenant shop", "not a fleet repository").await;
    let repository = Repository::example().await;
    repository.run("add-environment eu-production --cluster sheffield").await;
    for (line, why) in [
        (DENVER, "several environments"),
        ("add-cluster denver --address 172.18.100.100:9990", "address of newyork"),
        ("add-cluster denver --address 192.0.2.1 --via sheffield", "that runs Flux"),
        ("add-cluster denver --address 192.0.2.1 --environment test", "no environment test"),
        ("add-cluster newyork --address 192.0.2.1", "edit overlays/newyork"),
        ("add-environment test --cluster denver", "no cluster denver"),
        ("add-app db --tenant bank --image db", "no tenant bank"),
        ("add-tenant shop-eu", "namespace shop-eu-production"),
        ("add-tenant kube", "with the cluster"),
        (&format!("add-tenant {}", "a".repeat(50)), "63 characters"),
        ("remove-cluster newyork", "manages cluster sheffield"),
        ("remove-cluster sheffield", "last member of fleet web.shop.eu-production"),
    ] {
        repository.refuses(line, why).await;
    }
}

#[tokio::test]
async fn what_an_edit_has_made_unsafe_is_refused() {
    let remove = "remove-cluster sheffield";
    for (path, text, line, why) in [
        (
            "environments/production/member.yaml",
            "spec: {election: {voters: ['${APP}-sheffield']}}",
            remove,
            "lose the quorum",
        ),
        ("clusters/sheffield/data.yaml", "kind: Namespace", remove, "would delete"),
        ("clusters/newyork/production/shop.yaml", "a: b\n---\nc: d", "remove-tenant shop", "would delete"),
        (SEEDS, "spec: {fleet: [172.18.100.200]}", remove, "not on a line of its own"),
        (MOUNTS, "[]", "add-environment test", "cannot append to"),
        ("overlays/newyork/member.yaml", "{", DENVER, "not valid YAML"),
        ("tenants/bank/namespace.yaml", "mine", "add-tenant bank", "overwritten"),
        ("tenants/bank", "a file", "add-tenant bank", "cannot read"),
    ] {
        let repository = Repository::example().await;
        repository.edit(path, |_| text.into());
        repository.refuses(line, why).await;
    }
}

#[tokio::test]
async fn nothing_is_written_through_a_link() {
    let (repository, outside) = (Repository::empty(), tempfile::tempdir().unwrap());
    std::os::unix::fs::symlink(&outside, repository.0.path().join("tenants")).unwrap();
    repository.refuses("add-tenant bank", "symbolic link").await;
}

#[test]
fn a_name_is_a_word_that_stays_text() {
    let takes = |name| Cli::try_parse_from(["flagship", "fleet", "add-tenant", ".", name]).is_ok();
    assert!(takes("eu-1"));
    for name in [
        "",
        "..",
        "a/b",
        "a.b",
        "Shop",
        "a b",
        "a-",
        "010",
        "no",
        "é",
        "${A}",
        "flux-system",
        "kustomization",
    ] {
        assert!(!takes(name), "{name}");
    }
}
