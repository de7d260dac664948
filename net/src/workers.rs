//! Threads that look at record batches, and compact logs, while the loop goes on.
//!
//! Most jobs take a millisecond or a few, and those that compress hard take up to some seconds. So
//! each kind has a pool of its own, and the one never waits for the other. A pool starts a thread
//! only when all that it has are busy: many brokers never need any. With the process they end,
//! whatever they are doing; a machine that still waits for a job does not say that it is drained.
//!
//! Waking a thread costs about as much as a small validation. So the short jobs of a turn go in
//! bundles, whose results return together.

use crate::os;
use crate::waker::{LoopWaker, lock};
use sordini_core::seam::{self, Event, Job};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;

/// A job that is expected to take longer is a slow one, ns.
const QUICK_NS_MAX: u64 = 20_000_000;

/// A bundle ends once its jobs are expected to take so long, ns.
const BUNDLE_NS: u64 = 500_000;

/// Most threads of each pool.
const QUICK_THREADS_MAX: usize = 16;
const SLOW_THREADS_MAX: usize = 8;

/// How far the slow ones stand back behind the loop.
const SLOW_NICENESS: i32 = 5;

/// See the module.
pub(crate) struct Workers {
    done: Arc<Done>,
    quick: Pool<Vec<Job>>,
    slow: Pool<Vec<Job>>,
}

/// Results on their way to the loop.
struct Done {
    events: Mutex<Vec<Event>>,
    waker: LoopWaker,
}

impl Workers {
    /// No thread yet.
    pub fn new(waker: LoopWaker, threads: usize) -> Workers {
        let done = Arc::new(Done { events: Mutex::default(), waker });
        let pool = |name, threads_max: usize, niceness| {
            let done = done.clone();
            let deliver = move |events: Vec<Event>| {
                lock(&done.events).extend(events);
                done.waker.ring();
            };
            let run = |jobs: Vec<Job>| jobs.into_iter().map(Job::run).collect();
            Pool::new(name, threads.clamp(1, threads_max), niceness, run, deliver)
        };
        let quick = pool("quick-work", QUICK_THREADS_MAX, 0);
        let slow = pool("slow-work", SLOW_THREADS_MAX, SLOW_NICENESS);
        Workers { done, quick, slow }
    }

    /// Moves the results that have come to the end of `into`.
    pub fn done(&self, into: &mut Vec<Event>) {
        into.append(&mut lock(&self.done.events));
    }
}

impl seam::Workers for Workers {
    fn submit(&mut self, jobs: &mut Vec<Job>) {
        let (mut bundle, mut bundle_ns) = (Vec::new(), 0);
        for job in jobs.drain(..) {
            let ns = job.expected_ns();
            if ns > QUICK_NS_MAX {
                self.slow.submit(vec![job]);
                continue;
            }
            bundle.push(job);
            bundle_ns += ns;
            if bundle_ns >= BUNDLE_NS {
                self.quick.submit(std::mem::take(&mut bundle));
                bundle_ns = 0;
            }
        }
        if !bundle.is_empty() {
            self.quick.submit(bundle);
        }
    }
}

/// Threads that start as they are needed, and end when the pool is dropped.
struct Pool<J> {
    name: &'static str,
    niceness: i32,
    threads: usize,
    threads_max: usize,
    jobs: Sender<J>,
    shared: Arc<Shared<J>>,
}

struct Shared<J> {
    jobs: Mutex<Receiver<J>>,
    /// Jobs that wait or run.
    pending: AtomicUsize,
    work: fn(J) -> Vec<Event>,
    deliver: Box<dyn Fn(Vec<Event>) + Send + Sync>,
}

impl<J: Send + 'static> Pool<J> {
    fn new(
        name: &'static str,
        threads_max: usize,
        niceness: i32,
        work: fn(J) -> Vec<Event>,
        deliver: impl Fn(Vec<Event>) + Send + Sync + 'static,
    ) -> Pool<J> {
        let (jobs, receiver) = channel();
        let (pending, deliver) = (AtomicUsize::new(0), Box::new(deliver));
        let shared = Arc::new(Shared { jobs: Mutex::new(receiver), pending, work, deliver });
        Pool { name, niceness, threads: 0, threads_max, jobs, shared }
    }

    fn submit(&mut self, job: J) {
        let pending = self.shared.pending.fetch_add(1, Ordering::Relaxed) + 1;
        if self.threads < pending.min(self.threads_max) {
            self.grow();
        }
        match self.threads {
            // No thread could begin. Better everybody waits than this one for ever.
            0 => self.shared.run(job),
            _ => self.jobs.send(job).expect("the pool keeps the receiver"),
        }
    }

    fn grow(&mut self) {
        let (shared, niceness) = (self.shared.clone(), self.niceness);
        let work = move || {
            let _guard = AbortOnPanic;
            os::lower_thread_priority(niceness);
            while let Some(job) = shared.next() {
                shared.run(job);
            }
        };
        match thread::Builder::new().name(self.name.into()).spawn(work) {
            Ok(_) => self.threads += 1,
            Err(error) => {
                tracing::warn!("cannot start a worker thread: {error}");
                self.threads_max = self.threads.max(1);
            }
        }
    }
}

impl<J> Shared<J> {
    /// The next job, waited for; none once the loop has ended.
    fn next(&self) -> Option<J> {
        lock(&self.jobs).recv().ok()
    }

    fn run(&self, job: J) {
        let events = (self.work)(job);
        // First, so that the job that follows from this result finds the thread free.
        self.pending.fetch_sub(1, Ordering::Relaxed);
        (self.deliver)(events);
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;
    use std::time::Duration;

    #[test]
    fn a_pool_grows_only_while_all_its_threads_are_busy() {
        let (results, done) = channel();
        let work = |barrier: Arc<Barrier>| {
            barrier.wait();
            vec![Event::Tick]
        };
        let mut pool = Pool::new("test", 3, 0, work, move |_| results.send(()).unwrap());
        let finish = || done.recv_timeout(Duration::from_secs(60)).expect("a result");
        assert_eq!(pool.threads, 0);
        for _ in 0..5 {
            pool.submit(Arc::new(Barrier::new(1)));
            finish();
        }
        assert_eq!(pool.threads, 1);
        // These finish only if three run at once.
        let barrier = Arc::new(Barrier::new(3));
        (0..9).for_each(|_| pool.submit(barrier.clone()));
        (0..9).for_each(|_| finish());
        assert_eq!(pool.threads, 3);
    }
}
