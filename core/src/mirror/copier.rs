//! The copy of one partition, on its leader.
//!
//! A source can lose its tail and reuse the offsets. So whenever it may have restarted or changed
//! its leader, the last records here are compared with the source's before any other is appended.
//!
//! A gap can hide the marker of a transaction that is open here. A cleaner removes a marker only
//! `delete.retention.ms` after the last record of its transaction. So if the source still has such
//! a record, the marker will come. If it has none, each was aborted or superseded, and the copy
//! aborts them in the gap.

use super::comparison::{Agreement, Comparison, Premises, Verdict};
use super::view::Confirmed;
use super::{Env, batches};
use crate::base::mirror::{COPIED_PRODUCER, Cause, Failure};
use crate::context::Ticket;
use crate::metadata::TopicId;
use crate::metadata::mirrors::MirrorTopic;
use crate::partition::Partition;
use crate::replicas::reader::{LogReader, Piece};
use crate::seam::DiskResult;
use bytes::{Buf, Bytes};
use sordini_btree::BTreeMap;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_log::{Epoch, LogId, Mono, Offset, Room};
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, BatchView};
use std::collections::VecDeque;

const MARKS_MAX: usize = 32;
const PRODUCERS_MAX: usize = 8;
const UNCONFIRMED: &str = "its leader at the source may be out of date, since the other brokers \
                           do not respond; check that this cluster can reach them";

/// How far the comparison is.
#[derive(Clone, Debug)]
enum Check {
    Due,
    /// The copy's records are to be read.
    Queued(Box<Comparison>),
    /// `asked` is the number of the disk's operation.
    Reading {
        reader: LogReader,
        comparison: Box<Comparison>,
        asked: Option<u64>,
    },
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
    pub topic: [u8; 16],
    pub epoch: i32,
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
    /// Without this, the route's broker may be a deposed leader, whose log end proves nothing.
    pub confirmed: Option<Confirmed>,
    check: Check,
    /// For open transactions: the time of the last fetch that has shown one of their records.
    sighted: BTreeMap<i64, Mono>,
    /// The source's log start offset and high watermark.
    pub source: Option<(u64, u64)>,
    /// The last time at which the source had nothing that the copy lacks now.
    pub synced: Option<Mono>,
    /// Earlier high watermarks that it has not reached, with their times.
    marks: VecDeque<(u64, Mono)>,
    /// It is not fetched before this is committed, which bounds its memory.
    pub gate: Offset,
    /// Whether it holds nothing but gaps.
    is_blank: bool,
    /// Whether it has continued without a comparison. A later one does not cover those records.
    pub is_uncompared: bool,
    suspicion: Option<(Cause, Mono)>,
    pub failure: Option<Failure>,
    pub retry_at: Mono,
    pub problem: String,
    /// Recent transactional producers.
    pub producers: Vec<i64>,
}

impl Copier {
    pub fn new(partition: &Partition, entry: &MirrorTopic) -> Copier {
        // Of the copied producers, only transactional ones have state. Higher IDs are newer.
        let known = partition.producers.list().map(|seen| seen.id);
        let copied: Vec<i64> = known.filter(|id| *id >= COPIED_PRODUCER).collect();
        Copier {
            log: partition.log,
            topic: partition.topic,
            index: partition.index,
            epoch: partition.epoch(),
            revision: entry.revision,
            route: None,
            confirmed: None,
            check: Check::Due,
            sighted: BTreeMap::new(),
            source: None,
            synced: None,
            marks: VecDeque::new(),
            gate: Offset(0),
            is_blank: partition.end() == partition.log_start(),
            is_uncompared: false,
            suspicion: None,
            failure: None,
            retry_at: Mono::default(),
            problem: String::new(),
            producers: copied.into_iter().rev().take(PRODUCERS_MAX).collect(),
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

    /// Its partition, while this node leads it in the same epoch.
    pub fn partition<'e>(&self, env: &'e Env<'_, '_>) -> Option<&'e Partition> {
        env.replicas.partitions.get(&self.log).filter(|p| p.leads() == Some(self.epoch))
    }

