//! The check `tiers_whole` for the upkeep of the store: at rest, the newest recovery point lacks
//! only unavailable partitions, lost objects are replaced, and small chunks are merged.

use super::Cut;
use crate::fault::FAULTS;
use crate::world::World;
use sordini_core::metadata::FeatureLevel;
use sordini_core::metadata::remote::{Chunk, StaleCause};
use sordini_core::node::Node;
use sordini_core::partition::Partition;

/// So many chunks of similar size make a merged one of eight times that size.
const RUN: usize = 16;

impl World {
    /// The broker of a node, for measurements.
    pub fn broker(&self, id: u32) -> &Node {
        self.nodes[id as usize].shard.node()
    }

    /// The newest kept cut.
    pub(in crate::world) fn newest_cut(&self) -> Option<&Cut> {
        let cuts = &self.store.cuts;
        cuts.all.values().rfind(|cut| cuts.named.contains(&cut.header.id.key())).map(|cut| &**cut)
    }

    /// A partition that the newest cut lacks, although it is available.
    pub(super) fn needlessly_stale(&self) -> Option<String> {
        let cut = self.newest_cut()?;
        cut.index.iter().find_map(|(place, entry)| {
            let (cause, topic) = (entry.stale?.cause, cut.metadata.topic_by_id(place.0)?);
            let is_led = self.leaders().any(|(_, partition)| partition.place() == *place);
            let is_caused = self.has_corrupt_disk()
                || self.may_lack_partitions() && (!is_led || cause == StaleCause::Transactions);
            (!is_caused)
                .then(|| format!("recovery points lack {}-{}: {cause}", topic.name, place.1))
        })
    }

    /// What the cluster has yet to upload again, or to merge.
    pub(in crate::world) fn pending_upkeep(&self) -> Option<String> {
        let may_replace =
            |(node, _): &(&Node, _)| node.metadata().feature_level() >= FeatureLevel::STORE_REPAIR;
        let mut leaders = self.leaders().filter(may_replace).filter(|(_, p)| p.config.uploads());
        self.unreplaced_tail().or_else(|| {
            leaders.find_map(|(node, led)| {
                self.unrepaired_chunk(node, led).or_else(|| self.unmerged_chunks(node, led))
            })
        })
    }

    fn leaders(&self) -> impl Iterator<Item = (&Node, &Partition)> {
        let nodes = self.nodes.iter().filter(|node| node.listening).map(|node| node.shard.node());
        let all = nodes.flat_map(|node| node.partitions().values().map(move |p| (node, p)));
        all.filter(|(_, partition)| partition.leads().is_some())
    }

    fn unreplaced_tail(&self) -> Option<String> {
        let cut = self.newest_cut().filter(|_| !self.may_lack_cuts())?;
        let current = cut.index.iter().filter(|(_, entry)| entry.stale.is_none());
        let tails = current.flat_map(|(at, entry)| entry.tail.iter().map(|c| c.name.tail_key(*at)));
        let key = tails.chain([cut.header.id.key()]).find(|key| self.store.losses.is_lost(key))?;
        Some(format!("{key} is lost, and no recovery point does without it"))
    }

    fn unrepaired_chunk(&self, node: &Node, partition: &Partition) -> Option<String> {
        let manifest = node.metadata().manifest(partition.place())?;
        // Replicas that were compacted before may have other batches than the chunk.
        let is_usable = !self.may_lack_partitions()
            && node.metadata().partition_at(partition.place())?.compaction.point.through.0 == 0;
        // A false confirmation alone loses nothing, since every chunk is read back in time.
        let is_misled = !self.scenario.is_drawn
            && self.scenario.tool.is_none()
            && !self.scenario.faults.is_empty()
            && self.scenario.faults.iter().all(|fault| FAULTS[fault.row].name == "store_lies");
        let was_local = |chunk: &&Chunk| is_misled || chunk.next > partition.start();
        let has_parts = |chunk: &&Chunk| {
            let key = chunk.name.key(partition.place());
            self.store.losses.is_lost(&key) && self.store.has_all_parts(&key)
        };
        let local = manifest.objects().filter(|c| is_usable && (was_local(c) || has_parts(c)));
        let key = local
            .map(|c| c.name.key(partition.place()))
            .find(|key| self.store.losses.is_lost(key))?;
        Some(format!("{key} is lost, and is not uploaded again"))
    }

    fn unmerged_chunks(&self, node: &Node, partition: &Partition) -> Option<String> {
        let (config, place) = (&partition.config, partition.place());
        let chunks = &node.metadata().manifest(place)?.chunks;
        let eighth = |limit: Option<u64>| limit.map_or(u64::MAX, |limit| limit / 8);
        let bytes_max = eighth(config.retention_bytes)
            .min(config.segment_bytes.into())
            .min(self.scenario.limits.chunk_bytes_max);
        let span_ms_max = eighth(config.retention_ms).min(config.segment_ms);
        // With the chunks before and after it.
        let is_mergeable = |window: &&[Chunk]| {
            let (before, run) = (&window[0], &window[1..=RUN]);
            let (total, first) = (run.iter().map(|chunk| chunk.bytes).sum::<u64>(), &run[0]);
            let fits = |chunk: &Chunk| {
                (1..=total / 8).contains(&chunk.bytes)
                    && chunk.next <= partition.start()
                    && chunk.appended_ms.abs_diff(before.appended_ms) <= span_ms_max
                    && (chunk.max_timestamp < 0) == (first.max_timestamp < 0)
                    && !self.store.losses.is_lost(&chunk.name.key(place))
            };
            total <= bytes_max && run.iter().all(fits)
        };
        let window =
            chunks.windows(RUN + 2).find(is_mergeable).filter(|_| !self.may_lack_partitions())?;
        Some(format!("the small chunks from {} on are never merged", window[1].name.key(place)))
    }
}
