//! The storage of a shard: one journal, many logs, a checkpoint, and what boots and cleans them up.
//!
//! A pure value. The owner calls in with [`Now`], completions come back through [`Storage::done`],
//! and operations are pushed into a lent vector. The way of a batch: [`Storage::append`] puts it
//! into the open journal group and the log's cache; [`Storage::flush`] sends the group off;
//! [`Note::Durable`] says that whoever waited may be answered; the batch then goes to its segment
//! in the background ([`mod@write`]), and a checkpoint lets the journal be used again
//! ([`checkpointing`]).
//!
//! What takes several operations of the disk is a job with a state of its own: recovery ([`boot`]),
//! the checkpoint, the removal of deleted logs ([`remove`]), the search for leftovers ([`sweep`]),
//! lost indexes ([`reindex`]). This file is what the owner calls; [`completions`] is what the disk
//! answers.

mod aside;
mod boot;
pub mod check;
mod checkpointing;
mod cleaned;
mod completions;
mod eviction;
mod holdings;
mod invariants;
mod life;
mod mend;
mod missing;
mod notes;
pub mod offline;
mod pins;
mod reindex;
mod remove;
mod replay;
mod room;
mod routing;
mod spares;
mod spellings;
mod straight;
mod sweep;
#[cfg(test)]
mod tests;
mod truncate;
mod waves;
mod write;

pub use crate::checkpoint::Section;
pub use crate::config::{RecycleConfig, StorageConfig};
pub use crate::time_read::{Latest, TimeQuery};
pub use aside::{Aside, AsideId};
pub use holdings::{Holdings, Levels};
pub use pins::PINNED_MS_MAX;
pub use waves::Urgency;

pub use notes::{Lookup, Note, Read, Recovered, RecoveredLog, Replay, Replayed, Room};

use crate::checkpoint::Chunk;
use crate::disk::{DiskOp, Found, LogFile, OpKind};
use crate::id::{BootNumber, Epoch, Generation, GroupSeq, LogDir, LogId, Offset, SegmentName};
use crate::journal::{Frame, Journal};
use crate::log::{Log, LogRead};
use crate::names::NAME_MAX;
use crate::segment::{Head, LogConfig, Segment};
use crate::span::Spans;
use crate::time::{Mono, Now, Wall};
use crate::time_read::TimeRead;
use crate::tracked::Tracked;
use crate::writer::DirectoryState;
use aside::Asides;
use bytes::Bytes;
use checkpointing::Checkpointing;
use eviction::Arrivals;
use life::Stage;
use mend::Mending;
use pins::Pins;
use reindex::Reindex;
use remove::Removals;
use room::Space;
use routing::Held;
use sordini_btree::BTreeSet;
use sordini_marks::MarkCounts;
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use spares::Spares;
use spellings::Spellings;
use std::collections::VecDeque;
use sweep::Sweep;
use write::Writes;

/// All logs of a shard and what keeps them.
#[derive(Clone, Debug)]
pub struct Storage {
    config: StorageConfig,
    /// Whether other nodes count on what this one says it has.
    is_replicated: bool,
    /// Number of this boot; 0 until recovery knows it.
    boot: BootNumber,
    stage: Stage,
    journal: Journal,
    /// Everything up to this group is durable.
    durable: GroupSeq,
    logs: Tracked<Log>,
    /// Logs with something in a group that is not durable, in the order of groups.
    joined: VecDeque<(GroupSeq, LogId)>,
    /// What is to be done once a group is durable, in the order of groups.
    after: VecDeque<(GroupSeq, After)>,
    writes: Writes,
    /// Logs with batches that the journal was not told of.
    untold: BTreeSet<LogId>,
    held: Held,
    mending: Mending,
    cached: Arrivals,
    cached_bytes: u64,
    space: Space,
    checkpointing: Checkpointing,
    removals: Removals,
    asides: Asides,
    spares: Spares,
    pins: Pins,
    spellings: Spellings,
    sweep: Sweep,
    /// Clean-up operations that failed, or left foreign files behind.
    cleanup_failures: u64,
    reindex: Reindex,
    /// Segments that a cleaning has replaced and no checkpoint names, each with the time when it
    /// goes.
    replaced: VecDeque<(Mono, LogId, SegmentName)>,
    /// The log and end offset of the last append. Nothing decides by it.
    last_append: Option<(LogId, Offset)>,
    /// The logs whose `partition.metadata` is being rewritten.
    lost_owners: BTreeSet<LogId>,
    /// Rare states that it and who has it came to; see also [`Storage::all_marks`].
    pub marks: MarkCounts,
}

