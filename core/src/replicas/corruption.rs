//! Finds out which batches are corrupt after a failed read, and marks them.
//!
//! A read covers many batches, and its failure may be transient: no file descriptor was free, or
//! retention removed the file. So the range is verified batch by batch, and only what fails then
//! is marked. Reads of a marked range get an error; everything else is served.
//!
//! A missing segment file is marked as a whole if other replicas can repair it. A single replica
//! only reports it, so that the operator can restore the file.

use super::Replicas;
use super::events::Corrupt;
use super::reader::ColdReads;
use super::store::is_current;
use crate::context::{Suspicion, Ticket, TurnContext};
use crate::metadata::is_internal;
use crate::partition::replica::spans;
use crate::seam::{DiskError, DiskErrorKind, DiskResult, Fact, FileName, FileSlice};
use sordini_log::disk::{DiskOk, Found, LogFile};
use sordini_log::{Generation, LogId, Offset, Read, SegmentName};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::consensus::Cause;

/// Records that have failed their verification.
#[derive(Debug)]
#[must_use]
pub(crate) struct Damage {
    log: LogId,
    from: Offset,
    to: Offset,
    /// What remains to be verified.
    rest: Option<Suspicion>,
}

impl ColdReads<'_> {
    /// A read has failed: verifies the range if its bytes may be corrupt.
    pub(crate) fn suspect(
        &mut self,
        ctx: &mut TurnContext<'_>,
        suspicion: Suspicion,
        error: DiskError,
    ) {
        if error.kind == DiskErrorKind::NotFound {
            return self.verify_range(ctx, suspicion);
        }
        ctx.facts.push(Fact::Warning(error.detail));
        match error.kind {
            DiskErrorKind::Corrupt | DiskErrorKind::Io => self.verify_range(ctx, suspicion),
            DiskErrorKind::Stale if is_current(self.storage, suspicion.log) => {
                self.storage.doubt(ctx.now, suspicion.log.0);
            }
            _ => {}
        }
    }

    /// Looks for corruption in the first `bytes` of a segment.
    pub(super) fn verify_segment(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        segment: SegmentName,
        bytes: u64,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        // This check repairs a small log before the planted bug can skip its records.
        if mutant!(R08, false, is_internal(&partition.name)) {
            return;
        }
        let Some((from, until)) = self.storage.stored_range(log, segment) else { return };
        // Marks on a single replica are final: only check that the file exists.
        let bytes = if partition.replicated.is_shared() { bytes } else { 0 };
        let log = (log, self.storage.generation(log));
        self.verify_range(ctx, Suspicion { log, segment, from, until, bytes });
    }

    /// A segment has no whole batch at `from`. A leader with another history may have truncated the
    /// log inside it, which nothing shows at the time if the batch is not cached.
    pub(super) fn look_for_split_batch(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        segment: SegmentName,
        from: Offset,
    ) {
        if self.partitions.get(&log).is_some_and(|partition| partition.replicated.is_shared())
            && let Some(until) = self.storage.segment_end(log, segment)
            && let Read::Cold { segment: found, mut op } = self.storage.read(log, from, until, 1)
            && let Some((_, limit, _)) = op.batches_mut().filter(|_| found == segment)
        {
            // The batch is located wherever it ends.
            *limit = Offset(u64::MAX);
            let log = (log, self.storage.generation(log));
            self.submit(ctx, op, Ticket::Damage(Suspicion { log, segment, from, until, bytes: 1 }));
        }
    }

    /// Logs a missing segment file. It counts as damage if other replicas can repair it.
    fn segment_not_found(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        segment: SegmentName,
    ) -> Option<Damage> {
        let partition = self.partitions.get(&log)?;
        let (from, to) = self.storage.stored_range(log, segment)?;
        let is_shared = partition.replicated.is_shared();
        if let Some(path) = self.storage.note_missing(log, segment) {
            let remedy = match is_shared {
                true => "repairing it from another replica",
                false => {
                    "there is no other replica, so reads of these offsets fail. Restore the file \
                     from a backup, or create it empty to give up its records"
                }
            };
            let what = format!("segment file {path} is missing (offsets {from} to {})", to.0 - 1);
            ctx.facts.push(Fact::Warning(format!("{what}: {remedy}")));
        }
        let to = to.min(self.storage.synced(log));
        let is_marked = self.storage.faulty(log).covers(from, to);
        (is_shared && from < to && !is_marked).then_some(Damage { log, from, to, rest: None })
    }

    /// Verifies the batches of a range one by one.
    pub(crate) fn verify_range(&mut self, ctx: &mut TurnContext<'_>, suspicion: Suspicion) {
        let Suspicion { log: (log, _), segment, from, until, bytes } = suspicion;
        if is_current(self.storage, suspicion.log)
            && let Some(op) = self.storage.find_damage(log, segment, (from, until), bytes)
        {
            self.read_cold(ctx, log, op, Ticket::Damage(suspicion));
        }
    }

    /// The verification of a range has completed.
    pub(crate) fn on_verified(
        &mut self,
        ctx: &mut TurnContext<'_>,
        suspicion: Suspicion,
        result: DiskResult,
    ) -> Option<Damage> {
        let (log, _) = suspicion.log;
        if !is_current(self.storage, suspicion.log) {
            self.storage.marks.mark(Mark::SuspicionOutlived);
            return None;
        }
        match result {
            // The batch is not split.
            Ok(DiskOk::Found(Found::Range { next, .. }))
                if self
                    .storage
                    .segment_end(log, suspicion.segment)
                    .is_none_or(|end| next <= end) => {}
            Ok(DiskOk::Found(
                Found::Damage { from, to } | Found::Range { base: from, next: to, .. },
            )) => {
                // A misdirected page of a later segment has offsets beyond this segment's.
                let segment_end = self.storage.segment_end(log, suspicion.segment);
                let end = self.storage.synced(log).min(segment_end.unwrap_or(from));
                let (from, to) = (from.max(self.storage.start(log)), to.min(end));
                if from < to {
                    let rest = Some(Suspicion { from: to, ..suspicion });
                    return Some(Damage { log, from, to, rest });
                }
            }
            Ok(_) => {
                // The verification stopped at the end of the epoch.
                let from = self.epoch_end(log, suspicion.from);
                if from < suspicion.until {
                    self.verify_range(ctx, Suspicion { from, ..suspicion });
                }
            }
            Err(e) if e.kind == DiskErrorKind::NotFound => {
                return self.segment_not_found(ctx, log, suspicion.segment);
            }
            Err(e) => ctx.facts.push(Fact::Warning(e.detail)),
        }
        None
    }
}

