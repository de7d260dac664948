//! Workers: what a node gives them comes back after a while, in any order.

use super::{World, WorldEvent};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use sordini_btree::BTreeMap;
use sordini_core::seam::{ConnId, FairQueue, Job};
use std::collections::VecDeque;

/// So many jobs can complete in any order, as with the largest real pool.
const WORKERS: usize = 16;

/// Once all faults have ended, workers keep up with clients who wait for 100 ms only and then ask
/// again: what those asked for first is done all the same.
const CALM: Nanos = MS / 5;

type Owner = Option<ConnId>;

/// The jobs that wait for a worker, in production's queue, and the check that they take turns.
#[derive(Clone, Debug, Default)]
pub(super) struct Backlog {
    queue: FairQueue<Owner, Job>,
    owners: BTreeMap<Owner, Waiting>,
    unfair: Option<String>,
}

#[derive(Clone, Debug, Default)]
struct Waiting {
    costs: VecDeque<u32>,
    /// What each other owner has got beyond one job, while the first of these has waited.
    overtaken: BTreeMap<Owner, u64>,
}

impl Backlog {
    fn push(&mut self, job: Job) {
        let (owner, cost) = job.share();
        self.owners.entry(owner).or_default().costs.push_back(cost);
        self.queue.push(owner, cost, job);
    }

    fn pop(&mut self) -> Option<Job> {
        let job = self.queue.pop()?;
        let (served, cost) = job.share();
        for (owner, Waiting { costs, overtaken }) in self.owners.iter_mut() {
            if *owner == served {
                costs.pop_front();
                overtaken.clear();
                continue;
            }
            let ns = overtaken.get(&served).map_or(0, |ns| ns + u64::from(cost));
            overtaken.insert(served, ns);
            if ns > u64::from(costs[0]) {
                self.unfair = Some(format!("a job of {owner:?} waits behind those of {served:?}"));
            }
        }
        self.owners.retain(|_, waiting| !waiting.costs.is_empty());
        Some(job)
    }

    /// No job has waited for more of another connection's work than one job and its own cost.
    pub fn check(&self, id: u32) -> Result<(), Failure> {
        let failure = |what| Err(Failure::new("resources", format!("node {id}: {what}")));
        self.unfair.as_ref().map_or(Ok(()), failure)
    }
}

impl World {
    /// Workers begin what they were given.
    pub fn start_work(&mut self, id: u32) {
        let pace = self.scenario.pace.work;
        let mean = if self.stormy { pace } else { pace.min(CALM) };
        let node = &mut self.nodes[id as usize];
        for job in node.jobs.split_off(WORKERS.min(node.jobs.len())) {
            node.backlog.push(job);
        }
        if node.workers_stuck > 0 {
            return;
        }
        let jobs = node.jobs.len() + node.backlog.queue.len();
        for _ in node.jobs_due..jobs {
            let lasts = 1 + node.work.exponential(mean);
            let what = WorldEvent::Work { node: id, life: node.life };
            self.heap.push(self.now + lasts, what);
        }
        node.jobs_due = jobs;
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
        node.jobs.extend(node.backlog.pop());
        self.deliver(id, job.run());
    }
}
