//! The two kinds of queue between the loop and the disk threads.
//!
//! Waking a thread on another CPU costs about 20 us, more than most writes to a page cache. So a
//! lane's queue notifies only when somebody sleeps on it, a whole turn's operations enter under one
//! lock, and the completions wake the loop only when it may have gone to sleep: for the first one
//! that it can act on.

use sordini_log::disk::{Completion, Done};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

/// Work of one lane, in the order of submission.
pub(crate) struct Queue<T> {
    state: Mutex<State<T>>,
    ready: Condvar,
}

struct State<T> {
    items: VecDeque<T>,
    /// Taken and not yet reported as finished.
    running: usize,
    /// Threads asleep on `ready`.
    asleep: usize,
    /// No more items come; those that are here are still taken.
    closed: bool,
}

impl<T> State<T> {
    fn should_wake(&self, awake: usize) -> bool {
        self.asleep > 0 && self.running < awake.max(1)
    }
}

impl<T> Queue<T> {
    pub(crate) fn new() -> Queue<T> {
        let state = State { items: VecDeque::new(), running: 0, asleep: 0, closed: false };
        Queue { state: Mutex::new(state), ready: Condvar::new() }
    }

    /// Adds `items`, which enter together.
    pub(crate) fn append(&self, items: impl ExactSizeIterator<Item = T>) {
        let count = items.len();
        if count == 0 {
            return;
        }
        let mut state = self.lock();
        let wake = state.asleep.min(count);
        state.items.extend(items);
        drop(state);
        for _ in 0..wake {
            self.ready.notify_one();
        }
    }

    /// Adds one item; gives it back if the queue is closed. A thread that sleeps is woken for it if
    /// fewer than `awake` run: one of those that do takes it otherwise.
    pub(crate) fn push(&self, item: T, awake: usize) -> Result<(), T> {
        let mut state = self.lock();
        if state.closed {
            return Err(item);
        }
        state.items.push_back(item);
        let wake = state.should_wake(awake);
        drop(state);
        if wake {
            self.ready.notify_one();
        }
        Ok(())
    }

    /// The next item, waited for; `None` once closed and empty. [`Queue::finish`] must follow.
    pub(crate) fn take(&self) -> Option<T> {
        let mut state = self.lock();
        loop {
            if let Some(item) = state.items.pop_front() {
                state.running += 1;
                return Some(item);
            }
            if state.closed {
                return None;
            }
            state.asleep += 1;
            state = self.ready.wait(state).expect("a disk thread panicked");
            state.asleep -= 1;
        }
    }

    /// How many items wait.
    pub(crate) fn len(&self) -> usize {
        self.lock().items.len()
    }

    /// Whether [`Queue::close`] was called.
    pub(crate) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    /// An item that was taken is done with.
    pub(crate) fn finish(&self) {
        let mut state = self.lock();
        state.running = state.running.checked_sub(1).expect("finished more than was taken");
    }

    /// Whether nothing waits and nothing runs.
    pub(crate) fn is_idle(&self) -> bool {
        let state = self.lock();
        state.items.is_empty() && state.running == 0
    }

    /// No more items will come. Threads end once they have taken those that are here.
    pub(crate) fn close(&self) {
        self.lock().closed = true;
        self.ready.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().expect("a disk thread panicked")
    }
}

/// Answers on their way to the loop.
pub(crate) struct Completions {
    answers: Mutex<Answers>,
    wake: Arc<dyn Fn() + Send + Sync>,
}

#[derive(Default)]
struct Answers {
    items: Vec<Completion>,
    /// Whether the loop was woken for any of them.
    has_woken: bool,
    /// The syncs of segment writes that are under way.
    syncs: Vec<Done>,
}

impl Answers {
    /// Returns whether the loop must be woken.
    fn push(&mut self, answer: Completion) -> bool {
        let wakes =
            !self.has_woken && (answer.result.is_err() || !self.syncs.contains(&answer.done));
        self.has_woken |= wakes;
        self.items.push(answer);
        wakes
    }
}

