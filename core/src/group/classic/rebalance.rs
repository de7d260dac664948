//! From one generation to the next: who is waited for, and for how long.

use super::{Classic, FirstMembers, Joining, Phase, Promise};
use crate::group::timers::Timer;
use crate::group::{Draft, Leaves, Refusal, Reply};
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;
use sordini_wire::primitive::{Bytes, Str};

impl Classic {
    /// Something has changed: all members must join again, if they are not about to.
    pub fn rebalance(&mut self, draft: &mut Draft<'_, '_>) {
        match self.phase {
            Phase::Joining(_) => self.complete_if_all_joined(draft),
            Phase::Empty => self.gather(draft),
            Phase::Assigning | Phase::Stable => {
                self.withdraw_assignment(draft);
                match self.all_joined(draft) {
                    true => self.complete(draft),
                    false => self.wait_for_members(draft, self.rebalance_ms(), None),
                }
            }
        }
    }

    /// The first member has come: others that start with it have some time to come too.
    fn gather(&mut self, draft: &mut Draft<'_, '_>) {
        let waited_ms = draft.turn.settings.initial_delay_ms;
        if waited_ms == 0 {
            return self.complete(draft);
        }
        let left_ms = self.rebalance_ms().saturating_sub(waited_ms);
        let first = FirstMembers { waited_ms, left_ms, grew: false };
        self.wait_for_members(draft, waited_ms, Some(first));
    }

    fn wait_for_members(
        &mut self,
        draft: &mut Draft<'_, '_>,
        ms: u64,
        first: Option<FirstMembers>,
    ) {
        // Not now: a timer that sets itself for now would never let the others have their turn.
        let until = draft.turn.now.mono.after_ms(ms.max(1));
        draft.set_timer(until, Timer::Join);
        match &mut self.phase {
            Phase::Joining(joining) => *joining = Joining { until, first },
            _ => self.enter(draft, Phase::Joining(Joining { until, first })),
        }
    }

    /// Takes back an assignment that is being made, or waits to be fetched.
    fn withdraw_assignment(&mut self, draft: &mut Draft<'_, '_>) {
        if let Some(at) = self.sync_until.take() {
            draft.unset_timer(at, Timer::Sync);
        }
        if self.phase != Phase::Assigning {
            return;
        }
        for member in self.members.values_mut() {
            member.assignment = Bytes::new();
            if let Some(call) = member.syncing.take() {
                let reply = Reply::Sync(Err(Refusal::Rebalancing));
                draft.turn.answer(call, Leaves::Now, reply);
            }
        }
    }

    /// The longest time that a member wants to have for joining again, ms.
    pub(super) fn rebalance_ms(&self) -> u64 {
        self.members.values().map(|member| member.rebalance_ms.max(0) as u64).max().unwrap_or(0)
    }

    /// Whether nobody is waited for.
    fn all_joined(&self, draft: &Draft<'_, '_>) -> bool {
        let now = draft.turn.now.mono;
        let is_over = |p: &Promise| mutant!(G18, p.held_until, p.expires) <= now;
        self.joined == self.members.len() && self.promised.values().all(is_over)
    }

    /// Ends the wait for members if all are there; the first of a group wait for their time.
    pub(super) fn complete_if_all_joined(&mut self, draft: &mut Draft<'_, '_>) {
        if let Phase::Joining(Joining { first: None, .. }) = self.phase
            && self.all_joined(draft)
        {
            self.complete(draft);
        }
    }

    /// The time for joining is over.
    pub(super) fn join_due(&mut self, draft: &mut Draft<'_, '_>) {
        let Phase::Joining(Joining { until, first }) = &self.phase else { return };
        if *until > draft.turn.now.mono {
            return;
        }
        match *first {
            Some(FirstMembers { waited_ms, left_ms, grew: true }) if left_ms > 0 => {
                let more_ms = left_ms.min(draft.turn.settings.initial_delay_ms);
                let left_ms = left_ms.saturating_sub(waited_ms);
                let first = FirstMembers { waited_ms: more_ms, left_ms, grew: false };
                self.wait_for_members(draft, more_ms, Some(first));
            }
            _ => self.complete(draft),
        }
    }

    /// The next generation begins with those who are there. Static members may be away for a while.
    fn complete(&mut self, draft: &mut Draft<'_, '_>) {
        if let Phase::Joining(Joining { until, .. }) = self.phase {
            draft.unset_timer(until, Timer::Join);
        }
        let gone = self.members.iter().filter(|(_, m)| m.joining.is_none() && m.instance.is_none());
        let gone: Vec<Str> = gone.map(|(id, _)| id.clone()).collect();
        for id in gone {
            self.remove(draft, &id);
        }
        if self.joined == 0 && !self.members.is_empty() {
            return self.wait_for_members(draft, self.rebalance_ms(), None);
        }
        let next = self.generation.checked_add(1).unwrap_or(1);
        self.generation = mutant!(G03, next, self.generation.max(1));
        if self.members.is_empty() {
            self.protocol = None;
            self.enter(draft, Phase::Empty);
            return self.save(draft);
        }
        let is_here = |id: &Str| self.members[id].joining.is_some();
        if !self.leader.as_ref().is_some_and(is_here) {
            self.leader = self.members.keys().find(|id| is_here(id)).cloned();
        }
        self.protocol = self.choose();
        self.enter(draft, Phase::Assigning);
        self.tell_all(draft);
        let until = draft.turn.now.mono.after_ms(self.rebalance_ms().max(1));
        self.sync_until = Some(until);
        draft.set_timer(until, Timer::Sync);
    }

    /// Answers all who have joined.
    fn tell_all(&mut self, draft: &mut Draft<'_, '_>) {
        let ids: Vec<Str> = self.members.keys().cloned().collect();
        for id in ids {
            let member = self.members.get_mut(&id).expect("just listed");
            (member.is_new, member.synced) = (false, false);
            if let Some(conn) = member.unaware.take() {
                draft.conns.untie(conn, draft.id, &id);
            }
            if let Some(call) = self.take_joining(&id) {
                let done = Ok(self.joined(&id, false));
                let reply = Reply::Join { member: id.clone(), done };
                draft.turn.answer(call, Leaves::Now, reply);
            }
            self.heard(draft, &id);
        }
    }

    /// The protocol for the next generation: each member votes for the one that it likes best among
    /// those that all speak. Where votes are equal, the leader's list decides.
    pub(super) fn choose(&self) -> Option<Str> {
        let by_all = |name: &Str| self.speakers.get(name) == Some(&self.members.len());
        let mut votes: BTreeMap<&Str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let liked = member.protocols.iter().map(|p| &p.name).find(|name| by_all(name))?;
            *votes.entry(liked).or_default() += 1;
        }
        let most = votes.values().max()?;
        let leader = self.leader.as_ref().and_then(|id| self.members.get(id));
        let in_order = leader.into_iter().flat_map(|m| &m.protocols).map(|p| &p.name);
        in_order.chain(votes.keys().copied()).find(|name| votes.get(name) == Some(most)).cloned()
    }
}
