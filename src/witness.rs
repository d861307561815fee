//! `flagship witness`: composes the witness from its rooms and ends it in order.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow};
use async_trait::async_trait;
use flagship_cli::{WitnessArgs, WitnessFleet, WitnessIdentity};
use flagship_node::{MachineConfig, Store};
use flagship_telemetry::{Telemetry, WitnessFigures};
use flagship_transport::{
    AttachError, Attachment, Endpoint, Listen, RELOAD_INTERVAL, Reception, TlsError, Transport,
};
use flagship_types::{Callsign, CloseCode, MemberName};
use flagship_witness::{FleetSettings, Intake, IntakeSettings, Joined, Joiner, Settings, Witness};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::{logging, process};

/// Runs until SIGTERM or SIGINT; a second signal ends the process at once.
pub(crate) async fn run(
    args: WitnessArgs,
    fleets: Vec<WitnessFleet>,
    identity: Option<WitnessIdentity>,
) -> Result<()> {
    let _counting =
        logging::init(args.process.log_format, &args.process.log_level).map_err(|error| anyhow!(error))?;
    // First of all: a record that cannot be believed ends this before anybody can see it.
    let mut witness = Witness::open(settings(&args, fleets), &args.state_dir)?;
    let telemetry = Telemetry::new();
    let bound = process::bind(&telemetry, &args.process).await?;
    let transport = process::transport(&telemetry, &args.process);
    let listen = listen(args.listen);
    let joiner = Links { transport: transport.clone(), telemetry: telemetry.clone(), listen };
    let mut reception = None;
    if let Some(WitnessIdentity { name, max_fleets, forget_after, .. }) = identity {
        let mut settings = IntakeSettings::new(name.clone(), max_fleets, forget_after);
        settings.admit = args.scoped_admissions();
        let intake = witness.take_fleets(settings)?;
        show_intake(&telemetry, intake.clone());
        reception = Some(tokio::spawn(receive(transport.clone(), name, listen, intake)));
    }
    telemetry.readiness().set("witness", Ok(()));

    let stop = CancellationToken::new();
    process::stop_at_signals(&stop)?;
    // The servers go on while the nodes end, so that a probe does not call an orderly end a failure.
    let serving = CancellationToken::new();
    let servers = tokio::spawn(bound.serve(serving.clone()));
    let certificates = tokio::spawn(process::show_certificates(telemetry, transport));
    info!(version = env!("CARGO_PKG_VERSION"), state_dir = %args.state_dir.display(), "flagship witness started");
    let ended = witness.run(Arc::new(joiner), stop).await;
    certificates.abort();
    reception.inspect(JoinHandle::abort);
    serving.cancel();
    servers.await.context("the metrics and health probe servers failed")?;
    ended?;
    info!("flagship shut down cleanly");
    Ok(())
}

/// Passes the clusters' requests to the intake, as soon as the certificate and the port are there.
async fn receive(transport: Transport, name: MemberName, listen: Listen, intake: Intake) {
    let (requests, mut logged) = (Arc::new(Requests(intake)), String::new());
    let reception = loop {
        match transport.receive(name.clone(), listen, Arc::<Requests>::clone(&requests)).await {
            Ok(reception) => break reception,
            Err(error) if error.to_string() == logged => {}
            Err(error) => {
                logged = error.to_string();
                let cause = match &error {
                    AttachError::Tls(TlsError::Missing { file, .. }) => format!(
                        "{} is missing. The witness needs its own certificate from the clusters' CA. Issue \
                         one (flagship pki add-cluster --cluster {name} --out pki-clusters) and copy \
                         pki-clusters/{name}/* to the directory of the missing file",
                        file.display()
                    ),
                    _ => logged.clone(),
                };
                error!("the witness cannot accept connections from clusters yet: {cause}; retrying");
            }
        }
        tokio::time::sleep(RELOAD_INTERVAL).await;
    };
    info!(%name, local = %reception.local(), "listening for trusted clusters that ask this witness to \
        vote in their fleets");
    std::future::pending::<()>().await;
}

struct Requests(Intake);

impl Reception for Requests {
    fn request(&self, fleet: &Callsign, cluster: &MemberName) -> Result<(), String> {
        self.0.request(fleet, cluster)
    }
}

fn show_intake(telemetry: &Telemetry, intake: Intake) {
    telemetry.recorder().witness_from(move || {
        let (now, mut shown) = (intake.figures(), WitnessFigures::default());
        (shown.fleets, shown.limit) = (now.fleets as u64, now.max_fleets as u64);
        (shown.by_cluster, shown.refused) = (now.by_cluster, now.refused);
        shown
    });
}

fn settings(args: &WitnessArgs, fleets: Vec<WitnessFleet>) -> Settings {
    let fleet = |WitnessFleet { callsign, name, seeds, admit }| FleetSettings {
        callsign,
        member: name,
        seeds,
        admit,
    };
    Settings {
        fleets: fleets.into_iter().map(fleet).collect(),
        address: args.service_address.clone(),
        beat_interval: args.beat_interval,
        silence_floor: args.silence_floor,
    }
}

/// All addresses of this host are what the transport takes without one, be there IPv6 or not.
fn listen(address: SocketAddr) -> Listen {
    let ip = match address.ip() {
        IpAddr::V6(ip) if ip.is_unspecified() => None,
        ip => Some(ip),
    };
    Listen { address: ip, port: address.port() }
}

/// Gives the witness's nodes links over the process's transport, all on one port, and shows them in the metrics.
struct Links {
    transport: Transport,
    telemetry: Telemetry,
    listen: Listen,
}

#[async_trait]
impl Joiner for Links {
    async fn names(&self, callsign: &Callsign) -> Result<Vec<MemberName>, String> {
        self.transport.members(callsign.clone()).await.map_err(|error| error.to_string())
    }

    async fn join(&self, machine: MachineConfig, store: Arc<dyn Store>) -> Result<Joined, String> {
        let attached = self.transport.attach(Endpoint { hello: machine.hello(), listen: self.listen }).await;
        let Attachment { links, signer, events, local, detach } =
            attached.map_err(|error| error.to_string())?;
        info!(%local, "listening");
        let (node, events, task) = flagship_node::spawn(machine, links, signer, events, store);
        let shown = self.telemetry.fleets().add(node.clone());
        let ended = tokio::spawn(async move {
            if let Err(error) = task.await {
                tracing::error!(%error, "the election and membership task crashed");
            }
            detach.close(CloseCode::ShuttingDown).await;
        });
        Ok(Joined { node, events, ended, shown: Box::new(shown) })
    }
}