/// Says that the loop may sleep and must be woken.
#[must_use]
pub(crate) struct MustWake(bool);

impl Completions {
    pub(crate) fn new(wake: Arc<dyn Fn() + Send + Sync>) -> Completions {
        Completions { answers: Mutex::default(), wake }
    }

    /// Adds an answer; [`Completions::wake`] must follow, after whatever the loop should find done.
    pub(crate) fn add(&self, answer: Completion) -> MustWake {
        MustWake(self.lock().push(answer))
    }

    /// The same for several answers.
    pub(crate) fn append(&self, more: &mut Vec<Completion>) -> MustWake {
        let mut answers = self.lock();
        MustWake(more.drain(..).fold(false, |must, answer| answers.push(answer) | must))
    }

    /// A sync has begun, and [`Completions::add_sync`] will follow. The core can do nothing for its
    /// segment write until then, so the other successful operations of that write wake nobody.
    pub(crate) fn expect_sync(&self, done: Done) {
        if matches!(done, Done::Segment { .. }) {
            self.lock().syncs.push(done);
        }
    }

    /// Like [`Completions::add`], for the answer of such a sync.
    pub(crate) fn add_sync(&self, answer: Completion) -> MustWake {
        let mut answers = self.lock();
        if let Some(at) = answers.syncs.iter().position(|done| *done == answer.done) {
            answers.syncs.swap_remove(at);
        }
        MustWake(answers.push(answer))
    }

    /// Wakes the loop if it needs that.
    pub(crate) fn wake(&self, must: MustWake) {
        if must.0 {
            (self.wake)();
        }
    }

    /// Moves all answers to the end of `into`.
    pub(crate) fn drain(&self, into: &mut Vec<Completion>) {
        let mut answers = self.lock();
        answers.has_woken = false;
        into.append(&mut answers.items);
    }

    fn lock(&self) -> MutexGuard<'_, Answers> {
        self.answers.lock().expect("a disk thread panicked")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_runs_takes_what_nobody_is_woken_for() {
        let queue = Queue::new();
        queue.push(1, 1).expect("open");
        assert_eq!(queue.take(), Some(1));
        // A real sleeper may wake spuriously, so the decision is tested without one.
        queue.lock().asleep = 1;
        assert!(!queue.lock().should_wake(1), "one is enough");
        assert!(queue.lock().should_wake(2));
        queue.push(2, 1).expect("open");
        queue.finish();
        assert_eq!(queue.take(), Some(2));
        queue.finish();
        assert!(queue.lock().should_wake(0), "nobody runs");
    }

    #[test]
    fn the_last_sync_of_a_segment_write_wakes_the_loop_for_all_of_it() {
        use sordini_log::disk::{DiskError, DiskErrorKind, DiskOk, SegmentStep};
        use sordini_log::{Generation, LogId};
        let generation = Generation { boot: 1, cut: 0 };
        let done = Done::Segment { log: LogId(1), generation, step: SegmentStep::Made };
        let ok = || Completion { done, result: Ok(DiskOk::Unit) };
        let error = DiskError { kind: DiskErrorKind::Io, detail: String::new() };
        let (completions, mut all) = (Completions::new(Arc::new(|| ())), Vec::new());
        completions.expect_sync(done);
        completions.expect_sync(done);
        assert!(completions.add(Completion { done, result: Err(error) }).0);
        completions.drain(&mut all);
        assert!(!completions.append(&mut vec![ok()]).0);
        assert!(!completions.add_sync(ok()).0);
        assert!(completions.add_sync(ok()).0);
        completions.drain(&mut all);
        assert_eq!(all.len(), 4);
        assert!(completions.add(ok()).0, "its syncs have overtaken it");
    }

    #[test]
    fn a_sleeper_is_woken_when_nobody_runs() {
        let queue = Queue::new();
        std::thread::scope(|threads| {
            let sleeper = threads.spawn(|| queue.take());
            while queue.lock().asleep == 0 {
                std::thread::yield_now();
            }
            queue.push(1, 1).expect("open");
            assert_eq!(sleeper.join().expect("it ends"), Some(1));
        });
    }
}
