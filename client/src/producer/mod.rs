//! The producer: partitioning, batching, pipelining, retries, idempotence and transactions.

mod batch;
mod delivery;
mod limits;
mod partitioner;
mod sender;
mod transaction;

pub use delivery::{Courier, Stored, Undelivered};
pub use partitioner::Partitioner;
pub use sender::{Acks, Summary};
pub use transaction::Transaction;

use crate::time::now_ms;
use crate::{Cluster, Topic};
use anyhow::{Result, ensure};
use batch::OpenBatch;
use bytes::Bytes;
use sender::Sender;
use sordini_wire::codec::Codec;
use sordini_wire::message::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use std::borrow::BorrowMut;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a broker may wait for replicas, unless configured otherwise.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Options of a [`Producer`].
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    /// Who must have a record before it is acknowledged. Default: [`Acks::All`].
    pub acks: Acks,
    /// Whether the broker deduplicates retries. Needs [`Acks::All`]. Default: off.
    pub idempotent: bool,
    /// Whether to continue without idempotence if the cluster denies a producer ID; see
    /// [`Producer::idempotence_denied`]. Default: off.
    pub idempotence_optional: bool,
    /// The transaction to write to, if any. Implies idempotence.
    pub transaction: Option<Transaction>,
    /// The codec of batches. Default: none.
    pub compression: Codec,
    /// The target batch size before compression, capped at the topic's limit. Default: 256 KiB.
    pub batch_bytes: usize,
    /// Whether the broker may auto-create the topic. Default: on.
    pub create_topic: bool,
    /// How long a batch is retried. Default: 30 seconds.
    pub timeout: Duration,
    /// How long a broker may wait for replicas. Default: 30 seconds.
    pub request_timeout: Duration,
}

impl Default for ProducerConfig {
    fn default() -> ProducerConfig {
        ProducerConfig {
            acks: Acks::All,
            idempotent: false,
            idempotence_optional: false,
            transaction: None,
            compression: Codec::None,
            batch_bytes: 256 << 10,
            create_topic: true,
            timeout: Duration::from_secs(30),
            request_timeout: REQUEST_TIMEOUT,
        }
    }
}

/// A record to produce.
#[derive(Clone, Copy, Debug, Default)]
pub struct Record<'a> {
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// Header names and values.
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
    /// The partition; `None` leaves the choice to the [`Partitioner`].
    pub partition: Option<i32>,
    /// Milliseconds since the Unix epoch; `None` for the current time.
    pub timestamp: Option<i64>,
}

impl<'a> Record<'a> {
    /// A record with only a value.
    pub fn new(value: &'a [u8]) -> Record<'a> {
        Record { value: Some(value), ..Record::default() }
    }

    /// Sets the key.
    pub fn with_key(self, key: &'a [u8]) -> Record<'a> {
        Record { key: Some(key), ..self }
    }

    /// Sets the partition.
    pub fn with_partition(self, partition: i32) -> Record<'a> {
        Record { partition: Some(partition), ..self }
    }
}

/// Writes records to one topic, through a [`Cluster`] that it owns or borrows.
///
/// It has no background thread: records are buffered until a batch is full or until
/// [`Producer::flush`], and dropping the producer discards them. A record that the topic may
/// reject is sent alone after all earlier ones are stored, so that no later record is stored if it
/// fails. Once a delivery has failed, the producer rejects further records.
pub struct Producer<C: BorrowMut<Cluster> = Cluster> {
    sender: Sender<C>,
    partitioner: Partitioner,
    /// The batches being filled, by partition.
    open: BTreeMap<i32, OpenBatch>,
    /// The number of records accepted so far.
    records: u64,
}

impl<C: BorrowMut<Cluster>> Producer<C> {
    /// Waits for elections in `topic`, but not for offline partitions. Records without a key or a
    /// partition avoid those. Any other record waits for its partition until the timeout, and is
    /// never sent to another.
    pub fn new(mut cluster: C, topic: &str, config: ProducerConfig) -> Result<Producer<C>> {
        let needs_all = config.idempotent || config.transaction.is_some();
        ensure!(!needs_all || config.acks == Acks::All, "an idempotent producer needs acks=all");
        let topic = (topic, config.create_topic);
        let topic =
            cluster.borrow_mut().await_elections(topic, &[], config.timeout, Duration::ZERO)?;
        let partitioner = Partitioner::new(topic.partitions.len());
        let sender = Sender::new(cluster, topic, config)?;
        Ok(Producer { sender, partitioner, open: BTreeMap::new(), records: 0 })
    }

    /// The topic's metadata.
    pub fn topic(&self) -> &Topic {
        &self.sender.topic
    }

    /// Makes records fail within seconds, instead of after the timeout, if they need a partition
    /// that is offline now and has not returned since.
    pub fn reject_offline_partitions(&mut self) {
        let offline = self.sender.topic.partitions.iter().filter(|partition| partition.leader < 0);
        self.sender.rejected = offline.map(|partition| partition.index).collect();
    }

    /// Makes records fail at once if the topic is a mirror's copy, instead of waiting for its
    /// cut-over until the timeout.
    pub fn reject_read_only_copy(&mut self) {
        self.sender.awaits_cutover = false;
    }

    /// Why this producer is not idempotent, if it fell back because that was optional.
    pub fn idempotence_denied(&self) -> Option<&anyhow::Error> {
        self.sender.idempotence_denied.as_ref()
    }

