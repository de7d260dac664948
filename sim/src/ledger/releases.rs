//! Which release is installed on each machine, and what clients know of the feature level.

use crate::heap::Nanos;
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
    /// Whether the metadata log of some node has had the latest level.
    pub has_latest: bool,
    /// Whether it was committed there, so that no crash can undo it.
    pub is_latest: bool,
    /// The nodes that serve below it, and when one last stopped doing so.
    below_latest: (BTreeSet<u32>, Option<Nanos>),
}

impl Releases {
    /// Records whether a serving node has applied the latest level.
    pub fn note_level(&mut self, node: u32, is_latest: bool, now: Nanos) {
        self.is_latest |= is_latest;
        let (nodes, until) = &mut self.below_latest;
        if !is_latest {
            nodes.insert(node);
        } else if nodes.remove(&node) {
            *until = Some(now);
        }
    }

    /// Whether some node has served below the latest level since then.
    pub fn may_lack_latest(&self, since: Nanos) -> bool {
        !self.below_latest.0.is_empty() || self.below_latest.1 >= Some(since)
    }

    /// The highest level that a process on this machine supports.
    pub fn level_max(&self, node: u32, initial: u16) -> u16 {
        match self.upgraded.contains(&node) {
            _ if self.rollbacks.get(&node).is_some_and(|faults| *faults > 0) => 1,
            true => u16::MAX,
            false => initial,
        }
    }
}
