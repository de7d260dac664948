//! Commits and aborts transactions over all partitions of a topic, and checks their atomicity.
//!
//! Transaction N writes the records 2N and 2N+1 to each partition. Those that are aborted on
//! purpose have no number.

use super::judge::{Outcome, Seen, Written};
use super::meter::Meter;
use super::ranges::Ranges;
use super::run::{Ledger, REQUEST_TIMEOUT, Run};
use anyhow::{Context, Result};
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Producer, ProducerConfig, Record, Topic};
use std::time::Duration;

/// Records of a transaction in each partition, each in a batch of its own.
pub const RECORDS: u64 = 2;
/// The value of a record that is going to be aborted.
pub const ABORTED: &[u8] = b"aborted";
const ABORT_EVERY: u64 = 4;
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Transactor<'a> {
    pub run: &'a Run,
    /// Its name is also the transactional ID.
    pub topic: &'a Topic,
    pub ledger: &'a Ledger,
    /// How many were aborted on purpose.
    pub aborted: u64,
}

impl Transactor<'_> {
    /// Writes until the run is over, and leaves no transaction open.
    pub fn write(&mut self, cluster: &mut Cluster, meter: &mut Meter) -> Result<()> {
        for round in (1..).take_while(|_| !self.run.is_over()) {
            let begun = self.run.now();
            meter.begin(begun);
            let done = self.begin(cluster).and_then(|transaction| match round % ABORT_EVERY {
                0 => self.abort(cluster, &transaction),
                _ => self.commit(cluster, &transaction),
            });
            match done {
                Ok(()) => {
                    self.aborted += u64::from(round % ABORT_EVERY == 0);
                    let progress = self.ledger.lock().settled;
                    self.run.succeed(meter, progress);
                }
                Err(error) => self.run.fail(meter, cluster, error)?,
            }
            self.run.pace(begun);
        }
        meter.close(self.run.now());
        self.begin(cluster).map(drop).context("the last transaction may still be open")
    }

    /// A new epoch ends the previous transaction, and fences its requests that are still under way.
    fn begin(&self, cluster: &mut Cluster) -> Result<Transaction> {
        let begin = |cluster: &mut Cluster| {
            Transaction::begin(cluster, &self.topic.name, TRANSACTION_TIMEOUT)
        };
        cluster.with_retries(self.run.timeout, begin)
    }

    fn commit(&self, cluster: &mut Cluster, transaction: &Transaction) -> Result<()> {
        let first = self.ledger.lock().settled;
        let value = |part: u64| (first + part).to_string().into_bytes();
        let mut outcome = Outcome::Aborted;
        let done = self.send(cluster, transaction, value).and_then(|()| {
            outcome = Outcome::Unknown;
            cluster.with_retries(self.run.timeout, |cluster| transaction.commit(cluster))
        });
        self.ledger.lock().settle(RECORDS, if done.is_ok() { Outcome::Stored } else { outcome });
        done
    }

    fn abort(&self, cluster: &mut Cluster, transaction: &Transaction) -> Result<()> {
        self.send(cluster, transaction, |_| ABORTED.to_vec())?;
        cluster.with_retries(self.run.timeout, |cluster| transaction.abort(cluster))
    }

    fn send(
        &self,
        cluster: &mut Cluster,
        transaction: &Transaction,
        value: impl Fn(u64) -> Vec<u8>,
    ) -> Result<()> {
        let config = ProducerConfig {
            transaction: Some(transaction.clone()),
            create_topic: false,
            timeout: self.run.timeout,
            request_timeout: REQUEST_TIMEOUT,
            ..ProducerConfig::default()
        };
        let mut producer = Producer::new(cluster, &self.topic.name, config)?;
        for value in (0..RECORDS).map(value) {
            for partition in &self.topic.partitions {
                producer.send(Record::new(&value).with_partition(partition.index))?;
            }
            // A broker without state for the producer would accept the second batch first.
            producer.flush()?;
        }
        Ok(())
    }
}

/// The transactions of which some records are visible and some are not, whatever their outcome.
pub fn partial(partitions: &[&Seen], written: &Written) -> Ranges {
    let start = partitions.iter().map(|seen| seen.known(written).start).max().unwrap_or(0);
    let end = partitions.iter().map(|seen| seen.known(written).end).min().unwrap_or(0);
    let known = start.div_ceil(RECORDS)..end / RECORDS;
    let (mut incomplete, mut visible) = (Ranges::default(), Ranges::default());
    for seen in partitions {
        let absent = seen.absent(written);
        let present = Ranges::from_iter(std::iter::once(start..end)).without(&absent);
        for (records, transactions) in [(absent, &mut incomplete), (present, &mut visible)] {
            records
                .iter()
                .for_each(|r| transactions.insert(r.start / RECORDS..r.end.div_ceil(RECORDS)));
        }
    }
    let invisible = incomplete.clone().without(&visible);
    incomplete.without(&invisible).within(known)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::judge::tests::{read, written};

    #[test]
    fn a_transaction_with_an_unknown_outcome_is_visible_everywhere_or_nowhere() {
        let written = written(&[(2, Outcome::Stored), (2, Outcome::Unknown), (2, Outcome::Stored)]);
        let judge = |a: &[u64], b: &[u64]| {
            let [a, b] = [a, b].map(|numbers| read(Seen::default(), numbers, &written));
            partial(&[&a, &b], &written).to_string()
        };
        let (all, without) = ([0, 1, 2, 3, 4, 5], [0, 1, 4, 5]);
        assert_eq!(judge(&all, &all), "");
        assert_eq!(judge(&without, &without), "");
        assert_eq!(judge(&all, &without), "1");
        assert_eq!(judge(&[0, 1, 3, 4, 5], &[0, 1, 3, 4, 5]), "1");
        assert_eq!(judge(&all, &[0, 1, 2, 3]), "2");
    }

    #[test]
    fn retention_and_a_hanging_transaction_do_not_look_partial() {
        let written = written(&[(8, Outcome::Stored)]);
        let trimmed = read(Seen::from(3), &[3, 4, 5, 6, 7], &written);
        let mut blocked = read(Seen::default(), &[0, 1, 2, 3, 4, 5], &written);
        blocked.block(9);
        assert_eq!(partial(&[&trimmed, &blocked], &written).to_string(), "");
    }
}
