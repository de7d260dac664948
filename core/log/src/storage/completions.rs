//! Where completions go, and what the end of one job means for the others.
//!
//! The jobs of the storage do not know each other. Each has its own state, is told by completions
//! of its own ([`Done`]), and is lent what else it needs. [`Storage::done`] finds the job; what
//! follows from its answer for journal, logs and other jobs is decided here, and for pieces in
//! [`super::write`].

use super::remove::{Outcome, Progress};
use super::{After, Note, Storage, Urgency};
use crate::disk::{
    CheckpointStep, Completion, DiskErrorKind, DiskOk, DiskOp, DiskResult, Done, RemovalStep,
    SweepStep,
};
use crate::id::{GroupSeq, LogId};
use crate::io_errors::{Purpose, Verdict};
use crate::log::Log;
use crate::time::Now;
use sordini_mutant::mutant;

impl Storage {
    /// Takes a completion; all but those of [`Done::Ticket`] belong here.
    pub fn done(
        &mut self,
        now: Now,
        completion: Completion,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        let Completion { done, result } = completion;
        match done {
            Done::Group(seq) => self.group_done(now, seq, result, out, notes),
            Done::JournalFile(file) => self.journal_file_done(now, file, result, out, notes),
            Done::Boot(step) => self.boot_done(now, step, result, out, notes),
            Done::Segment { log, generation, step } => {
                self.segment_done(now, (log, generation), step, result, out, notes);
            }
            Done::Checkpoint { number, step } => {
                self.checkpoint_done(now, number, step, &result, notes);
            }
            Done::Removal { log, step } => self.removal_done(now, log, step, &result, out, notes),
            Done::Sweep(step) => self.sweep_done(now, step, result, out, notes),
            Done::Reindex { .. } => self.reindex.done(result, &mut self.logs, out, notes),
            Done::Aside { log, number, syncs } => {
                self.aside_done(now, ((log, number), syncs), &result, notes);
            }
            Done::Nothing => self.cleanup_done(now, &result, notes),
            Done::Ticket(ticket) => panic!("ticket {ticket} belongs to whoever asked"),
        }
        if self.is_serving() {
            self.pump(now, out);
            self.assess(now, notes);
            let is_early = self.wants_early_checkpoint(now);
            if self.checkpointing.asks(&self.journal, is_early) {
                notes.push(Note::CheckpointWanted);
            }
        }
        self.invariants();
    }

    /// A journal group is durable, and with it all before.
    fn group_done(
        &mut self,
        now: Now,
        seq: GroupSeq,
        result: DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        if let Err(e) = result
            && mutant!(S10, true, false)
        {
            if self.failed(now, Purpose::JournalGroup, &e, notes) == Verdict::Retry {
                self.journal.group_refused(now, seq);
            }
            return;
        }
        let through = self.journal.done(now, seq, out).through;
        self.durable = self.durable.max(through);
        while let Some((_, id)) = self.joined.pop_front_if(|(seq, _)| *seq <= through) {
            if let Some(log) = self.logs.get_mut(&id) {
                if let Some(end) = log.durable(through) {
                    notes.push(Note::LogDurable { log: id, end });
                }
                log.invariants();
                self.writes.queue(now, &self.config, log);
            }
        }
        while let Some((_, what)) = self.after.pop_front_if(|(seq, _)| *seq <= through) {
            match what {
                After::DropSegments(log, start) => {
                    self.log_start_durable(log, start);
                    notes.push(Note::LogStartDurable { log, start });
                    self.drop_segments(now, log, out);
                }
                After::Unlink(log, segments) => self.unlink(log, &segments, out),
                After::TellHardState(id) => {
                    let is_last = |log: &&Log| log.hard_state_in <= through;
                    if self.logs.get(&id).filter(is_last).is_some() {
                        notes.push(Note::HardStateDurable(id));
                    }
                }
                After::Remove(log) => {
                    let progress = self.removals.start(log, out);
                    self.removal_progress(now, log, progress, out, notes);
                }
            }
        }
        match self.is_serving() {
            true => notes.push(Note::Durable(through)),
            false => self.seal(now, out, notes),
        }
    }

    /// A step of making a journal file was done.
    fn journal_file_done(
        &mut self,
        now: Now,
        file: u32,
        result: DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        let Err(e) = result else { return self.journal.file_made(file, out) };
        let first = self.journal.size() == 0;
        let purpose = if first { Purpose::Founding } else { Purpose::JournalFile };
        if self.failed(now, purpose, &e, notes) == Verdict::Retry {
            self.journal.file_refused(now, file);
        }
    }

    /// A step of a checkpoint was done. At the end, the journal before it is free.
    fn checkpoint_done(
        &mut self,
        now: Now,
        number: u64,
        step: CheckpointStep,
        result: &DiskResult,
        notes: &mut Vec<Note>,
    ) {
        let Some(is_taken) = self.is_taken(now, result, notes) else { return };
        let Some(taken) = self.checkpointing.done(number, step, is_taken) else { return };
        for (id, end) in &taken.ends {
            if let Some(log) = self.logs.get_mut_unmarked(id) {
                log.checkpointed = log.checkpointed.max((*end).min(log.file_synced));
                log.vague.take_if(|until| *until <= number);
            }
        }
        self.adopt_cleaned(now, number, notes);
        self.journal.recycle(taken.from);
        self.writes.waves.urgency = Urgency::Background;
        notes.push(Note::CheckpointDone);
    }

