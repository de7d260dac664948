//! Drives the storage: completions, timers, checkpoints, and what it reports.

use super::Replicas;
use crate::env::{Env, Stage, TurnContext};
use crate::peers::frame::Frame;
use crate::seam::{Completion, DiskOp, Fact};
use sordini_log::clean::Cleaned;
use sordini_log::disk::OpKind;
use sordini_log::{LogId, Mono, Note, Now, Offset, Room, Wall};
use sordini_marks::Mark;
use sordini_mutant::mutant;

impl Replicas {
    /// The wall clock time that the journal records for this step.
    pub(crate) fn wall(&mut self, now: Now) -> Wall {
        self.storage.wall(now)
    }

    /// Asks for a checkpoint at the end of this turn.
    pub(crate) fn request_checkpoint_if(&mut self, is_needed: bool) {
        self.checkpoint_wanted |= is_needed;
    }

    /// Ends the active segment of a log.
    pub(crate) fn end_segment(&mut self, log: LogId) {
        self.storage.end_segment(log);
    }

    /// When a coordinator's log asked for compaction, unless that was taken.
    pub(crate) fn rolled_at(&self) -> Option<Mono> {
        self.rolled_at
    }

    /// Begins to rewrite segments of a log. Returns the round, or none if the log is not ready.
    pub(crate) fn begin_rewrite(&mut self, log: LogId) -> Option<u32> {
        self.storage.begin_cleaning(log)
    }

    /// Replaces segments with rewritten ones, from the next checkpoint on.
    pub(crate) fn finish_rewrite(&mut self, log: LogId, cleaned: Cleaned) {
        self.storage.replace(log, cleaned);
    }

    /// Gives up a rewrite. `unlinks` remove its files.
    pub(crate) fn abandon_rewrite(
        &mut self,
        log: LogId,
        unlinks: Vec<OpKind>,
        out: &mut Vec<DiskOp>,
    ) {
        self.storage.give_up_cleaning(log, unlinks, out);
    }

    /// Acts on a note of the storage. Returns the log whose replica it has stepped, if any.
    pub(crate) fn on_note(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        note: Note,
    ) -> Option<LogId> {
        match note {
            Note::Recovered(_) | Note::Durable(_) | Note::CheckpointDone => {
                unreachable!("the node handles {note:?}")
            }
            // An earlier note may have committed a reassignment, which has since reset this log
            // or written another hard state.
            Note::LogDurable { log, end }
                if self.storage.contains(log) && end > self.storage.synced(log) => {}
            Note::HardStateDurable(log)
                if self.storage.contains(log) && !self.storage.is_hard_state_durable(log) => {}
            Note::LogDurable { log, end } => {
                self.partitions.get_mut(&log)?.synced(end, &mut self.storage);
                return Some(log);
            }
            Note::HardStateDurable(log) => {
                self.partitions.get_mut(&log)?.hard_state_synced(&mut self.storage);
                return Some(log);
            }
            Note::LogStartDurable { log, start } => {
                // Where there are other replicas, these must know it too.
                if self.partitions.get(&log).is_some_and(|partition| !partition.gives_up()) {
                    self.on_log_start(env, log, start);
                }
            }
            // A shutdown takes exactly one more checkpoint, or it might never end.
            Note::CheckpointWanted => self.checkpoint_wanted |= env.stage != Stage::Draining,

            Note::Cleaned { log, horizon } => {
                let partition = self.partitions.get_mut(&log).expect("its log is there");
                partition.transactions.trimmed(horizon);
                self.report_clean_point(env, log);
            }
            Note::Mended { log, from, to } => {
                self.storage.marks.mark(Mark::Mended);
                ctx.facts.push(Fact::Mended { log, from, to });
            }
            Note::Suspect { log, segment, bytes } => {
                self.verify_segment(env, ctx, log, segment, bytes)
            }
            Note::Deleted(log) => ctx.facts.push(Fact::PartitionDeleted { log }),
            Note::Fatal(why) => ctx.facts.push(Fact::Fatal(why)),
            Note::Warning(what) => ctx.facts.push(Fact::Warning(what)),
            Note::Faulty { log, from, to } => ctx.facts.push(Fact::Faulty { log, from, to }),
            Note::Room(room) => {
                self.health.room_changes += 1;
                ctx.facts.push(Fact::ReadOnly(room == Room::ReadOnly));
            }
        }
        None
    }

