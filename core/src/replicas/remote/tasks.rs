//! The requests to the object store: their turns on the link, their timeouts and their retries.

mod invariants;

use super::cache::Part;
use super::link::{Ending, Link, Transfer};
use crate::base::FairQueue;
pub use crate::counts::StoreCounts;
use crate::seam::store::{StoreCompletion, StoreError, StoreErrorKind, StoreOk};
use crate::seam::store::{StoreOp, StoreRequest, StoreResult};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono};

/// The pauses before a failed request is repeated, ms. A fetch waits 500 ms for the store.
const BACKOFF_MS: [u64; 2] = [20, 100];
/// A request counts as at most so many bytes in the queue: a read's length is only an upper bound.
const COST_BYTES_MAX: u64 = 16 << 20;

/// Who gets the result of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    /// The check of the cluster's claim.
    Owner,
    /// The removal of garbage.
    Sweep,
    /// A deletion, a probe or an operator's job.
    Custody(CustodyTask),
    /// The upload of a chunk of this log.
    Upload(LogId),
    /// A client's read.
    Read(Part),
    /// The scrub of the controller of this epoch, and its number for the request.
    Scrub(Epoch, u64),
    /// The check of a chunk of this log, before its local segments go.
    Recheck(LogId),
    /// The same by a replica that was away.
    LastCopy(LogId),
    /// The same for records that it has set aside.
    Aside,
    /// The check of a chunk of this log, before it replaces others.
    Readback(LogId),
    /// The download of a small chunk of this log.
    Merge(LogId),
    /// A read-only copy looks for the chunks that have replaced its own.
    Follow,
    /// The search for the records of a lost chunk in other objects.
    Salvage,
    /// The taking of cuts.
    Cut(CutTask),
}

/// A request that keeps the store in order. An index is that within its batch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CustodyTask {
    /// The sweeper deletes an object.
    Delete(usize),
    /// It first reads an object that has the same records.
    Verify(usize),
    /// This node reads or writes its probe, or verifies a copy of the store.
    OwnProbe,
    /// It reads the probe of this node.
    PeerProbe(crate::seam::NodeId),
    /// The job with this ID.
    Job(u64, usize),
}

/// A request for cuts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CutTask {
    /// A leader writes a chunk of this log's tail.
    Tail(LogId),
    /// The controller writes the object of the cut with this number.
    Object(u64),
    /// The controller of this epoch reads the index of a kept cut.
    Index(Epoch),
    /// The controller writes its heartbeat.
    Heartbeat,
}

/// Those who share the link equally by bytes, while large requests wait for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sharer {
    Log(LogId),
    Custody,
    Scrub,
    Merges,
    Cuts,
    Salvage,
}

impl Purpose {
    fn sharer(self) -> Sharer {
        match self {
            Purpose::Upload(log)
            | Purpose::Recheck(log)
            | Purpose::LastCopy(log)
            | Purpose::Readback(log)
            | Purpose::Read(Part { log, .. })
            | Purpose::Cut(CutTask::Tail(log)) => Sharer::Log(log),
            Purpose::Owner | Purpose::Sweep | Purpose::Custody(_) => Sharer::Custody,
            Purpose::Scrub(..) => Sharer::Scrub,
            Purpose::Merge(_) => Sharer::Merges,
            Purpose::Cut(_) | Purpose::Follow => Sharer::Cuts,
            Purpose::Salvage | Purpose::Aside => Sharer::Salvage,
        }
    }
}

/// A request, across its attempts.
#[derive(Clone, Debug)]
struct Task {
    request: StoreRequest,
    purpose: Purpose,
    retries: usize,
    /// When its first attempt was sent.
    first_sent: Option<Mono>,
}

#[derive(Clone, Debug)]
struct Attempt {
    task: Task,
    transfer: Transfer,
    due: Mono,
    /// Whether its size has made it wait for its turn.
    is_large: bool,
    /// [`StoreTasks::successes`] when it was sent.
    successes: u64,
}

/// One direction of the link.
#[derive(Clone, Debug, Default)]
struct Lane {
    link: Link,
    /// The large requests that wait for room, and the number of those in flight.
    queue: FairQueue<Sharer, Task>,
    large: usize,
}

/// Every request completes exactly once, with a response or by its timeout. A transient error
/// reaches the requester only if its retries fail too.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoreTasks {
    unsent: Vec<Task>,
    attempts: BTreeMap<u64, Attempt>,
    due: BTreeSet<(Mono, u64)>,
    /// By the end of their backoff, and the ID of the failed attempt.
    retries: BTreeMap<(Mono, u64), Task>,
    /// For downloads and for uploads.
    lanes: [Lane; 2],
    /// The timeout of a request that transfers nothing, as of the last flush.
    base_ms: u64,
    successes: u64,
    next: u64,
    pub counts: StoreCounts,
}

