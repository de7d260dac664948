//! What clients were told of leader epochs: who leads, and where an epoch ended.
//!
//! Epochs of a log only rise. Whoever was told that one leads may ask for its end for as long as
//! the log exists, also when all that was written in it is gone.

use super::{Known, Ledger, Part};
use crate::failure::Failure;
use sordini_btree::{BTreeMap, BTreeSet};

/// A question for the end of an epoch, and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// Which log.
    pub part: Part,
    /// The epoch.
    pub epoch: i32,
    /// Whether somebody had been told before that it leads.
    pub led: bool,
    /// The newest that somebody had been told of; -1 if none.
    pub newest: i32,
    /// What was known of the log when it was asked.
    pub known: Known,
    /// The epoch that was named, and its end; none if the broker knows of none.
    pub found: Option<(i32, i64)>,
}

/// All of them.
#[derive(Clone, Debug, Default)]
pub struct Epochs {
    /// The answers.
    pub ends: Vec<EpochEnd>,
    /// By log: every epoch of which somebody was told that it leads.
    leaders: BTreeMap<Part, BTreeSet<i32>>,
}

impl Epochs {
    /// Every epoch of which somebody was told that it leads.
    pub fn of(&self, part: Part) -> impl Iterator<Item = i32> {
        self.leaders.get(&part).into_iter().flatten().copied()
    }

    /// The newest of them; -1 if there is none.
    pub fn newest(&self, part: Part) -> i32 {
        self.leaders.get(&part).and_then(|epochs| epochs.last().copied()).unwrap_or(-1)
    }

    /// Whether this one is among them.
    pub fn has_led(&self, part: Part, epoch: i32) -> bool {
        self.leaders.get(&part).is_some_and(|epochs| epochs.contains(&epoch))
    }
}

impl Ledger {
    /// Somebody who asked when `newest` was the newest epoch of a log is told that `epoch` leads.
    pub fn told_leader(&mut self, part: Part, newest: i32, epoch: i32) -> Result<(), Failure> {
        // Metadata shows what the broker has heard; clients ignore older epochs (KIP-320).
        if self.is_cluster && epoch < newest.max(0) {
            return Ok(());
        }
        if epoch < newest {
            let what = format!("the leader epoch of {part:?} went back from {newest} to {epoch}");
            return Err(Failure::new("leader_epochs", what));
        }
        self.epochs.leaders.entry(part).or_default().insert(epoch);
        Ok(())
    }
}
