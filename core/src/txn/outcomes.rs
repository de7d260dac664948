//! What a coordinator can prove about a transaction that is open in a partition.
//!
//! The state of a transactional id describes only its last transaction. So the coordinator also
//! keeps the last marker for each partition, from every decision that its log still contains.

use super::messages::{End, Marker, Place};
use super::saved::Saved;
use super::trace::{Commit, History};
use super::{OWN_EPOCHS, Producer, Status, Transactions};
use sordini_btree::BTreeMap;
use sordini_wire::primitive::Str;

/// A transactional id's earlier markers are forgotten when there are more than this.
const MARKERS_MAX: usize = 4096;

/// A partition leader's question about a transaction that is open in its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The producer, with the epoch of the transaction's batches.
    pub producer: Producer,
    /// The partition.
    pub place: Place,
    /// Correlates the response.
    pub number: u64,
}

/// The response to a [`Question`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Outcome {
    /// It is not decided yet.
    Ongoing,
    /// It is decided. If it `is_complete`, the coordinator sends no further marker.
    Decided { end: End, is_complete: bool },
    /// It belongs to this transactional id, whose log no longer contains the decision.
    Forgotten(Str),
    /// These partitions of `__transaction_state` do not know the producer.
    NotHere(Vec<i32>),
}

/// The last marker that was decided for each partition, by transactional id.
#[derive(Clone, Debug, Default)]
pub(super) struct Decisions {
    by_id: BTreeMap<Str, BTreeMap<Place, Decided>>,
    markers: usize,
    pub history: History,
}

#[derive(Clone, Debug)]
struct Decided {
    marker: Marker,
    /// It differs from the marker if that aborts.
    commit: Option<Commit>,
}

impl Decisions {
    /// Records the decision in a state, if it has one.
    pub fn note(&mut self, id: &Str, saved: &Saved) {
        if !saved.status.is_ending() {
            return;
        }
        if self.by_id.get(id).is_some_and(|markers| markers.len() > MARKERS_MAX) {
            self.forget(id);
        }
        let (markers, marker) = (self.by_id.entry(id.clone()).or_default(), saved.marker());
        let commit = Commit { producer_id: saved.producer.id, at: self.history.position };
        self.markers -= markers.len();
        for place in &saved.partitions {
            let first = Decided { marker: marker.clone(), commit: None };
            let decided = markers.entry(place.clone()).or_insert(first);
            decided.marker = marker.clone();
            if marker.commits
                && let Some(earlier) = decided.commit.replace(commit)
                && earlier.producer_id != commit.producer_id
            {
                self.history.retire(place.clone(), earlier);
            }
        }
        self.markers += markers.len();
    }

    pub fn forget(&mut self, id: &Str) {
        for (place, Decided { commit, .. }) in self.by_id.remove(id).unwrap_or_default() {
            self.markers -= 1;
            if let Some(commit) = commit {
                self.history.retire(place, commit);
            }
        }
    }

    /// The last commit of each transactional id to each partition.
    pub fn commits(&self) -> impl Iterator<Item = (&Place, &Commit)> {
        let all = self.by_id.values().flat_map(|markers| markers.iter());
        all.filter_map(|(place, decided)| Some((place, decided.commit.as_ref()?)))
    }

    pub fn memory(&self) -> u64 {
        (self.markers * super::saved::PARTITION_BYTES) as u64
    }
}

impl Saved {
    /// The marker of the last transaction, once it is decided.
    pub(super) fn marker(&self) -> Marker {
        let commits = matches!(self.status, Status::PrepareCommit | Status::CompleteCommit);
        Marker { producer: self.producer, commits, version: self.version }
    }
}

impl Marker {
    /// Whether this can be the marker of a transaction whose batches `writer` wrote.
    pub fn can_end(&self, writer: Producer) -> bool {
        let own_epochs = self.version >= OWN_EPOCHS;
        self.producer.id == writer.id
            && match i32::from(self.producer.epoch) - i32::from(writer.epoch) {
                0 => !own_epochs,
                // An abort that fences the producer bumps the epoch in every version.
                1 => own_epochs || !self.commits,
                _ => false,
            }
    }
}

