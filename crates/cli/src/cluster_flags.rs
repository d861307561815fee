//! The flags of `flagship run` and `flagship witness` for a cluster identity. They are no fields of `RunArgs` and
//! `WitnessArgs`, which released callers construct.

use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, value_parser};
use flagship_k8s_api::ClusterSettings;
use flagship_types::{MemberName, parse_duration};

use crate::witness::address;

pub(crate) const NAME: &str = "cluster-name";
const ADDRESS: &str = "cluster-address";
const PEER: &str = "peer";
const MAX_FLEETS: &str = "max-fleets";
const FORGET_AFTER: &str = "forget-fleets-after";
/// As many as `spec.fleet` may have.
const MAX_PEERS: usize = 64;

/// The cluster identity of a witness.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WitnessIdentity {
    /// `--cluster-name`.
    pub name: MemberName,
    /// `--max-fleets`.
    pub max_fleets: usize,
    /// `--forget-fleets-after`.
    pub forget_after: Duration,
}

fn name(help: &'static str) -> Arg {
    let name = Arg::new(NAME).long(NAME).env("FLAGSHIP_CLUSTER_NAME").value_name("NAME");
    name.value_parser(MemberName::new).help(help)
}

pub(crate) fn of_run() -> [Arg; 3] {
    [
        name(
            "This cluster's name, as in its certificate. Needed only if MultiClusters use one certificate \
             for the whole cluster instead of one per fleet, which they select by writing spec.callsign as \
             ./NAME",
        ),
        Arg::new(ADDRESS)
            .long(ADDRESS)
            .env("FLAGSHIP_CLUSTER_ADDRESS")
            .value_name("ADDRESS")
            .value_parser(address)
            .requires(NAME)
            .help(
                "Address (HOST[:PORT]) where other clusters reach this one. It is the default \
                 spec.serviceAddress of MultiClusters that use the cluster-wide certificate (see \
                 --cluster-name)",
            ),
        Arg::new(PEER)
            .long(PEER)
            .env("FLAGSHIP_PEER")
            .value_name("ADDRESS")
            .value_parser(address)
            .value_delimiter(',')
            .action(ArgAction::Append)
            .requires(NAME)
            .help(
                "Address (HOST[:PORT]) of another cluster or the witness. It is the default peer list \
                 (spec.fleet) of MultiClusters that use the cluster-wide certificate (see --cluster-name)",
            ),
    ]
}

pub(crate) fn of_witness() -> [Arg; 3] {
    [
        name(
            "The witness's name, as in its cluster certificate. If set, the witness joins any fleet that \
             a cluster asks it to",
        ),
        Arg::new(MAX_FLEETS)
            .long(MAX_FLEETS)
            .env("FLAGSHIP_MAX_FLEETS")
            .value_name("NUMBER")
            .value_parser(value_parser!(usize))
            .default_value("1000")
            .help("Maximum number of fleets to join on request; fleets named with --callsign do not count"),
        Arg::new(FORGET_AFTER)
            .long(FORGET_AFTER)
            .env("FLAGSHIP_FORGET_FLEETS_AFTER")
            .value_name("DURATION")
            .value_parser(forget_after)
            .default_value("720h")
            .help(
                "Forget a fleet that was joined on request after this long without a connection to any \
                 of its members; at least 1h",
            ),
    ]
}

fn forget_after(text: &str) -> Result<Duration, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    if duration < Duration::from_secs(3600) { Err("must be at least 1h".into()) } else { Ok(duration) }
}

/// From the whole command line.
pub(crate) fn read_run(matches: &ArgMatches) -> Result<Option<ClusterSettings>, String> {
    let Some(run) = matches.subcommand_matches("run") else { return Ok(None) };
    let Some(name) = run.get_one(NAME).cloned() else { return Ok(None) };
    let mut cluster = ClusterSettings::new(name);
    cluster.address = run.get_one(ADDRESS).cloned();
    cluster.peers = run.get_many(PEER).into_iter().flatten().cloned().collect();
    match cluster.peers.len() > MAX_PEERS {
        true => Err(format!("--peer: at most {MAX_PEERS} addresses are allowed")),
        false => Ok(Some(cluster)),
    }
}

pub(crate) fn read_witness(matches: &ArgMatches) -> Option<WitnessIdentity> {
    let witness = matches.subcommand_matches("witness")?;
    Some(WitnessIdentity {
        name: witness.get_one(NAME).cloned()?,
        max_fleets: *witness.get_one(MAX_FLEETS)?,
        forget_after: *witness.get_one(FORGET_AFTER)?,
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::command::Cli;

    fn parse(line: &str) -> Result<ArgMatches, clap::Error> {
        Cli::command().try_get_matches_from(line.split(' '))
    }

    #[test]
    fn a_daemon_is_told_its_cluster_once() {
        assert_eq!(read_run(&parse("flagship run").unwrap()), Ok(None));
        let line = "flagship run --cluster-name east --cluster-address e --peer w:1,n --peer witness";
        let cluster = read_run(&parse(line).unwrap()).unwrap().unwrap();
        assert_eq!((cluster.address.unwrap().to_string(), cluster.peers.len()), ("e:9990".into(), 3));
        let many = format!("flagship run --cluster-name east --peer {}", ["w"; 65].join(","));
        assert!(read_run(&parse(&many).unwrap()).is_err());
    }

    #[test]
    fn a_witness_with_a_cluster_name_needs_no_callsign() {
        let witness = read_witness(&parse("flagship witness --cluster-name witness").unwrap()).unwrap();
        assert_eq!((witness.max_fleets, witness.forget_after.as_secs()), (1000, 30 * 86_400));
        assert_eq!(read_witness(&parse("flagship witness --callsign blue").unwrap()), None);
    }

    #[test]
    fn wrong_usage_is_refused() {
        for line in [
            "run --peer west",
            "run --cluster-name East",
            "witness",
            "witness --callsign shop/web",
            "witness --cluster-name w --forget-fleets-after 59m",
        ] {
            assert!(parse(&format!("flagship {line}")).is_err(), "{line}");
        }
    }
}
