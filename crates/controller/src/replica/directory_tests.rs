use serde_json::json;

use super::*;

const STANDBY: &str = "second.flagship.shop.east";

/// The Leases of a namespace, and the directory of the process `me`, whose Lease is `replica.5`.
struct Namespace {
    directory: Directory,
    revision: u64,
    now: BootInstant,
}

impl Namespace {
    fn new() -> Self {
        let mut namespace =
            Self { directory: Directory::new("me".into()), revision: 0, now: BootInstant::ZERO };
        namespace.directory.take(Event::InitDone, namespace.now);
        namespace.pass(1, true);
        namespace
    }

    fn lease(&mut self, name: &str, holder: &str, claims: Option<Claims>) -> Lease {
        self.revision += 1;
        let metadata = json!({"name": name, "resourceVersion": self.revision.to_string()});
        let mut lease =
            serde_json::from_value(json!({"metadata": metadata, "spec": {"holderIdentity": holder}}))
                .unwrap();
        if let Some(claims) = claims {
            claims.write_to(&mut lease);
        }
        lease
    }

    fn write(&mut self, name: &str, holder: &str, claims: Option<Claims>) {
        let lease = self.lease(name, holder, claims);
        self.directory.take(Event::Apply(lease), self.now);
    }

    /// Renews once a second.
    fn pass(&mut self, seconds: u64, watch_works: bool) {
        for _ in 0..seconds {
            self.now = self.now + Duration::from_secs(1);
            let lease = self.lease("replica.5", "me", Some(Claims::default()));
            self.directory.renewed(&lease, self.now);
            if watch_works {
                self.directory.take(Event::Apply(lease), self.now);
            }
        }
    }

    fn may_delegate(&self) -> bool {
        self.directory.stands_for(STANDBY).is_some()
    }
}

fn waiting() -> Claims {
    Claims { waits: [(short_hash(STANDBY), None)].into(), ..Claims::default() }
}

#[test]
fn a_silent_watch_ends_the_delegation_long_before_an_older_replica_could_take_over() {
    let mut namespace = Namespace::new();
    namespace.pass(19, false);
    assert!(namespace.may_delegate() && namespace.directory.lag() >= MAX_LAG);
    namespace.pass(1, false);
    assert!(!namespace.may_delegate());
    namespace.pass(1, true);
    assert!(namespace.may_delegate() && namespace.directory.lag().is_zero());
}

#[test]
fn after_a_long_outage_a_renewal_counts_only_once_the_watch_has_caught_up() {
    let mut namespace = Namespace::new();
    namespace.write("flagship.shop.east", "me", None);
    let version = Some(namespace.revision);
    namespace.now = namespace.now + Duration::from_secs(70);
    let taken = namespace.lease("flagship.shop.east", "older", None);
    namespace.pass(1, false);
    assert!(!namespace.may_delegate() && !namespace.directory.is_outdated("flagship.shop.east", version));
    namespace.directory.take(Event::Apply(taken), namespace.now);
    assert!(namespace.directory.is_outdated("flagship.shop.east", version));
}

#[test]
fn only_a_replica_without_a_process_lease_ends_the_delegation() {
    let mut namespace = Namespace::new();
    namespace.write("replica.7", "newer", Some(waiting()));
    namespace.write(STANDBY, "newer", None);
    assert!(namespace.may_delegate());
    namespace.write(STANDBY, "older", None);
    namespace.pass(14, true);
    assert!(!namespace.may_delegate());
    namespace.pass(1, true);
    assert!(namespace.may_delegate(), "it has died");
}

#[test]
fn a_waiting_replica_ages_with_time_but_not_with_an_outage() {
    let mut namespace = Namespace::new();
    namespace.write("replica.7", "other", Some(waiting()));
    assert!(namespace.directory.waiters("second.flagship.blog.east").is_empty());
    namespace.now = namespace.now + Duration::from_secs(40);
    namespace.pass(6, true);
    assert_eq!(namespace.directory.waiters(STANDBY).len(), 1);
    namespace.pass(1, true);
    assert!(namespace.directory.waiters(STANDBY).is_empty() && namespace.directory.abandoned().is_none());
    namespace.pass(60, true);
    assert_eq!(namespace.directory.abandoned().unwrap().0, "replica.7");
}

#[test]
fn free_members_are_not_left_to_a_replica_that_ends_or_is_dead() {
    let mut namespace = Namespace::new();
    let prefers = |namespace: &Namespace| {
        [false, true].map(|held| namespace.directory.prefers_another(STANDBY, held, false))
    };
    namespace.write("replica.3", "first", Some(waiting()));
    assert_eq!(prefers(&namespace), [true, false]);
    namespace.write("replica.3", "first", Some(Claims { acts: true, is_ending: true, ..Claims::default() }));
    assert_eq!(prefers(&namespace), [false, false]);
    namespace.write("replica.7", "newest", Some(waiting()));
    assert_eq!(prefers(&namespace), [false, true]);
    namespace.pass(6, true);
    assert_eq!(prefers(&namespace), [false, false]);
}

#[test]
fn a_new_member_goes_to_the_replica_that_acts_and_of_two_to_the_older() {
    for (name, other_acts, acts, defers) in [
        ("replica.3", true, true, true),
        ("replica.7", true, true, false),
        ("replica.3", false, true, false),
        ("replica.7", true, false, true),
    ] {
        let mut namespace = Namespace::new();
        namespace.write(name, "other", Some(Claims { acts: other_acts, ..Claims::default() }));
        assert_eq!(
            namespace.directory.prefers_another(STANDBY, false, acts),
            defers,
            "{name} {other_acts} {acts}"
        );
    }
}
