//! When an idempotent producer's batch must be retried, so must those pipelined behind it.
//!
//! Producer state alone does not achieve that. A partition accepts any sequence from an unknown
//! producer (KIP-360), and librdkafka then reports the failed batch as delivered. A known producer
//! gets OUT_OF_ORDER_SEQUENCE_NUMBER, and librdkafka then repeats stored batches in a new epoch.
//!
//! After a leader change, Java's producer sends new batches to the new leader while its first ones
//! still wait at the old one. So a successor *doubts* an unknown producer that does not start at
//! sequence 0, and has it retry once. Clients retry in order, so the retry overtakes nothing.

use crate::base::ConnId;
use crate::partition::producers::{Sequenced, next};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId};

/// At least so many of the most recent streams are remembered, and at most twice as many.
const STREAMS_MIN: usize = 16_384;

/// The batches of one producer for one partition, on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stream {
    pub conn: ConnId,
    pub producer_id: i64,
    /// A checksum of its name or ID: this node may not know the topic yet.
    pub topic: u32,
    pub index: i32,
}

/// A log that this node leads, and its epoch.
pub(crate) type Leadership = (LogId, Epoch);

#[derive(Clone, Copy, Debug)]
struct Last {
    batch: Sequenced,
    /// None if it has failed, and may be retried.
    taken_by: Option<Leadership>,
}

/// The last batch of each stream, if it has failed or its producer has nothing committed yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pipelines {
    recent: BTreeMap<Stream, Last>,
    older: BTreeMap<Stream, Last>,
    /// The batches that were doubted, recent ones first. A retry may use another connection.
    doubted: [BTreeSet<Doubted>; 2],
}

/// A batch by its log, producer ID, epoch and first sequence number.
type Doubted = (LogId, i64, i16, i32);

fn doubted(batch: Sequenced, log: LogId) -> Doubted {
    (log, batch.producer_id, batch.epoch, batch.first)
}

impl Pipelines {
    /// Whether a batch directly follows one that has failed, or that an election may have
    /// truncated. Its own retry does not, so no producer is locked out.
    pub fn overtakes(&self, stream: Stream, batch: Sequenced, (log, epoch): Leadership) -> bool {
        self.predecessor(stream, batch).is_some_and(|last| {
            last.taken_by.is_none_or(|(same, earlier)| same == log && earlier != epoch)
        })
    }

    /// The stream's last batch, if this one directly follows it.
    fn predecessor(&self, stream: Stream, batch: Sequenced) -> Option<&Last> {
        let last = self.recent.get(&stream).or_else(|| self.older.get(&stream));
        last.filter(|last| (last.batch.epoch, next(last.batch.last)) == (batch.epoch, batch.first))
    }

    /// Whether an unknown producer's batch comes for the first time, with predecessors that this
    /// connection has not seen.
    pub fn doubts(&self, stream: Stream, batch: Sequenced, log: LogId) -> bool {
        batch.first != 0
            && self.predecessor(stream, batch).is_none()
            && !self.doubted.iter().any(|all| all.contains(&doubted(batch, log)))
    }

    pub fn note_doubt(&mut self, batch: Sequenced, log: LogId) {
        if self.doubted[0].len() >= STREAMS_MIN {
            self.doubted[1] = std::mem::take(&mut self.doubted[0]);
        }
        self.doubted[0].insert(doubted(batch, log));
    }

    /// A batch for the partition with this index has failed after it had waited for a worker.
    pub fn fail(&mut self, conn: ConnId, index: i32, batch: Sequenced) {
        let first = Stream { conn, producer_id: batch.producer_id, topic: 0, index: i32::MIN };
        let last = Stream { topic: u32::MAX, index: i32::MAX, ..first };
        for streams in [&mut self.recent, &mut self.older] {
            for (stream, known) in streams.range_mut(first..=last) {
                if stream.index == index && known.batch == batch {
                    known.taken_by = None;
                }
            }
        }
    }

    pub fn note(&mut self, stream: Stream, batch: Sequenced, taken_by: Option<Leadership>) {
        if self.recent.len() >= STREAMS_MIN {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(stream, Last { batch, taken_by });
    }

    pub fn remove(&mut self, stream: Stream) {
        self.recent.remove(&stream);
        self.older.remove(&stream);
    }

    pub fn connection_closed(&mut self, conn: ConnId) {
        let first = Stream { conn, producer_id: i64::MIN, topic: 0, index: i32::MIN };
        for streams in [&mut self.recent, &mut self.older] {
            while let Some((&stream, _)) = streams.range(first..).next()
                && stream.conn == conn
            {
                streams.remove(&stream);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STREAM: Stream = Stream { conn: ConnId(1), producer_id: 7, topic: 0, index: 0 };
    const LED: Leadership = (LogId(1), Epoch(1));

    fn batch(first: i32) -> Sequenced {
        Sequenced { producer_id: 7, epoch: 0, first, last: first }
    }

    #[test]
    fn a_batch_may_be_lost_by_an_election_but_not_by_a_new_topic() {
        let mut all = Pipelines::default();
        all.note(STREAM, batch(i32::MAX), Some(LED));
        let now = [LED, (LogId(1), Epoch(3)), (LogId(2), Epoch(3))];
        assert_eq!(now.map(|led| all.overtakes(STREAM, batch(0), led)), [false, true, false]);
    }

    #[test]
    fn a_batch_without_its_predecessor_is_doubted_once_on_any_connection() {
        let (mut all, log) = (Pipelines::default(), LED.0);
        assert_eq!([0, 1].map(|first| all.doubts(STREAM, batch(first), log)), [false, true]);
        all.note_doubt(batch(1), log);
        all.note(STREAM, batch(1), Some(LED));
        let other = Stream { conn: ConnId(2), ..STREAM };
        assert_eq!([1, 2].map(|first| all.doubts(other, batch(first), log)), [false, true]);
        assert!(!all.doubts(STREAM, batch(2), log) && !all.overtakes(STREAM, batch(2), LED));
        all.fail(STREAM.conn, STREAM.index, batch(1));
        assert!(all.overtakes(STREAM, batch(2), LED));
    }

    #[test]
    fn streams_are_bounded_and_end_with_their_connection() {
        let mut all = Pipelines::default();
        let (count, stream) = (STREAMS_MIN as i32, |index| Stream { index, ..STREAM });
        (0..=2 * count).for_each(|index| all.note(stream(index), batch(0), None));
        assert_eq!([0, count].map(|n| all.overtakes(stream(n), batch(1), LED)), [false, true]);
        all.connection_closed(STREAM.conn);
        assert!(all.recent.is_empty() && all.older.is_empty());
    }
}