/// What waits for a group to be durable.
#[derive(Clone, Debug, PartialEq, Eq)]
enum After {
    /// Segments below the log's start go.
    DropSegments(LogId, Offset),
    /// Segments behind a cut go.
    Unlink(LogId, Vec<Segment>),
    /// The directory of a deleted log goes.
    Remove(LogId),
    /// Whoever keeps the hard state of a log hears of it, if there is no later one.
    TellHardState(LogId),
}

impl Storage {
    /// Storage that knows nothing yet; [`Storage::boot`] comes next.
    pub fn new(config: StorageConfig) -> Storage {
        Storage {
            journal: Journal::create(config.journal),
            config,
            is_replicated: false,
            boot: BootNumber(0),
            stage: Stage::New,
            durable: GroupSeq(0),
            logs: Tracked::default(),
            joined: VecDeque::new(),
            after: VecDeque::new(),
            writes: Writes::default(),
            untold: BTreeSet::new(),
            held: Held::default(),
            mending: Mending::default(),
            cached: Arrivals::default(),
            cached_bytes: 0,
            space: Space::default(),
            checkpointing: Checkpointing::default(),
            removals: Removals::default(),
            asides: Asides::default(),
            spares: Spares::default(),
            pins: Pins::default(),
            spellings: Spellings::default(),
            sweep: Sweep::default(),
            cleanup_failures: 0,
            reindex: Reindex::default(),
            replaced: VecDeque::new(),
            last_append: None,
            lost_owners: BTreeSet::new(),
            marks: MarkCounts::default(),
        }
    }

    /// Other nodes count on what this one says it has: a journal whose end is damaged is not cut.
    pub fn replicated(self) -> Storage {
        Storage { is_replicated: true, ..self }
    }

    /// Rare states that it, its journal and who has it came to.
    pub fn all_marks(&self) -> MarkCounts {
        let mut all = self.marks.clone();
        all.add(&self.journal.marks);
        all
    }

    /// The total of [`Storage::all_marks`], without copying them.
    pub fn marks_total(&self) -> u64 {
        self.marks.total() + self.journal.marks.total()
    }

    /// Once per turn: sends the open group off if none is under way, and segments that should be
    /// written.
    pub fn flush(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        if !self.has_journal() {
            return;
        }
        self.release_held();
        self.journal.flush(now, out);
        if self.is_serving() {
            self.trim_cache();
            self.pump(now, out);
        }
    }

    /// The deadline came, or nothing did.
    pub fn tick(&mut self, now: Now, out: &mut Vec<DiskOp>, notes: &mut Vec<Note>) {
        if let Stage::Booting(boot) = &mut self.stage {
            boot.tick(now.mono, out);
        }
        if !self.has_journal() {
            return;
        }
        self.journal.tick(now, out);
        if !self.space.must_wait(now) {
            self.mend_refused(out);
        }
        if self.is_serving() {
            if self.sweep.repeat(now, &mut self.logs, out) {
                self.removals.retry();
            }
            self.remove_replaced(now, out);
            self.expire_cache(now.mono);
            self.pump(now, out);
            self.assess(now, notes);
        }
        self.invariants();
    }

