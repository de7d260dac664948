//! State that is folded from the logs of one of the broker's own topics.
//!
//! Whoever leads a partition of such a topic reads its log from the start, and answers for what
//! lives there from then on. What is changed goes to the log as one batch, and answers that show it
//! leave when it is committed.

use super::groups::OFFSETS_TOPIC;
use super::log_reader::{LogReader, Piece};
use super::queries::Barrier;
use super::{Node, Ticket, TurnContext};
use crate::base::{Need, Record};
use crate::caps::Budget;
use crate::metadata::Metadata;
use crate::metadata::draft::Admin;
use crate::metadata::topics::{Size, TopicError};
use crate::seam::{DiskResult, Fact};
use crate::txn::Producer;
use sordini_log::{Epoch, LogId, Mono, Now, Offset};
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, BatchBuilder, HEADER_SIZE, NO_SEQUENCE};
use sordini_wire::codec::Codec;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// Bytes of batches that one step folds: about a millisecond of work.
const STEP_BYTES: usize = 1 << 20;
/// Replicas of the broker's own topics, if there are so many nodes.
pub(super) const OWN_REPLICAS: usize = 3;
/// So many times as long as all that its log amounts to a segment may be.
const SEGMENT_LENGTH_MAX: u64 = 4;
/// When a read that failed is tried again, ms.
const RETRY_MS: u64 = 100;

/// State that is folded from the log of one partition.
pub trait Fold: Clone + Debug + Default {
    /// Kafka's name for the topic.
    const TOPIC: &'static str;
    /// What it means if records of the log are lost, for people.
    const LOSS: &'static str;

    /// Where the node keeps those of this kind.
    fn all(node: &mut Node) -> &mut Coordinators<Self>;
    /// The name under which the disk answers for one of them.
    fn ticket(index: i32, log: LogId) -> Ticket;
    /// Takes a batch of the log; what cannot be read is not ours.
    fn replay(&mut self, batch: &Batch);
    /// Batches of the log cannot be read: whatever they said is unknown.
    fn lost(&mut self) {}
    /// Whether it can open with these metadata even if they lag.
    fn agrees_with(&self, _metadata: &Metadata) -> bool {
        true
    }
    /// The log was read to its end.
    fn opened(node: &mut Node, ctx: &mut TurnContext<'_>, index: i32);
    /// When something is to be done.
    fn deadline(&self) -> Option<Mono>;
    /// About how many bytes the records have that say all of it.
    fn bytes(&self) -> u64;
    /// What it counts towards the node's cap, in bytes. Takes constant time.
    fn memory(&self) -> u64;
}

/// Why nobody answers for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absent {
    /// There is no topic to keep it in.
    Topic,
    /// Another node answers for it.
    Elsewhere,
    /// The log is being read.
    Loading,
}

/// The coordinators of one kind on this node.
#[derive(Clone, Debug)]
pub struct Coordinators<F> {
    /// By the partition that each leads.
    all: BTreeMap<i32, Coordinator<F>>,
    /// When each of them wants to go on.
    due: BTreeSet<(Mono, i32)>,
    /// The sum of their [`Fold::memory`].
    memory: u64,
    /// That sum when one of them last finished loading, or less if one has left since.
    loaded: u64,
}

/// The coordinator of one partition.
#[derive(Clone, Debug)]
pub(super) struct Coordinator<F> {
    pub log: LogId,
    /// The epoch in which this node leads the log.
    epoch: Epoch,
    pub state: F,
    /// How far the log was read; nobody is answered before it is over.
    load: Option<Load>,
    /// The log's last segment is looked at when it is longer than this, bytes.
    look_at: u64,
    /// When it wants to go on, as [`Coordinators`] knows.
    due: Option<Mono>,
    /// Its share of [`Coordinators::memory`].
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
}

impl<F> Default for Coordinators<F> {
    fn default() -> Coordinators<F> {
        Coordinators { all: BTreeMap::new(), due: BTreeSet::new(), memory: 0, loaded: 0 }
    }
}

impl<F: Fold> Coordinators<F> {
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

    /// Notes a coordinator's deadline and memory: whoever has changed it says so.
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
    pub fn states(&self) -> impl Iterator<Item = &F> + Clone {
        self.all.values().map(|coordinator| &coordinator.state)
    }

    /// Each whose log was read, with that log.
    pub fn loaded(&self) -> impl Iterator<Item = (LogId, &F)> + Clone {
        let loaded = self.all.values().filter(|coordinator| coordinator.load.is_none());
        loaded.map(|coordinator| (coordinator.log, &coordinator.state))
    }

