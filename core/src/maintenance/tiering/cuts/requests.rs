//! The open requests of an attempt: one for each partition, repeated until it has a response.

use crate::base::{Backoff, Outstanding};
use crate::context::Context;
use crate::maintenance::tiering::Output;
use crate::metadata::PartitionId;
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use sordini_log::{LogId, Mono};

/// The longest time between two repetitions, ms.
const REPEAT_MS_MAX: u64 = 1000;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests(Outstanding<LogId, (PartitionId, CutBody)>);

impl Requests {
    pub fn add(&mut self, log: LogId, place: PartitionId, body: CutBody) {
        // A coordinator drops a pause while it writes markers, and commits wait meanwhile.
        let repeat_ms =
            if matches!(body, CutBody::Pause { .. } | CutBody::Trace { .. }) { 4 } else { 100 };
        self.0.insert(log, (place, body), Backoff::new(repeat_ms, REPEAT_MS_MAX).with_growth(150));
    }

    /// The partition of a response, unless it is late or a duplicate.
    pub fn complete(&mut self, response: &CutMessage) -> Option<PartitionId> {
        self.0.complete(&response.log, response.serial).map(|(place, _)| place)
    }

    /// A partition that has yet to respond.
    pub fn first(&self) -> Option<PartitionId> {
        self.0.iter().next().map(|(_, (place, _))| *place)
    }

    /// Gives up on all, and returns their partitions.
    pub fn abandon(&mut self) -> Vec<PartitionId> {
        let places = self.0.iter().map(|(_, (place, _))| *place).collect();
        self.0.clear();
        places
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.0.deadline()
    }

    /// Sends a slice of those that are due, and drops those of deleted topics.
    pub fn flush(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        cut: u64,
        out: &mut Vec<Output>,
    ) {
        for _ in 0..cx.local.limits.scan_items_max {
            let Some((log, serial, (place, body))) = self.0.next_due(cx.now()) else { return };
            if replicas.metadata.partition_at(*place).is_none() {
                self.0.remove(&log);
                continue;
            }
            let leader = match cx.local.is_clustered() {
                true => replicas.leader_of(log).map(|(node, _)| node),
                false => Some(cx.local.me()),
            };
            let message = CutMessage { cut, serial, log, body: body.clone() };
            out.extend(leader.map(|leader| Output::Cut(leader, message)));
        }
    }
}
