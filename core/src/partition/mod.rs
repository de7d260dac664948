//! One partition on a node: the only place where its log is appended to.
//!
//! A partition judges batches (producer windows, topic rules), gives them their offsets, and knows
//! what is committed. It holds no record bytes but those that wait for a worker ([`queue`]): all
//! others go to the storage, which keeps what is recent in memory. Who leads and what a majority
//! holds is decided by its replica ([`replica`]).

pub mod aborted;

pub mod compaction;
pub mod eras;
pub mod hard_state;
pub mod isr;
pub mod joined;
pub mod leadership;
pub mod produce;
pub mod producers;
pub mod queue;
mod remote;
pub mod replica;
pub mod retention;
pub mod saved;
pub mod transactions;

use crate::base::Need;
use crate::config::topic::TopicConfig;
use crate::counts::Traffic;
use crate::metadata::TopicId;
pub use crate::validation as check;
use leadership::Leadership;
use producers::{Producers, Sequenced};
use queue::Queue;
use replica::{Replicated, first_shown};
use sordini_log::segment::LogConfig;
use sordini_log::{Epoch, LogId, Offset, Storage, Wall};
use sordini_mutant::mutant;
use sordini_raft::consensus::Cause;
use sordini_wire::batch::{Batch, Marker};
use std::sync::Arc;
use transactions::Transactions;

pub use saved::Saved;

/// A partition's state.
#[derive(Clone, Debug)]
pub struct Partition {
    /// Its log.
    pub log: LogId,
    /// Its topic.
    pub topic: TopicId,
    /// The topic's name.
    pub name: Arc<str>,
    /// Index within the topic.
    pub index: i32,
    /// The topic's settings, as they are now.
    pub config: TopicConfig,
    /// Epoch, end and high watermark.
    pub replicated: Replicated,
    /// Idempotent producers.
    pub producers: Producers,
    /// Batches that are to be appended once a worker is done with the first.
    pub queue: Queue,
    /// Transactions that write here.
    pub transactions: Transactions,
    /// What it has only while it leads.
    leadership: Option<Box<Leadership>>,
    /// What it has taken and given since this process began.
    pub traffic: Traffic,
    /// The batches and the fetches that those came and went in.
    pub(crate) requests: u64,
    /// Records below are committed, and were in the snapshot or checkpoint that the state is from.
    inherited: Offset,
    /// What a sole replica has appended below this offset cannot be taken out of the derived state.
    undoable_from: Offset,
    /// Some records below this offset could not be read when this process began, so what is derived
    /// from them may lack something that other replicas know.
    lacks: Option<Offset>,
    /// When it was last appended to.
    last_append: Wall,
    /// Where the log starts, as appended (it may not be durable yet).
    start: Offset,
    /// Where it would start after any crash; never above `start`.
    start_durable: Offset,
    /// What is in the object store, if it is or was tiered.
    remote: Option<Box<remote::RemoteRange>>,
    /// With tiered storage: the contact in which it last heard its leader or a follower; 0 if none.
    pub(crate) followed_in: u32,
}

/// Which partition it is.
#[derive(Clone, Debug)]
pub struct About {
    /// Its log.
    pub log: LogId,
    /// Its topic.
    pub topic: TopicId,
    /// The topic's name.
    pub name: Arc<str>,
    /// Index within the topic.
    pub index: i32,
    /// The topic's settings.
    pub config: TopicConfig,
}

impl Partition {
    /// A partition whose log the storage has just created.
    pub fn create(about: About, replicated: Replicated) -> Partition {
        let start = first_shown(&replicated.replica);
        let mut partition = Partition::with(about, replicated, start, Wall(0));
        partition.update_leadership();
        partition
    }

