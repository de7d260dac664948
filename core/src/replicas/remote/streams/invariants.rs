//! The readers' queues hold only blocked streams, each at its place.

use super::Streams;

impl Streams {
    pub fn invariants(&self) {
        for (reader, queue) in self.queues.iter() {
            assert!(!queue.logs.is_empty(), "{reader:?} has an empty queue");
            for (served, log) in queue.logs.iter() {
                let blocked = self.get((*log, *reader)).filter(|s| s.blocked_since.is_some());
                assert_eq!(
                    blocked.map(|s| s.served),
                    Some(*served),
                    "{log}: queued for {reader:?}"
                );
            }
        }
        assert!(self.moved.iter().all(|id| self.all.contains_key(id)), "a closed stream reads on");
    }
}
