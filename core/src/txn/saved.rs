//! What of a transactional id outlasts a crash, and the record that says it, in Kafka's format.

use super::{Producer, Status};
use crate::base::Record;
use sordini_btree::BTreeSet;
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::RecordKey;
use sordini_wire::record::transaction::{
    PartitionsSchema, TransactionLogKey, TransactionLogValue, TransactionRecordKey,
};

/// No producer id, no epoch, no time.
pub const NONE: i16 = -1;

/// Memory of an id and of each of its partitions beside their names, in bytes.
const ID_BYTES: usize = 400;
pub(super) const PARTITION_BYTES: usize = 150;

/// A transactional id. It is said anew with every change, as one record.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Saved {
    /// The producer that has the id. Its epoch is -1 before it was given to anybody.
    pub producer: Producer,
    /// The producer id before this one, whose epochs were used up; or -1.
    pub previous_id: i64,
    /// The producer id from the next transaction on, if the epochs of this one are used up; or -1.
    pub next_id: i64,
    /// An open transaction is aborted after so long, ms.
    pub timeout_ms: i32,
    /// How far its transaction is.
    pub status: Status,
    /// The partitions that the transaction writes to.
    pub partitions: BTreeSet<(Str, i32)>,
    /// When the transaction began, ms; or -1.
    pub started_ms: i64,
    /// When any of this changed last, ms.
    pub updated_ms: i64,
    /// Version of the protocol that the producer speaks: from 2 on, each transaction has an epoch
    /// of its own (KIP-890).
    pub version: i16,
}

impl Saved {
    /// An id that nobody has had.
    pub fn new(producer_id: i64) -> Saved {
        Saved {
            producer: Producer { id: producer_id, epoch: NONE },
            previous_id: i64::from(NONE),
            next_id: i64::from(NONE),
            timeout_ms: 0,
            status: Status::Empty,
            partitions: BTreeSet::new(),
            started_ms: i64::from(NONE),
            updated_ms: i64::from(NONE),
            version: 0,
        }
    }

    /// Whether nothing is open, and nothing ends.
    pub fn is_at_rest(&self) -> bool {
        self.status != Status::Ongoing && !self.status.is_ending()
    }

    /// About how much memory the id takes, in bytes; more than its record has.
    pub fn memory(&self, id: &str) -> u64 {
        let partitions = self.partitions.iter().map(|(topic, _)| PARTITION_BYTES + topic.len());
        (ID_BYTES + 3 * id.len() + partitions.sum::<usize>()) as u64
    }

    /// The record that says all of it.
    pub fn record(&self, id: &Str) -> Record {
        let value = TransactionLogValue {
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.status as i8,
            // Kafka writes null before there is a transaction, and readers of its may count on it.
            transaction_partitions: (self.status != Status::Empty).then(|| self.topics()),
            transaction_last_update_timestamp_ms: self.updated_ms,
            transaction_start_timestamp_ms: self.started_ms,
            previous_producer_id: self.previous_id,
            next_producer_id: self.next_id,
            client_transaction_version: self.version,
            ..Default::default()
        };
        Record { key: key(id), value: Some(TransactionLogKey::to_value(&value)) }
    }

    fn topics(&self) -> Vec<PartitionsSchema> {
        let mut topics: Vec<PartitionsSchema> = Vec::new();
        for (topic, partition) in &self.partitions {
            match topics.last_mut().filter(|last| last.topic == *topic) {
                Some(last) => last.partition_ids.push(*partition),
                None => topics.push(PartitionsSchema {
                    topic: topic.clone(),
                    partition_ids: vec![*partition],
                    ..Default::default()
                }),
            }
        }
        topics
    }
}

/// The record that forgets a transactional id.
pub fn forgotten(id: &Str) -> Record {
    Record { key: key(id), value: None }
}

fn key(id: &Str) -> Bytes {
    TransactionLogKey { transactional_id: id.clone(), ..Default::default() }.to_key()
}

/// The transactional id that a record speaks of, and what it says; `None` if it is no record of
/// ours. Nothing in what comes back keeps the batch alive.
pub fn read(key: Bytes, value: Option<Bytes>) -> Option<(Str, Option<Saved>)> {
    let TransactionRecordKey::TransactionLog(key) = TransactionRecordKey::read(key).ok()? else {
        return None;
    };
    let id = key.transactional_id.detached();
    let Some(value) = value else { return Some((id, None)) };
    let value = TransactionLogKey::read_value(value).ok()?;
    let topics = value.transaction_partitions.iter().flatten();
    let partitions = topics.flat_map(|topic| {
        let name = topic.topic.detached();
        topic.partition_ids.iter().map(move |partition| (name.clone(), *partition))
    });
    let saved = Saved {
        producer: Producer { id: value.producer_id, epoch: value.producer_epoch },
        previous_id: value.previous_producer_id,
        next_id: value.next_producer_id,
        timeout_ms: value.transaction_timeout_ms,
        status: Status::read(value.transaction_status)?,
        partitions: partitions.collect(),
        started_ms: value.transaction_start_timestamp_ms,
        updated_ms: value.transaction_last_update_timestamp_ms,
        version: value.client_transaction_version,
    };
    Some((id, Some(saved)))
}
