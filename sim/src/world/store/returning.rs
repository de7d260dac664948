//! The check `records_kept` on the disks: a node that starts after the store's loss keeps the
//! offloaded records that it still has.

use super::TieredLog;
use crate::check::KEPT;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::store::objects::Kind;
use crate::world::World;
use sordini_btree::BTreeMap;
use sordini_core::base::store_status::StoreState;
use sordini_core::metadata::{FeatureLevel, PartitionId};
use sordini_log::{LogId, Mono};
use sordini_raft::consensus::ReplicaId;
use std::ops::Range;

/// For so long a node waits for the result of its first check, even with a fast clock.
const FIRST_CHECK: Nanos = 2 * SECOND;
/// For so long it believes that result rather than a peer that is still ready.
const TRUSTED: Nanos = 20 * SECOND;

/// A process that has started while the store was lost.
#[derive(Clone, Debug, Default)]
pub(super) struct Returned {
    at: Nanos,
    /// The offsets of its replicas after its last turn.
    logs: BTreeMap<LogId, (ReplicaId, Range<u64>)>,
}

impl World {
    /// A process starts.
    pub(in crate::world) fn note_return(&mut self, id: u32) {
        self.store.returned.remove(&id);
        if self.is_store_lost() {
            self.store.returned.insert(id, Returned { at: self.now, ..Returned::default() });
        }
    }

    /// Whether the store is lost, and a replica has records that another has offloaded. It must
    /// keep them, so no majority can count on it.
    pub(in crate::world) fn may_keep_last_copy(&self, id: u32, log: LogId) -> bool {
        let replica = |id: u32| self.nodes[id as usize].shard.node().partitions().get(&log);
        self.is_store_lost()
            && replica(id).is_some_and(|own| {
                let mut others = self.nodes.iter().filter_map(|node| replica(node.id));
                own.has_manifest() && others.any(|other| own.start() < other.start().min(own.end()))
            })
    }

    /// Whether that is so for any replica.
    pub(in crate::world) fn has_kept_last_copy(&self) -> bool {
        self.nodes.iter().any(|node| {
            let mut logs = node.shard.node().partitions().values().map(|replica| replica.log);
            logs.any(|log| self.may_keep_last_copy(node.id, log))
        })
    }

    /// Whether it has neither the claim nor the oldest chunk.
    fn is_store_lost(&self) -> bool {
        let oldest = || {
            let first = |(place, log): (&PartitionId, &TieredLog)| {
                let mut chunks = self.store.listing.chunks_from(*place, log.start?).iter();
                Some((*place, chunks.find(|chunk| !chunk.is_gap())?.name))
            };
            let all = self.store.logs.iter().filter_map(first);
            all.min_by_key(|(_, name)| (name.owner, name.seen))
        };
        self.store.losses.has(Kind::Claim)
            && !self.has_claim()
            && oldest()
                .is_some_and(|(at, name)| !self.store.bucket.objects.contains_key(&name.key(at)))
    }

    /// After a node's turn.
    pub(in crate::world) fn check_returned(&mut self, id: u32) -> Result<(), Failure> {
        let Some(Returned { at, logs: before }) = self.store.returned.remove(&id) else {
            return Ok(());
        };
        let node = self.nodes[id as usize].shard.node();
        if !self.is_store_lost() || self.is_keyless(id) || self.store.wrong.contains_key(&id) {
            return Ok(());
        }
        let tiered = node.partitions().values().filter(|replica| replica.has_manifest());
        let logs = BTreeMap::from_iter(tiered.map(|replica| {
            (replica.log, (replica.replicated.replica.me(), replica.start().0..replica.end().0))
        }));
        let state = || node.store_status(Mono(0)).state;
        let mut verdict = Ok(());
        for (log, (me, had)) in before {
            let Some((_, has)) = logs.get(&log).filter(|(now, _)| *now == me) else { continue };
            let place = node.partitions()[&log].place();
            let Some(start) = self.store.logs.get(&place).and_then(|log| log.start) else {
                continue;
            };
            let dropped = had.start.max(start)..had.end.min(has.start);
            if !dropped.is_empty()
                && self.store.losses.covers(place, dropped.clone())
                && node.metadata().feature_level() >= FeatureLevel::CUSTODY
                && (self.now < at + FIRST_CHECK
                    || matches!(state(), StoreState::Empty | StoreState::Unclaimed)
                        && self.now < at + TRUSTED)
            {
                let what =
                    format!("node {id} deleted {dropped:?} of {log}, which the store has lost");
                verdict = Err(Failure::new(KEPT, what));
            }
        }
        self.looks.entry(KEPT).or_default().judge();
        self.store.returned.insert(id, Returned { at, logs });
        verdict
    }
}
