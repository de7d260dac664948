//! The check `tiers_whole`: manifests against the bucket, at every commit and at rest.

mod listing;

pub(super) use listing::Listing;

use super::World;
use super::audit::PATIENCE;
use super::store::{LATE_MAX, TieredLog, changed_key};
use crate::check::TIERS;
use crate::failure::Failure;
use crate::heap::{MS, SECOND};
use sordini_btree::BTreeMap;
use sordini_core::metadata::FeatureLevel;
use sordini_core::metadata::remote::{CHUNK_PREFIX, ChunkName, Manifest, Owner};
use sordini_core::seam::store::StoreRequest;
use sordini_wire::batch::split;

/// The rate at which the scrub reads objects.
const SCRUB_BYTES_PER_S: u64 = 16 << 10;

impl World {
    /// After a node's turn: each manifest is dense, and the bucket has all that it lists.
    pub(super) fn check_manifests(&mut self, id: u32) -> Result<(), Failure> {
        let metadata = self.nodes[id as usize].shard.node().metadata();
        let known = &mut self.store.listed.0;
        if !self.scenario.broker.remote.is_writable() || metadata.end() <= *known {
            if metadata.end() < *known {
                self.note_untiered_starts(id);
            }
            return Ok(());
        }
        let is_restored = std::mem::replace(known, metadata.end()).0 == 0;
        let mut gaps = Vec::new();
        self.store.follow_manifests(metadata)?;
        self.store.owner = metadata.store_owner().unwrap_or_default().number;
        self.store.logs.values_mut().for_each(|log| log.start = None);
        for (place, manifest) in metadata.manifests() {
            self.looks.entry(TIERS).or_default().judge();
            if !is_dense(manifest) {
                return Err(Failure::new(TIERS, format!("a gap or an overlap in {manifest:?}")));
            }
            if let Some(topic) = metadata.topic_by_id(place.0) {
                let log = TieredLog { name: topic.name.to_string(), start: Some(manifest.start.0) };
                self.store.logs.insert(place, log);
            }
            for chunk in manifest.chunks.iter().filter(|chunk| chunk.bytes == 0) {
                gaps.push((place, chunk.name.base.max(manifest.start).0..chunk.next.0));
            }
            self.store.uploads.on_manifest(place, manifest);
        }
        for (place, offsets) in gaps {
            if is_restored {
                self.store.losses.inherit(place, offsets.clone());
            }
            if !self.store.losses.covers(place, offsets.clone()) {
                let what = format!("{place:?} has a gap at {offsets:?}, where no object was lost");
                return Err(Failure::new(TIERS, what));
            }
            self.give_up_offsets(place, offsets);
        }
        self.give_up_lost_chunks();
        self.check_cuts(id)
    }

    /// No request removes an object that is listed, or changes one that is not ours.
    pub(super) fn check_deletion(&self, node: u32, request: &StoreRequest) -> Result<(), Failure> {
        let Some(key) = changed_key(request) else { return Ok(()) };
        let is_needed = self.store.listed.1.contains(key) || self.store.cuts.named.contains(key);
        let is_deleted = matches!(request, StoreRequest::Delete { .. });
        let verb = if is_deleted { "deleted" } else { "overwrote" };
        match is_needed && is_deleted || self.store.is_foreign(key) {
            true => Err(Failure::new(TIERS, format!("node {node} {verb} {key}, which must stay"))),
            false => Ok(()),
        }
    }

    /// Once faults have ended, the history leaves the disks, and all garbage the bucket.
    pub(super) fn audit_store(&mut self) -> Result<(), Failure> {
        let settings = &self.scenario.broker.remote;
        if !settings.is_writable() || self.nodes.iter().all(|node| !node.listening) {
            return Ok(());
        }
        // The scrub lists one page in a round, and may have to finish an earlier listing first.
        let pages = (self.store.bucket.objects.len() / self.store.bucket.page_keys) as u64;
        let round = settings.interval_ms.max(100) * MS;
        let rounds = (120 + 2 * pages) * round;
        // It finds a corrupt object only by reading it, which may take two passes over the bucket.
        let objects = &self.store.bucket.objects;
        let bytes = objects.values().map(|object| object.len() as u64).sum::<u64>();
        let pass = objects.len() as u64 * round + bytes * SECOND / SCRUB_BYTES_PER_S;
        let is_corrupt = self.store.losses.keys().any(|key| objects.contains_key(key));
        let patience = LATE_MAX + PATIENCE + rounds + if is_corrupt { 2 * pass } else { 0 };
        let (since, mut end, mut cleaned) = (self.now, self.now + patience, self.cleaned());
        let lacks_claim = self.store.losses.is_lost(&Owner::key(self.store.owner.max(1)));
        if self.ledger.tolerates("no uploads without a claim", lacks_claim) {
            return Ok(());
        }
        self.ledger
            .tolerates("no recovery point without a controller or level 4", self.may_lack_cuts());
        let earlier = self.store.bucket.objects.keys().cloned().collect();
        while let Some(what) = self
            .leaked_chunk()
            .or_else(|| self.local_history())
            .or_else(|| self.pending_upkeep())
            .or_else(|| self.unsettled_cuts(since, &earlier))
        {
            // Each pass of a slow cleaner causes a new recovery point.
            if std::mem::replace(&mut cleaned, self.cleaned()) < cleaned {
                end = self.now + patience;
            }
            if self.now > end {
                return Err(Failure::new(TIERS, what));
            }
            self.pause(SECOND)?;
        }
        let is_partial = self.newest_cut().is_some_and(|cut| !cut.is_complete());
        self.ledger.tolerates("a recovery point without a lost or corrupt partition", is_partial);
        self.check_markers()?;
        Ok(())
    }

