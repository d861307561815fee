use futures::FutureExt as _;
use serde_json::{Value, json};

use super::*;

/// The member newyork of the fleet federation, created so many minutes into 2020.
pub(crate) fn member(namespace: &str, minute: u8, status: &Value) -> MultiCluster {
    let metadata = json!({"name": "newyork", "namespace": namespace, "uid": namespace,
        "creationTimestamp": format!("2020-01-01T00:{minute:02}:00Z")});
    let object = json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": metadata,
        "spec": {"callsign": "federation"}, "status": status});
    serde_json::from_value(object).unwrap()
}

fn condition(which: &str, reason: &str) -> Value {
    json!({"type": which, "status": "True", "reason": reason, "message": "", "lastTransitionTime": "2020-01-01T00:00:00Z"})
}

/// The status of a member whose node runs, written for the object with this uid.
pub(crate) fn serving(uid: &str) -> Value {
    json!({"objectUid": uid, "callsign": "federation", "conditions": [condition("Joined", "Linked")]})
}

fn stalled(mut status: Value, reason: &str) -> Value {
    status["conditions"] = json!([condition("Joined", "NotStarted"), condition("Stalled", reason)]);
    status
}

fn list<'a>(callsigns: &Callsigns, objects: impl IntoIterator<Item = &'a MultiCluster>) {
    callsigns.observe(&Event::Init);
    objects.into_iter().for_each(|object| callsigns.observe(&Event::InitApply(object.clone())));
    callsigns.observe(&Event::InitDone);
}

fn refusal(callsigns: &Callsigns, object: &MultiCluster) -> Option<Refusal> {
    callsigns.refusal(object, "federation").now_or_never().expect("the list is complete")
}

/// Which of the two may join, in either order of the list.
fn allowed(first: &MultiCluster, second: &MultiCluster) -> [bool; 2] {
    let [one, other] = [[first, second], [second, first]].map(|order| {
        let callsigns = Callsigns::default();
        list(&callsigns, order);
        [first, second].map(|object| refusal(&callsigns, object).is_none())
    });
    assert_eq!(one, other);
    one
}

#[test]
fn the_object_that_serves_keeps_the_callsign_even_from_an_older_one() {
    let mut name_in_use = serving("blog");
    name_in_use["conditions"] = json!([condition("Joined", "Linked"), condition("Stalled", "NameInUse")]);
    let without_uid = |mut status: Value| {
        status["objectUid"] = Value::Null;
        status
    };
    for (what, shop, blog) in [
        ("a copy", serving("shop"), json!({})),
        ("a copy with the status", serving("shop"), serving("shop")),
        ("a copy with a status of b94a776", serving("shop"), without_uid(serving("shop"))),
        ("it joined under an earlier release", serving("shop"), stalled(serving("blog"), "CallsignTaken")),
        ("it joined in another replica", serving("shop"), name_in_use),
        ("an upgrade from b94a776", without_uid(serving("shop")), stalled(serving("blog"), "CallsignTaken")),
        ("the holder cannot join for now", stalled(serving("shop"), "NoCertificate"), json!({})),
        ("both cannot", stalled(serving("shop"), "Forbidden"), stalled(serving("blog"), "CallsignTaken")),
        ("nothing is stored yet", json!({"conditions": [condition("Joined", "Alone")]}), json!({})),
        (
            "an abandoned one",
            stalled(serving("shop"), "NoCertificate"),
            stalled(serving("blog"), "InvalidSpec"),
        ),
    ] {
        assert_eq!(allowed(&member("shop", 2, &shop), &member("blog", 1, &blog)), [true, false], "{what}");
    }
}

#[test]
fn of_two_new_namesakes_the_older_one_gets_it() {
    let (shop, mut blog) = (member("shop", 1, &json!({})), member("blog", 2, &json!({})));
    assert_eq!(allowed(&shop, &blog), [true, false]);
    let misplaced = member("default", 0, &stalled(json!({}), "Forbidden"));
    assert!(allowed(&shop, &misplaced)[0], "a namespace without permissions blocks nobody");
    blog.metadata.name = Some("sheffield".into());
    assert_eq!(allowed(&shop, &blog), [true, true], "the certificate decides");
    assert_eq!(allowed(&member("shop", 1, &serving("shop")), &blog), [true, false]);
}

#[test]
fn other_fleets_and_the_same_namespace_are_not_refused() {
    let shop = member("shop", 1, &serving("shop"));
    let mut renamed = member("shop", 2, &json!({}));
    renamed.metadata.name = Some("manhattan".into());
    assert_eq!(allowed(&shop, &renamed), [true, true]);
    let callsigns = Callsigns::default();
    list(&callsigns, [&shop]);
    assert_eq!(callsigns.refusal(&member("blog", 2, &json!({})), "blog").now_or_never(), Some(None));
}

#[test]
fn nobody_joins_before_the_first_list_is_complete() {
    let (shop, blog) = (member("shop", 1, &serving("shop")), member("blog", 2, &json!({})));
    let callsigns = Callsigns::default();
    callsigns.observe(&Event::Init);
    callsigns.observe(&Event::InitApply(blog.clone()));
    assert_eq!(callsigns.refusal(&blog, "federation").now_or_never(), None);
    list(&callsigns, [&blog, &shop]);
    // A later list holds nobody up, and frees nothing before it ends.
    callsigns.observe(&Event::Init);
    callsigns.observe(&Event::InitApply(blog.clone()));
    assert!(refusal(&callsigns, &blog).is_some() && refusal(&callsigns, &shop).is_none());
    callsigns.observe(&Event::InitDone);
    assert_eq!(refusal(&callsigns, &blog), None);
}

#[test]
fn an_annotated_copy_neither_inherits_the_callsign_nor_blocks_it() {
    let (shop, mut blog) = (member("shop", 2, &json!({})), member("blog", 1, &serving("blog")));
    blog.annotations_mut().insert(REFUSED_CALLSIGN_ANNOTATION.into(), "federation".into());
    assert_eq!(allowed(&shop, &blog), [true, false]);
    let callsigns = Callsigns::default();
    list(&callsigns, [&shop, &blog]);
    callsigns.observe(&Event::Delete(shop));
    assert_eq!(refusal(&callsigns, &blog), Some(Refusal::Annotated));
    assert_eq!(callsigns.refusal(&blog, "blog").now_or_never(), Some(None));
}

#[test]
fn a_scoped_fleet_belongs_to_one_object_of_its_namespace() {
    let scoped = |namespace: &str, name: &str, minute, status: &Value| {
        let mut object = member(namespace, minute, status);
        (object.metadata.name, object.spec.callsign) = (Some(name.into()), Some("./web".into()));
        object
    };
    let joined = |uid: &str| json!({"objectUid": uid, "callsign": "shop/web", "conditions": [condition("Joined", "Linked")]});
    let (web, twin) = (scoped("shop", "web", 2, &joined("shop")), scoped("shop", "twin", 1, &json!({})));
    let (new, blog) = (scoped("shop", "new", 3, &json!({})), scoped("blog", "web", 0, &joined("blog")));
    let allowed = |objects: [&MultiCluster; 3]| {
        let callsigns = Callsigns::default();
        list(&callsigns, objects);
        objects.map(|object| callsigns.refusal(object, &object.fleet()).now_or_never().unwrap().is_none())
    };
    assert_eq!(allowed([&web, &twin, &blog]), [true, false, true]);
    assert_eq!(allowed([&new, &twin, &blog]), [false, true, true]);
}
