//! A queue that gives each owner an equal share of the service: self-clocked fair queueing.
//!
//! An owner's items keep their order. While its first one waits, any other owner is served for at
//! most that item's cost, plus one item.

use sordini_btree::BTreeMap;
use sordini_mutant::mutant;

/// Items of type `T`, whose owners are of type `K`.
#[derive(Clone, Debug)]
pub struct FairQueue<K, T> {
    /// By virtual finish time and arrival number.
    items: BTreeMap<(u64, u64), (K, T)>,
    /// The finish time of each owner's last item.
    ends: BTreeMap<K, u64>,
    /// The finish time of the item that was taken last.
    clock: u64,
    arrivals: u64,
}

impl<K, T> Default for FairQueue<K, T> {
    fn default() -> Self {
        FairQueue { items: BTreeMap::new(), ends: BTreeMap::new(), clock: 0, arrivals: 0 }
    }
}

impl<K: Copy + Ord, T> FairQueue<K, T> {
    /// Adds an item. All costs of a queue have the same unit.
    pub fn push(&mut self, owner: K, cost: u32, item: T) {
        let start = self.ends.get(&owner).copied().unwrap_or(self.clock);
        let end = mutant!(J11, start + u64::from(cost.max(1)), 0);
        self.ends.insert(owner, end);
        self.arrivals += 1;
        self.items.insert((end, self.arrivals), (owner, item));
    }

    /// The item whose turn it is.
    pub fn peek(&self) -> Option<&T> {
        self.items.first_key_value().map(|(_, (_, item))| item)
    }

    /// Takes that item.
    pub fn pop(&mut self) -> Option<T> {
        let ((end, _), (owner, item)) = self.items.pop_first()?;
        self.clock = end;
        if self.ends.get(&owner) == Some(&end) {
            self.ends.remove(&owner);
        }
        Some(item)
    }

    /// All items, in the order of their turns.
    pub fn items(&self) -> impl Iterator<Item = &T> {
        self.items.values().map(|(_, item)| item)
    }

    /// How many items wait.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Whether none does.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_share_by_cost_and_a_newcomer_skips_the_backlog() {
        let mut queue = FairQueue::default();
        "ABCD".chars().for_each(|item| queue.push(0, 10, item));
        assert_eq!(queue.pop(), Some('A'));
        "wxyz".chars().for_each(|item| queue.push(1, 4, item));
        assert_eq!(String::from_iter(std::iter::from_fn(|| queue.pop())), "wxByzCD");
        assert!(queue.ends.is_empty());
    }
}
