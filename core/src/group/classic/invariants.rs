//! Recomputes the counters, indexes and timers of a classic group, and checks its phase.

use super::{Classic, MEMBER_MEMORY, Phase};
use crate::group::conns::Conns;
use crate::group::timers::{Timer, Timers};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_wire::primitive::Str;

impl Classic {
    pub(in crate::group) fn invariants(&self, group: &Str, timers: &Timers, conns: &Conns) {
        self.phase_invariants(group, timers);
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
            let is_tied = member.unaware.is_none_or(|conn| conns.is_tied(conn, group, id));
            assert!(is_tied, "{id:?} would outlast the connection that is to learn its ID");
        }
        for (id, promise) in self.promised.iter() {
            let is_timed = |at| timers.is_set(at, group, Timer::Promise(id.clone()));
            assert!(
                is_timed(promise.held_until) || is_timed(promise.expires),
                "{id:?} has no timer"
            );
            let is_tied = promise.held_until == Mono(0) || conns.is_tied(promise.conn, group, id);
            assert!(is_tied, "{id:?} would be awaited after its connection has closed");
        }
        let counts = (self.joined, self.bytes, self.memory);
        assert_eq!(counts, (joined, bytes, memory), "the counters of {group:?}");
        assert_eq!(self.speakers, speakers, "the protocols of {group:?}");
        for id in self.instances.values().chain(&self.leader) {
            assert!(self.members.contains_key(id), "{id:?} has left {group:?}");
        }
    }

    /// Whoever waits does so in a phase that answers it, and that phase has a timer.
    fn phase_invariants(&self, group: &Str, timers: &Timers) {
        let phase = &self.phase;
        match phase {
            Phase::Joining(joining) => {
                assert!(timers.is_set(joining.until, group, Timer::Join), "{group:?} never forms");
            }
            _ => assert_eq!(self.joined, 0, "JoinGroup requests wait in {group:?}: {phase:?}"),
        }
        let is_syncing = self.members.values().any(|member| member.syncing.is_some());
        assert!(
            !is_syncing || *phase == Phase::Assigning,
            "SyncGroup waits in {group:?}: {phase:?}"
        );
        let is_timed = self.sync_until.is_none_or(|at| timers.is_set(at, group, Timer::Sync));
        assert!(is_timed, "the assignment of {group:?} has no timer");
        assert!(*phase != Phase::Empty || !self.has_members(), "{group:?} is not empty");
        assert_eq!(self.leader.is_some(), self.has_members(), "the leader of {group:?}");
    }
}
