//! Limits the balancer's copies by their bytes: a node sends, and receives, two large ones at a
//! time or many small ones. A copy competes only with those that are at least as urgent.

use crate::base::balance::Goal;
use crate::metadata::NodeId;
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;

/// The slots of a node in each direction.
const SLOTS: u64 = 128;
/// What a copy takes that lasts a second or more at the throttled rate.
const LARGE: u64 = SLOTS / 2;
/// Even an empty partition costs metadata records and syncs, which compete with producers.
const SMALL: u64 = 2;

/// The order in which copies get their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::controller) enum Urgency {
    Repair,
    Relief,
    Ordinary,
}

impl Urgency {
    pub fn of(goal: Option<Goal>) -> Urgency {
        match goal {
            Some(Goal::Replication) => Urgency::Repair,
            Some(Goal::DiskSpace) => Urgency::Relief,
            _ => Urgency::Ordinary,
        }
    }
}

/// One end of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    Sender(NodeId),
    Receiver(NodeId),
}

/// The slots that are taken in one tick.
pub(super) struct Slots {
    copy_rate: u64,
    /// As each urgency sees them.
    taken: BTreeMap<End, [u64; 3]>,
}

impl Slots {
    pub fn new(copy_rate: u64) -> Slots {
        Slots { copy_rate: copy_rate.max(1), taken: BTreeMap::new() }
    }

    fn cost(&self, bytes: u64) -> u64 {
        let least = mutant!(Z08, SMALL, LARGE);
        bytes.saturating_mul(LARGE).div_ceil(self.copy_rate).clamp(least, LARGE)
    }

    /// Counts a copy that is running.
    pub fn take(&mut self, ends: &[End], urgency: Urgency, bytes: u64) {
        let cost = self.cost(bytes);
        for end in ends {
            let taken = self.taken.entry(*end).or_default();
            taken[urgency as usize..].iter_mut().for_each(|taken| *taken += cost);
        }
    }

    /// Whether a copy may begin. If not, it holds the ends that it waits for, since small copies
    /// would otherwise overtake it for ever.
    pub fn try_take(&mut self, ends: &[End], urgency: Urgency, bytes: u64) -> bool {
        let cost = self.cost(bytes);
        let is_full =
            |end: &End| self.taken.get(end).is_some_and(|t| t[urgency as usize] + cost > SLOTS);
        let full: Vec<End> = ends.iter().copied().filter(is_full).collect();
        self.take(if full.is_empty() { ends } else { &full }, urgency, bytes);
        full.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::Urgency::{Ordinary, Relief, Repair};
    use super::*;

    const ENDS: [End; 2] = [End::Sender(NodeId(1)), End::Receiver(NodeId(2))];

    #[test]
    fn slots_are_counted_in_bytes_and_by_urgency() {
        // What was offered before; the next copies; and how many of those begin.
        let table = [
            (vec![], (Repair, 0), 64),
            (vec![], (Repair, 250), 8),
            (vec![], (Repair, u64::MAX), 2),
            (vec![(Repair, 5000)], (Repair, 1), 32),
            (vec![(Ordinary, 5000); 2], (Relief, 5000), 2),
            (vec![(Relief, 5000); 2], (Repair, 5000), 2),
            (vec![(Repair, 5000); 2], (Ordinary, 1), 0),
            (vec![(Repair, 1), (Repair, 5000), (Repair, 5000)], (Repair, 1), 0),
        ];
        for (before, (urgency, bytes), expected) in table {
            let mut slots = Slots::new(1000);
            for (urgency, bytes) in &before {
                slots.try_take(&ENDS, *urgency, *bytes);
            }
            let begun = (0..100).filter(|_| slots.try_take(&ENDS, urgency, bytes)).count();
            assert_eq!(begun, expected, "{urgency:?} of {bytes} bytes after {before:?}");
        }
    }
}
