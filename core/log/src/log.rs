//! One log: an ordered chain of cursors over its segments and the tail in memory.
//!
//! ```text
//! first segment's base <= checkpointed <= file_synced <= written <= end
//!                         a checkpoint    segment file   segment    appended
//!                         believes it     is synced      has it
//!
//!                                         synced <= told <= end
//!                                         journal   journal was
//!                                         has it    told of it
//! ```
//!
//! Large batches go straight to their segment, and the journal is told once they are durable there:
//! until then, `told` stands before them, and whatever is appended behind them waits too. All
//! others go to the journal first.
//!
//! `start` runs beside the chain: DeleteRecords and retention move it within `synced`, and whole
//! segments below it go. Batches from `written` on are in the cache, all of them. What the log wants
//! written is in [`crate::writer`]; who gives it its turn is the storage.

use crate::cache::{Cache, Cached};
use crate::clean::{CleanPoint, Cleaned};
use crate::disk::Query;
use crate::id::{BootNumber, Generation, GroupSeq, LogDir, Offset, SegmentName};
use crate::journal::Stored;
use crate::segment::{Head, LogConfig, Mark, Segment};
use crate::span::Spans;

use crate::tail::Tail;
use crate::time::Wall;
use crate::writer::{Stale, Writer};
use bytes::Bytes;
use smallvec::SmallVec;
use sordini_btree::BTreeSet;
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use std::collections::VecDeque;

/// A log of this shard.
#[derive(Clone, Debug)]
pub(crate) struct Log {
    pub dir: LogDir,
    pub topic_id: [u8; 16],
    pub partition: u32,
    pub config: LogConfig,
    /// First offset that exists; what lies below is deleted.
    pub start: Offset,
    /// `start` as far as it is durable; segments below it go.
    pub durable_start: Offset,
    /// The newest durable checkpoint names the segments up to here; recovery believes them that far.
    pub checkpointed: Offset,
    /// Segment files are durable up to here, contents and names.
    pub file_synced: Offset,
    /// Segment files hold everything up to here.
    pub written: Offset,
    /// The journal is durable up to here.
    pub synced: Offset,
    /// The journal was told of everything below.
    pub told: Offset,
    /// The batches from `told` up to here are written directly to their segment.
    pub straight_end: Offset,
    /// Offset of the next record.
    pub end: Offset,
    /// How often it was truncated in this boot.
    pub cut: u32,
    /// Oldest first; the batches of the last reach to `end`, unless there are none.
    pub segments: Vec<Segment>,
    pub cache: Cache,
    pub tail: Tail,
    /// What becomes `synced` with a group: that in flight and the open one.
    pub pending: SmallVec<[Pending; 2]>,
    /// Bytes of batches appended, told, synced and written in this life, for the differences.
    pub appended_bytes: u64,
    pub told_bytes: u64,
    pub synced_bytes: u64,
    pub written_bytes: u64,
    /// Index entries of batches from `written` on.
    pub marks: VecDeque<Mark>,
    /// What cannot be read.
    pub faulty: Spans,
    /// The last hard state put, opaque; empty if none was.
    pub hard_state: Bytes,
    /// The group that has it, if this life put it.
    pub hard_state_in: GroupSeq,
    /// A recovery might give its batches other places than they have, until the checkpoint with
    /// this number is durable: none goes straight to its segment before. [`u64::MAX`]: the next one
    /// that is taken.
    pub vague: Option<u64>,
    /// The first group that tells of a batch behind the newest checkpoint, if one does. What a
    /// start finds there lets it mend the last block that the checkpoint believes, which the next
    /// write goes over.
    pub proof: Option<GroupSeq>,
    pub writer: Writer,
    /// How far its segments are compacted.
    pub clean: CleanPoint,
    /// Cleanings that were begun: each gives its files a name of its own.
    pub round: u32,
    /// Whether one is under way.
    pub is_cleaned: bool,
    /// What the last one has written, until a checkpoint names it.
    pub cleaned: Option<Unnamed>,
    /// Segments that were replaced by what a cleaning has left. The checkpoint before the last one
    /// may name them yet.
    pub replaced: Vec<SegmentName>,
    /// Deleted segments whose files stay while responses are sent from them.
    pub pinned: Vec<SegmentName>,
    /// What the first listing of its directory must show.
    pub expected: Expected,
    /// Segments whose files were reported as missing.
    pub missing: BTreeSet<SegmentName>,
}

