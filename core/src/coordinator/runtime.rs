//! What all coordinators share: loading, timers, the memory cap and appending.
//!
//! The leader of a partition of an internal topic replays its log, and then serves the keys that
//! hash to it. Each change is appended as one batch, and responses that show it wait for its
//! commit. A [`StateMachine`] supplies the rest, and knows neither node nor log.

mod invariants;

use super::barriers::{Barrier, Barriers};
use crate::base::{Need, Record};
use crate::caps::Budget;
use crate::context::{Local, Ticket, TurnContext};
use crate::metadata::Metadata;
use crate::metadata::internal::partition_of;
use crate::replicas::Replicas;
use crate::replicas::reader::{LogReader, Piece};
use crate::seam::{DiskResult, Fact};
use crate::txn::Producer;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono, Now, Offset};
use sordini_mutant::mutant;
use sordini_raft::consensus::FENCED_EPOCHS;
use sordini_wire::batch::Batch;
use std::fmt::Debug;

/// Bytes of batches that one step replays: about a millisecond of work.
const STEP_BYTES: usize = 1 << 20;
/// How many times larger than the state the active segment may grow.
const SEGMENT_LENGTH_MAX: u64 = 4;
/// When a read that failed is tried again, ms.
const RETRY_MS: u64 = 100;

/// The state of a coordinator, replayed from the log of one partition.
pub trait StateMachine: Clone + Debug + Default {
    /// Kafka's name for the topic.
    const TOPIC: &'static str;
    /// What it means if records of the log are lost, for people.
    const LOSS: &'static str;

    /// The ticket for its disk reads.
    fn ticket(index: i32, log: LogId) -> Ticket {
        Ticket::Load { topic: Self::TOPIC, index, log }
    }
    /// Takes a batch of the log; what cannot be read is not ours.
    fn replay(&mut self, batch: &Batch);
    /// Some batches of the log are lost.
    fn lost(&mut self) {}
    /// Whether it can open with these metadata even if they lag.
    fn agrees_with(&self, _metadata: &Metadata) -> bool {
        true
    }
    /// When something is to be done.
    fn deadline(&self) -> Option<Mono>;
    /// About how many bytes the records have that say all of it.
    fn bytes(&self) -> u64;
    /// What it counts towards the node's cap, in bytes. Takes constant time.
    fn memory(&self) -> u64;
}

/// Why this node cannot serve a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absent {
    /// There is no topic to keep it in.
    Topic,
    /// Another node is its coordinator.
    Elsewhere,
    /// The log is being read.
    Loading,
}

/// The coordinators of one kind on this node.
#[derive(Clone, Debug)]
pub struct Runtime<C> {
    /// By the partition that each leads.
    all: BTreeMap<i32, Coordinator<C>>,
    /// When each of them wants to go on.
    due: BTreeSet<(Mono, i32)>,
    /// The sum of their [`StateMachine::memory`].
    memory: u64,
    /// That sum when one of them last finished loading, or less if one has left since.
    loaded: u64,
}

/// The coordinator of one partition.
#[derive(Clone, Debug)]
pub(super) struct Coordinator<C> {
    pub log: LogId,
    /// The epoch in which this node leads the log.
    epoch: Epoch,
    pub state: C,
    /// The load in progress. No request is served before it ends.
    load: Option<Load>,
    /// The active segment is compared with the state once it exceeds this size, bytes.
    look_at: u64,
    /// When it wants to go on, as [`Runtime`] knows.
    due: Option<Mono>,
    /// Its share of [`Runtime::memory`].
    memory: u64,
}

#[derive(Clone, Debug)]
struct Load {
    reader: LogReader,
    /// When it goes on; none while the disk reads.
    due: Option<Mono>,
    /// The unreadable offset whose repair it waited for last.
    damaged: Option<Offset>,
    /// What it waits for if the log refers to topics that the metadata lack.
    barrier: Option<Barrier>,
    /// The leader epoch of the last batch.
    epoch: Option<u32>,
}

impl Load {
    /// Whether the log has skipped to `epoch` by an unclean election, which may have lost records.
    fn skips_to(&mut self, epoch: u32) -> bool {
        let before = self.epoch.replace(epoch);
        before.is_some_and(|before| epoch.saturating_sub(before) >= 2 * FENCED_EPOCHS)
    }
}

impl<C> Default for Runtime<C> {
    fn default() -> Runtime<C> {
        Runtime { all: BTreeMap::new(), due: BTreeSet::new(), memory: 0, loaded: 0 }
    }
}

