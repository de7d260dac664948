//! A pass over a large map in slices, so that no turn of the event loop grows with the map.

use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use std::ops::Bound::{self, Excluded, Unbounded};

/// The pause between two slices, ms. Requests are served meanwhile.
const PAUSE_MS: u64 = 1;

/// The position of a pass. Keys that are added behind it are visited, others wait for the next.
#[derive(Clone, Debug)]
pub(crate) struct Scan<K> {
    /// Where and when it continues; `None` between passes.
    next: Option<(Bound<K>, Mono)>,
}

impl<K> Default for Scan<K> {
    fn default() -> Self {
        Scan { next: None }
    }
}

/// A sorted collection.
pub(crate) trait Keys<K> {
    /// At most `count` keys from this bound on.
    fn keys_from(&self, from: Bound<&K>, count: usize) -> Vec<K>;
}

impl<K: Ord + Clone, V> Keys<K> for BTreeMap<K, V> {
    fn keys_from(&self, from: Bound<&K>, count: usize) -> Vec<K> {
        self.range::<K, _>((from, Unbounded)).take(count).map(|(key, _)| key.clone()).collect()
    }
}

impl<K: Ord + Clone> Keys<K> for BTreeSet<K> {
    fn keys_from(&self, from: Bound<&K>, count: usize) -> Vec<K> {
        self.range::<K, _>((from, Unbounded)).take(count).cloned().collect()
    }
}

impl<K: Ord + Clone> Scan<K> {
    /// Begins a pass, in place of any that is running.
    pub fn restart(&mut self, now: Mono) {
        self.next = Some((Unbounded, now));
    }

    pub fn is_running(&self) -> bool {
        self.next.is_some()
    }

    /// When the next slice is due.
    pub fn deadline(&self) -> Option<Mono> {
        self.next.as_ref().map(|(_, at)| *at)
    }

    /// The next slice of at most `count` keys, if one is due. The pass ends with its last slice.
    pub fn next(&mut self, keys: &impl Keys<K>, count: usize, now: Mono) -> Option<Vec<K>> {
        let (from, _) = self.next.take_if(|(_, at)| *at <= now)?;
        let mut slice = keys.keys_from(from.as_ref(), count.saturating_add(1));
        if slice.len() > count {
            slice.truncate(count);
            self.next = slice.last().map(|last| (Excluded(last.clone()), now.after_ms(PAUSE_MS)));
        }
        Some(slice)
    }

    /// The next slice of passes that follow each other without a pause, for a periodic caller.
    pub fn rotate(&mut self, keys: &impl Keys<K>, count: usize) -> Vec<K> {
        let from = self.next.take().map_or(Unbounded, |(from, _)| from);
        self.next = Some((from, Mono(0)));
        self.next(keys, count, Mono(0)).expect("it is due")
    }
}

/// A pass that begins once in an interval.
#[derive(Clone, Debug)]
pub(crate) struct Periodic<K> {
    scan: Scan<K>,
    /// When the next pass begins, unless the last is still running.
    pub due: Mono,
}

impl<K> Default for Periodic<K> {
    fn default() -> Self {
        Periodic { scan: Scan::default(), due: Mono(0) }
    }
}

impl<K: Ord + Clone> Periodic<K> {
    pub fn deadline(&self) -> Mono {
        self.scan.deadline().unwrap_or(self.due)
    }

    /// The keys to visit now.
    pub fn next(&mut self, keys: &impl Keys<K>, count: usize, now: Mono, every_ms: u64) -> Vec<K> {
        if self.due <= now && !self.scan.is_running() {
            self.due = now.after_ms(every_ms);
            self.scan.restart(now);
        }
        self.scan.next(keys, count, now).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_visits_each_key_once_and_pauses_between_slices() {
        let (mut keys, mut scan) = (BTreeSet::from([1, 2, 3, 4]), Scan::default());
        let [start, later] = [0, PAUSE_MS].map(|ms| Mono(0).after_ms(ms));
        assert_eq!(scan.next(&keys, 2, start), None);
        scan.restart(start);
        assert_eq!(scan.next(&keys, 2, start), Some(vec![1, 2]));
        assert_eq!((scan.next(&keys, 2, start), scan.deadline()), (None, Some(later)));
        keys.remove(&2);
        assert_eq!(scan.next(&keys, 2, later), Some(vec![3, 4]));
        assert!(!scan.is_running());
    }

    #[test]
    fn a_rotation_starts_again_at_the_end() {
        let (keys, mut scan) = (BTreeSet::from([1, 2, 3]), Scan::default());
        assert_eq!([(); 3].map(|()| scan.rotate(&keys, 2)), [vec![1, 2], vec![3], vec![1, 2]]);
    }

    #[test]
    fn a_pass_that_outlasts_its_interval_is_completed() {
        let (keys, mut periodic) = (BTreeSet::from([1, 2, 3]), Periodic::default());
        let visits = (0..4).flat_map(|ms| periodic.next(&keys, 1, Mono(0).after_ms(ms), 1));
        assert_eq!(visits.collect::<Vec<_>>(), [1, 2, 3, 1]);
    }
}
