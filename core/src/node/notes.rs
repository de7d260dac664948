//! What the storage reports, and what the node makes of it.

use super::{Node, Stage, TurnContext};
use crate::seam::Fact;
use sordini_log::{LogId, Note, Offset, Room};
use sordini_marks::Mark;

impl Node {
    /// What the storage reports.
    pub(super) fn handle_notes(&mut self, ctx: &mut TurnContext<'_>, notes: &mut Vec<Note>) {
        self.check_owner(ctx);
        self.peers.durable = self.storage.durable().0;
        for note in notes.drain(..) {
            match note {
                Note::Recovered(found) => self.recovered(ctx, *found),
                Note::Durable(through) => {
                    if matches!(self.stage, Stage::Starting(group) if group <= through) {
                        self.open(ctx);
                    }
                    self.finish_admission(ctx, through);
                }
                // An earlier note may have committed a reassignment, which has since reset this log
                // or written another hard state.
                Note::LogDurable { log, end }
                    if self.storage.contains(log) && end > self.storage.synced(log) => {}
                Note::HardStateDurable(log)
                    if self.storage.contains(log) && !self.storage.is_hard_state_durable(log) => {}
                Note::LogDurable { log, end } => self.log_durable(ctx, log, end),
                Note::HardStateDurable(log) => {
                    if let Some(partition) = self.partitions.get_mut(&log) {
                        partition.hard_state_synced(&mut self.storage);
                        self.follow_up(ctx, log);
                    }
                }
                Note::LogStartDurable { log, start } => {
                    // Where there are other replicas, these must know it too.
                    if self.partitions.get(&log).is_some_and(|partition| !partition.gives_up()) {
                        self.log_starts(log, start);
                    }
                }
                // One more is taken at the end, and only one: it would wait for ever for the last that is wanted.
                Note::CheckpointWanted => self.checkpoint_wanted |= self.stage != Stage::Draining,
                Note::CheckpointDone => {
                    self.trim_metadata();
                    self.file_aborted(ctx);
                }
                Note::Cleaned { log, horizon } => {
                    let partition = self.partitions.get_mut(&log).expect("its log is there");
                    partition.transactions.trimmed(horizon);
                    self.report_clean_point(log);
                }
                Note::Mended { log, from, to } => {
                    self.storage.marks.mark(Mark::Mended);
                    ctx.facts.push(Fact::Mended { log, from, to });
                }
                Note::Suspect { log, segment, bytes } => self.verify(ctx, log, segment, bytes),
                Note::Deleted(log) => ctx.facts.push(Fact::PartitionDeleted { log }),
                Note::Fatal(why) => ctx.facts.push(Fact::Fatal(why)),
                Note::Warning(what) => ctx.facts.push(Fact::Warning(what)),
                Note::Faulty { log, from, to } => ctx.facts.push(Fact::Faulty { log, from, to }),
                Note::Room(room) => {
                    self.cluster.health.room_changes += 1;
                    ctx.facts.push(Fact::ReadOnly(room == Room::ReadOnly));
                }
            }
        }
    }

    /// A log is durable up to `end` on this node: its replica draws the conclusion.
    pub(super) fn log_durable(&mut self, ctx: &mut TurnContext<'_>, log: LogId, end: Offset) {
        if let Some(partition) = self.partitions.get_mut(&log) {
            partition.synced(end, &mut self.storage);
            self.follow_up(ctx, log);
        }
    }

    /// A log starts at `start`, whatever crashes.
    pub(super) fn log_starts(&mut self, log: LogId, start: Offset) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        partition.start_synced(start);
        let replies = &mut self.replies;
        self.waits.started(log, start, &mut |call, answer| {
            replies.push((call.id, answer.reply(call)));
        });
    }
}
