//! The reference page of the metrics, made from the table.

use std::fmt::Write as _;

use crate::metric::METRICS;

/// `docs/reference/metrics.md`, checked for drift by a test.
pub fn metrics_reference() -> String {
    let mut page = String::from(
        "# Metrics\n\n\
         <!-- Generated from crates/telemetry/src/metric.rs: UPDATE_DOCS=1 cargo test -p flagship-telemetry -->\n\n\
         Served at `/metrics` on `--metrics-bind-address`, as OpenMetrics or, for clients that do not ask for it, as \
         Prometheus text. Every name begins with `flagship_`. The labels `callsign` and `member` identify the \
         fleet and the reporting member; `peer` is another member of that fleet (in a witness's \
         per-cluster metrics, a cluster), `leader` is a member's name, `copy` is the member in whose cluster \
         a copy of the database runs, and `object_namespace` is the \
         namespace of the MultiCluster. All other labels have a small, fixed set of values. A member's series \
         disappear when its MultiCluster is deleted.\n\n\
         | metric | type | labels | meaning |\n|---|---|---|---|\n",
    );
    for metric in METRICS {
        let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
        // Writing to a String does not fail.
        let _ = writeln!(
            page,
            "| `{}` | {} | {} | {} |",
            metric.full_name(),
            metric.kind.as_str(),
            labels.join(", "),
            metric.help
        );
    }
    page
}
