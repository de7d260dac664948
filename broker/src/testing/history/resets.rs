//! Recognizes `auto.offset.reset`: a group has no committed offset, so its consumer looks up an
//! offset of the log, and fetches from there.

use super::decode::Partition;
use super::ledger::{ENTRY_BYTES, Origin, Tick};
use std::collections::HashMap;
use std::sync::Arc;

/// The first Fetch from where a group was reset to.
pub(super) struct Reset {
    pub origin: Origin,
    pub tick: Tick,
    pub group: Arc<str>,
    pub partition: Partition,
    pub offset: i64,
}

/// A lookup of a group's offset that found none.
struct Pending {
    group: Arc<str>,
    /// What ListOffsets has returned to that client since.
    listed: Option<i64>,
}

#[derive(Default)]
pub(super) struct Resets {
    pub all: Vec<Reset>,
    /// By client ID and partition.
    pending: HashMap<(Arc<str>, Partition), Pending>,
    pub bytes: usize,
}

impl Resets {
    /// An OffsetFetch has returned `offset`, which is negative if nothing is committed.
    pub fn looked_up(&mut self, client: &Arc<str>, group: &Arc<str>, at: &Partition, offset: i64) {
        let key = (client.clone(), at.clone());
        if offset >= 0 {
            self.pending.remove(&key);
        } else if self.pending.insert(key, Pending { group: group.clone(), listed: None }).is_none()
        {
            self.bytes += 2 * ENTRY_BYTES + client.len() + group.len() + at.topic.len();
        }
    }

    /// A ListOffsets has returned `offset`.
    pub fn listed(&mut self, client: &Arc<str>, at: &Partition, offset: i64) {
        if let Some(pending) = self.pending.get_mut(&(client.clone(), at.clone())) {
            pending.listed = Some(offset);
        }
    }

    pub fn fetch(&mut self, origin: &Origin, tick: Tick, offsets: &[(Partition, i64)]) {
        for (partition, offset) in offsets {
            let key = (origin.client.clone(), partition.clone());
            // From any other offset, the application has chosen its position itself.
            if self.pending.get(&key).is_some_and(|pending| pending.listed.is_some())
                && let Some(Pending { group, listed }) = self.pending.remove(&key)
                && listed == Some(*offset)
            {
                let (origin, partition) = (origin.clone(), key.1);
                self.all.push(Reset { origin, tick, group, partition, offset: *offset });
            }
        }
    }
}
