//! Threads that look at record batches, and compact logs, while the loop goes on.
//!
//! Most jobs take a millisecond or a few, and those that compress hard take up to some seconds. So
//! each kind has a pool of its own, and the one never waits for the other. A pool starts a thread
//! only when all that it has are busy: many brokers never need any. With the process they end,
//! whatever they are doing; a machine that still waits for a job does not say that it is drained.
//!
//! Connections take turns, so a backfill does not delay the batches of others. Waking a thread
//! costs about as much as a small validation, so a thread takes short jobs in bundles, whose
//! results return together.

use crate::os;
use crate::waker::{LoopWaker, lock};
use sordini_core::seam::{self, ConnId, Event, FairQueue, Job};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;

/// A job that is expected to take longer is a slow one, ns.
const QUICK_NS_MAX: u64 = 20_000_000;

/// The most time that a bundle of several jobs is expected to take, ns.
const BUNDLE_NS: u64 = 500_000;

/// Most threads of each pool.
const QUICK_THREADS_MAX: usize = 16;
const SLOW_THREADS_MAX: usize = 8;

/// How far the slow ones stand back behind the loop.
const SLOW_NICENESS: i32 = 5;

/// See the module.
pub(crate) struct Workers {
    done: Arc<Done>,
    quick: Pool<Job>,
    slow: Pool<Job>,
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
            Pool::new(name, threads.clamp(1, threads_max), niceness, Job::run, deliver)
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
        if jobs.is_empty() {
            return;
        }
        let slow = jobs.extract_if(.., |job| job.expected_ns() > QUICK_NS_MAX);
        self.slow.submit(slow.map(|job| (job.share(), job)));
        self.quick.submit(jobs.drain(..).map(|job| (job.share(), job)));
    }
}

/// Threads that start as they are needed, and end when the pool is dropped.
struct Pool<J> {
    name: &'static str,
    niceness: i32,
    threads: usize,
    threads_max: usize,
    shared: Arc<Shared<J>>,
}

struct Shared<J> {
    state: Mutex<State<J>>,
    ready: Condvar,
    work: fn(J) -> Event,
    deliver: Box<dyn Fn(Vec<Event>) + Send + Sync>,
}

struct State<J> {
    /// The jobs that wait, each with its share of a bundle in ns, and the sum of those.
    queue: FairQueue<Option<ConnId>, (u64, J)>,
    queued_ns: u64,
    /// The threads that have a bundle.
    busy: usize,
    is_closed: bool,
}

impl<J> Drop for Pool<J> {
    fn drop(&mut self) {
        lock(&self.shared.state).is_closed = true;
        self.shared.ready.notify_all();
    }
}

impl<J: Send + 'static> Pool<J> {
    fn new(
        name: &'static str,
        threads_max: usize,
        niceness: i32,
        work: fn(J) -> Event,
        deliver: impl Fn(Vec<Event>) + Send + Sync + 'static,
    ) -> Pool<J> {
        let state = State { queue: FairQueue::default(), queued_ns: 0, busy: 0, is_closed: false };
        let (state, ready) = (Mutex::new(state), Condvar::new());
        let shared = Arc::new(Shared { state, ready, work, deliver: Box::new(deliver) });
        Pool { name, niceness, threads: 0, threads_max, shared }
    }

    /// Takes jobs, each with its owner and its expected time in ns.
    fn submit(&mut self, jobs: impl Iterator<Item = ((Option<ConnId>, u32), J)>) {
        let mut state = lock(&self.shared.state);
        for ((owner, cost), job) in jobs {
            let ns = u64::from(cost).clamp(1, BUNDLE_NS);
            state.queue.push(owner, cost, (ns, job));
            state.queued_ns += ns;
        }
        let (busy, bundles) = (state.busy, state.queued_ns.div_ceil(BUNDLE_NS) as usize);
        drop(state);
        (0..bundles.min(self.threads - busy)).for_each(|_| self.shared.ready.notify_one());
        for _ in self.threads..(busy + bundles).min(self.threads_max) {
            self.grow();
        }
        // No thread could begin. Better everybody waits than these jobs for ever.
        while self.threads == 0 && !lock(&self.shared.state).queue.is_empty() {
            self.shared.run(self.shared.next().expect("the pool is open"));
        }
    }

    fn grow(&mut self) {
        let (shared, niceness) = (self.shared.clone(), self.niceness);
        let work = move || {
            let _guard = AbortOnPanic;
            os::lower_thread_priority(niceness);
            while let Some(bundle) = shared.next() {
                shared.run(bundle);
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
    /// The next bundle, waited for; none once the loop has ended.
    fn next(&self) -> Option<Vec<J>> {
        let is_idle = |state: &mut State<J>| state.queue.is_empty() && !state.is_closed;
        let woken = self.ready.wait_while(lock(&self.state), is_idle);
        let mut state = woken.unwrap_or_else(PoisonError::into_inner);
        if state.is_closed {
            return None;
        }
        let (mut bundle, mut bundle_ns) = (Vec::new(), 0_u64);
        while state.queue.peek().is_some_and(|(ns, _)| bundle_ns + ns <= BUNDLE_NS) {
            let (ns, job) = state.queue.pop().expect("just seen");
            bundle.push(job);
            bundle_ns += ns;
        }
        state.queued_ns -= bundle_ns;
        state.busy += 1;
        Some(bundle)
    }

    fn run(&self, bundle: Vec<J>) {
        let events = bundle.into_iter().map(self.work).collect();
        // First, so that the job that follows from this result finds the thread free.
        lock(&self.state).busy -= 1;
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
    use std::sync::mpsc::channel;
    use std::time::Duration;

    /// A job that fills a bundle.
    fn long<J>(conn: u64, job: J) -> ((Option<ConnId>, u32), J) {
        ((Some(ConnId(conn)), BUNDLE_NS as u32), job)
    }

    #[test]
    fn a_job_does_not_wait_for_the_backlog_of_another_connection() {
        let (results, done) = channel();
        let deliver = move |events: Vec<Event>| _ = results.send(events);
        let mut pool = Pool::new("test", 1, 0, Event::DiskSize, deliver);
        pool.submit([1; 100].into_iter().chain([2]).map(|conn| long(conn, conn)));
        let place = done.iter().flatten().position(|event| matches!(event, Event::DiskSize(2)));
        assert_eq!(place, Some(1));
    }

    #[test]
    fn a_pool_grows_only_while_all_its_threads_are_busy() {
        let (results, done) = channel();
        let work = |barrier: Arc<Barrier>| {
            barrier.wait();
            Event::Tick
        };
        let mut pool = Pool::new("test", 3, 0, work, move |_| results.send(()).unwrap());
        let finish = || done.recv_timeout(Duration::from_secs(60)).expect("a result");
        assert_eq!(pool.threads, 0);
        for _ in 0..5 {
            pool.submit([long(0, Arc::new(Barrier::new(1)))].into_iter());
            finish();
        }
        assert_eq!(pool.threads, 1);
        // These finish only if three run at once.
        let barrier = Arc::new(Barrier::new(3));
        pool.submit((0..9).map(|_| long(0, barrier.clone())));
        (0..9).for_each(|_| finish());
        assert_eq!(pool.threads, 3);
    }
}
