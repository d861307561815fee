//! The subcommands. There is only ever one thread: a second one could take the PID in an application's stale PID file.

mod application;
mod args;
mod client;
mod config;
mod events;
mod failure;
mod guard;
mod launch;
mod procfs;

use std::path::Path;

use args::Args;
use config::Config;
use events::Events;
use failure::{Context as _, Failure};
use guard::Goal;

/// Returns the exit code.
pub(crate) fn main() -> u8 {
    match Args::parse() {
        Ok(args) => dispatch(&args).unwrap_or_else(|failure| failure.report(args.termination_log())),
        Err(failure) => failure.report(None),
    }
}

fn dispatch(args: &Args) -> Result<u8, Failure> {
    if args.verb == launch::VERB {
        return Err(launch::exec(args.value("--blocked")?, &args.command));
    }
    // First, because the kernel discards the signals for PID 1 until they are blocked.
    let events = Events::new().context("set up signals and the timer")?;
    let program = std::env::current_exe().context("find this program in /proc")?;
    match args.verb.as_str() {
        "probe" => guard::run(&events, &Config::from_args(args)?, Goal::Answer),
        "install" => {
            let config = Config::from_args(args)?;
            config.install(&program, Path::new(args.value("--dir")?))?;
            guard::run(&events, &config, Goal::Permit)
        }
        _ if std::process::id() != 1 => Err(Failure::usage(
            "not PID 1, so it could not end the container: remove hostPID and shareProcessNamespace from the pod",
        )),
        _ => {
            let command = launch::command(&program, &events.inherited_mask, &args.command);
            guard::run(&events, &Config::read(&program)?, Goal::Run(Box::new(command)))
        }
    }
}
