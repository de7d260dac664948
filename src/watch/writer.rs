//! Writes numbered records to some partitions, and notes which were acknowledged.

use super::judge::Outcome;
use super::meter::Meter;
use super::run::{Ledger, REQUEST_TIMEOUT, Run};
use anyhow::Result;
use sordini_client::{Cluster, Producer, ProducerConfig, Record};

/// Batches of each partition that are in flight together, so that a broker can reorder them.
const BATCHES: u64 = 2;

pub struct Writer<'a> {
    pub run: &'a Run,
    pub topic: &'a str,
    pub partitions: Vec<(i32, &'a Ledger)>,
    /// Records per partition in each round.
    pub records: u64,
}

impl Writer<'_> {
    /// Writes until the run is over.
    pub fn write(&self, cluster: &mut Cluster, meter: &mut Meter) -> Result<()> {
        while !self.run.is_over() {
            if let Err(error) = self.write_until_error(cluster, meter) {
                self.run.fail(meter, cluster, error)?;
            }
        }
        Ok(())
    }

    fn write_until_error(&self, cluster: &mut Cluster, meter: &mut Meter) -> Result<()> {
        meter.begin(self.run.now());
        let config = ProducerConfig {
            idempotent: true,
            create_topic: false,
            timeout: self.run.timeout,
            request_timeout: REQUEST_TIMEOUT,
            ..ProducerConfig::default()
        };
        let mut producer = Producer::new(cluster, self.topic, config)?;
        loop {
            let (begun, before) = (self.run.now(), producer.summary().records);
            let first = self.partitions[0].1.lock().settled;
            meter.begin(begun);
            let sent = self.send(&mut producer, first);
            let stored = producer.summary().records;
            // After a failure, it is known which records are stored only if they all precede it.
            let is_prefix = sent.is_ok() || producer.failed_record() == Some(stored + 1);
            self.settle(if is_prefix { stored - before } else { 0 });
            sent.map_err(|error| error.context("the outcome of some records is unknown"))?;
            self.run.succeed(meter, first + self.records);
            self.run.pace(begun);
            if self.run.is_over() {
                return Ok(());
            }
        }
    }

    /// A round's batches for each partition, as the first record's position and the size.
    fn batches(&self) -> impl Iterator<Item = (u64, u64)> {
        let size = self.records.div_ceil(BATCHES);
        (0..self.records).step_by(size as usize).map(move |at| (at, size.min(self.records - at)))
    }

    fn send(&self, producer: &mut Producer<&mut Cluster>, first: u64) -> Result<()> {
        for (at, size) in self.batches() {
            for (partition, _) in &self.partitions {
                for number in first + at..first + at + size {
                    let value = number.to_string();
                    producer.send(Record::new(value.as_bytes()).with_partition(*partition))?;
                }
                producer.dispatch()?;
            }
        }
        producer.flush()
    }

    /// Ends a round, of which the first `acknowledged` records in the order of sending are stored.
    fn settle(&self, mut acknowledged: u64) {
        for (_, size) in self.batches() {
            for (_, ledger) in &self.partitions {
                let stored = acknowledged.min(size);
                acknowledged -= stored;
                let mut written = ledger.lock();
                written.settle(stored, Outcome::Stored);
                written.settle(size - stored, Outcome::Unknown);
            }
        }
    }
}
