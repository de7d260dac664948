//! Bytes that could not be read: which batches are really bad, and the marks that say so.
//!
//! What failed is a range of many batches, and perhaps only for a moment: no handle was free, or retention had removed
//! the file. So nothing is marked for the failure itself. A second look goes over the range batch by batch where the bytes
//! are, and what is bad then is marked, that and no more: whoever asks for it is told, and all else is served.
//!
//! A segment whose file is missing is marked as a whole if other replicas can repair it. A single
//! replica only reports it, so that the operator can put the file back.

use super::{Node, Ticket, TurnContext};
use crate::seam::{DiskError, DiskErrorKind, DiskResult, Fact, FileName, FileSlice};
use sordini_log::disk::{DiskOk, Found, LogFile, OpKind};
use sordini_log::{Generation, LogId, Offset, Read, SegmentName};
use sordini_marks::Mark;
use sordini_raft::consensus::Span;

/// What could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspicion {
    /// The log, and its life.
    pub log: (LogId, Generation),
    /// The segment.
    pub segment: SegmentName,
    /// First offset.
    pub from: Offset,
    /// Offset after the last.
    pub until: Offset,
    /// About how many bytes they are.
    pub bytes: u64,
}

impl Node {
    /// A file part of an answer could not be sent.
    pub fn file_failed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: (LogId, Generation),
        slice: &FileSlice,
        error: DiskError,
    ) {
        let FileName::Log(_, LogFile::Segment(segment)) = slice.file else { return };
        let suspicion = Suspicion {
            log,
            segment,
            from: slice.base,
            until: slice.next,
            // It may be the rest of a range, the first part of which was sent.
            bytes: u64::from(u32::MAX),
        };
        self.suspect(ctx, suspicion, error);
    }

    /// Something could not be read: looks again if the bytes may be to blame.
    pub fn suspect(&mut self, ctx: &mut TurnContext<'_>, suspicion: Suspicion, error: DiskError) {
        if error.kind == DiskErrorKind::NotFound {
            return self.look_again(ctx, suspicion);
        }
        ctx.facts.push(Fact::Warning(error.detail));
        match error.kind {
            DiskErrorKind::Corrupt | DiskErrorKind::Io => self.look_again(ctx, suspicion),
            DiskErrorKind::Stale if self.is_current(suspicion.log) => {
                self.storage.doubt(ctx.now, suspicion.log.0);
            }
            _ => {}
        }
    }

    /// Looks for damage in the first `bytes` of a segment.
    pub(crate) fn verify(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        segment: SegmentName,
        bytes: u64,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let Some((from, until)) = self.storage.stored_range(log, segment) else { return };
        // Marks on a single replica are final: only check that the file exists.
        let bytes = if partition.replicated.is_shared() { bytes } else { 0 };
        let log = (log, self.storage.generation(log));
        self.look_again(ctx, Suspicion { log, segment, from, until, bytes });
    }

    /// A segment has no whole batch at `from`. A leader with another history may have truncated the
    /// log inside it, which nothing shows at the time if the batch is not cached.
    pub(crate) fn look_for_split_batch(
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
            self.read(ctx, op, Ticket::Damage(Suspicion { log, segment, from, until, bytes: 1 }));
        }
    }

    /// Logs a missing segment file, and starts its repair if there are other replicas.
    fn segment_not_found(&mut self, ctx: &mut TurnContext<'_>, log: LogId, segment: SegmentName) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let Some((from, to)) = self.storage.stored_range(log, segment) else { return };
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
        let is_marked = self.storage.faulty(log).iter().any(|s| s.from <= from && to <= s.to);
        if is_shared && from < to && !is_marked {
            self.storage.mark_faulty(log, from, to);
            ctx.facts.push(Fact::Faulty { log, from, to });
            self.lost(ctx, log, from, to);
        }
    }

    pub(super) fn look_again(&mut self, ctx: &mut TurnContext<'_>, suspicion: Suspicion) {
        let Suspicion { log: (log, _), segment, from, until, bytes } = suspicion;
        if self.is_current(suspicion.log)
            && let Some(mut op) = self.storage.find_damage(log, segment, (from, until), bytes)
        {
            self.expect_epoch(log, &mut op);
            self.read(ctx, op, Ticket::Damage(suspicion));
        }
    }

    /// The second look is over.
    pub(super) fn damage_read(
        &mut self,
        ctx: &mut TurnContext<'_>,
        suspicion: Suspicion,
        result: DiskResult,
    ) {
        let (log, _) = suspicion.log;
        if !self.is_current(suspicion.log) {
            self.storage.marks.mark(Mark::SuspicionOutlived);
            return;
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
                // A page of a later segment may lie where this one should: what its batches are called says nothing of those.
                let segment_end = self.storage.segment_end(log, suspicion.segment);
                let end = self.storage.synced(log).min(segment_end.unwrap_or(from));
                let (from, to) = (from.max(self.storage.start(log)), to.min(end));
                if from >= to {
                    return;
                }
                self.storage.mark_faulty(log, from, to);
                ctx.facts.push(Fact::Faulty { log, from, to });
                self.lost(ctx, log, from, to);
                self.look_again(ctx, Suspicion { from: to, ..suspicion });
            }
            Ok(_) => {
                // Where another epoch begins, it was not looked any further.
                let from = self.epoch_end(log, suspicion.from);
                if from < suspicion.until {
                    self.look_again(ctx, Suspicion { from, ..suspicion });
                }
            }
            Err(e) if e.kind == DiskErrorKind::NotFound => {
                self.segment_not_found(ctx, log, suspicion.segment);
            }
            Err(e) => ctx.facts.push(Fact::Warning(e.detail)),
        }
    }

    /// No checksum covers the epoch of a batch. Where others may have it right, the disk is told
    /// which one to expect, and looks no further than that reaches.
    pub(crate) fn expect_epoch(&self, log: LogId, op: &mut OpKind) {
        if let Some((from, until, expected)) = op.batches_mut()
            && let Some(span) = self.epoch_at(log, from)
        {
            *until = Offset(span.to).min(*until);
            *expected = Some(span.epoch);
        }
    }

    fn epoch_end(&self, log: LogId, from: Offset) -> Offset {
        self.epoch_at(log, from).map_or(Offset(u64::MAX), |span| Offset(span.to))
    }

    /// Which epoch wrote a record, and up to where, if all of its batches must say so: what was
    /// compacted may reach over the beginning of another one.
    fn epoch_at(&self, log: LogId, from: Offset) -> Option<Span> {
        let partition = self.partitions.get(&log).filter(|p| p.replicated.is_shared())?;
        let replica = partition.replicated.replica.log();
        let segments = self.storage.segments(log);
        let segment = segments.get(segments.partition_point(|s| s.next <= from));
        // After a repair or a stage of a cleaning, files are compacted beyond the clean point.
        let is_rewritten = segment.is_some_and(|s| s.round > 0 || s.base > from);
        let is_compacted = from < self.storage.clean_point(log).through
            || is_rewritten
                && from < self.compaction_of(partition.topic, partition.index).point.through;
        let is_known = !is_compacted && from.0 < replica.end();
        is_known.then(|| replica.run(from.0))
    }

    fn is_current(&self, (log, generation): (LogId, Generation)) -> bool {
        self.storage.contains(log) && self.storage.generation(log) == generation
    }
}
