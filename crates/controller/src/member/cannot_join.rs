//! What people are told when a member's node cannot start: the cause, and the way out.

use flagship_types::Callsign;
use serde_json::json;

use crate::api::commands::{Commands, add_remark};
use crate::conditions::view::Stall;
use crate::daemon::ports::JoinError;

/// `is_new`: the object has never been in a fleet and has no payload here, so that nothing is lost with it.
pub(crate) fn stall(error: &JoinError, callsign: &Callsign, commands: Commands<'_>, is_new: bool) -> Stall {
    let message = match error {
        JoinError::NoCertificate(_) => {
            format!(
                "{error}. Every member needs a certificate from the same CA. {}",
                commands.certify(callsign)
            )
        }
        JoinError::WrongCluster(_) if callsign.is_scoped() => format!(
            "{error}. Either another cluster's Secret was applied here, or the daemon's --cluster-name is wrong"
        ),
        JoinError::CallsignTaken(_) if callsign.is_scoped() => {
            format!("{error}. A different application needs its own spec.callsign")
        }
        // To replace the certificate would cut off the member that belongs here.
        JoinError::WrongCluster(_) | JoinError::CallsignTaken(_) if is_new => format!(
            "this MultiCluster seems to be in the wrong cluster: {error}. If so, apply it in the cluster \
             of {} and delete it from this one: {}",
            commands.member,
            commands.delete()
        ),
        JoinError::WrongCluster(_) => format!(
            "{error}. This member has joined its fleet before, so either another cluster's Secret was \
             applied here or this MultiCluster was restored into the wrong cluster: revert that change"
        ),
        JoinError::CallsignTaken(_) => format!(
            "{error}. If this MultiCluster was restored from another cluster's backup, the restored payload \
             is running here as a second copy. To stop that copy, delete this MultiCluster: {}",
            commands.delete()
        ),
        JoinError::WrongCallsign(..) if !is_new => format!(
            "{error}. This member has joined its fleet before, so either its Secret was replaced or is \
             no longer mounted, or spec.callsign was edited: revert that change. To move the member to \
             fleet {callsign}, issue it a certificate for that fleet, for example with flagship pki \
             add-member"
        ),
        JoinError::WrongCallsign(_, certified) => format!(
            "{error}. Each fleet needs its own certificate, in {callsign}/{}/ under --tls-dir. If \
             spec.callsign is mistyped: {}",
            commands.member,
            commands.patch(&json!({"callsign": certified.as_str()}))
        ),
        JoinError::BadCertificate(_) | JoinError::NameConstraints(_) | JoinError::Listen(_) => {
            error.to_string()
        }
    };
    Stall { reason: error.reason().into(), message }
}

/// In a daemon with a cluster identity, a plain callsign without a certificate most likely lacks its `./`.
pub(crate) fn suggest_cluster_identity(stall: &mut Stall, error: &JoinError, callsign: &Callsign) {
    let relative = Callsign::in_spec(&format!("{}{callsign}", Callsign::RELATIVE));
    if let Some(relative) = relative.ok().filter(|_| error.is_about_certificates()) {
        add_remark(
            &mut stall.message,
            &format!(
                ". To use the daemon's cluster-wide certificate instead, set spec.callsign to \
                {relative}"
            ),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(error: &JoinError, is_new: bool) -> String {
        let member = &"leeds".parse().unwrap();
        let commands = Commands { object: "leeds", member, namespace: "shop", daemon_namespace: Some("ops") };
        stall(error, &"a&b".parse().unwrap(), commands, is_new).message
    }

    #[test]
    fn only_an_object_that_never_joined_is_to_be_deleted() {
        let error = JoinError::WrongCluster("it is york's".into());
        assert!(said(&error, true).ends_with(": kubectl delete multicluster leeds --namespace shop"));
        assert!(!said(&error, false).contains("delete"));
    }

    #[test]
    fn only_an_object_that_never_joined_is_to_change_its_fleet() {
        let error = JoinError::WrongCallsign("it is blue's".into(), "blue".parse().unwrap());
        assert_eq!([true, false].map(|is_new| said(&error, is_new).contains("patch")), [true, false]);
    }

    #[test]
    fn a_missing_certificate_leads_to_no_second_authority() {
        let said = said(&JoinError::NoCertificate("none".into()), true);
        let command = ": flagship pki add-member --fleet 'a&b' --member leeds --out pki --force --namespace ops \
                       && kubectl create --save-config -f pki/leeds/secret.yaml";
        assert!(said.ends_with(command) && !said.contains("init"), "{said}");
    }
}
