use std::sync::{Arc, Mutex};
use std::time::Duration;

use flagship_node::{LinkEvent, PeerMessage};
use flagship_types::Term;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::*;
use crate::daemon::ports::{Joined, Joiner, MemberStart};
use crate::fixtures::{Joins, Sends, api_server, context, link_up, refusal, unsigned};
use crate::member::self_stop::tests::{Refuses, Server, bench};
use crate::replica::lease::tests::lease_answer;
use crate::supervisor::worker::{Shared, Worker};

/// Starts nodes; sheffield is linked to each from the start. Remembers what is sent to it.
#[derive(Clone, Default)]
struct WithSheffield {
    sent: Arc<Mutex<Vec<PeerMessage>>>,
    links: Arc<Mutex<Vec<mpsc::Sender<LinkEvent>>>>,
}

impl WithSheffield {
    fn joiner(&self) -> Arc<dyn Joiner> {
        let this = self.clone();
        Arc::new(Joins(move |start: MemberStart| {
            let (links, link_events) = mpsc::channel(8);
            links.try_send(link_up("sheffield", Duration::ZERO)).unwrap();
            this.links.lock().unwrap().push(links);
            let sent = Arc::clone(&this.sent);
            let (node, events, ended) = flagship_node::spawn(
                start.machine,
                Arc::new(Sends(move |message| sent.lock().unwrap().push(message))),
                Arc::new(unsigned),
                link_events,
                start.store,
            );
            Ok(Joined { node, events, ended })
        }))
    }

    /// The terms that were released.
    fn released(&self) -> Vec<Term> {
        let sent = self.sent.lock().unwrap();
        let term = |message: &PeerMessage| match message {
            PeerMessage::Election(flagship_node::ElectionMessage::Release { term, .. }) => Some(*term),
            _ => None,
        };
        sent.iter().filter_map(term).collect()
    }
}

/// A daemon that ends in mode Quorum, whose Lease nobody took.
async fn farewell(server: &Server, stop: bool) -> (WithSheffield, Result<(), RunsAgain>) {
    let joiner = WithSheffield::default();
    let mut bench = bench(server).await;
    bench.session.context = Arc::new(context(server.client(), joiner.joiner()));
    bench.session.context.shutdown.cancel();
    if stop {
        bench.session.self_stop("the test says so").await.unwrap();
    }
    let lost = watch::Sender::new(None);
    let released = bench.session.release_lead(lost.subscribe()).await;
    (joiner, released)
}

#[tokio::test(start_paused = true)]
async fn the_lead_of_a_payload_that_was_stopped_without_a_node_is_released() {
    let server = Server::after_a_lead("Quorum");
    let (joiner, _) = farewell(&server, true).await;
    let released = joiner.released();
    assert!(!released.is_empty() && released.iter().all(|term| *term == Term(7)), "{released:?}");
    let status = server.status.lock().unwrap().clone();
    assert_eq!(
        (&status["heldTerm"], &status["stopping"]),
        (&Value::Null, &Value::Null),
        "and that is stored"
    );
}

#[tokio::test(start_paused = true)]
async fn nothing_is_released_while_the_payload_is_there_or_without_a_lead() {
    let server = Server::after_a_lead("Quorum");
    let (joiner, released) = farewell(&server, false).await;
    assert_eq!(released, Err(RunsAgain), "it has to be stopped again");
    assert!(server.runs() && joiner.links.lock().unwrap().is_empty(), "a node would have to lead it");
    assert_eq!(server.status.lock().unwrap()["heldTerm"], json!(7));

    let server = Server::after_a_lead("Quorum");
    server.status.lock().unwrap()["heldTerm"] = Value::Null;
    let (joiner, _) = farewell(&server, true).await;
    assert!(joiner.links.lock().unwrap().is_empty(), "there is nothing to say");
}

/// The server's objects, and the replica lease, which is free.
fn with_a_lease(server: &Server) -> kube::Client {
    let (server, lease) = (server.clone(), Mutex::new((0, Value::Null)));
    api_server(move |method, path, body| match path.contains("/leases") {
        false => server.answer(method, path, body),
        true if server.is_mute() => refusal(500, "InternalError"),
        true => lease_answer(&lease, method, body),
    })
}

/// A daemon that ends in mode Quorum over this server, whose payload nobody else serves. The server answers until then.
async fn leaving(server: &Server, answers: Option<Refuses>, limit: Duration) -> WithSheffield {
    let joiner = WithSheffield::default();
    let mut bench = bench(server).await;
    let context = Arc::new(context(with_a_lease(server), joiner.joiner()));
    context.shutdown.cancel();
    bench.session.context = Arc::clone(&context);
    let (identity, object) = (bench.session.identity.clone(), bench.session.object.clone());
    let worker =
        Worker { context, identity, object, gone: CancellationToken::new(), shared: Shared::default() };
    let caller = bench.session.caller.clone();
    server.refuse(answers);
    let leaving = worker.leave(&mut bench.session, &caller);
    tokio::time::timeout(limit, leaving).await.expect("within what the pod has");
    joiner
}

#[tokio::test(start_paused = true)]
async fn a_daemon_that_nobody_relieves_stops_its_payload_and_releases_the_lead() {
    let server = Server::after_a_lead("Quorum");
    let joiner = leaving(&server, None, Duration::from_secs(15)).await;
    assert_eq!(server.deletions(), 1);
    assert!(joiner.released().contains(&Term(7)), "{:?}", joiner.released());
}

#[tokio::test(start_paused = true)]
async fn a_daemon_that_ends_waits_for_an_api_server_that_does_not_answer() {
    // When it is mute: before it has said whether something runs here, and before the Lease was taken.
    for at_once in [true, false] {
        let server = Server::after_a_lead("Quorum");
        let outage = async {
            tokio::time::sleep(Duration::from_millis(700)).await;
            server.refuse(Some(Refuses::All));
            tokio::time::sleep(Duration::from_secs(4)).await;
            assert!(server.runs(), "nobody could stop it");
            server.refuse(None);
        };
        let mute = at_once.then_some(Refuses::All);
        let (joiner, ()) = tokio::join!(leaving(&server, mute, Duration::from_secs(30)), outage);
        assert_eq!(server.deletions(), 1, "mute at once: {at_once}");
        assert!(joiner.released().contains(&Term(7)), "{:?}", joiner.released());
    }
}
