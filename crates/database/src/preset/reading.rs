//! From the database object and the probe's answer to an observation, and to what is wrong with the object.

use flagship_types::{Durability, InSyncSet, LogPosition};
use serde_json::{Value, json};

use super::Site;
use super::check::{Check, Pointer, is_applied};
use super::marker::{FOUNDING_ANNOTATION, Marker, ROLE_ANNOTATION, annotation, hash};
use super::schema::{Layout, Limit, Requirement, Synchronous, is_name};
use crate::observation::{Observation, Probe, Replication, Settings};

/// Field managers that write once, and do not set a field back.
const ONE_TIME_MANAGERS: [&str; 4] = ["kubectl-create", "kubectl-edit", "kubectl-patch", "kubectl-replace"];

impl Site {
    /// The pod to probe.
    pub fn probed_pod<'a>(&self, object: &'a Value) -> Option<&'a str> {
        self.schema.probe.pod.text(object).filter(|pod| is_name(pod))
    }

    /// The probe's path on the API server.
    pub fn probe_path(&self, namespace: &str, object: &Value) -> Option<String> {
        let (probe, pod) = (&self.schema.probe, self.probed_pod(object)?);
        Some(format!(
            "/api/v1/namespaces/{namespace}/pods/{}:{pod}:{}/proxy{}",
            probe.scheme, probe.port, probe.path
        ))
    }

    /// Why this fleet must not touch the object at all.
    pub fn foreign(&self, object: &Value) -> Option<String> {
        let Marker { fleet, writes, .. } = Marker::of(object);
        (writes > 0 && fleet != self.names.fleet).then(|| {
            format!("it is managed by the fleet {fleet:?}. If that fleet no longer uses it, remove its annotation {ROLE_ANNOTATION}")
        })
    }

    /// What the user has to change in the object.
    pub fn problems(&self, object: &Value) -> Vec<String> {
        self.adoption_problems(object).into_iter().chain(self.role_conflict(object)).collect()
    }

    /// What the user should change, although nothing is refused. `answer` is the probe's.
    pub fn warnings(&self, object: &Value, answer: Option<&Value>) -> Vec<String> {
        let mut all = [self.recommended(object), self.unmet(&self.schema.warn, object)].concat();
        all.extend(answer.into_iter().flat_map(|answer| self.unmet(&self.schema.probe.recommend, answer)));
        let has_replicas = self.replica_flushed(object, &Value::Null).is_some();
        let exclusion = self.exclusion().filter(|_| has_replicas);
        all.extend(exclusion.and_then(|exclusion| other_owner(object, &exclusion.field, &[])));
        if self.schema.status.archive_failing.as_ref().is_some_and(|check| check.holds(object)) {
            all.push(
                "its WAL archive is failing, so the log will fill the volume: see the object's conditions"
                    .into(),
            );
        }
        all
    }

    /// The path of one of the preset's `limits`, for people.
    pub fn limit_name(&self, index: usize) -> Option<String> {
        self.schema.limits.get(index).map(|limit| limit.path.keys().join("."))
    }

    /// The warnings that also block an adoption. An upgrade must not take the failover from a database that has one.
    pub fn recommended(&self, object: &Value) -> Vec<String> {
        self.waiting().map(|one| self.unmet(&one.recommend, object)).unwrap_or_default()
    }

    fn role_conflict(&self, object: &Value) -> Option<String> {
        let remedy = other_owner(object, &self.schema.role.field, &ONE_TIME_MANAGERS)?;
        let when = match self.schema.role.primary.holds(object) {
            true => ". Removing only that field can demote this primary, so remove the whole block around it",
            false => "",
        };
        Some(remedy + when)
    }

    /// Why the object, if deleted and created again, would not copy the other member's data.
    pub fn rebuild_problems(&self, object: &Value) -> Vec<String> {
        self.schema.rebuild.as_ref().map_or_else(
            || vec!["the preset does not support rebuilds".into()],
            |all| self.unmet(all, object),
        )
    }

    /// These also block the first write.
    fn adoption_problems(&self, object: &Value) -> Vec<String> {
        let mut all = self.unmet(&self.schema.require, object);
        match self.waiting() {
            Some(synchronous) => {
                all.extend(self.unmet(&synchronous.require, object));
                all.extend(self.unmet(synchronous.supported.as_slice(), object));
                all.extend(other_owner(object, &synchronous.field, &[]));
            }
            None if self.durability != Durability::Asynchronous => {
                all.push(
                    "the preset has no synchronous replication: set spec.database.durability to Asynchronous"
                        .into(),
                );
            }
            None if self.schema.token.is_none() => {
                all.push("the preset has no token: set spec.database.durability to Synchronous".into());
            }
            None => {}
        }
        all
    }

    fn unmet(&self, all: &[Requirement], object: &Value) -> Vec<String> {
        let is_known = |one: &&Requirement| self.names.peer.is_some() || !one.remedy.contains(Self::NO_PEER);
        all.iter()
            .filter(is_known)
            .filter(|one| !one.check.holds(object))
            .map(|one| one.remedy.clone())
            .collect()
    }

    /// `answer` is the probe's, if there was one. The caller sets `writable`.
    pub fn observe(&self, object: &Value, answer: Option<&Value>) -> Observation {
        let (schema, marker, uid) = (&self.schema, Marker::of(object), &object["metadata"]["uid"]);
        let settings = self.settings(object);
        let founding = annotation(object, FOUNDING_ANNOTATION).is_some();
        let awaits_copy = founding || schema.found.as_ref().is_some_and(|found| found.when.holds(object));
        let identity =
            Some(schema.status.identity.get(object)).filter(|value| !value.is_null() && *value != "");
        let is_new = |from: &&Pointer| {
            !settings.primary && marker.old_token.is_some_and(|old| old != hash(from.get(object)))
        };
        let token =
            schema.token.as_ref().map(|token| &token.from).filter(is_new).and_then(|from| from.text(object));
        let adoptable = self.names.peer.is_some() && self.adoption_problems(object).is_empty();
        let mut seen = Observation {
            id: hash(uid),
            instance: hash(&json!([uid, self.local_instance(object)])),
            identity: identity.map_or(0, hash),
            writes: marker.writes,
            settings,
            outdated: marker.writes == 0
                || marker.halt != settings.halt
                || marker.layout != self.layout_name(object, settings)
                || !is_applied(object, &self.fields(object, settings, marker.record(object))),
            token: token.filter(|token| token.len() <= InSyncSet::MAX_TOKEN_BYTES).map(Into::into),
            changing: schema.role.changing.as_ref().is_some_and(|check| check.holds(object)),
            founding,
            fit: adoptable && self.role_conflict(object).is_none(),
            adoptable,
            writable: false,
            probe: match answer {
                Some(answer) => self.probe(object, answer).unwrap_or(Probe::Unreadable),
                None if awaits_copy && identity.is_none() && !schema.status.has_data.holds(object) => {
                    Probe::Empty
                }
                None if schema.status.running.holds(object) => Probe::Unknown,
                None => Probe::Down,
            },
            local_instance: self.current_instance(object),
            healthy: schema.status.running.holds(object),
            unready: holds(schema.status.unready.as_ref(), object),
            fenced: is_applied(object, &schema.role.halt),
            archive_failing: holds(schema.status.archive_failing.as_ref(), object),
            record: marker.record(object),
            lacks_recommended: !self.recommended(object).is_empty(),
            detects_disconnect: schema.probe.disconnected.is_some(),
            ..Observation::default()
        };
        seen.limits
            .iter_mut()
            .zip(&schema.limits)
            .for_each(|(value, limit)| *value = limit_value(limit, object));
        if let Some(answer) = answer {
            self.add_details(&mut seen, object, answer);
        }
        seen
    }

    /// What the probe's answer says besides the role.
    fn add_details(&self, seen: &mut Observation, object: &Value, answer: &Value) {
        let probe = &self.schema.probe;
        let field = |path: &Option<Pointer>| path.as_ref().map_or(&Value::Null, |path| path.get(answer));
        seen.restart_pending = holds(probe.restart_pending.as_ref(), answer);
        seen.session = Some(field(&probe.session)).filter(|value| !value.is_null()).map_or(0, hash);
        let offset = match seen.probe {
            Probe::Standby { position: received } => {
                seen.replayed = position(field(&probe.replayed));
                seen.replay_paused = holds(probe.replay_paused.as_ref(), answer);
                seen.disconnected = holds(probe.disconnected.as_ref(), answer);
                Some(received)
            }
            Probe::Primary(_) => {
                seen.replica_flushed = self.replica_flushed(object, answer);
                position(probe.written.get(answer))
            }
            _ => None,
        };
        let timeline = probe.timeline.iter().find_map(|path| timeline(path.get(answer))).unwrap_or_default();
        seen.log = offset.map(|offset| LogPosition::new(timeline, offset));
    }

    fn replica_flushed(&self, object: &Value, answer: &Value) -> Option<u64> {
        let (probe, name) = (&self.schema.probe, Marker::of(object).layout?);
        self.waiting()?.layouts.iter().find(|layout| layout.name == name && layout.local_replica)?;
        let rows = probe.streams.get(answer).as_array().into_iter().flatten();
        let local = rows.filter(|row| !probe.peer.holds(row) && probe.synchronous.holds(row));
        Some(local.filter_map(|row| position(probe.flushed.get(row))).min().unwrap_or_default())
    }

    /// What the object says.
    pub fn settings(&self, object: &Value) -> Settings {
        let schema = &self.schema;
        let waits = |one: &Synchronous| {
            one.layouts.iter().any(|layout| is_applied(one.field.get(object), &layout.wait))
        };
        Settings {
            primary: schema.role.primary.holds(object),
            wait: schema.synchronous.as_ref().is_some_and(waits),
            halt: Marker::of(object).halt && is_applied(object, &schema.role.halt),
            token: schema.token.as_ref().is_some_and(|token| token.to.text(object).is_some()),
        }
    }

    fn probe(&self, object: &Value, answer: &Value) -> Option<Probe> {
        let probe = &self.schema.probe;
        let primary = probe.primary.get(answer).as_bool()?;
        if probe.stopped.holds(answer) {
            return Some(Probe::Stopped { primary });
        }
        if !primary {
            return Some(Probe::Standby { position: position(probe.received.get(answer))? });
        }
        let written = position(probe.written.get(answer))?;
        let can_wait = self.waiting().is_none_or(|one| self.unmet(&one.require, object).is_empty());
        let mut rows =
            probe.streams.get(answer).as_array().into_iter().flatten().filter(|row| probe.peer.holds(row));
        // Of two connections with the peer's name, the wrong one could acknowledge.
        Some(Probe::Primary(rows.next().filter(|_| rows.next().is_none()).and_then(|row| {
            let flushed = position(probe.flushed.get(row))?;
            Some(Replication { written, flushed, synchronous: can_wait && probe.synchronous.holds(row) })
        })))
    }

    pub(super) fn local_instance(&self, object: &Value) -> u64 {
        let promoted = Marker::of(object).promoted.filter(|_| self.schema.role.primary.holds(object));
        promoted.unwrap_or_else(|| self.current_instance(object))
    }

    fn current_instance(&self, object: &Value) -> u64 {
        hash(&self.schema.status.instance.iter().map(|path| path.get(object).clone()).collect())
    }

    pub(super) fn waiting(&self) -> Option<&Synchronous> {
        self.schema.synchronous.as_ref().filter(|_| self.durability != Durability::Asynchronous)
    }

    pub(super) fn matching_layout(&self, object: &Value, settings: Settings) -> Option<&Layout> {
        // A standby may have lost its local replicas unnoticed, and its first commits must not wait for one.
        let is_promotion = settings.primary && !self.schema.role.primary.holds(object);
        let current = Marker::of(object).layout.filter(|_| !is_promotion);
        self.schema.synchronous.as_ref()?.layouts.iter().find(|layout| {
            let may_enter = layout.enter_when.as_ref().is_none_or(|check| check.holds(object));
            layout.when.holds(object) && (may_enter || current.as_ref() == Some(&layout.name))
        })
    }
}

