//! `many-fleets`: what many fleets in one daemon cost at rest, and how fast all fail over at once, next to kubectl.
#![allow(clippy::print_stdout, reason = "the report is its output")]

mod estate;
mod history;
mod usage;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;
use clusters::daemon::Flagship;
use clusters::harness::Harness;
use clusters::isolate::{Isolation, reexec_in_namespaces};
use clusters::network::Mode;
use clusters::scratch::Scratch;
use tokio::time::sleep;

use crate::estate::{Estate, LEADER, STANDBY};
use crate::history::Change;
use crate::usage::Usage;

/// `minReadySeconds` of the daemon's Deployment.
const MIN_READY: Duration = Duration::from_secs(10);
/// Longer than a lost lease needs to show as a deleted pod.
const AFTERMATH: Duration = Duration::from_secs(15);
const REPLACED_WITHIN: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(100);
const LIMIT: Duration = Duration::from_secs(120);

/// Runs fleets with payloads of 4 objects in two clusters, each with two replicas of the daemon. FLAGSHIP_BIN names the
/// daemon, else it is built. Fails if a pod is deleted without need, or a payload runs twice in mode Quorum.
#[derive(Debug, Parser)]
#[command(name = "many-fleets")]
struct Arguments {
    /// Fleets, each in a namespace of its own
    #[arg(long, default_value_t = 10)]
    fleets: usize,
    /// Mode Quorum, with a witness
    #[arg(long)]
    quorum: bool,
    /// One identity per cluster instead of certificates per fleet
    #[arg(long, conflicts_with = "other_build")]
    cluster_identities: bool,
    /// At the end the lost site returns and takes all leads back, and one more fleet is added without a restart
    #[arg(long, requires_all = ["cluster_identities", "quorum"])]
    fail_back: bool,
    /// Seconds that are measured at rest
    #[arg(long, default_value_t = 180)]
    rest: u64,
    /// Also list the most frequent requests, at rest and during the failover
    #[arg(long)]
    breakdown: bool,
    /// Another build of the daemon: the rolling update goes to it, and back
    #[arg(long, value_name = "FILE")]
    other_build: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    ensure!(arguments.fleets > 0 && arguments.rest > 0, "expected at least one fleet and one second");
    match reexec_in_namespaces().await? {
        Isolation::Inside => {}
        Isolation::Ran(status) => return Ok(ExitCode::from(u8::from(!status.success()))),
        Isolation::Refused(reason) => bail!("this machine refuses user and network namespaces: {reason}"),
    }
    let scratch = Scratch::create()?;
    let harness = Harness::open(scratch.path(), Mode::Namespaces)?;
    let estate = Estate::start(&harness, &Flagship::find()?, &arguments).await?;
    let harm = measure(&arguments, &estate).await.with_context(|| estate.fleet.log_tails(30))?;
    if harm > 0 {
        eprintln!("{}", estate.fleet.log_tails(3000));
    }
    Ok(ExitCode::from(u8::from(harm > 0)))
}

/// Returns how many payloads were stopped without need, or ran twice.
async fn measure(arguments: &Arguments, estate: &Estate) -> Result<usize> {
    println!(
        "{} fleets in mode {}",
        arguments.fleets,
        if arguments.quorum { "Quorum" } else { "Availability" }
    );
    let both = [estate.fleet.member(STANDBY)?, estate.fleet.member(LEADER)?];
    let (idle, ()) = Usage::during(&both, sleep(Duration::from_secs(10))).await?;
    estate.apply().await?;
    estate.settle().await?;
    estate.until_quiet(LEADER).await?;

    let mut harm = undisturbed(estate, "at rest", async {
        let (usage, ()) = Usage::during(&both, sleep(Duration::from_secs(arguments.rest))).await?;
        list_requests(&usage, arguments);
        usage.iter().zip(&idle).for_each(|(usage, idle)| println!("{}", usage.above(idle)));
        Ok(())
    })
    .await?;
    harm += undisturbed(estate, "acting replica killed", crash(estate, arguments)).await?;
    println!("check -A: {:.1} s", estate.check().await?.as_secs_f64());
    if arguments.quorum {
        harm += undisturbed(estate, "5 s of packet loss", async {
            estate.fleet.cut_off(LEADER).await?;
            sleep(Duration::from_secs(5)).await;
            estate.fleet.heal().await?;
            sleep(AFTERMATH).await;
            Ok(())
        })
        .await?;
    }
    let other = arguments.other_build.clone().map(Flagship::at);
    for build in other.iter().chain([&estate.fleet.flagship]) {
        harm += undisturbed(estate, "rolling update", roll_out(estate, build)).await?;
    }
    harm += lose_leader(estate, arguments).await?;
    if arguments.fail_back {
        harm += fail_back(estate).await?;
        add_fleet(estate, arguments.fleets + 1).await?;
    }
    Ok(harm)
}

fn list_requests(usage: &[Usage], arguments: &Arguments) {
    if arguments.breakdown {
        usage.iter().for_each(|usage| println!("{}", usage.breakdown()));
    }
}

