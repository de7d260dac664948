//! Why a client may get an error: what the simulator did to clocks, disks and requests.
//!
//! A workload accepts fencing, eviction or a storage error only while one of these explains it.
//! Each acceptance is counted, so that a campaign shows how often it looked away.

use super::{Ledger, Part};
use crate::heap::{MS, Nanos};
use sordini_btree::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The rate of a correct clock, in parts per million.
const CORRECT_PACE: u64 = 1_000_000;

/// Brokers count in whole milliseconds, and may lose so many to rounding.
const ROUNDING_MS: u64 = 2;

/// How often each tolerance was used.
pub type Tolerated = BTreeMap<&'static str, u64>;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Causes {
    /// Requests that were corrupted in transit, by client and correlation ID.
    pub flipped: BTreeSet<(u32, i32)>,
    /// When a process last ended, or a leadership began or ended.
    pub failover_at: Nanos,
    /// The nodes that are shutting down. They end the joins that wait, before their process ends.
    pub stopping: BTreeSet<u32>,
    /// When a node last replaced segments by compacted ones.
    pub compacted_at: Option<Nanos>,
    /// Whether a disk was destroyed, or swapped for an older copy.
    pub has_lost_disk: bool,
    /// The lowest rate that any clock has had, if one has drifted.
    pub slowest_pace: Option<u64>,
    /// The partitions of a single node in which corrupt records were read.
    pub damaged: BTreeSet<(String, i32)>,
    /// By partition: the offsets of chunks that are lost for good. They count as damaged too.
    pub given_up: BTreeMap<(String, i32), Vec<Range<u64>>>,
    /// By node: until when it has lacked the keys of tiered storage.
    pub keyless: BTreeMap<u32, Nanos>,
    /// Whether the response at hand is a Fetch that has waited for the object store in vain.
    pub has_awaited_store: bool,
    /// What was accepted so far.
    pub tolerated: Tolerated,
}

impl Causes {
    /// Whether a node lacks the keys of tiered storage now.
    pub fn is_keyless(&self, node: u32) -> bool {
        self.keyless.get(&node) == Some(&Nanos::MAX)
    }

    /// Whether any node has lacked them since then.
    pub fn was_any_keyless(&self, since: Nanos) -> bool {
        self.keyless.values().any(|until| *until >= since)
    }
}

/// After how long idle state expires, ms. `None` if no expiry pass runs within a scenario.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expiry {
    /// Committed offsets.
    pub offsets_ms: Option<i64>,
    /// Producer IDs.
    pub producers_ms: Option<i64>,
    /// Transactional IDs.
    pub ids_ms: Option<i64>,
    /// Whether a producer ID may have expired while clients were at work.
    pub has_hit_producers: bool,
}

/// Requests that each take an identity from its last holder: InitProducerId for a transactional ID,
/// or the first JoinGroup of a static member's process.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    /// For each claim: the number of claims that had been sent when it ended.
    ended: Vec<Option<usize>>,
    /// How many more fences the claims without a response explain.
    delayed: u32,
}

impl Claims {
    /// A claim is sent. Returns its number.
    pub fn send(&mut self) -> usize {
        self.ended.push(None);
        self.ended.len() - 1
    }

    /// It got a response.
    pub fn answer(&mut self, claim: usize) {
        self.ended[claim] = Some(self.ended.len());
    }

    /// Its connection is gone. It may still arrive, abort a transaction and then take the identity.
    pub fn lose(&mut self, claim: usize) {
        self.answer(claim);
        self.delayed += 2;
    }

    /// Whether another claim may have taken effect after this one.
    pub fn has_rival(&mut self, claim: usize) -> bool {
        let overlaps = |(other, ended): (usize, &Option<usize>)| {
            other != claim && ended.is_none_or(|sent| sent > claim)
        };
        if self.ended.iter().enumerate().rev().any(overlaps) {
            return true;
        }
        let is_delayed = self.delayed > 0;
        self.delayed -= u32::from(is_delayed);
        is_delayed
    }
}