    /// Its topic's entry, while it may append.
    pub fn entry<'e>(&self, env: &'e Env<'_, '_>) -> Option<&'e MirrorTopic> {
        let entry = env.replicas.metadata.mirrors().topics.get(&self.topic)?;
        let is_active = entry.phase.is_fetched()
            && self.failure.is_none()
            && self.partition(env).is_some()
            && !env.replicas.transfers.has(self.log);
        is_active.then_some(entry)
    }

    pub fn is_verified(&self) -> bool {
        matches!(self.check, Check::Passed(_))
    }

    /// Whether its own last records must be read.
    pub fn is_unread(&self) -> bool {
        matches!(self.check, Check::Due | Check::Queued(_) | Check::Reading { .. })
    }

    fn running_comparison(&self) -> Option<&Comparison> {
        match &self.check {
            Check::Reading { comparison, .. } | Check::Comparing { comparison, .. } => {
                Some(comparison)
            }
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

    /// The same for the first response of a connection, which may begin the comparison.
    pub fn on_new_connection(&mut self) {
        if self.running_comparison().is_none_or(|c| c.has_begun() || c.is_wide()) {
            self.distrust();
        }
    }

    /// The offset to fetch.
    pub fn position(&self, partition: &Partition) -> Option<u64> {
        match &self.check {
            Check::Comparing { comparison, probes: false } => Some(comparison.position()),
            Check::Comparing { .. } | Check::Passed(_) => Some(partition.end().0),
            Check::Due | Check::Queued(_) | Check::Reading { .. } => None,
        }
    }

    fn queue_comparison(&mut self, env: &Env<'_, '_>, covers_open: bool) {
        let partition = env.replicas.partition(self.log);
        let first = |id| Some((id, partition.transactions.first_of(id)?.0));
        // Half of the retention allows for the producers' clocks.
        let young_ms = (partition.config.delete_retention_ms / 2) as i64;
        self.sighted.clear();
        self.check = Check::Queued(Box::new(Comparison::new(Premises {
            log: mutant!(W01, partition.start().0, partition.end().0)..partition.end().0,
            open: partition.transactions.open().filter_map(first).collect(),
            covers_open,
            unexpired: env.wall().saturating_sub(young_ms)..env.wall(),
            is_overdue: self.is_overdue(env),
            accepts_stale_keys: self.entry(env).is_some_and(|entry| entry.may_skip),
        })));
    }

    /// Reads its last records, as far as the disk allows.
    pub fn read_tail(&mut self, env: &mut Env<'_, '_>) {
        if self.partition(env).is_none() {
            return;
        }
        if let Check::Due = self.check {
            self.queue_comparison(env, false);
        }
        if let Check::Queued(comparison) = &self.check {
            let mut reader = LogReader::new(env.replicas.storage(), self.log);
            reader.skip_to(Offset(comparison.position()));
            self.check = Check::Reading { reader, comparison: comparison.clone(), asked: None };
        }
        while let Check::Reading { reader, asked: None, .. } = &mut self.check
            && env.is_due(self.retry_at)
        {
            let number = env.port.number();
            let ticket = Ticket::Mirror(self.log, number);
            let piece = env.replicas.cold_reads().read_next(env.turn, reader, ticket);
            self.on_piece(env, number, piece);
        }
    }

    pub fn on_read(&mut self, env: &mut Env<'_, '_>, number: u64, result: DiskResult) {
        if let Check::Reading { reader, asked, .. } = &mut self.check
            && *asked == Some(number)
        {
            let ticket = Ticket::Mirror(self.log, number);
            let piece = env.replicas.cold_reads().on_read(env.turn, reader, ticket, result);
            self.on_piece(env, number, piece);
        }
    }

    fn on_piece(&mut self, env: &mut Env<'_, '_>, number: u64, piece: Piece) {
        let Some(partition) = self.partition(env) else {
            self.check = Check::Due;
            return;
        };
        let Check::Reading { comparison, asked, .. } = &mut self.check else { return };
        *asked = matches!(piece, Piece::Asked).then_some(number);
        match piece {
            Piece::Batches(batches) => {
                let from = Offset(batches.first().map_or(0, |batch| batch.base_offset() as u64));
                let until = Offset(batches.last().map_or(0, |batch| batch.next_offset() as u64));
                let list = &partition.transactions.aborted;
                let aborted: Vec<_> = list.between(from, until).collect();
                let is_known = list.missing(from, until).is_none();
                for batch in &batches {
                    let (id, base) = (batch.producer_id(), Offset(batch.base_offset() as u64));
                    let mut own = aborted.iter().filter(|one| one.producer_id == id);
                    let is_aborted = match batch.attributes().transactional() {
                        true => is_known.then(|| own.any(|t| (t.first..t.marker).contains(&base))),
                        false => Some(false),
                    };
                    comparison.read(batch, is_aborted);
                }
            }
            Piece::Again => self.retry_at = env.after_interval(50),
            // Another replica has them.
            Piece::Lost { .. } if !partition.is_sole_voter() => {
                (self.check, self.retry_at) = (Check::Due, env.after_interval(10));
            }
            Piece::Lost { to, .. } => comparison.skip_unreadable(to.0),
            Piece::Asked => {}
            Piece::End => {
                comparison.start_at(partition.start().0);
                self.check = match comparison.if_disjoint() {
                    Some(agreement) => Check::Passed(agreement),
                    None => Check::Comparing { comparison: comparison.clone(), probes: false },
                };
                if self.is_verified()
                    && partition.log_start() < partition.end()
                    && let Some(mirror) = self.entry(env).map(|entry| entry.mirror.clone())
                    && !std::mem::replace(&mut self.is_uncompared, true)
                {
                    let what = format!(
                        "{}-{} is not compared with its source, since its last records here are \
                         offloaded or unreadable. If the source has lost records, copy it afresh",
                        partition.name, self.index
                    );
                    env.warn(&mirror, what);
                }
            }
        }
    }

    /// Compares and appends the batches at the front of `records`, which were asked for at `sent`.
    /// False if it waits for the journal, and the rest is still to be taken.
    pub fn take(&mut self, env: &mut Env<'_, '_>, sent: Mono, records: &mut Bytes) -> bool {
        let bytes_max = env.local.limits.request_bytes_max as usize;
        while self.entry(env).is_some()
            && !matches!(self.check, Check::Comparing { probes: true, .. })
        {
            let partition = env.replicas.partition(self.log);
            let Some(position) = self.position(partition) else { break };
            match env.replicas.storage().room() {
                Room::Full => return false,
                Room::ReadOnly => break,
                _ => {}
            }
            let taken = match batches::first(records, bytes_max) {
                Ok(None) => break,
                Ok(Some(batch)) if !env.replicas.has_room_for_copy(env.turn.now, batch.size()) => {
                    self.delay(env, "the disk has no room for its next batch".into());
                    break;
                }
                Ok(Some(batch)) => {
                    records.advance(batch.size());
                    match self.compare(&batch) {
                        // The comparison has read ahead, past batches that are not copied yet.
                        Ok(true) if position > partition.end().0 => break,
                        Ok(true) => {
                            self.append(env, sent, batch, BatchView::parse(records).is_ok())
                        }
                        other => other.map(drop),
                    }
                }
                Err(cause) => Err((cause, position)),
            };
            match taken {
                Ok(()) => {}
                // The network may have damaged it.
                Err((cause @ Cause::Unreadable, at)) => {
                    self.suspect(env, cause, at);
                    break;
                }
                Err((cause, at)) => self.fail(env, cause, at),
            }
        }
        true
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
        env: &mut Env<'_, '_>,
        sent: Mono,
        batch: Batch,
        has_more: bool,
    ) -> Result<(), (Cause, u64)> {
        let (end, next) = (env.replicas.partition(self.log).end().0, batch.next_offset() as u64);
        if next <= end {
            return Ok(());
        }
        let (epoch, here) = (self.epoch.wire(), |cause| (cause, end));
        let batch = batches::adapt(batch, end, epoch).map_err(here)?;
        let base = batch.as_ref().map_or(next, |batch| batch.base_offset() as u64);
        let is_compacted = base > end || batch.as_ref().is_some_and(|b| b.header().is_sparse());
        if is_compacted && self.may_lack_tombstones(env) {
            return Err(here(Cause::Tombstones));
        }
        self.suspicion = None;
        if let Some(mut batch) = batch {
            if !self.pass_gap(env, sent, base).map_err(here)? {
                return Ok(());
            }
            self.note_producer(sent, &batch);
            // Sordini's cleaner extends a batch over the gap that follows it.
            if batch.header().is_sparse() && self.may_lack_markers(env, sent) {
                let records_end = batch.records_end(OPENED_BYTES_MAX);
                batch = batch.reaching(records_end.clamp(base as i64 + 1, next as i64));
            }
            self.is_blank = false;
            env.replicas.append_mirrored(env.local, env.turn.now, self.log, batch);
        }
        // Adjacent gaps are joined, so that they have room for the markers.
        if is_compacted && !(has_more && self.may_lack_markers(env, sent)) {
            self.pass_gap(env, sent, next).map_err(here)?;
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
    fn pass_gap(&mut self, env: &mut Env<'_, '_>, sent: Mono, to: u64) -> Result<bool, Cause> {
        let mut end = env.replicas.partition(self.log).end().0;
        if end < to && self.may_lack_markers(env, sent) {
            let Check::Passed(agreement) = &self.check else { return Ok(false) };
            let Some(vanished) = agreement.vanished(end).transpose()? else {
                self.queue_comparison(env, true);
                return Ok(false);
            };
            end += vanished.len() as u64;
            if end > to {
                return Err(Cause::Tombstones);
            }
            for id in vanished {
                env.replicas.abort_copied(env.local, env.turn.now, self.log, *id);
            }
            let open = env.replicas.partition(self.log).transactions.open();
            self.sighted = open.map(|id| (id, sent)).collect();
        }
        for batch in batches::gap(end, to, self.epoch.wire())? {
            env.replicas.append_mirrored(env.local, env.turn.now, self.log, batch);
        }
        Ok(true)
    }

    /// Whether a gap in the response to a fetch of this time may hide a marker that the copy needs.
    fn may_lack_markers(&self, env: &Env<'_, '_>, sent: Mono) -> bool {
        let partition = env.replicas.partition(self.log);
        let is_recent = |at: &Mono| {
            *at == sent || env.now().ms_since(*at) < partition.config.delete_retention_ms
        };
        partition.transactions.open().any(|id| !self.sighted.get(&id).is_some_and(is_recent))
            && mutant!(W11, self.is_overdue(env), false)
    }

    /// Whether what is not copied yet may be older than `delete.retention.ms`.
    fn is_overdue(&self, env: &Env<'_, '_>) -> bool {
        let entry = self.entry(env).filter(|entry| entry.has_caught_up);
        let stored_ms = entry.map(|entry| env.wall().abs_diff(entry.synced_ms));
        let lag_ms = self.synced.map(|at| env.now().ms_since(at)).or(stored_ms);
        lag_ms.is_none_or(|ms| ms >= env.replicas.partition(self.log).config.delete_retention_ms)
    }

    /// Whether the source may have dropped a tombstone whose key the copy has.
    fn may_lack_tombstones(&self, env: &Env<'_, '_>) -> bool {
        let Some(entry) = self.entry(env) else { return false };
        let config = &env.replicas.partition(self.log).config;
        let stored_ms = env.wall().saturating_sub(entry.synced_ms).max(0) as u64;
        let (lag_ms, least_ms) = match self.synced {
            Some(synced) => (env.now().ms_since(synced), 0),
            None if entry.has_caught_up => (stored_ms, 0),
            // Otherwise a topic with a very short retention could never be copied.
            None => (stored_ms, 12 * env.interval_ms(1)),
        };
        let is_accepted = entry.may_skip || self.is_blank;
        config.cleanup_compact && !is_accepted && lag_ms >= config.delete_retention_ms.max(least_ms)
    }

    /// A request of this time has ended without an error, and its records are taken.
    pub fn on_fetched(&mut self, env: &mut Env<'_, '_>, sent: Mono, source: (u64, u64)) {
        let Some(end) = self.partition(env).map(|partition| partition.end().0) else { return };
        let high_watermark = source.1;
        if self.retry_at <= env.now() {
            self.problem.clear();
        }
        match &mut self.check {
            Check::Comparing { comparison, .. } if comparison.position() >= end => {
                if comparison.position() < high_watermark {
                    self.problem = "comparing its keys with the compacted source".into();
                    return;
                }
                let (at, is_only_here) = comparison.unexplained();
                let is_stale = is_only_here && self.is_overdue(env);
                let cause = if is_stale { Cause::Tombstones } else { Cause::Diverged };
                return self.suspect(env, cause, at);
            }
            Check::Comparing { comparison, probes }
                if *probes || high_watermark <= comparison.position() =>
            {
                *probes = !*probes;
                self.problem = format!("the source's high watermark is below offset {end}");
                return;
            }
            Check::Passed(_) if self.retry_at <= env.now() => {}
            _ => return,
        }
        self.source = Some(source);
        self.suspicion.take_if(|(cause, _)| *cause != Cause::Unreadable);
        if self.confirmed.is_none() {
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
    pub fn on_out_of_range(&mut self, env: &mut Env<'_, '_>, asked: u64, start: u64) {
        let (Some(entry), Some(partition)) = (self.entry(env), self.partition(env)) else { return };
        if self.position(partition) != Some(asked) {
            return;
        }
        let end = partition.end().0;
        // Streams deletes what it has consumed of its repartition topics.
        let may_skip = entry.may_skip
            || self.is_blank && !entry.has_caught_up
            || partition.name.ends_with("-repartition");
        let has_room = end + partition.transactions.open().count() as u64 <= start;
        match &mut self.check {
            _ if start <= asked => {
                self.distrust();
                self.suspect(env, Cause::Truncated, end);
            }
            Check::Comparing { comparison, .. } => {
                comparison.start_at(start);
                if let Some(agreement) = comparison.if_disjoint() {
                    self.check = Check::Passed(agreement);
                }
            }
            _ if may_skip && has_room => self.skip_to(env, start),
            _ => self.fail(env, Cause::Overtaken, start),
        }
    }

    /// The markers of the transactions that are open here may be among the deleted records.
    fn skip_to(&mut self, env: &mut Env<'_, '_>, start: u64) {
        if env.replicas.storage().room() != Room::Free {
            return;
        }
        env.replicas.abort_mirrored(env.local, env.turn.now, self.log);
        let end = env.replicas.partition(self.log).end().0;
        let Ok(gap) = batches::gap(end, start, self.epoch.wire()) else {
            return self.fail(env, Cause::Unreadable, start);
        };
        for batch in gap {
            env.replicas.append_mirrored(env.local, env.turn.now, self.log, batch);
        }
        (self.source, self.is_blank) = (Some((start, start)), true);
    }

    /// Moves the log start up to the source's, as far as that is committed here.
    pub fn follow_start(&self, env: &mut Env<'_, '_>) {
        let partition = self.partition(env).filter(|_| self.entry(env).is_some());
        let (Some(partition), Some((start, _))) = (partition, self.source) else { return };
        let start = Offset(start).min(partition.high_watermark());
        if start > partition.log_start() && (!partition.is_tiered() || partition.has_claimed()) {
            env.replicas.raise_log_start(self.log, start);
        }
    }

    /// It is fetched again after a pause.
    pub fn delay(&mut self, env: &mut Env<'_, '_>, problem: String) {
        (self.problem, self.retry_at) = (problem, env.after_interval(20));
    }

    /// Fails if the cause lasts. A broker of the source may only be out of date.
    pub fn suspect(&mut self, env: &mut Env<'_, '_>, cause: Cause, at: u64) {
        // A deposed leader's log is shorter than the copy too.
        let is_sure = |since| {
            cause != Cause::Truncated || self.confirmed.is_some_and(|leader| leader.is_since(since))
        };
        match self.suspicion.filter(|(earlier, _)| *earlier == cause) {
            Some((_, since))
                if env.now().ms_since(since) >= env.interval_ms(2) && is_sure(since) =>
            {
                return self.fail(env, cause, at);
            }
            Some(_) => {}
            None => self.suspicion = Some((cause, env.now())),
        }
        let state = if cause == Cause::Tombstones { "missing tombstones" } else { cause.name() };
        self.delay(env, format!("the source's partition seems to be {state}"));
    }

    /// The source has the topic again.
    pub fn on_topic_found(&mut self) {
        self.suspicion.take_if(|(cause, _)| !cause.is_lasting());
        self.failure.take_if(|failure| !failure.cause.is_lasting());
    }

    fn fail(&mut self, env: &mut Env<'_, '_>, cause: Cause, at: u64) {
        let (Some(partition), Some(entry)) = (self.partition(env), self.entry(env)) else { return };
        let failure = Failure { partition: self.index, cause, end: partition.end().0, at };
        let what = format!("{}-{} has failed: {failure}", partition.name, self.index);
        let mirror = entry.mirror.clone();
        env.warn(&mirror, what);
        (self.failure, self.problem) = (Some(failure), String::new());
        self.distrust();
    }
}