/// Returns how many payloads ran twice.
async fn fail_back(estate: &Estate) -> Result<usize> {
    let began = estate.fleet.heal().await?;
    estate.fleet.member(LEADER)?.start_again().await?;
    estate.settle().await?;
    let (gone, created) = (
        estate.history.first(began, STANDBY, Change::PodDeleted),
        estate.history.first(began, LEADER, Change::DeploymentCreated),
    );
    let gaps = created.iter().filter_map(|(fleet, at)| Some(at.saturating_sub(*gone.get(fleet)?)));
    let twice = estate.history.ran_twice(began, STANDBY, LEADER);
    println!(
        "site back: last payload created after {:.0} s; one was absent for {:.1} s; ran twice: {twice:?}",
        created.values().max().map_or(f64::NAN, Duration::as_secs_f64),
        gaps.max().unwrap_or_default().as_secs_f64()
    );
    estate.until_quiet(LEADER).await?;
    estate.until_quiet(STANDBY).await?;
    Ok(twice.len())
}

/// Fails unless one more fleet starts in the processes that run.
async fn add_fleet(estate: &Estate, number: usize) -> Result<()> {
    let (before, began) = (estate.fleet.pids().await?, Instant::now());
    estate.add(number).await?;
    estate.settle().await?;
    ensure!(estate.fleet.pids().await? == before, "a process restarted");
    println!(
        "fleet {number}: ready in both clusters after {:.1} s, no process restarted",
        began.elapsed().as_secs_f64()
    );
    Ok(())
}

/// Counts the fleets that lose a pod, or start a second payload, during `work`.
async fn undisturbed(estate: &Estate, what: &str, work: impl Future<Output = Result<()>>) -> Result<usize> {
    let began = Instant::now();
    work.await?;
    estate.settle().await?;
    let stopped = estate.history.first(began, LEADER, Change::PodDeleted).len();
    let started = estate.history.first(began, STANDBY, Change::DeploymentCreated).len();
    println!("{what}: {stopped} payloads stopped, {started} started elsewhere");
    Ok(stopped + started)
}

async fn crash(estate: &Estate, arguments: &Arguments) -> Result<()> {
    let (member, acting) = (estate.fleet.member(LEADER)?, estate.acting_replica().await?);
    let take_over = async {
        acting.kill(&member.cluster).await?;
        sleep(AFTERMATH).await;
        acting.start_again(&member.cluster).await
    };
    let (usage, restarted) = Usage::during(&[member], take_over).await?;
    list_requests(&usage, arguments);
    restarted?;
    sleep(AFTERMATH).await;
    Ok(())
}

async fn roll_out(estate: &Estate, build: &Flagship) -> Result<()> {
    let member = estate.fleet.member(LEADER)?;
    for daemon in member.daemons() {
        daemon.terminate(&member.cluster, LIMIT).await?;
        daemon.start_again_as(&member.cluster, build).await?;
        sleep(MIN_READY).await;
    }
    sleep(AFTERMATH).await;
    Ok(())
}

/// Cuts the leader's cluster off, and kills its daemon once that has nothing to stop. Returns how many payloads then
/// ran twice in mode Quorum.
async fn lose_leader(estate: &Estate, arguments: &Arguments) -> Result<usize> {
    let announced = estate.announced_failover().await?;
    let fail_over = async {
        let cut = estate.fleet.cut_off(LEADER).await?;
        let created = || estate.history.first(cut, STANDBY, Change::DeploymentCreated);
        if arguments.quorum {
            // A pod that a ReplicaSet replaced appears a moment after the last one went.
            let is_empty =
                || estate.history.emptied(cut, LEADER).is_some_and(|at| cut.elapsed() > at + REPLACED_WITHIN);
            while !is_empty() && cut.elapsed() < LIMIT {
                sleep(POLL).await;
            }
        }
        // What a real site does from here on costs its successor no processor time.
        estate.fleet.member(LEADER)?.kill().await?;
        while created().len() < arguments.fleets {
            ensure!(cut.elapsed() < LIMIT, "only {} payloads were created after {LIMIT:?}", created().len());
            sleep(POLL).await;
        }
        Ok((cut, created()))
    };
    let (usage, failed_over) = Usage::during(&[estate.fleet.member(STANDBY)?], fail_over).await?;
    list_requests(&usage, arguments);
    let (cut, created) = failed_over?;
    let seconds = |after: Option<&Duration>| after.map_or(f64::NAN, Duration::as_secs_f64);
    let (first, last) = (seconds(created.values().min()), seconds(created.values().max()));
    println!(
        "site cut off: first payload created after {first:.1} s, last after {last:.1} s; announced {announced} s"
    );
    // kubectl gets an API server that has caught up.
    estate.until_quiet(STANDBY).await?;
    let mut twice = Vec::new();
    if arguments.quorum {
        twice = estate.history.ran_twice(cut, LEADER, STANDBY);
        let gone = seconds(estate.history.emptied(cut, LEADER).as_ref());
        println!("last old pod gone after {gone:.1} s; ran twice: {twice:?}");
    }
    println!(
        "kubectl apply --server-side of as many objects: {:.1} s",
        estate.apply_by_kubectl().await?.as_secs_f64()
    );
    Ok(twice.len())
}