/// How far a log is when a group is durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pending {
    seq: GroupSeq,
    end: Offset,
    told_bytes: u64,
}

/// What a cut took away.
#[derive(Clone, Debug, Default)]
pub(crate) struct Truncated {
    pub cached_bytes: u64,
    pub unwritten_bytes: u64,
    pub segments: Vec<Segment>,
    /// Whether the cut is the log's first news in its group.
    pub joined: bool,
}

/// What a range of a log is answered from.
#[derive(Clone, Debug)]
pub(crate) enum LogRead {
    Hot {
        batches: SmallVec<[Bytes; 4]>,
        next: Offset,
    },
    /// Ask this of so many bytes of a segment file.
    Cold {
        segment: SegmentName,
        len: u64,
        end: Offset,
        query: Query,
    },
    Faulty,
    Empty,
}

impl Log {
    pub fn new(dir: LogDir, topic_id: [u8; 16], partition: u32, config: LogConfig) -> Log {
        Log {
            dir,
            topic_id,
            partition,
            config,
            start: Offset(0),
            durable_start: Offset(0),
            checkpointed: Offset(0),
            file_synced: Offset(0),
            written: Offset(0),
            synced: Offset(0),
            told: Offset(0),
            straight_end: Offset(0),
            end: Offset(0),
            cut: 0,
            segments: Vec::new(),
            cache: Cache::default(),
            tail: Tail::default(),
            pending: SmallVec::new(),
            appended_bytes: 0,
            told_bytes: 0,
            synced_bytes: 0,
            written_bytes: 0,
            marks: VecDeque::new(),
            faulty: Spans::default(),
            hard_state: Bytes::new(),
            hard_state_in: GroupSeq(0),
            vague: None,
            proof: None,
            writer: Writer::default(),
            clean: CleanPoint::default(),
            round: 0,
            is_cleaned: false,
            cleaned: None,
            replaced: Vec::new(),
            pinned: Vec::new(),
            expected: Expected::default(),
            missing: BTreeSet::new(),
        }
    }

    pub fn generation(&self, boot: BootNumber) -> Generation {
        Generation { boot: boot.0, cut: self.cut }
    }

    /// Whether a batch that is appended now begins a new segment.
    pub fn rolls(&self, wall: Wall, head: &Head) -> bool {
        let full = |s: &Segment| s.is_full_for(head, &self.config, wall);
        self.writer.closed || self.segments.last().is_none_or(full)
    }

    /// Takes a stamped batch at its end, as the first of a new segment if it `rolls`. The journal
    /// is told of it with [`Log::tell`].
    pub fn append(&mut self, wall: Wall, head: Head, rolls: bool, batch: Batch) {
        let (segment, at) = self.place(wall, &head, rolls);
        let bytes = batch.into_bytes();
        self.cache.push(Cached { base: head.base, next: head.next, segment, at, bytes });
    }

    /// Gives a batch its place: segment and byte.
    fn place(&mut self, wall: Wall, head: &Head, rolls: bool) -> (Offset, u64) {
        let (log, end) = (self.dir.log, self.end);
        assert!(head.base == end, "{log}: appended {} at end {end}", head.base);
        if rolls || self.segments.is_empty() {
            self.writer.closed = false;
            self.segments.push(Segment::new(self.end, wall));
        }
        let segment = self.segments.last_mut().expect("one was pushed if there was none");
        let place = (segment.base, segment.bytes);
        self.marks.extend(segment.add(head, &self.config));
        self.end = head.next;
        self.appended_bytes += u64::from(head.bytes);
        place
    }

