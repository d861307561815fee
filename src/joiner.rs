//! Joins a member to its fleet: the transport gives it links, the node runs on them.

use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use flagship_controller::{GuardSocket, JoinError, Joined, Joiner, MemberStart, Probe, Waiting};
use flagship_transport::{AttachError, Attachment, Endpoint, Listen, TlsError, Transport};
use flagship_types::{CloseCode, PeerAddress};

/// Gives members links over the process's transport.
pub(crate) struct TransportJoiner {
    transport: Transport,
}

impl TransportJoiner {
    pub(crate) fn new(transport: Transport) -> Self {
        Self { transport }
    }
}

#[async_trait]
impl Joiner for TransportJoiner {
    async fn join(&self, start: MemberStart) -> Result<Joined, JoinError> {
        let machine = &start.machine;
        let listen = Listen { address: listen_address(start.listen.as_ref())?, port: start.port };
        let endpoint = Endpoint { hello: machine.hello(), listen };
        let Attachment { links, signer, events, local, detach } =
            self.transport.attach(endpoint).await.map_err(|error| join_error(&error))?;
        tracing::info!(callsign = %machine.callsign, member = %machine.member, %local, "listening");
        let (node, told, task) = flagship_node::spawn(start.machine, links, signer, events, start.store);
        let ended = tokio::spawn(async move {
            if let Err(error) = task.await {
                tracing::error!(%error, "the election and membership task crashed");
            }
            detach.close(CloseCode::ShuttingDown).await;
        });
        Ok(Joined { node, events: told, ended })
    }

    async fn wait_at(&self, Probe { callsign, member, listen, port }: Probe) -> Result<Waiting, JoinError> {
        let address = listen_address(listen.as_ref())?;
        if address.is_some_and(|address| !address.is_unspecified()) {
            // One address is on one host: the replica that acts needs it, now or when its settings change.
            return Err(JoinError::Listen(
                "this is intended, and no action is needed: only the active replica listens on the address \
                 in spec.address"
                    .into(),
            ));
        }
        let waiting = self.transport.wait(callsign.clone(), member.clone(), Listen { address, port }).await;
        let waiting = waiting.map_err(|error| join_error(&error))?;
        tracing::info!(%callsign, %member, local = %waiting.local(), "listening as a standby replica; peers are told to retry until they reach the active one");
        Ok(Waiting::new(waiting))
    }

    async fn bind_guard(&self, address: SocketAddr) -> std::io::Result<Box<dyn GuardSocket>> {
        Ok(Box::new(tokio::net::UdpSocket::bind(address).await?))
    }

    async fn probe(&self, Probe { callsign, member, listen, port }: Probe) -> Result<(), JoinError> {
        let listen = Listen { address: listen_address(listen.as_ref())?, port };
        self.transport.probe(callsign, member, listen).await.map_err(|error| join_error(&error))
    }
}

/// A name would have to be resolved anew at every start and could then be another host's.
fn listen_address(listen: Option<&PeerAddress>) -> Result<Option<IpAddr>, JoinError> {
    let parse = |address: &PeerAddress| {
        address.host().parse().map_err(|_| {
            let host = address.host();
            JoinError::Listen(format!(
                "spec.address: {host:?} is not an IP address of this host; leave it empty to listen on \
                 all addresses"
            ))
        })
    };
    listen.map(parse).transpose()
}

fn join_error(error: &AttachError) -> JoinError {
    let sentence = error.to_string();
    match error {
        AttachError::Tls(TlsError::Missing { .. }) => JoinError::NoCertificate(sentence),
        AttachError::Tls(TlsError::OtherMember { .. }) => JoinError::WrongCluster(sentence),
        AttachError::Tls(TlsError::OtherFleet { found, .. }) => {
            JoinError::WrongCallsign(sentence, found.clone())
        }
        AttachError::Tls(TlsError::NameConstraints(_)) => JoinError::NameConstraints(sentence),
        AttachError::Tls(_) => JoinError::BadCertificate(sentence),
        AttachError::Bind { .. } => JoinError::Listen(sentence),
        AttachError::CallsignTaken { .. } => JoinError::CallsignTaken(sentence),
    }
}
