//! Consumers whose fetches succeed, but bring nothing of a partition that has records for them.

use super::clients::topic_of;
use super::tap::{Exchange, Tap};
use super::{Party, Survey, Tries};
use crate::check::ADVANCES;
use crate::failure::Failure;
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
    /// While it has local records: how many more responses may serve other partitions instead.
    turns_left: Option<usize>,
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
    /// Fails if a partition misses its turn.
    pub fn on_exchange(&mut self, world: &World, exchange: &Exchange<'_>) -> Result<(), Failure> {
        let Some((request, response)) = exchange.bodies::<FetchRequest, FetchResponse>() else {
            return Ok(());
        };
        let node = &world.nodes[exchange.request.node as usize];
        if !node.up || response.error_code != 0 {
            self.0.clear();
            return Ok(());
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
                    position.turns_left = None;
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
        let is_in_session_order = is_incremental
            && response.throttle_time_ms == 0
            && !results.keys().any(|log| is_served(log) && is_old(log));
        let (others, serves_any) = (self.0.len().saturating_sub(1), all.clone().any(has_records));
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
            // A served partition goes to the end of its session, so each other one is ahead once.
            let is_passed_over = is_in_session_order
                && !results.get(log).is_some_and(|data| has_records(data) || is_redirected(data))
                && led.filter(|p| p.knows_log_start()).is_some_and(|p| {
                    (p.start().wire()..p.last_stable_offset().wire()).contains(&position.offset)
                });
            position.turns_left = match position.turns_left {
                _ if !is_passed_over => None,
                None => Some(others),
                Some(0) if serves_any => {
                    let (name, id) = (world.partition_name(*log), request.session_id);
                    let what = format!("fetch session {id} serves others twice before {name}");
                    return Err(Failure::new(ADVANCES, what));
                }
                Some(left) => Some(left - usize::from(serves_any)),
            };
            if is_cut_short || is_crowded_out || is_served(log) || end <= Some(position.offset) {
                position.restart();
                continue;
            }
            // A response that omits the partition may be older than the records.
            if std::mem::replace(&mut position.is_behind, true) || results.contains_key(log) {
                position.misses.add(world.now);
            }
        }
        Ok(())
    }
}

pub(in crate::world) fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| records.contiguous().is_none_or(|b| !b.is_empty()))
}

pub(super) fn is_redirected(data: &PartitionData) -> bool {
    data.error_code != 0 || data.preferred_read_replica >= 0 || data.diverging_epoch.end_offset >= 0
}

pub(super) fn survey(survey: &mut Survey<'_>, taps: &BTreeMap<ConnId, Tap>) {
    let calm = survey.calm;
    for (conn, tap) in taps {
        for (log, position) in tap.fetches.0.iter().filter(|(_, position)| position.is_behind) {
            let node = calm.node(position.node);
            let Some(core) = node.map(|node| node.shard.node()) else { continue };
            let Some(partition) = core.partitions().get(log) else { continue };
            // A merge replaces the chunk, and voids what was read of it.
            let manifest = core.metadata().manifest(partition.place());
            let mut chunks = manifest.iter().flat_map(|manifest| &manifest.chunks);
            let chunk = chunks.find(|chunk| position.offset < chunk.next.wire());
            let mark = position.moves ^ chunk.map_or(0, |chunk| chunk.name.seen.0 << 32);
            survey.note(Party::Consumer(*conn, *log), mark, 0, position.misses);
        }
    }
}
