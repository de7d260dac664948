//! Taking a checkpoint: an instant, a wait, a file, three names.
//!
//! | stage   | waits for                                                       | then             |
//! |---------|-----------------------------------------------------------------|------------------|
//! | Idle    | two thirds of the journal, or the owner                         | encodes the file |
//! | Waiting | the group open then; all segments synced as far as it says      | writes `next`    |
//! | Writing | one operation at a time                                         | the next step    |
//!
//! The file is encoded at the instant, for where each batch goes is decided when it is appended. It
//! is written only once everything that it says is true. Only when its name is durable is the
//! journal before it free. The steps are those of [`CheckpointStep`], in their order. A full disk
//! repeats the step. What recovery started from is `current`, and there is no `next`
//! ([`super::boot`]).

use super::remove::Removals;
use crate::checkpoint::{Checkpoint, Chunk, ChunkCache, SavedLog};
use crate::disk::{CheckpointStep, Data, DirName, DiskOp, Done, FileName, OpKind};
use crate::id::{BootNumber, GroupSeq, LogId, Offset};
use crate::journal::Journal;
use crate::log::Log;
use crate::tracked::Tracked;
use crate::writer::DirectoryState;
use bytes::Bytes;
use smallvec::SmallVec;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;

/// Where the checkpoint is.
#[derive(Clone, Debug, Default)]
pub(super) struct Checkpointing {
    /// Number of the last one begun.
    number: u64,
    /// Whether there is a `current` to keep.
    current_exists: bool,
    /// The owner was asked and has not answered.
    asked: bool,
    /// The logs as the last checkpoint encoded them.
    encoded: ChunkCache,
    stage: Stage,
}

#[derive(Clone, Debug, Default)]
enum Stage {
    #[default]
    Idle,
    Waiting {
        taken: Taken,
        through: GroupSeq,
        logs: BTreeSet<LogId>,
    },
    Writing {
        taken: Taken,
        /// The step that is done next.
        step: CheckpointStep,
        /// Whether it is under way.
        busy: bool,
    },
}

/// What a checkpoint says.
#[derive(Clone, Debug)]
pub(super) struct Taken {
    file: Vec<Bytes>,
    /// The journal is needed from here on.
    pub from: GroupSeq,
    /// How far the segments of each log that has changed are vouched for.
    pub ends: BTreeMap<LogId, Offset>,
}

/// What a checkpoint is taken of.
pub(super) struct Lent<'a> {
    pub boot: BootNumber,
    pub journal: &'a Journal,
    pub logs: &'a mut Tracked<Log>,
    pub removals: &'a Removals,
}

impl Checkpointing {
    /// Behind a recovery that started from the checkpoint with this number.
    pub fn behind(number: u64, current_exists: bool) -> Checkpointing {
        Checkpointing { number, current_exists, ..Checkpointing::default() }
    }

    /// Whether one is under way.
    pub fn is_under_way(&self) -> bool {
        !matches!(self.stage, Stage::Idle)
    }

    /// Whether the storage has asked for the next one itself.
    pub fn has_asked(&self) -> bool {
        self.asked
    }

    /// Whether one of its operations is under way.
    pub fn writes(&self) -> bool {
        matches!(self.stage, Stage::Writing { busy: true, .. })
    }

    /// Whether the owner must be asked for one: two thirds of the journal are used, or there is no
    /// room in it, and a checkpoint would free some of it. It never frees the file that is being
    /// written, which may be more than that of a small ring. `is_early` waives the two thirds.
    pub fn asks(&mut self, journal: &Journal, is_early: bool) -> bool {
        let used = journal.used() * 3 > journal.size() * 2;
        // In a small ring what is lost at the ends of files may be more than a third.
        let full = journal.room() == 0;
        let due = (used || full || is_early) && journal.holds_full_files();
        let asks = due && !self.asked && !self.is_under_way();
        self.asked |= asks;
        asks
    }

    /// Takes one of this instant. Returns the logs whose files it waits for.
    pub fn take(&mut self, sections: Vec<Chunk>, lent: Lent<'_>) -> &BTreeSet<LogId> {
        assert!(!self.is_under_way(), "one checkpoint at a time");
        let Lent { boot, journal, logs, removals } = lent;
        let open_seq = journal.open_seq();
        let skip = journal.open_frames();
        let through = if skip > 0 { open_seq } else { GroupSeq(open_seq.0 - 1) };
        self.number += 1;
        self.asked = false;
        let dirty = logs.take_dirty();
        for id in &dirty {
            logs.get_mut_unmarked(id).into_iter().for_each(|log| log.name_cleaned(self.number));
        }
        let saved = self.encoded.refresh(logs, &dirty, |log, out| save(log).encode(out));
        let file = Checkpoint {
            number: self.number,
            boot: boot.0,
            from: open_seq,
            skip,
            rolls: true,
            removals: removals.named().cloned().collect(),
            ..Checkpoint::default()
        }
        .encode_with(saved, sections);
        let (mut ends, mut behind) = (BTreeMap::new(), BTreeSet::new());
        for id in dirty {
            let Some(log) = logs.get_mut_unmarked(&id) else { continue };
            ends.insert(id, log.end);
            log.vague = log.vague.and(Some(self.number));
            log.proof = None;
            if log.file_synced < log.end {
                log.writer.target = Some(log.end);
                behind.insert(id);
            }
            // These stay dirty: `Storage::adopt_cleaned` looks at no others.
            if behind.contains(&id) || log.cleaned.is_some() || !log.replaced.is_empty() {
                logs.mark(id);
            }
        }
        crate::cross_check!(logs.iter().all(|(id, log)| ends.contains_key(id) || is_settled(log)));
        let (taken, logs) = (Taken { file, from: open_seq, ends }, behind);
        self.stage = Stage::Waiting { taken, through, logs };
        let Stage::Waiting { logs, .. } = &self.stage else { unreachable!("it was just set") };
        logs
    }

