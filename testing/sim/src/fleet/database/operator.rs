//! The operator of one copy, modelled on CloudNativePG: it admits patches, replaces pods and changes the role.

use flagship_database::Settings;

use super::DatabaseFault::{OperatorDown, SlowOperator};
use super::site::Pod;
use crate::clock::{Nanos, ms};
use crate::fleet::fault::Host;
use crate::fleet::world::World;

impl World {
    pub(super) fn has_operator(&self, host: Host) -> bool {
        self.hosts[host].api_up && !self.suffers(host, OperatorDown)
    }

    pub(super) fn operate(&mut self, host: Host) {
        let (now, admits, site) = (self.now, self.has_operator(host), &mut self.database.sites[host]);
        let before = (site.pod, site.running);
        let arrived: Vec<_> = site.patches.extract_if(.., |patch| patch.arrives <= now).collect();
        arrived.iter().filter(|_| admits).for_each(|patch| site.apply(patch));
        if self.is_down(host) {
            let crashes_again = self.suffers(host, super::DatabaseFault::CrashLoop);
            self.database.sites[host].ready_at =
                now + if crashes_again { ms(10_000) } else { self.draw(ms(6_000)) };
            return self.database.sites[host].close_connections();
        }
        self.create_data(host);
        self.replace_pod(host);
        self.finish_demotion(host);
        self.load_settings(host);
        let (name, site) = (self.hosts[host].spec.name, &self.database.sites[host]);
        let after = (site.pod, site.running);
        if after != before {
            self.log(format_args!("{name} database runs as {after:?}"));
        }
    }

    pub(super) fn delete_database_pod(&mut self, host: Host) {
        let ends = self.now + self.draw(ms(1_100));
        let pod = &mut self.database.sites[host].pod;
        *pod = match *pod {
            Pod::Up => Pod::Terminating(ends),
            Pod::Starting(_) => Pod::Gone,
            deleted => deleted,
        };
    }

    fn operator_done_at(&mut self, host: Host) -> Nanos {
        self.now + self.draw(ms(if self.suffers(host, SlowOperator) { 8_000 } else { 1_500 }))
    }

    fn create_data(&mut self, host: Host) {
        let site = &self.database.sites[host];
        if !site.log.is_empty() || !self.has_operator(host) {
            return;
        }
        let log = match site.founding {
            true => vec![self.new_record(host)],
            false if self.can_stream_from(1 - host) => self.database.sites[1 - host].log.clone(),
            false => return,
        };
        let site = &mut self.database.sites[host];
        (site.log, site.pod, site.running.primary) = (log, Pod::Gone, site.founding);
    }

    fn replace_pod(&mut self, host: Host) {
        let (now, has_operator, site) = (self.now, self.has_operator(host), &mut self.database.sites[host]);
        let restarts = site.restart_at.take_if(|at| *at <= now).is_some();
        self.database.sites[host].pod = match site.pod {
            Pod::Up if restarts => Pod::Starting(self.operator_done_at(host)),
            Pod::Terminating(at) if at <= now => Pod::Gone,
            Pod::Gone if has_operator => Pod::Starting(self.operator_done_at(host) + ms(1_000)),
            Pod::Starting(at) if at <= now && self.hosts[host].api_up => {
                // A new pod demotes itself before the database starts, without a checkpoint or a token.
                let primary = site.running.primary && site.object.primary;
                (site.running, site.loading) = (Settings { primary, token: false, ..site.object }, None);
                site.close_connections();
                Pod::Up
            }
            pod => pod,
        };
    }

    fn finish_demotion(&mut self, host: Host) {
        let (now, has_operator, site) = (self.now, self.has_operator(host), &mut self.database.sites[host]);
        if has_operator && site.has_pod() && site.demoting_until.take_if(|at| *at <= now).is_some() {
            (site.running.primary, site.demotion_token) = (false, site.log.last().copied());
            // The operator takes Flagship's halt for its own, and lifts it.
            site.object.halt = false;
        }
    }

    fn load_settings(&mut self, host: Host) {
        let (now, site) = (self.now, &mut self.database.sites[host]);
        if !site.has_pod() || site.demoting_until.is_some() {
            return;
        }
        let Some((read, role_at, wait_at)) = site.loading else {
            let read = Settings { token: false, ..site.object };
            if read != site.running && self.hosts[host].api_up {
                self.database.sites[host].loading =
                    Some((read, self.operator_done_at(host), self.operator_done_at(host)));
            }
            return;
        };
        site.loading.take_if(|_| now >= role_at.max(wait_at));
        if now >= wait_at {
            site.running.wait = read.wait;
        }
        if now < role_at {
            return;
        }
        site.running.halt = read.halt;
        if read.halt {
            site.close_connections();
        } else if read.primary != site.running.primary && read.primary == site.object.primary {
            self.change_role(host);
        }
    }

    fn change_role(&mut self, host: Host) {
        if !self.has_operator(host) || self.database.sites[host].awaits_log() {
            return;
        }
        let (done, checkpoint) = (self.operator_done_at(host), self.new_record(host) + 2);
        let site = &mut self.database.sites[host];
        site.log.push(checkpoint);
        site.close_connections();
        if site.running.primary {
            site.demoting_until = Some(done + ms(1_000));
        } else {
            (site.running.primary, site.promoted, site.restart_at) = (true, self.now, Some(done));
            site.timeline += 1;
        }
    }
}