fn holds(check: Option<&Check>, document: &Value) -> bool {
    check.is_some_and(|check| check.holds(document))
}

fn limit_value(limit: &Limit, object: &Value) -> u32 {
    let number = match limit.path.get(object) {
        Value::String(text) => text.trim().parse().ok(),
        value => value.as_u64().and_then(|number| number.try_into().ok()),
    };
    number.unwrap_or(limit.default)
}

/// A number, or the name of a PostgreSQL WAL file.
fn timeline(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| u64::from_str_radix(value.as_str()?.get(..8)?, 16).ok())
}

/// A number, or a PostgreSQL LSN.
fn position(value: &Value) -> Option<u64> {
    let Some((high, low)) = value.as_str().and_then(|text| text.split_once('/')) else {
        return value.as_u64();
    };
    let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
    Some(half(high)? << 32 | half(low)?)
}

fn other_owner(object: &Value, field: &Pointer, ignored: &[&str]) -> Option<String> {
    let keys = field.keys();
    let owns = |entry: &&Value| {
        !keys.iter().fold(&entry["fieldsV1"], |fields, key| &fields[format!("f:{key}")]).is_null()
    };
    let mut managers = object["metadata"]["managedFields"]
        .as_array()?
        .iter()
        .filter(owns)
        .filter_map(|entry| entry["manager"].as_str());
    let manager = managers.find(|manager| *manager != super::FIELD_MANAGER && !ignored.contains(manager))?;
    Some(format!(
        "remove {} from your manifest: Flagship manages that field, but {manager} also sets it",
        keys.join(".")
    ))
}
