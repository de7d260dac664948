//! Counts the disks that have a record when its producer gets the acknowledgement.

use crate::check::COPIES;
use crate::failure::Failure;
use crate::ledger::Place;
use crate::world::World;

impl World {
    /// Judges the acknowledgements that a workload has just recorded.
    pub(in crate::world) fn count_copies(&mut self) -> Result<(), Failure> {
        while let Some((place @ Place { part, offset }, wanted)) = self.ledger.uncounted.pop() {
            // Up to two, any majority is enough, which `majority_holds` requires.
            if wanted <= 2 {
                continue;
            }
            let name = self.ledger.topic_name(part.topic);
            let mut logs = self.logs.iter();
            let log = logs.find(|(_, (topic, index))| topic == name && *index == part.partition);
            let Some(&(_, log)) = log.map(|(key, _)| key) else { continue };
            let wanted = wanted.min(self.replicas.sets.fewest_voters(log).unwrap_or(0));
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
