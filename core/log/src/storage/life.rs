//! The life of a storage: it boots, makes this boot durable, serves, and may have to give up.
//!
//! | stage   | waits for                                   | then                                |
//! |---------|---------------------------------------------|-------------------------------------|
//! | New     | [`Storage::boot`]                           | recovery begins                     |
//! | Booting | recovery ([`super::boot`])                  | writes marks and this boot's number |
//! | Sealing | the group with this boot's number and marks | serves                              |
//! |         | what segments lack ([`super::mend`])        |                                     |
//! | Serving | the end of the process                      |                                     |
//! | Failed  | the end of the process, which is due        |                                     |

use super::aside::Asides;
use super::boot::{self, Boot, Restored};
use super::remove::Removals;
use super::replay::Rebuilt;
use super::{Note, Recovered, Storage};
use crate::disk::{BootStep, DiskError, DiskOp, DiskResult};
use crate::id::{BootNumber, Epoch, GroupSeq, Offset};
use crate::io_errors::{Purpose, Verdict, verdict};
use crate::journal::Frame;
use crate::time::Now;
use crate::writer::DirectoryState;
use sordini_marks::Mark;

/// See the module's table.
#[derive(Clone, Debug)]
pub(super) enum Stage {
    New,
    Booting(Boot),
    Sealing { seq: GroupSeq, recovered: Box<Recovered> },
    Serving,
    Failed,
}

impl Storage {
    /// Starts recovery. [`Note::Recovered`] or [`Note::Fatal`] ends it.
    pub fn boot(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        assert!(matches!(self.stage, Stage::New), "a storage boots once");
        // A clock that jumps while a new directory is made has nothing else to be doubted by.
        self.journal.look(now);
        self.stage = Stage::Booting(Boot::start(out));
    }

    /// What recovery has read, from the call that issues its first write to an existing directory
    /// until [`Note::Recovered`].
    pub fn recovering(&self) -> Option<&Recovered> {
        match &self.stage {
            Stage::Booting(boot) => boot.recovered(),
            Stage::Sealing { recovered, .. } => Some(recovered),
            _ => None,
        }
    }

    pub(super) fn is_serving(&self) -> bool {
        matches!(self.stage, Stage::Serving)
    }

    /// Whether the journal may write: recovery has read all it needs.
    pub(super) fn has_journal(&self) -> bool {
        matches!(self.stage, Stage::Serving | Stage::Sealing { .. })
    }

    /// A step of recovery was done.
    pub(super) fn boot_done(
        &mut self,
        now: Now,
        step: BootStep,
        result: DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        if step == BootStep::Made
            && let Err(e) = &result
        {
            self.failed(now, Purpose::Founding, e, notes);
            return;
        }
        if let BootStep::Mended { log } = step {
            self.mended(now, log, &result, out, notes);
            return self.seal(now, out, notes);
        }
        let Stage::Booting(boot) = &mut self.stage else { return };
        let config = self.config.journal;
        let (journal, marks) = (&mut self.journal, &mut self.marks);
        let is_replicated = self.is_replicated;
        let mut lent = boot::Lent { now, config, is_replicated, journal, marks, out, notes };
        match boot.done(step, result, &mut lent) {
            Ok(None) => {}
            Ok(Some(restored)) => self.adopt(now, *restored, out, notes),
            Err(why) => {
                self.marks.mark(Mark::StartRefused);
                self.stop(why, notes);
            }
        }
    }