    /// When [`Storage::tick`] is wanted if nothing else happens.
    pub fn deadline(&self) -> Option<Mono> {
        if let Stage::Booting(boot) = &self.stage {
            return boot.deadline();
        }
        if !self.has_journal() {
            return None;
        }
        let writes = [self.writes.deadline(&self.config, self.is_paced()), self.wave_due()];
        let writes = writes.into_iter().flatten().min().filter(|_| !self.space.waits());
        let replaced = self.replaced.front().map(|(at, _, _)| *at);
        let sweep = self.sweep.deadline().filter(|_| self.is_serving());
        let times = [self.journal.deadline(), writes, self.space.deadline(), sweep];
        let expiry = self.cached.expire_at.filter(|_| self.is_serving());
        let spares = self.spares.deadline().filter(|_| self.is_serving());
        let pins = self.pins.deadline().filter(|_| self.is_serving());
        let asides = self.asides.deadline().filter(|_| self.is_serving());
        Mono::earliest([Mono::earliest(times), replaced, expiry, spares, pins, asides])
    }

    /// Makes a log. Its id must never have been used. True once the returned group is durable; its
    /// directory follows with its first segment, as [`LogDir::unique`] if the name is unusable.
    pub fn create(
        &mut self,
        dir: LogDir,
        topic_id: [u8; 16],
        partition: u32,
        config: LogConfig,
    ) -> GroupSeq {
        let id = dir.log;
        assert!(!self.logs.contains_key(&id), "{id} exists");
        assert!(!self.removals.contains(id), "{id} was deleted: ids are never reused");
        let is_unusable = dir.name.len() > NAME_MAX
            || mutant!(F03, self.spellings.clashes(&dir.name), false)
            || self.spellings.is_foreign(&dir.name)
            || self.removals.is_stuck(&dir.name);
        let dir = if is_unusable { dir.unique() } else { dir };
        self.spellings.insert(&dir);
        let seq = self.put(Frame::LogCreate { dir: dir.clone(), topic_id, partition });
        self.logs.insert(id, Log::new(dir, topic_id, partition, config));
        seq
    }

    /// Changes how files are cut from now on. Not journalled: say it again after recovery.
    pub fn configure(&mut self, log: LogId, config: LogConfig) {
        self.log_mut(log).config = config;
    }

    /// Ends a log. It is gone from here at once; its files go once the returned group is durable,
    /// and [`Note::Deleted`] says when they are.
    pub fn delete(&mut self, log: LogId) -> GroupSeq {
        let seq = self.put(Frame::LogDelete { log });
        self.checkpointing.loses(log, seq);
        let mut gone = self.logs.remove(&log).unwrap_or_else(|| panic!("{log} does not exist"));
        self.writes.dequeue(&mut gone);
        self.checkpointing.progress(log, None);
        self.untold.remove(&log);
        self.lost_owners.remove(&log);
        self.spares.forget(log);
        self.cached_bytes -= mutant!(S15, gone.cache.bytes(), 0);
        self.space.unwritten_bytes -= gone.appended_bytes - gone.written_bytes;
        let writer = &gone.writer;
        if writer.busy() {
            self.writes.piece_gone(log);
        }
        // What a former life made is not this one's yet, and lies there all the same.
        let former = writer.unswept || writer.found;
        let made = writer.directory == DirectoryState::Made || writer.busy() || former;
        self.removals.add(gone.dir, made);
        self.after.push_back((seq, After::Remove(log)));
        seq
    }

    /// The time by which things are old, unless the wall clock is not to be believed.
    pub fn wall(&mut self, now: Now) -> Wall {
        self.journal.look(now)
    }

    /// The longest batch that fits an ordinary file of the journal.
    pub fn batch_bytes_max(&self) -> usize {
        self.config.journal.batch_bytes_max()
    }

