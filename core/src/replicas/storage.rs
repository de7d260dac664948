//! Routes what the storage reports to the partitions, and assembles checkpoints.

use super::Replicas;
use crate::context::{Local, Stage, TurnContext};
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::seam::Fact;
use crate::waits::Waits;
use sordini_log::storage::Urgency;
use sordini_log::{LogId, Note, Offset, Room};
use sordini_marks::Mark;
use sordini_mutant::mutant;

impl Replicas {
    /// Acts on a note of the storage. Returns the log whose replica it has stepped, if any.
    pub(crate) fn on_note(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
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
                if self.store.storage.contains(log) && end > self.store.storage.synced(log) => {}
            Note::HardStateDurable(log)
                if self.store.storage.contains(log)
                    && !self.store.storage.is_hard_state_durable(log) => {}
            Note::LogDurable { log, end } => {
                self.partitions.get_mut(&log)?.synced(end, &mut self.store.storage);
                return Some(log);
            }
            Note::HardStateDurable(log) => {
                self.partitions.get_mut(&log)?.hard_state_synced(&mut self.store.storage);
                return Some(log);
            }
            Note::LogStartDurable { log, start } => {
                // Where there are other replicas, these must know it too.
                if self.partitions.get(&log).is_some_and(|partition| !partition.gives_up()) {
                    self.on_log_start(waits, log, start);
                }
            }
            // A shutdown takes exactly one more checkpoint, or it might never end.
            Note::CheckpointWanted => self.checkpoints.request_if(local.stage != Stage::Draining),

            Note::Cleaned { log, horizon } => {
                self.partitions.get_mut(&log)?.transactions.trimmed(horizon);
                self.report_clean_point(peers, log);
            }
            Note::Mended { log, from, to } => {
                self.store.marks().mark(Mark::Mended);
                ctx.facts.push(Fact::Mended { log, from, to });
            }
            Note::Suspect { log, segment, bytes } => {
                self.cold_reads().verify_segment(ctx, log, segment, bytes)
            }
            Note::Deleted(log) => ctx.facts.push(Fact::PartitionDeleted { log }),
            Note::Fatal(why) => ctx.facts.push(Fact::Fatal(why)),
            Note::Warning(what) => ctx.facts.push(Fact::Warning(what)),
            Note::Faulty { log, from, to } => ctx.facts.push(Fact::Faulty { log, from, to }),
            Note::Room(room) => {
                self.health.on_room_changed();
                ctx.facts.push(Fact::ReadOnly(room == Room::ReadOnly));
            }
        }
        None
    }

    /// A new log start offset is durable on a quorum.
    pub(super) fn on_log_start(&mut self, waits: &mut Waits, log: LogId, start: Offset) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        partition.start_synced(start);
        waits.started(log, partition.durable_log_start());
    }

    /// A repair cannot go on before the next checkpoint is durable.
    pub(crate) fn wait_for_checkpoint(&mut self) {
        self.checkpoints.request_if(!self.store.storage.is_checkpointing());
        self.store.storage.hurry_checkpoint(Urgency::Awaited);
        self.health.wait_for_checkpoint();
    }

    /// A checkpoint is durable: deletes the metadata records that it covers. A replica that still
    /// needs them gets a snapshot ([`super::snapshots`]).
    pub(crate) fn on_checkpoint(&mut self) {
        self.health.on_checkpoint();
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there since boot");
        let start = self.metadata.saved_end().min(partition.high_watermark());
        if start > partition.start() && !self.snapshots.holds_metadata(self.health.ticks()) {
            partition.trim(start, &mut self.store.storage);
        }
    }

    /// Whether a shutdown waits only for work under way. New work would keep it from ever ending.
    /// Until then requests are served, so that clients learn the new leaders at once.
    pub(crate) fn is_finishing(&self, local: &Local) -> bool {
        local.stage == Stage::Draining && self.checkpoints.is_saved(&self.store.storage)
    }

    /// Whether the node can stop: it owes no response, all acknowledged records are durable, and
    /// the next start finds a checkpoint.
    pub(crate) fn is_quiet(&self, waits: &Waits) -> bool {
        self.checkpoints.is_saved(&self.store.storage)
            && !waits.owes_responses()
            && self.validation.batches() == 0
            && mutant!(B26, self.store.storage.is_synced(), true)
    }

    /// End of a turn: begins a checkpoint if one is due, and closes the commit batch.
    #[allow(unused_variables)] // only a planted bug reads `waits`
    pub(crate) fn flush_storage(
        &mut self,
        local: &Local,
        waits: &Waits,
        ctx: &mut TurnContext<'_>,
    ) {
        if local.stage == Stage::Draining {
            self.store.storage.stop_recycling(ctx.now, ctx.disk);
        }
        if self.checkpoints.take_due(&mut self.store.storage) {
            let mut chunks = self.metadata.checkpoint(&local.limits);
            self.checkpoints.encode(&mut self.partitions, &mut chunks);
            chunks.push(self.unclaimed.chunk(&self.partitions, &self.store.storage));
            self.store.storage.checkpoint_encoded(ctx.now, chunks, ctx.disk);
        }
        if local.stage == Stage::Draining {
            self.store.storage.hurry_checkpoint(Urgency::Immediate);
        }
        // What no response waits for must also reach the disk soon.
        let awaited = mutant!(B22, true, {
            let is_alone = local.stage == Stage::Serving && !local.is_clustered();
            !is_alone || waits.has_answers()
        });
        if awaited {
            self.store.storage.flush(ctx.now, ctx.disk);
        }
    }

    /// Sends this replica's durable clean point to the others. A lost report only keeps tombstones
    /// for one more cleaning.
    fn report_clean_point(&self, peers: &mut Peers, log: LogId) {
        let life = self.partition(log).replicated.replica.me().life;
        let frame = Frame::Cleaned { log, life, point: self.store.storage.clean_point(log) };
        for id in self.partitions.other_replicas(log) {
            peers.say(id.node, &frame, &[]);
        }
    }
}
