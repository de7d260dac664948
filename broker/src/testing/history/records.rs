//! Writes and reads records for a test, without a client of its own.

use super::History;
use super::scan::{self, LEADER_TIMEOUT, Leaders};
use crate::testing::TestBroker;
use anyhow::{Context, Result, ensure};
use sordini_btree::BTreeMap;
use sordini_client::producer::Partitioner;
use sordini_client::{Cluster, Producer, ProducerConfig, Record};
use sordini_wire::batch::{Marker, RecordView};
use std::ops::ControlFlow;

/// The most records that one read returns.
const RECORDS_MAX: usize = 100_000;
/// The most bytes that one read returns.
const BYTES_MAX: usize = 64 << 20;
/// What a header costs beyond its bytes.
const HEADER_OVERHEAD: usize = 48;

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewRecord {
    /// The key.
    pub key: Option<Vec<u8>>,
    /// The value; `None` is a tombstone.
    pub value: Option<Vec<u8>>,
    /// The partition. By default a key is hashed as by the Java client, and records without a key
    /// take turns.
    pub partition: Option<i32>,
    /// Header names and values.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

impl NewRecord {
    /// A record with only a value.
    pub fn new(value: impl Into<Vec<u8>>) -> NewRecord {
        NewRecord { value: Some(value.into()), ..NewRecord::default() }
    }
}

/// A record of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRecord {
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The key.
    pub key: Option<Vec<u8>>,
    /// The value; `None` is a tombstone.
    pub value: Option<Vec<u8>>,
    /// Header names and values.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

impl StoredRecord {
    fn new(partition: i32, record: &RecordView<'_>) -> StoredRecord {
        let header = |(name, value): (&[u8], Option<&[u8]>)| {
            (String::from_utf8_lossy(name).into_owned(), value.map(Vec::from))
        };
        StoredRecord {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.map(Vec::from),
            value: record.value.map(Vec::from),
            headers: record.headers().map(header).collect(),
        }
    }
}

/// Which records to read. The default is what a `read_committed` consumer sees of a whole topic.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordQuery {
    /// Whether records of open and aborted transactions are included.
    pub read_uncommitted: bool,
    /// Only this partition.
    pub partition: Option<i32>,
    /// The first offset, in each partition.
    pub offset: i64,
    /// At most so many records.
    pub limit: Option<usize>,
}

impl TestBroker {
    /// Writes records to an existing topic, each once, and returns when all are stored.
    pub fn produce(&self, topic: &str, records: &[NewRecord]) -> Result<()> {
        let found = scan::with_cluster(self, LEADER_TIMEOUT, |c| scan::existing(c, topic))?;
        let mut wanted = records.iter().filter_map(|record| record.partition);
        wanted.try_for_each(|partition| check_partition(&found, partition))?;
        let config = ProducerConfig {
            idempotent: true,
            create_topic: false,
            timeout: LEADER_TIMEOUT,
            request_timeout: LEADER_TIMEOUT,
            ..ProducerConfig::default()
        };
        let mut producer = Producer::new(self.connect()?, topic, config)?;
        let count = found.partitions.len();
        let partitioner = Partitioner::new(count);
        for (index, record) in records.iter().enumerate() {
            let (key, value) = (record.key.as_deref(), record.value.as_deref());
            let chosen = key.map_or((index % count) as u32, |_| partitioner.partition(key));
            let partition = record.partition.or(Some(chosen as i32));
            let headers = record.headers.iter();
            let headers: Vec<_> = headers.map(|(k, v)| (k.as_bytes(), v.as_deref())).collect();
            producer.send(Record { key, value, headers: &headers, partition, timestamp: None })?;
        }
        producer.close().map(drop)
    }

    /// The committed records of a topic, by partition and offset.
    pub fn records(&self, topic: &str) -> Result<Vec<StoredRecord>> {
        self.query_records(topic, RecordQuery::default())
    }

