//! Workers: what a node gives them comes back after a while, in any order.

use super::{World, WorldEvent};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};

/// Once all faults have ended, workers keep up with clients who wait for 100 ms only and then ask
/// again: what those asked for first is done all the same.
const CALM: Nanos = MS / 5;

impl World {
    /// Workers begin what they were given.
    pub fn start_work(&mut self, id: u32) {
        let pace = self.scenario.pace.work;
        let mean = if self.stormy { pace } else { pace.min(CALM) };
        let node = &mut self.nodes[id as usize];
        if node.workers_stuck > 0 {
            return;
        }
        for _ in node.jobs_due..node.jobs.len() {
            let lasts = 1 + node.work.exponential(mean);
            let what = WorldEvent::Work { node: id, life: node.life };
            self.heap.push(self.now + lasts, what);
        }
        node.jobs_due = node.jobs.len();
    }

    /// After a turn: the event loop has validated within its budget. `before_ns` was its total.
    pub(super) fn check_inline_validation(&self, id: u32, before_ns: u64) -> Result<(), Failure> {
        let shard = &self.nodes[id as usize].shard;
        let (ns, ns_max) =
            (shard.inline_validation_ns() - before_ns, shard.node().limits().check_ns_max);
        if ns <= ns_max {
            return Ok(());
        }
        let what =
            format!("node {id} validated for {ns} ns in one turn, expected {ns_max} at most");
        Err(Failure::new("resources", what))
    }

    /// A worker is done with a job, whichever that is.
    pub(super) fn work_done(&mut self, id: u32, life: u32) {
        let node = &mut self.nodes[id as usize];
        if !node.up || node.life != life {
            return;
        }
        node.jobs_due -= 1;
        if node.workers_stuck > 0 {
            return; // `start_work` schedules it again
        }
        let choice = node.work.index(node.jobs.len());
        let job = node.jobs.swap_remove(choice);
        self.deliver(id, job.run());
    }
}
