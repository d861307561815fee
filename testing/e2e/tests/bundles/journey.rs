//! One bundle's way there and back.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use flagship_e2e::auditor::Verdict;
use futures::future::join;

use crate::bundle::Bundle;
use crate::fleet::{CLUSTERS, Lab};
use crate::look::Id;
use crate::promise::{self, Kept, Promise, Volumes};
use crate::table::Row;

/// There and back.
const ROUNDS: usize = 3;

/// What is known of a bundle on its way.
struct Journey<'a> {
    lab: &'a Lab<'a>,
    bundle: Bundle,
    ids: BTreeSet<Id>,
    namespaces: BTreeSet<String>,
    volumes: [Volumes; 2],
    kept: [Kept; 2],
    row: Row,
}

/// Moves a bundle there and back, and tells what held.
pub(crate) async fn travel(lab: &Lab<'_>, bundle: &Bundle) -> Row {
    let began = Instant::now();
    let bundle = lab.complete(bundle);
    let row = Row::new(&bundle.name);
    let (ids, namespaces, volumes) = (BTreeSet::new(), BTreeSet::new(), Default::default());
    let mut journey = Journey { lab, bundle, ids, namespaces, volumes, kept: Default::default(), row };
    let end = journey.go().await;
    journey.row.tell(Promise::Moves, "", end);
    let once = journey.never_twice();
    journey.row.tell(Promise::Once, "", once);
    journey.row.took = began.elapsed();
    eprintln!("{}", journey.row);
    journey.row
}

impl Journey<'_> {
    async fn go(&mut self) -> Result<()> {
        // Side by side: kubectl takes minutes for a thousand objects.
        let (ids, founded) = join(self.lab.reference.apply(&self.bundle), self.lab.found(&self.bundle)).await;
        self.ids = ids?;
        self.row.objects = self.ids.len();
        self.namespaces =
            self.ids.iter().map(|id| id.namespace.clone()).filter(|name| !name.is_empty()).collect();
        self.namespaces.insert(self.bundle.name.clone());
        founded?;
        self.look(0, "at first").await;
        for _ in 0..ROUNDS {
            for (from, to) in [(0, 1), (1, 0)] {
                let when = format!("move {} to {}", self.row.moves + 1, CLUSTERS[to]);
                self.lab.switch(&self.bundle, CLUSTERS[to]).await.with_context(|| when.clone())?;
                self.row.moves += 1;
                if self.row.is_open(Promise::Gone) {
                    let gone =
                        promise::gone(self.lab.client(CLUSTERS[from]), &self.ids, &self.namespaces).await;
                    self.row.tell(Promise::Gone, &when, gone);
                }
                self.look(to, &when).await;
            }
        }
        Ok(())
    }

    /// Looks at the cluster that leads, and at the volumes in both. What was broken once is not waited for again.
    async fn look(&mut self, leader: usize, when: &str) {
        let cluster = CLUSTERS[leader];
        if self.row.is_open(Promise::Same) {
            let same = promise::same(self.lab, cluster, &self.ids).await;
            self.row.tell(Promise::Same, when, same);
        }
        if self.row.is_open(Promise::Volumes) {
            let same = self.same_volumes().await;
            self.row.tell(Promise::Volumes, when, same);
        }
        for (cluster, kept) in CLUSTERS.iter().zip(&mut self.kept) {
            if self.row.is_open(Promise::Kept) {
                let same = kept.same(self.lab.client(cluster), &self.ids).await;
                self.row.tell(Promise::Kept, when, same.with_context(|| format!("in {cluster}")));
            }
        }
        if self.row.is_open(Promise::Quiet) {
            let quiet = self.no_second_write(cluster, when).await;
            self.row.tell(Promise::Quiet, when, quiet);
        }
    }

    async fn same_volumes(&mut self) -> Result<()> {
        for (cluster, volumes) in CLUSTERS.iter().zip(&mut self.volumes) {
            let same = volumes.same(self.lab.client(cluster), &self.namespaces).await;
            same.with_context(|| format!("in {cluster}"))?;
        }
        Ok(())
    }

    async fn no_second_write(&self, cluster: &str, when: &str) -> Result<()> {
        let client = self.lab.client(cluster);
        let before = promise::at_rest(client, &self.ids).await?;
        self.lab.apply_again(cluster, &self.bundle, when).await?;
        let changes = promise::changes(&before, &promise::at_rest(client, &self.ids).await?);
        ensure!(changes.is_empty(), "by applying it again: {}", changes.join("; "));
        Ok(())
    }

    /// Of objects alone: whose the pods of a CronJob are cannot be seen from outside.
    fn never_twice(&self) -> Result<()> {
        let world = self.lab.world;
        let report = world.auditor.report_of(world.began, crate::fleet_of, &self.bundle.name);
        ensure!(report.objects == Verdict::Never, "objects were in two clusters at once: {report}");
        Ok(())
    }
}
