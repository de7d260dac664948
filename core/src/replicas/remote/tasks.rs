//! The requests to the object store that are in flight, and their timeouts.

use super::cache::Part;
pub use crate::counts::StoreCounts;
use crate::seam::store::{StoreCompletion, StoreError, StoreErrorKind, StoreOk};
use crate::seam::store::{StoreOp, StoreRequest, StoreResult};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono};

/// The slowest transfer that does not time out, about 250 KB/s.
const BYTES_PER_MS_MIN: u64 = 256;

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
    /// The taking of cuts.
    Cut(CutTask),
}

/// A request that keeps the store in order. An index is that within its batch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CustodyTask {
    /// The sweeper deletes an object.
    Delete(usize),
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

#[derive(Clone, Debug)]
struct Task {
    purpose: Purpose,
    due: Mono,
    /// The size of its transfer.
    bytes: u64,
}

/// Every request completes exactly once, with a response or by its timeout.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoreTasks {
    unsent: Vec<(StoreRequest, Purpose)>,
    tasks: BTreeMap<u64, Task>,
    due: BTreeSet<(Mono, u64)>,
    next: u64,
    pub counts: StoreCounts,
}

impl StoreTasks {
    /// Sends a request at the end of this turn.
    pub fn submit(&mut self, request: StoreRequest, purpose: Purpose) {
        self.unsent.push((request, purpose));
    }

    /// End of a turn. `timeout_ms` is for a request that transfers nothing.
    pub fn flush(&mut self, now: Mono, timeout_ms: u64, out: &mut Vec<StoreOp>) {
        for (request, purpose) in self.unsent.drain(..) {
            let bytes = match &request {
                StoreRequest::Put { body, .. } | StoreRequest::Create { body, .. } => {
                    body.iter().map(|part| part.len() as u64).sum()
                }
                StoreRequest::Get { len, .. } => *len,
                StoreRequest::List { .. } | StoreRequest::Delete { .. } => 0,
            };
            let (id, timeout_ms) = (self.next, timeout_ms + bytes / BYTES_PER_MS_MIN);
            let due = now.after_ms(timeout_ms);
            self.next += 1;
            self.tasks.insert(id, Task { purpose, due, bytes });
            self.due.insert((due, id));
            out.push(StoreOp { id, timeout_ms, request });
        }
    }

    /// The purpose of a completed request, unless it has timed out.
    pub fn complete(&mut self, id: u64, result: &StoreResult) -> Option<Purpose> {
        let Task { purpose, due, bytes } = self.tasks.remove(&id)?;
        self.due.remove(&(due, id));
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
                if matches!(purpose, Purpose::Owner | Purpose::Custody(_)) => {}
            Err(error) => self.counts.errors += u64::from(error.kind != StoreErrorKind::Exists),
        }
        Some(purpose)
    }

    /// The completion of a request that has timed out.
    pub fn timed_out(&self, now: Mono) -> Option<StoreCompletion> {
        let &(_, id) = self.due.first().filter(|(due, _)| *due <= now)?;
        let error =
            StoreError { kind: StoreErrorKind::Unknown, detail: "the request timed out".into() };
        Some(StoreCompletion { id, result: Err(error) })
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.due.first().map(|(due, _)| *due)
    }
}
