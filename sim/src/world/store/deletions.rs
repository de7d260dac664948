//! The check `records_kept`: no deletion removes the last copy of a record that must stay.
//!
//! It reads the deleted object and the rest of the bucket itself, and asks the ledger what may
//! expire. What the broker takes for garbage plays no part.

use crate::check::KEPT;
use crate::failure::Failure;
use crate::ledger::RecordId;
use crate::store::objects;
use crate::world::World;
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{CUT_PREFIX, partition_prefix};
use sordini_wire::batch::Batch;

/// A partition that has or had a manifest, as of the newest committed metadata.
#[derive(Clone, Debug)]
pub(in crate::world) struct TieredLog {
    /// Its topic.
    pub name: String,
    /// Its log start offset; none once its topic is deleted.
    pub start: Option<u64>,
}

impl World {
    /// A node's Delete is about to take effect.
    pub(super) fn check_records_kept(&mut self, node: u32, key: &str) -> Result<(), Failure> {
        let is_earlier = objects::owner_of(key).is_some_and(|number| number < self.store.owner);
        let is_given_up = self.store.is_cleaned && (is_earlier || self.is_spared(key));
        let Some(object) = self.store.intact(key).filter(|_| !is_given_up) else { return Ok(()) };
        self.looks.entry(KEPT).or_default().judge();
        let fail = |why: &str| Err(Failure::new(KEPT, format!("node {node} deleted {key}, {why}")));
        if self.store.is_left_over(key) {
            return fail("which a predecessor wrote, and no manifest of this cluster has listed");
        }
        let Some((place, name)) = objects::name_of(key) else { return Ok(()) };
        let Some((topic, start, local_start)) = self.starts_of(place) else { return Ok(()) };
        if self.store.returned_chunks.contains(key)
            && !self.store.is_cleaned
            && let Some((_, offsets)) = objects::offsets(key, object)
            && (self.store.listing.chunks_from(place, start.max(offsets.start)).iter())
                .any(|chunk| chunk.is_gap() && chunk.name.base.0 < offsets.end)
            && start < offsets.end
        {
            return fail("which has returned after its skip, and has the records of a gap");
        }
        let cleared = self.start_after_clearing(node, place).unwrap_or(u64::MAX);
        let mut copied = 0..0;
        for batch in objects::batches(object) {
            let last = batch.next_offset() as u64 - 1;
            if last < name.base.0 || last >= local_start || copied.contains(&last) {
                continue;
            }
            if (last < start || last >= cleared) && self.may_be_deleted(&topic, &batch) {
                continue;
            }
            if let Some(offsets) = self.other_copy(key, place, last) {
                copied = offsets;
            } else if !self.store.losses.covers(place, last..last + 1) {
                return fail(&format!("the last copy of offset {last} of {topic}-{}", place.1));
            } else if let Some(lost) = self.unread_successor(key, place, last) {
                return fail(&format!("the last copy of offset {last}, although {lost} is lost"));
            } else {
                *self.ledger.causes.tolerated.entry(LOST_TWIN).or_default() += 1;
            }
        }
        Ok(())
    }

    /// A partition's topic, its log start offset, and the offset below which a replica has dropped
    /// its records. `None` if it has never had a manifest, or its topic is deleted.
    pub(super) fn starts_of(&self, place: PartitionId) -> Option<(String, u64, u64)> {
        let log = self.store.logs.get(&place)?;
        let replicas = self.nodes.iter().flat_map(|node| node.shard.node().partitions().values());
        let replicas = replicas.filter(|replica| replica.place() == place);
        // Once tiering is turned off, the manifest no longer follows the start.
        let (start, local_start) = replicas.fold((log.start?, 0), |(start, local), replica| {
            let own = if replica.has_manifest() { replica.log_start().0 } else { 0 };
            (own.max(start), replica.start().0.max(local))
        });
        let deleted = self.store.evidence.untiered_starts.get(&place).copied().unwrap_or(0);
        Some((log.name.clone(), start.max(deleted), local_start))
    }