    /// A log's files may have reached what the checkpoint waits for, or the log is gone.
    pub fn progress(&mut self, id: LogId, log: Option<&mut Log>) {
        let Stage::Waiting { logs, .. } = &mut self.stage else { return };
        match log {
            Some(log) if log.writer.target.is_some_and(|t| log.file_synced < t) => {}
            Some(log) => {
                log.writer.target = None;
                logs.remove(&id);
            }
            None => _ = logs.remove(&id),
        }
    }

    /// A log was cut in group `seq`: the checkpoint under way vouches for no more than is left.
    pub fn cut(&mut self, id: LogId, to: Offset, seq: GroupSeq) {
        self.loses(id, seq);
        let (Stage::Waiting { taken, .. } | Stage::Writing { taken, .. }) = &mut self.stage else {
            return;
        };
        if let Some(end) = taken.ends.get_mut(&id) {
            *end = (*end).min(to);
        }
    }

    /// A log is deleted or cut in group `seq`. What a waiting checkpoint says of its files may
    /// never become true; that is no harm once a recovery is sure to see that too.
    pub fn loses(&mut self, id: LogId, seq: GroupSeq) {
        if let Stage::Waiting { logs, through, .. } = &mut self.stage
            && logs.contains(&id)
        {
            *through = seq.max(*through);
        }
    }

    /// Starts the next step if nothing holds it up.
    pub fn step(&mut self, durable: GroupSeq, out: &mut Vec<DiskOp>) {
        if let Stage::Waiting { through, logs, .. } = &self.stage
            && *through <= durable
            && mutant!(B12, logs.is_empty(), true)
            && let Stage::Waiting { taken, .. } = std::mem::take(&mut self.stage)
        {
            self.stage = Stage::Writing { taken, step: CheckpointStep::Written, busy: false };
        }
        let Stage::Writing { taken, step, busy } = &mut self.stage else { return };
        if std::mem::replace(busy, true) {
            return;
        }
        if *step == CheckpointStep::Kept && !self.current_exists {
            *step = CheckpointStep::Named;
        }
        let (current, next) = (FileName::Checkpoint, FileName::CheckpointNext);
        let kind = match *step {
            CheckpointStep::Written => OpKind::Write {
                file: next,
                at: 0,
                data: Data::Slices(SmallVec::from_vec(taken.file.clone())),
                sync: mutant!(S09, true, false),
            },
            CheckpointStep::Kept => {
                OpKind::Rename { from: current, to: FileName::CheckpointPrevious }
            }
            CheckpointStep::Named => OpKind::Rename { from: next, to: current },
            CheckpointStep::Synced => OpKind::SyncDir { dir: DirName::Checkpoint },
        };
        out.push(DiskOp { kind, done: Done::Checkpoint { number: self.number, step: *step } });
    }

    /// A step was done, or the disk was full for it; [`Checkpointing::step`] starts what comes
    /// then. Returns what the checkpoint says once it is durable.
    pub fn done(&mut self, number: u64, step: CheckpointStep, is_taken: bool) -> Option<Taken> {
        let Stage::Writing { step: at, busy, .. } = &mut self.stage else { return None };
        assert!(number == self.number && step == *at, "a step at a time");
        *busy = false;
        if !is_taken {
            return None;
        }
        *at = match step {
            CheckpointStep::Written => CheckpointStep::Kept,
            CheckpointStep::Kept => CheckpointStep::Named,
            CheckpointStep::Named if mutant!(B13, true, false) => CheckpointStep::Synced,
            CheckpointStep::Named | CheckpointStep::Synced => {
                self.current_exists = true;
                return match std::mem::take(&mut self.stage) {
                    Stage::Writing { taken, .. } => Some(taken),
                    Stage::Idle | Stage::Waiting { .. } => None,
                };
            }
        };
        None
    }
}

/// Whether a checkpoint has nothing to do for a log.
fn is_settled(log: &Log) -> bool {
    log.end <= log.checkpointed.min(log.file_synced)
        && log.vague.is_none()
        && log.proof.is_none()
        && log.cleaned.is_none()
        && log.replaced.is_empty()
}

/// A log as it is now, or will be once the checkpoint is written.
fn save(log: &Log) -> SavedLog {
    let (segments, clean) = log.renewed();
    SavedLog {
        dir: log.dir.clone(),
        topic_id: log.topic_id,
        partition: log.partition,
        made: log.writer.directory == DirectoryState::Made || log.file_synced < log.end,
        closed: log.writer.closed,
        start: log.start,
        end: log.end,
        config: log.config,
        hard_state: log.hard_state.clone(),
        faulty: mutant!(S08, log.faulty_then(), Default::default()),
        clean,
        round: log.round,
        replaced: log.cleaned.iter().flat_map(|unnamed| unnamed.cleaned.sources.clone()).collect(),
        segments,
        last_block: Bytes::from(log.last_block()),
    }
}