    /// The first one from this partition on whose log was read.
    pub(super) fn from(&self, index: i32) -> Option<(i32, &F)> {
        let mut all = self.all.range(index..).filter(|(_, coordinator)| coordinator.load.is_none());
        all.next().map(|(index, coordinator)| (*index, &coordinator.state))
    }

    pub(super) fn get_mut(&mut self, index: i32) -> Option<&mut Coordinator<F>> {
        self.all.get_mut(&index)
    }

    /// One whose log was read.
    pub(super) fn open_mut(&mut self, index: i32) -> Option<&mut Coordinator<F>> {
        self.all.get_mut(&index).filter(|coordinator| coordinator.load.is_none())
    }
}

impl Node {
    /// The partitions of a topic that this node leads, each with its log and since which epoch.
    fn led_of<F: Fold>(&self) -> BTreeMap<i32, (LogId, Epoch)> {
        let topic = self.metadata.topic(F::TOPIC);
        let all = (0..).zip(topic.iter().flat_map(|topic| &topic.partitions).map(|p| p.log));
        let led =
            |(index, log): (i32, LogId)| Some((index, (log, self.partitions.get(&log)?.leads()?)));
        all.filter_map(led).collect()
    }

    /// The partitions that are led here no more, to be closed and forgotten.
    pub(super) fn gone<F: Fold>(&mut self) -> Vec<i32> {
        let led = self.led_of::<F>();
        let all = F::all(self).all.iter();
        let gone = all.filter(|(index, c)| led.get(index) != Some(&(c.log, c.epoch)));
        gone.map(|(index, _)| *index).collect()
    }

    /// Returns its state.
    pub(super) fn forget_coordinator<F: Fold>(&mut self, index: i32) -> Option<F> {
        let all = F::all(self);
        let coordinator = all.all.remove(&index)?;
        coordinator.due.map(|at| all.due.remove(&(at, index)));
        all.memory -= coordinator.memory;
        all.loaded = all.loaded.min(all.memory);
        Some(coordinator.state)
    }

    /// Begins to read the logs of partitions that are led here from now on.
    pub(super) fn lead_own<F: Fold>(&mut self, ctx: &mut TurnContext<'_>) {
        for (index, (log, epoch)) in self.led_of::<F>() {
            if !F::all(self).all.contains_key(&index) {
                self.begin_load::<F>(index, (log, epoch), ctx.now.mono);
                self.load_on::<F>(ctx, index);
            }
        }
    }

    fn begin_load<F: Fold>(&mut self, index: i32, (log, epoch): (LogId, Epoch), at: Mono) {
        let load =
            Load { reader: self.log_reader(log), due: Some(at), damaged: None, barrier: None };
        let (state, load) = (F::default(), Some(load));
        let coordinator = Coordinator { log, epoch, state, load, look_at: 0, due: None, memory: 0 };
        F::all(self).all.insert(index, coordinator);
        F::all(self).schedule(index);
    }

    /// Reads the log of a coordinator for a while; false if it was read to its end before.
    pub(super) fn load_on<F: Fold>(&mut self, ctx: &mut TurnContext<'_>, index: i32) -> bool {
        let Some(mut coordinator) = F::all(self).all.remove(&index) else { return false };
        let Some(load) = coordinator.load.as_mut() else {
            F::all(self).all.insert(index, coordinator);
            return false;
        };
        let ticket = F::ticket(index, load.reader.log);
        let piece = self.read_on(ctx, &mut load.reader, ticket);
        self.fold_piece(ctx, index, coordinator, piece);
        true
    }