    /// A step of removing a deleted log's directory was done.
    fn removal_done(
        &mut self,
        now: Now,
        id: LogId,
        step: RemovalStep,
        result: &DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        let progress = if step == RemovalStep::Looked {
            self.removals.looked(id, result, out, notes)
        } else {
            let outcome = match result {
                // A failed sync stays fatal: the old name could come back over its successor.
                Err(e) if e.kind != DiskErrorKind::Full && !self.removals.is_syncing(id) => {
                    self.failed(now, Purpose::Cleanup, e, notes);
                    Outcome::Failed
                }
                _ => match self.is_taken(now, result, notes) {
                    None => return,
                    Some(false) => Outcome::Full,
                    Some(true) if self.left_foreign(result, notes) => Outcome::Left,
                    Some(true) => Outcome::Done,
                },
            };
            let progress = self.removals.done(id, outcome, out);
            if self.removals.has_failed(id) {
                self.sweep.later(now); // the retry may have come due before the sync was done
            }
            progress
        };
        // What the disk was full for has its time; what comes next has not.
        let goes_on = step == RemovalStep::Looked || matches!(progress, Progress::Unnamed(_));
        self.removal_progress(now, id, progress, out, notes);
        if goes_on {
            self.removals.submit(out);
        }
    }

    /// Logs that waited for the name of a deleted one may make their directories, or be swept.
    pub(super) fn removal_progress(
        &mut self,
        now: Now,
        id: LogId,
        progress: Progress,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        let (Progress::Unnamed(name) | Progress::Over(name)) = &progress else { return };
        self.spellings.remove(name, id);
        for waiting in self.removals.take_waiting(name) {
            if let Some(log) = self.logs.get_mut(&waiting) {
                self.writes.queue(now, &self.config, log);
            }
        }
        self.sweep.next(&self.logs, &self.removals, out);
        if matches!(progress, Progress::Over(_)) {
            notes.push(Note::Deleted(id));
        }
    }

    /// A directory was listed.
    fn sweep_done(
        &mut self,
        now: Now,
        step: SweepStep,
        mut result: DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        if let Err(e) = &result {
            self.failed(now, Purpose::Sweep, e, notes);
        }
        // The segments of a restarted log are unknown to it, but may not be linked yet.
        if matches!(step, SweepStep::Log(id) if self.asides.is_pending(id)) {
            self.sweep.later(now);
            result = Ok(DiskOk::Unit);
        }
        let entries = self.sweep.done(step, result, &mut self.logs, &self.removals, out);
        if let SweepStep::Log(id) = step
            && let (Some(log), Some(entries)) = (self.logs.get(&id), entries)
        {
            if super::sweep::is_postponed(log, &entries) && self.sweep.deadline().is_none() {
                self.sweep.back_off(now);
            }
            self.reindex.find(log, &entries);
            self.find_missing(id, &entries, notes);
        }
        self.reindex.next(&self.logs, out);
        self.sweep.next(&self.logs, &self.removals, out);
    }

    /// Something that nobody waits for was done; what was not is looked for again later.
    pub(super) fn cleanup_done(&mut self, now: Now, result: &DiskResult, notes: &mut Vec<Note>) {
        self.left_foreign(result, notes);
        let Err(e) = result else { return };
        let verdict = self.failed(now, Purpose::Cleanup, e, notes);
        if matches!(verdict, Verdict::Retry | Verdict::Doubt) {
            self.sweep.later(now);
        }
        // A directory does not say any more whose it is; which one, nobody remembers.
        if verdict == Verdict::Doubt {
            for log in self.logs.values_mut() {
                log.writer.doubt();
                self.writes.queue(now, &self.config, log);
            }
        }
    }

    /// Whether a deleted log's directory stays because of foreign entries. Warns if so.
    fn left_foreign(&mut self, result: &DiskResult, notes: &mut Vec<Note>) -> bool {
        let Ok(DiskOk::Entries(left)) = result else { return false };
        self.cleanup_failures += 1;
        let path = left.first().map_or("", |entry| &entry.name);
        notes.push(Note::Warning(format!(
            "{path:?} was not written by Sordini, so the directory of this deleted partition is \
             kept; remove it by hand"
        )));
        true
    }

    /// Whether the disk did what somebody waits for, or was too full; `None` if the storage has to
    /// end.
    fn is_taken(&mut self, now: Now, result: &DiskResult, notes: &mut Vec<Note>) -> Option<bool> {
        let Err(e) = result else {
            self.space.taken();
            return Some(true);
        };
        (self.failed(now, Purpose::Store, e, notes) != Verdict::Fatal).then_some(false)
    }
}