    /// A manifest knows the marker of every transaction that is open after its last chunk.
    fn check_markers(&self) -> Result<(), Failure> {
        let metadata = self.nodes[self.home(0) as usize].shard.node().metadata();
        for (place, manifest) in metadata.manifests() {
            let Some(chunk) = manifest.chunks.last() else { continue };
            let Some(object) = self.store.stored(&chunk.name.key(place)) else { continue };
            let mut batches = split(object.slice(..chunk.bytes as usize)).unwrap_or_default();
            // A claim may have truncated it.
            if metadata.feature_level() >= FeatureLevel::STORE_REPAIR {
                batches.retain(|batch| batch.next_offset() <= chunk.next.wire());
            }
            let whole = batches.last().is_some_and(|last| last.next_offset() == chunk.next.wire());
            let transactional = batches.iter().filter(|b| whole && b.attributes().transactional());
            let last: BTreeMap<i64, bool> =
                transactional.map(|b| (b.producer_id(), b.attributes().control())).collect();
            // A restore reads no chunk, so it also lists markers that may end nothing.
            let is_restored = chunk.name.owner < self.store.owner;
            for (id, has_ended) in last {
                let is_listed = manifest.markers.iter().any(|marker| marker.producer_id == id);
                if has_ended == is_listed && !(is_listed && is_restored) {
                    return Err(Failure::new(
                        TIERS,
                        format!("the marker of producer {id} in {manifest:?}"),
                    ));
                }
            }
        }
        Ok(())
    }

    fn leaked_chunk(&self) -> Option<String> {
        let is_ours = |key: &&String| {
            key.starts_with(CHUNK_PREFIX)
                && !self.store.is_foreign(key)
                && !self.store.is_left_over(key)
                && !self.is_spared(key)
        };
        let mut keys = self.store.bucket.objects.keys().filter(is_ours);
        let is_held = |key: &str| self.may_lack_partitions() && self.store.cuts.named.contains(key);
        let key = keys.find(|key| {
            !self.store.listed.1.contains(*key)
                && !is_held(key)
                && !self.store.may_be_last_copy(key)
        })?;
        Some(format!("no manifest lists {key}, and it is never deleted"))
    }

    /// Whether a chunk stays because its log has lost those records.
    pub(super) fn is_spared(&self, key: &str) -> bool {
        let mut all = self.nodes.iter().map(|node| node.shard.node().metadata());
        ChunkName::parse(key).is_some_and(|(place, name)| all.any(|m| m.is_spared(place, name)))
    }

    /// A leader with a closed segment that is not uploaded, or with more than its local retention.
    fn local_history(&self) -> Option<String> {
        let nodes = self.nodes.iter().filter(|node| node.listening).map(|node| node.shard.node());
        let mut all = nodes.flat_map(|node| node.partitions().values().map(move |p| (node, p)));
        all.find_map(|(node, partition)| {
            let name = (partition.name.to_string(), partition.index);
            // Uploads stop at corrupt records that no replica can repair.
            let is_blocked = self.ledger.causes.damaged.contains(&name) && self.has_corrupt_disk()
                || partition.last_stable_offset() < partition.end();
            partition.leads().filter(|_| partition.config.uploads() && !is_blocked)?;
            let end = node.metadata().manifest(partition.place()).map(|manifest| manifest.end);
            let segments = node.storage().segments(partition.log).iter();
            let kept: Vec<_> =
                segments.filter(|s| s.bytes > 0 && s.next > partition.start()).collect();
            let rest: u64 = kept.iter().skip(1).map(|segment| segment.bytes).sum();
            // A restore may have left a hole before the only segment.
            let has_history = kept.len() > 1 || end < Some(partition.start());
            let is_late = end < Some(kept.last()?.base) && has_history
                || partition.config.tiering.local_bytes.is_some_and(|limit| rest >= limit);
            is_late.then(|| format!("{name:?} is uploaded up to {end:?}, and keeps {kept:?}"))
        })
    }
}

fn is_dense(Manifest { start, end, chunks, .. }: &Manifest) -> bool {
    chunks.first().is_none_or(|first| (first.name.base..first.next).contains(start))
        && chunks.is_sorted_by(|a, b| a.next == b.name.base)
        && chunks.last().map_or(*start, |last| last.next) == *end
}
