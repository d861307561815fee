//! Objects, kinds and errors: what every other layer speaks of.

pub(crate) mod builtin;
pub(crate) mod catalog;
pub(crate) mod error;
pub(crate) mod guard;
pub(crate) mod json;
pub(crate) mod load_balancer;
pub(crate) mod object;
pub(crate) mod observer;
pub(crate) mod owner;
pub(crate) mod pod_template;
pub(crate) mod quantity;
pub(crate) mod retention;
pub(crate) mod stage;
