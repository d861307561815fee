//! The loop that drives the [`Machine`]. Each turn checks the deadline first, then does a bounded amount of work.

use std::process::Command;
use std::time::Duration;

use flagship_guard::{EXIT_NO_PERMIT, Machine, Output, START_TIMEOUT};
use nix::libc::{SIGCHLD, SIGCONT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH};

use super::application::{Application, Reaped};
use super::client::Client;
use super::config::Config;
use super::events::{Events, now};
use super::failure::{Context as _, Failure};

const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Any other signal may be the image's STOPSIGNAL, and ends a waiting guard.
const NOT_TERMINATING: [i32; 7] = [SIGCHLD, SIGCONT, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH];

pub(super) enum Goal {
    /// Exit after any verified answer.
    Answer,
    /// Exit after a permit.
    Permit,
    /// Run the application while it has a permit.
    Run(Box<Command>),
}

/// Returns the exit code. Every return drops the [`Application`], so it is killed before a failure is reported.
pub(super) fn run(events: &Events, config: &Config, mut goal: Goal) -> Result<u8, Failure> {
    let probe = matches!(goal, Goal::Answer);
    let mut client = Client::new(config, probe).context("open /dev/urandom")?;
    let started = now()?;
    let mut machine = Machine::new(started);
    let mut application: Option<Application> = None;
    let mut received = None;
    loop {
        let now = now()?;
        let output = match received {
            Some(_) if probe => return Ok(0),
            None if probe && now >= started + PROBE_TIMEOUT => {
                return Err(no_permit("the probe failed", &client));
            }
            Some((sent, answer)) => machine.handle_answer(now, sent, answer),
            None => machine.handle_timeout(now),
        };
        match output {
            None => {}
            Some(Output::Ask { new_port }) => client.ask(now, new_port),
            Some(Output::Start) => {
                let Goal::Run(command) = &mut goal else { return Ok(0) };
                application = Some(Application::start(command).context("start the application")?);
            }
            Some(Output::Terminate) => application.iter().for_each(|running| running.forward(SIGTERM)),
            Some(Output::GiveUp) => {
                return Err(no_permit(
                    &format!("got no permit within {} s", START_TIMEOUT.as_secs()),
                    &client,
                ));
            }
            Some(_) => return Err(no_permit("killed the container because its permit expired", &client)),
        }

        match (events.next_signal(), &application) {
            (Some(signal), Some(running)) if i32::from(signal) != SIGCHLD => running.forward(signal.into()),
            (Some(signal), None) if !NOT_TERMINATING.contains(&signal.into()) => return Ok(128 + signal),
            _ => {}
        }
        let reaped = application.as_ref().map_or(Ok(Reaped::Nothing), Application::reap);
        let until = match reaped.context("wait for the application")? {
            // Even after exit code 0: an interrupted Job must not count as complete.
            Reaped::Application(_) if machine.is_terminating() => {
                return Err(no_permit("stopped the container because its permit was not renewed", &client));
            }
            Reaped::Application(code) => return Ok(code),
            // One SIGCHLD may stand for several processes.
            Reaped::Orphan => now,
            Reaped::Nothing => machine.next_timeout().unwrap_or(now),
        };

        let listens = !machine.is_terminating();
        received = if listens { client.receive() } else { None };
        if received.is_none() {
            events.wait(until, client.sockets().filter(|_| listens)).context("wait for events")?;
        }
    }
}

fn no_permit(outcome: &str, client: &Client) -> Failure {
    Failure { code: EXIT_NO_PERMIT, message: format!("{outcome}: {}", client.diagnosis()) }
}
