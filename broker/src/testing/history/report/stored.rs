//! What the partitions hold, and which request brought each record.
//!
//! Responses alone do not tell: a batch may be stored although a crash or a timeout prevented its
//! response, and transactions also end without an EndTxn. So the partitions are read. Responses
//! fill in what was deleted since or cannot be read.

use crate::testing::TestBroker;
use crate::testing::history::decode::{Fingerprint, Partition, ProducerId};
use crate::testing::history::ledger::{Ledger, Tick};
use crate::testing::history::scan::{self, Leaders, POLL_INTERVAL};
use anyhow::Result;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_client::group_offsets::committed_at;
use sordini_client::{Cluster, ErrorCode, Str, error_code};
use sordini_wire::batch::Marker;
use std::collections::HashMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long the report waits for leaders, and for a response.
const TIMEOUT: Duration = Duration::from_secs(3);
const RECORDS_MAX: usize = 1_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Committed,
    Aborted,
    /// In a transaction of this producer without a marker.
    Open(ProducerId),
}

pub(super) struct Record {
    pub print: Fingerprint,
    pub status: Status,
    /// The index of the batch that brought it, among those sent.
    pub sent: Option<usize>,
    /// Whether the broker replaced its timestamp.
    has_append_time: bool,
    pub is_compacted: bool,
    /// Whether a transaction wrote it, as far as the partition was read.
    pub is_transactional: bool,
}

#[derive(Default)]
pub(super) struct Contents {
    pub records: BTreeMap<i64, Record>,
    /// The log start offset and the high watermark, if the partition was read.
    pub read: Option<Range<i64>>,
}

#[derive(Default)]
pub(super) struct Stored {
    pub partitions: BTreeMap<Partition, Contents>,
    /// The partitions that exist and were not read; `None` if no node responded.
    unread: Option<BTreeSet<Partition>>,
    count: usize,
    /// The groups and partitions whose offset an open transaction holds.
    pub pending_offsets: BTreeSet<(Arc<str>, Partition)>,
}

