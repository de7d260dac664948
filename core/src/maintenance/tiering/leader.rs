//! What the leader of a tiered partition does next. It is derived from the committed manifest each
//! time, so a proposal may be lost or repeated.

use super::markers::{self, Markers};
use super::{Output, PROPOSE_AGAIN_MS, Tiering};
use crate::context::Context;
use crate::metadata::MetadataRecord;
use crate::metadata::remote::{Change, Manifest, Update};
use crate::partition::Partition;
use crate::partition::retention::expired;
use crate::replicas::Replicas;
use sordini_log::segment::Segment;
use sordini_log::{LogId, Offset};
use sordini_marks::Mark;
use sordini_mutant::mutant;

impl Tiering {
    /// Only a periodic visit uploads a small part of the active segment. Otherwise a low local
    /// retention would make an object of every batch.
    pub(super) fn visit(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        is_periodic: bool,
        out: &mut Vec<Output>,
    ) {
        self.rechecks.prune(replicas, log);
        // A single broker leads from its recovery on, without an election.
        if !cx.local.is_clustered() {
            replicas.rewrite_markers(cx.local, cx.turn.now, log);
        }
        let (is_settled, markers) = match markers::assess(replicas, log) {
            Markers::Settled => (true, None),
            Markers::Pending(change) => (false, change),
        };
        let uploaded = self.uploads.uncommitted(replicas, log).filter(|_| is_settled);
        let partition = replicas.partitions.get(&log);
        let Some(partition) = partition.filter(|p| p.is_tiered() && p.leads().is_some()) else {
            return;
        };
        if !cx.local.config.remote.is_enabled && partition.config.tiering.is_enabled {
            let what = format!(
                "{} is tiered, but this node can neither upload nor read its history: set \
                 remote.log.storage.system.enable=true",
                partition.name
            );
            self.read_warning.report(cx.turn, &what);
        }
        if partition.config.tiering.is_enabled && partition.config.cleanup_compact {
            let what = format!(
                "{} is not uploaded, because log.cleanup.policy makes it compacted: set its \
                 cleanup.policy=delete",
                partition.name
            );
            self.read_warning.report(cx.turn, &what);
        }
        let (place, metadata) = (partition.place(), &replicas.metadata);
        let manifest = metadata.manifest(place);
        let change = markers
            .or_else(|| next_change(partition, manifest))
            .or_else(|| self.follower.next_change(place, manifest?));
        let (epoch, seen) = (partition.epoch().0, metadata.end());
        // Retention under load always has a change, which must not starve the uploads.
        let change = change.map(|change| Update { place, epoch, seen, change });
        for update in uploaded.into_iter().chain(change) {
            out.push(Output::Propose(MetadataRecord::ManifestUpdated { update: Box::new(update) }));
            self.unconfirmed.0.insert(log);
            self.unconfirmed.1.get_or_insert(cx.now().after_ms(PROPOSE_AGAIN_MS));
        }
        if partition.has_claimed()
            && is_settled
            && partition.config.uploads()
            && self.owns_store(replicas, cx.now())
        {
            self.merges.note(replicas, &self.uploads, log, is_periodic);
            if is_periodic {
                self.fill_gaps(replicas, log);
            }
            self.offload(replicas, cx, log, is_periodic, out);
        }
    }

    /// Applies the local retention to what is uploaded, and queues the next upload if one is due.
    fn offload(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        log: LogId,
        is_periodic: bool,
        out: &mut Vec<Output>,
    ) {
        let now = replicas.store.wall(cx.turn.now);
        let (partition, mut extents) = (replicas.partition(log), replicas.local_extents(log));
        let end = replicas.metadata.manifest(partition.place()).expect("it is claimed").end;
        // A timestamp in the future must not keep a segment on the disk.
        for extent in extents.iter_mut().filter(|extent| extent.max_timestamp > now.0) {
            extent.max_timestamp = extent.max_timestamp.min(extent.appended.0);
        }
        let (limits, stable) = (partition.config.tiering, partition.last_stable_offset());
        let expired_below = |end| expired(&extents, now, limits.local_ms, limits.local_bytes, end);
        let is_due = |segment: &Segment| {
            // The stable bytes that are not uploaded, estimated from the mean size of a record.
            let records = u128::from(stable.0.min(segment.next.0) - end.0);
            let bytes = records * u128::from(segment.bytes);
            let length = u128::from(segment.next.0 - segment.base.0);
            segment.next <= stable && segment.next < partition.end()
                || bytes >= length * u128::from(cx.local.limits.chunk_bytes_max)
                || is_periodic && expired_below(partition.end()) > Some(end)
        };
        let pending = replicas.storage().segments(log).iter().find(|s| s.next > end);
        if end < stable && pending.is_some_and(is_due) {
            self.uploads.enqueue(log);
        }
        let safe = mutant!(O01, end, self.uploads.end(log).unwrap_or(end));
        // A copy compares its last records with the source's.
        let kept = Offset(partition.end().0.saturating_sub(replicas.is_copy(log).into()));
        if let Some(start) =
            expired_below(safe.min(stable).min(kept)).filter(|at| *at > partition.start())
            && let Some(start) = self.recheck(replicas, cx, log, start, is_periodic)
        {
            replicas.store.marks().mark(Mark::SegmentsOffloaded);
            replicas.trim(log, start);
            out.push(Output::Drive(log));
        }
    }
}

/// The change that the manifest needs, apart from new chunks.
fn next_change(partition: &Partition, manifest: Option<&Manifest>) -> Option<Change> {
    let local_start = partition.start();
    let Some(manifest) = manifest else { return Some(Change::Claim { end: local_start }) };
    if !partition.has_claimed() {
        return Some(Change::Claim { end: common_end(partition, manifest) });
    }
    let start = partition.leadership()?.wanted_start.max(partition.log_start());
    if start > manifest.start {
        return Some(Change::Start { start });
    }
    let tiering = partition.config.tiering;
    (!tiering.is_enabled && tiering.deletes_on_disable && !manifest.chunks.is_empty())
        .then_some(Change::Clear { start: local_start })
}

/// Up to where the manifest has the same records as the log. That is its end, unless a sole replica
/// has lost committed records, and a later epoch has reused their offsets.
fn common_end(partition: &Partition, manifest: &Manifest) -> Offset {
    let epochs = partition.replicated.replica.log().history().entries();
    let later = epochs.iter().find(|(epoch, _)| *epoch > manifest.epoch);
    later.map_or(partition.end(), |(_, at)| Offset(*at)).max(partition.start()).min(manifest.end)
}
