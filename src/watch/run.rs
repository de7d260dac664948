//! What the threads of a run share: its clock, its phases, and how they treat errors.

use super::judge::Written;
use super::meter::Meter;
use crate::output::story;
use anyhow::{Error, Result};
use sordini_client::{AuthenticationFailed, Cluster, ErrorCode, RETRY_BACKOFF, error_code};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The most writers and readers of a topic. More partitions share them.
pub const LANES_MAX: usize = 8;
/// Operations per second of each writer.
pub const ROUNDS: u32 = 10;
/// How long a broker may wait for its replicas.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// A broker that is silent for longer may hang, while another has taken over.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct Run {
    begun: Instant,
    /// `--timeout`
    pub timeout: Duration,
    /// `--stall`
    stall: Duration,
    is_over: AtomicBool,
    is_written: AtomicBool,
}

/// The outcomes of a partition's records, shared by its writer and its readers.
#[derive(Debug, Default)]
pub struct Ledger(Mutex<Written>);

impl Ledger {
    pub fn lock(&self) -> MutexGuard<'_, Written> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Run {
    pub fn new(timeout: Duration, stall: Duration) -> Run {
        Run {
            begun: Instant::now(),
            timeout,
            stall,
            is_over: false.into(),
            is_written: false.into(),
        }
    }

    pub fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Tells the writers to stop.
    pub fn stop(&self) {
        self.is_over.store(true, Ordering::Release);
    }

    pub fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
    }

    /// Tells the readers that every outcome is settled.
    pub fn finish_writing(&self) {
        self.is_written.store(true, Ordering::Release);
    }

    pub fn is_written(&self) -> bool {
        self.is_written.load(Ordering::Acquire)
    }

    pub fn meter(&self, name: String) -> Meter {
        Meter::new(name, self.stall)
    }

    /// Notes a success, and reports the window that it ends.
    pub fn succeed(&self, meter: &mut Meter, progress: u64) {
        if let Some(length) = meter.succeed(self.now(), progress) {
            eprintln!("{} were unavailable for {:.1} s", meter.name, length.as_secs_f64());
        }
    }

    /// Notes a writer's failure and reconnects. Only a lack of rights ends the run.
    pub fn fail(&self, meter: &mut Meter, cluster: &mut Cluster, error: Error) -> Result<()> {
        let denied = [
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ErrorCode::GROUP_AUTHORIZATION_FAILED,
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ];
        if error.is::<AuthenticationFailed>()
            || error_code(&error).is_some_and(|code| denied.contains(&code))
        {
            self.stop();
            return Err(error);
        }
        let cause = story(&error);
        if meter.fail(&cause) {
            eprintln!("sordini: {}: {cause}", meter.name);
        }
        sleep(RETRY_BACKOFF);
        let _ = cluster.reconnect(); // the next attempt reports a failure
        Ok(())
    }

    /// Waits for the end of a round that began at `begun`.
    pub fn pace(&self, begun: Duration) {
        sleep((begun + Duration::from_secs(1) / ROUNDS).saturating_sub(self.now()));
    }
}
