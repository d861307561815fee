//! The listing has only the paths of items that macros generate. The compiler checks their released types here.

#![allow(clippy::disallowed_types, reason = "checks the released types")]

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::str::FromStr;

use flagship_k8s_api::{MultiCluster, MultiClusterSpec, MultiClusterStatus};
use flagship_telemetry::{METRICS, Metric};
use flagship_types::{Callsign, ConfigVersion, Epoch, Incarnation, MemberName, NameError, Rank, Term};
use kube::api::ObjectMeta;

const fn number<Inner, T: Debug + Display + Copy + Ord + Hash + Default>(_: fn(Inner) -> T) {}
const fn name<T: Debug + Display + FromStr<Err = NameError>>() {}
const fn resource<T: Debug + Clone + kube::Resource<DynamicType = ()> + kube::CustomResourceExt>() {}

const _: () = {
    number::<i64, _>(Rank);
    number::<u64, _>(Term);
    number::<u64, _>(Epoch);
    number::<u32, _>(Incarnation);
    number::<u64, _>(ConfigVersion);
    name::<MemberName>();
    name::<Callsign>();
    resource::<MultiCluster>();
};
const _: &[&Metric] = METRICS;
const _: fn(&str, MultiClusterSpec) -> MultiCluster = MultiCluster::new;
const _: fn(ObjectMeta, MultiClusterSpec, Option<MultiClusterStatus>) -> MultiCluster =
    |metadata, spec, status| MultiCluster { metadata, spec, status };
