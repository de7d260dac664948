//! Each waiting Append is queued once.

use super::SendQueue;

impl SendQueue {
    pub fn invariants(&self) {
        assert!(self.queues.values().all(|queue| !queue.is_empty()), "an empty send queue");
        let mut queued = Vec::from_iter(self.queues.values().flatten());
        queued.sort_unstable();
        assert!(self.messages.keys().eq(queued), "the send queues differ from their Appends");
    }
}
