//! How the node's metadata is changed: a [`Draft`] collects, the node makes durable and carries out.
//!
//! The node lends the state to a draft for one request. A handler puts records, each of which is applied
//! at once, so that the next line of the handler sees its effect; what it put comes out of
//! [`Draft::finish`]. The node appends all of it as *one* batch to the metadata log, and parks the
//! reply until that batch is committed. Only then every node does what it says
//! ([`super::effects`]). A handler decides first and puts then: a draft cannot be taken back. To decide is also to ask whether
//! there is room ([`Draft::has_room`]), since the batch has to lie in one file of the journal.

use super::{Fold, Metadata, MetadataRecord, NodeId, TopicId};
use crate::acl::{Asker, Rights};
use crate::auth::confidence::Confidence;
use crate::base::{Condition, ListenerId};
use crate::config::broker::{BrokerConfig, Endpoint};
use crate::counts::Traffic;
use crate::quota::Purse;
use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use sordini_log::{Epoch, LogId, Now, Offset};
use sordini_wire::batch::HEADER_SIZE;

/// What a request changed, in the order in which it was put.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Drafted {
    /// Offset of the first record in the metadata log.
    pub base: Offset,
    /// Records, already applied.
    pub records: Vec<MetadataRecord>,
}

impl Drafted {
    /// Whether nothing was changed, so that nothing is appended.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The values of the batch to append: record `i` has offset `base + i` and no key.
    pub fn values(&self) -> impl Iterator<Item = Bytes> {
        self.records.iter().map(MetadataRecord::encode)
    }
}

/// The node's metadata, lent for one change. One that is dropped with records in it leaves the state ahead
/// of its log; the node compares the two ends.
#[derive(Debug)]
#[must_use = "what was put must reach the metadata log"]
pub struct Draft<'a> {
    state: State<'a>,
    chance: &'a mut ChaCha8Rng,
    drafted: Drafted,
    /// How many partitions were created.
    logs_created: usize,
    /// How many bytes of records the batch can take yet.
    bytes_left: usize,
}

/// The metadata of a draft.
#[derive(Debug)]
enum State<'a> {
    Proposed(&'a mut Metadata),
    Committed(&'a Metadata),
}

/// What a record is counted for beyond its strings: ids, lengths, and the frame that a batch puts around it.
pub const RECORD_BYTES: usize = 96;

/// The most that a batch puts around a record without a key and headers.
const BATCHED_BYTES: usize = 32;

impl<'a> Draft<'a> {
    /// Borrows the state; `chance` gives topic ids and nothing else. The batch has `batch_bytes_max` bytes at most.
    pub fn new(
        metadata: &'a mut Metadata,
        chance: &'a mut ChaCha8Rng,
        batch_bytes_max: usize,
    ) -> Draft<'a> {
        Draft::of(metadata.end(), State::Proposed(metadata), chance, batch_bytes_max)
    }

    /// Borrows committed metadata for a handler that may only read.
    pub(crate) fn read_only(
        metadata: &'a Metadata,
        rng: &'a mut ChaCha8Rng,
        batch_bytes_max: usize,
    ) -> Draft<'a> {
        Draft::of(metadata.end(), State::Committed(metadata), rng, batch_bytes_max)
    }

    fn of(
        base: Offset,
        state: State<'a>,
        chance: &'a mut ChaCha8Rng,
        batch_bytes_max: usize,
    ) -> Draft<'a> {
        let drafted = Drafted { base, ..Drafted::default() };
        let bytes_left = batch_bytes_max.saturating_sub(HEADER_SIZE);
        Draft { state, chance, drafted, logs_created: 0, bytes_left }
    }

    /// Whether so many records with strings of so many bytes fit the batch beside what was put.
    pub fn has_room(&self, records: usize, strings: usize) -> bool {
        records.saturating_mul(RECORD_BYTES).saturating_add(strings) <= self.bytes_left
    }

    /// The state with everything put so far.
    pub fn metadata(&self) -> &Metadata {
        match &self.state {
            State::Proposed(metadata) => metadata,
            State::Committed(metadata) => metadata,
        }
    }

    /// Applies a record and remembers it for the log. It must fit the state: that is the caller's check.
    pub fn put(&mut self, record: MetadataRecord) {
        let State::Proposed(metadata) = &mut self.state else {
            panic!("a handler that may only read has put {record:?}")
        };
        let at = metadata.end();
        metadata.apply(at, &record).expect("a handler puts only what fits the state it sees");
        self.logs_created += usize::from(matches!(record, MetadataRecord::PartitionCreated { .. }));
        self.bytes_left = self.bytes_left.saturating_sub(record.encode().len() + BATCHED_BYTES);
        self.drafted.records.push(record);
    }

    /// How many logs will be created.
    pub fn logs_created(&self) -> usize {
        self.logs_created
    }

    /// A topic id that no topic has.
    pub fn topic_id(&mut self) -> TopicId {
        loop {
            let mut bytes = [0; 16];
            self.chance.fill_bytes(&mut bytes);
            match TopicId::from_random(bytes).map(TopicId::preserving_json_keys) {
                Some(id) if self.metadata().topic_by_id(id).is_none() => return id,
                _ => {}
            }
        }
    }

    /// What was changed. Every draft ends here, else the log would lack what the state has.
    pub fn finish(self) -> Drafted {
        self.drafted
    }
}