impl Ledger {
    /// Counts a tolerance if it applies, and returns whether it does.
    pub fn tolerates(&mut self, name: &'static str, applies: bool) -> bool {
        if applies {
            *self.causes.tolerated.entry(name).or_default() += 1;
        }
        applies
    }

    /// The least virtual time in which some broker's clock can advance by `ms`.
    pub fn soonest(&self, ms: u64) -> Nanos {
        ms.saturating_sub(ROUNDING_MS) * CORRECT_PACE / self.fastest_pace.max(CORRECT_PACE) * MS
    }

    /// The virtual time in which every broker's clock has advanced by `ms`.
    pub fn latest(&self, ms: u64) -> Nanos {
        let pace = self.causes.slowest_pace.map_or(CORRECT_PACE, |pace| pace.min(CORRECT_PACE));
        (ms + ROUNDING_MS) * MS * CORRECT_PACE / pace
    }

    /// Whether a broker's wall clock can have shown `limit_ms` or more for a span of virtual time.
    pub fn may_age(&self, span: Nanos, limit_ms: Option<i64>) -> bool {
        let age_ms = (span / MS + ROUNDING_MS) as i64 + self.ahead_ms + self.behind_ms;
        limit_ms.is_some_and(|limit_ms| age_ms >= limit_ms)
    }

    /// Whether a producer ID may have expired by now.
    pub fn may_have_expired_producers(&self, now: Nanos) -> bool {
        self.may_age(now, self.expiry.producers_ms)
    }

    /// The records of a lost chunk will not come back.
    pub fn give_up(&mut self, topic: &str, partition: i32, offsets: Range<u64>) {
        let known = self.causes.given_up.entry((topic.to_owned(), partition)).or_default();
        if !known.contains(&offsets) {
            known.push(offsets.clone());
            self.damage(topic, partition, 0, offsets);
        }
    }

    /// The first offset from this one on that was not given up.
    pub fn after_lost(&self, part: Part, mut offset: i64) -> i64 {
        let name = &self.topics[usize::from(part.topic.0)].name;
        let all =
            self.causes.given_up.iter().filter(|(of, _)| (&of.0, of.1) == (name, part.partition));
        let all = all.flat_map(|(_, all)| all);
        while let Some(lost) = all.clone().find(|lost| lost.contains(&(offset as u64))) {
            offset = lost.end as i64;
        }
        offset
    }

    /// Whether a reader at `position` may get `offset` next: only lost records lie between.
    pub fn is_next(&self, part: Part, position: i64, offset: i64) -> bool {
        offset == position || (position..=self.after_lost(part, position)).contains(&offset)
    }

    /// Whether corrupt records were read in any partition of a topic.
    pub fn is_topic_damaged(&self, topic: &str) -> bool {
        self.causes.damaged.iter().any(|(name, _)| name == topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_overlapping_or_lost_claim_is_a_rival() {
        let mut claims = Claims::default();
        let first = claims.send();
        claims.answer(first);
        let second = claims.send();
        assert!(claims.has_rival(first));
        claims.answer(second);
        assert!(!claims.has_rival(second));
        let (third, fourth) = (claims.send(), claims.send());
        claims.answer(third);
        claims.lose(fourth);
        assert!(claims.has_rival(third) && claims.has_rival(fourth));
        let fifth = claims.send();
        claims.answer(fifth);
        assert_eq!([(); 3].map(|()| claims.has_rival(fifth)), [true, true, false]);
    }

    #[test]
    fn a_drifting_clock_widens_both_bounds() {
        let mut ledger = Ledger::default();
        assert_eq!((ledger.soonest(102), ledger.latest(98)), (100 * MS, 100 * MS));
        (ledger.fastest_pace, ledger.causes.slowest_pace) = (2_000_000, Some(250_000));
        assert_eq!((ledger.soonest(102), ledger.latest(98)), (50 * MS, 400 * MS));
    }
}