    /// Takes a batch that its segment has: all before it is durable there, and so is the batch, but
    /// for its last bytes, which `stored` has.
    pub fn append_stored(&mut self, wall: Wall, seq: GroupSeq, head: Head, stored: &Stored) {
        let (base, at) = (stored.segment(), stored.at());
        let rolls = base == head.base;
        if !rolls {
            // Where bytes were lost, this recovery may have begun other segments than there are.
            let mut taken = Vec::new();
            while let Some(segment) = self.segments.pop_if(|s| s.base > base) {
                taken.push(segment);
            }
            if self.segments.last().is_none_or(|s| s.base < base) {
                if let Some(last) = self.segments.last_mut() {
                    last.next = base;
                }
                self.segments.push(Segment::new(base, wall));
            }
            let segment = self.segments.last_mut().expect("one was pushed if there was none");
            taken.iter().rev().for_each(|other| segment.date(other));
            (segment.next, segment.bytes) = (head.base, at);
            self.writer.closed = false;
        }
        self.place(wall, &head, rolls);
        self.tell(seq, head.next, head.bytes.into());
        self.keep_moved(base);
        self.cache.clear();
        self.tail = Tail::of(stored);
        self.file_synced = if stored.tail.is_empty() { head.next } else { head.base };
        (self.written, self.written_bytes) = (head.next, self.appended_bytes);
        // The last segment's index entries may not be durable, so `cut_files` rewrites them.
        let segment = *self.segments.last().expect("it was placed in one");
        self.marks.retain(|mark| mark.segment == segment.base);
        let index = self.marks.front().map_or(segment.index_entries, |mark| mark.slot);
        let time =
            self.marks.iter().find_map(|mark| mark.time).map_or(segment.time_entries, |t| t.0);
        let known = Segment { index_entries: index, time_entries: time, ..segment };
        self.writer.stored(Stale::of(&known), stored);
    }

    /// Recovery begins a segment after a lost batch, for batches that an earlier process wrote to
    /// another file. Keeps those in segments below `until`, which the writer will pass over.
    fn keep_moved(&mut self, until: Offset) {
        let mut moved_to = None;
        for batch in self.cache.from(self.written).take_while(|batch| batch.segment < until) {
            if batch.bytes.is_empty() {
                moved_to = Some(batch.next);
            } else if moved_to == Some(batch.segment) {
                self.writer.moved.push(batch.clone());
            }
        }
    }

    /// Takes a batch whose bytes are lost but whose offsets are known: it is held and cannot be read.
    pub fn append_lost(&mut self, wall: Wall, seq: GroupSeq, base: Offset, next: Offset) -> bool {
        assert!(base == self.end && next > base, "{}: lost {base} at {}", self.dir.log, self.end);
        let apart = |s: &Segment| next.0 - s.base.0 > i32::MAX as u64;
        if self.segments.last().is_none_or(apart) {
            self.segments.push(Segment::new(self.end, wall));
        }
        let segment = self.segments.last_mut().expect("one was pushed if there was none");
        let at = segment.bytes;
        segment.skip(next);
        let segment = segment.base;
        self.cache.push(Cached { base, next, segment, at, bytes: Bytes::new() });
        self.faulty.add(base, next);
        // Batches of a file are dense, which is how a changed base offset is noticed.
        self.writer.closed = true;
        self.vague = Some(u64::MAX);
        self.end = next;
        self.tell(seq, next, 0)
    }

    /// Whether the journal waits for a direct write to the segment.
    pub fn is_straight(&self) -> bool {
        self.told < self.straight_end
    }

    /// The first batch that the journal was not told of.
    pub fn untold(&self) -> Option<&Cached> {
        if self.told == self.end { None } else { self.cache.from(self.told).next() }
    }

    /// The journal is told of the batch that ends at `next`, in group `seq`. Returns whether this
    /// is the log's first news there.
    pub fn tell(&mut self, seq: GroupSeq, next: Offset, bytes: u64) -> bool {
        self.told = next;
        self.told_bytes += bytes;
        self.proof.get_or_insert(seq);
        self.join(seq)
    }

    /// Remembers that everything up to `told` is durable with group `seq`; true if it is news that
    /// the log has something in that group.
    fn join(&mut self, seq: GroupSeq) -> bool {
        let news = Pending { seq, end: self.told, told_bytes: self.told_bytes };
        match self.pending.last_mut() {
            Some(last) if last.seq == seq => {
                *last = news;
                false
            }
            _ => {
                self.pending.push(news);
                true
            }
        }
    }

    /// What becomes durable with which group.
    pub fn news(&self) -> impl Iterator<Item = (GroupSeq, Offset)> {
        self.pending.iter().map(|news| (news.seq, news.end))
    }

