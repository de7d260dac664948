//! The committed transactions that may span the start of a tiered log's local part. Their records
//! in the chunks are not read, so only a producer's first local marker shows them. A marker that
//! ends no transaction changes nothing.

use crate::import::kafka::{KafkaLog, TieredCommits};
use sordini_wire::batch::{BatchView, Marker};
use std::collections::BTreeMap;

/// Each producer's first local marker; `None` if it commits no tiered record.
#[derive(Debug, Default)]
pub(super) struct Spanning(BTreeMap<i64, Option<Commit>>);

#[derive(Clone, Copy, Debug)]
struct Commit {
    epoch: i16,
    offset: u64,
    time_ms: i64,
}

impl Spanning {
    /// A local batch provably begins a transaction of this producer.
    pub fn begins(&mut self, producer: i64) {
        self.0.entry(producer).or_insert(None);
    }

    /// Takes a local marker.
    pub fn ends(&mut self, batch: &BatchView<'_>, marker: Marker) {
        let (epoch, offset) = (batch.producer_epoch(), batch.base_offset() as u64);
        let commit = Commit { epoch, offset, time_ms: batch.max_timestamp() };
        self.0.entry(batch.producer_id()).or_insert((marker == Marker::Commit).then_some(commit));
    }

    /// Adds the manifest's commits whose markers a lagging replica lacks. The leader of a log that
    /// ends with its chunks writes those itself.
    pub fn finish(&mut self, log: &KafkaLog) {
        let TieredCommits { at, epochs, .. } = &log.tiered_commits;
        for (producer, &epoch) in epochs.iter().filter(|_| (log.first()..log.end).contains(at)) {
            let commit = Commit { epoch, offset: u64::MAX, time_ms: i64::MAX };
            self.0.entry(*producer).or_insert(Some(commit));
        }
    }

    /// The producers and epochs of the markers from an offset on.
    pub fn omitted(&self, from: u64) -> BTreeMap<i64, i16> {
        let omitted = self.commits().filter(|(_, commit)| commit.offset >= from);
        omitted.map(|(producer, commit)| (producer, commit.epoch)).collect()
    }

    /// The producers of the markers after a time, unless the manifest shows that their
    /// transactions began after its end.
    pub fn after(&self, time_ms: i64, open: &TieredCommits) -> impl Iterator<Item = i64> {
        let is_late = move |(producer, commit): &(i64, Commit)| {
            commit.time_ms > time_ms
                && (commit.offset < open.at || open.epochs.contains_key(producer))
        };
        self.commits().filter(is_late).map(|(producer, _)| producer)
    }

    fn commits(&self) -> impl Iterator<Item = (i64, Commit)> {
        self.0.iter().filter_map(|(producer, commit)| Some((*producer, (*commit)?)))
    }
}
