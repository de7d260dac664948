//! Writes numbered records, round after round, and keeps account of what was acknowledged.

use super::judge::Written;
use crate::cli::BrokerArg;
use crate::output::story;
use anyhow::Result;
use sordini_client::Topic;
use sordini_client::{Producer, ProducerConfig, Record};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Rounds a second.
pub const ROUNDS: u32 = 10;
/// Batches of each partition that are sent before their answers are waited for.
const BATCHES: u64 = 2;
/// Pause after a writer has given up, before the next one begins.
const PAUSE: Duration = Duration::from_millis(500);

/// What writer and reader share.
#[derive(Debug, Default)]
pub struct Account {
    /// Nothing more is to be written.
    pub is_over: AtomicBool,
    /// By place in the topic's list of partitions.
    partitions: Mutex<Vec<Written>>,
    /// The longest time that a round took.
    slowest: Mutex<Duration>,
}

impl Account {
    /// What is known now of each partition's records.
    pub fn written(&self) -> Vec<Written> {
        self.partitions().clone()
    }

    /// The longest time that a record may have waited for its acknowledgement.
    pub fn slowest(&self) -> Duration {
        *self.slowest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn partitions(&self) -> MutexGuard<'_, Vec<Written>> {
        // Nothing in it can be half done.
        self.partitions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A round has ended: so many more records of each partition, acknowledged or not.
    fn settle(&self, records: u64, took: Duration, is_sure: bool) {
        for written in self.partitions().iter_mut() {
            let round = written.settled..written.settled + records;
            written.settled = round.end;
            if !is_sure {
                written.unsure.push(round);
            }
        }
        let mut slowest = self.slowest.lock().unwrap_or_else(PoisonError::into_inner);
        *slowest = took.max(*slowest);
    }
}

/// Writes until it is over, so many records of each partition in a round.
pub fn write(broker: &BrokerArg, topic: &Topic, records: u64, account: &Account) {
    *account.partitions() = vec![Written::default(); topic.partitions.len()];
    let mut sender = None;
    let mut next = 0;
    while !account.is_over.load(Ordering::Acquire) {
        let begun = Instant::now();
        let writing = match &mut sender {
            Some(sender) => sender,
            none => match open(broker, topic) {
                Ok(opened) => none.insert(opened),
                Err(error) => {
                    eprintln!("sordini: cannot produce: {}", story(&error));
                    sleep(PAUSE);
                    continue;
                }
            },
        };
        let done = round(writing, topic, next..next + records);
        account.settle(records, begun.elapsed(), done.is_ok());
        next += records;
        if let Err(error) = done {
            eprintln!("sordini: the outcome of some records is unknown: {}", story(&error));
            sender = None;
            sleep(PAUSE);
        }
        sleep((Duration::from_secs(1) / ROUNDS).saturating_sub(begun.elapsed()));
    }
}

/// An idempotent producer: what it sends again is stored once.
fn open(broker: &BrokerArg, topic: &Topic) -> Result<Producer> {
    let config = ProducerConfig {
        idempotent: true,
        create_topic: false,
        timeout: broker.timeout(),
        ..ProducerConfig::default()
    };
    Producer::new(broker.connect()?, &topic.name, config)
}

/// Writes these numbers to every partition, and waits until all are acknowledged.
fn round(producer: &mut Producer, topic: &Topic, numbers: std::ops::Range<u64>) -> Result<()> {
    let numbers: Vec<u64> = numbers.collect();
    for piece in numbers.chunks(numbers.len().div_ceil(BATCHES as usize)) {
        for partition in &topic.partitions {
            for number in piece {
                let value = number.to_string();
                producer.send(Record::new(value.as_bytes()).with_partition(partition.index))?;
            }
        }
        producer.dispatch()?;
    }
    producer.flush()
}
