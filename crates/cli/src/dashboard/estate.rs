//! All clusters at one moment, put together by fleet. Only fresh data goes into a verdict; stale data is kept to say
//! what was last seen.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::internal::MultiClusterStatus;
use jiff::Timestamp;

use super::payload::{Inspection, MAX_AGE};
use super::poll::{Certificate, Object, Reading, Site, age};
use crate::hints::Hints;
use crate::status::view::{Answer, FleetView, MemberView, StatusView};

pub(super) struct Estate {
    pub(super) now: Timestamp,
    pub(super) sites: Vec<Site>,
    pub(super) hints: Hints,
    views: Vec<FleetView>,
}

/// One row of the grid.
pub(super) struct Fleet<'a> {
    /// The callsign. A refused copy in another namespace is a row of its own, and has that namespace appended.
    pub(super) id: String,
    pub(super) callsign: &'a str,
    /// `None` if all its clusters are stale.
    pub(super) view: Option<&'a FleetView>,
    pub(super) seats: Vec<Seat<'a>>,
}

/// A MultiCluster of a fleet, in its cluster.
#[derive(Clone, Copy)]
pub(super) struct Seat<'a> {
    pub(super) site: &'a Site,
    pub(super) reading: &'a Reading,
    pub(super) one: &'a Object,
    /// `None` if the cluster's data is stale.
    pub(super) member: Option<&'a MemberView>,
    pub(super) inspection: Option<&'a Inspection>,
}

impl Estate {
    pub(super) fn new(sites: Vec<Site>, hints: Hints, now: Timestamp) -> Self {
        let answers: Vec<Answer> = sites.iter().map(|site| answer(site, now)).collect();
        Self { views: StatusView::new(&answers, now).fleets, now, sites, hints }
    }

    pub(super) fn is_all_fresh(&self) -> bool {
        self.sites.iter().all(|site| site.fresh(self.now).is_some())
    }

    pub(super) fn fleets(&self) -> Vec<Fleet<'_>> {
        let mut by_callsign: BTreeMap<&str, Vec<Seat<'_>>> = BTreeMap::new();
        for site in &self.sites {
            let Some(reading) = site.reading.as_deref() else { continue };
            for one in &reading.objects {
                let inspection = inspection(site, one, self.now);
                let seat = Seat { site, reading, one, member: None, inspection };
                by_callsign.entry(&one.fleet).or_default().push(seat);
            }
        }
        let (mut fleets, mut named) = (Vec::new(), BTreeSet::new());
        for view in &self.views {
            let is_first = named.insert(view.callsign.as_str());
            let all = by_callsign.get(view.callsign.as_str()).into_iter().flatten();
            let seats = all.filter_map(|seat| match seat.site.fresh(self.now) {
                Some(_) => {
                    Some(Seat { member: Some(view.members.iter().find(|row| seat.is(row))?), ..*seat })
                }
                None => is_first.then_some(*seat),
            });
            let seats: Vec<_> = seats.collect();
            let id = match seats.first().filter(|_| !is_first) {
                Some(copy) => format!("{} (copy in {})", view.callsign, copy.namespace()),
                None => view.callsign.clone(),
            };
            fleets.push(Fleet { id, callsign: &view.callsign, view: Some(view), seats });
        }
        for (callsign, seats) in by_callsign.into_iter().filter(|(callsign, _)| !named.contains(callsign)) {
            fleets.push(Fleet { id: callsign.to_owned(), callsign, view: None, seats });
        }
        fleets
    }
}

fn inspection<'a>(site: &'a Site, one: &Object, now: Timestamp) -> Option<&'a Inspection> {
    site.payloads.get(&one.key).map(AsRef::as_ref).filter(|inspection| age(inspection.at, now) <= MAX_AGE)
}

/// What `status` would have got from this cluster.
fn answer(site: &Site, now: Timestamp) -> Answer {
    let context = site.context.clone();
    let Some(reading) = site.fresh(now) else {
        let objects = Err(site.error.clone().unwrap_or_default());
        return Answer { context, kubectl: String::new(), objects, workloads: BTreeMap::new() };
    };
    // Pods that were seen before a move would raise a false alarm after it.
    let workloads = reading.objects.iter().filter_map(|one| {
        let current = inspection(site, one, now).filter(|inspection| inspection.version == one.version)?;
        Some((one.key.clone(), current.summary.clone()?))
    });
    Answer {
        context,
        kubectl: reading.cluster.kubectl.clone(),
        objects: Ok(reading.objects.iter().map(|one| (one.object.clone(), one.renewal)).collect()),
        workloads: workloads.collect(),
    }
}

impl<'a> Fleet<'a> {
    /// The member of this name, if its cluster's data is fresh. Of two with one name, the one that leads.
    pub(super) fn find(&self, name: &str) -> Option<Seat<'a>> {
        let named = self.seats.iter().filter(|seat| seat.member.is_some() && seat.one.member == name);
        named
            .max_by_key(|seat| seat.status().map(|status| (status.leading, status.callsign.is_some())))
            .copied()
    }

    /// The only leader.
    pub(super) fn leader(&self) -> Option<Seat<'a>> {
        match self.view?.leaders.as_slice() {
            [leader] => self.find(&leader.member),
            _ => None,
        }
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &'a MemberView> + use<'a> {
        self.view.into_iter().flat_map(|view| &view.members)
    }
}

impl<'a> Seat<'a> {
    fn is(&self, row: &MemberView) -> bool {
        row.member == self.one.member
            && row.context.as_ref() == Some(&self.site.context)
            && row.namespace == self.one.object.metadata.namespace
    }

    pub(super) fn namespace(&self) -> &'a str {
        self.one.object.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// Its status, which may be stale.
    pub(super) fn status(&self) -> Option<&'a MultiClusterStatus> {
        self.one.object.status.as_ref()
    }

    /// Its status, if its cluster answers and its daemon runs.
    pub(super) fn live_status(&self) -> Option<&'a MultiClusterStatus> {
        self.member.filter(|member| !member.daemon_down).and(self.status())
    }

    pub(super) fn certificate(&self) -> Option<&'a Result<Certificate, String>> {
        self.site.certificates.get(&self.one.key)
    }
}
