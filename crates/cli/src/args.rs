//! Flags that several commands share, and those of the commands that have no `args` module of their own.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use flagship_types::OnShutdown;

/// The defaults of `--service-account` and `--secret`, as the shipped manifests have them.
pub(crate) const DAEMON_ACCOUNT: &str =
    "kube-vip-multi-cluster-system:kube-vip-multi-cluster-controller-manager";
pub(crate) const MEMBER_SECRET: &str = "flagship-tls";

/// The daemon's settings.
#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Kubeconfig of the cluster to manage [default: the pod's service account]
    #[arg(long, env = "FLAGSHIP_KUBECONFIG", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Manage MultiClusters in this namespace only [default: all namespaces]
    #[arg(long, env = "FLAGSHIP_NAMESPACE", value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// Namespace of the Leases that stop two daemon replicas from managing the same MultiCluster [default: the MultiCluster's namespace]
    #[arg(long, env = "FLAGSHIP_LEASE_NAMESPACE", value_name = "NAMESPACE")]
    pub lease_namespace: Option<String>,
    /// Allow payloads to contain objects outside their MultiCluster's namespace
    #[arg(long, env = "FLAGSHIP_ALLOW_CROSS_NAMESPACE", num_args = 0..=1, default_missing_value = "true", default_value_t = false, require_equals = true, value_name = "BOOL")]
    pub allow_cross_namespace: bool,
    /// Has no effect; accepted for compatibility with existing manifests
    #[arg(long, env = "FLAGSHIP_LEADER_ELECT", num_args = 0..=1, default_missing_value = "true", default_value_t = false, require_equals = true, value_name = "BOOL")]
    pub leader_elect: bool,
    /// What to do on SIGTERM while this cluster is the leader. In Quorum mode, `hold` works only if a second daemon replica is running in this cluster; without one, the daemon stops the payload and gives up leadership
    #[arg(long, env = "FLAGSHIP_ON_SHUTDOWN", value_parser = on_shutdown(), default_value = "hold")]
    pub on_shutdown: OnShutdown,
    /// What it shares with other processes.
    #[command(flatten)]
    pub process: ProcessArgs,
}

/// What every process that takes part in fleets is told.
#[derive(Debug, Clone, Args)]
pub struct ProcessArgs {
    /// Directory with ca.crt, tls.crt and tls.key (or SPIRE's files), directly or in CALLSIGN/MEMBER/ and cluster/ subdirectories
    #[arg(long, env = "FLAGSHIP_TLS_DIR", value_name = "DIR", default_value = "/etc/flagship/tls")]
    pub tls_dir: PathBuf,
    /// Address to serve /metrics on; 0 disables it
    #[arg(long, env = "FLAGSHIP_METRICS_BIND_ADDRESS", value_name = "ADDRESS", default_value = ":8080")]
    pub metrics_bind_address: BindAddress,
    /// Address to serve /healthz, /readyz and /leader/CALLSIGN on; 0 disables it
    #[arg(long, env = "FLAGSHIP_HEALTH_PROBE_BIND_ADDRESS", value_name = "ADDRESS", default_value = ":8081")]
    pub health_probe_bind_address: BindAddress,
    /// How long an expired certificate is still accepted for new connections, from any member; 0s rejects it immediately. Existing connections are not affected
    #[arg(long, env = "FLAGSHIP_EXPIRED_CERTIFICATE_GRACE", value_name = "DURATION", default_value = "72h", value_parser = flagship_types::parse_duration)]
    pub expired_certificate_grace: Duration,
    /// Log format
    #[arg(long, env = "FLAGSHIP_LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
    /// Log level, or per-module levels such as info,flagship_node=debug
    #[arg(long, env = "FLAGSHIP_LOG_LEVEL", value_name = "LEVEL", default_value = "info")]
    pub log_level: String,
}

