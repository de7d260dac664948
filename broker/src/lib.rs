//! The parts of a Sordini broker: configuration, TLS, discovery and the host around the core.

pub mod certificates;
pub mod checkpoint_request;
pub mod config;
pub mod data_dir;
pub mod descriptors;
pub mod discovery;
pub mod host;
pub mod jwks;
pub mod recording;
pub mod report;
pub mod storage;
#[cfg(feature = "testing")]
pub mod testing;
pub mod topics;

use anyhow::{Context, Result};
use sordini_client::Address;
use std::fs::File;
use std::io::Read;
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

/// A random seed.
pub fn seed() -> Result<[u8; 32]> {
    let mut seed = [0; 32];
    let mut source = File::open("/dev/urandom").context("cannot open /dev/urandom")?;
    source.read_exact(&mut seed).context("cannot read /dev/urandom")?;
    Ok(seed)
}
