//! The check `tiers_whole` for recovery points: a kept one has all its objects, no other object
//! stays, and a healthy cluster takes new ones.

mod upkeep;

use super::World;
use super::backup::Promise;
use super::store::Store;
use crate::check::TIERS;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::remote::{CUT_PREFIX, CutEntry, CutHeader, CutId, Heartbeat};
use sordini_core::metadata::{FeatureLevel, Metadata, PartitionId};
use sordini_log::LogId;
use std::sync::Arc;

/// What the newest committed metadata say of cuts.
#[derive(Clone, Default)]
pub struct Cuts {
    /// Every cut that was ever kept.
    pub(super) all: BTreeMap<CutId, Arc<Cut>>,
    /// The keys that must stay.
    pub(super) named: BTreeSet<String>,
    /// For each recent cut, what was committed when it was kept. Later ones must have that.
    pub(super) promises: BTreeMap<CutId, Arc<Promise>>,
    /// What `named` follows from: the kept cuts, the number of topics, and the next log.
    basis: (Vec<CutId>, usize, LogId),
}

impl std::fmt::Debug for Cuts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.named.fmt(f)
    }
}

/// The contents of a cut's object.
pub(super) struct Cut {
    pub header: CutHeader,
    pub index: BTreeMap<PartitionId, CutEntry>,
    pub metadata: Metadata,
    /// The key and size of each chunk.
    objects: Vec<(PartitionId, String, u64)>,
}

impl Cut {
    pub fn is_within(&self, keys: &BTreeSet<String>) -> bool {
        self.objects.iter().all(|(_, key, _)| keys.contains(key))
    }

    /// Whether the store has lost one of its chunks.
    pub fn has_lost(&self, store: &Store) -> bool {
        self.objects.iter().any(|(_, key, _)| store.losses.is_lost(key))
    }

    /// Whether it has read all its partitions.
    pub fn is_complete(&self) -> bool {
        self.index.values().all(|entry| entry.stale.is_none())
    }

    /// As it was stored, even if it has been lost since.
    pub fn read(store: &Store, id: CutId) -> Option<Cut> {
        let mut bytes = store.stored(&id.key())?.clone();
        let header = CutHeader::decode(&bytes.split_to(CutHeader::BYTES as usize))?;
        let mut entries = bytes.split_to(header.index.0 as usize);
        let (mut index, mut objects) = (BTreeMap::new(), Vec::new());
        while !entries.is_empty() {
            let (place, entry) = CutEntry::take(&mut entries).ok()?;
            for (key, chunk) in entry.objects(place).filter(|(_, chunk)| chunk.bytes > 0) {
                objects.push((place, key, chunk.bytes + u64::from(chunk.footer_bytes)));
            }
            index.insert(place, entry);
        }
        Some(Cut { header, index, metadata: Metadata::given(&bytes).ok()?, objects })
    }
}

impl World {
    /// A node has committed newer metadata than any before.
    pub(super) fn check_cuts(&mut self, node: u32) -> Result<(), Failure> {
        let metadata = self.nodes[node as usize].shard.node().metadata();
        let (kept, mut named) = (&metadata.kept_cuts().cuts, BTreeSet::new());
        let ids: Vec<CutId> = kept.iter().map(|header| header.id).collect();
        let basis = (ids, metadata.topic_count(), metadata.log_next());
        if basis == self.store.cuts.basis {
            return Ok(()); // `check_deletion` guards the named objects meanwhile
        }
        self.store.cuts.basis = basis;
        for header @ CutHeader { id, .. } in kept {
            let lacks = |key: &str| Failure::new(TIERS, format!("the kept {id:?} lacks {key}"));
            if !self.store.cuts.all.contains_key(id) {
                let cut = Cut::read(&self.store, *id).ok_or_else(|| lacks("its object"))?;
                self.store.cuts.all.insert(*id, Arc::new(cut));
                let promise = self.scenario.tool.map(|_| (*id, Arc::new(Promise::of(self))));
                self.store.cuts.promises.extend(promise);
                if self.store.cuts.promises.len() > kept.len() + 1 {
                    self.store.cuts.promises.pop_first();
                }
            }
            named.insert(id.key());
            for (place, key, size) in &self.store.cuts.all[id].objects {
                if kept.last() == Some(header) || metadata.topic_by_id(place.0).is_some() {
                    let stored = self.store.stored(key);
                    stored.filter(|bytes| bytes.len() as u64 == *size).ok_or_else(|| lacks(key))?;
                    named.insert(key.clone());
                }
            }
        }
        self.store.cuts.named = named;
        Ok(())
    }

    /// Whether a controller reports a recovery point with all that was committed at this time.
    pub(super) fn has_cut_since(&self, since: Nanos) -> bool {
        if self.needlessly_stale().is_some() {
            return false;
        }
        self.nodes.iter().filter(|node| node.listening).any(|node| {
            let (own, now) = (node.shard.node(), node.clock.mono(self.now));
            let age = own.tiering_status(now).recovery_point_age_ms;
            let Some(newest) = own.metadata().kept_cuts().cuts.last() else { return false };
            // With wrong wall clocks, a predecessor's cut is dated by when this process saw it.
            let epoch = own.partitions().get(&LogId::METADATA).map_or(0, |log| log.epoch().0);
            let is_vague = newest.id.number >> 32 < u64::from(epoch)
                && self.ledger.ahead_ms + self.ledger.behind_ms > 0
                && self.now < since + 5000 * MS;
            // Its clock may be slow.
            !is_vague && age.is_some_and(|ms| 2 * (ms + 1) * MS < self.now - since)
        })
    }

