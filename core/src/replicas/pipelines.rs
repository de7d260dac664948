//! When an idempotent producer's batch must be retried, so must those pipelined behind it.
//!
//! Producer state alone does not achieve that. A partition accepts any sequence from an unknown
//! producer (KIP-360), and librdkafka then reports the failed batch as delivered. A known producer
//! gets OUT_OF_ORDER_SEQUENCE_NUMBER, and librdkafka then repeats stored batches in a new epoch.

use crate::base::ConnId;
use crate::partition::producers::{Sequenced, next};
use sordini_btree::BTreeMap;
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
    /// None if it has failed.
    taken_by: Option<Leadership>,
}

/// The last batch of each stream, if it has failed or its producer has nothing committed yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pipelines {
    recent: BTreeMap<Stream, Last>,
    older: BTreeMap<Stream, Last>,
}

impl Pipelines {
    /// Whether a batch directly follows one that has failed, or that an election may have
    /// truncated. Its own retry does not, so no producer is locked out.
    pub fn overtakes(&self, stream: Stream, batch: Sequenced, (log, epoch): Leadership) -> bool {
        self.recent.get(&stream).or_else(|| self.older.get(&stream)).is_some_and(|last| {
            (last.batch.epoch, next(last.batch.last)) == (batch.epoch, batch.first)
                && last.taken_by.is_none_or(|(same, earlier)| same == log && earlier != epoch)
        })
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
    fn streams_are_bounded_and_end_with_their_connection() {
        let mut all = Pipelines::default();
        let (count, stream) = (STREAMS_MIN as i32, |index| Stream { index, ..STREAM });
        (0..=2 * count).for_each(|index| all.note(stream(index), batch(0), None));
        assert_eq!([0, count].map(|n| all.overtakes(stream(n), batch(1), LED)), [false, true]);
        all.connection_closed(STREAM.conn);
        assert!(all.recent.is_empty() && all.older.is_empty());
    }
}