impl<C: StateMachine> Runtime<C> {
    /// When the first of them wants to go on.
    pub fn deadline(&self) -> Option<Mono> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Those that want to go on by now.
    pub(super) fn due(&self, now: Mono) -> Vec<i32> {
        let due = self.due.iter().take_while(|(at, _)| *at <= now);
        due.map(|(_, index)| *index).collect()
    }

    /// What all of them count towards the node's cap, in bytes.
    pub fn memory(&self) -> u64 {
        self.memory
    }

    /// What is left of the node's cap.
    pub fn budget(&self, cap: u64) -> Budget {
        Budget::new(self.memory, self.loaded, cap)
    }

    /// Updates the deadline and the memory of a coordinator, after any change.
    fn schedule(&mut self, index: i32) {
        let Some(coordinator) = self.all.get_mut(&index) else { return };
        let memory = coordinator.state.memory();
        self.memory = self.memory + memory - std::mem::replace(&mut coordinator.memory, memory);
        let due = match &coordinator.load {
            Some(load) => load.due,
            None => coordinator.state.deadline(),
        };
        let before = std::mem::replace(&mut coordinator.due, due);
        if before != due {
            before.map(|at| self.due.remove(&(at, index)));
            self.due.extend(due.map(|at| (at, index)));
        }
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether all logs were read.
    pub fn is_loaded(&self) -> bool {
        self.all.values().all(|coordinator| coordinator.load.is_none())
    }

    /// The partitions that are led here.
    pub(super) fn indexes(&self) -> Vec<i32> {
        self.all.keys().copied().collect()
    }

    /// The state of each, whether its log was read or not.
    pub fn states(&self) -> impl Iterator<Item = &C> + Clone {
        self.all.values().map(|coordinator| &coordinator.state)
    }

    /// Each whose log was read, with that log.
    pub fn loaded(&self) -> impl Iterator<Item = (LogId, &C)> + Clone {
        let loaded = self.all.values().filter(|coordinator| coordinator.load.is_none());
        loaded.map(|coordinator| (coordinator.log, &coordinator.state))
    }

    /// The first one from this partition on whose log was read.
    pub(super) fn from(&self, index: i32) -> Option<(i32, &C)> {
        let mut all = self.all.range(index..).filter(|(_, coordinator)| coordinator.load.is_none());
        all.next().map(|(index, coordinator)| (*index, &coordinator.state))
    }

    pub(super) fn get_mut(&mut self, index: i32) -> Option<&mut Coordinator<C>> {
        self.all.get_mut(&index)
    }

    /// One whose log was read.
    pub(super) fn open_mut(&mut self, index: i32) -> Option<&mut Coordinator<C>> {
        self.all.get_mut(&index).filter(|coordinator| coordinator.load.is_none())
    }
}

impl<C: StateMachine> Runtime<C> {
    /// The partitions of a topic that this node leads, each with its log and since which epoch.
    fn led_of(&self, replicas: &Replicas) -> BTreeMap<i32, (LogId, Epoch)> {
        let topic = replicas.metadata.topic(C::TOPIC);
        let all = (0..).zip(topic.iter().flat_map(|topic| &topic.partitions).map(|p| p.log));
        let led = |(index, log): (i32, LogId)| {
            Some((index, (log, replicas.partitions.get(&log)?.leads()?)))
        };
        all.filter_map(led).collect()
    }

    /// The coordinators whose leadership has ended.
    pub(super) fn deposed(&self, replicas: &Replicas) -> Vec<i32> {
        let led = self.led_of(replicas);
        let all = self.all.iter();
        let gone = all.filter(|(index, c)| led.get(index) != Some(&(c.log, c.epoch)));
        gone.map(|(index, _)| *index).collect()
    }

    /// Removes a coordinator, and returns its state.
    pub(super) fn remove(&mut self, index: i32) -> Option<C> {
        let coordinator = self.all.remove(&index)?;
        coordinator.due.map(|at| self.due.remove(&(at, index)));
        self.memory -= coordinator.memory;
        self.loaded = self.loaded.min(self.memory);
        Some(coordinator.state)
    }

    fn begin_load(
        &mut self,
        replicas: &Replicas,
        index: i32,
        (log, epoch): (LogId, Epoch),
        at: Mono,
    ) {
        let load = Load {
            reader: LogReader::new(replicas.storage(), log),
            due: Some(at),
            damaged: None,
            barrier: None,
            epoch: None,
        };
        let (state, load) = (C::default(), Some(load));
        let coordinator = Coordinator { log, epoch, state, load, look_at: 0, due: None, memory: 0 };
        self.all.insert(index, coordinator);
        self.schedule(index);
    }