    /// Appends a stamped batch whose base offset is the log's end. Returns the group that makes it
    /// durable; `None` if that is not known yet ([`mod@routing`]).
    pub fn append(&mut self, now: Now, log: LogId, epoch: Epoch, batch: Batch) -> Option<GroupSeq> {
        let head = Head::of(&batch).expect("a stamped batch has offsets");
        let wall = self.journal.look(now);
        let entry = self.log(log);
        let rolls = entry.rolls(wall, &head);
        let waits = entry.untold().is_some() || self.may_go_straight(entry, head.bytes.into());
        let seq = (!waits).then(|| {
            if rolls {
                self.put(Frame::Roll { log, base: head.base });
            }
            self.put(Frame::Append {
                log,
                epoch,
                base: head.base,
                last: head.last(),
                crc: batch.crc(),
                bytes: batch.bytes().clone(),
            })
        });
        let entry = self.logs.get_mut(&log).expect("the log exists");
        entry.append(wall, head, rolls, batch);
        if let Some(seq) = seq.filter(|seq| entry.tell(*seq, head.next, head.bytes.into())) {
            self.joined.push_back((seq, log));
        }
        entry.invariants();
        if waits {
            self.route(log, head.bytes.into());
        }
        self.cached.push(log, head.next, now.mono, self.config.cache_age_ms_max);
        self.last_append = Some((log, head.next));
        self.writes.appended_at = now.mono;
        self.cached_bytes += u64::from(head.bytes);
        self.space.unwritten_bytes += u64::from(head.bytes);
        seq
    }

    /// The log and end offset of the last append, for whoever samples latencies.
    pub fn last_append(&self) -> Option<(LogId, Offset)> {
        self.last_append
    }

    /// The next batch of a log begins a new segment.
    pub fn end_segment(&mut self, log: LogId) {
        self.log_mut(log).writer.closed = true;
    }

    /// Moves a log's first offset up; never beyond what is durable. Whole segments below it go once
    /// the returned group is durable.
    pub fn set_start(&mut self, log: LogId, start: Offset) -> GroupSeq {
        let entry = self.log(log);
        assert!(start <= entry.end, "{log}: start {start} beyond end {}", entry.end);
        if start <= entry.start {
            return self.open_seq();
        }
        let seq = self.put(Frame::LogStart { log, start });
        let entry = self.log_mut(log);
        entry.start = start;
        entry.faulty.remove(Offset(0), start);
        entry.invariants();
        self.after.push_back((seq, After::DropSegments(log, start)));
        seq
    }

    /// Whether the last hard state of a log is durable.
    pub fn is_hard_state_durable(&self, log: LogId) -> bool {
        self.log(log).hard_state_in <= self.durable
    }

    /// Whether a checkpoint is under way.
    pub fn is_checkpointing(&self) -> bool {
        self.checkpointing.is_under_way()
    }

    /// Takes a checkpoint of this instant, `sections` included. Answers [`Note::CheckpointWanted`],
    /// but may be called whenever [`Storage::is_checkpointing`] is false, e.g. at shutdown.
    /// [`Note::CheckpointDone`] ends it.
    pub fn checkpoint(&mut self, now: Now, sections: Vec<Section>, out: &mut Vec<DiskOp>) {
        self.checkpoint_encoded(now, vec![Chunk::of(&sections)], out);
    }

    /// The same with sections that are encoded already.
    pub fn checkpoint_encoded(&mut self, now: Now, sections: Vec<Chunk>, out: &mut Vec<DiskOp>) {
        // It covers all that was appended, so the journal must have said so before.
        while let Some(log) = self.untold.first() {
            self.tell_all(*log);
        }
        self.thin_indexes();
        self.writes.waves.begin_checkpoint(now.mono, !self.checkpointing.has_asked());
        let Storage { boot, journal, logs, removals, .. } = self;
        let lent = checkpointing::Lent { boot: *boot, journal, logs, removals };
        let behind = self.checkpointing.take(sections, lent);
        self.writes.queue_all(now, &self.config, &mut self.logs, behind);
        self.pump(now, out);
    }

    /// Keeps replication's hard state, at most 4 KiB, opaque.
    pub fn hard_state(&mut self, log: LogId, state: Bytes) -> GroupSeq {
        self.tell_all(log); // it must not overtake what was appended before
        let seq = self.put(Frame::HardState { log, state: state.clone() });
        let entry = self.log_mut(log);
        (entry.hard_state, entry.hard_state_in) = (state, seq);
        self.after.push_back((seq, After::TellHardState(log)));
        seq
    }