    /// Where a node's own records begin, if a user has turned tiering off and asked for deletion.
    /// An earlier leader may have offloaded more, but this one still serves those.
    fn start_after_clearing(&self, node: u32, place: PartitionId) -> Option<u64> {
        let mut replicas = self.nodes[node as usize].shard.node().partitions().values();
        let led = replicas.find(|replica| replica.place() == place && replica.leads().is_some())?;
        let tiering = led.config.tiering;
        (!tiering.is_enabled && tiering.deletes_on_disable).then(|| led.start().0)
    }

    /// Whether retention or a client may have raised the log start offset beyond a batch.
    fn may_be_deleted(&self, topic: &str, batch: &Batch) -> bool {
        let ledger = &self.ledger;
        let acknowledged = || {
            let record = batch.records(1 << 24).ok()?.map_while(Result::ok).last()?;
            let sent = ledger.of(RecordId::of(&record.value?)?)?;
            let is_here = ledger.topics[usize::from(sent.part.topic.0)].name == topic;
            (is_here && sent.sure() == Some(record.offset)).then_some((sent.part, record.offset))
        };
        ledger.retention.is_on()
            || ledger.expiring.contains_key(topic)
            || acknowledged().is_none_or(|(part, offset)| offset < ledger.start_max(part))
    }

    /// The offsets of another intact object that has this one.
    fn other_copy(
        &self,
        key: &str,
        place: PartitionId,
        offset: u64,
    ) -> Option<std::ops::Range<u64>> {
        let (store, chunks) = (&self.store, partition_prefix(place));
        [format!("{CUT_PREFIX}{chunks}"), chunks].into_iter().rev().find_map(|prefix| {
            let earlier =
                store.bucket.objects.range(prefix.clone()..format!("{prefix}{offset:020}~"));
            let intact = earlier.filter(|(other, _)| *other != key && !store.losses.is_lost(other));
            let all = intact.rev().filter_map(|(other, object)| objects::offsets(other, object));
            all.map(|(_, offsets)| offsets).find(|offsets| offsets.contains(&offset))
        })
    }
}

/// The loss has followed the read that the cluster relies on, or the operator has accepted it.
const LOST_TWIN: &str = "a deleted batch whose other copy the store has lost";

#[cfg(test)]
mod tests {
    use crate::heap::SECOND;
    use crate::scenario::Scenario;
    use crate::world::World;
    use sordini_core::metadata::remote::ChunkName;
    use std::sync::Arc;

    const OFFLOADED: &str = r#"
title = "records leave the disk"
topic = { name = "t", partitions = 1 }
[[load]]
kind = "tiering"
local = "nothing"
rate = "50/s"
[[load]]
kind = "produce"
rate = "100/s"
"#;

    #[test]
    fn only_the_ledger_or_another_copy_excuses_a_deletion() {
        let mut world = World::new(0, Arc::new(Scenario::parse("", OFFLOADED).unwrap()));
        world.pause(2 * SECOND).unwrap();
        world.store.bucket.objects.retain(|key, _| world.store.listed.1.contains(key));
        let key = world.store.listed.1.first().expect("a chunk was uploaded").clone();
        let (place, name) = ChunkName::parse(&key).unwrap();
        let found = world.check_records_kept(0, &key).expect_err("it is the last copy");
        assert!(found.what.contains("the last copy of offset"), "{found}");

        // A log start offset that the broker has raised by itself is no excuse.
        let mut raised = world.clone();
        raised.store.logs.get_mut(&place).unwrap().start = Some(u64::MAX);
        assert!(raised.check_records_kept(0, &key).is_err());
        raised.ledger.retention.bytes = Some(0);
        assert!(raised.check_records_kept(0, &key).is_ok());

        let copy = world.store.bucket.objects[&key].clone();
        world.store.bucket.objects.insert(name.tail_key(place), copy);
        assert!(world.check_records_kept(0, &key).is_ok());
    }
}
