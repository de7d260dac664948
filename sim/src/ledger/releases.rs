//! Which release is installed on each machine, and what clients know of the feature level.

use crate::heap::Nanos;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::FeatureLevel;

/// The installed releases. A machine starts with what `feature.level.max` says.
#[derive(Clone, Debug, Default)]
pub struct Releases {
    /// Machines that were upgraded to the latest release.
    pub upgraded: BTreeSet<u32>,
    /// How many faults have rolled each machine back to level 1.
    pub rollbacks: BTreeMap<u32, u32>,
    /// Whether a client was told that the cluster is above level 1.
    pub is_raised: bool,
    /// The highest level that the metadata log of some node has had.
    pub drafted: FeatureLevel,
    /// The highest that was committed there, so that no crash can undo it.
    pub committed: FeatureLevel,
    /// The level at which each node serves.
    serving: BTreeMap<u32, FeatureLevel>,
    /// When a node last stopped serving at each level.
    left: BTreeMap<FeatureLevel, Nanos>,
}

impl Releases {
    /// Records the level that a serving node has applied.
    pub fn note_level(&mut self, node: u32, level: FeatureLevel, now: Nanos) {
        self.committed = self.committed.max(level);
        if let Some(before) = self.serving.insert(node, level).filter(|before| *before != level) {
            self.left.insert(before, now);
        }
    }

    /// Whether some node has served below this level since then.
    pub fn may_lack(&self, level: FeatureLevel, since: Nanos) -> bool {
        self.serving.values().any(|own| *own < level)
            || self.left.iter().any(|(own, at)| *own < level && *at >= since)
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
