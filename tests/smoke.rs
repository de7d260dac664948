//! What plain `cargo test` runs: real processes with kills, a cluster, transactions, Kafka's
//! recorded responses, each major feature, and the simulator.
//!
//! These modules are a part of `main.rs`, which has all tests of the whole program. Together they
//! should run for about two minutes on two cores.

#![allow(dead_code)] // the helpers are shared with tests/main.rs, which uses more of them

mod acls;
mod answers;
mod cluster;
mod console;
mod faults;
mod group_kill;
mod kill;
mod layers;
mod manual;
mod security;
mod share_tools;
mod simulator;
mod tidy;
mod tiered;
mod tour;
mod transaction_kill;

// Helpers without tests.
mod broker;
mod certificates;
mod committed;
mod configured;
mod http;
mod members;
mod metrics;
mod nodes;
mod ports;
mod process;
mod recordings;
mod secured_cluster;
mod shell;
mod tester;
mod tiers;
mod wire;
