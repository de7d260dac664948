//! What madsim lacks of a host: a name server that takes time, addresses that drop packets, and a
//! limit on descriptors. A simulation runs on one thread, which has one such environment.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::Duration;

thread_local!(static CURRENT: RefCell<Environment> = RefCell::default());

/// The host of the simulated broker.
#[derive(Default)]
pub struct Environment {
    /// The name server's records.
    pub names: BTreeMap<String, Vec<IpAddr>>,
    /// How long a lookup takes.
    pub lookup_time: Duration,
    /// Lookups in progress.
    pub lookups: usize,
    /// The most that were in progress at once.
    pub lookups_max: usize,
    /// Addresses that never respond to an attempt to connect.
    pub silent: BTreeSet<IpAddr>,
    /// The limit on open connections.
    pub descriptors_max: Option<usize>,
    /// Open connections and attempts to connect.
    pub descriptors: usize,
    /// How often the limit refused a descriptor.
    pub shortages: usize,
}

impl Environment {
    /// Reads or changes the environment of this simulation.
    pub fn with<T>(access: impl FnOnce(&mut Environment) -> T) -> T {
        CURRENT.with_borrow_mut(access)
    }
}

/// Counts against [`Environment::descriptors_max`] until it is dropped.
pub(super) struct Descriptor(());

impl Descriptor {
    pub fn open() -> io::Result<Descriptor> {
        Environment::with(|host| {
            if host.descriptors_max.is_some_and(|max| host.descriptors >= max) {
                host.shortages += 1;
                return Err(rustix::io::Errno::MFILE.into());
            }
            host.descriptors += 1;
            Ok(Descriptor(()))
        })
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        // The thread may be ending.
        let _ = CURRENT.try_with(|host| host.borrow_mut().descriptors -= 1);
    }
}
