//! Reads the preset, the database object and the probe. What cannot be read keeps its last value, so a halt still works.

use std::time::Duration;

use flagship_database::{Names, Observation, Preset, Probe, Site, stored_peer};
use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_k8s_api::internal::DatabaseSpec;
use flagship_types::{DatabaseDuty, DatabaseView, InSyncSet};
use futures::future::{OptionFuture, join};
use serde_json::Value;
use tokio::time::Instant;

use super::object::DatabaseApi;

const PRESET_INTERVAL: Duration = Duration::from_secs(30);
const DRY_RUN_INTERVAL: Duration = Duration::from_secs(10);
/// Before the old primary is removed from the set.
const FRESH_DRY_RUN: Duration = Duration::from_secs(1);
/// The successor of a planned move makes that dry run in advance, while it has to wait anyway.
const ADVANCE_DRY_RUN: Duration = Duration::from_secs(3);

pub(super) struct Observer {
    pub api: DatabaseApi,
    names: Names,
    preset: Option<Preset>,
    preset_read: Option<(DatabaseSpec, Instant)>,
    pub site: Option<Site>,
    pub object: Option<Value>,
    /// When a dry run last passed, and whether the object said primary then.
    tried: Option<(Instant, bool)>,
    /// For people, from the last observation.
    pub problems: Vec<String>,
    /// The same, from the last one with a probe.
    pub warnings: Vec<String>,
}