    /// Marks `from .. to` as lost: a read of it failed, or a batch there has a bad checksum. The
    /// mark is part of the log from now on and durable with the returned group.
    pub fn mark_faulty(&mut self, log: LogId, from: Offset, to: Offset) -> GroupSeq {
        let mark = Frame::FaultyMark { log, epoch: Epoch(0), from, to };
        let seq = mutant!(S05, self.put(mark), self.open_seq());
        self.log_mut(log).faulty.add(from, to);
        seq
    }

    /// Everything up to this group is durable.
    pub fn durable(&self) -> GroupSeq {
        self.durable
    }

    /// Whether everything that was appended is durable.
    pub fn is_synced(&self) -> bool {
        self.joined.is_empty() && self.untold.is_empty()
    }

    /// Whether records or a hard state wait for the disk. An election writes only the latter.
    pub fn has_unsynced_writes(&self) -> bool {
        let is_hard_state = |(_, what): &(_, After)| matches!(what, After::TellHardState(_));
        !self.is_synced() || self.after.iter().any(is_hard_state)
    }

    /// Whether every frame is durable, also those that nothing waits for.
    pub fn is_journal_idle(&self) -> bool {
        self.journal.is_idle()
    }

    /// How far the log is durable with each group that is not durable yet and tells of it.
    pub fn told(&self, log: LogId) -> Vec<(GroupSeq, Offset)> {
        self.log(log).news().collect()
    }

    /// The group that the next append would join.
    pub fn open_seq(&self) -> GroupSeq {
        self.journal.open_seq()
    }

    /// Whether the log exists.
    pub fn contains(&self, log: LogId) -> bool {
        self.logs.contains_key(&log)
    }

    /// First offset.
    pub fn start(&self, log: LogId) -> Offset {
        self.log(log).start
    }

    /// First offset that a recovery would find.
    pub fn durable_start(&self, log: LogId) -> Offset {
        self.log(log).durable_start
    }

    /// Offset of the next record.
    pub fn end(&self, log: LogId) -> Offset {
        self.log(log).end
    }

    /// The log is durable up to here.
    pub fn synced(&self, log: LogId) -> Offset {
        self.log(log).synced
    }

    /// Bytes of its batches.
    pub fn size(&self, log: LogId) -> u64 {
        self.log(log).size()
    }

    /// Which life of the log it is; goes into whatever may come back late.
    pub fn generation(&self, log: LogId) -> Generation {
        self.log(log).generation(self.boot)
    }

    /// Its directory and id.
    pub fn dir(&self, log: LogId) -> &LogDir {
        &self.log(log).dir
    }

    /// Its segments, oldest first, with what is still on its way to them.
    pub fn segments(&self, log: LogId) -> &[Segment] {
        &self.log(log).segments
    }

    /// What of it cannot be read.
    pub fn faulty(&self, log: LogId) -> &Spans {
        &self.log(log).faulty
    }

    /// Looks for a record by time in `from .. until`. [`Lookup::Cold`] goes segment by segment.
    pub fn find_time(&self, log: LogId, query: TimeQuery, from: Offset, until: Offset) -> Lookup {
        let log = self.log(log);
        let (segment, ask, query, next) = match log.find_time(query, from, until) {
            TimeRead::Hot(found) => return Lookup::Hot(found),
            TimeRead::Faulty => return Lookup::Faulty,
            TimeRead::Cold { segment, query, rest, next } => (segment, query, rest, next),
        };
        let (len, end) = (log.believed_bytes(&segment), log.believed_end(&segment));
        let (dir, segment) = (log.dir.clone(), segment.name());
        Lookup::Cold { op: OpKind::Find { dir, segment, len, end, query: ask }, query, next }
    }

    /// Whole batches from the one that holds `from`, none that ends beyond `until`, as many as fit
    /// in `bytes_max`; the first comes however large it is.
    pub fn read(&mut self, log: LogId, from: Offset, until: Offset, bytes_max: u32) -> Read {
        self.read_lent(log, from, until, bytes_max, bytes_max)
    }

