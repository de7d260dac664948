//! The clock, threads and network of the client, which a simulator can replace for one thread.
//!
//! Without a [`Host`], these are the standard library's. Under one, connections have no socket and
//! no TLS. Group members, share consumers and OAuth always use the real clock.

use crate::Address;
use bytes::Bytes;
use std::cell::OnceCell;
use std::io;
use std::ops::{Add, Sub};
use std::time::Duration;

/// A simulated machine. It names its connections by numbers.
pub trait Host {
    /// A monotonic clock.
    fn elapsed(&self) -> Duration;
    /// The wall clock, ms since 1970.
    fn now_ms(&self) -> i64;
    /// Waits.
    fn sleep(&self, time: Duration);
    /// Opens a connection.
    fn connect(&self, address: &Address) -> io::Result<u64>;
    /// Sends a whole request frame.
    fn send(&self, connection: u64, frame: Bytes);
    /// The next bytes, which are empty once the connection is closed. None after `wait`.
    fn receive(&self, connection: u64, wait: Duration) -> Option<Bytes>;
    /// Closes a connection.
    fn close(&self, connection: u64);
}

thread_local! {
    /// With the instant that stands for the zero of its clock.
    static HOST: OnceCell<(Box<dyn Host>, std::time::Instant)> = const { OnceCell::new() };
}

/// Puts the calling thread on a host for good. Panics if it has one.
pub fn install(host: Box<dyn Host>) {
    let is_first = HOST.with(|cell| cell.set((host, std::time::Instant::now())).is_ok());
    assert!(is_first, "a thread has one host");
}

/// Whether the calling thread has a host. A thread that it starts would have none.
pub fn is_installed() -> bool {
    with(|_| ()).is_some()
}

pub(crate) fn with<T>(act: impl FnOnce(&dyn Host) -> T) -> Option<T> {
    HOST.try_with(|cell| cell.get().map(|(host, _)| act(&**host))).ok().flatten()
}

/// Waits.
pub fn sleep(time: Duration) {
    if with(|host| host.sleep(time)).is_none() {
        std::thread::sleep(time);
    }
}

/// Maps each item on a thread of its own, or one after the other on a host.
pub fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    if is_installed() {
        return items.iter().map(work).collect();
    }
    let work = &work;
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(items.iter().map(|item| scope.spawn(move || work(item))));
        let results = threads.into_iter().map(|thread| thread.join());
        results.map(|one| one.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}

/// A reading of the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(std::time::Instant);

impl Instant {
    /// The current time.
    pub fn now() -> Instant {
        let hosted = HOST.try_with(|cell| cell.get().map(|(host, zero)| *zero + host.elapsed()));
        Instant(hosted.ok().flatten().unwrap_or_else(std::time::Instant::now))
    }

    /// The time since then.
    pub fn elapsed(&self) -> Duration {
        Instant::now() - *self
    }

    /// The time since an earlier instant, or zero.
    pub fn saturating_duration_since(&self, earlier: Instant) -> Duration {
        *self - earlier
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, time: Duration) -> Instant {
        Instant(self.0 + time)
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Instant) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}
