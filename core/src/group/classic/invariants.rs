//! Recomputes the counters, indexes and timers of a classic group.

use super::{Classic, MEMBER_MEMORY};
use crate::group::timers::{Timer, Timers};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_wire::primitive::Str;

impl Classic {
    pub(in crate::group) fn invariants(&self, group: &Str, timers: &Timers) {
        let mut memory: usize = self.promised.keys().map(|id| MEMBER_MEMORY + id.len()).sum();
        let (mut joined, mut bytes) = (0_usize, 0_usize);
        let mut speakers: BTreeMap<Str, usize> = BTreeMap::new();
        for (id, member) in self.members.iter() {
            joined += usize::from(member.joining.is_some());
            bytes += member.bytes(id);
            memory += member.memory(id);
            for protocol in &member.protocols {
                *speakers.entry(protocol.name.clone()).or_default() += 1;
            }
            let ends = |at: Mono| timers.is_set(at, group, Timer::Member(id.clone()));
            assert!(member.timer.is_some_and(ends), "the session of {id:?} has no timer");
        }
        let counts = (self.joined, self.bytes, self.memory);
        assert_eq!(counts, (joined, bytes, memory), "the counters of {group:?}");
        assert_eq!(self.speakers, speakers, "the protocols of {group:?}");
        for id in self.instances.values().chain(&self.leader) {
            assert!(self.members.contains_key(id), "{id:?} has left {group:?}");
        }
    }
}
