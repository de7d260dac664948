//! A few workers that requests share. They start on demand and end when they are idle.

use super::process::Worker;
use super::protocol::Reply;
use super::{Failure, POOL_WORKERS};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::{Duration, Instant};

/// How long a job waits for a free worker.
pub const WAIT_MAX: Duration = Duration::from_secs(30);
/// A worker that has been idle for this long is ended, which returns its memory.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Workers for one kind of job.
pub struct Pool {
    workers: Arc<Mutex<Workers>>,
    freed: Condvar,
    reaper: Once,
}

#[derive(Default)]
struct Workers {
    /// Each with the time of its last job, most recent last.
    idle: Vec<(Instant, Worker)>,
    leased: usize,
}

/// The right to run one worker.
pub struct Lease<'a> {
    pool: &'a Pool,
    worker: Option<Worker>,
}

impl Pool {
    /// No process or thread is started before the first job.
    pub fn new() -> Pool {
        Pool { workers: Arc::default(), freed: Condvar::new(), reaper: Once::new() }
    }

    /// Waits for a turn.
    pub fn lease(&self) -> Result<Lease<'_>, Failure> {
        self.reaper.call_once(|| self.start_reaper());
        let is_full = |workers: &mut Workers| workers.leased >= POOL_WORKERS;
        let waited = self.freed.wait_timeout_while(lock(&self.workers), WAIT_MAX, is_full);
        let (mut workers, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if is_full(&mut workers) {
            return Err(Failure::Busy);
        }
        workers.leased += 1;
        Ok(Lease { pool: self, worker: workers.idle.pop().map(|(_, worker)| worker) })
    }

    fn start_reaper(&self) {
        let workers = Arc::downgrade(&self.workers);
        let reap = move || {
            while let Some(workers) = workers.upgrade() {
                lock(&workers).retire(Instant::now());
                std::thread::sleep(IDLE_MAX / 4);
            }
        };
        if let Err(error) = std::thread::Builder::new().name("schema-reaper".into()).spawn(reap) {
            tracing::warn!("idle schema workers will stay: cannot start a thread: {error}");
        }
    }
}

impl Workers {
    fn retire(&mut self, now: Instant) {
        self.idle.retain(|(since, _)| now.duration_since(*since) < IDLE_MAX);
    }
}

impl Lease<'_> {
    /// Runs the job in this frame, for at most `time`.
    pub fn run(mut self, job: &[u8], time: Duration) -> Result<(Reply, Vec<u8>), Failure> {
        let mut time = time;
        if let Some(worker) = self.worker.take() {
            let began = Instant::now();
            match self.call(worker, job, time) {
                // A used worker may have died while idle, or have been short of memory because
                // of earlier jobs. Only a fresh one judges the input.
                Err(Failure::Memory | Failure::Unavailable(_)) => {
                    time = time.saturating_sub(began.elapsed());
                }
                result => return result,
            }
        }
        self.call(Worker::start()?, job, time)
    }

    fn call(
        &mut self,
        mut worker: Worker,
        job: &[u8],
        time: Duration,
    ) -> Result<(Reply, Vec<u8>), Failure> {
        let reply = worker.call(job, time)?;
        self.worker = Some(worker);
        Ok(reply)
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        let mut workers = lock(&self.pool.workers);
        workers.leased -= 1;
        workers.idle.extend(self.worker.take().map(|worker| (Instant::now(), worker)));
        self.pool.freed.notify_one();
    }
}

fn lock(workers: &Mutex<Workers>) -> MutexGuard<'_, Workers> {
    workers.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn only_workers_that_were_idle_for_long_are_retired() {
        let start = Instant::now();
        let worker = |since| (since, Worker::spawn(Command::new("cat")).unwrap());
        let mut workers =
            Workers { idle: vec![worker(start), worker(start + IDLE_MAX)], leased: 0 };
        workers.retire(start + IDLE_MAX);
        assert!(matches!(workers.idle[..], [(since, _)] if since > start));
    }
}
