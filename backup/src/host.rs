//! The machine on which a tool runs: its disk, clock, threads, network and terminal.

use crate::cluster::Connection;
use crate::disk::{Disk, Guard};
use anyhow::Result;
use sordini_core::seam::store::{StoreError, StoreErrorKind, StoreRequest, StoreResult};
use sordini_wire::error::ErrorCode;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

/// Everything that a tool needs from outside.
pub trait Host {
    /// The file system.
    fn disk(&self) -> &dyn Disk;

    /// Locks a data directory for writing, and creates it if it is missing or empty. Fails where a
    /// broker would: it is in use, incomplete, of a newer format, or not Sordini's.
    fn claim(&self, dir: &Path) -> Result<Box<dyn Claim + '_>>;

    /// Keeps brokers from an existing data directory, without writing to it.
    fn hold(&self, dir: &Path) -> Result<Option<Guard>>;

    /// The wall clock, ms since 1970.
    fn now_ms(&self) -> i64;

    /// A monotonic clock.
    fn elapsed(&self) -> Duration;

    /// Waits.
    fn sleep(&self, time: Duration);

    /// Random bytes for an ID.
    fn random(&self) -> Result<[u8; 16]>;

    /// Runs the jobs `0..jobs`, in any order and possibly in parallel. Returns the first error,
    /// which cancels the others.
    fn run(&self, jobs: usize, total: Total, job: &Job<'_>) -> Result<()>;

    /// From now on an interrupt should make [`Host::run`] fail instead of ending the process.
    fn defer_interrupts(&self);

    /// Connects to a broker. Network errors are [`Transient`](crate::cluster::Transient).
    fn connect(&self, host: &str, port: u16) -> Result<Box<dyn Connection + '_>>;

    /// Sends a request to the object store once, and waits for its result.
    fn store(&self, _request: StoreRequest) -> StoreResult {
        let detail = "this host has no object store".into();
        Err(StoreError { kind: StoreErrorKind::Refused, detail })
    }

    /// The error for a broker's error code. `operation` completes "cannot ...".
    fn refusal(&self, code: ErrorCode, operation: String) -> anyhow::Error;

    /// Shows a line at once.
    fn warn(&self, line: &str);

    /// Formats a wall clock time.
    fn show_time(&self, ms: i64) -> String;

    /// Formats a number of bytes.
    fn show_size(&self, bytes: u64) -> String;
}

/// Runs the job with a number. It gets the host as an argument, which therefore need not be `Sync`.
pub type Job<'a> = dyn Fn(&dyn Host, usize, &Course) -> Result<()> + Sync + 'a;

/// The lock on a data directory that is being written.
pub trait Claim {
    /// The free space of its file system, in bytes.
    fn free(&mut self) -> u64;

    /// Durably gives it the newest format number. This must precede a new checkpoint.
    fn raise_format(&mut self) -> Result<()>;
}

/// How much work some jobs are, for a progress bar.
#[derive(Clone, Copy, Debug)]
pub enum Total {
    /// So many bytes.
    Bytes(u64),
    /// So many of something.
    Pieces(u64, &'static str),
}

/// What jobs that run together share.
#[derive(Debug, Default)]
pub struct Course {
    /// Work done, in the unit of their [`Total`].
    pub done: AtomicU64,
    /// Set when the remaining work is not wanted.
    pub is_over: AtomicBool,
}
