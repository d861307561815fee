//! `flagship payload`: what the daemon would do with a payload, before it does it. Reading, planning and checking are the
//! daemon's own; here is only what was given, and how the answer is shown.

mod apply;
pub(crate) mod args;
mod beside;
pub(crate) mod diff;
pub(crate) mod files;
mod input;
mod lint;
mod offline;
mod render;
mod text;
mod validate;
mod warnings;

use args::{InputArgs, PayloadCommand};
use flagship_payload::Reach;

use crate::exit::{Exit, Stop};

pub(crate) async fn run(command: &PayloadCommand) -> Result<Exit, Stop> {
    match command {
        PayloadCommand::Lint(args) => lint::run(args),
        PayloadCommand::Render(args) => render::run(args),
        PayloadCommand::Diff(args) => diff::run(args).await,
        PayloadCommand::Apply(args) => apply::run(args).await,
    }
}

/// The namespace of manifests that name none, where no cluster is asked for another.
const USUAL_NAMESPACE: &str = "default";

fn reach(args: &InputArgs) -> Reach {
    Reach { cross_namespace: args.allow_cross_namespace }
}