    /// The disk has answered for a coordinator.
    pub(super) fn own_log_read<F: Fold>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        (index, log): (i32, LogId),
        result: DiskResult,
    ) {
        let reads = |c: &&Coordinator<F>| c.log == log && c.load.is_some();
        if F::all(self).all.get(&index).filter(reads).is_none() {
            return;
        }
        let mut coordinator = F::all(self).all.remove(&index).expect("just seen");
        let load = coordinator.load.as_mut().expect("it is being read");
        let piece = self.read_came(ctx, &mut load.reader, F::ticket(index, log), result);
        self.fold_piece(ctx, index, coordinator, piece);
    }

    /// Folds pieces of a log until the step has done enough, the disk is asked, or all is read.
    fn fold_piece<F: Fold>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        index: i32,
        mut coordinator: Coordinator<F>,
        mut piece: Piece,
    ) {
        let mut folded = 0;
        let ticket = F::ticket(index, coordinator.log);
        let load = coordinator.load.as_mut().expect("it is being read");
        loop {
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
                        coordinator.state.replay(&batch);
                    }
                    if folded < STEP_BYTES {
                        piece = self.read_on(ctx, &mut load.reader, ticket);
                        continue;
                    }
                    load.due = Some(ctx.now.mono);
                }
                Piece::Lost { from, to } if self.can_be_repaired(coordinator.log) => {
                    if load.damaged.replace(from) != Some(from) {
                        ctx.facts.push(Fact::Warning(format!(
                            "{}-{index}: records {from} to {to} cannot be read: the coordinator \
                             is unavailable until they are repaired from another replica",
                            F::TOPIC
                        )));
                    }
                    load.reader.skip_to(from);
                    load.due = Some(ctx.now.mono.after_ms(RETRY_MS));
                }
                Piece::Lost { from, to } => {
                    coordinator.state.lost();
                    let (topic, loss) = (F::TOPIC, F::LOSS);
                    ctx.facts.push(Fact::Warning(format!(
                        "{topic}-{index}: records {from} to {to} cannot be read: {loss}"
                    )));
                    piece = self.read_on(ctx, &mut load.reader, ticket);
                    continue;
                }
                Piece::End if self.waits_for_metadata(&coordinator.state, &mut load.barrier) => {
                    load.due = Some(ctx.now.mono.after_ms(RETRY_MS));
                }
                Piece::End => {
                    coordinator.load = None;
                    F::all(self).all.insert(index, coordinator);
                    F::all(self).schedule(index);
                    F::all(self).loaded = F::all(self).memory;
                    F::opened(self, ctx, index);
                    return;
                }
            }
            break;
        }
        F::all(self).all.insert(index, coordinator);
        F::all(self).schedule(index);
    }

    /// Whether other replicas have the committed records of a log that this node leads.
    fn can_be_repaired(&self, log: LogId) -> bool {
        mutant!(R08, !self.partition(log).is_sole_voter(), false)
    }

    /// Whether an earlier coordinator may have known topics that this node has yet to learn of.
    fn waits_for_metadata<F: Fold>(&mut self, state: &F, barrier: &mut Option<Barrier>) -> bool {
        if !self.is_clustered() || state.agrees_with(&self.metadata) {
            return false;
        }
        let barrier = *barrier.get_or_insert_with(|| self.metadata_barrier());
        mutant!(R09, !self.has_passed(barrier), false)
    }

    /// The partition whose coordinator answers for a key.
    pub(super) fn coordinator_of<F: Fold>(&mut self, key: &str) -> Result<i32, Absent> {
        let topic = self.metadata.topic(F::TOPIC).ok_or(Absent::Topic)?;
        let index = partition_of(key, topic.partitions.len());
        let is_moving = self.cluster.transfers.has(topic.partitions[index as usize].log);
        match F::all(self).all.get(&index) {
            _ if is_moving => Err(Absent::Elsewhere),
            None => Err(Absent::Elsewhere),
            Some(Coordinator { load: Some(_), .. }) => Err(Absent::Loading),
            Some(_) => Ok(index),
        }
    }

    /// The longest record that a coordinator can append, in bytes.
    pub(super) fn record_bytes_max(&self) -> usize {
        self.storage.batch_bytes_max().saturating_sub(2 * HEADER_SIZE)
    }

    /// Appends what a coordinator has drafted. An answer that shows it needs what comes back.
    ///
    /// # Errors
    /// If a record is too long for the log; handlers refuse those that they can foresee. Nothing
    /// is appended then. The state is ahead of its log, so it is returned and loaded anew.
    pub(super) fn append_drafted<F: Fold>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        index: i32,
        records: &[Record],
        producer: Option<Producer>,
    ) -> Result<Need, F> {
        let coordinator = F::all(self).get_mut(index).expect("it has drafted");
        let (log, epoch) = (coordinator.log, coordinator.epoch);
        let max = self.record_bytes_max();
        if let Some(bytes) = records.iter().map(Record::bytes).find(|bytes| *bytes > max) {
            ctx.facts.push(Fact::Warning(format!(
                "{}-{index}: a record of {bytes} bytes exceeds the limit of {max}, so the change \
                 is undone and the coordinator reloads. Raise journal.file.bytes",
                F::TOPIC
            )));
            let state = self.forget_coordinator::<F>(index).expect("it has drafted");
            self.begin_load::<F>(index, (log, epoch), ctx.now.mono.after_ms(RETRY_MS));
            return Err(state);
        }
        F::all(self).schedule(index);
        if !records.is_empty() {
            self.append_records(ctx.now, log, records, producer);
            self.end_long_segment::<F>(ctx.now, index);
        }
        let end = self.partitions.get(&log).map_or(Offset(0), |partition| partition.end());
        Ok(Need::Committed { log, epoch, end })
    }

    /// Compaction keeps such a log short, but for its last segment. So one ends as soon as it is much
    /// longer than all that the log amounts to, and a start has little to read.
    fn end_long_segment<F: Fold>(&mut self, now: Now, index: i32) {
        let bytes_min = self.limits.group_log_bytes_min;
        let coordinator = F::all(self).get_mut(index).expect("it has drafted");
        let (log, look_at) = (coordinator.log, coordinator.look_at.max(bytes_min));
        if !self.partitions.contains_key(&log) {
            return;
        }
        let bytes = self.storage.segments(log).last().map_or(0, |segment| segment.bytes);
        if bytes > look_at {
            let coordinator = F::all(self).get_mut(index).expect("just seen");
            let bytes_max = SEGMENT_LENGTH_MAX.saturating_mul(coordinator.state.bytes());
            // Adding up the state takes its time.
            coordinator.look_at = bytes_max.max(bytes + bytes / 4);
            if bytes > bytes_max {
                coordinator.look_at = bytes_max;
                self.storage.end_segment(log);
                self.compactor.hurry(now.mono);
            }
        }
    }

    /// Appends records as one batch, or as few as they fit into. They may belong to the transaction
    /// of a producer.
    fn append_records(
        &mut self,
        now: Now,
        log: LogId,
        records: &[Record],
        producer: Option<Producer>,
    ) {
        self.note_append(log);
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        if partition.leads().is_none() {
            return; // nobody will hear of it
        }
        let bytes_max = self.storage.batch_bytes_max();
        let producers_max = self.limits.producers_per_partition_max;
        let storage = &mut self.storage;
        let new = || match producer {
            None => BatchBuilder::new(Codec::None),
            Some(Producer { id, epoch }) => {
                BatchBuilder::new(Codec::None).producer(id, epoch, NO_SEQUENCE).transactional()
            }
        };
        let mut builder = new();
        for record in records {
            if builder.records_count() > 0 && builder.size() + record.bytes() > bytes_max {
                let full = std::mem::replace(&mut builder, new());
                partition.append_trusted(now, full.build_batch(), None, producers_max, storage);
            }
            builder.push(now.wall.0, Some(&record.key), record.value.as_deref(), &[]);
        }
        if builder.records_count() > 0 {
            partition.append_trusted(now, builder.build_batch(), None, producers_max, storage);
        }
    }

    /// Makes one of the broker's own topics if it is missing. An answer that speaks of it needs
    /// what comes back.
    ///
    /// # Errors
    /// If it cannot be made now.
    pub(super) fn own_topic(
        &mut self,
        ctx: &mut TurnContext<'_>,
        name: &str,
    ) -> Result<Need, TopicError> {
        if self.metadata.topic(name).is_some() {
            return Ok(Need::Nothing);
        }
        let (made, need) = self.admin(ctx, |admin| match admin.metadata().topic(name) {
            Some(_) => Ok(()),
            None => admin.create_internal_topic(name),
        });
        made.map(|()| need)
    }
}

