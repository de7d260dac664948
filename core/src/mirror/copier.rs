//! The copy of one partition, on its leader.
//!
//! A source can lose its tail and reuse the offsets. So whenever it may have restarted or changed
//! its leader, the last records here are compared with the source's before any other is appended.
//!
//! A gap can hide the marker of a transaction that is open here. A cleaner removes a marker only
//! `delete.retention.ms` after the last record of its transaction. So if the source still has such
//! a record, the marker will come. If it has none, each was aborted or superseded, and the copy
//! aborts them in the gap.
//!
//! A copier changes no log. It reads a [`Draft`] of its own, and adds its decisions to that.

mod draft;
#[cfg(test)]
pub(super) mod tests;

pub(super) use draft::{Action, Actions, Draft, Logs};

use super::batches;
use super::comparison::{Agreement, Comparison, Premises, Verdict};
use super::view::Confirmed;
use crate::base::mirror::{COPIED_PRODUCER, Cause, Failure};
use crate::metadata::TopicId;
use crate::metadata::mirrors::MirrorTopic;
use crate::replicas::reader::{LogReader, Piece};
use bytes::{Buf, Bytes};
use sordini_btree::BTreeMap;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_log::{Epoch, LogId, Mono, Room};
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, BatchView};
use sordini_wire::primitive::{Str, Uuid};
use std::collections::VecDeque;

const MARKS_MAX: usize = 32;
const PRODUCERS_MAX: usize = 8;
const UNCONFIRMED: &str = "its leader at the source may be out of date, since the other brokers \
                           do not respond; check that this cluster can reach them";
const UNCOMPARED: &str = "is not compared with its source, since its last records here are \
                          unreadable. If the source has lost records, copy it afresh";

/// How far the comparison is.
#[derive(Clone, Debug)]
enum Check {
    Due,
    /// The copy's records are to be read.
    Queued(Box<Comparison>),
    Reading(Box<Comparison>),
    /// A high watermark below the copy's end may only lag. `probes` fetches at that end, which is
    /// out of range if the log is shorter too.
    Comparing {
        comparison: Box<Comparison>,
        probes: bool,
    },
    Passed(Agreement),
}

/// Where a partition is fetched from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Route {
    pub address: String,
    pub name: Str,
    /// Zero if the source has no topic IDs, and -1 if it has no leader epochs.
    pub topic: Uuid,
    pub epoch: i32,
}

/// What follows after a copier was offered a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Taken {
    /// The next batch, once the decisions are carried out.
    More,
    /// The rest of the response is of no use.
    Done,
    /// The same batch, once the journal has room.
    Blocked,
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Copier {
    pub log: LogId,
    pub topic: TopicId,
    pub index: i32,
    pub epoch: Epoch,
    /// That of its topic's entry.
    pub revision: u64,
    pub route: Option<Route>,
    /// When that last changed. Earlier responses are another leader's.
    pub routed_at: Mono,
    /// Without this, the route's broker may be a deposed leader, whose log end proves nothing.
    pub confirmed: Option<Confirmed>,
    check: Check,
    /// While it reads its last records: how far, and the number of the disk's operation.
    pub reader: Option<(LogReader, Option<u64>)>,
    /// How long it has polled the object store for the next piece, ms.
    pub store_waited_ms: u64,
    /// For open transactions: the time of the last fetch that has shown one of their records.
    sighted: BTreeMap<i64, Mono>,
    /// The source's log start offset and high watermark.
    source_start: u64,
    pub source_end: Option<u64>,
    /// The last time at which the source had nothing that the copy lacks now.
    pub synced: Option<Mono>,
    /// Earlier high watermarks that it has not reached, with their times.
    marks: VecDeque<(u64, Mono)>,
    /// It is not fetched before this is committed, which bounds its memory.
    pub gate: u64,
    /// Whether it holds nothing but gaps.
    is_blank: bool,
    /// Whether it has continued without a comparison. A later one does not cover those records.
    pub is_uncompared: bool,
    /// Whether it has warned of records that the source deleted during the first copy.
    has_warned: bool,
    suspicion: Option<(Cause, Mono)>,
    pub failure: Option<Failure>,
    pub retry_at: Mono,
    pub problem: String,
    /// Recent transactional producers.
    pub producers: Vec<i64>,
}

