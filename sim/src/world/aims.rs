//! What became of the faults that were aimed at a role, a trigger or a mark.

use crate::fault::{Moment, Strike};
use std::fmt;

/// Counts of one or more runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Aims {
    /// Strikes that found their moment, that struck without it, and that never struck.
    strikes: [u64; 3],
    /// All runs, those with a strike of one of the last two kinds, and those with one of the last.
    runs: [u64; 3],
}

impl Aims {
    /// Those of one run.
    pub fn of(strikes: &[Strike]) -> Aims {
        let count = |moment| strikes.iter().filter(|strike| strike.moment == moment).count() as u64;
        let strikes @ [_, missed, awaited] =
            [Moment::Found, Moment::Missed, Moment::Awaited].map(count);
        Aims { strikes, runs: [true, missed + awaited > 0, awaited > 0].map(u64::from) }
    }

    /// Adds those of other runs.
    pub fn add(&mut self, other: &Aims) {
        let own = self.strikes.iter_mut().chain(&mut self.runs);
        own.zip(other.strikes.iter().chain(&other.runs)).for_each(|(sum, more)| *sum += more);
    }

    /// Whether no aimed fault was due.
    pub fn is_empty(&self) -> bool {
        self.strikes == [0; 3]
    }
}

impl fmt::Display for Aims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ([found, missed, awaited], [runs, missing, idle]) = (self.strikes, self.runs);
        let [missing, idle] = [missing, idle].map(|some| (100 * some + runs / 2) / runs.max(1));
        write!(
            f,
            "aimed faults: {found} found their moment, {missed} struck without it, {awaited} never \
             struck; {missing} % of the runs missed a moment, {idle} % a strike"
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::run::{Watch, run};
    use crate::scenario::Scenario;
    use std::sync::Arc;

    #[test]
    fn a_fault_strikes_without_its_moment_only_if_it_may() {
        let fault =
            |aim| format!("[[fault]]\nkind = 'pause'\nwhen = '100ms'\nmend = '1ms'\n{aim}\n");
        let aims = [
            "on = 'SegmentSynced'\nanyway = true",
            "on = 'Mended'\nanyway = true",
            "on = 'Mended'",
        ];
        let head = "title = 'x'\nspan = '1s'\n[storage]\nsize = 'tiny'\n[[load]]\nkind = 'produce'\nrate = '100/s'\n";
        let scenario =
            Scenario::parse("x", &(head.to_owned() + &aims.map(fault).concat())).unwrap();
        let watch = Watch { until: Some(scenario.span - 1), ..Watch::default() };
        let report = run(&Arc::new(scenario), 0, watch).report;
        assert_eq!((report.aims.strikes, report.aims.runs), ([1; 3], [1; 3]));
        assert_eq!(report.faults(), "pause 2");
    }
}
