//! The pending markers of a manifest that a claim has truncated.
//!
//! Chunks end at the last stable offset, so an upload knows the outcome of each transaction in them.
//! A log that has lost uploaded records can end inside transactions that are undecided again. The
//! leader lists those at once, and their outcomes as soon as they are committed.

use crate::metadata::FeatureLevel;
use crate::metadata::remote::{Change, Manifest, PendingMarker};
use crate::partition::transactions::Transactions;
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Offset};

/// The transactions that were open before a claim: by producer, its epoch and their first offset.
type Inherited = BTreeMap<i64, (i16, Offset)>;

/// What the markers of a led partition need.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Markers {
    /// All have their outcome.
    Settled,
    /// Until they are settled, the log must keep the records that will tell the outcome.
    Pending(Option<Change>),
}

pub(super) fn assess(replicas: &mut Replicas, log: LogId) -> Markers {
    let Some(partition) = replicas.partitions.get(&log) else { return Markers::Settled };
    let (Some(led), Some(manifest)) =
        (partition.leadership(), replicas.metadata.manifest(partition.place()))
    else {
        return Markers::Settled;
    };
    let (mut inherited, mut markers) = (led.inherited.clone(), Markers::Settled);
    if !partition.has_claimed() {
        for id in partition.transactions.open() {
            let epoch = partition.producers.seen(id).map_or(0, |seen| seen.epoch);
            let first = partition.transactions.first_of(id).filter(|first| *first < manifest.end);
            if let Some(first) = first {
                inherited.entry(id).or_insert((epoch, first));
            }
        }
    } else if replicas.metadata.feature_level() >= FeatureLevel::STORE_REPAIR {
        let local = (partition.start(), partition.last_stable_offset());
        markers = judge(manifest, &inherited, &partition.transactions, local);
    }
    if partition.has_claimed() && markers == Markers::Settled {
        inherited.clear();
    }
    if inherited != led.inherited {
        replicas.partitions.leadership_mut(log).expect("it leads").inherited = inherited;
    }
    markers
}

/// `start` and `stable` are the local log's start offset and last stable offset.
fn judge(
    manifest: &Manifest,
    inherited: &Inherited,
    transactions: &Transactions,
    (start, stable): (Offset, Offset),
) -> Markers {
    let (end, mut markers) = (manifest.end, manifest.markers.clone());
    if manifest.chunks.is_empty() {
        return Markers::Settled;
    }
    for (&producer_id, &(producer_epoch, first)) in inherited {
        if first < end && markers.iter().all(|known| known.producer_id != producer_id) {
            let (is_aborted, is_open) = (false, true);
            markers.push(PendingMarker { producer_id, producer_epoch, is_aborted, is_open });
        }
    }
    let aborted = &transactions.aborted;
    for marker in markers.iter_mut().filter(|marker| marker.is_open && stable >= end) {
        let mut spanning = aborted.between(end, end);
        // A log that has lost the transaction again has written an abort marker for it.
        marker.is_aborted = spanning.any(|one| one.producer_id == marker.producer_id)
            || start >= end && !inherited.contains_key(&marker.producer_id);
        // The next upload settles it if the index of aborted transactions is not loaded.
        marker.is_open = !marker.is_aborted && aborted.missing(end, end).is_some();
    }
    match markers == manifest.markers {
        true if stable >= end || markers.iter().all(|marker| !marker.is_open) => Markers::Settled,
        true => Markers::Pending(None),
        false => Markers::Pending(Some(Change::Markers { markers })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::remote::Chunk;

    /// A manifest that was truncated at 20, and a log in which three transactions were open then.
    fn truncated() -> (Manifest, Inherited, Transactions) {
        let chunks = vec![Chunk { next: Offset(30), bytes: 1, ..Chunk::default() }];
        let mut manifest = Manifest { end: Offset(30), chunks, ..Manifest::default() };
        manifest.truncate(Offset(20));
        let (mut inherited, mut transactions) = (Inherited::new(), Transactions::default());
        for (id, first) in [(7, 10), (8, 15), (9, 20)] {
            transactions.wrote(id, Offset(first));
            inherited.insert(id, (0, Offset(first)));
        }
        (manifest, inherited, transactions)
    }

    /// Commits the proposal. Returns each producer, whether it is open, and whether it has aborted.
    fn commit(manifest: &mut Manifest, proposal: Markers) -> Vec<(i64, bool, bool)> {
        let Markers::Pending(Some(Change::Markers { markers })) = proposal else {
            panic!("{proposal:?}")
        };
        manifest.markers = markers;
        manifest.markers.iter().map(|m| (m.producer_id, m.is_open, m.is_aborted)).collect()
    }

    #[test]
    fn transactions_across_a_truncation_are_listed_and_then_get_their_outcomes() {
        let (mut manifest, inherited, mut log) = truncated();
        let open = (Offset(0), Offset(10));
        let listed = judge(&manifest, &inherited, &log, open);
        assert_eq!(commit(&mut manifest, listed), [(7, true, false), (8, true, false)]);
        assert_eq!(judge(&manifest, &inherited, &log, open), Markers::Pending(None));

        log.ended(7, Offset(21), false);
        log.ended(8, Offset(22), true);
        // A later transaction of the same producer has another outcome.
        log.wrote(8, Offset(23));
        log.ended(8, Offset(24), false);
        // The next leader has only the manifest's list.
        let (none, decided) = (Inherited::new(), (Offset(0), Offset(20)));
        let outcomes = judge(&manifest, &none, &log, decided);
        assert_eq!(commit(&mut manifest, outcomes), [(7, false, true), (8, false, false)]);
        assert_eq!(judge(&manifest, &none, &log, decided), Markers::Settled);
    }

    #[test]
    fn a_transaction_that_ends_before_the_claim_is_listed_too() {
        let (mut manifest, inherited, mut log) = truncated();
        log.ended(7, Offset(21), true);
        log.ended(8, Offset(22), false);
        let listed = judge(&manifest, &inherited, &log, (Offset(0), Offset(20)));
        assert_eq!(commit(&mut manifest, listed), [(7, false, false), (8, false, true)]);
    }

    #[test]
    fn an_undecided_transaction_is_aborted_if_the_log_is_lost() {
        let (mut manifest, inherited, log) = truncated();
        let listed = judge(&manifest, &inherited, &log, (Offset(0), Offset(10)));
        commit(&mut manifest, listed);
        let empty = Transactions::default();
        let outcomes = judge(&manifest, &Inherited::new(), &empty, (Offset(20), Offset(22)));
        assert_eq!(commit(&mut manifest, outcomes), [(7, false, true), (8, false, true)]);
    }
}
