//! The transactions that may span the start of a tiered log's local part. Their records in the
//! chunks are not read, so only a producer's first local marker shows them. A marker that ends no
//! transaction changes nothing.

use crate::import::kafka::{KafkaLog, TieredCommits};
use sordini_wire::batch::{BatchView, Marker};
use std::collections::BTreeMap;

/// Each producer's first local marker; `None` if it ends no tiered record's transaction.
#[derive(Debug, Default)]
pub(super) struct Spanning(BTreeMap<i64, Option<End>>);

#[derive(Clone, Copy, Debug)]
struct End {
    marker: Marker,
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
        let end = End { marker, epoch, offset, time_ms: batch.max_timestamp() };
        self.0.entry(batch.producer_id()).or_insert(Some(end));
    }

    /// Adds the manifest's markers that a lagging replica lacks. The leader of a log that ends
    /// with its chunks writes those itself.
    pub fn finish(&mut self, log: &KafkaLog) {
        let TieredCommits { at, epochs, aborts, .. } = &log.tiered_commits;
        if !(log.first()..log.end).contains(at) {
            return;
        }
        let commits = epochs.iter().map(|(producer, epoch)| (*producer, *epoch, Marker::Commit));
        let aborts = aborts.iter().map(|(producer, epoch)| (*producer, *epoch, Marker::Abort));
        for (producer, epoch, marker) in commits.chain(aborts) {
            let end = End { marker, epoch, offset: u64::MAX, time_ms: i64::MAX };
            self.0.entry(producer).or_insert(Some(end));
        }
    }

    /// The markers from an offset on, with their epochs, by producer.
    pub fn omitted(&self, from: u64) -> BTreeMap<i64, (Marker, i16)> {
        let omitted = self.markers().filter(|(_, end)| end.offset >= from);
        omitted.map(|(producer, end)| (producer, (end.marker, end.epoch))).collect()
    }

    /// The producers of the commit markers after a time, unless the manifest shows that their
    /// transactions began after its end.
    pub fn commits_after(&self, time_ms: i64, open: &TieredCommits) -> impl Iterator<Item = i64> {
        let is_late = move |(producer, end): &(i64, End)| {
            end.marker == Marker::Commit
                && end.time_ms > time_ms
                && (end.offset < open.at || open.epochs.contains_key(producer))
        };
        self.markers().filter(is_late).map(|(producer, _)| producer)
    }

    fn markers(&self) -> impl Iterator<Item = (i64, End)> {
        self.0.iter().filter_map(|(producer, end)| Some((*producer, (*end)?)))
    }
}