/// A node, as clients are told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// Which one.
    pub node: NodeId,
    /// Where clients reach it.
    pub endpoint: Endpoint,
    /// Its rack.
    pub rack: Option<String>,
}

/// What answers say beyond the metadata. The node knows.
pub trait PartitionFacts {
    /// Bytes of a log's record batches, if this node has the log.
    fn bytes(&self, log: LogId) -> Option<u64>;
    /// What this node's replica of a log has taken from producers and given to consumers.
    fn traffic(&self, _log: LogId) -> Traffic {
        Traffic::default()
    }
    /// Who leads a log, and in which epoch.
    fn leader(&self, log: LogId) -> Option<(NodeId, Epoch)>;
    /// The epoch of the last leader that has reported, even if it has resigned.
    fn last_epoch(&self, _log: LogId) -> Option<Epoch> {
        None
    }
    /// The ISR that a log's leader reported last, if any did.
    fn isr(&self, _log: LogId) -> Option<&[NodeId]> {
        None
    }
    /// The condition of a node that is alive.
    fn condition(&self, _node: NodeId) -> Option<Condition> {
        Some(Condition::Healthy)
    }
    /// The rack that a node says it is in.
    fn rack(&self, node: NodeId) -> Option<&str>;
    /// Another node's data directory, and whether its own configuration cordons it.
    fn log_dir(&self, _node: NodeId) -> Option<(&str, bool)> {
        None
    }
    /// How many of its two limits a node's disk is above, as reported to the controller.
    fn fullness(&self, _node: NodeId) -> usize {
        0
    }
    /// The local bytes of a partition, as reported to the controller.
    fn reported_bytes(&self, _partition: &super::Partition) -> u64 {
        0
    }
    /// Who decides about the metadata.
    fn controller(&self) -> Option<NodeId>;
    /// All nodes that live, for clients that came through this listener; sorted.
    fn brokers(&self, listener: ListenerId) -> Vec<Broker>;
    /// The same with those that lived a moment ago, and may be back at once.
    fn recent_brokers(&self, listener: ListenerId) -> Vec<Broker>;
}

/// What the handlers of the admin APIs are lent.
#[derive(Debug)]
pub struct Admin<'a> {
    /// The state, to be read and changed.
    pub draft: Draft<'a>,
    /// How this node is configured; what is set dynamically is in the metadata.
    pub config: &'a BrokerConfig,
    /// Who asks.
    pub asker: Asker<'a>,
    /// How many partitions he may create and delete.
    pub mutations: Purse,
    /// Who learns of the passwords that he gives to users.
    pub confidence: &'a mut Confidence,
    /// Where the request came in.
    pub listener: ListenerId,
    /// Both clocks and free disk space.
    pub now: Now,
    /// What storage knows of partitions.
    pub partitions: &'a dyn PartitionFacts,
    /// Partitions that the node may hold beside those it holds.
    pub partitions_left: usize,
    /// The disk is full: creation is refused, deletion is not.
    pub read_only: bool,
    /// All nodes of the cluster, sorted.
    pub nodes: Vec<NodeId>,
    /// Whether the handler may put something. If not, it sees what is committed.
    pub may_change: bool,
    /// Whether it found something to put, though it may not: it is asked again then.
    pub wants_change: bool,
}

impl Admin<'_> {
    /// The state with everything put so far.
    pub fn metadata(&self) -> &Metadata {
        self.draft.metadata()
    }

    /// What the asker may do.
    pub fn rights(&self) -> Rights<'_> {
        Rights::of(self.config, self.metadata(), self.asker)
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.config.node_id
    }
}

impl std::fmt::Debug for dyn PartitionFacts + '_ {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PartitionFacts")
    }
}
