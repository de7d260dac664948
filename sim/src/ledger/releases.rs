//! Which release is installed on each machine, and what clients know of the feature level.

use sordini_btree::{BTreeMap, BTreeSet};

/// The installed releases. A machine starts with what `feature.level.max` says.
#[derive(Clone, Debug, Default)]
pub struct Releases {
    /// Machines that were upgraded to the latest release.
    pub upgraded: BTreeSet<u32>,
    /// How many faults have rolled each machine back to level 1.
    pub rollbacks: BTreeMap<u32, u32>,
    /// Whether a client was told that the cluster is above level 1.
    pub is_raised: bool,
}

impl Releases {
    /// The highest level that a process on this machine supports.
    pub fn level_max(&self, node: u32, initial: u16) -> u16 {
        match self.upgraded.contains(&node) {
            _ if self.rollbacks.get(&node).is_some_and(|faults| *faults > 0) => 1,
            true => u16::MAX,
            false => initial,
        }
    }
}
