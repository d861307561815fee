//! Settings for a member whose spec became invalid after it joined. A new process does not have the previous settings,
//! but must still join: otherwise nobody holds the lead for a payload that is serving.

use std::time::Duration;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterSpec, MultiClusterStatus, Settings};
use flagship_k8s_api::{ElectionSpec, FailurePolicy, FieldError, Hook, HookSpec};
use flagship_types::{Callsign, ConfigVersion, FleetConfig, Mode};

/// The settings that a new process would join with.
pub(crate) fn effective(object: &MultiCluster) -> Option<Settings> {
    object.settings().ok().or_else(|| settings(object, object.status.as_ref()?))
}

/// The valid fields plus the stored record. The member is suspended and proposes the stored configuration, so no default
/// reaches the payload or the fleet. `None` without a record, or if the listen address or the destination is invalid.
pub(crate) fn settings(object: &MultiCluster, stored: &MultiClusterStatus) -> Option<Settings> {
    if stored.object_uid.is_some() && stored.object_uid != object.metadata.uid {
        return None;
    }
    let config = stored.configuration.as_ref()?.parse("status.configuration").ok()?;
    let errors = object.spec.settings().err()?;
    let is_remote = object.spec.apply.kube_config.is_some();
    if is_invalid(&errors, "apply.kubeConfig") || (is_remote && config.mode == Mode::Quorum) {
        return None;
    }
    let mut spec = object.spec.clone();
    let joined = stored.callsign.as_ref().and_then(|stored| stored.parse::<Callsign>().ok());
    let relative =
        joined.as_ref().and_then(Callsign::scope).map(|(_, name)| format!("{}{name}", Callsign::RELATIVE));
    spec.callsign = relative.or(stored.callsign.clone()).or(spec.callsign);
    spec.election = ElectionSpec {
        fencing: spec.election.fencing,
        guard: spec.election.guard,
        ..ElectionSpec::default()
    };
    if is_invalid(&errors, "serviceAddress") || is_invalid(&errors, "serviceRef") {
        let own = stored.members.iter().find(|member| Some(&*member.name) == object.member_name());
        spec.service_address = own.and_then(|own| own.address.clone());
        spec.service_ref = None;
    }
    // The database stays managed as its status says.
    spec.database = None;
    drop_invalid_fields(&mut spec, &errors);
    let replace =
        |hook: &mut Option<HookSpec>, path| hook.take_if(|_| is_invalid(&errors, path)).as_ref().map(failing);
    let before_promote = replace(&mut spec.hooks.before_promote, "hooks.beforePromote");
    let after_promote = replace(&mut spec.hooks.after_promote, "hooks.afterPromote");
    let before_demote = replace(&mut spec.hooks.before_demote, "hooks.beforeDemote");
    let after_demote = replace(&mut spec.hooks.after_demote, "hooks.afterDemote");

    let mut settings = spec.settings().ok()?;
    // Not the stored namespace: whoever can write a status must not reach another tenant's fleet.
    settings.callsign =
        settings.callsign.within(object.metadata.namespace.as_deref().unwrap_or_default()).ok()?;
    settings.hooks.before_promote = settings.hooks.before_promote.or(before_promote);
    settings.hooks.after_promote = settings.hooks.after_promote.or(after_promote);
    settings.hooks.before_demote = settings.hooks.before_demote.or(before_demote);
    settings.hooks.after_demote = settings.hooks.after_demote.or(after_demote);
    settings.proposal = FleetConfig { version: ConfigVersion(0), pause: None, in_sync: None, ..config };
    settings.suspend = true;
    Some(settings)
}

fn drop_invalid_fields(spec: &mut MultiClusterSpec, errors: &[FieldError]) {
    for (field, path) in [
        (&mut spec.payload, "payload"),
        (&mut spec.apply.timeout, "apply.timeout"),
        (&mut spec.health.promote_timeout, "health.promoteTimeout"),
        (&mut spec.membership.beat_interval, "membership.beatInterval"),
        (&mut spec.membership.silence_floor, "membership.silenceFloor"),
    ] {
        field.take_if(|_| is_invalid(errors, path));
    }
    drop_invalid_items(&mut spec.fleet, "fleet", errors);
    drop_invalid_items(&mut spec.payload_from, "payloadFrom", errors);
    drop_invalid_items(&mut spec.health.gates, "health.gates", errors);
}

fn drop_invalid_items<T>(items: &mut Vec<T>, path: &str, errors: &[FieldError]) {
    for index in (0..items.len()).rev().filter(|index| is_invalid(errors, &format!("{path}[{index}]"))) {
        items.remove(index);
    }
}

/// Whether the field at `path` under `spec`, or one of its subfields, has an error.
fn is_invalid(errors: &[FieldError], path: &str) -> bool {
    let mut rests = errors.iter().filter_map(|error| error.path.strip_prefix("spec.")?.strip_prefix(path));
    rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// An invalid hook fails every call under its own failure policy. Dropping it would skip fencing.
fn failing(hook: &HookSpec) -> Hook {
    Hook {
        url: String::new(),
        timeout: Duration::from_secs(1),
        retries: 0,
        must_succeed: hook.failure_policy != Some(FailurePolicy::Ignore),
        secret: None,
        ca_bundle: None,
    }
}