/// Reads all topics but the internal ones, as far as it can.
pub(super) fn read(broker: &TestBroker) -> Stored {
    let (mut stored, deadline) = (Stored::default(), Instant::now() + TIMEOUT);
    while let Ok(mut cluster) = broker.connect() {
        // What fails stays unread, and the report says so.
        let _ = stored.read_missing(&mut cluster);
        let is_done = stored.unread.as_ref().is_some_and(BTreeSet::is_empty);
        if is_done || stored.count > RECORDS_MAX || Instant::now() >= deadline {
            stored.pending_offsets = pending_offsets(broker, &mut cluster);
            break;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    stored
}

/// Asks the coordinators about the transactional commits that no EndTxn has followed.
fn pending_offsets(broker: &TestBroker, cluster: &mut Cluster) -> BTreeSet<(Arc<str>, Partition)> {
    let mut unended: BTreeSet<_> = {
        let ledger = &broker.history().lock().ledger;
        let commits = ledger.commits.iter().filter(|commit| ledger.is_unended(commit));
        commits.map(|commit| (commit.group.clone(), commit.partition.clone())).collect()
    };
    let deadline = Instant::now() + TIMEOUT;
    let mut ask = |group: &Str, at: &Partition| {
        let node = cluster.coordinator(group)?;
        committed_at(cluster.broker(node)?, group, &[(Str::from(&*at.topic), at.index)])
    };
    let is_pending = |error| error_code(&error) == Some(ErrorCode::UNSTABLE_OFFSET_COMMIT);
    unended.retain(|(group, at)| {
        Instant::now() < deadline && ask(&Str::from(&**group), at).is_err_and(is_pending)
    });
    unended
}

impl Stored {
    fn read_missing(&mut self, cluster: &mut Cluster) -> Result<()> {
        cluster.set_response_timeout(TIMEOUT)?;
        let topics = cluster.metadata(None, false)?.topics.into_iter();
        let (mut unread, mut silent) = (BTreeSet::new(), BTreeSet::new());
        for topic in topics.filter(|topic| !topic.is_internal).map(Leaders::of) {
            for &(index, leader) in &topic.partitions {
                let partition = Partition { topic: (*topic.name).into(), id: topic.id.0, index };
                if self.partitions.contains_key(&partition) {
                    continue;
                }
                if self.count <= RECORDS_MAX && !silent.contains(&leader) {
                    match self.read_one(cluster, &topic, (index, leader)) {
                        Ok(contents) => {
                            self.partitions.insert(partition, contents);
                            continue;
                        }
                        Err(error) if error_code(&error).is_some() => {}
                        Err(_) => _ = silent.insert(leader),
                    }
                }
                unread.insert(partition);
            }
        }
        self.unread = Some(unread);
        Ok(())
    }

    fn read_one(
        &mut self,
        cluster: &mut Cluster,
        topic: &Leaders,
        at: (i32, i32),
    ) -> Result<Contents> {
        let mut records = BTreeMap::<i64, Record>::new();
        let mut open = HashMap::<i64, Vec<Range<i64>>>::new();
        let range = scan::scan(cluster, topic, at, 0, |batch| {
            let producer = (batch.producer_id(), batch.producer_epoch());
            if let Some(marker) = scan::marker(batch) {
                let status = Status::of(marker == Marker::Commit);
                for offsets in open.remove(&producer.0).unwrap_or_default() {
                    records.range_mut(offsets).for_each(|(_, record)| record.status = status);
                }
            } else if !batch.attributes().control() {
                let count = self.count + records.len() + batch.records_count() as usize;
                if count > RECORDS_MAX {
                    self.count = count;
                    anyhow::bail!("too many records");
                }
                let mut status = Status::Committed;
                if batch.attributes().transactional() {
                    status = Status::Open(producer);
                    let offsets = batch.base_offset()..batch.next_offset();
                    open.entry(producer.0).or_default().push(offsets);
                }
                let has_append_time = batch.attributes().append_time();
                scan::each_record(batch, |record| {
                    let plain = Record::new(Fingerprint::of(&record), status);
                    let is_transactional = status != Status::Committed;
                    records.insert(
                        record.offset,
                        Record { has_append_time, is_transactional, ..plain },
                    );
                })?;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        self.count += records.len();
        Ok(Contents { records, read: Some(range) })
    }

    /// Whether every partition of a topic was read.
    pub fn has_read(&self, topic: &str) -> bool {
        self.unread.as_ref().is_some_and(|unread| !unread.iter().any(|p| *p.topic == *topic))
    }

    /// What could not be read, in words.
    pub fn gaps(&self) -> Vec<String> {
        let what = match &self.unread {
            None => "No node responded".to_owned(),
            Some(unread) => {
                let Some(Partition { topic, index, .. }) = unread.first() else { return vec![] };
                let why = match self.count > RECORDS_MAX {
                    true => format!("the topics hold more than {RECORDS_MAX} records"),
                    false => "no leader responded".to_owned(),
                };
                match unread.len() - 1 {
                    0 => format!("{topic}-{index} was not read: {why}"),
                    more => format!("{topic}-{index} and {more} more were not read: {why}"),
                }
            }
        };
        vec![format!("{what}. The findings there rest on responses alone.")]
    }

    /// Finds the request of each record, and adds the confirmed records that were not read.
    /// The partitions were read after the tick `started`.
    pub fn link(&mut self, ledger: &Ledger, started: Tick) {
        let mut unconfirmed = HashMap::<_, Vec<(usize, Fingerprint)>>::new();
        for (index, sent) in ledger.sent.iter().enumerate() {
            let Some(base) = sent.offset else {
                for &print in &sent.records {
                    for time in [Some(print.timestamp), None] {
                        let key = (&sent.partition, print.content, time);
                        unconfirmed.entry(key).or_default().push((index, print));
                    }
                }
                continue;
            };
            let contents = self.partitions.entry(sent.partition.clone()).or_default();
            let status = sent.transaction.map_or(Status::Committed, |producer| {
                ledger.outcome(producer, sent.tick).map_or(Status::Open(producer), Status::of)
            });
            for (offset, &print) in (base..).zip(&sent.records) {
                let is_compacted = contents.read.as_ref().is_some_and(|r| r.contains(&offset));
                let missing = || Record { is_compacted, ..Record::new(print, status) };
                let record = contents.records.entry(offset).or_insert_with(missing);
                // Of the attempts that an idempotent producer made, the last one counts.
                if record.print.content == print.content {
                    (record.print, record.sent) = (print, Some(index));
                }
            }
        }
        for (partition, contents) in &mut self.partitions {
            for record in contents.records.values_mut() {
                let time = (!record.has_append_time).then_some(record.print.timestamp);
                if record.sent.is_none()
                    && let Some(attempts) =
                        unconfirmed.get_mut(&(partition, record.print.content, time))
                    && let Some((index, print)) = attempts.pop()
                {
                    (record.print, record.sent) = (print, Some(index));
                }
                if let Status::Open(producer) = record.status
                    && let Some(is_commit) = ledger.decided(producer, started)
                {
                    record.status = Status::of(is_commit);
                }
            }
        }
    }

    /// The records of a partition within `offsets`.
    pub fn range(
        &self,
        partition: &Partition,
        offsets: Range<i64>,
    ) -> impl Iterator<Item = (i64, &Record)> {
        let contents = self.partitions.get(partition).filter(|_| !offsets.is_empty());
        let records = contents.map(|contents| contents.records.range(offsets));
        records.into_iter().flatten().map(|(offset, record)| (*offset, record))
    }
}

impl Status {
    fn of(is_commit: bool) -> Status {
        if is_commit { Status::Committed } else { Status::Aborted }
    }
}

impl Record {
    fn new(print: Fingerprint, status: Status) -> Record {
        let (has_append_time, is_compacted, is_transactional) = (false, false, false);
        Record { print, status, sent: None, has_append_time, is_compacted, is_transactional }
    }
}
