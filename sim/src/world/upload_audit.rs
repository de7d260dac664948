//! The check `tiers_whole` for new chunks: none is stale, and no recovery point races with one.

use crate::check::TIERS;
use crate::failure::Failure;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::remote::{ChunkName, Manifest};
use sordini_core::metadata::{Metadata, PartitionId};
use sordini_log::Offset;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Uploads {
    /// The last chunk that each node has sent for a partition, and how many tails since.
    last: BTreeMap<(u32, PartitionId), (ChunkName, u32)>,
    /// The last tail that each node has sent for a partition.
    tails: BTreeMap<(u32, PartitionId), ChunkName>,
    /// Chunks that were uncommitted when their node began a tail.
    overtaken: BTreeSet<ChunkName>,
    /// The last committed change of each manifest.
    changed_at: BTreeMap<PartitionId, Offset>,
}

impl Uploads {
    /// A node with these metadata sends an object.
    pub fn on_put(&mut self, node: u32, metadata: &Metadata, key: &str) {
        if let Some((place, name)) = ChunkName::parse(key) {
            self.last.insert((node, place), (name, 0));
        } else if let Some((place, tail)) = ChunkName::parse_tail(key)
            // A retry is no new tail.
            && self.tails.insert((node, place), tail) != Some(tail)
            && let Some((name, tails)) = self.last.get_mut(&(node, place))
        {
            *tails += 1;
            // The first tail may have begun before the chunk.
            if *tails > 1 && metadata.manifest(place).is_some_and(|m| m.end <= name.base) {
                self.overtaken.insert(*name);
            }
        }
    }

    /// A committed manifest has gained this chunk.
    pub fn check_added(&self, place: PartitionId, name: ChunkName) -> Result<(), Failure> {
        let what = if self.changed_at.get(&place).is_some_and(|at| name.seen <= *at) {
            "is listed after it became garbage"
        } else if self.overtaken.contains(&name) {
            "was in flight while a recovery point uploaded the same partition"
        } else {
            return Ok(());
        };
        Err(Failure::new(TIERS, format!("{} {what}", name.key(place))))
    }

    /// A manifest is committed, and its new chunks are checked.
    pub fn on_manifest(&mut self, place: PartitionId, manifest: &Manifest) {
        self.changed_at.insert(place, manifest.changed_at);
    }
}