impl Task {
    /// Its lane, and the most bytes that it transfers.
    fn transfer(&self) -> (usize, u64) {
        match &self.request {
            StoreRequest::Put { body, .. } | StoreRequest::Create { body, .. } => {
                (1, body.iter().map(|part| part.len() as u64).sum())
            }
            StoreRequest::Get { len, .. } => (0, *len),
            StoreRequest::List { .. } | StoreRequest::Delete { .. } => (0, 0),
        }
    }

    /// A repeated `Create` may find its own object, and the sweeper decides on a deletion anew.
    /// Probes and jobs have their own retries.
    fn is_repeatable(&self) -> bool {
        !matches!(self.request, StoreRequest::Create { .. } | StoreRequest::Delete { .. })
            && !matches!(self.purpose, Purpose::Custody(_))
    }
}

impl StoreTasks {
    /// Sends a request at the end of this turn, or a large one when the link has room.
    pub fn submit(&mut self, request: StoreRequest, purpose: Purpose) {
        self.unsent.push(Task { request, purpose, retries: 0, first_sent: None });
    }

    /// The most bytes that clients' reads should have in flight. They never wait here.
    pub(super) fn read_window(&self, timeout_ms: u64) -> u64 {
        self.lanes[0].link.window(timeout_ms)
    }

    /// End of a turn. `timeout_ms` is for a request that transfers nothing.
    pub fn flush(&mut self, now: Mono, timeout_ms: u64, out: &mut Vec<StoreOp>) {
        self.base_ms = timeout_ms;
        self.lanes.iter_mut().for_each(|lane| lane.link.age(now, timeout_ms));
        while let Some(retry) = self.retries.first_entry().filter(|retry| retry.key().0 <= now) {
            self.unsent.push(retry.remove());
        }
        for task in std::mem::take(&mut self.unsent) {
            let (lane, bytes) = task.transfer();
            if Link::is_small(bytes, timeout_ms) || matches!(task.purpose, Purpose::Read(_)) {
                self.send(now, task, false, out);
            } else {
                let cost = bytes.min(COST_BYTES_MAX) as u32;
                self.lanes[lane].queue.push(task.purpose.sharer(), cost, task);
            }
        }
        for lane in 0..self.lanes.len() {
            while let Lane { link, queue, large } = &mut self.lanes[lane]
                && let Some((_, bytes)) = queue.peek().map(Task::transfer)
                && (*large == 0 || link.has_room(bytes, timeout_ms))
                && let Some(task) = queue.pop()
            {
                self.send(now, task, true, out);
            }
        }
    }

    /// The purpose of a completed request, unless it has timed out before or is now repeated.
    pub fn complete(&mut self, now: Mono, id: u64, result: &StoreResult) -> Option<Purpose> {
        let Attempt { mut task, transfer, due, is_large, successes } = self.attempts.remove(&id)?;
        self.due.remove(&(due, id));
        self.count(task.purpose, transfer.bytes, result);
        let ending = match result {
            Ok(StoreOk::Bytes(read)) => Ending::Moved(read.len() as u64),
            Ok(_) => Ending::Moved(transfer.bytes),
            Err(_) if now >= due => Ending::TimedOut { is_alive: self.successes > successes },
            Err(_) => Ending::Failed,
        };
        self.successes += u64::from(result.is_ok());
        let lane = &mut self.lanes[task.transfer().0];
        lane.large -= usize::from(is_large);
        lane.link.end(now, transfer, ending, self.base_ms);

        let is_transient = result.as_ref().is_err_and(|error| {
            matches!(error.kind, StoreErrorKind::Refused | StoreErrorKind::Unknown)
        });
        let has_time = task.first_sent.is_some_and(|at| now < at.after_ms(self.base_ms));
        match BACKOFF_MS.get(task.retries) {
            Some(ms) if is_transient && has_time && task.is_repeatable() => {
                task.retries += 1;
                self.retries.insert((now.after_ms(*ms), id), task);
                None
            }
            _ => Some(task.purpose),
        }
    }

    /// The completion of a request that has timed out.
    pub fn timed_out(&self, now: Mono) -> Option<StoreCompletion> {
        let &(_, id) = self.due.first().filter(|(due, _)| *due <= now)?;
        let error =
            StoreError { kind: StoreErrorKind::Unknown, detail: "the request timed out".into() };
        Some(StoreCompletion { id, result: Err(error) })
    }

    pub fn deadline(&self) -> Option<Mono> {
        let retry = self.retries.first_key_value().map(|((at, _), _)| *at);
        self.due.first().map(|(due, _)| *due).into_iter().chain(retry).min()
    }

    fn send(&mut self, now: Mono, mut task: Task, is_large: bool, out: &mut Vec<StoreOp>) {
        let (id, (lane, bytes)) = (self.next, task.transfer());
        let transfer = self.lanes[lane].link.begin(now, bytes, self.base_ms);
        let (due, successes) = (now.after_ms(transfer.timeout_ms), self.successes);
        self.lanes[lane].large += usize::from(is_large);
        self.next += 1;
        task.first_sent.get_or_insert(now);
        out.push(StoreOp { id, timeout_ms: transfer.timeout_ms, request: task.request.clone() });
        self.attempts.insert(id, Attempt { task, transfer, due, is_large, successes });
        self.due.insert((due, id));
    }

