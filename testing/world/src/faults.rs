//! Carries faults out on a world, and ends them.

use std::time::Duration;

use flagship_k8s_api::{MULTICLUSTER_LABEL, SWITCHOVER_ANNOTATION, owner_label};
use serde_json::{Value, json};

use crate::api::{DEFINITIONS, Key, Objector, Outage, Trouble, delete};
use crate::manifests;
use crate::net::ClusterId;
use crate::plan::{Edit, Fault, Timed, Ways, Which, Whose};
use crate::site::{NAMESPACE, Site};
use crate::world::{LIVELY, World};

/// Who takes the replica lease from a daemon: nobody that this world runs.
const STRANGER: &str = "pod-of-somebody-else";

/// A fault under way, with what ends it.
pub(crate) struct Striking {
    pub(crate) site: ClusterId,
    pub(crate) until: Duration,
    pub(crate) fault: Fault,
    undo: Undo,
}

enum Undo {
    Nothing,
    /// The replicas at these places start, as the container or as a new pod.
    Start {
        places: Vec<usize>,
        new_pods: bool,
    },
    /// They go on.
    Continue(Vec<usize>),
    Heal(Ways),
    /// It and that one reach each other again.
    Meet(ClusterId),
    /// These processes reach their API server again.
    Reach(Vec<u64>),
    Recover(Vec<Trouble>),
    GiveLeaseBack,
    Define(Value),
    RestoreNode(usize),
    Uncordon(usize),
    Revert(Edit),
    Admit(Objector),
    SetClock,
    Upgrade,
    EndLoss,
    EndDelay,
}

impl World {
    /// A fault begins.
    pub(crate) fn begin(&mut self, timed: &Timed) {
        let site = match timed.whose {
            Whose::Cluster(site) => site.min(self.sites.len() - 1),
            Whose::Leader => self.leader(),
        };
        self.lively_until = self.now + LIVELY;
        let undo = self.strike(site, &timed.fault);
        self.tell(format!("{:?} at {}", timed.fault, self.sites[site].name));
        let (until, fault) = (timed.ends(), timed.fault.clone());
        self.striking.push(Striking { site, until, fault, undo });
    }

