//! Answers clusters that dial for a scoped fleet which is not attached, so that a witness can start serving it.

use flagship_types::{Callsign, CloseCode, MemberName};
use flagship_wire::Hello;

use crate::endpoint::EndpointState;
use crate::session::check_peer;
use crate::tls::PeerCertificate;

/// Its key among the server names of a port. No DNS name looks like this.
pub(crate) const ROUTE: &str = "*";

/// Decides which fleets to serve. Must not block.
pub trait Reception: Send + Sync {
    /// An authenticated cluster asks for a fleet. After `Ok` it dials again until the fleet is attached; an error is
    /// sent to it as the reason for the refusal.
    fn request(&self, fleet: &Callsign, cluster: &MemberName) -> Result<(), String>;
}

/// Stands for all scoped fleets when the cluster certificate is loaded. Nothing is attached under it.
pub(crate) fn any_fleet() -> Callsign {
    Callsign::scoped("any", "fleet").expect("two DNS labels")
}

/// Asks the reception, once the peer has proven that it is the cluster that it claims to be.
pub(crate) fn answer(
    reception: &dyn Reception,
    state: &EndpointState,
    peer: &PeerCertificate,
    hello: &Hello,
) -> Result<(), (CloseCode, String)> {
    let Hello { callsign, member, .. } = hello;
    if !callsign.is_scoped() {
        let sentence = format!("{} does not serve fleet {callsign}", state.member);
        return Err((CloseCode::WrongCallsign, sentence));
    }
    check_peer(state, peer, hello, callsign).map_err(|refusal| (refusal.code, refusal.sentence))?;
    if *member == state.member {
        let sentence =
            format!("the cluster name {member} is also the witness's name: give each a unique name");
        return Err((CloseCode::IdentityMismatch, sentence));
    }
    reception.request(callsign, member).map_err(|sentence| (CloseCode::Full, sentence))
}