    /// Group `through` and all before it are durable. Returns how far the log is durable now if one
    /// of them appended to it or cut it.
    pub fn durable(&mut self, through: GroupSeq) -> Option<Offset> {
        let done = self.pending.iter().take_while(|p| p.seq <= through).count();
        let last = self.pending.drain(..done).next_back()?;
        self.synced = self.synced.max(mutant!(C15, last.end, last.end.min(self.end)));
        self.synced_bytes = last.told_bytes;
        Some(self.synced)
    }

    /// Bytes that are durable in the journal and not in their segment.
    pub fn waiting_bytes(&self) -> u64 {
        let written = self.written_bytes + self.writer.ahead();
        self.synced_bytes.saturating_sub(written)
    }

    /// Bytes of all its batches, in files or on their way.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|s| s.bytes).sum()
    }

    /// Bytes of `segment`'s file that hold its batches up to `written`.
    pub fn believed_bytes(&self, segment: &Segment) -> u64 {
        if segment.next <= self.written {
            return segment.bytes;
        }
        match self.cache.from(self.written).next() {
            Some(first) if first.segment == segment.base => first.at,
            _ => 0,
        }
    }

    /// The offset that the batches in [`Log::believed_bytes`] reach at least. Lost offsets at the
    /// end may have no bytes there.
    pub fn believed_end(&self, segment: &Segment) -> Offset {
        let end = segment.next.min(self.written);
        let lost = self.faulty.first_from(Offset(end.0.saturating_sub(1)));
        lost.map_or(end, |lost| lost.from.min(end))
    }

    /// The segment that holds `offset`, or would.
    pub fn segment_of(&self, offset: Offset) -> Option<usize> {
        self.segments.partition_point(|s| s.base <= offset).checked_sub(1)
    }

    pub fn read(&self, from: Offset, until: Offset, bytes_max: u32, lent_max: u32) -> LogRead {
        let mut until = until.min(self.end);
        if from < self.start || from >= until {
            return LogRead::Empty;
        }
        let mut is_next_bad = false;
        if let Some(bad) = self.faulty.first_from(from) {
            if bad.from <= from {
                return LogRead::Faulty;
            }
            // Behind a gap, the next record may be the first that cannot be read.
            is_next_bad = bad.from < until;
            until = until.min(bad.from);
        }
        let empty = || if is_next_bad { LogRead::Faulty } else { LogRead::Empty };
        let lent_max = bytes_max.min(lent_max);
        let hot = |from| match self.cache.read(from, until, lent_max) {
            Some((batches, _)) if batches.is_empty() => Some(empty()),
            found => found.map(|(batches, next)| LogRead::Hot { batches, next }),
        };
        if let Some(read) = hot(from) {
            return read;
        }
        let Some(segment) = self.segments.get(self.segments.partition_point(|s| s.next <= from))
        else {
            return LogRead::Faulty; // the checkpoint claims offsets that no segment has
        };
        if segment.base > from {
            // Compaction has left a gap in front of it.
            if segment.base >= until {
                return empty();
            }
            if let Some(read) = hot(segment.base) {
                return read;
            }
        }
        // Behind a cut, the file may go on with what was there before.
        let until = until.min(self.written).min(segment.next);
        LogRead::Cold {
            segment: segment.name(),
            len: self.believed_bytes(segment),
            end: self.believed_end(segment),
            query: Query::Range { offset: from, until, bytes_max, epoch: None },
        }
    }

    /// Removes everything from `to` on, which is where a batch begins, and returns the bytes that the cache
    /// lost, the bytes of them that were not written, and the segments that are gone. Files are cut by the
    /// next piece: it carries what was appended behind the cut, so the cut is durable before it.
    ///
    /// Only a leader with another history cuts inside a batch, which shows if the batch is cached,
    /// as in a recovery. The records before `to` are lost then, until a replica repairs them.
    pub fn truncate(&mut self, seq: GroupSeq, to: Offset) -> Truncated {
        assert!(self.start <= to && to <= self.end, "{}: cut at {to}", self.dir.log);
        assert!(to <= self.told, "{}: cut at {to} before the journal was told", self.dir.log);
        let mut gone = Truncated::default();
        let first = self.cache.from(to).next().filter(|first| first.base == to);
        // If the cache does not know the place, the file still ends before unwritten batches.
        let first = first.or(self.cache.from(self.written).next().filter(|next| next.base > to));
        let mut at = first.map(|first| (first.segment, first.at));
        for entry in self.cache.cut(to) {
            let bytes = entry.bytes.len() as u64;
            gone.cached_bytes += bytes;
            if entry.base >= self.written {
                gone.unwritten_bytes += bytes;
            }
        }
        // A log that is emptied at its start offset is restarted next.
        if self.start < to
            && let Some(split) = self.cache.shorten(to)
        {
            at = Some((split.segment, split.at + split.bytes.len() as u64));
            self.faulty.add(split.base.max(self.start), to);
        }
        self.appended_bytes -= gone.unwritten_bytes;
        if self.synced >= to {
            self.synced_bytes = self.appended_bytes;
        }
        for p in &mut self.pending {
            p.end = mutant!(C15, p.end.min(to), p.end);
            p.told_bytes = p.told_bytes.min(self.appended_bytes);
        }
        let kept = self.segments.partition_point(|s| s.base < to);
        gone.segments = self.segments.drain(kept..).collect();
        // What is appended next may begin a segment with the name of one that was replaced.
        let replaced = self.replaced.extract_if(.., |name| name.base() >= to);
        gone.segments.extend(
            replaced
                .map(|name| Segment { round: name.round(), ..Segment::new(name.base(), Wall(0)) }),
        );
        if to < self.end {
            self.resync_last_block(to);
            self.cut_last_segment(to, at);
        }
        self.cut_marks(to);
        self.writer.moved.retain(|batch| batch.base < to);
        self.expected.truncate(to);
        // A recovery may not know where in its segment it was cut.
        self.vague = Some(u64::MAX);
        (self.told, self.straight_end, self.end) = (to, to, to);
        self.told_bytes = self.appended_bytes;
        for cursor in
            [&mut self.synced, &mut self.written, &mut self.file_synced, &mut self.checkpointed]
        {
            *cursor = (*cursor).min(to);
        }
        self.faulty.remove(to, Offset(u64::MAX));
        self.writer.target = self.writer.target.map(|t| t.min(to));
        if self.written == to {
            self.writer.fall_back();
        }
        self.writer.goal = self.writer.goal.min(to);
        // Completions of the life before are dropped, so nothing is under way in this one.
        self.writer.abandon_piece();
        self.cut += 1;
        gone.joined = self.join(seq);
        gone
    }

    /// After everything was cut off: the log goes on at `start`, which is durable with group `seq`.
    pub fn restart(&mut self, seq: GroupSeq, start: Offset) {
        if let Some(last) = self.segments.last_mut() {
            last.next = start;
        }
        self.writer.closed = true;
        self.writer.fall_back();
        self.cache.clear();
        self.marks.clear();
        self.faulty.remove(Offset(0), Offset(u64::MAX));
        self.written_bytes = self.appended_bytes;
        (self.start, self.told, self.end) = (start, start, start);
        (self.written, self.file_synced, self.checkpointed) = (start, start, start);
        self.join(seq);
    }

    /// Ends the last segment at `to`, whose place is `at` if the cache knew it. The segment closes:
    /// its file keeps bytes that nobody asks for, and what is appended next begins a new one. So no
    /// block is written over that holds what was acknowledged.
    fn cut_last_segment(&mut self, to: Offset, at: Option<(Offset, u64)>) {
        self.writer.closed = true;
        let Some(last) = self.segments.last_mut().filter(|s| s.next > to) else { return };
        last.next = to;
        if let Some((_, at)) = at.filter(|(segment, _)| *segment == last.base) {
            last.bytes = at;
        }
        if last.max_timestamp_last >= to {
            last.max_timestamp_last = Offset(to.0 - 1);
        }
    }

    /// Forgets index entries of batches that are gone. Those in the files lead nowhere, which is found out
    /// by whoever follows them.
    pub fn cut_marks(&mut self, to: Offset) {
        while let Some(mark) = self.marks.pop_back_if(|m| m.last() >= to) {
            if let Some(s) = self.segments.last_mut().filter(|s| s.base == mark.segment) {
                s.index_entries = mark.slot;
                s.time_entries = mark.time.map_or(s.time_entries, |(slot, _)| slot);
            }
        }
    }

    /// Takes out the segments that lie below the durable start and are written: nobody needs them.
    pub fn drop_below_start(&mut self) -> Vec<Segment> {
        let goes = |s: &&Segment| s.next <= self.durable_start && s.next <= self.written;
        let count = self.segments.iter().take_while(goes).count();
        if count == 0 {
            return Vec::new();
        }
        let gone = self.segments.drain(..count).collect();
        let first = self.segments.first().map_or(self.end, |s| s.base).min(self.written);
        self.file_synced = self.file_synced.max(first);
        gone
    }

    /// Drops cached batches that end at or below `upto` and are written. Returns the bytes freed.
    pub fn forget(&mut self, upto: Offset) -> u64 {
        let (mut freed, limit) = (0, upto.min(mutant!(B04, self.written, self.synced)));
        while let Some(first) = self.cache.front().filter(|first| first.next <= limit) {
            self.tail.keep(first, self.segments.last());
            freed += self.cache.pop_front();
        }
        freed
    }

    /// The last bytes of its last segment, which do not fill a block; empty if they do, or are not
    /// known.
    pub fn last_block(&self) -> Vec<u8> {
        match self.segments.last().filter(|_| !self.writer.closed) {
            Some(last) => self.tail.with(&self.cache, last),
            None => Vec::new(),
        }
    }

    /// What must hold whenever nobody is inside.
    pub fn invariants(&self) {
        let first = self.segments.first().map_or(self.end, |s| s.base);
        let log = self.dir.log;
        assert!(
            self.segments.is_empty() || first <= self.checkpointed.max(self.start),
            "{log}: base"
        );
        assert!(self.checkpointed <= self.file_synced, "{log}: checkpointed beyond file_synced");
        assert!(self.file_synced <= self.written, "{log}: file_synced beyond written");
        assert!(self.written <= self.end, "{log}: written beyond end");
        assert!(self.synced <= self.told, "{log}: synced beyond told");
        assert!(self.told <= self.end, "{log}: told beyond end");
        assert!(self.straight_end <= self.end, "{log}: direct write beyond end");
        assert!(self.durable_start <= self.start, "{log}: durable start beyond start");
        assert!(self.start <= self.end, "{log}: start beyond end");
        let last = self.segments.last().map_or(self.end, |s| s.next);
        assert!(last == self.end, "{log}: segments reach {last}, end {}", self.end);
        let cached = self.cache.front().map_or(self.end, |c| c.base);
        assert!(cached <= self.written, "{log}: cache starts at {cached} beyond written");
        let ahead = self.writer.ahead();
        let is_split = |batch: &Cached| ahead < batch.bytes.len() as u64;
        // The search costs more than all other checks together.
        crate::cross_check!(
            ahead == 0 || self.cache.from(self.written).next().is_some_and(is_split),
            "{log}: {ahead} bytes are written of a batch that is gone"
        );
        let news = self.pending.last().map_or(self.synced, |p| p.end);
        assert!(news == self.told, "{log}: nobody waits for {news}..{}", self.told);
        let grows = self.pending.windows(2).all(|next| next[0].end <= next[1].end);
        assert!(grows, "{log}: a group stands for records that were cut off");
    }
}

/// What a log's files must have held when the process started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Expected {
    /// Everything below this offset.
    pub end: Offset,
    /// Bytes of the last segment below `end`.
    pub last_bytes: u64,
}

impl Expected {
    pub fn of(log: &Log) -> Expected {
        let last = log.segments.iter().rfind(|segment| segment.base < log.written);
        Expected { end: log.written, last_bytes: last.map_or(0, |last| log.believed_bytes(last)) }
    }

    pub fn truncate(&mut self, to: Offset) {
        if to < self.end {
            *self = Expected { end: to, last_bytes: 0 };
        }
    }
}

/// What a cleaning has written and no durable checkpoint names yet.
#[derive(Clone, Debug)]
pub(crate) struct Unnamed {
    pub cleaned: Cleaned,
    /// The checkpoint that will.
    pub checkpoint: Option<u64>,
}
