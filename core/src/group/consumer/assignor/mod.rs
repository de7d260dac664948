//! Who gets which partition: the coordinator's own assignors.
//!
//! An assignor is a function of the members, what each wants to read, and what each was to read
//! before. It knows no epochs and nothing of who holds what at the moment: getting there is the
//! business of [`super::reconcile`].

mod range;
mod uniform;

#[cfg(test)]
mod tests;

use super::saved::Parts;
pub use crate::config::consumer_groups::Assignor;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::{Str, Uuid};

impl Assignor {
    /// Deals out the partitions; one part for each member, in their order.
    pub fn assign(self, task: &Task<'_>) -> Vec<Parts> {
        match self {
            Assignor::Uniform => uniform::assign(task),
            Assignor::Range => range::assign(task),
        }
    }
}

/// A member, as an assignor sees it.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    /// Its id.
    pub id: &'a Str,
    /// Its instance id, if it is static.
    pub instance: Option<&'a Str>,
    /// What it wants to read: a place in [`Task::wishes`].
    pub wish: usize,
    /// What it was to read before.
    pub before: &'a Parts,
}

/// What an assignor has to do.
#[derive(Clone, Debug, Default)]
pub struct Task<'a> {
    /// The members, sorted by id.
    pub members: Vec<Member<'a>>,
    /// Topics that members want to read. Most members of a group want the same.
    pub wishes: Vec<BTreeSet<Uuid>>,
    /// How many partitions each of these topics has.
    pub topics: BTreeMap<Uuid, i32>,
}
