//! `flagship status`: asks all clusters at once, and shows what is known even if some do not answer.

mod discover;
mod summary;
mod table;
#[cfg(test)]
mod tests;
pub(crate) mod view;
mod watch;

use std::collections::BTreeMap;
use std::time::Instant;

use futures::future::join_all;
use jiff::Timestamp;

use crate::args::{Output, StatusArgs};
use crate::cluster::{CALL_TIMEOUT, Connection, Member, connect};
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::out::print;
use crate::style::Style;
use crate::workloads;
use view::{Answer, FleetView, StatusView};

pub(crate) async fn run(args: &StatusArgs) -> Result<Exit, Stop> {
    let clusters = args.selected();
    if !args.discover {
        return show(args, &connect(&clusters).await, &Hints::new(&clusters)).await;
    }
    let found = discover::discover(&clusters).await;
    let exit = show(args, &found.connections, &Hints::new(&found.args)).await?;
    match args.output {
        Output::Table | Output::Wide => print(&format!("\n{}", found.advice()))?,
        Output::Json | Output::Yaml => eprint!("{}", found.advice()),
    }
    Ok(exit)
}

async fn show(args: &StatusArgs, connections: &[Connection], hints: &Hints) -> Result<Exit, Stop> {
    if args.watch {
        return watch::run(args, connections, hints).await;
    }
    let view = StatusView::new(&ask(connections).await, Timestamp::now()).completed(hints);
    print(&text(&view, args, Style::detect())?)?;
    if args.fail_on_trouble {
        view.fleets.iter().flat_map(FleetView::caveats).for_each(|caveat| eprintln!("warning: {caveat}"));
    }
    Ok(exit(&view, args))
}

pub(crate) async fn ask(connections: &[Connection]) -> Vec<Answer> {
    let began = Instant::now();
    let answers = join_all(connections.iter().map(ask_one)).await;
    if began.elapsed() < CALL_TIMEOUT {
        return answers;
    }
    // While a lost cluster was waited for, the others may have taken over.
    let again = answers.into_iter().zip(connections).map(async |(answer, connection)| match answer.objects {
        Ok(_) => ask_one(connection).await,
        Err(_) => answer,
    });
    join_all(again).await
}

async fn ask_one((context, cluster): &Connection) -> Answer {
    let (kubectl, members) = match cluster {
        Ok(cluster) => (cluster.kubectl.clone(), cluster.members().await.map_err(|error| error.to_string())),
        Err(error) => (String::new(), Err(error.to_string())),
    };
    let workloads = match (cluster, &members) {
        (Ok(cluster), Ok(members)) => {
            workloads::of_all(cluster, members.iter().map(|one| &one.object).collect()).await
        }
        _ => BTreeMap::new(),
    };
    let pair = |member: Member| (member.object, member.lease.renewal);
    let objects = members.map(|members| members.into_iter().map(pair).collect());
    Answer { context: context.clone(), kubectl, objects, workloads }
}

/// Whether there is a line for each fleet.
fn is_summarized(view: &StatusView, args: &StatusArgs) -> bool {
    args.clusters.all_namespaces && view.fleets.len() > 1
}

fn text(view: &StatusView, args: &StatusArgs, style: Style) -> Result<String, Stop> {
    let broken =
        |error: &dyn std::fmt::Display| Stop::failure(format!("cannot serialize the status: {error}"));
    let empty = table::empty(view, &args.selected());
    match args.output {
        Output::Table if is_summarized(view, args) => Ok(summary::render(view, style) + &empty),
        Output::Table => Ok(table::render(view, Timestamp::now(), false, style) + &empty),
        Output::Wide => Ok(table::render(view, Timestamp::now(), true, style) + &empty),
        Output::Json => {
            serde_json::to_string_pretty(view).map(|text| text + "\n").map_err(|error| broken(&error))
        }
        Output::Yaml => serde_saphyr::to_string(view).map_err(|error| broken(&error)),
    }
}

fn exit(view: &StatusView, args: &StatusArgs) -> Exit {
    match (view.unreachable.is_empty(), view.fleets.is_empty()) {
        (false, _) => Exit::Unreachable,
        (true, true) => Exit::NotFound,
        (true, false) if args.fail_on_trouble && view.fleets.iter().any(FleetView::has_trouble) => {
            Exit::Failure
        }
        (true, false) => Exit::Success,
    }
}
