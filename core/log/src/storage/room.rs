//! Whether there is room for new data: the reserve on disk, the journal, and how far segments are
//! behind.
//!
//! An acknowledged batch must always find room in its segment. So appends stop while free space,
//! less what is journalled and not yet in segments, is below a reserve, and go on again a quarter
//! of the reserve above it. A disk that said "full" counts as below until what it refused succeeds.
//!
//! What frees the disk may use the reserve, except for a sixteenth, which is left for checkpoints.

use super::{Note, Room, Storage};
use crate::time::{Mono, Now};
use sordini_marks::Mark;
use sordini_mutant::mutant;

/// What is known about space on disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Space {
    /// Bytes of batches appended and not in their segments.
    pub unwritten_bytes: u64,
    read_only: bool,
    has_reserve: bool,
    /// The disk said that it is full; try again then.
    retry_at: Option<Mono>,
    /// Free space comes with events: there must be one then.
    look_at: Option<Mono>,
    /// The store lane has not taken anything since it said so.
    pub full: bool,
    told: Room,
}

impl Space {
    /// The disk refused something.
    pub fn disk_full(&mut self, now: Now, retry_ms: u64) {
        self.retry_at = Some(now.mono.after_ms(mutant!(B24, retry_ms, retry_ms << 20)));
        self.full = true;
    }

    /// The disk took something.
    pub fn taken(&mut self) {
        self.full = false;
    }

    /// Whether to leave a full disk alone for now.
    pub fn must_wait(&mut self, now: Now) -> bool {
        self.retry_at.take_if(|at| *at <= now.mono);
        self.retry_at.is_some()
    }

    /// Whether a full disk is being left alone.
    pub fn waits(&self) -> bool {
        self.retry_at.is_some()
    }

    pub fn deadline(&self) -> Option<Mono> {
        [self.retry_at, self.look_at].into_iter().flatten().min()
    }
}

impl Storage {
    /// Whether new data may be appended.
    pub fn room(&self) -> Room {
        match () {
            () if self.space.read_only => Room::ReadOnly,
            () if self.journal.room() <= self.held.bytes => Room::Full,
            () if self.space.unwritten_bytes >= self.backlog_bytes_max() => Room::Full,
            () => Room::Free,
        }
    }

    /// Whether more than half of the reserve is left, and the journal has room.
    pub fn has_reserve(&self) -> bool {
        self.space.has_reserve && self.room_bytes() > 0
    }

    /// The free space below which producers are refused.
    pub fn reserve_bytes(&self) -> u64 {
        self.config.reserve_bytes
    }

    /// Bytes that may be written if the reserve is used too.
    pub fn room_with_reserve(&self, now: Now) -> u64 {
        now.disk_free.saturating_sub(self.space.unwritten_bytes + self.config.reserve_bytes / 16)
    }

    /// Whether the journal takes small writes on a full disk. While no checkpoint can free it, its
    /// last quarter is kept for the metadata that deletes records.
    pub fn has_journal_room(&self) -> bool {
        let is_refused = self.space.full || self.journal.is_refused();
        self.room_bytes() > 0 && !(is_refused && self.journal.used() * 4 > self.journal.size() * 3)
    }

    /// The disk space that a batch needs if it is too long for the journal's ordinary files. Without
    /// its own file the journal would stop, and with it the deletions that could free the disk.
    pub fn oversized_bytes(&self, batch_bytes: usize) -> Option<u64> {
        // The unwritten batches may still need their files too.
        let files = batch_bytes as u64 + self.space.unwritten_bytes;
        let bytes = batch_bytes as u64 + files + files / 16 + self.config.journal.file_bytes;
        (batch_bytes > self.batch_bytes_max()).then_some(bytes)
    }

    /// Bytes of batches that may be appended before there is no room any more.
    pub fn room_bytes(&self) -> u64 {
        let backlog = self.backlog_bytes_max().saturating_sub(self.space.unwritten_bytes);
        backlog.min(self.journal.room().saturating_sub(self.held.bytes))
    }

    /// How much of [`Storage::room_bytes`] a batch may take.
    pub fn charge(&self, batch_bytes: usize) -> u64 {
        self.journal.charge(batch_bytes)
    }

    /// How far segments may be behind. Less and less as the ring fills up: a checkpoint that would
    /// empty it waits for what they are behind.
    pub(super) fn backlog_bytes_max(&self) -> u64 {
        let most = self.config.backlog_bytes_max;
        let free = self.journal.size().saturating_sub(self.journal.used());
        most.min(most / 3 + free / 2)
    }

    /// Whether so little waits for its segment that the writes may be spread out.
    pub(super) fn is_paced(&self) -> bool {
        self.space.unwritten_bytes < self.backlog_bytes_max() / 4
    }

    /// Whether so much waits for its segment that nothing may linger.
    pub(super) fn is_behind(&self) -> bool {
        self.space.unwritten_bytes >= self.backlog_bytes_max() / 6 * 5
    }

    /// Whether nothing is under way in the store lane that could find the disk full.
    fn store_rests(&self) -> bool {
        self.writes.rest() && !self.checkpointing.writes() && !self.removals.are_under_way()
    }

    /// Looks at the free space and says if the room changed.
    pub(super) fn assess(&mut self, now: Now, notes: &mut Vec<Note>) {
        let free = now.disk_free.saturating_sub(self.space.unwritten_bytes);
        let reserve = self.config.reserve_bytes;
        let wanted = if self.space.read_only { reserve + reserve / 4 } else { reserve };
        // Whoever was refused may have gone meanwhile, and nobody is left to find out that there is
        // space.
        self.space.full &= self.space.waits() || !self.store_rests();
        let refused = self.space.full || self.journal.is_refused();
        let is_short = free < wanted || refused;
        self.space.read_only = mutant!(L06, is_short, is_short || self.space.read_only);
        self.journal.set_short_of_space(free < wanted);
        self.space.has_reserve = free > reserve / 2 && !refused;
        self.space.look_at.take_if(|at| *at <= now.mono || !self.space.read_only);
        if self.space.read_only {
            self.space.look_at.get_or_insert(now.mono.after_ms(self.config.retry_ms));
        }
        let room = self.room();
        if std::mem::replace(&mut self.space.told, room) != room {
            self.marks.mark_if(Mark::BacklogFull, room == Room::Full);
            notes.push(Note::Room(room));
        }
    }
}