    /// The same, with a bound of its own for bytes that are lent from memory: as long as somebody
    /// holds them, they stay there.
    pub fn read_lent(
        &mut self,
        log: LogId,
        from: Offset,
        until: Offset,
        bytes_max: u32,
        lent_max: u32,
    ) -> Read {
        let entry = self.log(log);
        match entry.read(from, until, bytes_max, lent_max) {
            LogRead::Hot { batches, next } => Read::Hot { batches, next },
            LogRead::Cold { segment, len, end, query } => {
                let op = OpKind::Find { dir: entry.dir.clone(), segment, len, end, query };
                Read::Cold { op, segment }
            }
            LogRead::Faulty => Read::Faulty,
            LogRead::Empty => Read::Empty,
        }
    }

    /// An operation that looks which batches of `from .. until` in the segment with this name are
    /// bad ([`Found::Damage`]), among about `bytes_max` bytes. `None` if they are in no file any
    /// more.
    pub fn find_damage(
        &self,
        log: LogId,
        segment: SegmentName,
        (from, until): (Offset, Offset),
        bytes_max: u64,
    ) -> Option<OpKind> {
        let log = self.log(log);
        let found = log.segments.iter().find(|s| s.name() == segment)?;
        let end = log.believed_end(found);
        let (from, until) = (from.max(log.start), until.min(log.written).min(found.next));
        let query = crate::disk::Query::Damage { from, until, bytes_max, epoch: None };
        let (dir, len) = (log.dir.clone(), log.believed_bytes(found));
        (from < until).then_some(OpKind::Find { dir, segment, len, end, query })
    }

    /// A piece of a log's files from `from` on, which a start would find: its segment, its offsets
    /// up to the end of that, and the question where it lies.
    pub fn old_piece(
        &self,
        id: LogId,
        from: Offset,
        bytes_max: u32,
    ) -> Option<(LogId, SegmentName, (Offset, Offset), OpKind)> {
        let log = self.log(id);
        let from = from.max(log.start);
        let found = log.segments.iter().find(|s| s.next > from && s.bytes > 0)?;
        let (from, until) = (from.max(found.base), found.next.min(log.checkpointed));
        let query = crate::disk::Query::Range { offset: from, until, bytes_max, epoch: None };
        let (dir, segment, len) = (log.dir.clone(), found.name(), log.believed_bytes(found));
        let op = OpKind::Find { dir, segment, len, end: log.believed_end(found), query };
        (from < until).then_some((id, segment, (from, until), op))
    }

    /// Offset after the last of the segment with this name; `None` if there is no such segment any
    /// more.
    pub fn segment_end(&self, log: LogId, segment: SegmentName) -> Option<Offset> {
        self.log(log).segments.iter().find(|s| s.name() == segment).map(|s| s.next)
    }

    /// Where the bytes of a [`Found::Range`] in the segment with this name are: file, first byte,
    /// length. `None` for any other answer.
    pub fn cold(
        &self,
        log: LogId,
        segment: SegmentName,
        found: &Found,
    ) -> Option<(crate::disk::FileName, u64, u32)> {
        match *found {
            Found::Range { at, len, .. } => {
                Some((self.log(log).file(LogFile::Segment(segment)), at, len))
            }
            _ => None,
        }
    }

    fn log(&self, log: LogId) -> &Log {
        self.logs.get(&log).unwrap_or_else(|| panic!("{log} does not exist"))
    }

    fn log_mut(&mut self, log: LogId) -> &mut Log {
        self.logs.get_mut(&log).unwrap_or_else(|| panic!("{log} does not exist"))
    }

    /// Puts a frame into the open group: a checkpoint taken from now on covers it.
    fn put(&mut self, frame: Frame) -> GroupSeq {
        self.journal.put(frame)
    }

    /// What must hold whenever nobody is inside; the logs that were touched have checked
    /// themselves.
    fn invariants(&self) {
        let waits = |seq: Option<GroupSeq>| seq.is_none_or(|seq| seq > self.durable);
        assert!(waits(self.joined.front().map(|j| j.0)), "a durable group's logs were not told");
        assert!(waits(self.after.front().map(|a| a.0)), "a durable group's consequences are due");
    }
}
