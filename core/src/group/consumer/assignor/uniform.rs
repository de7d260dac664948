//! Even shares: members keep what they had, and partitions move only from those who have at least
//! two more than others who want them too.
//!
//! Topics that the same members want are dealt with together, as one heap of partitions. Where all
//! members want the same there is one heap, and the result is as even as can be. Where wishes
//! overlap in part, each round makes it more even, and the number of rounds is bounded.

use super::Task;
use crate::group::consumer::saved::Parts;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::Uuid;

/// So often all heaps are looked at, at most.
const ROUNDS_MAX: usize = 16;

/// Partitions of topics that the same members want.
#[derive(Default)]
struct Heap {
    /// These members.
    readers: Vec<usize>,
    /// What each of them gets of it.
    given: BTreeMap<usize, Vec<(Uuid, i32)>>,
    /// What nobody has yet, the first of it last.
    free: Vec<(Uuid, i32)>,
}

/// See [`super::Assignor::assign`].
pub fn assign(task: &Task<'_>) -> Vec<Parts> {
    let mut loads = vec![0usize; task.members.len()];
    let mut heaps = keep(task, &mut loads);
    // Whoever wants what few others want has no choice: that comes first.
    heaps.sort_by_key(|heap| heap.readers.len());
    for heap in &mut heaps {
        heap.fill(&mut loads);
    }
    for _ in 0..ROUNDS_MAX {
        let moved = heaps.iter_mut().map(|heap| heap.even(&mut loads));
        if !moved.fold(false, |any, moved| any | moved) {
            break;
        }
    }
    let mut parts = vec![Parts::new(); task.members.len()];
    for (member, mut given) in heaps.into_iter().flat_map(|heap| heap.given) {
        // Sets are built from sorted runs, several times faster than by insertion.
        given.sort();
        for run in given.chunk_by(|a, b| a.0 == b.0) {
            parts[member].insert(run[0].0, run.iter().map(|(_, part)| *part).collect());
        }
    }
    parts
}

/// The heaps, in which each member has what it had before and still wants.
fn keep(task: &Task<'_>, loads: &mut [usize]) -> Vec<Heap> {
    let mut wanted_in: BTreeMap<Uuid, Vec<usize>> = BTreeMap::new();
    for (nth, wish) in task.wishes.iter().enumerate() {
        for topic in wish.iter().filter(|topic| task.topics.contains_key(topic)) {
            wanted_in.entry(*topic).or_default().push(nth);
        }
    }
    let mut by_wish: Vec<Vec<usize>> = vec![Vec::new(); task.wishes.len()];
    for (nth, member) in task.members.iter().enumerate() {
        by_wish[member.wish].push(nth);
    }
    // Heaps, and the number of each topic's.
    let mut heaps: Vec<Heap> = Vec::new();
    let mut heap_of: BTreeMap<Uuid, usize> = BTreeMap::new();
    let mut known: BTreeMap<&[usize], usize> = BTreeMap::new();
    for (topic, wishes) in &wanted_in {
        let heap = *known.entry(wishes).or_insert_with(|| {
            let readers = wishes.iter().flat_map(|wish| &by_wish[*wish]).copied().collect();
            heaps.push(Heap { readers, ..Heap::default() });
            heaps.len() - 1
        });
        heap_of.insert(*topic, heap);
    }
    let none = |topic: &Uuid| (*topic, vec![false; task.topics[topic] as usize]);
    let mut taken: BTreeMap<Uuid, Vec<bool>> = heap_of.keys().map(none).collect();
    for (nth, member) in task.members.iter().enumerate() {
        let wanted = &task.wishes[member.wish];
        for (topic, parts) in member.before.iter().filter(|(topic, _)| wanted.contains(topic)) {
            let Some((heap, taken)) = heap_of.get(topic).zip(taken.get_mut(topic)) else {
                continue;
            };
            let there = parts.range(0..task.topics[topic]);
            let kept = there.filter(|part| !std::mem::replace(&mut taken[**part as usize], true));
            let kept: Vec<_> = kept.map(|part| (*topic, *part)).collect();
            loads[nth] += kept.len();
            if !kept.is_empty() {
                heaps[*heap].given.entry(nth).or_default().extend(kept);
            }
        }
    }
    for (topic, heap) in heap_of.into_iter().rev() {
        let taken = &taken[&topic];
        let free = (0..task.topics[&topic]).rev().filter(|part| !taken[*part as usize]);
        heaps[heap].free.extend(free.map(|part| (topic, part)));
    }
    heaps.retain(|heap| !heap.readers.is_empty());
    heaps
}

impl Heap {
    /// Gives what is free to those who have least.
    fn fill(&mut self, loads: &mut [usize]) {
        if self.free.is_empty() {
            return;
        }
        let mut order = self.order(loads);
        while let Some(part) = self.free.pop() {
            let (load, member) = order.pop_first().expect("a heap has readers");
            self.given.entry(member).or_default().push(part);
            loads[member] = load + 1;
            order.insert((load + 1, member));
        }
    }

    /// Moves partitions from those who have most to those who have least. Returns whether any
    /// moved.
    fn even(&mut self, loads: &mut [usize]) -> bool {
        let mut takers = self.order(loads);
        let has_some = |(_, member): &&(usize, usize)| self.given.contains_key(member);
        let mut givers: BTreeSet<(usize, usize)> =
            takers.iter().filter(has_some).copied().collect();
        let mut moved = false;
        while let (Some(most), Some(least)) = (givers.last().copied(), takers.first().copied()) {
            if most.0 <= least.0 + 1 {
                break;
            }
            let given = self.given.get_mut(&most.1).expect("it gives");
            let part = given.pop().expect("it has some");
            let is_left = !given.is_empty();
            if !is_left {
                self.given.remove(&most.1);
            }
            self.given.entry(least.1).or_default().push(part);
            for (before, after) in [(most, most.0 - 1), (least, least.0 + 1)] {
                takers.remove(&before);
                givers.remove(&before);
                loads[before.1] = after;
                takers.insert((after, before.1));
                if before != most || is_left {
                    givers.insert((after, before.1));
                }
            }
            moved = true;
        }
        moved
    }

    /// The readers by how much they have.
    fn order(&self, loads: &[usize]) -> BTreeSet<(usize, usize)> {
        self.readers.iter().map(|member| (loads[*member], *member)).collect()
    }
}
