//! The only member of a consumer group (KIP-848) changes its subscription, and its assignment must
//! follow. Meanwhile a second process tries to join with the same instance ID.
//!
//! A request without a response may still arrive, so the client then starts a new group.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::heap::Nanos;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "resubscribe",
    about: "a static KIP-848 member changes its subscription, and a duplicate tries to join",
    parameters: &[],
    make: |_| Ok(Arc::new(Member::default())),
    draw: no_parameters,
};

/// The shortest `group.consumer.session.timeout.ms` that the swarm draws.
const SESSION_MS: u64 = 1000;

/// A revocation, its confirmation and the new assignment take a heartbeat each.
const HEARTBEATS_MAX: u32 = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Subscription {
    is_pattern: bool,
    /// Whether it matches the workload's topic, or nothing.
    matches: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    FindCoordinator,
    Subscribe(Subscription),
    Heartbeat,
    JoinAsDuplicate,
}

#[derive(Clone, Debug, Default)]
struct Member {
    at_hand: Single<Act, ()>,
    /// How many groups it has abandoned.
    groups: u32,
    knows_coordinator: bool,
    epoch: i32,
    subscription: Subscription,
    assigned: Vec<TopicPartitions>,
    /// Consecutive responses whose assignment did not fit the subscription.
    misfits: u32,
    /// When its last successful heartbeat was sent.
    renewed: Nanos,
}

impl Member {
    fn group(&self, ctx: &ClientContext<'_>) -> String {
        format!("resubscribe-{}-{}", ctx.client, self.groups)
    }

    fn abandon(&mut self) {
        *self = Member { groups: self.groups + 1, ..Member::default() };
    }

    fn heartbeat(&self, ctx: &ClientContext<'_>, act: Act) -> ConsumerGroupHeartbeatRequest {
        let mut request = ConsumerGroupHeartbeatRequest {
            group_id: self.group(ctx).into(),
            member_id: Str::of("owner"),
            member_epoch: self.epoch,
            instance_id: Some(Str::of("instance")),
            rebalance_timeout_ms: -1,
            topic_partitions: Some(self.assigned.clone()),
            ..Default::default()
        };
        let Subscription { is_pattern, matches } = match act {
            Act::Subscribe(subscription) => subscription,
            Act::JoinAsDuplicate => {
                (request.member_id, request.member_epoch) = (Str::of("duplicate"), 0);
                request.topic_partitions = Some(Vec::new());
                self.subscription
            }
            Act::FindCoordinator | Act::Heartbeat => return request,
        };
        let name = Str::from(if matches { ctx.topic_name() } else { "no-such-topic" });
        let (names, pattern) = if is_pattern { (vec![], name) } else { (vec![name], Str::EMPTY) };
        // Like the Java client, a member sends only the fields that have changed.
        let sends_both = request.member_epoch == 0 || is_pattern != self.subscription.is_pattern;
        request.subscribed_topic_names = (sends_both || !is_pattern).then_some(names);
        request.subscribed_topic_regex = (sends_both || is_pattern).then_some(pattern);
        request.rebalance_timeout_ms = if request.member_epoch == 0 { 60_000 } else { -1 };
        request
    }

    /// The coordinator has forgotten the member, which needs a cause.
    fn forgotten(
        &mut self,
        ctx: &mut ClientContext<'_>,
        act: Act,
        code: i16,
    ) -> Result<(), Failure> {
        let has_expired = ctx.now >= self.renewed + ctx.ledger.soonest(SESSION_MS);
        let is_damaged = ctx.ledger.groups.is_name_damaged(&self.group(ctx));
        if !ctx.ledger.tolerates("eviction after a session or rebalance timeout", has_expired)
            && !ctx.ledger.tolerates("eviction by a coordinator whose log is corrupt", is_damaged)
        {
            let what =
                format!("{act:?} returned {} within the session of {self:?}", ErrorCode(code));
            return Err(Failure::new("groups", what));
        }
        self.abandon();
        Ok(())
    }

    fn assigned(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        response: ConsumerGroupHeartbeatResponse,
    ) -> Result<(), Failure> {
        (self.epoch, self.renewed) = (response.member_epoch, asked.at);
        if let Some(assignment) = response.assignment {
            let all = assignment.topic_partitions.into_iter().filter(|t| !t.partitions.is_empty());
            let owned = all.map(|topic| TopicPartitions {
                topic_id: topic.topic_id,
                partitions: topic.partitions,
                ..Default::default()
            });
            self.assigned = owned.collect();
        }
        if self.assigned.is_empty() != self.subscription.matches {
            self.misfits = 0;
        } else if self.misfits == 0 || !ctx.may_be_stale(asked) {
            self.misfits += 1;
        }
        let is_damaged = ctx.ledger.groups.is_name_damaged(&self.group(ctx));
        if self.misfits > HEARTBEATS_MAX && !is_damaged {
            let what = format!("the assignment does not follow the subscription: {self:?}");
            return Err(Failure::new("groups", what));
        }
        Ok(())
    }
}

impl Load for Member {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let (is_pattern, matches) = (ctx.chance.odds(1, 2), ctx.chance.odds(1, 2));
        self.at_hand.want(match ctx.chance.below(4) {
            _ if !self.knows_coordinator => Act::FindCoordinator,
            _ if self.misfits > 0 => Act::Heartbeat,
            0 if self.epoch > 0 => Act::JoinAsDuplicate,
            _ => Act::Subscribe(Subscription { is_pattern, matches }),
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.at_hand.due()?;
        self.at_hand.sent(());
        Some(if act == Act::FindCoordinator {
            let key = self.group(ctx).into();
            ctx.ask(&FindCoordinatorRequest { key, ..Default::default() }, 3, 0)
        } else {
            ctx.ask(&self.heartbeat(ctx, act), 1, 0)
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let act = *self.at_hand.asked()?.0;
        self.at_hand.done();
        let mut response = ConsumerGroupHeartbeatResponse::default();
        if act == Act::FindCoordinator {
            let found: FindCoordinatorResponse = wire::decoded(body, asked.version)?;
            response.error_code = found.error_code;
        } else {
            response = wire::decoded(body, asked.version)?;
        }
        let code = response.error_code;
        match (act, ErrorCode(code)) {
            _ if ctx.is_passing(asked, code) => {
                self.abandon();
                return Ok(Outcome::Unknown(code));
            }
            (Act::FindCoordinator, ErrorCode::NONE) => self.knows_coordinator = true,
            (Act::JoinAsDuplicate, ErrorCode::UNRELEASED_INSTANCE_ID) => {}
            (Act::Subscribe(subscription), ErrorCode::NONE) => {
                self.subscription = subscription;
                self.assigned(ctx, asked, response)?;
            }
            (Act::Heartbeat, ErrorCode::NONE) => self.assigned(ctx, asked, response)?,
            _ => self.forgotten(ctx, act, code)?,
        }
        Ok(if code == 0 { Outcome::Success } else { Outcome::Refused(code) })
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.lost(ctx).is_some() {
            self.abandon();
        }
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
