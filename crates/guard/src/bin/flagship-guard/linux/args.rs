//! The command line. Only the daemon writes it, so a parser library would not be worth its size.

use std::ffi::OsString;

use super::failure::{DEFAULT_LOG, Failure};
use super::launch;

const LOG: &str = "--termination-log";
const USAGE: &str = "usage:
  flagship-guard install --dir DIR --address IP:PORT --key HEX [--termination-log PATH]
  flagship-guard probe --address IP:PORT --key HEX [--termination-log PATH]
  flagship-guard run [--termination-log PATH] -- COMMAND...";

pub(super) struct Args {
    pub(super) verb: String,
    flags: Vec<(&'static str, String)>,
    pub(super) command: Vec<OsString>,
}

impl Args {
    pub(super) fn parse() -> Result<Self, Failure> {
        Self::from_words(std::env::args_os().skip(1)).ok_or_else(|| Failure::usage(USAGE))
    }

    fn from_words(mut words: impl Iterator<Item = OsString>) -> Option<Self> {
        let verb = words.next()?.into_string().ok()?;
        let (known, takes_command): (&[&str], _) = match verb.as_str() {
            "install" => (&["--dir", "--address", "--key", LOG], false),
            "probe" => (&["--address", "--key", LOG], false),
            "run" => (&[LOG], true),
            launch::VERB => (&["--blocked"], true),
            _ => return None,
        };
        let mut flags = Vec::new();
        while let Some(word) = words.next().filter(|word| word != "--") {
            flags.push((*known.iter().find(|flag| word == **flag)?, words.next()?.into_string().ok()?));
        }
        let command: Vec<_> = words.collect();
        (command.is_empty() != takes_command).then_some(Self { verb, flags, command })
    }

    pub(super) fn value(&self, flag: &str) -> Result<&str, Failure> {
        let found = self.flags.iter().find(|(name, _)| *name == flag);
        found.map(|(_, value)| value.as_str()).ok_or_else(|| Failure::usage(format!("{flag} is required")))
    }

    pub(super) fn termination_log(&self) -> Option<&str> {
        (self.verb != launch::VERB).then(|| self.value(LOG).unwrap_or(DEFAULT_LOG))
    }
}
