//! SyncGroup, Heartbeat and LeaveGroup: members fetch their part, say that they are alive, and go.

use super::{Classic, Phase};
use crate::base::Call;
use crate::group::timers::Timer;
use crate::group::{Draft, Groups, Leaves, Members, Refusal, Reply, Turn};
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::leave_group::MemberIdentity;
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupResponse};
use sordini_wire::primitive::{Bytes, Str};

impl Groups {
    /// A member wants its part of the assignment, and the leader brings it. The answer may have to
    /// wait for the leader.
    pub fn sync(&mut self, turn: &mut Turn<'_>, call: Call, request: &SyncGroupRequest) {
        let done = self.with(turn, &request.group_id, false, |members, draft| match members {
            Members::Classic(classic) => classic.sync(draft, call, request),
            Members::Consumer(group) => group.sync(draft, call, request),
            Members::Share(_) | Members::Streams(_) => Err(Refusal::UnknownMember),
        });
        if let Err(why) = done.unwrap_or(Err(Refusal::UnknownMember)) {
            turn.answer(call, Leaves::Now, Reply::Sync(Err(why)));
        }
    }

    /// A member is alive, and asks whether it must join again.
    pub fn heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        request: &HeartbeatRequest,
    ) -> Result<(), Refusal> {
        let done = self.with(turn, &request.group_id, false, |members, draft| {
            let classic = match members {
                Members::Classic(classic) => classic,
                Members::Consumer(group) => return group.heartbeat(draft, request),
                Members::Share(_) | Members::Streams(_) => return Err(Refusal::UnknownMember),
            };
            let instance = request.group_instance_id.as_deref();
            classic.check_member(&request.member_id, instance)?;
            if request.generation_id != classic.generation {
                return Err(Refusal::Generation);
            }
            classic.heard(draft, &request.member_id);
            match classic.phase {
                Phase::Joining(_) => Err(Refusal::Rebalancing),
                _ => Ok(()),
            }
        });
        done.unwrap_or(Err(Refusal::UnknownMember))
    }

    /// Members go, or are sent away by an administrator. What became of each, in their order;
    /// `None` if there is no such group.
    pub fn leave(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        leaving: &[MemberIdentity],
    ) -> Option<Vec<Result<(), Refusal>>> {
        self.with(turn, group, false, |members, draft| {
            let classic = match members {
                Members::Classic(classic) => classic,
                Members::Consumer(group) => return group.leave_classic(draft, leaving),
                Members::Streams(group) => return group.dismiss(draft, leaving),
                Members::Share(_) => return vec![Err(Refusal::UnknownMember); leaving.len()],
            };
            let before = classic.members.len();
            let left = leaving.iter().map(|member| classic.leave(draft, member)).collect();
            match classic.members.len() < before {
                true => classic.rebalance(draft),
                false => classic.complete_if_all_joined(draft),
            }
            left
        })
    }
}

impl Classic {
    fn sync(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        request: &SyncGroupRequest,
    ) -> Result<(), Refusal> {
        let id = &request.member_id;
        self.check_member(id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation {
            return Err(Refusal::Generation);
        }
        let differs = |said: &Option<Str>, known: &Option<Str>| {
            said.is_some() && known.is_some() && said != known
        };
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol_name, &self.protocol)
        {
            return Err(Refusal::Protocol);
        }
        if matches!(self.phase, Phase::Joining(_)) {
            return Err(Refusal::Rebalancing);
        }
        let member = self.members.get_mut(id).expect("checked above");
        member.synced = true;
        let leads = self.leader.as_ref() == Some(id);
        if mutant!(G04, self.phase == Phase::Stable, !leads || self.phase == Phase::Stable) {
            let assignment = member.assignment.clone();
            self.answer_sync(draft, call, assignment);
            return Ok(());
        }
        if let Some(older) = member.syncing.replace(call) {
            // The client has given it up, or it would not ask again.
            draft.turn.answer(older, Leaves::Now, Reply::Sync(Err(Refusal::Rebalancing)));
        }
        if leads {
            self.assign(draft, request);
        }
        Ok(())
    }

    /// The leader has brought the assignment: it is saved, and all who wait get their part.
    fn assign(&mut self, draft: &mut Draft<'_, '_>, request: &SyncGroupRequest) {
        let given = request.assignments.iter().map(|a| (&*a.member_id, &a.assignment));
        let given: BTreeMap<&str, &Bytes> = given.collect();
        let parts: usize = given.values().map(|part| part.len()).sum();
        if !self.fits(draft, parts) {
            return self.dismiss(&mut draft.turn.answers, Refusal::Full);
        }
        let saved = draft.saved.classic.iter().flat_map(|group| &group.members);
        let before = saved.map(|member| member.assignment.len() as u64).sum();
        if !draft.turn.budget.admits_one(Some(before), parts as u64) {
            return self.dismiss(&mut draft.turn.answers, Refusal::Capped);
        }
        for (id, member) in &mut self.members {
            let part = given.get(&**id);
            member.assignment = part.map(|part| Bytes::copy_from_slice(part)).unwrap_or_default();
        }
        self.enter(draft, Phase::Stable);
        self.save(draft);
        let ids: Vec<Str> = self.members.keys().cloned().collect();
        for id in ids {
            let member = self.members.get_mut(&id).expect("just listed");
            if let Some(call) = member.syncing.take() {
                let assignment = member.assignment.clone();
                self.answer_sync(draft, call, assignment);
                self.heard(draft, &id);
            }
        }
    }

    fn answer_sync(&self, draft: &mut Draft<'_, '_>, call: Call, assignment: Bytes) {
        let response = SyncGroupResponse {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            assignment,
            ..Default::default()
        };
        draft.turn.answer(call, Leaves::Committed, Reply::Sync(Ok(response)));
    }

    /// The time is over in which members must have fetched their part.
    pub(super) fn sync_due(&mut self, draft: &mut Draft<'_, '_>) {
        if self.sync_until.take_if(|at| *at <= draft.turn.now.mono).is_none() {
            return;
        }
        let gone = self.members.iter().filter(|(_, member)| !member.synced);
        let gone: Vec<Str> = gone.map(|(id, _)| id.clone()).collect();
        for id in &gone {
            self.put_out(draft, id, Refusal::UnknownMember);
        }
        if !gone.is_empty() {
            self.rebalance(draft);
        }
    }

    /// Takes out a member that goes.
    fn leave(
        &mut self,
        draft: &mut Draft<'_, '_>,
        leaving: &MemberIdentity,
    ) -> Result<(), Refusal> {
        let instance = leaving.group_instance_id.as_deref();
        let id = match (&leaving.member_id, instance) {
            // An administrator knows static members by their instance alone.
            (id, Some(instance)) if id.is_empty() => {
                self.instances.get(instance).cloned().ok_or(Refusal::UnknownMember)?
            }
            (id, _) if self.break_promise(draft, id) => return Ok(()),
            (id, instance) => {
                self.check_member(id, instance)?;
                id.clone()
            }
        };
        self.put_out(draft, &id, Refusal::UnknownMember);
        Ok(())
    }

    /// A member's timer has come: perhaps it was heard of since the timer was set.
    pub(super) fn member_due(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.timer = None;
        let waits = !member.is_new && (member.joining.is_some() || member.syncing.is_some());
        if waits {
            return self.heard(draft, id); // what it waits for is not its fault
        }
        if member.expires > draft.turn.now.mono {
            let at = member.expires;
            member.timer = Some(at);
            return draft.set_timer(at, Timer::Member(id.clone()));
        }
        self.put_out(draft, id, Refusal::UnknownMember);
        self.rebalance(draft);
    }
}
