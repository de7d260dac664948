//! How far a log's start may move, where that depends on a moment that no client sees.

use super::World;
use crate::scenario::Tool;
use sordini_core::metadata::MetadataRecord;
use sordini_core::metadata::remote::Change;

impl World {
    /// After a node's turn.
    pub(super) fn follow_starts(&mut self, id: u32) {
        let node = self.nodes[id as usize].shard.node();
        // Compaction may shrink what `retention.bytes` has kept, so the final size says nothing.
        for (topic, known) in self.ledger.table_deletions.iter_mut() {
            let Some(mut left) = known.size_limit else { continue };
            let log = node.metadata().topic(topic).and_then(|t| t.partition(0)).map(|p| p.log);
            let Some(log) = log.filter(|log| node.storage().contains(*log)) else { continue };
            for segment in node.storage().segments(log).iter().rev() {
                if left == 0 {
                    known.oversized_below = known.oversized_below.max(segment.next.wire());
                    break;
                }
                left = left.saturating_sub(segment.bytes);
                if left == 0 {
                    known.oversized_below = known.oversized_below.max(segment.base.wire());
                }
            }
        }
        // A stopped node's directory cannot tell whether its last metadata were committed.
        let is_restored = self.scenario.tool == Some(Tool::Restore);
        for (_, record) in node.metadata().tail().take_while(|_| is_restored) {
            if let MetadataRecord::ManifestUpdated { update } = record
                && let Change::Start { start } | Change::Clear { start } = update.change
            {
                let logged = self.store.logged_starts.entry(update.place).or_default();
                *logged = start.0.max(*logged);
            }
        }
    }
}
