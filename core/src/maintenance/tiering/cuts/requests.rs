//! The open requests of an attempt: one for each partition, repeated until it has a response.

use crate::context::Context;
use crate::maintenance::tiering::Output;
use crate::metadata::PartitionId;
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};

/// The longest time between two repetitions, ms.
const REPEAT_MS_MAX: u64 = 1000;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    open: BTreeMap<LogId, Request>,
    due: BTreeSet<(Mono, LogId)>,
    serial: u64,
}

#[derive(Clone, Debug)]
struct Request {
    place: PartitionId,
    serial: u64,
    body: CutBody,
    due: Mono,
    repeat_ms: u64,
}

impl Requests {
    pub fn add(&mut self, log: LogId, place: PartitionId, body: CutBody) {
        // A coordinator drops a pause while it writes markers, and commits wait meanwhile.
        let repeat_ms =
            if matches!(body, CutBody::Pause { .. } | CutBody::Trace { .. }) { 4 } else { 100 };
        self.serial += 1;
        let (serial, due) = (self.serial, Mono(0));
        self.open.insert(log, Request { place, serial, body, due, repeat_ms });
        self.due.insert((due, log));
    }

    /// The partition of a response, unless it is late or a duplicate.
    pub fn complete(&mut self, response: &CutMessage) -> Option<PartitionId> {
        self.open.get(&response.log).filter(|request| request.serial == response.serial)?;
        let request = self.open.remove(&response.log)?;
        self.due.remove(&(request.due, response.log));
        Some(request.place)
    }

    /// A partition that has yet to respond.
    pub fn first(&self) -> Option<PartitionId> {
        self.open.values().next().map(|request| request.place)
    }

    /// Gives up on all, and returns their partitions.
    pub fn abandon(&mut self) -> Vec<PartitionId> {
        self.due.clear();
        std::mem::take(&mut self.open).into_values().map(|request| request.place).collect()
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.due.first().map(|(due, _)| *due)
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
            let Some(&(due, log)) = self.due.first().filter(|(due, _)| *due <= cx.now()) else {
                return;
            };
            self.due.remove(&(due, log));
            let request = self.open.get_mut(&log).expect("it is due");
            if replicas.metadata.partition_at(request.place).is_none() {
                self.open.remove(&log);
                continue;
            }
            request.due = cx.now().after_ms(request.repeat_ms);
            request.repeat_ms = (request.repeat_ms * 3 / 2).min(REPEAT_MS_MAX);
            self.due.insert((request.due, log));
            let leader = match cx.local.is_clustered() {
                true => replicas.leader_of(log).map(|(node, _)| node),
                false => Some(cx.local.me()),
            };
            let message =
                CutMessage { cut, serial: request.serial, log, body: request.body.clone() };
            out.extend(leader.map(|leader| Output::Cut(leader, message)));
        }
    }
}