    /// Takes over what recovery restored, and writes the group that makes this boot one.
    fn adopt(
        &mut self,
        now: Now,
        restored: Restored,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        let Rebuilt { boot, logs, removals, marks, mut recovered, .. } = restored.rebuilt;
        self.boot = BootNumber(boot.0 + 1);
        recovered.boot = self.boot.0;
        recovered.fresh = boot == BootNumber(0);
        self.durable = self.journal.synced();
        recovered.last = self.durable;
        for log in logs.values() {
            self.cached_bytes += log.cache.bytes();
            self.space.unwritten_bytes += log.appended_bytes - log.written_bytes;
            // Those below the log start offset count as written, and must expire too.
            for batch in log.cache.from(Offset(0)) {
                self.cached.push(log.dir.log, batch.next, now.mono, self.config.cache_age_ms_max);
            }
        }
        self.logs = logs.into();
        self.removals = Removals::found(removals);
        self.asides = Asides::found(&restored.names);
        let mut foreign = restored.names;
        for dir in self.logs.values().map(|log| &log.dir).chain(self.removals.named()) {
            self.spellings.insert(dir);
            foreign.remove(&*dir.name);
        }
        foreign.iter().for_each(|name| self.spellings.insert_foreign(name));
        self.checkpointing = restored.checkpointing;
        // Marks go first: nothing may be decided before they are durable.
        for (log, spans) in marks {
            for span in spans.iter() {
                let (from, to) = (span.from, span.to);
                self.put(Frame::FaultyMark { log, epoch: Epoch(0), from, to });
                notes.push(Note::Faulty { log, from: span.from, to: span.to });
            }
        }
        let seq = self.put(Frame::Boot { boot: self.boot.0, rolls: true });
        self.stage = Stage::Sealing { seq, recovered };
        self.journal.flush(now, out);
        self.mend(out);
    }

    /// A group is durable; if it is the one that makes this boot one, the storage serves.
    pub(super) fn seal(&mut self, now: Now, out: &mut Vec<DiskOp>, notes: &mut Vec<Note>) {
        let Stage::Sealing { seq, recovered } = &mut self.stage else { return };
        if *seq > self.durable || !self.mending.is_over() {
            return;
        }
        notes.push(Note::Recovered(std::mem::take(recovered)));
        self.stage = Stage::Serving;
        for log in self.logs.values_mut() {
            self.writes.queue(now, &self.config, log);
        }
        let made = self.logs.values().filter(|l| l.writer.directory == DirectoryState::Made);
        let owned = made.map(|l| l.dir.name.clone()).collect();
        for (id, progress) in self.removals.resume(&owned) {
            self.removal_progress(now, id, progress, out, notes);
        }
        self.marks.mark_if(Mark::RemovalResumed, self.removals.len() > 0);
        self.removals.submit(out);
        self.sweep.start(&self.logs, out);
        notes.push(Note::Durable(self.durable));
    }

    /// Nothing more is done.
    pub(super) fn stop(&mut self, why: String, notes: &mut Vec<Note>) {
        self.stage = Stage::Failed;
        notes.push(Note::Fatal(why));
    }

    /// Something failed; says what that means to whoever is in charge.
    pub(super) fn failed(
        &mut self,
        now: Now,
        purpose: Purpose,
        error: &DiskError,
        notes: &mut Vec<Note>,
    ) -> Verdict {
        let verdict = verdict(purpose, error.kind);
        self.cleanup_failures += u64::from(purpose == Purpose::Cleanup);
        match verdict {
            Verdict::Fatal => {
                let what = "disk failure; restart the broker to recover from what is on disk";
                self.stop(format!("{error}: {what}"), notes);
            }
            Verdict::Refuse => {
                let bytes = self.config.journal.first_file_bytes;
                let why = format!(
                    "{error}: a new data directory needs more than {bytes} bytes; free some space, \
                     or choose a directory on another disk"
                );
                self.stop(why, notes);
            }
            Verdict::Retry => {
                let news = !self.space.full && !self.journal.is_refused();
                if matches!(purpose, Purpose::Store) {
                    self.marks.mark(Mark::SegmentRefused);
                    self.space.disk_full(now, self.config.retry_ms);
                }
                if news && purpose != Purpose::Cleanup {
                    notes.push(Note::Warning(format!(
                        "{error}: writes are suspended until that resource is available again"
                    )));
                }
            }
            // One warning for each round of retries.
            Verdict::Postpone if self.sweep.deadline().is_none() => {
                notes.push(Note::Warning(format!(
                    "{error}: the clean-up will be retried; check the permissions and the disk"
                )));
                self.sweep.back_off(now);
            }
            Verdict::Postpone => {}
            Verdict::Doubt | Verdict::Absent | Verdict::Unreadable | Verdict::Skip => {}
        }
        verdict
    }
}
