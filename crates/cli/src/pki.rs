//! `flagship pki`: files for people to look at and manifests to apply, and what to do with them.

pub(crate) mod args;
mod renew;
pub(crate) mod store;

use std::fmt::Write as _;
use std::path::Path;
use std::time::SystemTime;

use flagship_pki::{
    Authority, CertificateReport, ClusterAuthority, PkiError, SecretSettings, Validity, Written,
};
use flagship_types::Callsign;
use jiff::Timestamp;

use self::args::{
    IssueArgs, PkiAddArgs, PkiClusterArgs, PkiCommand, PkiInitArgs, PkiInitClustersArgs, PkiShowArgs,
};
use crate::exit::{Exit, Stop};
use crate::hints::quoted;
use crate::install::objects::Named;
use crate::out::print;
use crate::style::{Style, Tone, printable};

impl From<PkiError> for Stop {
    fn from(error: PkiError) -> Self {
        let exit = match error {
            PkiError::NoAuthority { .. } => Exit::NotFound,
            _ => Exit::Failure,
        };
        Self::new(exit, error.to_string())
    }
}

pub(crate) async fn run(command: &PkiCommand) -> Result<Exit, Stop> {
    match command {
        PkiCommand::Init(args) => init(args),
        PkiCommand::AddMember(args) => add(args),
        PkiCommand::InitClusters(args) => init_clusters(args),
        PkiCommand::AddCluster(args) => add_cluster(args),
        PkiCommand::Renew(args) => renew::run(args).await,
        PkiCommand::Show(args) => show(args),
    }
}

fn secret(args: &IssueArgs) -> SecretSettings {
    SecretSettings { namespace: args.namespace.clone(), name: args.secret_name.clone() }
}

/// A renewal without flags keeps the Secret's name: with the default, it would replace another fleet's Secret.
fn secret_as_before(args: &IssueArgs, dir: &Path, default_name: &str) -> SecretSettings {
    let given = secret(args);
    let is_default = given == SecretSettings { name: default_name.into(), ..SecretSettings::default() };
    let before = store::secret(dir).filter(|_| is_default).map(|secret| Named::of_manifest(&secret));
    before.map_or(given, |before| SecretSettings { namespace: before.namespace, name: before.name })
}

fn init(args: &PkiInitArgs) -> Result<Exit, Stop> {
    let now = SystemTime::now();
    let authority =
        Authority::create(args.trust_domain.clone(), args.fleet.clone(), Validity::AUTHORITY, now)?;
    let validity = Validity::days(args.issue.days)?;
    let written = flagship_pki::init(
        &authority,
        &args.members,
        validity,
        &secret(&args.issue),
        &args.out,
        args.issue.force,
    )?;
    print(&next_steps(&written, &args.out, &secret(&args.issue), Some(&args.fleet)))?;
    Ok(Exit::Success)
}

fn add(args: &PkiAddArgs) -> Result<Exit, Stop> {
    belongs_to(args)?;
    let validity = Validity::days(args.issue.days)?;
    let mut written = Written { members: Vec::new(), files: Vec::new() };
    let mut settings = secret(&args.issue);
    for member in &args.members {
        settings =
            secret_as_before(&args.issue, &args.out.join(member.as_str()), &SecretSettings::default().name);
        let one = flagship_pki::add_member(&args.out, member, validity, &settings, args.issue.force)?;
        written.members.extend(one.members);
        written.files.extend(one.files);
    }
    print(&next_steps(&written, &args.out, &settings, None))?;
    Ok(Exit::Success)
}

fn init_clusters(args: &PkiInitClustersArgs) -> Result<Exit, Stop> {
    let PkiClusterArgs { names, out, issue } = &args.clusters;
    let authority =
        ClusterAuthority::create(args.trust_domain.clone(), Validity::AUTHORITY, SystemTime::now())?;
    let written = authority.init(names, Validity::days(issue.days)?, &secret(issue), out, issue.force)?;
    let dir = out.display();
    print(&format!(
        "{}{CLUSTER_STEPS}\nKeep {dir}/ca.key safe and outside every cluster: anyone who has it can join \
         these fleets. To add a cluster:\n  flagship pki add-cluster --cluster NAME --out {}\n",
        apply_secrets(&written, out, "each cluster"),
        quoted(&dir.to_string())
    ))?;
    Ok(Exit::Success)
}

fn add_cluster(PkiClusterArgs { names, out, issue }: &PkiClusterArgs) -> Result<Exit, Stop> {
    let settings = match names.as_slice() {
        [name] => secret_as_before(issue, &out.join(name.as_str()), &SecretSettings::for_cluster().name),
        _ => secret(issue),
    };
    let written = store::cluster_authority(out)?.add(
        names,
        Validity::days(issue.days)?,
        &settings,
        out,
        issue.force,
    )?;
    print(&(apply_secrets(&written, out, "each cluster") + CLUSTER_STEPS))?;
    Ok(Exit::Success)
}

const CLUSTER_STEPS: &str = "Check the contexts in these commands: they are guessed from the cluster \
     names. Start each daemon and witness with --cluster-name NAME; outside a pod, also pass its directory \
     as --tls-dir.\n";