    /// Replays the next part of a coordinator's log.
    pub(super) fn continue_load(
        &mut self,
        barriers: &mut Barriers,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        index: i32,
    ) -> Loading {
        let Some(mut coordinator) = self.all.remove(&index) else { return Loading::Idle };
        let Some(load) = coordinator.load.as_mut() else {
            self.all.insert(index, coordinator);
            return Loading::Idle;
        };
        let ticket = C::ticket(index, load.reader.log);
        let piece = replicas.cold_reads().read_next(ctx, &mut load.reader, ticket);
        self.replay_pieces(barriers, replicas, local, ctx, (index, coordinator), piece)
    }

    /// The disk has read a piece of a coordinator's log.
    pub(super) fn on_read(
        &mut self,
        barriers: &mut Barriers,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        (index, log): (i32, LogId),
        result: DiskResult,
    ) -> Loading {
        let reads = |c: &&Coordinator<C>| c.log == log && c.load.is_some();
        if self.all.get(&index).filter(reads).is_none() {
            return Loading::Idle;
        }
        let mut coordinator = self.all.remove(&index).expect("just seen");
        let load = coordinator.load.as_mut().expect("it is being read");
        let piece =
            replicas.cold_reads().on_read(ctx, &mut load.reader, C::ticket(index, log), result);
        self.replay_pieces(barriers, replicas, local, ctx, (index, coordinator), piece)
    }

    /// Replays until the step's budget is used, the disk must be waited for, or the log ends.
    fn replay_pieces(
        &mut self,
        barriers: &mut Barriers,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        (index, mut coordinator): (i32, Coordinator<C>),
        mut piece: Piece,
    ) -> Loading {
        let mut folded = 0;
        let ticket = C::ticket(index, coordinator.log);
        let load = coordinator.load.as_mut().expect("it is being read");
        let is_clustered = local.is_clustered();
        loop {
            if matches!(piece, Piece::End) && load.skips_to(coordinator.epoch.0) && is_clustered {
                coordinator.state.lost();
            }
            match piece {
                Piece::Asked if mutant!(G01, false, true) => {
                    piece = Piece::End;
                    continue;
                }
                Piece::Asked => load.due = None,
                Piece::Again => load.due = Some(ctx.now.mono.after_ms(RETRY_MS)),
                Piece::Batches(batches) => {
                    for batch in batches {
                        folded += batch.size();
                        // No CRC covers the batch's own epoch.
                        let base = Offset(batch.base_offset() as u64);
                        let epoch = replicas.partition(coordinator.log).epoch_of(base);
                        if epoch.is_some_and(|epoch| load.skips_to(epoch)) && is_clustered {
                            coordinator.state.lost();
                        }
                        coordinator.state.replay(&batch);
                    }
                    if folded < STEP_BYTES {
                        piece = replicas.cold_reads().read_next(ctx, &mut load.reader, ticket);
                        continue;
                    }
                    load.due = Some(ctx.now.mono);
                }
                Piece::Lost { from, to } if can_be_repaired(replicas, coordinator.log) => {
                    if load.damaged.replace(from) != Some(from) {
                        ctx.facts.push(Fact::Warning(format!(
                            "{}-{index}: records {from} to {to} cannot be read: the coordinator \
                             is unavailable until they are repaired from another replica",
                            C::TOPIC
                        )));
                    }
                    load.reader.skip_to(from);
                    load.due = Some(ctx.now.mono.after_ms(RETRY_MS));
                }
                Piece::Lost { from, to } => {
                    coordinator.state.lost();
                    let (topic, loss) = (C::TOPIC, C::LOSS);
                    ctx.facts.push(Fact::Warning(format!(
                        "{topic}-{index}: records {from} to {to} cannot be read: {loss}"
                    )));
                    piece = replicas.cold_reads().read_next(ctx, &mut load.reader, ticket);
                    continue;
                }
                Piece::End
                    if self.waits_for_metadata(
                        barriers,
                        replicas,
                        local,
                        &coordinator.state,
                        &mut load.barrier,
                    ) =>
                {
                    load.due = Some(ctx.now.mono.after_ms(RETRY_MS));
                }
                Piece::End => {
                    coordinator.load = None;
                    self.all.insert(index, coordinator);
                    self.schedule(index);
                    self.loaded = self.memory;
                    return Loading::Finished;
                }
            }
            break;
        }
        self.all.insert(index, coordinator);
        self.schedule(index);
        Loading::Continues
    }

    /// Whether an earlier coordinator may have known topics that this node has yet to learn of.
    fn waits_for_metadata(
        &self,
        barriers: &mut Barriers,
        replicas: &Replicas,
        local: &Local,
        state: &C,
        barrier: &mut Option<Barrier>,
    ) -> bool {
        if !local.is_clustered() || state.agrees_with(&replicas.metadata) {
            return false;
        }
        let barrier = *barrier.get_or_insert_with(|| barriers.create());
        mutant!(R09, !barriers.has_passed(barrier), false)
    }

