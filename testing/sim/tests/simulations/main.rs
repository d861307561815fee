//! All that is simulated, in one program: it is linked once, and its tests share the processors.

mod database;
mod explore;
mod fleet;
mod heal;
mod membership;
mod replicas;
mod review;
mod scenarios;
mod wan;