    /// The faults whose time is over end.
    pub(crate) fn end_faults(&mut self) {
        let now = self.now;
        let (over, on): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.striking).into_iter().partition(|one| one.until <= now);
        self.striking = on;
        for Striking { site, fault, undo, .. } in over {
            self.lively_until = now + LIVELY;
            self.tell(format!("over: {fault:?} at {}", self.sites[site].name));
            self.undo(site, undo);
        }
    }

    fn strike(&mut self, id: ClusterId, fault: &Fault) -> Undo {
        let now = self.now;
        let site = &mut self.sites[id];
        let trouble = |trouble: Trouble| {
            site.cluster.begin(trouble.clone());
            Undo::Recover(vec![trouble])
        };
        let ms = Duration::from_millis;
        match fault {
            Fault::Killed(which) => {
                let places = site.places(*which);
                places.iter().for_each(|place| site.kill(*place, now));
                Undo::Start { places, new_pods: false }
            }
            Fault::Ended(which) => {
                let places = site.places(*which);
                places.iter().for_each(|place| site.end(*place, now));
                Undo::Start { places, new_pods: true }
            }
            Fault::Stopped(which) => {
                let places = site.places(*which);
                places.iter().for_each(|place| site.stop(*place, true));
                Undo::Continue(places)
            }
            Fault::Cut(ways) => {
                self.cut(id, *ways, true);
                Undo::Heal(*ways)
            }
            Fault::Apart(other) => {
                self.part(id, *other, true);
                Undo::Meet(*other)
            }
            Fault::CutOff(which) => {
                let processes: Vec<_> =
                    site.places(*which).iter().map(|place| site.replicas[*place].id).collect();
                processes.iter().for_each(|process| site.cluster.cut_off(*process, true));
                Undo::Reach(processes)
            }
            Fault::Down => trouble(Trouble::Down),
            Fault::Mute => trouble(Trouble::Mute),
            Fault::Full => trouble(Trouble::Full),
            Fault::AnswersLost => trouble(Trouble::AnswersLost),
            Fault::Slow { up_to_ms } => trouble(Trouble::Slow(ms(*up_to_ms))),
            Fault::LateWrites { up_to_ms } => trouble(Trouble::SlowWrites(ms(*up_to_ms))),
            Fault::Throttled { percent } => trouble(Trouble::Throttled(*percent)),
            Fault::Stalled(Which::All) => trouble(Trouble::Stalled(None)),
            Fault::Stalled(which) => stall_paths(site, *which),
            Fault::Restarted => {
                site.cluster.cut_watches();
                trouble(Trouble::Down)
            }
            Fault::Rollout => {
                site.roll_out(now);
                Undo::Nothing
            }
            Fault::OlderRelease => {
                site.starts_older = true;
                Undo::Upgrade
            }
            Fault::Drained(which) => drain(site, site.node_of(*which), now),
            Fault::NodeDead(which) => power_off(site, site.node_of(*which), now),
            Fault::Edited(edit) => self.edit_payload(*edit, true),
            Fault::WatchesCut => {
                site.cluster.cut_watches();
                Undo::Nothing
            }
            Fault::OldStatus { from_ms_ago } => {
                self.put_old_status_back(id, now.saturating_sub(ms(*from_ms_ago)));
                Undo::Nothing
            }
            Fault::Restored => {
                self.restore_payload(id);
                Undo::Nothing
            }
            Fault::LeaseTaken => {
                self.hand_lease_to(id, STRANGER);
                Undo::GiveLeaseBack
            }
            Fault::OldDefinition { without } => Undo::Define(self.forget_fields(id, without)),
            Fault::NodeLost => lose_busy_node(site, Outage::Power, now),
            Fault::NodeIsolated => lose_busy_node(site, Outage::Network, now),
            Fault::KubeletDown => lose_busy_node(site, Outage::Kubelet, now),
            Fault::ForceDeleted => {
                site.cluster.with(|server, nodes| delete(server, nodes.guarded().next()?, Some(0), false));
                Undo::Nothing
            }
            Fault::PermitsLost { percent } => {
                site.cluster.with(|_, nodes| nodes.network.lock().loss_percent = *percent);
                Undo::EndLoss
            }
            Fault::PermitsLate { ms: delay } => {
                site.cluster.with(|_, nodes| nodes.network.lock().answer_delay = ms(*delay));
                Undo::EndDelay
            }
            Fault::Refused(objector) => {
                site.cluster.with(|server, _| server.objectors.push(objector.clone()));
                Undo::Admit(objector.clone())
            }
            Fault::Switchover => {
                let order =
                    json!({"id": format!("order-{}", now.as_millis()), "reason": "a test of the world"});
                let member = site.member();
                site.cluster.with(|server, _| {
                    server.change(&member, "kubectl", "", |object| {
                        object["metadata"]["annotations"][SWITCHOVER_ANNOTATION] = json!(order.to_string());
                    });
                });
                Undo::Nothing
            }
            Fault::WallClock { ahead_ms } => {
                site.wall_ahead = ahead_ms * 1_000_000;
                Undo::SetClock
            }
        }
    }

    fn undo(&mut self, id: ClusterId, undo: Undo) {
        let now = self.now;
        let (site, numbers) = (&mut self.sites[id], &mut self.numbers);
        match undo {
            Undo::Nothing => {}
            Undo::Start { places, new_pods } => {
                for place in places {
                    // One that did not end in time is killed.
                    site.kill(place, now);
                    site.start(place, new_pods, numbers, now);
                }
            }
            Undo::Continue(places) => places.into_iter().for_each(|place| site.stop(place, false)),
            Undo::Heal(ways) => self.cut(id, ways, false),
            Undo::Meet(other) => self.part(id, other, false),
            Undo::Reach(processes) => {
                processes.into_iter().for_each(|process| site.cluster.cut_off(process, false));
            }
            Undo::Recover(troubles) => troubles.iter().for_each(|trouble| site.cluster.end(trouble)),
            Undo::Uncordon(node) => site.cluster.with(|_, nodes| _ = nodes.drained.remove(&node)),
            Undo::Revert(edit) => _ = self.edit_payload(edit, false),
            Undo::GiveLeaseBack => self.hand_lease_to(id, ""),
            Undo::Define(definition) => {
                site.cluster.with(|server, _| server.replace(&definition_key(), &definition));
            }
            Undo::RestoreNode(node) => site.cluster.with(|_, nodes| nodes.restore(node)),
            Undo::Admit(objector) => site.cluster.with(|server, _| {
                if let Some(at) = server.objectors.iter().position(|known| *known == objector) {
                    server.objectors.remove(at);
                }
            }),
            Undo::SetClock => site.wall_ahead = 0,
            Undo::Upgrade => site.starts_older = false,
            Undo::EndLoss => site.cluster.with(|_, nodes| nodes.network.lock().loss_percent = 0),
            Undo::EndDelay => {
                site.cluster.with(|_, nodes| nodes.network.lock().answer_delay = Duration::ZERO);
            }
        }
    }

    /// Makes an edit in every cluster, or reverts it.
    fn edit_payload(&mut self, edit: Edit, applies: bool) -> Undo {
        self.edits.retain(|known| *known != edit);
        self.edits.extend(applies.then_some(edit));
        let payload = manifests::payload(&self.payload, &self.edits);
        for site in &self.sites {
            site.cluster.with(|server, _| {
                server.change(&site.member(), "kubectl", "", |object| {
                    object["spec"]["payload"] = json!(payload);
                });
            });
        }
        Undo::Revert(edit)
    }

    /// Cuts a cluster off from all others, or heals that.
    fn cut(&mut self, id: ClusterId, ways: Ways, is_cut: bool) {
        for other in (0..self.sites.len()).filter(|other| *other != id) {
            if ways != Ways::In {
                self.network.cut(id, other, is_cut);
            }
            if ways != Ways::Out {
                self.network.cut(other, id, is_cut);
            }
        }
    }

    /// Cuts the ways between two clusters, or heals them.
    fn part(&mut self, one: ClusterId, other: ClusterId, is_cut: bool) {
        self.network.cut(one, other, is_cut);
        self.network.cut(other, one, is_cut);
    }

    /// Whose payload runs, or who is to lead.
    pub(crate) fn leader(&self) -> ClusterId {
        let runs = |site: &&Site| site.cluster.with(|_, nodes| nodes.running()) > 0;
        self.sites.iter().rev().find(runs).map_or(self.sites.len() - 1, |site| site.number)
    }

    fn put_old_status_back(&mut self, id: ClusterId, from: Duration) {
        let site = &self.sites[id];
        let member = site.member();
        site.cluster.with(|server, _| {
            let history = server.store.history().iter().rev();
            let old = history
                .filter(|change| change.key == member && change.at <= from)
                .find_map(|change| change.after.as_ref().map(|object| object["status"].clone()));
            server.change(&member, "kubectl", "status", |object| object["status"] = old.unwrap_or_default());
        });
    }

    /// Brings back what runs elsewhere now, marked as the payload of this cluster's member, as a backup has it from when
    /// that one led.
    fn restore_payload(&mut self, id: ClusterId) {
        let is_top = |object: &Value| {
            let metadata = &object["metadata"];
            metadata["labels"][MULTICLUSTER_LABEL].is_string() && metadata["ownerReferences"].is_null()
        };
        let objects: Vec<(Key, Value)> = self.sites[self.leader()].cluster.with(|server, _| {
            let all = server.store.all().filter(|(_, object)| is_top(object));
            all.map(|(key, object)| (key.clone(), Value::clone(object))).collect()
        });
        let site = &self.sites[id];
        let owner = owner_label(NAMESPACE, site.name);
        site.cluster.with(|server, _| {
            for (key, mut object) in objects {
                let (labels, annotations) =
                    (object["metadata"]["labels"].take(), object["metadata"]["annotations"].take());
                object["metadata"] = json!({
                    "name": key.name, "namespace": key.namespace, "labels": labels, "annotations": annotations,
                });
                object["metadata"]["labels"][MULTICLUSTER_LABEL] = json!(owner);
                if let Some(fields) = object.as_object_mut() {
                    fields.remove("status");
                }
                server.make(&key, "backup", &object);
            }
        });
    }

    fn hand_lease_to(&mut self, id: ClusterId, holder: &str) {
        let site = &self.sites[id];
        let lease = site.lease();
        site.cluster.with(|server, _| {
            server.change(&lease, "kubectl", "", |lease| {
                // Given back only by who has it.
                if !holder.is_empty() || lease["spec"]["holderIdentity"] == STRANGER {
                    lease["spec"]["holderIdentity"] = json!(holder);
                }
            });
        });
    }

    /// Takes fields of the status out of the definition. Returns it as it was.
    fn forget_fields(&mut self, id: ClusterId, without: &[String]) -> Value {
        let key = definition_key();
        self.sites[id].cluster.with(|server, _| {
            let before =
                server.store.get(&key).map(|definition| Value::clone(definition)).unwrap_or_default();
            let mut older = before.clone();
            for version in older["spec"]["versions"].as_array_mut().into_iter().flatten() {
                for field in without {
                    let mut at = &mut version["schema"]["openAPIV3Schema"]["properties"]["status"];
                    let (above, last) = field.rsplit_once('.').unwrap_or(("", field));
                    for step in above.split('.').filter(|step| !step.is_empty()) {
                        at = &mut at["properties"][step];
                    }
                    at["properties"].as_object_mut().map(|fields| fields.remove(last));
                }
            }
            server.replace(&key, &older);
            before
        })
    }
}

fn stall_paths(site: &Site, which: Which) -> Undo {
    let stall = |place: usize| Trouble::Stalled(Some(site.replicas[place].id));
    let stalls: Vec<_> = site.places(which).into_iter().map(stall).collect();
    stalls.iter().for_each(|stall| site.cluster.begin(stall.clone()));
    Undo::Recover(stalls)
}

fn drain(site: &mut Site, node: usize, now: Duration) -> Undo {
    site.cluster.with(|_, nodes| nodes.drained.insert(node));
    site.evict_from(node, now);
    Undo::Uncordon(node)
}

fn lose_busy_node(site: &Site, outage: Outage, now: Duration) -> Undo {
    site.cluster.with(|_, nodes| {
        let node = nodes.busy().first().copied().unwrap_or(0);
        nodes.lose(node, outage, now);
        Undo::RestoreNode(node)
    })
}

fn power_off(site: &mut Site, node: usize, now: Duration) -> Undo {
    site.cluster.with(|_, nodes| nodes.lose(node, Outage::Power, now));
    site.power_off(node, now);
    Undo::RestoreNode(node)
}

fn definition_key() -> Key {
    Key::new(DEFINITIONS, "", "multiclusters.kube-vip.io")
}
