//! Pastes all commands of a page at once into one shell, which ends at the first that fails.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clusters::assets::{self, Assets};
use clusters::cluster::Options;
use clusters::daemon::Flagship;
use clusters::harness::Harness;
use clusters::isolate;
use clusters::kubelet::with_kubelets;
use clusters::network::Mode;
use clusters::readiness::until;
use clusters::scratch::Scratch;
use tokio::process::Command;

/// The only lines that are not run as they stand, and what is run instead: they would compile, or start this test.
const STAND_INS: [(&str, &str); 4] = [
    ("cargo install --locked --path .", r#"ln -s "$FLAGSHIP_BIN" ~/.cargo/bin/flagship"#),
    (
        "cargo build --bin flagship --bin clusters",
        r#"mkdir -p target/debug; ln -s "$FLAGSHIP_BIN" target/debug/flagship; ln -s "$CLUSTERS" target/debug"#,
    ),
    ("cargo run --bin clusters -- demo", r#""$CLUSTERS" demo"#),
    ("cargo test --workspace", "true"),
];
/// The application that the README protects.
const BEFORE_THE_README: &str = "```console
east='kubectl --context east -n shop' west='kubectl --context west -n shop'
$east create namespace shop
$east create secret generic shop --from-literal password=hunter2
$east create deployment shop --image shop:1 --replicas 2
$east set env deployment shop --from secret/shop
$east expose deployment shop --port 80
$east rollout status deployment shop
facts() { $east get replicasets -o jsonpath='{..uid} {..generation}'; $east get deploy,svc,secret shop -o jsonpath='{..uid}'; }
before=$(facts)
```";
/// It has not restarted, is nowhere else, and stays when its protection ends.
const AFTER_THE_README: &str = "```console
test $($east get mc shop -o yaml | grep -c -e hunter2 -e aHVudGVyMg) = 0
flagship unprotect shop -n shop
test -z \"$($east get mc -o name; $west get mc,deployments,secrets -o name)\"
test \"$before\" = \"$(facts)\"
```";
/// A page takes a minute; one that takes this long hangs.
const PATIENCE: Duration = Duration::from_secs(600);
/// For what follows within a moment.
const SOON: Duration = Duration::from_secs(30);

#[test]
fn the_readme_can_be_pasted() {
    assets::kubectl().unwrap();
    isolate::test("the_readme_can_be_pasted", async || {
        // The reader's two clusters, with an application and nothing of Flagship.
        let (dir, home) = (Scratch::create()?, Scratch::create()?);
        let (harness, mut clusters) = (Harness::open(dir.path(), Mode::Namespaces)?, Vec::new());
        for (name, host) in [("east", 100), ("west", 200)] {
            let options = Options::new(name, Ipv4Addr::new(172, 18, 100, host));
            clusters.push(harness.start(Options { deploy: dir.path().join("nothing"), ..options }).await?);
        }
        fs::create_dir(home.path().join(".kube"))?;
        fs::copy(harness.kubeconfig(), home.path().join(".kube/config"))?;
        let page = [BEFORE_THE_README, &page("README.md")?, AFTER_THE_README].concat();
        with_kubelets(&clusters, &Flagship::find()?, async { paste(&page, home.path()).await.map(drop) })
            .await
    });
}

#[test]
fn the_tutorial_can_be_pasted_and_leaves_nothing() {
    assets::kubectl().unwrap();
    isolate::test("the_tutorial_can_be_pasted_and_leaves_nothing", async || {
        let home = Scratch::create()?;
        // Brings the loopback interface up.
        Harness::open(home.path(), Mode::Namespaces)?;
        let said = paste(&page("docs/tutorial.md")?, home.path()).await?;
        for words in
            ["requested a switchover from", "PAUSED", "SplitBrainProtected=False", "No resources found"]
        {
            ensure!(said.contains(words), "{said}\nthe reader never sees {words:?}");
        }
        ensure!(!home.path().join("flagship-tutorial").exists(), "its directory is left");
        until("all its processes have ended", SOON, async || Ok(is_alone()?.then_some(()))).await
    });
}

#[test]
fn a_page_that_cannot_be_pasted_fails() {
    assets::kubectl().unwrap();
    isolate::test("a_page_that_cannot_be_pasted_fails", async || {
        for (block, good) in [
            ("console\ntrue", true),
            ("console\nfalse | cat\ntrue", false),
            ("console\necho $PLACEHOLDER", false),
            ("console\ncargo --version", false),
            ("text\ntrue", false),
            ("console\ntrue\n```\n```sh\ntrue", false),
        ] {
            let pasted = paste(&format!("```{block}\n```\n"), Scratch::create()?.path()).await;
            ensure!(pasted.is_ok() == good, "{block}: {pasted:?}");
        }
        Ok(())
    });
}

fn page(name: &str) -> Result<String> {
    Ok(fs::read_to_string(crate::checkout().join(name))?)
}

/// The `console` blocks of a page. `text` is what a command prints; no other kind of block may hide commands.
fn script(page: &str) -> Result<String> {
    let mut lines = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        match block.split_once('\n') {
            Some(("console", commands)) => lines.extend(commands.lines()),
            Some(("text", _)) => {}
            _ => bail!("a block that is neither console nor text: {block}"),
        }
    }
    ensure!(!lines.is_empty(), "the page has no commands");
    let mut script = String::from("cargo() { echo \"no stand-in for: cargo $*\"; exit 1; }\n");
    for line in lines {
        let stand_in = STAND_INS.iter().find(|(typed, _)| *typed == line);
        script.extend([stand_in.map_or(line, |(_, instead)| instead), "\n"]);
    }
    Ok(script)
}

/// Returns the commands with what they printed.
async fn paste(page: &str, home: &Path) -> Result<String> {
    let (clone, bin) = furnish(home)?;
    let supervisor = Assets::prepare()?.supervisor;
    // A file, as a pipe would stay open as long as anything runs in the background.
    let screen = File::create(home.join("screen"))?;
    let mut shell = Command::new("bash");
    shell.args(["-euxo", "pipefail", "-c", &script(page)?]).current_dir(clone);
    shell.stdin(Stdio::null()).stdout(screen.try_clone()?).stderr(screen);
    shell
        .env_clear()
        .env("HOME", home)
        .env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH")?))
        .env("FLAGSHIP_BIN", Flagship::find()?.path())
        .env("CLUSTERS", crate::CLUSTERS)
        // The control plane is not built a second time.
        .env("XDG_CACHE_HOME", supervisor.ancestors().nth(4).context("no cache")?)
        .envs(std::env::var_os(assets::DIRECTORY).map(|dir| (assets::DIRECTORY, dir)));
    let status = tokio::time::timeout(PATIENCE, shell.status()).await;
    let said = fs::read_to_string(home.join("screen"))?;
    ensure!(matches!(status, Ok(Ok(status)) if status.success()), "{said}\nthe last command: {status:?}");
    eprintln!("{said}");
    Ok(said)
}

/// Gives a home what the pages ask for, and returns where: a clone, and kubectl in rustup's directory of programs.
fn furnish(home: &Path) -> Result<(PathBuf, PathBuf)> {
    let (clone, bin) = (home.join("flagship"), home.join(".cargo/bin"));
    fs::create_dir(&clone)?;
    for dir in ["deploy", "docs", "testing"] {
        symlink(crate::checkout().join(dir), clone.join(dir))?;
    }
    fs::create_dir_all(&bin)?;
    symlink(assets::kubectl()?, bin.join("kubectl"))?;
    Ok((clone, bin))
}

/// Whether nothing runs in these namespaces but this test, which is process 1.
fn is_alone() -> Result<bool> {
    let pids =
        fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
    Ok(pids.filter(|pid| fs::read_link(format!("/proc/{pid}/exe")).is_ok()).eq([1]))
}
