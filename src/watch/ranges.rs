//! Sets of record numbers, stored as ranges.

use std::fmt;
use std::ops::Range;

/// The most ranges that a long run keeps in one set.
pub const RANGES_MAX: usize = 1024;
/// The most ranges that are displayed.
const SHOWN_MAX: usize = 10;

/// Sorted ranges that are not empty and do not touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranges(Vec<Range<u64>>);

impl Ranges {
    pub fn insert(&mut self, new: Range<u64>) {
        if new.is_empty() {
            return;
        }
        let from = self.0.partition_point(|range| range.end < new.start);
        let to = self.0.partition_point(|range| range.start <= new.end);
        let join =
            |all: Range<u64>, one: &Range<u64>| all.start.min(one.start)..all.end.max(one.end);
        let joined = self.0[from..to].iter().fold(new, join);
        self.0.splice(from..to, [joined]);
    }

    pub fn remove(&mut self, old: Range<u64>) {
        let from = self.0.partition_point(|range| range.end <= old.start);
        let to = self.0.partition_point(|range| range.start < old.end);
        if from < to && !old.is_empty() {
            let rest = [self.0[from].start..old.start, old.end..self.0[to - 1].end];
            self.0.splice(from..to, rest.into_iter().filter(|range| !range.is_empty()));
        }
    }

    /// Adds numbers, and keeps only the lowest [`RANGES_MAX`] ranges.
    pub fn note(&mut self, ranges: impl IntoIterator<Item = Range<u64>>) {
        ranges.into_iter().for_each(|range| self.insert(range));
        self.0.truncate(RANGES_MAX);
    }

    /// Removes the lowest range if there are more than [`RANGES_MAX`].
    pub fn pop_excess(&mut self) -> Option<Range<u64>> {
        (self.0.len() > RANGES_MAX).then(|| self.0.remove(0))
    }

    /// Adds numbers, and fills the lowest gap if there are more than [`RANGES_MAX`] ranges.
    pub fn cover(&mut self, new: Range<u64>) {
        self.insert(new);
        if let Some(lowest) = self.pop_excess() {
            self.0[0].start = lowest.start;
        }
    }

    pub fn without(mut self, other: &Ranges) -> Ranges {
        other.iter().for_each(|range| self.remove(range));
        self
    }

    pub fn within(mut self, bounds: Range<u64>) -> Ranges {
        self.remove(0..bounds.start);
        self.remove(bounds.end..u64::MAX);
        self
    }

    pub fn contains(&self, number: u64) -> bool {
        let after = self.0.partition_point(|range| range.end <= number);
        self.0.get(after).is_some_and(|range| range.contains(&number))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = Range<u64>> + '_ {
        self.0.iter().cloned()
    }
}

impl FromIterator<Range<u64>> for Ranges {
    fn from_iter<I: IntoIterator<Item = Range<u64>>>(ranges: I) -> Ranges {
        let mut all = Ranges::default();
        ranges.into_iter().for_each(|range| all.insert(range));
        all
    }
}

/// As `3-5 9`.
impl fmt::Display for Ranges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.iter().take(SHOWN_MAX).map(|range| match (range.start, range.end - 1) {
            (first, last) if first == last => first.to_string(),
            (first, last) => format!("{first}-{last}"),
        });
        let more = if self.0.len() > SHOWN_MAX { " ..." } else { "" };
        write!(f, "{}{more}", shown.collect::<Vec<_>>().join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_insertion_and_removal_agrees_with_a_bit_set() {
        const BITS: u64 = 7;
        let of = |bits: u64| -> Ranges {
            (0..BITS).filter(|n| bits >> n & 1 == 1).map(|n| n..n + 1).collect()
        };
        assert_eq!(of(0b1011101).to_string(), "0 2-4 6");
        for bits in 0..1 << BITS {
            assert!((0..BITS).all(|n| of(bits).contains(n) == (bits >> n & 1 == 1)));
            for (start, end) in (0..=BITS).flat_map(|a| (0..=BITS).map(move |b| (a, b))) {
                let mask: u64 = (start..end).map(|n| 1 << n).sum();
                let (mut more, mut fewer) = (of(bits), of(bits));
                more.insert(start..end);
                fewer.remove(start..end);
                assert_eq!((more, fewer), (of(bits | mask), of(bits & !mask)));
                assert_eq!(of(bits).within(start..end), of(bits & mask));
            }
        }
    }
}