    /// A partition whose log was recovered; see [`Replicated::recover`]. Where nobody knows when it
    /// was last appended to, that is `now`.
    pub fn recover(about: About, replicated: Replicated, saved: Saved, now: Wall) -> Partition {
        let start = first_shown(&replicated.replica);
        let last_append = saved.last_append.unwrap_or(now);
        let mut partition = Partition::with(about, replicated, start, last_append);
        partition.producers = mutant!(K01, saved.producers, Producers::default());
        partition.transactions = mutant!(T01, saved.transactions, Transactions::default());
        if partition.gives_up() {
            partition.start_durable = Offset(0); // the others have not said so yet
        }
        partition.inherited = saved.inherited;
        saved.lacks.into_iter().for_each(|to| partition.doubt(to));
        partition.transactions.trimmed(start);
        partition.committed();
        partition
    }

    fn with(about: About, replicated: Replicated, start: Offset, last_append: Wall) -> Partition {
        let About { log, topic, name, index, config } = about;
        Partition {
            log,
            topic,
            name,
            index,
            config,
            replicated,
            producers: Producers::default(),
            queue: Queue::default(),
            transactions: Transactions::default(),
            leadership: None,
            traffic: Traffic::default(),
            requests: 0,
            followed_in: 0,
            inherited: Offset(0),
            undoable_from: Offset(0),
            lacks: None,
            last_append,
            start,
            start_durable: start,
            remote: None,
        }
    }

    /// The topic has got other settings.
    pub fn configure(&mut self, config: TopicConfig) {
        self.config = config;
        self.queue.outdate();
    }

    /// The leader epoch.
    pub fn epoch(&self) -> Epoch {
        Epoch(self.replicated.replica.epoch())
    }

    /// Offset of the next record.
    pub fn end(&self) -> Offset {
        Offset(self.replicated.replica.log().end())
    }

    /// Everything below is committed.
    pub fn high_watermark(&self) -> Offset {
        Offset(self.replicated.replica.high_watermark())
    }

    /// Everything below belongs to no open transaction.
    pub fn last_stable_offset(&self) -> Offset {
        let end = self.high_watermark();
        mutant!(T03, self.transactions.stable(self.start, end), end)
    }

    /// Offset of the first local record; see also [`Partition::log_start`].
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Where clients are told that it starts. Only the leader learns of what a majority has given up
    /// that it is for good.
    pub fn start_shown(&self) -> Offset {
        if self.leads().is_some() { self.log_start() } else { self.durable_log_start() }
    }

    /// When it was last appended to.
    pub fn last_append(&self) -> Wall {
        self.last_append
    }

    /// What an answer needs that tells of all that was appended so far.
    pub fn all_committed(&self) -> Need {
        self.committed_to(self.end())
    }

    /// What a response needs that depends on the records below `end`.
    pub fn committed_to(&self, end: Offset) -> Need {
        Need::Committed { log: self.log, epoch: self.epoch(), end }
    }

    /// What an answer needs that shows where the log starts, or that something lies below.
    pub fn started(&self) -> Need {
        Need::Started { log: self.log, epoch: self.epoch(), start: self.log_start() }
    }

    /// Whether a need of this log is true.
    pub fn holds(&self, need: Need) -> bool {
        match need {
            Need::Committed { end, .. } => {
                let known = self.high_watermark();
                end <= mutant!(B05, known, Offset(known.0 + 1))
            }
            Need::Copied { end, .. } => end <= self.copied(),
            Need::Started { start, .. } => start <= self.durable_log_start(),
            Need::Received { end, min_isr, .. } => end <= self.received(min_isr),
            Need::Led { round, .. } => {
                self.leadership().is_some_and(|led| round <= led.rounds.done)
            }
            Need::Nothing => true,
            Need::Told { .. } | Need::Spread { .. } => false,
        }
    }

    /// The log starts at `start` from now on, durably once the storage says so.
    pub fn trim(&mut self, start: Offset, storage: &mut Storage) {
        assert!(self.start <= start && start <= self.high_watermark());
        let cause = match self.gives_up() {
            true => Cause::GiveUp { floor: start.0 },
            false => Cause::Trim { start: start.0 },
        };
        self.step(cause, storage);
    }

    /// The high watermark may have moved, or the leader changed.
    fn committed(&mut self) {
        self.update_leadership();
        let high_watermark = self.high_watermark();
        self.transactions.committed(high_watermark);
        self.producers.committed(high_watermark);
    }

