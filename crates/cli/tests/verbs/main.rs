//! The command line from its arguments to its exit code, and the files that go with it.

mod commands;
mod commits;
mod contexts;
mod dashboard;
mod database;
mod drain;
mod drill;
mod estate;
mod guard;
mod install;
mod many_fleets;
mod operator;
mod payload;
mod protect_database;
mod reference;
mod repair;
mod repository;
mod selection;
mod support;
mod verdicts;
mod witness;
