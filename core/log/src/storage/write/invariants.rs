//! A log that waits for a write is in that queue.

use super::{Log, Tracked, Writes};

impl Writes {
    pub fn invariants(&self, logs: &Tracked<Log>) {
        for (id, Log { writer, .. }) in logs.iter() {
            assert!(!writer.ready || self.ready.contains(id), "{id} is ready, but not queued");
            assert!(!writer.is_paced || self.paced.contains(id), "{id} is paced, but not queued");
            let has_timer = writer.due.is_none_or(|due| self.dirty.contains(&(due, *id)));
            assert!(has_timer, "{id} lingers without a timer");
        }
        let lingering = logs.values().filter(|log| log.writer.due.is_some());
        assert_eq!(self.lingering, lingering.count(), "lingering logs");
    }
}
