//! The check `kafka_loads`: Kafka can load what the coordinators wrote to `__consumer_offsets`.

use super::World;
use super::auditor::only;
use crate::failure::Failure;
use crate::load::wire;
use sordini_core::group::kafka::Replay;
use sordini_core::metadata::OFFSETS_TOPIC;
use sordini_wire::batch::split;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::primitive::Records;

const CHECK: &str = "kafka_loads";

impl World {
    /// Replays each partition by Kafka's rules. It changes the world, so it runs on a fork.
    pub(super) fn audit_group_records(&mut self) -> Result<(), Failure> {
        let is_one_broker = self.scenario.cluster || self.nodes.len() == 1;
        if !is_one_broker || self.nodes[0].is_lost() {
            return Ok(());
        }
        let metadata = self.nodes[self.home(0) as usize].shard.node().metadata();
        let partitions = metadata.topic(OFFSETS_TOPIC).map_or(0, |topic| topic.partitions.len());
        // A coordinator skips corrupt records, and an image may be of an earlier release.
        let is_excused = self.ledger.groups.damaged || self.scenario.image.is_some();
        for partition in 0..partitions as i32 {
            if !self.looks.entry(CHECK).or_default().excuses(is_excused) {
                self.replay_as_kafka(partition)?;
            }
        }
        Ok(())
    }

    /// Stops at the first gap. Unit tests cover compaction, at every point of a history.
    fn replay_as_kafka(&mut self, partition: i32) -> Result<(), Failure> {
        let (mut replay, mut next) = (Replay::default(), 0);
        loop {
            let request = wire::fetch(OFFSETS_TOPIC, partition, next, 1 << 20, 0);
            let records = self.query(CHECK, (&request, 10), |r: FetchResponse| {
                let data = only(r.responses).and_then(|topic| only(topic.partitions)).ok();
                Ok(data.and_then(|data| data.records.as_ref().and_then(Records::contiguous)))
            })?;
            let batches = split(records.flatten().unwrap_or_default()).unwrap_or_default();
            if batches.is_empty() {
                return Ok(());
            }
            for batch in batches {
                let is_whole =
                    i64::from(batch.header().records_count()) == batch.next_offset() - next;
                if batch.base_offset() != next || !is_whole {
                    return Ok(());
                }
                next = batch.next_offset();
                let records = batch.records(batch.bytes().len()).into_iter().flatten().flatten();
                for record in records.filter(|_| !batch.attributes().control()) {
                    replay.take(record.key.unwrap_or_default(), record.value).map_err(|why| {
                        let place = format!("{OFFSETS_TOPIC}-{partition} at {}", record.offset);
                        Failure::new(CHECK, format!("Kafka cannot load {place}: {why}"))
                    })?;
                }
            }
        }
    }
}
