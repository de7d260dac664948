//! Tests with third-party clients. `cargo test` skips this target unless it is named:
//!
//! ```sh
//! tests/clients/setup.sh
//! cargo test --test interop
//! ```

#![allow(dead_code)] // the helpers are shared with tests/main.rs, which uses more of them

mod azure;
mod backup;
mod clients;
mod console;
mod console_sso;
mod groups;
mod identity;
mod java;
mod monitoring;
mod orders;
mod provider;
mod queues;
mod record;
mod report;
mod security;
mod streams;
mod tiered;
mod wrappers;

#[path = "../broker.rs"]
mod broker;
#[path = "../certificates.rs"]
mod certificates;
#[path = "../committed.rs"]
mod committed;
#[path = "../http.rs"]
mod http;
#[path = "../members.rs"]
mod members;
#[path = "../metrics.rs"]
mod metrics;
#[path = "../nodes.rs"]
mod nodes;
#[path = "../ports.rs"]
mod ports;
#[path = "../process.rs"]
mod process;
#[path = "../recordings.rs"]
mod recordings;
#[path = "../secured_cluster.rs"]
mod secured_cluster;
#[path = "../shell.rs"]
mod shell;
#[path = "../tester.rs"]
mod tester;
#[path = "../tiers.rs"]
mod tiers;
#[path = "../wire.rs"]
mod wire;