    /// A new log start offset is durable on a quorum.
    pub(super) fn on_log_start(&mut self, env: &mut Env, log: LogId, start: Offset) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        partition.start_synced(start);
        env.waits.started(log, start);
    }

    /// Asks for a checkpoint soon. Before recovery is over there is nothing to save.
    pub(crate) fn want_checkpoint(&mut self, env: &Env) {
        self.checkpoint_wanted |= env.stage == Stage::Serving;
    }

    /// Whether no checkpoint is due. A full disk needs none, since the journal has everything.
    fn is_saved(&self) -> bool {
        let saving = self.checkpoint_wanted || self.storage.is_checkpointing();
        !saving || self.storage.room() == Room::ReadOnly
    }

    /// Whether a shutdown waits only for work under way. New work would keep it from ever ending.
    /// Until then requests are served, so that clients learn the new leaders at once.
    pub(crate) fn is_finishing(&self, env: &Env) -> bool {
        env.stage == Stage::Draining && self.is_saved()
    }

    /// Whether the node can stop: it owes no response, all acknowledged records are durable, and
    /// the next start finds a checkpoint.
    pub(crate) fn is_quiet(&self, env: &Env) -> bool {
        self.is_saved()
            && !env.waits.owes_responses()
            && self.validation.batches() == 0
            && mutant!(B26, self.storage.is_synced(), true)
    }

    /// Starts the recovery of the storage.
    pub(crate) fn boot_storage(&mut self, ctx: &mut TurnContext<'_>) {
        self.storage.boot(ctx.now, ctx.disk);
    }

    /// Completes an operation of the storage, and returns what that reports.
    pub(crate) fn complete_storage_op(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        completion: Completion,
    ) -> Vec<Note> {
        let mut notes = std::mem::take(&mut self.notes);
        self.storage.done(ctx.now, completion, ctx.disk, &mut notes);
        self.after_storage_step(env, ctx);
        notes
    }

    /// Runs the timers of the storage, and returns what that reports.
    pub(crate) fn tick_storage(&mut self, env: &mut Env, ctx: &mut TurnContext<'_>) -> Vec<Note> {
        let mut notes = std::mem::take(&mut self.notes);
        self.storage.tick(ctx.now, ctx.disk, &mut notes);
        self.after_storage_step(env, ctx);
        notes
    }

    fn after_storage_step(&mut self, env: &mut Env, ctx: &mut TurnContext<'_>) {
        self.check_owner(env, ctx);
        env.peers.durable = self.storage.durable().0;
    }

    /// Takes back an emptied list of notes, so that the next step need not allocate one.
    pub(crate) fn recycle_notes(&mut self, notes: Vec<Note>) {
        self.notes = notes;
    }

    /// End of a turn: begins a checkpoint if one is due, and closes the commit batch.
    pub(crate) fn flush_storage(&mut self, env: &Env, ctx: &mut TurnContext<'_>) {
        if self.checkpoint_wanted && !self.storage.is_checkpointing() {
            self.checkpoint_wanted = false;
            self.checkpoint(env, ctx);
        }
        // What no response waits for must also reach the disk soon.
        let awaited = mutant!(B22, true, {
            let is_alone = env.stage == Stage::Serving && !env.is_clustered();
            !is_alone || env.waits.has_answers()
        });
        if awaited {
            self.storage.flush(ctx.now, ctx.disk);
        }
    }

    /// Sends this replica's durable clean point to the others. A lost report only keeps tombstones
    /// for one more cleaning.
    fn report_clean_point(&self, env: &mut Env, log: LogId) {
        let life = self.partition(log).replicated.replica.me().life;
        let frame = Frame::Cleaned { log, life, point: self.storage.clean_point(log) };
        for id in self.other_replicas(log) {
            env.peers.say(id.node, &frame, &[]);
        }
    }

    /// Ends the active segment of a coordinator's log, and asks for its compaction.
    pub(crate) fn roll_for_compaction(&mut self, log: LogId, now: Mono) {
        self.storage.end_segment(log);
        self.rolled_at.get_or_insert(now);
    }

    /// Takes the time at which a coordinator's log first asked for compaction.
    pub(crate) fn take_rolled_at(&mut self) -> Option<Mono> {
        self.rolled_at.take()
    }
}
