//! Threads that look at record batches, and compact logs, while the loop goes on.
//!
//! Most jobs take a millisecond or a few, and those that compress hard take up to some seconds. So
//! each kind has threads of its own, and the one never waits for the other. They begin with the
//! first job of their kind: many brokers never have any. With the process they end, whatever they
//! are doing; a machine that still waits for a job does not say that it is drained.

use crate::waker::LoopWaker;
use rustix::process::nice;
use sordini_core::seam::{self, Event, Job};
use std::io;
use std::sync::mpsc::{Receiver, SendError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

/// A job that is expected to take longer is a slow one, ns.
const QUICK_NS_MAX: u64 = 20_000_000;

/// Most threads for slow jobs; there are half as many as processors.
const SLOW_THREADS_MAX: usize = 4;

/// How far those stand back behind the loop.
const SLOW_NICENESS: i32 = 5;

/// See the module.
pub(crate) struct Workers {
    done: Arc<Done>,
    quick: Option<Sender<Job>>,
    slow: Option<Sender<Job>>,
}

/// Results on their way to the loop.
struct Done {
    events: Mutex<Vec<Event>>,
    waker: LoopWaker,
}

impl Workers {
    /// No thread yet.
    pub fn new(waker: LoopWaker) -> Workers {
        let done = Arc::new(Done { events: Mutex::default(), waker });
        Workers { done, quick: None, slow: None }
    }

    /// Moves the results that have come to the end of `into`.
    pub fn done(&self, into: &mut Vec<Event>) {
        into.append(&mut lock(&self.done.events));
    }
}

impl Done {
    fn run(&self, job: Job) {
        let event = job.run();
        lock(&self.events).push(event);
        self.waker.ring();
    }
}

impl seam::Workers for Workers {
    fn submit(&mut self, jobs: &mut Vec<Job>) {
        for job in jobs.drain(..) {
            let is_slow = job.expected_ns() > QUICK_NS_MAX;
            let threads = if is_slow { &mut self.slow } else { &mut self.quick };
            let sender = threads.get_or_insert_with(|| match is_slow {
                true => {
                    let processors = thread::available_parallelism().map_or(1, usize::from);
                    let count = (processors / 2).clamp(1, SLOW_THREADS_MAX);
                    hire("slow-work", count, SLOW_NICENESS, &self.done)
                }
                false => hire("quick-work", 1, 0, &self.done),
            });
            if let Err(SendError(job)) = sender.send(job) {
                // No thread could begin. Better everybody waits than this one for ever.
                *threads = None;
                self.done.run(job);
            }
        }
    }
}

/// Begins threads that do what is sent.
fn hire(name: &str, count: usize, niceness: i32, done: &Arc<Done>) -> Sender<Job> {
    let (sender, jobs) = channel();
    let jobs = Arc::new(Mutex::new(jobs));
    let begin = || -> io::Result<()> {
        let (jobs, done) = (jobs.clone(), done.clone());
        let work = move || {
            let _guard = AbortOnPanic;
            let _ = nice(niceness); // no more than a wish
            while let Some(job) = next(&jobs) {
                done.run(job);
            }
        };
        thread::Builder::new().name(name.into()).spawn(work).map(drop)
    };
    if let Err(error) = (0..count).try_for_each(|_| begin()) {
        tracing::warn!("cannot start a worker thread: {error}");
    }
    sender
}

/// The next job, waited for; none once the loop has ended.
fn next(jobs: &Mutex<Receiver<Job>>) -> Option<Job> {
    lock(jobs).recv().ok()
}

/// What is locked here is whole also after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A worker that panics would leave a partition waiting for ever.
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            std::process::abort();
        }
    }
}
