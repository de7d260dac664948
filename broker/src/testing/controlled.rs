//! Wraps a shard to apply a node's [`Controls`].

use super::controls::Controls;
use crate::report::HasShard;
use sordini_core::Shard;
use sordini_core::seam::{ConnId, Event, Fact, Machine, Mono, Now, Outbox};
use std::sync::Arc;

/// A shard that crashes, ages and sees a full disk on request.
pub(super) struct ControlledMachine {
    shard: Shard,
    controls: Arc<Controls>,
}

impl ControlledMachine {
    /// Wraps a shard that has not booted.
    pub fn new(shard: Shard, controls: Arc<Controls>) -> ControlledMachine {
        ControlledMachine { shard, controls }
    }

    /// Applies an injected full disk.
    fn observe(&self, now: Now) -> Now {
        match self.controls.disk_behavior().is_full {
            true => Now { disk_free: 0, ..now },
            false => now,
        }
    }
}

impl HasShard for ControlledMachine {
    fn shard(&self) -> &Shard {
        &self.shard
    }
}

impl Machine for ControlledMachine {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        if self.controls.is_crash_pending() {
            return out.facts.push(Fact::Fatal("injected crash".into()));
        }
        let now = self.observe(now);
        if let Some((by, done)) = self.controls.take_age() {
            // Let the broker see a changed disk first.
            self.shard.step(now, Event::Tick, out);
            self.shard.age(now, by, out);
            let _ = done.send(()); // the requester may be gone
        }
        self.shard.step(now, event, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        self.shard.flush(self.observe(now), out);
    }

    fn deadline(&self) -> Option<Mono> {
        self.shard.deadline().into_iter().chain(self.controls.deadline()).min()
    }

    fn owes(&self, conn: ConnId) -> bool {
        self.shard.owes(conn)
    }
}