impl Copier {
    /// `producers` are the log's transactional ones, the oldest first.
    pub fn new(
        log: LogId,
        (topic, index): (TopicId, i32),
        epoch: Epoch,
        is_blank: bool,
        producers: Vec<i64>,
    ) -> Copier {
        Copier {
            log,
            topic,
            index,
            epoch,
            revision: 0,
            route: None,
            routed_at: Mono::default(),
            confirmed: None,
            check: Check::Due,
            sighted: BTreeMap::new(),
            source_start: 0,
            source_end: None,
            reader: None,
            store_waited_ms: 0,
            synced: None,
            marks: VecDeque::new(),
            gate: 0,
            is_blank,
            is_uncompared: false,
            has_warned: false,
            suspicion: None,
            failure: None,
            retry_at: Mono::default(),
            problem: String::new(),
            producers: producers.into_iter().rev().take(PRODUCERS_MAX).collect(),
        }
    }

    /// The topic was resumed, or has another phase.
    pub fn revise(&mut self, entry: &MirrorTopic) {
        if std::mem::replace(&mut self.revision, entry.revision) != entry.revision {
            (self.failure, self.suspicion) = (None, None);
            if !self.is_verified() {
                self.check = Check::Due;
            }
        }
    }

    /// Its log, while this node leads it in the same epoch.
    pub fn draft<'a>(&self, logs: &'a dyn Logs) -> Option<Draft<'a>> {
        logs.draft(self.log, self.epoch)
    }

    /// Whether it may change its log.
    pub fn is_active(&self, log: &Draft<'_>) -> bool {
        log.entry.phase.is_fetched() && self.failure.is_none() && !log.is_transferring
    }

    pub fn is_reading(&self) -> bool {
        matches!(self.check, Check::Reading(_))
    }

    pub fn restart_comparison(&mut self) {
        self.check = Check::Due;
    }

    pub fn is_verified(&self) -> bool {
        matches!(self.check, Check::Passed(_))
    }

    /// As `synced`, but no later than the confirmation of the source's leader. A deposed one keeps
    /// responding that it has no more records.
    pub fn confirmed_synced(&self) -> Option<Mono> {
        Some(self.confirmed?.limit(self.synced.filter(|at| *at > self.routed_at)?))
    }

    /// Whether its own last records must be read.
    pub fn is_unread(&self) -> bool {
        matches!(self.check, Check::Due | Check::Queued(_) | Check::Reading(_))
    }

    fn running_comparison(&self) -> Option<&Comparison> {
        match &self.check {
            Check::Reading(comparison) | Check::Comparing { comparison, .. } => Some(comparison),
            _ => None,
        }
    }

    /// Whether its comparison may hold many keys.
    pub fn is_wide(&self) -> bool {
        self.running_comparison().is_some_and(Comparison::is_wide)
    }

    /// Whether such a comparison is its next step.
    pub fn will_be_wide(&self) -> bool {
        matches!(&self.check, Check::Queued(comparison) if comparison.is_wide())
    }

    /// The source may have changed its log.
    pub fn distrust(&mut self) {
        self.sighted.clear();
        let has_nothing = self.is_blank && self.is_verified();
        // Nothing is lost by keeping a small comparison that has only read the copy.
        let is_kept = self.running_comparison().is_some_and(|c| !c.has_begun() && !c.is_wide());
        if !(has_nothing || is_kept && self.is_unread()) && mutant!(W01, true, false) {
            self.check = Check::Due;
        }
    }

    /// The same, but keeps a small comparison that has nothing from the source yet: the next
    /// response may begin it.
    pub fn on_interruption(&mut self) {
        if self.running_comparison().is_none_or(|c| c.has_begun() || c.is_wide()) {
            self.distrust();
        }
    }

    /// Restarts a comparison that has waited too long for the source's first records.
    pub fn expire_comparison(&mut self, wall_ms: i64) {
        if self.running_comparison().is_some_and(|c| !c.has_begun() && c.is_outdated(wall_ms)) {
            self.distrust();
        }
    }

    /// The offset to fetch.
    pub fn position(&self, log: &Draft<'_>) -> Option<u64> {
        match &self.check {
            Check::Comparing { comparison, probes: false } => Some(comparison.position()),
            Check::Comparing { .. } | Check::Passed(_) => Some(log.end),
            Check::Due | Check::Queued(_) | Check::Reading(_) => None,
        }
    }

    fn queue_comparison(&mut self, log: &Draft<'_>, covers_open: bool) {
        // Half of the retention allows for the producers' clocks.
        let (wall, young_ms) = (log.now.wall.0, (log.delete_retention_ms / 2) as i64);
        self.sighted.clear();
        // The object store is read only if the disk has no record left.
        let start = if log.local_start < log.end { log.local_start } else { log.log_start };
        self.check = Check::Queued(Box::new(Comparison::new(Premises {
            log: mutant!(W01, start, log.end)..log.end,
            open: log.open.iter().copied().collect(),
            covers_open,
            unexpired: wall.saturating_sub(young_ms)..wall,
            is_overdue: self.is_overdue(log),
            accepts_stale_keys: log.entry.may_skip,
        })));
    }

    /// The offset from which its own records are needed, if a comparison or a pass of one begins.
    pub fn begin_reading(&mut self, log: &Draft<'_>) -> Option<u64> {
        if let Check::Due = self.check {
            self.queue_comparison(log, false);
        }
        let Check::Queued(comparison) = &self.check else { return None };
        let from = comparison.position();
        (self.check, self.store_waited_ms) = (Check::Reading(comparison.clone()), 0);
        Some(from)
    }

    /// The object store does not supply its records before `to`, and no replica has them.
    pub fn skip_offloaded(&mut self, to: u64) {
        if let Check::Reading(comparison) = &mut self.check {
            comparison.start_at(to);
        }
    }

    /// Takes the next of those records. `outcomes` says whether each batch is aborted, if known.
    pub fn on_piece(
        &mut self,
        log: &mut Draft<'_>,
        piece: Piece,
        outcomes: impl FnOnce(&[Batch]) -> Vec<Option<bool>>,
    ) {
        let Check::Reading(comparison) = &mut self.check else { return };
        let now = log.now.mono;
        match piece {
            Piece::Batches(batches) => {
                for (batch, is_aborted) in batches.iter().zip(outcomes(&batches)) {
                    comparison.read(batch, is_aborted);
                }
            }
            Piece::Again => self.retry_at = now.after_ms(log.timing.poll_ms),
            // Another replica has them.
            Piece::Lost { .. } if !log.is_sole_voter => {
                (self.check, self.retry_at) = (Check::Due, now.after_ms(log.timing.retry_ms));
            }
            Piece::Lost { to, .. } => comparison.skip_unreadable(to.0),
            Piece::Asked => {}
            Piece::End => {
                comparison.start_at(log.log_start);
                self.check = match comparison.if_disjoint() {
                    Some(agreement) => Check::Passed(agreement),
                    None => Check::Comparing { comparison: comparison.clone(), probes: false },
                };
                if self.is_verified()
                    && log.log_start < log.end
                    && self.is_active(log)
                    && !std::mem::replace(&mut self.is_uncompared, true)
                {
                    log.decide(Action::Warn(UNCOMPARED.into()));
                }
            }
        }
    }

    /// Compares or appends the batch at the front of `records`, which were asked for at `sent`.
    pub fn take(
        &mut self,
        log: &mut Draft<'_>,
        sent: Mono,
        records: &mut Bytes,
        has_room_for: impl FnOnce(usize) -> bool,
    ) -> Taken {
        let probes = matches!(self.check, Check::Comparing { probes: true, .. });
        let position = self.position(log).filter(|_| self.is_active(log) && !probes);
        let position = match (position, log.room) {
            (None, _) | (_, Room::ReadOnly) => return Taken::Done,
            (_, Room::Full) => return Taken::Blocked,
            (Some(position), Room::Free) => position,
        };
        let taken = match batches::first(records, log.batch_bytes_max) {
            Ok(None) => return Taken::Done,
            Ok(Some((batch, size))) => {
                if !has_room_for(batch.size()) {
                    self.delay(log, "the disk has no room for its next batch".into());
                    return Taken::Done;
                }
                records.advance(size);
                match self.compare(&batch) {
                    // The comparison has read ahead, past batches that are not copied yet.
                    Ok(true) if position > log.end => return Taken::Done,
                    Ok(true) => self.append(log, sent, batch, BatchView::parse(records).is_ok()),
                    other => other.map(drop),
                }
            }
            Err(cause) => Err((cause, position)),
        };
        match taken {
            Ok(()) => return Taken::More,
            // The network may have damaged it.
            Err((cause @ Cause::Unreadable, at)) => self.suspect(log, cause, at),
            Err((cause, at)) => self.fail(log, cause, at),
        }
        Taken::Done
    }

    /// Whether the logs are known to agree, after this batch of the source.
    fn compare(&mut self, batch: &Batch) -> Result<bool, (Cause, u64)> {
        if let Check::Comparing { comparison, .. } = &mut self.check {
            match comparison.compare(batch) {
                Verdict::Fetch => {}
                Verdict::Reread => self.check = Check::Queued(comparison.clone()),
                Verdict::Agreed(agreement) => self.check = Check::Passed(agreement),
                Verdict::Diverged(offset) => return Err((Cause::Diverged, offset)),
            }
        }
        Ok(self.is_verified())
    }

    /// `has_more` says that the response has another batch.
    fn append(
        &mut self,
        log: &mut Draft<'_>,
        sent: Mono,
        batch: Batch,
        has_more: bool,
    ) -> Result<(), (Cause, u64)> {
        let (end, next) = (log.end, batch.next_offset() as u64);
        if next <= end {
            return Ok(());
        }
        let (epoch, here) = (self.epoch.wire(), |cause| (cause, end));
        let batch = batches::adapt(batch, end, epoch).map_err(here)?;
        let base = batch.as_ref().map_or(next, |batch| batch.base_offset() as u64);
        let is_compacted = base > end || batch.as_ref().is_some_and(|b| b.header().is_sparse());
        if is_compacted && self.may_lack_tombstones(log) {
            return Err(here(Cause::Tombstones));
        }
        self.suspicion = None;
        if let Some(mut batch) = batch {
            if !self.pass_gap(log, sent, base).map_err(here)? {
                return Ok(());
            }
            self.note_producer(sent, &batch);
            // Sordini's cleaner extends a batch over the gap that follows it.
            if batch.header().is_sparse() && self.may_lack_markers(log, sent) {
                let records_end = batch.records_end(OPENED_BYTES_MAX);
                batch = batch.reaching(records_end.clamp(base as i64 + 1, next as i64));
            }
            self.is_blank = false;
            log.decide(Action::Append(batch));
        }
        // Adjacent gaps are joined, so that they have room for the markers.
        if is_compacted && !(has_more && self.may_lack_markers(log, sent)) {
            self.pass_gap(log, sent, next).map_err(here)?;
        }
        Ok(())
    }

    fn note_producer(&mut self, sent: Mono, batch: &Batch) {
        let id = batch.producer_id();
        if !batch.attributes().transactional() {
            return;
        }
        match batch.attributes().control() {
            true => self.sighted.remove(&id),
            false => self.sighted.insert(id, sent),
        };
        if !self.producers.contains(&id) {
            self.producers.truncate(PRODUCERS_MAX - 1);
            self.producers.insert(0, id);
        }
    }

    /// Fills the log up to `to`. False if the source must first be searched for the records of the
    /// open transactions.
    fn pass_gap(&mut self, log: &mut Draft<'_>, sent: Mono, to: u64) -> Result<bool, Cause> {
        let mut end = log.end;
        if end < to && self.may_lack_markers(log, sent) {
            let Check::Passed(agreement) = &self.check else { return Ok(false) };
            let Some(vanished) = agreement.vanished(end).transpose()? else {
                self.queue_comparison(log, true);
                return Ok(false);
            };
            end += vanished.len() as u64;
            if end > to {
                return Err(Cause::Tombstones);
            }
            for id in vanished {
                log.decide(Action::Abort(*id));
            }
            self.sighted = log.open.iter().map(|(id, _)| (*id, sent)).collect();
        }
        for batch in batches::gap(end, to, self.epoch.wire())? {
            log.decide(Action::Append(batch));
        }
        Ok(true)
    }

    /// Whether a gap in the response to a fetch of this time may hide a marker that the copy needs.
    fn may_lack_markers(&self, log: &Draft<'_>, sent: Mono) -> bool {
        let is_recent =
            |at: &Mono| *at == sent || log.now.mono.ms_since(*at) < log.delete_retention_ms;
        log.open.iter().any(|(id, _)| !self.sighted.get(id).is_some_and(is_recent))
            && mutant!(W11, self.is_overdue(log), false)
    }

    /// Whether what is not copied yet may be older than `delete.retention.ms`.
    fn is_overdue(&self, log: &Draft<'_>) -> bool {
        let stored_ms =
            log.entry.has_caught_up.then(|| log.now.wall.0.abs_diff(log.entry.synced_ms));
        let lag_ms = self.synced.map(|at| log.now.mono.ms_since(at)).or(stored_ms);
        lag_ms.is_none_or(|ms| ms >= log.delete_retention_ms)
    }

    /// Whether the source may have dropped a tombstone whose key the copy has.
    fn may_lack_tombstones(&self, log: &Draft<'_>) -> bool {
        let stored_ms = log.now.wall.0.saturating_sub(log.entry.synced_ms).max(0) as u64;
        let (lag_ms, least_ms) = match self.synced {
            Some(synced) => (log.now.mono.ms_since(synced), 0),
            None if log.entry.has_caught_up => (stored_ms, 0),
            // Otherwise a topic with a very short retention could never be copied.
            None => (stored_ms, log.timing.first_copy_ms),
        };
        let is_accepted = log.entry.may_skip || self.is_blank;
        log.is_compacted && !is_accepted && lag_ms >= log.delete_retention_ms.max(least_ms)
    }

    /// A request of this time has ended without an error, and its records are taken. `source` has
    /// the log start offset and the high watermark.
    pub fn on_fetched(&mut self, log: &mut Draft<'_>, sent: Mono, source: (u64, u64)) {
        let (end, (start, high_watermark)) = (log.end, source);
        if self.is_verified() {
            self.source_start = start;
        }
        if self.retry_at <= log.now.mono {
            self.problem.clear();
        }
        match &mut self.check {
            Check::Comparing { comparison, .. } if comparison.position() >= end => {
                if comparison.position() < high_watermark {
                    self.problem = "comparing its keys with the compacted source".into();
                    return;
                }
                let (at, is_only_here) = comparison.unexplained();
                let is_stale = is_only_here && self.is_overdue(log);
                let cause = if is_stale { Cause::Tombstones } else { Cause::Diverged };
                return self.suspect(log, cause, at);
            }
            Check::Comparing { comparison, probes }
                if *probes || high_watermark <= comparison.position() =>
            {
                *probes = !*probes;
                self.problem = format!("the source's high watermark is below offset {end}");
                return;
            }
            Check::Passed(_) if self.retry_at <= log.now.mono => {}
            _ => return,
        }
        self.source_end = Some(high_watermark);
        self.suspicion.take_if(|(cause, _)| *cause != Cause::Unreadable);
        let age_ms = self.confirmed.map(|leader| sent.ms_since(leader.limit(sent)));
        if age_ms.is_none_or(|ms| ms > log.timing.confirmation_ms) {
            self.problem = UNCONFIRMED.into();
            return;
        }
        self.marks.retain(|(mark, _)| *mark < high_watermark);
        if self.marks.len() >= MARKS_MAX {
            self.marks = self.marks.iter().copied().step_by(2).collect();
        }
        self.marks.push_back((high_watermark, sent));
        while let Some((_, at)) = self.marks.pop_front_if(|(mark, _)| *mark <= end) {
            self.synced = Some(at);
        }
    }

    /// A fetch at `asked` was out of range, and the source's log starts at `start`.
    pub fn on_out_of_range(&mut self, log: &mut Draft<'_>, asked: u64, start: u64) {
        if !self.is_active(log) || self.position(log) != Some(asked) {
            return;
        }
        let end = log.end;
        // A first copy that began a moment later would lack the same records. Streams deletes what
        // it has consumed of its repartition topics.
        let may_skip = log.entry.may_skip
            || !log.entry.has_caught_up && mutant!(Y14, true, self.is_blank)
            || log.name.ends_with("-repartition");
        let has_room = end + log.open.len() as u64 <= start;
        match &mut self.check {
            _ if start <= asked => {
                self.distrust();
                self.suspect(log, Cause::Truncated, end);
            }
            Check::Comparing { comparison, .. } => {
                comparison.on_source_start(start);
                if let Some(agreement) = comparison.if_disjoint() {
                    self.check = Check::Passed(agreement);
                }
            }
            _ if may_skip && has_room => self.skip_to(log, start),
            _ => self.fail(log, Cause::Overtaken, start),
        }
    }

    /// The markers of the transactions that are open here may be among the deleted records.
    fn skip_to(&mut self, log: &mut Draft<'_>, start: u64) {
        if log.room != Room::Free {
            return;
        }
        let is_notable = !self.is_blank && !log.entry.has_caught_up;
        if is_notable && !std::mem::replace(&mut self.has_warned, true) {
            log.decide(Action::Warn(format!(
                "now starts at offset {start}, since the source has deleted earlier records during \
                 the first copy. If it does not catch up, raise the throttle"
            )));
        }
        for (id, _) in log.open.clone().into_iter().filter(|(id, _)| id & COPIED_PRODUCER != 0) {
            log.decide(Action::Abort(id));
        }
        let Ok(gap) = batches::gap(log.end, start, self.epoch.wire()) else {
            return self.fail(log, Cause::Unreadable, start);
        };
        gap.into_iter().for_each(|batch| log.decide(Action::Append(batch)));
        (self.source_start, self.source_end, self.is_blank) = (start, Some(start), true);
    }

    /// The source's log starts here, while nothing is fetched. A copy that may be about to fail
    /// keeps its records, unless the disk needs their space.
    pub fn on_start(&mut self, log: &Draft<'_>, start: u64, is_full: bool) {
        if is_full || self.is_verified() && start <= log.end {
            self.source_start = start;
        }
    }

    /// Moves the log start up to the source's, as far as that is committed here.
    pub fn follow_start(&self, log: &mut Draft<'_>) {
        let start = self.source_start.min(log.high_watermark);
        if self.is_active(log) && start > log.log_start {
            log.decide(Action::RaiseStart(start));
        }
    }

    /// The source has refused to serve the partition.
    pub fn on_error(&mut self, log: &Draft<'_>, problem: String) {
        // Without IDs or epochs, a new topic or an interim leader leaves no other trace.
        if self.route.as_ref().is_some_and(|route| route.topic.is_zero() || route.epoch < 0) {
            self.on_interruption();
        }
        self.expire_comparison(log.now.wall.0);
        self.delay(log, problem);
    }

    /// It is fetched again after a pause.
    fn delay(&mut self, log: &Draft<'_>, problem: String) {
        self.problem = problem;
        self.retry_at = log.now.mono.after_ms(log.timing.partition_retry_ms);
    }

    /// Fails if the cause lasts. A broker of the source may only be out of date.
    pub fn suspect(&mut self, log: &mut Draft<'_>, cause: Cause, at: u64) {
        // A deposed leader's log is shorter than the copy too.
        let is_sure = |since| {
            cause != Cause::Truncated || self.confirmed.is_some_and(|leader| leader.is_since(since))
        };
        match self.suspicion.filter(|(earlier, _)| *earlier == cause) {
            Some((_, since))
                if log.now.mono.ms_since(since) >= log.timing.suspicion_ms && is_sure(since) =>
            {
                return self.fail(log, cause, at);
            }
            Some(_) => {}
            None => self.suspicion = Some((cause, log.now.mono)),
        }
        let state = if cause == Cause::Tombstones { "missing tombstones" } else { cause.name() };
        self.delay(log, format!("the source's partition seems to be {state}"));
    }

    /// The source has the topic again.
    pub fn on_topic_found(&mut self) {
        self.suspicion.take_if(|(cause, _)| !cause.is_lasting());
        self.failure.take_if(|failure| !failure.cause.is_lasting());
    }

    fn fail(&mut self, log: &mut Draft<'_>, cause: Cause, at: u64) {
        if !self.is_active(log) {
            return;
        }
        let failure = Failure { partition: self.index, cause, end: log.end, at };
        log.decide(Action::Warn(format!("has failed: {failure}")));
        (self.failure, self.problem) = (Some(failure), String::new());
        self.distrust();
    }

    pub fn invariants(&self) {
        let Copier { log, marks, producers, .. } = self;
        assert!(marks.iter().is_sorted_by(|a, b| a.0 < b.0), "{log}: unordered high watermarks");
        assert!(marks.len() <= MARKS_MAX && producers.len() <= PRODUCERS_MAX, "{log}: its limits");
    }
}
