//! The check `advances` for a tool: it does not keep waiting for a healthy cluster without copying
//! anything.

use crate::check::ADVANCES;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::world::World;
use crate::world::advances::has_records;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use std::cell::Cell;

/// The faults end just before a tool begins, so the brokers may still have to get over them.
const WAIT_MAX: Nanos = 20 * SECOND;
/// A tool's longest backoff. It sleeps longer only if a quota tells it to.
const BACKOFF_MAX: Nanos = 100 * MS;

/// How long a tool has slept since it last got records or wrote a file.
#[derive(Debug, Default)]
pub struct Stall(Cell<Nanos>);

impl Stall {
    pub fn end(&self) {
        self.0.set(0);
    }

    pub fn note_fetch(&self, request: &FetchRequest, response: &FetchResponse) {
        // A request with the cluster's ID pauses commits, and gets only metadata.
        let mut all = response.responses.iter().flat_map(|topic| &topic.partitions);
        if request.cluster_id.is_none() && all.any(has_records) {
            self.end();
        }
    }

    /// The tool sleeps.
    pub fn charge(&self, world: &World, time: Nanos) -> Result<(), Failure> {
        // Commits cannot be drained while their markers go astray.
        let has_cause = world.scenario.limits.messages_astray > 0
            || !world.members().all(|node| node.listening)
            || world.may_have_lost_replicas();
        let is_busy = world.nodes.iter().any(|node| node.platter.ready() > 0);
        match has_cause {
            true => self.end(),
            false if is_busy => {}
            false => self.0.update(|slept| slept + time.min(BACKOFF_MAX)),
        }
        match self.0.get() {
            slept if slept > WAIT_MAX => {
                let what = format!("a tool has waited {} ms without copying anything", slept / MS);
                Err(Failure::new(ADVANCES, what))
            }
            _ => Ok(()),
        }
    }
}
