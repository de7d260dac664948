//! The requests of a classic group's member.

use super::{Act, Member, Stage, name};
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::Part;
use crate::ledger::groups::MIXED;
use crate::load::transactional::{PATIENCE, patient};
use crate::load::{Ask, ClientContext};
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use sordini_wire::message::leave_group::{LeaveGroupRequest, MemberIdentity};
use sordini_wire::message::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use sordini_wire::message::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic};
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use sordini_wire::primitive::Str;

/// After so long a join is repeated, since a power loss ends its connection silently.
const PATIENCE_MAX: Nanos = 60 * SECOND;

impl Member {
    pub(super) fn ask_coordinator(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let version = *ctx.chance.pick(&[0, 3, 4, 6]);
        let request = FindCoordinatorRequest {
            key: name(ctx, self.group),
            coordinator_keys: vec![name(ctx, self.group)],
            ..Default::default()
        };
        ctx.ask(&request, version, 0)
    }

    pub(super) fn ask_join(&mut self, ctx: &mut ClientContext<'_>) -> Ask {
        self.release(ctx);
        self.membership.join(ctx.now);
        if self.is_static && self.id.is_empty() {
            self.claim = (self.claims(ctx).send(), true);
        }
        self.waits_since.get_or_insert(ctx.now);
        // Before version 4, a lost response leaves a member whose ID no client knows.
        let is_recent = self.is_static || self.settles.is_some();
        let version = *ctx.chance.pick(if is_recent { &[5, 7, 9] } else { &[0, 3, 4, 9] });
        let protocol = JoinGroupRequestProtocol {
            name: Str::of("deal"),
            metadata: self.protocol.subscription(ctx.topic_name()),
            ..Default::default()
        };
        let request = JoinGroupRequest {
            group_id: name(ctx, self.group),
            session_timeout_ms: self.session_ms,
            rebalance_timeout_ms: self.rebalance_ms,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            protocol_type: self.protocol.name(),
            protocols: vec![protocol],
            ..Default::default()
        };
        let mut ask = ctx.ask(&request, version, 0);
        ask.asked.patience = self.patience(ctx);
        ask
    }

    /// All others may have to fall silent first, and each does so in a time of its own.
    fn patience(&self, ctx: &mut ClientContext<'_>) -> Nanos {
        let own = 4 * (self.session_ms + self.rebalance_ms) as u64 * MS;
        let slowest = ctx.ledger.groups.slowest.entry(self.group).or_default();
        *slowest = own.max(*slowest);
        own.min(PATIENCE_MAX)
    }

    pub(super) fn ask_sync(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let Stage::Joined(members) = &self.stage else { unreachable!("the caller has looked") };
        let partitions = ctx.ledger.topics[usize::from(ctx.topic.0)].partitions;
        let mut parts = vec![Vec::new(); members.len()];
        for (partition, member) in (0..partitions).zip((0..members.len()).cycle()) {
            parts[member].push(partition);
        }
        let part = |(member, part): (&Str, Vec<i32>)| SyncGroupRequestAssignment {
            member_id: member.clone(),
            assignment: self.protocol.assignment(ctx.topic_name(), part),
            ..Default::default()
        };
        let request = SyncGroupRequest {
            group_id: name(ctx, self.group),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            protocol_type: Some(self.protocol.name()),
            protocol_name: Some(Str::of("deal")),
            assignments: members.iter().zip(parts).map(part).collect(),
            ..Default::default()
        };
        let version = *ctx.chance.pick(&[3, 4, 5]);
        let mut ask = ctx.ask(&request, version, 0);
        ask.asked.patience = self.patience(ctx);
        ask
    }

    pub(super) fn ask_offsets(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let topic = OffsetFetchRequestTopic {
            name: ctx.topic_name().into(),
            partition_indexes: self.positions.keys().copied().collect(),
            ..Default::default()
        };
        let request = OffsetFetchRequest {
            group_id: name(ctx, self.group),
            topics: Some(vec![topic]),
            ..Default::default()
        };
        let version = *ctx.chance.pick(&[2, 5, 7]);
        ctx.ask(&request, version, 0)
    }

    /// Reads on in one of its partitions, and commits where it is then.
    pub(super) fn ask_commit(&mut self, ctx: &mut ClientContext<'_>, more: i64) -> Ask {
        let nth = ctx.chance.index(self.positions.len());
        let (mut partitions, topic) = (Vec::new(), ctx.topic);
        for (index, (&partition, position)) in self.positions.iter_mut().enumerate() {
            if self.lists || index == nth {
                *position += more;
                let part = (self.group, Part { topic, partition });
                self.commits.push((partition, ctx.ledger.groups.commit(part, *position, ctx.now)));
                partitions.push(OffsetCommitRequestPartition {
                    partition_index: partition,
                    committed_offset: *position,
                    ..Default::default()
                });
            }
        }
        let topic = OffsetCommitRequestTopic {
            name: ctx.topic_name().into(),
            partitions,
            ..Default::default()
        };
        // Another thread of the process may not have heard of the new generation.
        let former = self.former.filter(|_| self.group < MIXED && ctx.chance.odds(1, 8));
        let generation = former.unwrap_or(self.generation);
        let request = OffsetCommitRequest {
            group_id: name(ctx, self.group),
            generation_id_or_member_epoch: generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            topics: vec![topic],
            ..Default::default()
        };
        if matches!(self.act, Some(Act::Transact(_))) {
            let (request, transaction) = self.committer.commit(ctx, request);
            for (partition, number) in &self.commits {
                let part = self.part(ctx, *partition);
                ctx.ledger.groups.within(part, *number, transaction);
            }
            return patient(ctx.ask(&request, 5, i64::from(generation)), PATIENCE);
        }
        let version = *ctx.chance.pick(if self.is_static { &[7, 8, 9] } else { &[2, 5, 6, 9] });
        ctx.ask(&request, version, i64::from(generation))
    }

    pub(super) fn ask_heartbeat(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let request = HeartbeatRequest {
            group_id: name(ctx, self.group),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            ..Default::default()
        };
        let version = *ctx.chance.pick(if self.is_static { &[3, 4] } else { &[0, 4] });
        ctx.ask(&request, version, 0)
    }

    pub(super) fn ask_leave(&mut self, ctx: &mut ClientContext<'_>) -> Ask {
        self.release(ctx);
        self.membership.has_left = true;
        let member = MemberIdentity {
            member_id: self.id.clone(),
            group_instance_id: self.instance(ctx),
            ..Default::default()
        };
        let request = LeaveGroupRequest {
            group_id: name(ctx, self.group),
            members: vec![member],
            member_id: self.id.clone(),
            ..Default::default()
        };
        let version = *ctx.chance.pick(if self.is_static { &[3, 5] } else { &[0, 2, 4] });
        ctx.ask(&request, version, 0)
    }
}
