//! The replicas' side of tiered storage: they follow their manifests, and read from the store.

mod cache;
mod eviction;
mod link;
mod loader;
mod missing;
mod reads;
mod streams;
mod tasks;
mod warnings;

pub(crate) use cache::{RemoteCache, Unavailable};
pub(crate) use reads::RemoteReads;
pub(crate) use streams::Reader;
pub use tasks::StoreCounts;
pub(crate) use tasks::{CustodyTask, CutTask, Purpose, StoreTasks};
pub(crate) use warnings::ReadWarnings;

use super::Replicas;
use super::events::Assignment;
use crate::context::Local;
use crate::peers::Peers;
use crate::seam::Outbox;
use crate::seam::store::StoreResult;
use crate::waits::Waits;
use cache::Part;
use loader::Loader;
use sordini_log::{LogId, Mono, Now, Offset};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::batch::Marker;

impl Replicas {
    /// Lends what reading below the local start of a log takes.
    pub(crate) fn remote_reads<'a>(
        &'a mut self,
        local: &'a Local,
        now: Mono,
        log: LogId,
        reader: Reader,
    ) -> RemoteReads<'a> {
        let Replicas { remote_cache: cache, partitions, metadata, .. } = self;
        RemoteReads { cache, partition: partitions.at(log), metadata, local, reader, now }
    }

    /// A request for a client's read has completed.
    /// Returns whether its readers get an error.
    pub(crate) fn on_remote_read(
        &mut self,
        waits: &mut Waits,
        now: Mono,
        part: Part,
        result: StoreResult,
    ) -> bool {
        let may_lag = mutant!(E03, self.partitions.is_clustered(), false);
        let Replicas { remote_cache: cache, store_tasks: tasks, .. } = self;
        let failure = cache.on_read(tasks, waits, now, part, result, may_lag);
        let Some(failure) = failure else { return false };
        self.read_warnings.note(failure, &self.health);
        true
    }

    /// End of a turn, after its last read: sends the requests to the store.
    pub(crate) fn flush_store(&mut self, local: &Local, now: Mono, out: &mut Outbox) {
        let Replicas { remote_cache: cache, store_tasks: tasks, partitions, metadata, .. } = self;
        if cache.is_dirty {
            Loader { cache, tasks, partitions, metadata, local, now, census: None }.run();
        }
        self.store_tasks.flush(now, local.limits.store_timeout_ms, &mut out.store);
        out.facts.extend(self.read_warnings.take(local, &self.metadata, &self.health, now));
    }

    /// Gives a partition its committed manifest. Returns whether it had none before.
    pub(super) fn follow_manifest(&mut self, log: LogId) -> bool {
        let may_lag = self.partitions.is_clustered();
        let Some(partition) = self.partitions.tracked().get_mut_unmarked(&log) else {
            return false;
        };
        let manifest = self.metadata.manifest(partition.place());
        let is_first = manifest.is_some() && !partition.has_manifest();
        manifest.into_iter().for_each(|manifest| partition.follow_manifest(manifest, may_lag));
        self.note_tiered(log);
        is_first
    }

    /// A manifest has changed: deletes the local records below its start, and wakes what waits.
    /// Returns whether the partition had no manifest before.
    pub(crate) fn on_manifest(&mut self, waits: &mut Waits, log: LogId) -> bool {
        let is_first = self.follow_manifest(log);
        let Some(partition) = self.partitions.get(&log) else { return false };
        if let Some(manifest) = self.metadata.manifest(partition.place())
            && partition.has_claimed()
            && let start = manifest.start.min(partition.high_watermark())
            && start > partition.start()
        {
            self.trim(log, start);
        }
        waits.started(log, self.partition(log).durable_log_start());
        waits.look_again(log);
        is_first
    }

    /// Deletes the records below `start` from a log that this node leads, in both tiers.
    pub(crate) fn raise_log_start(&mut self, log: LogId, start: Offset) {
        if !self.partition(log).is_tiered() {
            return self.trim(log, start);
        }
        let led = self.partitions.leadership_mut(log).expect("the caller leads it");
        led.wanted_start = led.wanted_start.max(start);
        self.store.marks().mark(Mark::StartRaised);
        self.note_tiered(log);
    }

    /// A leader whose log ends with its chunks has lost the markers that followed. Without them, a
    /// copy of the log would give those transactions the outcome of their producers' next ones.
    pub(crate) fn rewrite_markers(&mut self, local: &Local, now: Now, log: LogId) {
        let Some(partition) = self.partitions.get(&log).filter(|p| p.leads().is_some()) else {
            return;
        };
        if self.is_copy(log) {
            return; // it fetches them again
        }
        let manifest =
            self.metadata.manifest(partition.place()).filter(|m| m.end == partition.end());
        for lost in manifest.map(|manifest| manifest.markers.clone()).unwrap_or_default() {
            // Its coordinator decides it.
            if lost.is_open && self.partition(log).transactions.is_open(lost.producer_id) {
                continue;
            }
            let aborts = lost.is_aborted || lost.is_open;
            let marker = if aborts { Marker::Abort } else { Marker::Commit };
            let batch = marker.batch(now.wall.0, lost.producer_id, lost.producer_epoch, 0);
            _ = self.append_own(local, now, log, batch.build_batch());
        }
    }

    /// Asks for a look at a log's manifest at the end of this turn.
    pub(super) fn note_tiered(&mut self, log: LogId) {
        if self.partitions.get(&log).is_some_and(|p| p.is_tiered() && p.leads().is_some()) {
            self.tiered_changes.insert(log);
        }
    }

    /// The winner of an unclean election may lack records that are in the store. It then gives up
    /// its log and begins after them, so that they are not lost.
    pub(crate) fn restart_after_store(
        &mut self,
        peers: &mut Peers,
        waits: &mut Waits,
        assignment: &mut Assignment,
    ) {
        let (log, members) = (assignment.about.log, &assignment.members);
        let Some(partition) = self.partitions.get(&log) else { return };
        let Some(manifest) = self.metadata.manifest(partition.place()) else { return };
        let (replica, end) = (&partition.replicated.replica, manifest.end.0);
        let has_won = members.voters == [replica.me()]
            && members.is_unclean_after(&replica.hard().configuration);
        let has_diverged = !manifest.chunks.is_empty()
            && partition.high_watermark() < manifest.end
            && replica.log().epoch_before(end) != manifest.epochs.epoch_of(end - 1);
        if has_won && (partition.end() < manifest.end || has_diverged) {
            self.store.marks().mark(Mark::UncleanlyElected);
            self.set_aside_now(log);
            self.remove_replica(peers, waits, log);
            assignment.begins = true;
        }
    }
}
