//! A leader's part in repairs: it uploads a lost chunk or a gap again while it has the records, and
//! reads the footer of each chunk once more before it lets them go.

use super::scrub::{Check, Finding, Object, Part};
use super::{Tiering, Warning};
use crate::context::Context;
use crate::metadata::FeatureLevel;
use crate::metadata::remote::Chunk;
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::NodeId;
use crate::seam::store::StoreResult;
use crate::txn::trace::Trace;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;

/// The most reads in flight.
const READS_MAX: usize = 16;

/// The checks that precede the deletion of local segments.
#[derive(Clone, Debug, Default)]
pub(super) struct Rechecks {
    /// For each log that waits, the offset below which its chunks were found.
    found: BTreeMap<LogId, Offset>,
    reading: BTreeMap<LogId, Check>,
    /// The logs with a lost chunk. They wait for their next periodic visit, so a store that loses
    /// everything gets one upload in an interval.
    repairing: BTreeSet<LogId>,
    /// The logs that wait for a read to end.
    waiting: BTreeSet<LogId>,
    /// A failing store must not fill the disks, so nothing is checked until then.
    suspended_until: Mono,
    warning: Warning,
}

impl Tiering {
    /// Takes a message of a cut or a repair. A pause comes with the node's count of commits, and the
    /// trace that it asks for, if its coordinator is quiet.
    pub fn on_cut_message(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        message: CutMessage,
        quiet: Option<(i64, Option<Trace>)>,
    ) {
        if message.body.level() > replicas.metadata.feature_level().max(FeatureLevel::TIERING) {
            return;
        }
        let CutBody::Repair(name) = message.body else {
            return self.cuts.on_message(replicas, cx, from, message, quiet);
        };
        let partition = replicas.partitions.get(&message.log).filter(|p| p.has_claimed());
        let Some(place) = partition.map(|partition| partition.place()) else { return };
        let chunk = replicas.metadata.manifest(place).and_then(|m| m.object(name));
        if chunk.is_some_and(|chunk| !self.uploads.repair(replicas, message.log, chunk)) {
            self.cuts.send(from, CutMessage { body: CutBody::Unrepairable(name), ..message });
        }
    }

    /// Has the gaps uploaded whose records the log still has.
    pub(super) fn fill_gaps(&mut self, replicas: &Replicas, log: LogId) {
        for gap in local_gaps(replicas, log) {
            self.uploads.repair(replicas, log, gap);
        }
    }

    /// How far the local start of a log may move now, on its way to `wanted`.
    pub(super) fn recheck(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        log: LogId,
        wanted: Offset,
        is_periodic: bool,
    ) -> Option<Offset> {
        // The disks have the only copy of these records.
        let gap = local_gaps(replicas, log).find(|gap| self.uploads.can_repair(replicas, log, gap));
        let wanted = match gap.filter(|gap| gap.name.base < wanted) {
            Some(gap) => last_segment_end(replicas, log, gap.name.base)?,
            None => wanted,
        };
        let (own, partition) = (&mut self.rechecks, replicas.partition(log));
        let (place, start) = (partition.place(), partition.start());
        let found = own.found.get(&log).map_or(start, |found| start.max(*found));
        let later = replicas.metadata.manifest(place).map_or(&[][..], |m| m.chunks_from(found));
        let next = later.iter().find(|chunk| !chunk.is_gap()).copied();
        let is_needed = replicas.metadata.feature_level() >= FeatureLevel::STORE_REPAIR
            && own.suspended_until <= cx.now()
            && mutant!(O23, found < wanted, false);
        if is_periodic {
            own.repairing.remove(&log);
        }
        let is_repairing = own.repairing.contains(&log);
        let Some(chunk) = next.filter(|c| c.name.base < wanted && (is_needed || is_repairing))
        else {
            own.found.remove(&log);
            return Some(wanted);
        };
        if !is_repairing && !own.reading.contains_key(&log) {
            if own.reading.len() < READS_MAX {
                own.read(replicas, log, Check::new(Object::Chunk(place, chunk), Part::Summary));
            } else {
                own.waiting.insert(log);
            }
        }
        last_segment_end(replicas, log, found.min(wanted))
    }

    /// The read of a footer has completed.
    pub(super) fn on_recheck(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        result: &StoreResult,
    ) {
        let own = &mut self.rechecks;
        let check = own.reading.remove(&log).expect("it waits for its read");
        let Object::Chunk(place, chunk) = check.object else {
            unreachable!("only chunks are read")
        };
        let is_listed =
            replicas.metadata.manifest(place).and_then(|m| m.object(chunk.name)).is_some();
        match check.judge(result) {
            _ if !is_listed || !replicas.partitions.leads(log) => _ = own.found.remove(&log),
            Finding::Suspect(again) => return own.read(replicas, log, again),
            Finding::Unknown => {
                own.suspended_until = cx.now().after_ms(cx.local.config.remote.interval_ms);
            }
            Finding::Lost { is_corrupt } if self.uploads.repair(replicas, log, &chunk) => {
                let (key, how) =
                    (check.object.key(), if is_corrupt { "corrupt" } else { "missing" });
                own.warning.report(cx.turn, &format!("{key} is {how}, and is uploaded again"));
                own.repairing.insert(log);
            }
            // The scrub reports what cannot be repaired.
            Finding::Lost { .. } | Finding::Intact(_) => _ = own.found.insert(log, chunk.next),
        }
        replicas.tiered_changes.insert(log);
        // One that no longer wants a read must not strand the others.
        let count = if own.reading.is_empty() { usize::MAX } else { 1 };
        replicas.tiered_changes.extend(std::iter::from_fn(|| own.waiting.pop_first()).take(count));
    }
}

/// The gaps that end after a log's local start.
fn local_gaps(replicas: &Replicas, log: LogId) -> impl Iterator<Item = &Chunk> {
    let partition = replicas.partition(log);
    let manifest = replicas.metadata.manifest(partition.place());
    let chunks = manifest.map_or(&[][..], |manifest| manifest.chunks_from(partition.start()));
    chunks.iter().filter(|chunk| chunk.is_gap())
}

/// The last end of a segment after the local start, up to `limit`.
fn last_segment_end(replicas: &Replicas, log: LogId, limit: Offset) -> Option<Offset> {
    let start = replicas.partition(log).start();
    let ends = replicas.storage().segments(log).iter().map(|segment| segment.next);
    ends.filter(|end| start < *end && *end <= limit).max()
}

impl Rechecks {
    fn read(&mut self, replicas: &mut Replicas, log: LogId, check: Check) {
        replicas.store_tasks.submit(check.request(), Purpose::Recheck(log));
        self.reading.insert(log, check);
    }
}
