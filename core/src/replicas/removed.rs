//! The logs of removed replicas that may have the last copy of offloaded records.
//!
//! A replica that was away still has records that the others have offloaded since. Its log is reset
//! only after tiering has read their chunks, and a new learner on this node waits until then.

use super::Replicas;
use super::events::Assignment;
use crate::config::remote;
use crate::context::Local;
use crate::metadata::members::supersedes;
use crate::metadata::{FeatureLevel, PartitionId, Resource};
use crate::partition::{About, Saved};
use sordini_btree::BTreeMap;
use sordini_log::storage::AsideId;
use sordini_log::{LogId, Offset};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Configuration, ReplicaId};
use std::ops::Range;

/// In place of the store's claim, it marks records that were set aside and that no chunk replaces.
pub(crate) const ONLY_COPY: u64 = u32::MAX as u64;

/// See the module. [`Unclaimed`](super::unclaimed::Unclaimed) has their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removed {
    logs: BTreeMap<LogId, (PartitionId, Range<Offset>)>,
    /// Whether any topic may have been tiered since the metadata that are being applied.
    pub may_lag: bool,
}

impl Removed {
    pub fn logs(&self) -> Vec<LogId> {
        self.logs.keys().copied().collect()
    }

    pub fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    pub fn contains(&self, log: LogId) -> bool {
        self.logs.contains_key(&log)
    }
}

impl Replicas {
    /// The partition and the local offsets of a replica, also of a removed one.
    pub(crate) fn local_records(&self, log: LogId) -> Option<(PartitionId, Range<Offset>)> {
        let own = self.partitions.get(&log).map(|own| (own.place(), own.start()..own.end()));
        own.or_else(|| self.removed.logs.get(&log).cloned())
    }

    /// The end of those that its manifest lists, if there are any.
    pub(crate) fn uploaded_end(&self, log: LogId) -> Option<Offset> {
        let (place, local) = self.local_records(log)?;
        let manifest = self.metadata.manifest(place)?;
        Some(local.end.min(manifest.end)).filter(|end| local.start.max(manifest.start) < *end)
    }

    /// Whether this node or its cluster has an object store.
    pub(crate) fn has_store(&self, local: &Local) -> bool {
        local.config.remote.is_enabled || self.metadata.store_owner().is_some()
    }

    /// The number of the cluster's claim on its store, which each move raises.
    pub(crate) fn claim(&self) -> u64 {
        self.metadata.store_owner().unwrap_or_default().number
    }

    /// Sets a log's records below `end` aside. Returns whether they can be deleted now.
    pub(crate) fn set_aside(&mut self, log: LogId, end: Offset) -> bool {
        self.store.storage.set_aside(log, end, self.claim())
    }

    /// The same for all its uploaded records, if a partition cannot wait for their chunks.
    pub(super) fn set_aside_now(&mut self, log: LogId) {
        let is_guarded = self.metadata.feature_level() >= FeatureLevel::CUSTODY;
        if let Some(end) = self.uploaded_end(log).filter(|_| mutant!(O54, is_guarded, false)) {
            self.store.storage.set_aside_now(log, end, self.claim());
        }
    }

    /// Keeps the records of a partition's only voter, if it has lost its hard state and `assigned`
    /// takes its place.
    pub(super) fn set_aside_only_copy(
        &mut self,
        log: LogId,
        members: &Configuration,
        assigned: Option<ReplicaId>,
    ) {
        let storage = &mut self.store.storage;
        if let ([voter], Some(learner)) = (&members.voters[..], assigned)
            && supersedes(learner, *voter)
            && storage.contains(log)
        {
            storage.set_aside_now(log, storage.end(log), ONLY_COPY);
        }
    }

    /// Removes records that were set aside.
    pub(crate) fn remove_aside(&mut self, id: AsideId) {
        self.store.storage.remove_aside(id);
    }

    /// Old metadata may lack the manifest of a partition whose records have been offloaded since.
    pub(super) fn is_tiered(&self, place: PartitionId) -> bool {
        let topic = self.metadata.topic_by_id(place.0).map(|topic| Resource::topic(&topic.name));
        self.removed.may_lag
            || self.metadata.manifest(place).is_some()
            || topic.is_some_and(|topic| remote::is_tiered(self.metadata.configs(&topic)))
    }

    /// Keeps the log of a replica that has left this node, `me`, if its partition is tiered.
    pub(super) fn keep_removed(
        &mut self,
        me: NodeId,
        (log, place): (LogId, PartitionId),
        saved: Saved,
    ) {
        let (is_tiered, storage) = (self.is_tiered(place), &mut self.store.storage);
        let (start, end) =
            (storage.start(log).max(Offset(saved.kept.hard.floor)), storage.end(log));
        let is_kept = saved.kept.has_left(me) && end > Offset(0) && is_tiered;
        if mutant!(O53, is_kept, false) {
            // A new generation voids the reads that are in flight for the replica.
            storage.truncate(log, end);
            self.removed.logs.insert(log, (place, start.min(end)..end));
            self.unclaimed.insert(log, saved);
        }
    }

    /// Resets or keeps the logs of replicas that were removed from this node in an earlier process.
    pub(super) fn recover_removed(&mut self, local: &Local) {
        let me = local.me();
        self.removed.may_lag = local.is_clustered() && self.has_store(local);
        let logs = self.unclaimed.removed(&self.partitions, &self.metadata, me);
        let places = if logs.is_empty() { BTreeMap::new() } else { self.metadata.places() };
        for log in logs {
            let place = places.get(&log).filter(|place| self.is_tiered(**place));
            let Some((&place, saved)) = place.zip(self.unclaimed.get(log)) else {
                self.reset_log(log);
                continue;
            };
            self.keep_removed(me, (log, place), saved.clone());
            if self.removed.contains(log) {
                continue;
            }
            self.reset_log(log);
            // The assignment of a learner that has waited is not applied again by itself.
            let members = self.metadata.partition_at(place).map(|known| &known.members);
            if members.is_some_and(|members| self.partitions.own_replica(me, members).is_some()) {
                self.removed.logs.insert(log, (place, Offset(0)..Offset(0)));
            }
        }
    }

    /// A log is reset or deleted.
    pub(super) fn forget_removed(&mut self, log: LogId) {
        if self.removed.logs.remove(&log).is_some() {
            self.unclaimed.take(log);
        }
    }

    /// Resets a kept log. Returns the current assignment, which may have a learner for this node.
    pub(crate) fn release_removed(&mut self, local: &Local, log: LogId) -> Option<Assignment> {
        let ((topic, index), _) = self.removed.logs.get(&log)?.clone();
        self.reset_log(log);
        let known = self.metadata.topic_by_id(topic)?;
        let (name, members) = (known.name.clone(), known.partition(index)?.members.clone());
        let config = self.metadata.topic_config(&local.config, &name);
        let about = About { log, topic, name, index, config };
        Some(Assignment { dir: known.dir(index as usize), about, members, begins: false })
    }

    pub(super) fn removed_invariants(&self) {
        for (log, (_, offsets)) in self.removed.logs.iter() {
            assert!(!self.partitions.contains_key(log), "{log}: a removed replica is in use");
            assert_eq!(self.storage().end(*log), offsets.end, "{log}: a removed replica changed");
        }
    }
}
