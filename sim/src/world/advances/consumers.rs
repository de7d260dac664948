//! Consumers whose fetches succeed, but bring nothing of a partition that has records for them.

use super::clients::topic_of;
use super::delays::{Access, RECOVERY};
use super::tap::{Exchange, Tap};
use super::{Party, Survey, Tries};
use crate::world::World;
use sordini_btree::BTreeMap;
use sordini_core::seam::ConnId;
use sordini_log::LogId;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse, PartitionData};
use sordini_wire::primitive::Uuid;

#[derive(Clone, Copy, Debug, Default)]
struct Position {
    offset: i64,
    /// The node that is asked.
    node: u32,
    /// Changes whenever the consumer moves or gets records.
    moves: u64,
    /// Whether the partition had records at that offset when the last response came.
    is_behind: bool,
    misses: Tries,
}

impl Position {
    fn restart(&mut self) {
        (self.moves, self.is_behind, self.misses) = (self.moves + 1, false, Tries::default());
    }
}

/// The partitions that a connection fetches.
#[derive(Clone, Debug, Default)]
pub(super) struct Session(BTreeMap<LogId, Position>);

impl Session {
    pub fn logs(&self) -> impl Iterator<Item = LogId> {
        self.0.keys().copied()
    }

    /// Returns whether to look now. A slow consumer's next fetch is far away.
    pub fn on_exchange(&mut self, world: &World, exchange: &Exchange<'_>) -> bool {
        let Some((request, response)) = exchange.bodies::<FetchRequest, FetchResponse>() else {
            return false;
        };
        let node = &world.nodes[exchange.request.node as usize];
        if !node.up || response.error_code != 0 {
            self.0.clear();
            return false;
        }
        let core = node.shard.node();
        let log_of = |name: &str, id: Uuid, index: i32| {
            Some(topic_of(core.metadata(), name, id)?.partition(index)?.log)
        };
        let mut order = Vec::new();
        for topic in &request.topics {
            for wanted in &topic.partitions {
                let Some(log) = log_of(&topic.topic, topic.topic_id, wanted.partition) else {
                    continue;
                };
                let position = self.0.entry(log).or_default();
                if position.offset != wanted.fetch_offset {
                    position.restart();
                }
                (position.offset, position.node) = (wanted.fetch_offset, node.id);
                order.push(log);
            }
        }
        let is_incremental = request.session_epoch > 0;
        self.0.retain(|log, _| is_incremental || order.contains(log));
        for topic in &request.forgotten_topics_data {
            for log in
                topic.partitions.iter().filter_map(|p| log_of(&topic.topic, topic.topic_id, *p))
            {
                self.0.remove(&log);
            }
        }

        let mut results = BTreeMap::new();
        for topic in &response.responses {
            for data in &topic.partitions {
                let log = log_of(&topic.topic, topic.topic_id, data.partition_index);
                results.extend(log.map(|log| (log, data)));
            }
        }
        let is_served = |log: &LogId| results.get(log).is_some_and(|data| has_records(data));
        let is_old = |log: &LogId| {
            let both = core.partitions().get(log).zip(self.0.get(log));
            both.is_some_and(|(partition, position)| position.offset < partition.start().wire())
        };
        // The response had room for no more, or was sent early. Offloaded records take turns.
        let all = response.responses.iter().flat_map(|topic| &topic.partitions);
        let is_cut_short = response.throttle_time_ms > 0
            || all.clone().any(is_redirected)
            || results.keys().any(|log| is_served(log) && (is_incremental || is_old(log)));
        let mut is_due = false;
        for (log, position) in &mut self.0 {
            let is_crowded_out = order.iter().take_while(|other| *other != log).any(is_served);
            let is_isolated = request.isolation_level == 1;
            let led = core.partitions().get(log).filter(|partition| partition.leads().is_some());
            let end = led.map(|partition| match (results.get(log), is_isolated) {
                (Some(data), true) => data.last_stable_offset,
                (Some(data), false) => data.high_watermark,
                (None, true) => partition.last_stable_offset().wire(),
                (None, false) => partition.high_watermark().wire(),
            });
            if is_cut_short || is_crowded_out || is_served(log) || end <= Some(position.offset) {
                position.restart();
                continue;
            }
            // A response that omits the partition may be older than the records.
            if std::mem::replace(&mut position.is_behind, true) || results.contains_key(log) {
                position.misses.add(world.now);
                // The first miss counts only if no look spans both it and an earlier cause.
                is_due |= position.misses.0[1].is_none();
                is_due |= position.misses.0[0].is_some_and(|first| first + RECOVERY < world.now);
            }
        }
        is_due
    }
}

pub(in crate::world) fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| records.contiguous().is_none_or(|b| !b.is_empty()))
}

fn is_redirected(data: &PartitionData) -> bool {
    data.error_code != 0 || data.preferred_read_replica >= 0 || data.diverging_epoch.end_offset >= 0
}

pub(super) fn survey(survey: &mut Survey<'_>, taps: &BTreeMap<ConnId, Tap>) {
    let (world, delays) = (survey.world, survey.delays);
    for (conn, tap) in taps {
        for (log, position) in tap.fetches.0.iter().filter(|(_, position)| position.is_behind) {
            let node = Some(&world.nodes[position.node as usize]).filter(|node| node.up);
            let Some(core) = node.map(|node| node.shard.node()) else { continue };
            let Some(partition) = core.partitions().get(log) else { continue };
            // A merge replaces the chunk, and voids what was read of it.
            let manifest = core.metadata().manifest(partition.place());
            let mut chunks = manifest.iter().flat_map(|manifest| &manifest.chunks);
            let chunk = chunks.find(|chunk| position.offset < chunk.next.wire());
            let allowance = || {
                let local = delays.log(world, *log, Access::Serve)?;
                let local = local.and(delays.node(position.node, Access::Serve)?);
                Some(if partition.is_tiered() { local.and(delays.store(world)?) } else { local })
            };
            let mark = position.moves ^ chunk.map_or(0, |chunk| chunk.name.seen.0 << 32);
            survey.note(Party::Consumer(*conn, *log), mark, allowance(), position.misses);
        }
    }
}
