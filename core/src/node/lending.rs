//! Calls into the controller and the coordinators that borrow most of the node.
//!
//! Each assembles the arguments, such as a `Drafting` or a `Context`, that its callers would otherwise
//! repeat. It has the name of the component's method.

use super::Node;
use crate::base::{Call, Need, Needs, Stop};
use crate::context::{Context, TurnContext};
use crate::controller::Controller;
use crate::coordinator::Coordinators;
use crate::delivery::Deliveries;
use crate::group::{self, Groups};
use crate::maintenance::tiering::Tiering;
use crate::metadata::draft::Admin;
use crate::metadata::topics::TopicError;
use crate::partition::produce::Stale;
use crate::read::Reads;
use crate::replicas::Replicas;
use crate::txn::messages::Marker;
use crate::txn::{self, Transactions};
use crate::waits::Served;
use sordini_log::LogId;

/// The components that can be borrowed beside a [`Context`].
pub(crate) struct Lent<'a> {
    pub replicas: &'a mut Replicas,
    pub controller: &'a mut Controller,
    pub coordinators: &'a mut Coordinators,
    pub deliveries: &'a mut Deliveries,
    pub reads: &'a mut Reads,
    pub tiering: &'a mut Tiering,
}

impl Node {
    /// Splits the node into its components and the context that their methods take.
    pub(crate) fn lend<'a, 'b>(
        &'a mut self,
        turn: &'a mut TurnContext<'b>,
    ) -> (Lent<'a>, Context<'a, 'b>) {
        let Node {
            replicas,
            controller,
            coordinators,
            deliveries,
            reads,
            maintenance,
            local,
            peers,
            waits,
            rng,
            ..
        } = self;
        let tiering = &mut maintenance.tiering;
        (
            Lent { replicas, controller, coordinators, deliveries, reads, tiering },
            Context { local, peers, waits, rng, turn },
        )
    }

    /// Lends the proposed metadata to `change`, and appends its records as one batch.
    pub(crate) fn propose<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        change: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> (R, Need) {
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.propose(replicas, local, peers, &mut drafting, ctx, change)
    }

    /// Makes sure that a producer id is available.
    pub(crate) fn ensure_producer_id(&mut self, ctx: &mut TurnContext<'_>) -> Result<bool, Stop> {
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.ensure_producer_id(replicas, local, peers, &mut drafting, ctx)
    }

    /// Lends the committed metadata to a reader.
    pub fn read_metadata<R>(
        &mut self,
        ctx: &TurnContext<'_>,
        read: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> Option<R> {
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.read_metadata(replicas, local, peers, &mut drafting, ctx, read)
    }

    /// Creates an internal topic if it is missing.
    pub(crate) fn ensure_internal_topic(
        &mut self,
        ctx: &mut TurnContext<'_>,
        name: &str,
    ) -> Result<Need, TopicError> {
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.ensure_internal_topic(replicas, local, peers, &mut drafting, ctx, name)
    }

    /// Lends the coordinator of a group to `act`.
    pub fn coordinate<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut group::Turn<'_>) -> R,
    ) -> Result<(R, Need), group::Refusal> {
        let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.coordinate(replicas, &mut cx, group, act)
    }

    /// Like `coordinate`, for a request that may wait for other members of its group.
    pub fn gather(
        &mut self,
        ctx: &mut TurnContext<'_>,
        call: Call,
        group: &str,
        act: impl FnOnce(&mut Groups, &mut group::Turn<'_>),
    ) -> Result<Served, group::Refusal> {
        let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.gather(replicas, &mut cx, call, group, act)
    }

    /// Lends the coordinator of a transactional id to `act`.
    pub fn transact<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        id: &str,
        act: impl FnOnce(&mut Transactions, &mut txn::Turn<'_>) -> Result<R, txn::Refusal>,
    ) -> Result<(R, Needs), txn::Refusal> {
        self.coordinators.transact(
            &mut self.controller,
            &mut self.replicas,
            &self.local,
            ctx,
            id,
            act,
        )
    }

    /// Writes a marker without the producer's coordinator.
    pub fn end_transaction(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        marker: &Marker,
        coordinator_epoch: i32,
    ) -> Result<Need, Stale> {
        let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.end_transaction(replicas, &mut cx, log, marker, coordinator_epoch)
    }

    /// Delivers the queued messages, and those that they cause.
    pub fn deliver_messages(&mut self, ctx: &mut TurnContext<'_>) {
        let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.deliver_messages(controller, replicas, &mut cx)
    }
}
