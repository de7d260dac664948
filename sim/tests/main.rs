//! The simulator's integration tests, in one binary.
//!
//! Tests that activate a mutant are targets of their own, since a process has one active mutant.

mod common;
mod contract;
mod extreme;
mod full;
mod goals;
mod growth;
mod image;
mod regressions;
mod requests;
mod scenarios;
mod storage;
mod stories;
mod swarm;
mod tools;
mod watchdog;
mod world;