impl Admin<'_> {
    /// Creates `__consumer_offsets` or `__transaction_state` as the configuration says.
    ///
    /// # Errors
    /// If it cannot be created now.
    pub fn create_internal_topic(&mut self, name: &str) -> Result<(), TopicError> {
        let (groups, transactions) = (&self.config.groups, &self.config.transactions);
        let (partitions, segment_bytes) = match name == OFFSETS_TOPIC {
            true => (groups.partitions, groups.segment_bytes),
            false => (transactions.partitions, transactions.segment_bytes),
        };
        let set = [
            ("cleanup.policy", "compact".to_owned()),
            ("compression.type", "producer".to_owned()),
            ("segment.bytes", segment_bytes.to_string()),
        ];
        let replicas = Some(self.nodes.len().min(OWN_REPLICAS) as i16);
        self.create_default_topic(name, Size { partitions: Some(partitions), replicas }, set)
    }

    /// Creates a topic on the nodes that the broker chooses.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create_default_topic(
        &mut self,
        name: &str,
        size: Size,
        set: impl IntoIterator<Item = (&'static str, String)>,
    ) -> Result<(), TopicError> {
        let set = set.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        self.check_new_name(name)?;
        let placement = self.place(size)?;
        self.check_new_topic(name, &set, &placement)?;
        self.create_topic(name, set, placement);
        Ok(())
    }
}

/// The partition of a key, as every Kafka client and tool computes it: Java's hash.
pub fn partition_of(key: &str, partitions: usize) -> i32 {
    let hash = key
        .encode_utf16()
        .fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    // The smallest number has no positive counterpart; Kafka takes 0 for it.
    hash.checked_abs().unwrap_or(0) % i32::try_from(partitions).expect("few enough for Kafka")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_lives_where_kafka_looks_for_it() {
        assert_eq!(partition_of("", 50), 0);
        assert_eq!(partition_of("billing", 50), 9);
        assert_eq!(partition_of("polygenelubricants", 50), 0, "its hash is the smallest number");
    }
}
