//! The pods that a workload wants, and the resources they need.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::model::pod_template::{pod_template, pods_of};
use crate::model::quantity::quantity;
use crate::plan::threshold::Threshold;
use crate::preflight::obstacle::Severity;

/// Absorbs rounding: ten times 100m must fit into one CPU.
pub(super) const EPSILON: f64 = 1e-6;

/// Amounts by resource name.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Resources(pub(super) BTreeMap<String, f64>);

impl Resources {
    pub(super) fn parse(amounts: &Value) -> Self {
        let amounts = amounts.as_object().into_iter().flatten();
        Self(amounts.filter_map(|(name, amount)| Some((name.clone(), quantity(amount)?))).collect())
    }

    /// The effective `requests` or `limits` of a pod, as the scheduler and quotas count them.
    pub(super) fn of_pod(spec: &Value, field: &str) -> Self {
        let of = |container: &Value| {
            // A request defaults to the limit.
            let mut amounts = Self::parse(&container["resources"]["limits"]);
            amounts.0.extend(Self::parse(&container["resources"][field]).0);
            amounts
        };
        let (mut total, mut init_peak) = (Self::default(), Self::default());
        for init in items(&spec["initContainers"]) {
            let mut running = of(init);
            running.add(&total, 1.0);
            match init["restartPolicy"] == "Always" {
                true => total = running,
                false => init_peak.raise_to(running),
            }
        }
        items(&spec["containers"]).for_each(|container| total.add(&of(container), 1.0));
        total.raise_to(init_peak);
        total.0.extend(Self::parse(&spec["resources"][field]).0);
        total.add(&Self::parse(&spec["overhead"]), 1.0);
        total.0.retain(|_, amount| *amount > 0.0);
        total
    }

    pub(super) fn get(&self, name: &str) -> f64 {
        self.0.get(name).copied().unwrap_or_default()
    }

    pub(super) fn add_one(&mut self, name: impl Into<String>, amount: f64) {
        *self.0.entry(name.into()).or_default() += amount;
    }

    pub(super) fn add(&mut self, other: &Self, times: f64) {
        other.0.iter().for_each(|(name, amount)| self.add_one(name, amount * times));
    }

    fn raise_to(&mut self, other: Self) {
        for (name, amount) in other.0 {
            let own = self.0.entry(name).or_default();
            *own = own.max(amount);
        }
    }
}

/// An amount of this resource, for messages.
pub(super) fn format_amount(name: &str, amount: f64) -> String {
    match name.ends_with("memory") || name.ends_with("storage") || name.contains("hugepages-") {
        true => format!("{:.0}Mi", amount / 1_048_576.0),
        false => format!("{}", (amount * 1000.0).round() / 1000.0),
    }
}

/// How many pods of each workload a check counts.
#[derive(Clone, Copy)]
pub(super) enum Scale {
    Desired,
    /// As many as it needs to serve.
    Required,
}

impl Scale {
    /// Bounds the work for a mistyped replica count.
    const MAX_PODS: u32 = 5_000;

    pub(super) fn pods(self, desired: u64, threshold: Threshold) -> u32 {
        let pods = match self {
            Self::Desired => desired,
            Self::Required => threshold.required(desired),
        };
        u32::try_from(pods).unwrap_or(u32::MAX).min(Self::MAX_PODS)
    }
}

/// The pods of one workload.
#[derive(Debug, Clone)]
pub(crate) struct Demand {
    pub(super) of: ObjectId,
    pub(super) spec: Value,
    pub(super) requests: Resources,
    pub(super) replicas: u64,
    pub(super) threshold: Threshold,
    is_admitted: bool,
    /// How bad it is if none of them runs.
    pub(super) severity: Severity,
}

impl Demand {
    /// `None` if the object wants no pods. `admitted` is the pod spec after admission, which adds default requests,
    /// sidecars, tolerations and the priority.
    pub(crate) fn new(id: &ObjectId, manifest: &Value, admitted: Option<Value>) -> Option<Self> {
        let replicas = Some(pods_of(id, manifest, 1)).filter(|replicas| *replicas > 0)?;
        let is_admitted = admitted.is_some();
        let spec = admitted.or_else(|| Some(pod_template(id, manifest)?["spec"].clone()))?;
        let threshold = Threshold::of(manifest).unwrap_or(Threshold::Pods(1));
        let severity = match id.kind.as_str() {
            _ if threshold == Threshold::Exempt => Severity::Warning,
            "Job" | "CronJob" => Severity::Degraded,
            _ => Severity::Fatal,
        };
        Some(Self {
            of: id.clone(),
            requests: Resources::of_pod(&spec, "requests"),
            spec,
            replicas,
            threshold,
            is_admitted,
            severity,
        })
    }

    /// Whether its pods count towards the total. Batch pods can take turns, and exempt workloads may stay pending.
    pub(super) fn is_essential(&self) -> bool {
        self.severity == Severity::Fatal
    }

    /// Whether its placement can be predicted. Another scheduler has other rules, and admission derives tolerations and
    /// the priority from classes and extended resources.
    pub(super) fn is_predictable(&self) -> bool {
        let needs_admission =
            ["runtimeClassName", "priorityClassName"].iter().any(|field| !text(&self.spec[field]).is_empty())
                || self.requests.0.keys().any(|name| name.contains('/'));
        matches!(text(&self.spec["schedulerName"]), "" | "default-scheduler")
            && (self.is_admitted || !needs_admission)
    }

    pub(super) fn is_daemon_set(&self) -> bool {
        self.of.kind == "DaemonSet"
    }

    pub(super) fn describe_requests(&self) -> String {
        let each =
            self.requests.0.iter().map(|(name, amount)| format!("{name} {}", format_amount(name, *amount)));
        if self.requests.0.is_empty() { "nothing".into() } else { each.collect::<Vec<_>>().join(", ") }
    }
}