impl Transactions {
    /// The outcome of a transaction; `None` if no transactional id here has its producer.
    pub fn outcome(&self, question: &Question, coordinator_epoch: i32) -> Option<Outcome> {
        let Question { producer, place, .. } = question;
        let has_id = |saved: &Saved| [saved.producer.id, saved.previous_id].contains(&producer.id);
        let (id, saved) = self.all().find(|(_, saved)| has_id(saved))?;
        let is_current = saved.partitions.contains(place) && !saved.is_at_rest();
        let is_ending = is_current && saved.status.is_ending();
        if is_current && !is_ending && saved.producer == *producer {
            return Some(Outcome::Ongoing);
        }
        // The epoch identifies a transaction only if it has its own. An abort does not show that:
        // a timeout bumps the epoch of older producers too.
        let has_own_epoch = saved.status == Status::CompleteCommit && saved.version >= OWN_EPOCHS;
        let last = (is_ending || has_own_epoch).then(|| saved.marker());
        let earlier = self.decisions.by_id.get(id).and_then(|markers| markers.get(place));
        let earlier = earlier.map(|decided| decided.marker.clone());
        let Some(marker) = last.into_iter().chain(earlier).find(|m| m.can_end(*producer)) else {
            return Some(Outcome::Forgotten(id.clone()));
        };
        let decided = self.through(id);
        let end = End { id: id.clone(), place: place.clone(), marker, coordinator_epoch, decided };
        Some(Outcome::Decided { end, is_complete: !is_ending })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Status::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit};

    /// The outcome of what producer 7 wrote to partition 0 in epoch 3, after a log of states with
    /// their epochs and partitions.
    fn outcome(version: i16, log: &[(Status, i16, Option<i32>)]) -> &'static str {
        let mut coordinator = Transactions::default();
        for &(status, epoch, partition) in log {
            let partitions = partition.iter().map(|index| ("t".into(), *index)).collect();
            let producer = Producer { id: 7, epoch };
            let saved = Saved { producer, status, partitions, version, ..Saved::new(7) };
            let record = saved.record(&"id".into());
            coordinator.replay(Some(record.key), record.value);
        }
        let producer = Producer { id: 7, epoch: 3 };
        match coordinator.outcome(&Question { producer, place: ("t".into(), 0), number: 1 }, 0) {
            Some(Outcome::Ongoing) => "ongoing",
            Some(Outcome::Decided { end, .. }) if end.marker.commits => "commit",
            Some(Outcome::Decided { .. }) => "abort",
            Some(Outcome::Forgotten(_)) => "unknown",
            Some(Outcome::NotHere(_)) | None => "not here",
        }
    }

    #[test]
    fn a_decision_survives_later_transactions_in_other_partitions() {
        let log = [
            (Ongoing, 3, Some(0)),
            (PrepareAbort, 3, Some(0)),
            (CompleteAbort, 3, None),
            (PrepareCommit, 3, Some(1)),
            (CompleteCommit, 3, None),
            (Empty, 4, None),
            (Ongoing, 4, Some(0)),
        ];
        assert_eq!(outcome(0, &[]), "not here");
        assert_eq!(outcome(0, &log[..1]), "ongoing");
        (2..=log.len()).for_each(|len| assert_eq!(outcome(0, &log[..len]), "abort", "{len}"));
    }

    #[test]
    fn a_compacted_log_decides_only_what_the_epoch_proves() {
        assert_eq!(outcome(OWN_EPOCHS, &[(CompleteCommit, 4, None)]), "commit");
        assert_eq!(outcome(OWN_EPOCHS, &[(CompleteCommit, 5, None)]), "unknown");
        assert_eq!(outcome(OWN_EPOCHS, &[(CompleteAbort, 4, None)]), "unknown");
        assert_eq!(outcome(OWN_EPOCHS, &[(PrepareAbort, 5, Some(0))]), "unknown");
        assert_eq!(outcome(0, &[(CompleteCommit, 3, None)]), "unknown");
    }
}