/// `--on-shutdown`: the words of [`OnShutdown`].
fn on_shutdown() -> impl TypedValueParser<Value = OnShutdown> {
    let hold = PossibleValue::new("hold")
        .help("Tell the other members to expect a short restart, and keep the payload running");
    let handover =
        PossibleValue::new("handover").help("Hand leadership over to another cluster before exiting");
    PossibleValuesParser::new([hold, handover]).map(|word| match word.as_str() {
        "handover" => OnShutdown::Handover,
        _ => OnShutdown::Hold,
    })
}

/// How logs are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable lines
    Text,
    /// One JSON object per line
    Json,
}

/// Which clusters are asked.
#[derive(Debug, Clone, Default, Args)]
pub struct ClusterArgs {
    /// Path to the kubeconfig [default: $KUBECONFIG, then ~/.kube/config, then the pod's service account]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Comma-separated kubeconfig contexts, for example east,west [default: the current context]
    #[arg(long = "context", env = "FLAGSHIP_CONTEXTS", value_name = "CONTEXTS")]
    pub contexts: Vec<String>,
    /// Namespace of the MultiClusters [default: the one in --fleet NAMESPACE/NAME, otherwise the context's]
    #[arg(short, long, value_name = "NAMESPACE", conflicts_with = "all_namespaces")]
    pub namespace: Option<String>,
    /// Look for MultiClusters in all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Timeout for a context's credential plugin [default: 30s]
    #[arg(long, env = "FLAGSHIP_LOGIN_TIMEOUT", value_name = "DURATION", value_parser = flagship_types::parse_duration)]
    pub login_timeout: Option<Duration>,
    /// Set by `of_fleet`. The flag itself is a released field of each command's arguments.
    #[arg(skip)]
    pub(crate) fleet: Option<flagship_types::Callsign>,
}

impl ClusterArgs {
    /// For a command on whole clusters: all namespaces, unless one is named.
    pub(crate) fn whole(&self) -> Self {
        Self { all_namespaces: self.namespace.is_none(), ..self.clone() }
    }
}

/// `flagship status`.
#[derive(Debug, Args)]
#[command(mut_arg("fleet", crate::selection::flag))]
pub struct StatusArgs {
    /// Which fleet.
    #[arg(long)]
    pub fleet: Option<flagship_types::Callsign>,

    /// Which clusters.
    #[command(flatten)]
    pub clusters: ClusterArgs,
    /// Search all namespaces of every context in the kubeconfig, and show the contexts that have members
    #[arg(long)]
    pub discover: bool,
    /// Refresh every second; press q or Ctrl-C to quit
    #[arg(short, long)]
    pub watch: bool,
    /// Exit with 1 if a fleet has an alarm, a failing condition or a member that is not alive
    #[arg(long)]
    pub fail_on_trouble: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}

impl StatusArgs {
    /// The clusters, limited to `--fleet`.
    pub(crate) fn selected(&self) -> ClusterArgs {
        self.clusters.of_fleet(self.fleet.as_ref())
    }
}

/// How to print.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable text
    Table,
    /// Human-readable text with more columns
    Wide,
    /// JSON
    Json,
    /// YAML
    Yaml,
}

/// `flagship check`.
#[derive(Debug, Args)]
#[command(mut_arg("fleet", crate::selection::flag))]
pub struct CheckArgs {
    /// Which fleet.
    #[arg(long)]
    pub fleet: Option<flagship_types::Callsign>,

