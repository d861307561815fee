//! Whole fleets: real control planes, daemons and networks, an auditor over every API server. One program, so that its
//! tests are linked once and take turns among themselves.

mod commands;
mod cuts;
mod data;
mod failover;
mod fence;
mod health;
mod lifecycle;
mod operator;
mod quorum;
mod self_stop;
