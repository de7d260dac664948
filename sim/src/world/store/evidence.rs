//! The check `records_kept` where objects are lost: the cluster drops a copy only after it has read
//! the other one. Only a loss that follows that read excuses it.

use super::Store;
use crate::check::KEPT;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::store::objects::{self, Kind};
use crate::world::World;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::PartitionId;
use sordini_core::seam::store::{StoreOk, StoreResult};

/// Unless a fault delays it, a deletion follows its read within this time.
const RACE: Nanos = SECOND / 2;

/// What the cluster has read of its chunks.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    /// When each was last read while it was intact.
    intact_at: BTreeMap<String, Nanos>,
    /// Those that were read intact: in full, or as a replacement before it was listed.
    readable: BTreeSet<String>,
    /// Those from before a restore, which this cluster's disks need never have had.
    pub inherited: BTreeSet<String>,
    /// The log start offsets of leaders that had not yet learned of tiering, and so could only
    /// delete records, not offload them.
    pub untiered_starts: BTreeMap<PartitionId, u64>,
    /// When the last pause of a node ended.
    pub resumed_at: Option<Nanos>,
}

impl World {
    /// After the turn of a node whose metadata lag.
    pub(in crate::world) fn note_untiered_starts(&mut self, id: u32) {
        let replicas = self.nodes[id as usize].shard.node().partitions().values();
        for led in replicas.filter(|replica| replica.leads().is_some() && !replica.is_tiered()) {
            let start = self.store.evidence.untiered_starts.entry(led.place()).or_default();
            *start = led.start().0.max(*start);
        }
    }

    /// A node reads an object. No chunk may have left the disks that could never be read.
    pub(super) fn check_read(
        &mut self,
        key: &str,
        at: u64,
        result: &StoreResult,
    ) -> Result<(), Failure> {
        let store = &mut self.store;
        let Some(stored) = store.stored(key).filter(|_| Kind::Chunk.has(key)).cloned() else {
            return Ok(());
        };
        let rest = stored.get(at as usize..).unwrap_or_default();
        let least = if store.listed.1.contains(key) { stored.len() } else { 1 };
        if let Ok(StoreOk::Bytes(read)) = result
            && read.len() >= least
            && rest.starts_with(read)
        {
            store.evidence.readable.insert(key.into());
        }
        if !store.losses.is_lost(key) {
            store.evidence.intact_at.insert(key.into(), self.now);
            return Ok(());
        }
        let is_own = store.listed.1.contains(key) && objects::owner_of(key) == Some(store.owner);
        if !is_own
            || store.evidence.inherited.contains(key)
            || store.evidence.readable.contains(key)
        {
            return Ok(());
        }
        let Some((place, name)) = objects::name_of(key) else { return Ok(()) };
        self.looks.entry(KEPT).or_default().judge();
        let starts = self.starts_of(place);
        let has_left = starts.is_some_and(|(_, start, local)| start.max(name.base.0) < local);
        // After an unclean election, a short log continues at its manifest's end.
        let is_unclean = self.scenario.mentions("unclean");
        match has_left && !is_unclean && !self.may_have_lost_replicas() {
            true => {
                Err(Failure::new(KEPT, format!("{key} has left the disks, and was never readable")))
            }
            false => Ok(()),
        }
    }

    /// The lost chunk with this offset, unless it was read just before the deletion of `key`.
    pub(super) fn unread_successor(
        &self,
        key: &str,
        place: PartitionId,
        offset: u64,
    ) -> Option<String> {
        let store = &self.store;
        let chunk =
            store.listing.chunks_from(place, offset).first().filter(|c| c.name.base.0 <= offset)?;
        let successor = chunk.name.key(place);
        // A void upload promises nothing.
        let is_due = store.ever_listed.contains(key) || Kind::Tail.has(key);
        let read_at = store.evidence.intact_at.get(&successor).copied().unwrap_or(0);
        let is_race = self.now < read_at + RACE
            || self.was_store_troubled(read_at)
            || self.was_store_slow(read_at)
            || store.evidence.resumed_at >= Some(read_at);
        (is_due && !chunk.is_gap() && !is_race).then_some(successor)
    }
}

impl Store {
    /// Whether a chunk or tail begins before the end of a gap or of a lost chunk, so that its key
    /// does not rule out that it has their records. Tails also stay beside a kept cut's lost one.
    pub(in crate::world) fn may_be_last_copy(&self, key: &str) -> bool {
        objects::name_of(key).is_some_and(|(place, name)| {
            let mut later = self.listing.chunks_from(place, name.base.0).iter();
            later.any(|chunk| chunk.is_gap() || self.losses.is_lost(&chunk.name.key(place)))
                || Kind::Tail.has(key)
                    && self
                        .losses
                        .keys()
                        .filter(|lost| self.cuts.named.contains(*lost))
                        .any(|lost| objects::name_of(lost).is_some_and(|(of, _)| of == place))
        })
    }

    /// Whether a listed chunk was merged from others, which are all intact.
    pub(in crate::world) fn has_all_parts(&self, key: &str) -> bool {
        let listed = self.stored(key).filter(|_| self.listed.1.contains(key));
        let Some((place, offsets)) = listed.and_then(|object| objects::offsets(key, object)) else {
            return false;
        };
        let replaced = self.ever_listed.difference(&self.listed.1);
        let parts = replaced.filter_map(|part| objects::offsets(part, self.intact(part)?));
        let parts = parts.filter(|(of, part)| *of == place && *part != offsets);
        parts.fold(
            offsets.start,
            |at, (_, part)| if part.start == at && at < offsets.end { part.end } else { at },
        ) == offsets.end
    }
}