    fn count(&mut self, purpose: Purpose, bytes: u64, result: &StoreResult) {
        self.counts.requests += 1;
        let count = |(all, failed): (u64, u64)| (all + 1, failed + u64::from(result.is_err()));
        match purpose {
            Purpose::Upload(_) => self.counts.uploads = count(self.counts.uploads),
            Purpose::Read(_) => self.counts.reads = count(self.counts.reads),
            _ => {}
        }
        match result {
            Ok(StoreOk::Bytes(read)) => self.counts.bytes_read += read.len() as u64,
            Ok(_) => self.counts.bytes_written += bytes,
            // These ask whether an object exists.
            Err(StoreError { kind: StoreErrorKind::NotFound, .. })
                if matches!(
                    purpose,
                    Purpose::Owner | Purpose::Custody(_) | Purpose::LastCopy(_) | Purpose::Aside
                ) => {}
            Err(error) => self.counts.errors += u64::from(error.kind != StoreErrorKind::Exists),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    const TIMEOUT_MS: u64 = 15_000;

    fn flush(tasks: &mut StoreTasks, now: Mono) -> Vec<StoreOp> {
        let mut sent = Vec::new();
        tasks.flush(now, TIMEOUT_MS, &mut sent);
        sent
    }

    /// How often a request is sent before its requester gets the error.
    fn attempts(request: StoreRequest, kind: StoreErrorKind) -> usize {
        let (mut tasks, mut now) = (StoreTasks::default(), Mono(0));
        tasks.submit(request.clone(), Purpose::Sweep);
        let error = Err(StoreError { kind, detail: "500".into() });
        let fails = |_: &usize| {
            let [op] = &flush(&mut tasks, now)[..] else { panic!("one request at a time") };
            assert_eq!(op.request, request);
            let is_over = tasks.complete(now, op.id, &error).is_some();
            now = tasks.deadline().unwrap_or(now);
            is_over
        };
        (1..10).find(fails).expect("it gives up")
    }

    #[test]
    fn only_transient_errors_of_repeatable_requests_are_retried() {
        let get = || StoreRequest::Get { key: "k".into(), at: 0, len: 1 };
        assert_eq!(attempts(get(), StoreErrorKind::Unknown), 3);
        assert_eq!(attempts(get(), StoreErrorKind::Refused), 3);
        assert_eq!(attempts(get(), StoreErrorKind::NotFound), 1);
        let create = StoreRequest::Create { key: "k".into(), body: Vec::new() };
        assert_eq!(attempts(create, StoreErrorKind::Unknown), 1);
    }

    #[test]
    fn a_large_request_does_not_wait_for_the_backlog_of_another() {
        let get = |key: &str, len| StoreRequest::Get { key: key.into(), at: 0, len };
        let (mut tasks, mut now) = (StoreTasks::default(), Mono(0));
        (0..8).for_each(|n| tasks.submit(get("scrub", 4 << 20), Purpose::Scrub(Epoch(1), n)));
        let mut sent = flush(&mut tasks, now);
        tasks.submit(get("small", 1 << 20), Purpose::Recheck(LogId(1)));
        tasks.submit(get("large", 6 << 20), Purpose::Recheck(LogId(2)));
        let mut order = Vec::new();
        while let Some(op) = sent.pop() {
            assert!(sent.is_empty(), "the link has room for one");
            tasks.invariants();
            let StoreRequest::Get { key, .. } = op.request else { panic!("only reads") };
            order.push(key);
            // So slow that the window never grows.
            now = now.after_ms(TIMEOUT_MS);
            tasks.complete(now, op.id, &Ok(StoreOk::Bytes(Bytes::new())));
            sent = flush(&mut tasks, now);
        }
        assert_eq!(order[..5], ["scrub", "small", "scrub", "large", "scrub"]);
        assert_eq!((order.len(), tasks.pending().len()), (10, 0));
    }

    #[test]
    fn large_uploads_go_one_by_one_until_the_link_has_proved_fast() {
        let put =
            |len| StoreRequest::Put { key: "k".into(), body: vec![Bytes::from(vec![0; len])] };
        // 4 MiB take 17 s at 250 kB/s.
        for (ms, expected) in [(17_000, 1), (100, 3)] {
            let mut tasks = StoreTasks::default();
            (0..4).for_each(|_| tasks.submit(put(4 << 20), Purpose::Sweep));
            let first = flush(&mut tasks, Mono(0));
            assert_eq!(first.len(), 1);
            tasks.submit(put(100), Purpose::Sweep);
            assert_eq!(flush(&mut tasks, Mono(0)).len(), 1, "a small request does not wait");
            let now = Mono(0).after_ms(ms);
            tasks.complete(now, first[0].id, &Ok(StoreOk::Done));
            assert_eq!(flush(&mut tasks, now).len(), expected);
        }
    }
}