    /// Cuts stop without a controller. Below feature level 4 they also need every partition.
    pub(super) fn may_lack_cuts(&self) -> bool {
        let mut nodes = self.nodes.iter().filter(|node| node.listening).map(|n| n.shard.node());
        self.may_lack_partitions()
            && !nodes.any(|node| {
                node.partitions().get(&LogId::METADATA).is_some_and(|log| log.leads().is_some())
                    && node.metadata().feature_level() >= FeatureLevel::STORE_REPAIR
            })
    }

    /// Whether records may be corrupt beyond repair, or a partition lost.
    pub(super) fn may_lack_partitions(&self) -> bool {
        self.has_corrupt_disk()
            || self.nodes.iter().any(super::Node::is_lost)
            || self.has_lost_sole_replica()
    }

    /// Whether the damaged partitions are not just those with lost chunks.
    pub(super) fn has_corrupt_disk(&self) -> bool {
        let causes = &self.ledger.causes;
        !causes.damaged.is_empty() && (causes.given_up.is_empty() || self.has_harmed_a_disk())
    }

    /// Whether a replaced disk has left a partition of one replica without a leader.
    fn has_lost_sole_replica(&self) -> bool {
        let nodes = || self.nodes.iter().filter(|node| node.listening).map(|n| n.shard.node());
        let is_led = |log| {
            nodes().any(|node| node.partitions().get(&log).is_some_and(|p| p.leads().is_some()))
        };
        let mut all = nodes().flat_map(|node| node.metadata().topics()).flat_map(|t| &t.partitions);
        self.ledger.causes.has_lost_disk && all.any(|p| p.replicas.len() == 1 && !is_led(p.log))
    }

    /// Whether the feature level allows tiered storage.
    pub(super) fn may_tier(&self) -> bool {
        self.nodes
            .iter()
            .any(|node| node.shard.node().metadata().feature_level() >= FeatureLevel::TIERING)
    }

    /// What is wrong with the cuts of a cluster that has been at rest since this time. The bucket
    /// had the keys `earlier` then.
    pub(super) fn unsettled_cuts(
        &self,
        since: Nanos,
        earlier: &BTreeSet<String>,
    ) -> Option<String> {
        if self.scenario.broker.remote.cuts_kept > 0
            && self.may_tier()
            && !self.has_cut_since(since)
        {
            return (!self.may_lack_cuts())
                .then(|| self.needlessly_stale().unwrap_or("no recovery point is taken".into()));
        }
        // While the newest cut lacks a partition, each attempt replaces the last one's uploads.
        let is_retrying = self.newest_cut().is_some_and(|cut| !cut.is_complete());
        let stays = |key: &str| {
            key == Heartbeat::KEY
                || is_retrying && !earlier.contains(key)
                || self.store.is_foreign(key)
                || self.store.is_left_over(key)
                || self.store.cuts.named.contains(key)
                || self.store.may_be_last_copy(key)
        };
        let mut keys = self.store.bucket.objects.keys();
        let key = keys.find(|key| key.starts_with(CUT_PREFIX) && !stays(key))?;
        Some(format!("no kept cut names {key}, and it is never deleted"))
    }
}

#[cfg(test)]
mod tests {
    use crate::heap::SECOND;
    use crate::scenario::Scenario;
    use crate::world::World;
    use std::sync::Arc;

    /// The age that is reported at 6 s. The store fails from `since` on, and at 4 s the controller
    /// leaves to nodes whose clocks are behind.
    fn age_ms(since: &str) -> (usize, u64) {
        let late = |node| {
            format!(
                "{{ kind = 'clock_step', where = 'node {node}', by = '1h', back = true, when = '1ms', mend = '1h' }}"
            )
        };
        let text = format!(
            "title = 'x'\nspan = '10s'\nnodes = 3\ncluster = true\n\
             broker = {{ 'remote.log.recovery.point.interval.ms' = 300 }}\n\
             load = [{{ kind = 'tiering', rate = '5/s' }}]\n\
             fault = [{}, {},\n\
             {{ kind = 'store_fails', how = 'refuse', percent = 100, all = true, when = '{since}', mend = '1h' }},\n\
             {{ kind = 'process_stop', where = 'node 0', when = '4s', mend = '1h' }}]",
            late(1),
            late(2)
        );
        let mut world = World::new(0, Arc::new(Scenario::parse("", &text).unwrap()));
        world.pause(6 * SECOND).unwrap();
        let reported = world.nodes[1..].iter().find_map(|node| {
            let (own, now) = (node.shard.node(), node.clock.mono(world.now));
            let age_ms = own.tiering_status(now).recovery_point_age_ms?;
            Some((own.metadata().kept_cuts().cuts.len(), age_ms))
        });
        reported.expect("another node is the controller")
    }

    #[test]
    fn a_new_controller_with_a_late_clock_keeps_the_age_of_the_recovery_point() {
        let (cuts, age_ms) = age_ms("2s");
        assert!(cuts > 0 && age_ms >= 3900, "{cuts} points, {age_ms} ms");
    }

    #[test]
    fn an_election_does_not_reset_the_time_without_a_recovery_point() {
        let (cuts, age_ms) = age_ms("0s");
        assert!(cuts == 0 && age_ms >= 5000, "{cuts} points, {age_ms} ms");
    }
}