impl Observer {
    pub(super) fn new(api: DatabaseApi, names: Names) -> Self {
        Self {
            api,
            names,
            preset: None,
            preset_read: None,
            site: None,
            object: None,
            tried: None,
            problems: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// The set comes first: commits must wait for its standby, whoever else appears.
    pub(super) fn peer(&self, view: &DatabaseView) -> Option<String> {
        let listed = view.in_sync.iter().flat_map(InSyncSet::eligible).map(|copy| &copy.member);
        let other = listed
            .chain(view.peer.as_ref().map(|(name, _)| name))
            .find(|name| name.as_str() != self.names.member);
        other.map(ToString::to_string).or_else(|| self.object.as_ref().and_then(stored_peer))
    }

    /// `leads` is true from the election on, before the view says so.
    pub(super) async fn observe(
        &mut self,
        spec: &DatabaseSpec,
        view: &DatabaseView,
        leads: bool,
    ) -> Observation {
        self.problems.clear();
        if let Err(error) = self.load_preset(spec, view).await {
            let kept = if self.site.is_some() {
                ". The last valid preset applies until the daemon restarts"
            } else {
                ""
            };
            self.problems.push(error + kept);
        }
        let mut nothing = Observation::default();
        let Some(site) = &self.site else { return nothing };
        let title = format!("{} {}", site.object_type().kind, spec.name);
        let object = match self.api.get(site).await {
            Ok(object) => &*self.object.insert(object),
            Err(error) if error.is_not_found() => {
                self.problems
                    .push(format!("{title} does not exist in this namespace: create it outside the payload"));
                (self.object, nothing.probe) = (None, Probe::Missing);
                return nothing;
            }
            Err(error) => {
                let remedy = if error.code() == 403 {
                    ". Grant the permissions that docs/databases.md lists"
                } else {
                    ""
                };
                self.problems.push(format!("cannot read {title}: {error}{remedy}"));
                let mut last = self.object.as_ref().map_or(nothing, |object| site.observe(object, None));
                (last.probe, last.unready) = (Probe::Unknown, false);
                return last;
            }
        };
        let in_payload = object["metadata"]["labels"].get(MULTICLUSTER_LABEL);
        let in_payload = in_payload.map(|_| {
            "it is part of a payload, which a failover deletes. Manage it outside the payload".into()
        });
        if let Some(why) = site.foreign(object).or(in_payload) {
            self.problems.push(format!("cannot use {title}: {why}"));
            self.object = None;
            return nothing;
        }
        let read = site.observe(object, None);
        if !read.fit {
            self.problems.extend(site.problems(object).iter().map(|problem| format!("{title}: {problem}")));
        }
        if read.lacks_recommended && view.in_sync.is_none() {
            self.problems
                .extend(site.recommended(object).iter().map(|problem| format!("{title}: {problem}")));
        }
        let primary = read.settings.primary;
        let needs_no_probe = match view.duty {
            DatabaseDuty::Halt => primary,
            DatabaseDuty::Demote => {
                (primary && read.probe != Probe::Down) || read.changing || read.token.is_some()
            }
            _ => false,
        };
        if needs_no_probe && !read.settings.halt {
            return read;
        }
        let takes_over = leads
            && view.in_sync.as_ref().is_some_and(|set| set.primary.member.as_str() != self.names.member);
        let successor = view.in_sync.as_ref().and_then(|set| set.successor.as_ref());
        let max_age =
            match (takes_over, successor.is_some_and(|copy| copy.member.as_str() == self.names.member)) {
                (true, true) => ADVANCE_DRY_RUN,
                (false, false) => DRY_RUN_INTERVAL,
                _ => FRESH_DRY_RUN,
            };
        self.tried.take_if(|(at, role)| at.elapsed() >= max_age || *role != primary);
        let is_due = self.tried.is_none()
            && (leads || view.duty == DatabaseDuty::Follow)
            && !read.changing
            && !read.founding;
        let dry_run = (is_due && site.names().peer.is_some()).then(|| self.api.try_other_role(site, object));
        let (answer, tried) = join(self.api.probe(site, object), OptionFuture::from(dry_run)).await;
        match tried {
            Some(Ok(())) => self.tried = Some((Instant::now(), primary)),
            Some(Err(error)) => {
                self.problems.push(format!("the role of {title} cannot be changed now: {error}"));
            }
            None => {}
        }
        let mut seen = match &answer {
            Some((200, body)) => site.observe(object, Some(body)),
            Some((401 | 403, _)) => site.observe(object, Some(&Value::Null)),
            _ => read,
        };
        let body = answer.as_ref().filter(|(code, _)| *code == 200).map(|(_, body)| body);
        self.warnings =
            site.warnings(object, body).iter().map(|warning| format!("{title}: {warning}")).collect();
        if spec.auto_rewind && site.rewind().is_none() {
            self.warnings.push(
                "spec.database.autoRewind has no effect, because the preset has no rewind command".into(),
            );
        }
        self.problems.extend(
            probe_problem(&seen, answer.map(|(code, _)| code)).map(|problem| format!("{title}: {problem}")),
        );
        seen.writable = self.tried.is_some();
        seen
    }

    async fn load_preset(&mut self, spec: &DatabaseSpec, view: &DatabaseView) -> Result<(), String> {
        let is_current = self.preset_read.as_ref().is_some_and(|(read, at)| {
            read == spec && (spec.preset_config_map.is_none() || at.elapsed() < PRESET_INTERVAL)
        });
        let mut result = Ok(());
        if !is_current {
            result = self.api.preset(spec).await.map(|preset| {
                (self.preset, self.preset_read) = (Some(preset), Some((spec.clone(), Instant::now())));
            });
        }
        let peer = self.peer(view);
        if let Some(preset) = self.preset.as_ref().filter(|_| !is_current || peer != self.names.peer) {
            self.names.peer = peer;
            self.site = Some(preset.site(self.names.clone(), spec.durability.unwrap_or_default().into())?);
        }
        result
    }
}

fn probe_problem(seen: &Observation, code: Option<u16>) -> Option<&'static str> {
    match (seen.probe, code) {
        (Probe::Unreadable, Some(200)) => Some(
            "the probe's answer was not understood: check that the preset supports this version of the operator",
        ),
        (Probe::Unreadable, _) => Some("the probe was refused: check the permission to get pods/proxy"),
        (Probe::Unknown, _) if seen.unready => Some("no instance is ready: check its pods"),
        (Probe::Unknown, _) => Some(
            "the probe gets no answer: check its pod, and that NetworkPolicies let the API server reach it",
        ),
        _ => None,
    }
}
