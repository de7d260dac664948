//! The copy of one partition, on its leader.
//!
//! A source can lose its tail and reuse the offsets. So whenever it may have restarted or changed
//! its leader, the last records here are compared with the source's before any other is appended.

use super::{Env, batches};
use crate::base::mirror::{COPIED_PRODUCER, Cause, Failure};
use crate::context::Ticket;
use crate::metadata::TopicId;
use crate::metadata::mirrors::MirrorTopic;
use crate::partition::Partition;
use crate::replicas::reader::{LogReader, Piece};
use crate::seam::DiskResult;
use bytes::{Buf, Bytes};
use sordini_log::{Epoch, LogId, Mono, Offset, Room};
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use std::collections::VecDeque;

/// So many offsets are compared, since compaction may have removed some of their records.
const COMPARED_OFFSETS: u64 = 16;
/// Or fewer, if their batches are longer than this, in bytes.
const COMPARED_BYTES: usize = 256 << 10;
const MARKS_MAX: usize = 32;
const PRODUCERS_MAX: usize = 8;

/// The last records of the copy.
#[derive(Clone, Debug, Default)]
struct Tail {
    /// The first offset that is not compared yet.
    from: u64,
    fingerprints: Vec<(u64, u32)>,
    bytes: usize,
}

/// How far the comparison is.
#[derive(Clone, Debug)]
enum Check {
    Due,
    /// `asked` is the number of the disk's operation.
    Reading {
        reader: LogReader,
        tail: Tail,
        asked: Option<u64>,
    },
    /// A high watermark below the copy's end may only lag. `probes` fetches at that end, which is
    /// out of range if the log is shorter too.
    Comparing {
        tail: Tail,
        probes: bool,
    },
    Passed,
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
    check: Check,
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
            check: Check::Due,
            source: None,
            synced: None,
            marks: VecDeque::new(),
            gate: Offset(0),
            is_blank: partition.end() == partition.log_start(),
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
        matches!(self.check, Check::Passed)
    }

    /// Whether its own last records must be read.
    pub fn is_unread(&self) -> bool {
        matches!(self.check, Check::Due | Check::Reading { .. })
    }

    /// The source may have changed its log.
    pub fn distrust(&mut self) {
        let has_nothing = self.is_blank && self.is_verified();
        if !self.is_unread() && !has_nothing && mutant!(W01, true, false) {
            self.check = Check::Due;
        }
    }

    /// The same for the first response of a connection, which may begin the comparison.
    pub fn on_new_connection(&mut self) {
        let begins = |tail: &Tail| tail.fingerprints.first().is_none_or(|(at, _)| tail.from <= *at);
        if !matches!(&self.check, Check::Comparing { tail, .. } if begins(tail)) {
            self.distrust();
        }
    }

    /// The offset to fetch.
    pub fn position(&self, partition: &Partition) -> Option<u64> {
        match &self.check {
            Check::Comparing { tail, probes: false } => Some(tail.from),
            Check::Comparing { .. } | Check::Passed => Some(partition.end().0),
            Check::Due | Check::Reading { .. } => None,
        }
    }

    /// Reads its last records, as far as the disk allows.
    pub fn read_tail(&mut self, env: &mut Env<'_, '_>) {
        let Some(partition) = self.partition(env) else { return };
        if let Check::Due = self.check {
            let from = partition.end().0.saturating_sub(COMPARED_OFFSETS).max(partition.start().0);
            let mut reader = LogReader::new(env.replicas.storage(), self.log);
            reader.skip_to(Offset(from));
            let tail = Tail { from, ..Tail::default() };
            self.check = Check::Reading { reader, tail, asked: None };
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
        let Check::Reading { tail, asked, .. } = &mut self.check else { return };
        *asked = matches!(piece, Piece::Asked).then_some(number);
        match piece {
            Piece::Batches(batches) => {
                for batch in batches.iter().filter(|batch| batch.records_count() > 0) {
                    tail.bytes += batch.size();
                    if tail.bytes > COMPARED_BYTES {
                        (tail.bytes, tail.fingerprints) = (batch.size(), Vec::new());
                    }
                    tail.fingerprints.extend(batches::fingerprints(batch, tail.from));
                }
            }
            Piece::Again => self.retry_at = env.after_interval(50),
            // Another replica has them.
            Piece::Lost { .. } if !env.replicas.partition(self.log).is_sole_voter() => {
                (self.check, self.retry_at) = (Check::Due, env.after_interval(10));
            }
            Piece::Asked | Piece::Lost { .. } => {}
            Piece::End => {
                let mut tail = std::mem::take(tail);
                self.check = match mutant!(W01, tail.fingerprints.first(), None::<&(u64, u32)>) {
                    Some((first, _)) => {
                        tail.from = *first;
                        Check::Comparing { tail, probes: false }
                    }
                    None => Check::Passed,
                };
            }
        }
    }

    /// Compares and appends the batches at the front of `records`. False if it waits for the
    /// journal, and the rest is still to be taken.
    pub fn take(&mut self, env: &mut Env<'_, '_>, records: &mut Bytes) -> bool {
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
                    self.compare(env, &batch).and_then(|()| self.append(env, batch))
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

    /// A record that either side lacks may have been compacted.
    fn compare(&mut self, env: &Env<'_, '_>, batch: &Batch) -> Result<(), (Cause, u64)> {
        let Check::Comparing { tail, .. } = &mut self.check else { return Ok(()) };
        let end = env.replicas.partition(self.log).end().0;
        if batch.base_offset() < end as i64 {
            for (offset, theirs) in batches::fingerprints(batch, tail.from) {
                if tail.fingerprints.iter().any(|(at, own)| *at == offset && *own != theirs) {
                    return Err((Cause::Diverged, offset));
                }
            }
        }
        tail.from = tail.from.max(batch.next_offset() as u64);
        if tail.from >= end {
            self.check = Check::Passed;
        }
        Ok(())
    }

    fn append(&mut self, env: &mut Env<'_, '_>, batch: Batch) -> Result<(), (Cause, u64)> {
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
        if let Some(batch) = &batch {
            self.is_blank = false;
            if batch.attributes().transactional() && !self.producers.contains(&batch.producer_id())
            {
                self.producers.truncate(PRODUCERS_MAX - 1);
                self.producers.insert(0, batch.producer_id());
            }
        }
        for batch in batches::gap(end, base, epoch).map_err(here)?.into_iter().chain(batch) {
            env.replicas.append_mirrored(env.local, env.turn.now, self.log, batch);
        }
        self.suspicion = None;
        Ok(())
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
            Check::Comparing { tail, probes } if *probes || high_watermark <= tail.from => {
                *probes = !*probes;
                self.problem = format!("the source's high watermark is below offset {end}");
                return;
            }
            Check::Passed if self.retry_at <= env.now() => {}
            _ => return,
        }
        self.source = Some(source);
        self.suspicion.take_if(|(cause, _)| *cause != Cause::Unreadable);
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
            Check::Comparing { tail, .. } if start < end => tail.from = start,
            Check::Comparing { .. } => self.check = Check::Passed,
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
        match self.suspicion.filter(|(earlier, _)| *earlier == cause) {
            Some((_, since)) if env.now().ms_since(since) >= env.interval_ms(2) => {
                return self.fail(env, cause, at);
            }
            Some(_) => {}
            None => self.suspicion = Some((cause, env.now())),
        }
        self.delay(env, format!("the source's partition seems to be {}", cause.name()));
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
