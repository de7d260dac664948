//! The Sordini broker as a library: run a Kafka-compatible broker, or a cluster, in your process.
//!
//! ```
//! use sordini_broker::Builder;
//!
//! # fn main() -> sordini_broker::client::Result<()> {
//! let broker = Builder::ephemeral().topic("orders").start()?;
//! println!("bootstrap.servers={}", broker.bootstrap_servers());
//! # Ok(())
//! # }
//! ```
//!
//! A [`Builder`] takes Kafka's broker properties and starts a [`Broker`] or a [`LocalCluster`].
//! With the feature `testing`, it also starts an in-memory broker that fails on demand. The broker
//! logs through `tracing`.

#![warn(missing_docs)]

pub mod audit;
mod builder;
mod certificates;
mod checkpoint_request;
mod cluster_log;
pub mod config;
mod cores;
pub mod data_dir;
mod descriptors;
mod discovery;
mod handle;
mod host;
mod in_process;
mod inter_broker;
mod jwks;
mod local_cluster;
mod memory;
mod monitor;
mod network_threads;
mod os;
mod own_address;
pub mod process;
pub mod readiness;
mod recording;
mod reload;
pub mod report;
mod secrets;
mod server;
mod sources;
mod stages;
mod startup_signals;
mod storage;
mod store;
#[cfg(feature = "testing")]
pub mod testing;
mod topics;
pub mod users;

pub use builder::Builder;
pub use certificates::Certificates;
pub use handle::Broker;
pub use local_cluster::LocalCluster;
pub use monitor::Monitor;
pub use server::{Bound, Server};
pub use sordini_client as client;
#[doc(hidden)]
pub use sordini_client::oauth::TlsConnector;
pub use sordini_net::listen;
pub use startup_signals::StoppedDuringStartup;
pub use topics::parse_topic;

use anyhow::{Context, Result};
use sordini_client::Address;
use std::net::{SocketAddr, ToSocketAddrs};

/// Resolves an address to listen on.
pub fn resolve(listen: &Address) -> Result<SocketAddr> {
    let found = (listen.host.as_str(), listen.port).to_socket_addrs();
    found.ok().and_then(|mut all| all.next()).with_context(|| {
        format!(
            "cannot resolve the host of --listen {listen}; use an IP address such as 127.0.0.1, or \
             0.0.0.0 for all interfaces"
        )
    })
}