    /// What has been delivered so far.
    pub fn summary(&self) -> &Summary {
        &self.sender.summary
    }

    /// After a failed delivery, the position of the first record known to have failed, counting
    /// all records given to this producer from 1.
    pub fn failed_record(&self) -> Option<u64> {
        self.sender.failed
    }

    /// After a failed delivery, whether records besides those of the [summary](Producer::summary)
    /// may have been stored, as after a timeout. Sending them again can duplicate them.
    pub fn is_in_doubt(&self) -> bool {
        self.sender.is_in_doubt()
    }

    /// Buffers a record. An error may concern an earlier record; see [`Producer::failed_record`].
    pub fn send(&mut self, record: Record<'_>) -> Result<()> {
        self.check_usable()?;
        if let Some(partition) = record.partition {
            self.topic().check_partition(partition)?;
        }
        let (limits, size) = (self.sender.limits()?, record.size());
        let goes_alone = self.sender.may_reject(limits, record.key.is_some(), size);
        if goes_alone {
            self.flush()?;
        }
        let batch_bytes = self.sender.config.batch_bytes.min(limits.batch_bytes_max);
        let partition = loop {
            let partition = self.choose(&record);
            if !self.topic().has_leader(partition) {
                // No later record may be stored if this one fails.
                self.flush()?;
                self.sender.await_leader(partition, self.records + 1)?;
            }
            if self.open.get(&partition).is_none_or(|open| open.size() + size <= batch_bytes) {
                break partition;
            }
            self.send_open(partition)?;
        };
        self.records += 1;
        let codec = self.sender.config.compression;
        let batch = self.open.entry(partition).or_insert_with(|| OpenBatch::new(codec));
        batch.push(self.records, record.timestamp.unwrap_or_else(now_ms), record);
        if goes_alone {
            let batch = self.open.remove(&partition).expect("it was just filled");
            self.sender.send_alone(partition, batch, record.key.is_some())?;
            self.partitioner.advance();
        }
        Ok(())
    }

    /// Flushes, then writes `records` to `partition` as one batch: all are stored, or none.
    /// Returns the offset of the first, or -1 with [`Acks::None`].
    ///
    /// Without idempotence, the batch is resent only if it is known not to have been stored.
    pub fn send_batch<'a>(
        &mut self,
        partition: i32,
        records: impl IntoIterator<Item = Record<'a>>,
    ) -> Result<i64> {
        self.flush()?;
        self.topic().check_partition(partition)?;
        let (mut batch, now) = (OpenBatch::new(self.sender.config.compression), now_ms());
        for record in records {
            self.records += 1;
            batch.push(self.records, record.timestamp.unwrap_or(now), record);
        }
        ensure!(batch.len() > 0, "a batch needs at least one record");
        self.sender.send_atomic(partition, batch)
    }

    /// Sends the buffered records without waiting for their acknowledgement.
    pub fn dispatch(&mut self) -> Result<()> {
        self.check_usable()?;
        while let Some(partition) = self.open.keys().next().copied() {
            self.send_open(partition)?;
        }
        Ok(())
    }

    /// Sends the buffered records and waits until all are acknowledged.
    pub fn flush(&mut self) -> Result<()> {
        self.dispatch()?;
        self.sender.flush()?;
        self.sender.look_for_returned_leaders();
        Ok(())
    }

    /// Flushes and releases the cluster.
    pub fn close(mut self) -> Result<Summary> {
        self.flush()?;
        Ok(std::mem::take(&mut self.sender.summary))
    }

    /// The partition of a record. It lacks a leader only if there is no choice.
    fn choose(&mut self, record: &Record<'_>) -> i32 {
        if let Some(partition) = record.partition {
            return partition;
        }
        let choices = if record.key.is_none() { self.topic().partitions.len() } else { 0 };
        for _ in 0..choices {
            if self.topic().has_leader(self.partitioner.partition(None) as i32) {
                break;
            }
            self.partitioner.advance();
        }
        self.partitioner.partition(record.key) as i32
    }

    fn send_open(&mut self, partition: i32) -> Result<()> {
        let batch = self.open.remove(&partition).expect("the partition has an open batch");
        self.sender.send(partition, batch)?;
        self.partitioner.advance();
        Ok(())
    }

    /// Continuing after a failure would leave a gap in the order and in the sequence numbers.
    fn check_usable(&self) -> Result<()> {
        ensure!(self.sender.failed.is_none(), "an earlier record failed; create a new producer");
        Ok(())
    }
}

impl<C: BorrowMut<Cluster>> Drop for Producer<C> {
    fn drop(&mut self) {
        self.sender.abandon();
    }
}

/// A Produce request with one encoded batch, for callers that drive their own sockets.
pub fn produce_request(topic: &Topic, partition: i32, batch: Bytes, acks: Acks) -> ProduceRequest {
    let records = Some(batch.into());
    let data = PartitionProduceData { index: partition, records, ..Default::default() };
    ProduceRequest {
        acks: acks.code(),
        timeout_ms: REQUEST_TIMEOUT.as_millis() as i32,
        topic_data: vec![TopicProduceData {
            topic_id: topic.id,
            name: topic.name.clone(),
            partition_data: vec![data],
            ..Default::default()
        }],
        ..Default::default()
    }
}