impl Replicas {
    /// The file part of a response could not be sent.
    pub(crate) fn file_failed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: (LogId, Generation),
        slice: &FileSlice,
        error: DiskError,
    ) {
        self.health.read_failed(&error);
        let FileName::Log(_, LogFile::Segment(segment)) = slice.file else { return };
        let suspicion = Suspicion {
            log,
            segment,
            from: slice.base,
            until: slice.next,
            // It may be the rest of a range, the first part of which was sent.
            bytes: u64::from(u32::MAX),
        };
        self.cold_reads().suspect(ctx, suspicion, error);
    }

    /// The warning for a leader whose corrupt records keep a learner from catching up.
    pub(crate) fn blocked_copy(&self, log: LogId) -> Option<String> {
        let partition = self.partitions.get(&log)?;
        let replica = &partition.replicated.replica;
        let learners = &replica.hard().configuration.learners;
        let learners = replica.followers().iter().filter(|f| learners.contains(&f.id));
        let held = learners.map(|learner| learner.ack.held.unwrap_or(0)).min()?;
        let lost = self.store.storage.faulty(log).iter().last().filter(|lost| lost.to.0 > held)?;
        let (topic, index, from, to) = (&partition.name, partition.index, lost.from, lost.to);
        let mut warning = format!(
            "{topic}-{index} cannot be copied to its new replicas: records {from} to {to} are \
             corrupt. If no other replica has them, cancel the reassignment"
        );
        if partition.config.cleanup_delete && log != LogId::METADATA && !is_internal(topic) {
            warning += &format!(
                ", or give up all records before offset {to}: sordini topic trim {topic} -p {index} \
                 --before {to} --execute"
            );
        } else if log != LogId::METADATA {
            warning +=
                ", or give those records up as \"No intact replica\" in docs/recovery.md says";
        }
        Some(warning)
    }

    /// Marks a range as corrupt. A replicated log asks the other replicas for it.
    pub(crate) fn mark_corrupt(&mut self, ctx: &mut TurnContext<'_>, damage: Damage) -> Corrupt {
        let Damage { log, from, to, rest } = damage;
        // Each pass of the scrub finds again what no replica can repair.
        if !self.store.storage.faulty(log).covers(from, to) {
            self.load.on_disk_error(ctx.now.mono);
            self.store.storage.mark_faulty(log, from, to);
            ctx.facts.push(Fact::Faulty { log, from, to });
        }
        let Some(partition) = self.partitions.get_mut(&log).filter(|p| p.replicated.is_shared())
        else {
            return Corrupt { log, is_replicated: false, rest };
        };
        for span in spans(partition.replicated.replica.log(), from, to) {
            partition.step(Cause::Unreadable(span), &mut self.store.storage);
        }
        self.active.mark_appended(log);
        Corrupt { log, is_replicated: true, rest }
    }
}