    /// Which clusters.
    #[command(flatten)]
    pub clusters: ClusterArgs,
    /// Check the prerequisites for installing instead, like `flagship install --check`
    #[arg(long, conflicts_with_all = ["tls_dir", "fleet", "default_service_account"])]
    pub pre: bool,
    /// Directory of certificates to check, as created by `flagship pki init`
    #[arg(long, value_name = "DIR")]
    pub tls_dir: Option<PathBuf>,
    /// Name of the Secret with a member's certificates. NAME and NAME-CALLSIGN are looked up in the MultiCluster's and the daemon's namespace
    #[arg(long, value_name = "NAME", default_value = MEMBER_SECRET)]
    pub secret: String,
    /// The daemon's ServiceAccount, as NAMESPACE:NAME
    #[arg(
        long,
        value_name = "NAMESPACE:NAME",
        default_value = DAEMON_ACCOUNT
    )]
    pub service_account: String,
    /// The daemon's --default-service-account, whose permissions are checked for payloads [default: read from the daemon's Deployment]
    #[arg(long, value_name = "NAME", value_parser = crate::lockdown::account)]
    pub default_service_account: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = CheckOutput::Table)]
    pub output: CheckOutput,
}

impl CheckArgs {
    /// The clusters, limited to `--fleet`.
    pub(crate) fn selected(&self) -> ClusterArgs {
        self.clusters.of_fleet(self.fleet.as_ref())
    }
}

/// How a check is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum CheckOutput {
    /// Human-readable text
    Table,
    /// JSON
    Json,
}

/// A word to the fleet about one member.
#[derive(Debug, Args)]
#[command(mut_arg("fleet", crate::selection::flag))]
pub struct FleetArgs {
    /// Name of the member
    #[arg(value_name = "MEMBER")]
    pub member: flagship_types::MemberName,
    /// Reason, recorded in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: String,
    /// Which fleet.
    #[arg(long)]
    pub fleet: Option<flagship_types::Callsign>,
    /// Which clusters.
    #[command(flatten)]
    pub clusters: ClusterArgs,
}

impl FleetArgs {
    /// The clusters, limited to `--fleet`.
    pub(crate) fn selected(&self) -> ClusterArgs {
        self.clusters.of_fleet(self.fleet.as_ref())
    }
}

/// `flagship completion`.
#[derive(Debug, Args)]
pub struct CompletionArgs {
    /// Shell to generate the script for
    pub shell: clap_complete::Shell,
}

/// The longest reason: it goes into an annotation, Events and the history.
const MAX_REASON_CHARS: usize = 512;

pub(crate) fn reason(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("the reason must not be empty: it is recorded in Events and in the history".into()),
        text if text.chars().count() > MAX_REASON_CHARS => {
            Err(format!("the reason must be at most {MAX_REASON_CHARS} characters"))
        }
        text => Ok(text.into()),
    }
}

/// Where a server listens, as Go programs write it: `:8080`, `127.0.0.1:8080`, `[::1]:8080`; `0` switches it off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BindAddress(pub Option<SocketAddr>);

/// Why a listening address was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected :PORT, IP:PORT or [IPv6]:PORT with a port from 1 to 65535, or 0 to disable it")]
pub struct BindAddressError;

impl std::str::FromStr for BindAddress {
    type Err = BindAddressError;

    fn from_str(text: &str) -> Result<Self, BindAddressError> {
        if text == "0" {
            return Ok(Self(None));
        }
        let address = match text.strip_prefix(':') {
            Some(port) => SocketAddr::new(
                IpAddr::V6(Ipv6Addr::UNSPECIFIED),
                port.parse().map_err(|_| BindAddressError)?,
            ),
            None => text.parse().map_err(|_| BindAddressError)?,
        };
        if address.port() == 0 { Err(BindAddressError) } else { Ok(Self(Some(address))) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bind_addresses_read_as_in_go() {
        let table = [(":8080", "[::]:8080"), ("127.0.0.1:1", "127.0.0.1:1"), ("[::1]:9", "[::1]:9")];
        for (text, address) in table {
            assert_eq!(text.parse(), Ok(BindAddress(Some(address.parse().unwrap()))));
        }
        assert_eq!("0".parse(), Ok(BindAddress(None)));
        for bad in ["", ":", ":0", ":70000", "8080", "localhost:8080", "::1:80", ":x", "127.0.0.1"] {
            assert_eq!(bad.parse::<BindAddress>(), Err(BindAddressError), "{bad}");
        }
    }
}
