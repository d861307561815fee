use serde_json::{Value, from_value, json};

use super::*;

/// What newyork has read.
struct Site {
    follow: Follow,
    fleet: Fleet,
    service: Value,
    found: Vec<EndpointSlice>,
}

fn pods(service: &str, ports: &Value) -> EndpointSlice {
    let metadata = json!({"name": "theirs", "labels": {slices::SERVICE_LABEL: service}});
    let endpoints = json!([{"addresses": ["10.0.0.5"]}]);
    from_value(json!({"metadata": metadata, "addressType": "IPv4", "ports": ports, "endpoints": endpoints}))
        .unwrap()
}

impl Site {
    fn new() -> Self {
        let hosts = [("newyork".into(), None), ("sheffield".into(), Some("192.0.2.2".into()))].into();
        Self {
            follow: from_value(json!({"service": "web", "local": "web-local"})).unwrap(),
            fleet: Fleet { leader: None, hosts },
            service: json!({"ipFamilies": ["IPv4"], "ports": [{"name": "http", "port": 80, "targetPort": 30080}]}),
            found: vec![pods("web-local", &json!([{"name": "other", "port": 8080}]))],
        }
    }

    /// Writes what is planned under this leader. Returns where that leads, and the reason if something is wrong.
    async fn under(&mut self, leader: Option<&str>) -> String {
        self.fleet.leader = leader.map(Into::into);
        let member = MemberName::new("newyork").unwrap();
        // With a cluster identity the object's name says nothing of the member's.
        let identity =
            Identity { namespace: "default".into(), name: "sheffield".into(), uid: "1".into(), member };
        let service = from_value(json!({"spec": self.service})).unwrap();
        let Self { follow, fleet, found, .. } = self;
        let route = Route { follow, identity: &identity, fleet, service: Some(&service), found };
        let (wanted, outcome) = route.plan().await;
        let outcome = outcome.and(route.try_successors().await);
        let mut words = Vec::new();
        for slice in &wanted {
            for endpoint in slice.endpoints.iter().flatten() {
                let ports = slice.ports.iter().flatten();
                words.extend(ports.map(|port| format!("{}:{}", endpoint.addresses[0], port.port.unwrap())));
            }
        }
        words.extend(outcome.err().map(|astray| astray.reason.to_owned()));
        found.retain(|slice| !slices::is_own(slice, &identity));
        found.extend(wanted);
        words.join(" ")
    }
}

#[tokio::test]
async fn traffic_stays_with_the_last_leader_until_there_is_another() {
    let mut site = Site::new();
    assert_eq!(site.under(None).await, "NoLeader");
    assert_eq!(site.under(Some("newyork")).await, "10.0.0.5:8080");
    assert_eq!(site.under(None).await, "10.0.0.5:8080 NoLeader");
    site.found.remove(0);
    assert_eq!(site.under(None).await, "NoLeader", "the address of a pod that has gone may be anybody's");
    assert_eq!(site.under(Some("sheffield")).await, "192.0.2.2:30080");
    site.fleet.hosts.clear();
    assert_eq!(site.under(None).await, "192.0.2.2:30080 NoLeader");
}

#[tokio::test]
async fn a_leader_without_a_usable_address_still_takes_the_traffic_from_the_old_one() {
    for host in [None, Some("127.0.0.1"), Some("169.254.1.1"), Some("::ffff:127.0.0.1"), Some("2001:db8::1")]
    {
        let mut site = Site::new();
        site.under(Some("sheffield")).await;
        site.fleet.hosts.insert("denver".into(), host.map(Into::into));
        assert_eq!(site.under(Some("denver")).await, "NoAddress", "{host:?}");
    }
}

#[tokio::test]
async fn a_wrong_name_or_address_is_noticed_before_that_member_leads() {
    let mut site = Site::new();
    site.follow.addresses.insert("shefield".into(), "192.0.2.9".into());
    assert_eq!(site.under(Some("newyork")).await, "10.0.0.5:8080 NoStandbyAddress");
    site.follow.addresses.insert("sheffield".into(), "192.0.2.9:80".into());
    assert_eq!(site.under(Some("newyork")).await, "10.0.0.5:8080 NoStandbyAddress");
    site.follow.addresses.insert("sheffield".into(), "192.0.2.9".into());
    assert_eq!(site.under(Some("sheffield")).await, "192.0.2.9:30080");
}

#[tokio::test]
async fn of_several_ports_each_goes_to_that_of_its_name() {
    let mut site = Site::new();
    site.service["ports"] = json!([{"name": "http", "port": 80}, {"name": "sql", "port": 5432}]);
    site.found = vec![pods("web-local", &json!([{"name": "admin", "port": 1}, {"name": "sql", "port": 2}]))];
    assert_eq!(site.under(Some("newyork")).await, "10.0.0.5:2 NoEndpoints");
}

#[tokio::test]
async fn other_writers_of_endpoints_are_named() {
    let mut site = Site::new();
    site.found.push(pods("web", &json!([])));
    assert_eq!(site.under(Some("sheffield")).await, "192.0.2.2:30080 ForeignEndpoints");
    site.service["selector"] = json!({"app": "web"});
    assert_eq!(site.under(Some("sheffield")).await, "ServiceCannotFollow");
}

#[tokio::test]
async fn a_local_traffic_policy_is_refused_and_the_endpoints_still_follow() {
    let external = |more: Value| ("externalTrafficPolicy", more);
    for (policy, more) in [
        ("internalTrafficPolicy", json!({})),
        external(json!({"type": "NodePort"})),
        external(json!({"type": "LoadBalancer"})),
        external(json!({"externalIPs": ["192.0.2.80"]})),
    ] {
        let mut site = Site::new();
        site.service.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        site.service[policy] = json!("Cluster");
        assert_eq!(site.under(Some("sheffield")).await, "192.0.2.2:30080");
        site.service[policy] = json!("Local");
        assert_eq!(site.under(Some("newyork")).await, "10.0.0.5:8080 ServiceCannotFollow", "{more}");
        assert_eq!(site.under(Some("sheffield")).await, "192.0.2.2:30080 ServiceCannotFollow", "{more}");
    }
}

#[tokio::test]
async fn a_traffic_policy_that_kube_proxy_ignores_is_accepted() {
    for mut service in [
        json!({"clusterIP": "None", "internalTrafficPolicy": "Local"}),
        json!({"type": "ClusterIP", "externalTrafficPolicy": "Local"}),
        json!({"trafficDistribution": "PreferSameNode"}),
    ] {
        service["ports"] = json!([{"port": 80}]);
        let mut site = Site { service, ..Site::new() };
        assert_eq!(site.under(Some("sheffield")).await, "192.0.2.2:80");
    }
}
