//! Checks that change the world run on a fork, so that none cures what another would find.

use super::World;
use crate::failure::Failure;
use sordini_marks::MARKS;

impl World {
    /// Runs a check on a fork. After a failure this world is the fork, with its story.
    pub(crate) fn in_fork(
        &mut self,
        check: impl FnOnce(&mut World) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.run_fork(self.clone(), check).map(drop)
    }

    /// The same on a fork of `start`, whose costs and coverage count as this world's.
    pub(super) fn in_counted_fork(
        &mut self,
        start: &World,
        check: impl FnOnce(&mut World) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let fork = self.run_fork(World { marks: self.marks, ..start.clone() }, check)?;
        self.meter.absorb(&start.meter, &fork.meter, fork.now - start.now);
        self.marks = fork.marks;
        let (before, after) = (start.all_marks(), fork.all_marks());
        for (mark, _) in MARKS {
            (before.of(*mark)..after.of(*mark)).for_each(|_| self.reached.mark(*mark));
        }
        Ok(())
    }

    /// The fork takes this world's place meanwhile, so that a panic has its story too.
    fn run_fork(
        &mut self,
        mut fork: World,
        check: impl FnOnce(&mut World) -> Result<(), Failure>,
    ) -> Result<World, Failure> {
        fork.take_statistics(self);
        fork.stall_records(None); // a migration's operator, who would end that, is not forked
        let original = std::mem::replace(self, fork);
        check(self)?;
        self.audit_peaks()?;
        let mut fork = std::mem::replace(self, original);
        self.take_statistics(&mut fork);
        self.hash.number(fork.hash.finish());
        Ok(fork)
    }

    fn take_statistics(&mut self, other: &mut World) {
        (self.events, self.longest_outage) = (other.events, other.longest_outage);
        self.looks = std::mem::take(&mut other.looks);
        self.ledger.causes.tolerated = std::mem::take(&mut other.ledger.causes.tolerated);
    }
}
