//! Counts the disks that have a record when its producer gets the acknowledgement.

use crate::check::COPIES;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::Place;
use crate::world::World;
use sordini_btree::BTreeMap;
use sordini_log::LogId;

/// The sizes of each log's replica sets over time. They cap `min.insync.replicas`.
#[derive(Clone, Debug, Default)]
pub(super) struct Voters(BTreeMap<LogId, Vec<Version>>);

#[derive(Clone, Copy, Debug)]
struct Version {
    number: u64,
    voters: usize,
    /// When a leader replaced it by a later one.
    ended: Option<Nanos>,
}

impl Voters {
    /// A replica has this version of its set. A committed one counts before it is stored.
    pub fn observe(&mut self, log: LogId, number: u64, voters: usize, leads: bool, now: Nanos) {
        let all = self.0.entry(log).or_default();
        if voters > 0 && !all.iter().any(|known| (known.number, known.voters) == (number, voters)) {
            all.push(Version { number, voters, ended: None });
        }
        // A new leader may begin with an earlier version than its predecessor had.
        for version in all.iter_mut().filter(|_| leads) {
            version.ended = version.ended.or(Some(now)).filter(|_| version.number < number);
        }
    }

    /// The fewest voters that a leader of a log can have counted on since then.
    fn fewest_since(&self, log: LogId, since: Nanos) -> Option<usize> {
        let current = self.0.get(&log)?.iter().filter(|v| v.ended.is_none_or(|at| at >= since));
        current.map(|version| version.voters).min()
    }
}

impl World {
    /// Judges the acknowledgements that a workload has just recorded.
    pub(in crate::world) fn count_copies(&mut self) -> Result<(), Failure> {
        while let Some((place, wanted, sent_ms)) = self.ledger.uncounted.pop() {
            let Place { part, offset } = place;
            // Up to two, any majority is enough, which `majority_holds` requires.
            if wanted <= 2 {
                continue;
            }
            let name = self.ledger.topic_name(part.topic);
            let mut logs = self.logs.iter();
            let log = logs.find(|(_, (topic, index))| topic == name && *index == part.partition);
            let Some(&(_, log)) = log.map(|(key, _)| key) else { continue };
            let sent = (sent_ms - self.begins_ms).max(0) as u64 * MS;
            let wanted = wanted.min(self.replicas.voters.fewest_since(log, sent).unwrap_or(0));
            let disks = self.replicas.synced.range((log, 0)..=(log, u32::MAX));
            let copies = disks.filter(|(_, synced)| **synced > offset as u64).count();
            self.looks.entry(COPIES).or_default().judge();
            if copies < wanted {
                let what = format!("{place:?} was acknowledged on {copies} of {wanted} disks");
                return Err(Failure::new(COPIES, what));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_set_excuses_only_requests_from_its_own_time() {
        let (mut voters, log) = (Voters::default(), LogId(1));
        voters.observe(log, 1, 1, true, 0);
        voters.observe(log, 2, 3, false, 10);
        assert_eq!(voters.fewest_since(log, 15), Some(1), "its leader still has it");
        voters.observe(log, 2, 3, true, 20);
        voters.observe(log, 1, 1, false, 30);
        assert_eq!([20, 21].map(|since| voters.fewest_since(log, since)), [Some(1), Some(3)]);
    }
}
