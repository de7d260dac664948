//! The storage of all logs, and the operations on it that concern no partition's state.

use super::owner;
use crate::context::{Local, Stage, TurnContext};
use crate::seam::{Completion, DiskOp};
use sordini_log::clean::Cleaned;
use sordini_log::disk::OpKind;
use sordini_log::{Generation, LogId, Mono, Note, Now, Offset, Read, Storage, Wall};
use sordini_marks::MarkCounts;

/// Owns the [`Storage`]. Other components get only the operations below, none of which appends,
/// truncates or deletes.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(super) storage: Storage,
    /// Kept between steps for its allocation.
    notes: Vec<Note>,
    is_owner_checked: bool,
    /// When a coordinator's log was rolled for compaction, until the compactor takes note.
    rolled_at: Option<Mono>,
}

impl Store {
    pub(super) fn new(storage: Storage) -> Store {
        Store { storage, notes: Vec::new(), is_owner_checked: false, rolled_at: None }
    }

    /// Starts recovery.
    pub fn boot(&mut self, ctx: &mut TurnContext<'_>) {
        self.storage.boot(ctx.now, ctx.disk);
    }

    /// Completes an operation of the storage, and returns what that reports.
    pub fn complete(
        &mut self,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        completion: Completion,
    ) -> Vec<Note> {
        let mut notes = std::mem::take(&mut self.notes);
        self.storage.done(ctx.now, completion, ctx.disk, &mut notes);
        self.check_owner(local, ctx);
        notes
    }

    /// Runs the timers of the storage, and returns what that reports.
    pub fn tick(&mut self, local: &Local, ctx: &mut TurnContext<'_>) -> Vec<Note> {
        let mut notes = std::mem::take(&mut self.notes);
        self.storage.tick(ctx.now, ctx.disk, &mut notes);
        self.check_owner(local, ctx);
        notes
    }

    /// Refuses a foreign directory. A fatal fact discards all disk operations of its turn, and this
    /// runs in the turn that issues recovery's first writes.
    fn check_owner(&mut self, local: &Local, ctx: &mut TurnContext<'_>) {
        if local.stage == Stage::Booting
            && !self.is_owner_checked
            && let Some(found) = self.storage.recovering()
        {
            ctx.facts.extend(owner::check_owner(local, found));
            self.is_owner_checked = true;
        }
    }

    /// Takes back an emptied list of notes, so that the next step need not allocate one.
    pub fn recycle_notes(&mut self, notes: Vec<Note>) {
        self.notes = notes;
    }

    /// The counters of rare states.
    pub fn marks(&mut self) -> &mut MarkCounts {
        &mut self.storage.marks
    }

    /// The wall clock time that the journal records for this step.
    pub fn wall(&mut self, now: Now) -> Wall {
        self.storage.wall(now)
    }

    /// Whether a log still exists in this generation.
    pub fn is_current(&self, log: (LogId, Generation)) -> bool {
        is_current(&self.storage, log)
    }

    /// Reads batches for a fetch, at most `lent_max` bytes of them from the cache.
    pub fn read_lent(
        &mut self,
        log: LogId,
        from: Offset,
        until: Offset,
        bytes_max: u32,
        lent_max: u32,
    ) -> Read {
        self.storage.read_lent(log, from, until, bytes_max, lent_max)
    }

    /// Ends the active segment of a log.
    pub fn end_segment(&mut self, log: LogId) {
        self.storage.end_segment(log);
    }

    /// Ends the active segment of a coordinator's log, and asks for its compaction.
    pub fn roll_for_compaction(&mut self, log: LogId, now: Mono) {
        self.storage.end_segment(log);
        self.rolled_at.get_or_insert(now);
    }

    /// When a coordinator's log asked for compaction, unless that was taken.
    pub fn rolled_at(&self) -> Option<Mono> {
        self.rolled_at
    }

    /// Takes the time at which a coordinator's log first asked for compaction.
    pub fn take_rolled_at(&mut self) -> Option<Mono> {
        self.rolled_at.take()
    }

    /// Begins to rewrite segments of a log. Returns the round, or none if the log is not ready.
    pub fn begin_rewrite(&mut self, log: LogId) -> Option<u32> {
        self.storage.begin_cleaning(log)
    }

    /// Replaces segments with rewritten ones, from the next checkpoint on.
    pub fn finish_rewrite(&mut self, log: LogId, cleaned: Cleaned) {
        self.storage.replace(log, cleaned);
    }

    /// Gives up a rewrite. `unlinks` remove its files.
    pub fn abandon_rewrite(&mut self, log: LogId, unlinks: Vec<OpKind>, out: &mut Vec<DiskOp>) {
        self.storage.give_up_cleaning(log, unlinks, out);
    }
}

pub(super) fn is_current(storage: &Storage, (log, generation): (LogId, Generation)) -> bool {
    storage.contains(log) && storage.generation(log) == generation
}
