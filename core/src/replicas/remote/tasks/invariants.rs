//! Each request to the store has one timeout, and is counted in its lane.

use super::{Purpose, StoreTasks};

impl StoreTasks {
    pub fn invariants(&self) {
        let mut large = [0; 2];
        for (id, attempt) in self.attempts.iter() {
            assert!(self.due.contains(&(attempt.due, *id)), "store request {id} has no timeout");
            large[attempt.task.transfer().0] += usize::from(attempt.is_large);
        }
        assert_eq!(self.due.len(), self.attempts.len(), "timeouts of store requests");
        assert_eq!([self.lanes[0].large, self.lanes[1].large], large, "large store requests");
    }

    /// The purposes of all requests without a final result.
    pub fn pending(&self) -> Vec<Purpose> {
        let sent = self.attempts.values().map(|attempt| &attempt.task);
        let queued = self.lanes.iter().flat_map(|lane| lane.queue.items()).chain(&self.unsent);
        sent.chain(queued).chain(self.retries.values()).map(|task| task.purpose).collect()
    }
}