    /// Some records of a topic, by partition and offset.
    pub fn query_records(&self, topic: &str, query: RecordQuery) -> Result<Vec<StoredRecord>> {
        scan::with_cluster(self, LEADER_TIMEOUT, |cluster| {
            let topic = scan::existing(cluster, topic)?;
            query.partition.map(|partition| check_partition(&topic, partition)).transpose()?;
            let mut reader =
                Reader { history: self.history(), query, records: Vec::new(), bytes: 0 };
            for &place in &topic.partitions {
                if query.partition.is_none_or(|wanted| wanted == place.0) {
                    reader.read(cluster, &topic, place)?;
                }
            }
            Ok(reader.records)
        })
    }
}

fn check_partition(topic: &Leaders, partition: i32) -> Result<()> {
    let (name, last) = (&topic.name, topic.partitions.len() as i32 - 1);
    ensure!(
        (0..=last).contains(&partition),
        "expected a partition of {name} from 0 to {last}, got {partition}"
    );
    Ok(())
}

struct Reader<'a> {
    history: &'a History,
    query: RecordQuery,
    records: Vec<StoredRecord>,
    bytes: usize,
}

impl Reader<'_> {
    fn read(&mut self, cluster: &mut Cluster, topic: &Leaders, place: (i32, i32)) -> Result<()> {
        let hidden = match self.query.read_uncommitted {
            true => Hidden::default(),
            false => Hidden::find(cluster, self.history, topic, place)?,
        };
        let (from, limit) = (self.query.offset, self.query.limit.unwrap_or(usize::MAX));
        scan::scan(cluster, topic, place, from, |batch| {
            let base = batch.base_offset();
            if self.records.len() >= limit || hidden.from.is_some_and(|from| base >= from) {
                return Ok(ControlFlow::Break(()));
            }
            if batch.attributes().control() || hidden.aborted.binary_search(&base).is_ok() {
                return Ok(ControlFlow::Continue(()));
            }
            let mut is_too_much = false;
            scan::each_record(batch, |record| {
                if record.offset < from || self.records.len() >= limit || is_too_much {
                    return;
                }
                let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
                let headers = record.headers().map(|(k, v)| HEADER_OVERHEAD + k.len() + len(v));
                self.bytes += len(record.key) + len(record.value) + headers.sum::<usize>();
                is_too_much = self.records.len() >= RECORDS_MAX || self.bytes > BYTES_MAX;
                if !is_too_much {
                    self.records.push(StoredRecord::new(place.0, &record));
                }
            })
            .with_context(|| format!("cannot read offset {base} of {}-{}", topic.name, place.0))?;
            ensure!(
                !is_too_much,
                "the topic {} has more than {RECORDS_MAX} records or {} MiB; read it in parts, \
                 with partition, offset and limit",
                topic.name,
                BYTES_MAX >> 20
            );
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(())
    }
}

/// What a `read_committed` consumer does not see of a partition.
#[derive(Default)]
struct Hidden {
    /// The base offsets of aborted batches, sorted.
    aborted: Vec<i64>,
    /// The last stable offset.
    from: Option<i64>,
}

impl Hidden {
    fn find(
        cluster: &mut Cluster,
        history: &History,
        topic: &Leaders,
        place: (i32, i32),
    ) -> Result<Hidden> {
        let decided = history.decisions();
        // The epoch and the batches of each producer's open transaction.
        let (mut aborted, mut open) = (Vec::new(), BTreeMap::<i64, (i16, Vec<i64>)>::new());
        let range = scan::scan(cluster, topic, place, 0, |batch| {
            if let Some(marker) = scan::marker(batch) {
                let ended = open.remove(&batch.producer_id()).map(|(_, batches)| batches);
                aborted.extend(ended.filter(|_| marker == Marker::Abort).unwrap_or_default());
            } else if batch.attributes().transactional() {
                let new = (batch.producer_epoch(), Vec::new());
                open.entry(batch.producer_id()).or_insert(new).1.push(batch.base_offset());
            }
            Ok(ControlFlow::Continue(()))
        })?;
        let mut from = range.end;
        for (id, (epoch, batches)) in open {
            match decided((id, epoch)) {
                Some(true) => {}
                Some(false) => aborted.extend(batches),
                None => from = from.min(batches[0]),
            }
        }
        aborted.sort_unstable();
        Ok(Hidden { aborted, from: Some(from) })
    }
}