    /// The partition of the coordinator that serves a key.
    ///
    /// # Errors
    /// If this node cannot serve the key now.
    pub(super) fn coordinator_of(&self, replicas: &Replicas, key: &str) -> Result<i32, Absent> {
        let topic = replicas.metadata.topic(C::TOPIC).ok_or(Absent::Topic)?;
        let index = partition_of(key, topic.partitions.len());
        let is_moving = replicas.transfers.has(topic.partitions[index as usize].log);
        match self.all.get(&index) {
            _ if is_moving => Err(Absent::Elsewhere),
            None => Err(Absent::Elsewhere),
            Some(Coordinator { load: Some(_), .. }) => Err(Absent::Loading),
            Some(_) => Ok(index),
        }
    }

    /// Appends the records of a coordinator. A response that shows them needs the result.
    ///
    /// # Errors
    /// If a record is too long for the log; handlers refuse those that they can foresee. Nothing is
    /// appended then. The state is ahead of its log, so it is returned and loaded anew.
    pub(super) fn append_drafted(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        index: i32,
        records: &[Record],
        producer: Option<Producer>,
    ) -> Result<Need, C> {
        let coordinator = self.get_mut(index).expect("it has drafted");
        let (log, epoch) = (coordinator.log, coordinator.epoch);
        let max = replicas.record_bytes_max();
        if let Some(bytes) = records.iter().map(Record::bytes).find(|bytes| *bytes > max) {
            ctx.facts.push(Fact::Warning(format!(
                "{}-{index}: a record of {bytes} bytes exceeds the limit of {max}, so the change \
                 is undone and the coordinator reloads. Raise journal.file.bytes",
                C::TOPIC
            )));
            let state = self.remove(index).expect("it has drafted");
            self.begin_load(replicas, index, (log, epoch), ctx.now.mono.after_ms(RETRY_MS));
            return Err(state);
        }
        self.schedule(index);
        if !records.is_empty() {
            replicas.append_records(local, ctx.now, log, records, producer);
            self.roll_long_segment(replicas, local, ctx.now, index);
        }
        let end = replicas.partitions.get(&log).map_or(Offset(0), |partition| partition.end());
        Ok(Need::Committed { log, epoch, end })
    }

    /// Compaction never shortens the active segment. Rolling it once it is much larger than the
    /// state keeps the next load short.
    fn roll_long_segment(&mut self, replicas: &mut Replicas, local: &Local, now: Now, index: i32) {
        let bytes_min = local.limits.group_log_bytes_min;
        let coordinator = self.get_mut(index).expect("it has drafted");
        let (log, look_at) = (coordinator.log, coordinator.look_at.max(bytes_min));
        if !replicas.partitions.contains_key(&log) {
            return;
        }
        let bytes = replicas.storage().segments(log).last().map_or(0, |segment| segment.bytes);
        if bytes > look_at {
            let coordinator = self.get_mut(index).expect("just seen");
            let bytes_max = SEGMENT_LENGTH_MAX.saturating_mul(coordinator.state.bytes());
            // Adding up the state takes its time.
            coordinator.look_at = bytes_max.max(bytes + bytes / 4);
            if bytes > bytes_max {
                coordinator.look_at = bytes_max;
                replicas.store.roll_for_compaction(log, now.mono);
            }
        }
    }

    /// The partitions that this node leads and that have no coordinator yet.
    pub(super) fn unclaimed(&self, replicas: &Replicas) -> Vec<(i32, (LogId, Epoch))> {
        let led = self.led_of(replicas).into_iter();
        led.filter(|(index, _)| !self.all.contains_key(index)).collect()
    }

    /// Creates the coordinator of a partition, and begins to load it.
    pub(super) fn start(
        &mut self,
        barriers: &mut Barriers,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        index: i32,
        led: (LogId, Epoch),
    ) -> Loading {
        self.begin_load(replicas, index, led, ctx.now.mono);
        self.continue_load(barriers, replicas, local, ctx, index)
    }
}

/// Whether other replicas have the committed records of a log that this node leads.
fn can_be_repaired(replicas: &Replicas, log: LogId) -> bool {
    mutant!(R08, !replicas.partition(log).is_sole_voter(), false)
}

/// What a step of loading came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(super) enum Loading {
    /// The coordinator was not loading.
    Idle,
    /// It goes on in a later step.
    Continues,
    /// The log is replayed to its end, and the coordinator is to be opened.
    Finished,
}