/// A certificate of the wrong fleet would be made without a word, and be refused by every peer.
fn belongs_to(args: &PkiAddArgs) -> Result<(), Stop> {
    let file = args.out.join("ca.crt");
    if !file.exists() {
        // The library says so.
        return Ok(());
    }
    let suffix = format!("/fleet/{}", args.fleet);
    let reports = flagship_pki::show(&file, Timestamp::now())?;
    let uris: Vec<&str> = reports.iter().flat_map(|report| &report.uris).map(String::as_str).collect();
    if uris.is_empty() || uris.iter().any(|uri| uri.ends_with(&suffix)) {
        return Ok(());
    }
    Err(Stop::failure(format!(
        "{} is the CA of {}, not of fleet {}: correct --fleet or --out",
        file.display(),
        uris.join(", "),
        args.fleet
    )))
}

/// The files that were written, and the commands that apply their Secrets.
fn apply_secrets(written: &Written, dir: &Path, place: &str) -> String {
    let mut out = String::new();
    for file in &written.files {
        // Writing to a String does not fail.
        let _ = writeln!(out, "wrote {}", file.display());
    }
    let dir = dir.display();
    let _ = writeln!(out, "\nNext, in {place}:");
    let contexts: Vec<String> = flagship_k8s_client::load(None)
        .into_iter()
        .flat_map(|file| file.contexts)
        .map(|one| one.name)
        .collect();
    for member in &written.members {
        let (context, file) = (context_of(member.as_str(), &contexts), format!("{dir}/{member}/secret.yaml"));
        let _ = writeln!(out, "  kubectl --context {} apply -f {}", quoted(context), quoted(&file));
    }
    out
}

/// `made`: the fleet whose authority has just been made.
fn next_steps(written: &Written, dir: &Path, secret: &SecretSettings, made: Option<&Callsign>) -> String {
    let mut out = apply_secrets(written, dir, "each member's cluster");
    let dir = dir.display();
    let _ = writeln!(
        out,
        "Check the contexts in these commands: they are guessed from the member names. The Secret is named \
         {}, in namespace {}; each further fleet on the same daemon needs a different --secret-name. For a \
         witness or daemon outside a pod, pass its directory as --tls-dir instead.",
        secret.name, secret.namespace
    );
    if let Some(fleet) = made {
        let _ = writeln!(
            out,
            "\nKeep {dir}/ca.key safe and outside every cluster: anyone who has it can join the fleet. \
             To add a member:\n  flagship pki add-member --fleet {fleet} --member NAME --out {dir}"
        );
    }
    out
}

/// The one context that is named after a member, as kind, kubeadm and the clouds name them; else the member's name.
fn context_of<'a>(member: &'a str, contexts: &'a [String]) -> &'a str {
    let is_prefix =
        |prefix: &str| prefix.is_empty() || prefix == "kind-" || prefix.ends_with(['@', '/', '_']);
    let mut named = contexts.iter().filter(|context| context.strip_suffix(member).is_some_and(is_prefix));
    named.next().filter(|_| named.next().is_none()).map_or(member, String::as_str)
}

fn show(args: &PkiShowArgs) -> Result<Exit, Stop> {
    if !args.path.exists() {
        let message = format!(
            "{} does not exist: pass a certificate file, or a directory created by flagship pki init",
            args.path.display()
        );
        return Err(Stop::new(Exit::NotFound, message));
    }
    let reports = flagship_pki::show(&args.path, Timestamp::now())?;
    let style = Style::detect();
    let texts: Vec<String> = reports.iter().map(|report| describe(report, Timestamp::now(), style)).collect();
    print(&texts.join("\n"))?;
    let troubled = reports.iter().any(|report| !report.warnings.is_empty());
    Ok(if troubled { Exit::Failure } else { Exit::Success })
}

fn describe(report: &CertificateReport, now: Timestamp, style: Style) -> String {
    let mut out = String::new();
    let what = match (&report.identity, report.is_authority) {
        (Some(identity), _) => format!("member {} of fleet {}", identity.member, identity.callsign),
        (None, true) => "CA".into(),
        (None, false) => {
            report.cluster().map_or("certificate".into(), |cluster| format!("cluster {}", cluster.name))
        }
    };
    let _ = writeln!(
        out,
        "{}",
        style.paint(Tone::Strong, &format!("{}: {}", report.path.display(), printable(&what)))
    );
    let _ = writeln!(out, "  subject      {}", printable(&report.subject));
    let _ = writeln!(out, "  issuer       {}", printable(&report.issuer));
    for uri in &report.uris {
        let _ = writeln!(out, "  identity     {}", printable(uri));
    }
    let _ = writeln!(out, "  valid from   {}", report.not_before);
    let _ = writeln!(out, "  valid until  {} ({} left)", report.not_after, report.time_left(now));
    let _ = writeln!(out, "  SHA-256      {}", report.fingerprint);
    for warning in &report.warnings {
        let _ = writeln!(out, "  {}  {}", style.paint(Tone::Bad, "WARNING"), printable(warning));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_is_guessed_only_if_there_is_no_doubt() {
        let contexts = ["kind-east", "north-east", "admin@west", "viewer@west"].map(String::from);
        assert_eq!(["east", "west"].map(|member| context_of(member, &contexts)), ["kind-east", "west"]);
    }

    #[test]
    fn the_next_command_names_the_fleet() {
        let fleet: Callsign = "federation".parse().unwrap();
        let issue = IssueArgs {
            namespace: "kube-vip".into(),
            secret_name: "flagship-tls-blue".into(),
            days: 365,
            force: false,
        };
        let written = Written { members: Vec::new(), files: Vec::new() };
        let next = next_steps(&written, Path::new("pki"), &secret(&issue), Some(&fleet));
        assert!(
            next.contains("flagship pki add-member --fleet federation --member NAME --out pki"),
            "{next}"
        );
    }
}
