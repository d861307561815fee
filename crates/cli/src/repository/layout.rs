//! Which files a repository has, and what they hold when they are new.

use std::collections::BTreeMap;

use super::contents::{Cluster, Contents, Fleet, Member};

/// A file of `templates`, with each `<name>` replaced by that variable. All are checked words, which need no escaping.
macro_rules! template {
    ($file:literal $(, $name:ident)*) => {
        String::from(include_str!(concat!("templates/", $file, ".yaml")))
            $(.replace(concat!("<", stringify!($name), ">"), &$name.to_string()))*
    };
}

pub(super) const DAEMON: &str = "base/daemon/install.yaml";
pub(super) const PLACEHOLDER: &str = "This file keeps the directory in git, because Flux does not prune if its directory is missing. \
     Delete it once the cluster has no MultiClusters left.\n";

/// Texts by their paths.
type Files = BTreeMap<String, String>;

pub(super) fn member(member: &Member<'_>) -> String {
    let Member { cluster, fleet: Fleet { environment, tenant, app } } = member;
    format!("clusters/{cluster}/{environment}/{tenant}/{app}.yaml")
}

pub(super) fn remote(via: &str, cluster: &str) -> String {
    format!("clusters/{via}/{cluster}.remote.yaml")
}

pub(super) fn certificates(cluster: &str) -> String {
    format!("overlays/{cluster}/daemon/certificates.yaml")
}

pub(super) fn placeholder(cluster: &str) -> String {
    format!("clusters/{cluster}/removed.txt")
}

/// What every repository has, beside [`DAEMON`].
pub(super) fn common() -> [(&'static str, String); 2] {
    [
        ("base/daemon/kustomization.yaml", template!("daemon-base")),
        ("base/keep-data/kustomization.yaml", template!("keep-data")),
    ]
}

/// All other files.
pub(super) fn files(contents: &Contents, founders: &[Member<'_>]) -> Files {
    let mut files = Files::new();
    for environment in &contents.environments {
        files
            .extend(component(&format!("environments/{environment}"), template!("environment", environment)));
    }
    for (tenant, apps) in &contents.tenants {
        files.extend(of_tenant(tenant));
        files.extend(apps.iter().flat_map(|(name, app)| of_app(tenant, name, &app.image)));
    }
    for (name, cluster) in &contents.clusters {
        files.extend(of_cluster(name, cluster));
        files.extend(
            cluster.environments.iter().flat_map(|environment| of_cluster_in(contents, name, environment)),
        );
    }
    for one in contents.members() {
        let Member { cluster, fleet: Fleet { environment, tenant, app } } = one;
        let mut text = template!("sync-member", cluster, environment, tenant, app);
        text.extend(founders.contains(&one).then(|| template!("founder")));
        files.insert(member(&one), text);
    }
    files
}

/// An item of the list in [`certificates`].
pub(super) fn mount(member: &Member<'_>) -> String {
    let (secret, dir) = (member.fleet.secret(), member.tls_dir());
    template!("mount", secret, dir)
}

fn of_tenant(tenant: &str) -> Files {
    Files::from([
        (format!("tenants/{tenant}/kustomization.yaml"), template!("tenant")),
        (format!("tenants/{tenant}/namespace.yaml"), template!("namespace", tenant)),
        (format!("tenants/{tenant}/daemon-rights.yaml"), template!("daemon-rights")),
    ])
}

fn of_app(tenant: &str, app: &str, image: &str) -> Files {
    Files::from([
        (format!("apps/{tenant}/{app}/kustomization.yaml"), template!("app")),
        (format!("apps/{tenant}/{app}/multicluster.yaml"), template!("multicluster", tenant, app)),
        (format!("apps/{tenant}/{app}/payload.yaml"), template!("payload", app, image)),
    ])
}

fn of_cluster(cluster: &str, Cluster { address, rank, via, .. }: &Cluster) -> Files {
    let mut files = component(&format!("overlays/{cluster}"), template!("cluster", cluster, address, rank));
    files.insert(format!("overlays/{cluster}/daemon/kustomization.yaml"), template!("daemon"));
    files.insert(certificates(cluster), template!("certificates"));
    files.insert(format!("clusters/{cluster}/flagship.yaml"), template!("sync-daemon", cluster));
    files.extend(via.iter().map(|via| (remote(via, cluster), template!("sync-remote", cluster))));
    files
}

fn of_cluster_in(contents: &Contents, cluster: &str, environment: &str) -> Files {
    let others = contents.serving(environment).filter(|(name, _)| *name != cluster);
    let mut seeds = template!("seeds", cluster, environment);
    seeds.extend(others.map(|(name, other)| format!("    - \"{}\" # {name}\n", other.address)));
    let mut files = component(&format!("overlays/{cluster}/environments/{environment}"), seeds);
    for tenant in contents.tenants.keys() {
        let text = template!("sync-tenant", cluster, environment, tenant);
        files.insert(format!("clusters/{cluster}/{environment}/{tenant}.yaml"), text);
    }
    files
}

/// A directory with a patch for MultiClusters.
fn component(dir: &str, patch: String) -> Files {
    Files::from([
        (format!("{dir}/kustomization.yaml"), template!("component")),
        (format!("{dir}/member.yaml"), patch),
    ])
}
