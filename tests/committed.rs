//! Reads a partition as a consumer of committed records does, which passes by what was aborted.

use crate::wire::Wire;
use bytes::Bytes;
use sordini_wire::batch::{Batch, Marker, split_prefix};
use sordini_wire::message::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData,
};
use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

/// A reader of one partition.
pub struct Committed {
    topic: String,
    partition: i32,
    /// Everything below was read.
    next: i64,
}

/// A record.
pub struct Record {
    /// Its key; empty if it has none.
    #[allow(dead_code)] // used by the interop target
    pub key: Bytes,
    /// Its value; empty if it has none.
    pub value: Bytes,
}

impl Committed {
    /// A reader that begins with the first record.
    pub fn new(topic: &str, partition: i32) -> Committed {
        Committed { topic: topic.to_owned(), partition, next: 0 }
    }

    /// The next records, and whether all that is there was read and no transaction is open.
    pub fn read(&mut self, wire: &mut Wire) -> io::Result<(Vec<Record>, bool)> {
        let partition = FetchPartition {
            partition: self.partition,
            fetch_offset: self.next,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: self.topic.as_str().into(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request =
            FetchRequest { topics: vec![topic], isolation_level: 1, ..FetchRequest::default() };
        let mut answer: FetchResponse = wire.ask(&request, 11)?;
        let data = answer.responses.remove(0).partitions.remove(0);
        if data.error_code != 0 {
            let (topic, partition) = (&self.topic, self.partition);
            return Err(io::Error::other(format!("{topic}-{partition}: {}", data.error_code)));
        }
        let records = self.take(&data);
        let is_all = self.next >= data.high_watermark;
        Ok((records, is_all))
    }

    /// All records up to the end, once every transaction has ended.
    pub fn read_all(&mut self, wire: &mut Wire, patience: Duration) -> io::Result<Vec<Record>> {
        let (since, mut all) = (Instant::now(), Vec::new());
        loop {
            let (records, is_all) = self.read(wire)?;
            let came = !records.is_empty();
            all.extend(records);
            if is_all {
                return Ok(all);
            }
            assert!(
                came || since.elapsed() < patience,
                "{}-{}: a transaction stays open at {}",
                self.topic,
                self.partition,
                self.next
            );
            std::thread::sleep(Duration::from_millis(if came { 0 } else { 10 }));
        }
    }

    fn take(&mut self, data: &PartitionData) -> Vec<Record> {
        let aborted = data.aborted_transactions.iter().flatten();
        let mut aborted: Vec<(i64, i64)> =
            aborted.map(|one| (one.first_offset, one.producer_id)).collect();
        aborted.sort_unstable();
        let mut aborted = aborted.into_iter().peekable();
        let bytes = data.records.as_ref().and_then(|r| r.contiguous()).unwrap_or_default();
        let (batches, _) = split_prefix(bytes).expect("sound batches");
        let (mut passed_by, mut found) = (BTreeSet::new(), Vec::new());
        for batch in &batches {
            while let Some((_, id)) = aborted.next_if(|(first, _)| *first < batch.next_offset()) {
                passed_by.insert(id);
            }
            if batch.attributes().control() {
                if marker(batch) == Marker::Abort {
                    passed_by.remove(&batch.producer_id());
                }
            } else if !passed_by.contains(&batch.producer_id()) {
                for record in batch.records(1 << 26).expect("records that can be opened") {
                    let record = record.expect("a sound record");
                    if record.offset >= self.next {
                        let (key, value) = (record.key, record.value);
                        let (key, value) = (key.unwrap_or_default(), value.unwrap_or_default());
                        found.push(Record { key, value });
                    }
                }
            }
            self.next = self.next.max(batch.next_offset());
        }
        found
    }
}

fn marker(batch: &Batch) -> Marker {
    let records = batch.records(1000).expect("a marker");
    let record = records.views().next().expect("one record").expect("a sound record");
    Marker::of(&record).expect("commit or abort")
}