    /// The last epoch that is not above `epoch`, and where it ended, if the log ends at `end`. Of an
    /// epoch whose records are all gone it is said that it ended where the log starts now: without
    /// an answer, a client would take the log for cut.
    pub fn end_of(&self, epoch: u32, end: Offset) -> Option<(u32, Offset)> {
        let (found, start) = (self.epochs().end_for_client(epoch, end.0), self.log_start());
        found.map(|(found, at)| match at <= start.0 && start.0 > 0 {
            true => (epoch, start),
            false => (found, Offset(at)),
        })
    }

    /// The epoch that wrote `offset`.
    pub fn epoch_of(&self, offset: Offset) -> Option<u32> {
        self.epochs().epoch_of(offset.0)
    }

    /// The start that was said last, or one before it, is durable wherever it must be.
    pub fn start_synced(&mut self, start: Offset) {
        self.start_durable = self.start_durable.max(start);
    }

    /// What must hold between any two events.
    pub fn invariants(&self) {
        assert!(self.start <= self.high_watermark() && self.high_watermark() <= self.end());
        assert!(self.start_durable <= self.start);
    }
}

/// What the log crate needs to know of a topic's settings.
pub fn log_config(config: &TopicConfig) -> LogConfig {
    // What is being written is not compacted: it ends before its records have waited too long.
    let lag_ms = if config.cleanup_compact { config.compaction_lag_ms_max } else { u64::MAX };
    LogConfig {
        segment_bytes: config.local_segment_bytes(),
        segment_ms: config.segment_ms.min(lag_ms),
        index_bytes_max: config.segment_index_bytes,
        index_interval_bytes: config.index_interval_bytes,
    }
}

/// Takes what a batch says of its producer, whether it was appended just now or is replayed.
/// `may_go`: it may be cut off again.
fn remember(
    producers: &mut Producers,
    transactions: &mut Transactions,
    batch: &Batch,
    base: Offset,
    at: Wall,
    (producers_max, may_go): (usize, bool),
) {
    let header = batch.header();
    let producer_id = header.producer_id();
    if may_go && producer_id >= 0 {
        producers.keep(producer_id, base);
    }
    if let Some((marker, coordinator_epoch)) = marker_of(batch) {
        if producers.seen(producer_id).is_none() {
            // In a compacted log, its last marker may be all that is left of a producer.
            producers.uncounted(producer_id, header.producer_epoch(), at, producers_max);
        }
        transactions.ended(producer_id, base, marker == Marker::Commit);
        producers.ended(producer_id, header.producer_epoch(), coordinator_epoch);
        return;
    }
    let is_transactional = batch.attributes().transactional();
    match sequenced(batch) {
        Some(sequenced) => {
            let timestamp = header.max_timestamp();
            producers.appended(sequenced, base, timestamp, at, producers_max);
        }
        None if is_transactional => {
            producers.uncounted(producer_id, header.producer_epoch(), at, producers_max);
        }
        None => {}
    }
    if is_transactional {
        transactions.wrote(producer_id, base);
        producers.begun(producer_id);
    }
}

/// How a transaction ended, if the batch is a marker, and the epoch of its coordinator.
pub fn marker_of(batch: &Batch) -> Option<(Marker, i32)> {
    let records = batch.attributes().control().then(|| batch.records(MARKER_BYTES_MAX).ok())??;
    let record = records.views().next()?.ok()?;
    let epoch = record.value.and_then(|value| value.get(2..)?.first_chunk().copied());
    Some((Marker::of(&record)?, epoch.map_or(-1, i32::from_be_bytes)))
}

/// Most bytes that the record of a marker takes: Kafka's have less than a hundred.
const MARKER_BYTES_MAX: usize = 1000;

/// Producer fields of a batch; `None` if its producer counts nothing.
pub fn sequenced(batch: &Batch) -> Option<Sequenced> {
    let header = batch.header();
    (header.producer_id() >= 0 && header.base_sequence() >= 0).then(|| Sequenced {
        producer_id: header.producer_id(),
        epoch: header.producer_epoch(),
        first: header.base_sequence(),
        last: header.last_sequence(),
    })
}
