//! Whether `spec.database` can work: two members agree on it, and each has a preset and an object that fits it.

use flagship_database::Names;
use flagship_k8s_api::internal::DatabaseSpec;

use super::objects::Located;
use super::report::{Finding, Topic};
use crate::application::objects::listed;
use crate::bounded::{REQUESTS, bounded};
use crate::cluster::Cluster;
use crate::database::{Database, in_payload};
use crate::exit::Stop;
use crate::hints::as_text;

const MANUAL: &str = "docs/databases.md";

/// The members of one fleet.
pub(super) fn agreement(fleet: &[Located]) -> Vec<Finding> {
    let copies: Vec<_> =
        fleet.iter().filter_map(|one| Some((one, one.object.spec.database.as_ref()?))).collect();
    let names = listed(copies.iter().map(|(one, _)| &one.name));
    let Some((first, _)) = copies.first() else { return Vec::new() };
    let said = |what: &str| format!("{}: spec.database {what} in {names}", first.fleet);
    let defaulted = |spec: &DatabaseSpec| DatabaseSpec {
        durability: Some(spec.durability.unwrap_or_default()),
        // Each member decides these for its own copy.
        failover_timeout: None,
        auto_rewind: false,
        ..spec.clone()
    };
    let has_unread = first.object.status.iter().flat_map(|status| &status.members).any(|row| {
        row.role.as_deref() != Some("Witness")
            && row.state != "Left"
            && fleet.iter().all(|one| one.name != row.name)
    });
    let hint = "set the same spec.database in exactly two members";
    vec![match copies.as_slice() {
        [(_, one), (_, other)] if defaulted(one) == defaulted(other) => {
            Finding::ok(Topic::Objects, said("is the same"))
        }
        [_, _] => Finding::fail(Topic::Objects, said("differs"), hint),
        [_] if has_unread => Finding::warn(
            Topic::Objects,
            said("was found only"),
            "add the cluster of the other copy to --context",
        ),
        [_] => Finding::fail(Topic::Objects, said("is set only"), hint),
        _ => Finding::fail(Topic::Objects, said("is set"), hint),
    }]
}

/// `None` without `spec.database`. The peer is looked for in `all`, then in the status.
pub(super) async fn open<'a>(
    cluster: &'a Cluster,
    one: &Located,
    all: &[Located],
) -> Option<Result<Database<'a>, Stop>> {
    let spec = one.object.spec.database.as_ref()?;
    let found = all.iter().filter(|other| other.fleet == one.fleet && other.object.spec.database.is_some());
    let reported =
        one.object.status.iter().flat_map(|status| &status.database).flat_map(|database| &database.members);
    let peer = found
        .map(|other| &other.name)
        .chain(reported.map(|row| &row.name))
        .find(|name| **name != one.name)
        .cloned();
    let names = Names { fleet: one.fleet.clone(), name: spec.name.clone(), member: one.name.clone(), peer };
    Some(Database::open(cluster, &one.namespace, spec, names).await)
}

/// The preset and the object of every member that has a database.
pub(super) async fn check(clusters: &[&Cluster], all: &[Located]) -> Vec<Finding> {
    let checks = all.iter().map(async |one| {
        let cluster = clusters.iter().find(|cluster| cluster.context == one.context)?;
        let findings = match open(cluster, one, all).await? {
            Ok(database) => settings(&database, one).await,
            Err(stop) => Err(stop),
        };
        Some(findings.unwrap_or_else(|stop| {
            vec![Finding::fail(Topic::Objects, format!("{}: {stop}", one.fleet), MANUAL)]
        }))
    });
    bounded(REQUESTS, checks).await.into_iter().flatten().flatten().collect()
}

async fn settings(database: &Database<'_>, one: &Located) -> Result<Vec<Finding>, Stop> {
    if let Some(error) =
        in_payload(&database.site, &one.namespace, one.payload.as_deref().unwrap_or_default())
    {
        return Err(Stop::failure(format!("{}: {error}", one.name)));
    }
    let object = database.read().await?;
    let mut problems = database.site.problems(&object);
    let config = one.object.status.as_ref().and_then(|status| status.configuration.as_ref());
    if config.is_none_or(|config| config.in_sync.is_none()) {
        problems.extend(database.site.recommended(&object));
    }
    // The daemon reports its own, so a user who may not probe misses nothing for long.
    let answer = database.probe(&object).await.ok().flatten();
    let warnings = database.site.warnings(&object, answer.as_ref());
    let warnings = warnings.iter().filter(|remedy| !problems.contains(remedy)).map(|remedy| {
        Finding::warn(
            Topic::Objects,
            format!("{}: {database} works, but needs a change", one.fleet),
            as_text(remedy),
        )
    });
    let said = |verb| format!("{}: {database} {verb} the preset's requirements", one.fleet);
    let failures =
        problems.iter().map(|remedy| Finding::fail(Topic::Objects, said("does not meet"), as_text(remedy)));
    Ok(failures
        .chain(problems.is_empty().then(|| Finding::ok(Topic::Objects, said("meets"))))
        .chain(warnings)
        .collect())
}
