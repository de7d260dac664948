//! What a coordinator sends once its needs are met. An entry is checked again only when the log
//! that it waits for has moved.

use crate::base::Needs;
use crate::replicas::Replicas;
use crate::waits::Waits;
use sordini_btree::BTreeMap;
use sordini_log::LogId;
use sordini_mutant::mutant;

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Outbound<T> {
    /// Those that were not checked yet.
    fresh: Vec<Entry<T>>,
    /// The others, by the log of their first unmet need.
    waiting: BTreeMap<LogId, Vec<Entry<T>>>,
    count: u64,
}

#[derive(Clone, Debug)]
struct Entry<T> {
    number: u64,
    needs: Needs,
    item: T,
}

impl<T> Default for Outbound<T> {
    fn default() -> Self {
        Outbound { fresh: Vec::new(), waiting: BTreeMap::new(), count: 0 }
    }
}

impl<T> Outbound<T> {
    pub fn push(&mut self, needs: Needs, item: T) {
        self.count += 1;
        self.fresh.push(Entry { number: self.count, needs, item });
    }

    pub fn is_empty(&self) -> bool {
        self.fresh.is_empty() && self.waiting.is_empty()
    }

    pub fn retain(&mut self, keeps: impl Fn(&T) -> bool) {
        for entries in self.waiting.values_mut().chain([&mut self.fresh]) {
            entries.retain(|entry| keeps(&entry.item));
        }
    }

    /// Takes the items whose needs are met, oldest first. Drops those of an ended leadership.
    pub fn take_ready(&mut self, replicas: &Replicas, waits: &mut Waits) -> Vec<T> {
        if self.is_empty() {
            waits.moved_logs().for_messages.clear();
            return Vec::new();
        }
        let mut entries = std::mem::take(&mut self.fresh);
        for log in waits.moved_logs().for_messages.drain(..) {
            entries.extend(self.waiting.remove(&log).into_iter().flatten());
        }
        entries.sort_unstable_by_key(|entry| entry.number);
        let is_void = |needs: &Needs| mutant!(R02, replicas.partitions.is_void(needs), false);
        let unmet =
            |needs: &Needs| needs.iter().find(|need| !replicas.partitions.is_met(waits, *need));
        sordini_log::cross_check!(
            self.waiting.values().flatten().all(|e| is_void(&e.needs) || unmet(&e.needs).is_some()),
            "a need was met without a signal"
        );
        let mut ready = Vec::new();
        for entry in entries.into_iter().filter(|entry| !is_void(&entry.needs)) {
            match unmet(&entry.needs) {
                Some(need) => self.waiting.entry(need.log()).or_default().push(entry),
                None => ready.push(entry.item),
            }
        }
        ready
    }
}
