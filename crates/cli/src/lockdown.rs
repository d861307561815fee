//! The flags of `flagship run` that limit tenants. They are no fields of `RunArgs`, which released callers construct.

use clap::{Arg, ArgAction, ArgMatches};
use flagship_k8s_api::{HookUrlPattern, Lockdown};

pub(crate) const ACCOUNT: &str = "default-service-account";
pub(crate) const ACCOUNT_VARIABLE: &str = "FLAGSHIP_DEFAULT_SERVICE_ACCOUNT";
const HOOK_URL: &str = "allow-hook-url";

pub(crate) fn flags() -> [Arg; 2] {
    [
        Arg::new(ACCOUNT).long(ACCOUNT).env(ACCOUNT_VARIABLE).value_name("NAME").value_parser(account).help(
            "Apply each payload as this ServiceAccount in its MultiCluster's namespace, unless \
                 spec.apply sets a ServiceAccount or kubeconfig [default: the daemon's own identity]",
        ),
        Arg::new(HOOK_URL)
            .long(HOOK_URL)
            .env("FLAGSHIP_ALLOW_HOOK_URL")
            .value_name("URL")
            .value_parser(str::parse::<HookUrlPattern>)
            .value_delimiter(' ')
            .action(ArgAction::Append)
            .help(
                "Allow hooks to call only this URL and paths below it; `none` forbids all hooks. \
                 Space-separated in the environment variable [default: any URL]",
            ),
    ]
}

pub(crate) fn account(name: &str) -> Result<String, &'static str> {
    let is_edge = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_label = |label: &str| {
        label.starts_with(is_edge)
            && label.ends_with(is_edge)
            && label.chars().all(|c| is_edge(c) || c == '-')
    };
    match name.len() <= 253 && name.split('.').all(is_label) {
        true => Ok(name.to_owned()),
        false => Err("expected the name of a ServiceAccount, without a namespace"),
    }
}

/// From the whole command line. Commands other than `run` have no limits.
pub(crate) fn read(matches: &ArgMatches) -> Lockdown {
    let mut lockdown = Lockdown::default();
    if let Some(run) = matches.subcommand_matches("run") {
        lockdown.default_service_account = run.get_one(ACCOUNT).cloned();
        lockdown.hook_urls = run.get_many(HOOK_URL).into_iter().flatten().cloned().collect();
    }
    lockdown
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::command::Cli;

    fn parse(line: &str) -> Result<Lockdown, clap::Error> {
        Cli::command().try_get_matches_from(line.split(' ')).map(|matches| read(&matches))
    }

    #[test]
    fn the_lockdown_is_opt_in() {
        assert_eq!(parse("flagship run").unwrap(), Lockdown::default());
        let line = "flagship run --default-service-account tenant --allow-hook-url http://a.svc --allow-hook-url=http://b.svc";
        let lockdown = parse(line).unwrap();
        assert_eq!(lockdown.default_service_account.as_deref(), Some("tenant"));
        let allowed = ["a", "b", "c"].map(|host| lockdown.allows_hook(&format!("http://{host}.svc/x")));
        assert_eq!(allowed, [true, true, false]);
    }

    #[test]
    fn a_mistake_does_not_switch_it_off() {
        for flag in [
            "default-service-account=",
            "default-service-account=ops:tenant",
            "allow-hook-url=",
            "allow-hook-url=a.svc",
        ] {
            assert!(parse(&format!("flagship run --{flag}")).is_err(), "{flag}");
        }
    }
}
