//! Routes load reports, and operators' questions about balancing.

use super::Node;
use crate::base::balance::{BalanceReply, BalanceRequest, BalanceStatus, Plan, WhatIf};
use crate::context::TurnContext;
use crate::metadata::FeatureLevel;
use crate::peers::frame::{Frame, LoadMessage};
use sordini_log::{Mono, Now};
use sordini_raft::NodeId;

impl Node {
    /// The balancer as of its last plan. Only the controller has it, from feature level 4 on.
    pub fn balance_status(&self, now: Now) -> Option<BalanceStatus> {
        let Node { controller, replicas, local, peers, .. } = self;
        let is_balancing = controller.is_balancing(replicas);
        is_balancing.then(|| controller.balance_status(replicas, local, peers, now))
    }

    /// What the controller would do now. It takes time in proportion to the partitions, so it is
    /// for tests; requests get their plans in slices.
    pub fn explain_balance(&self, now: Now, what_if: &WhatIf) -> Option<Plan> {
        let Node { controller, replicas, local, peers, .. } = self;
        let is_balancing = controller.is_balancing(replicas);
        is_balancing.then(|| controller.explain_at_once(replicas, local, peers, now, what_if))?
    }

    /// Why this cluster has no balancer to ask.
    pub(crate) fn check_balancer(&self) -> Result<(), String> {
        match self.local.is_clustered() {
            true => self.replicas.metadata.require_level(FeatureLevel::BALANCING, "balancing"),
            false => Err("a single broker has nothing to balance".into()),
        }
    }

    /// Answers an operator on the controller.
    pub(crate) fn answer_balance(
        &mut self,
        now: Now,
        request: BalanceRequest,
    ) -> Result<BalanceReply, String> {
        self.controller.answer_balance(&self.replicas, &self.local, &self.peers, now, request)
    }

    /// Each tick of the cluster, before leaderships are judged.
    pub(super) fn balance_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let custody = &self.maintenance.tiering.custody;
        custody.inform_leaders(&mut self.replicas, &self.local, &self.peers);
        self.replicas.load_tick(&self.local, ctx.now.mono);
        let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
        controller.balance_tick(replicas, local, peers, &mut drafting, ctx);
    }

    /// When the next slice of a report or a plan is due.
    pub(super) fn balance_deadline(&self) -> Option<Mono> {
        self.replicas.load.deadline().into_iter().chain(self.controller.balance_deadline()).min()
    }

    /// Does the slices that are due.
    pub(super) fn continue_balancing(&mut self, ctx: &mut TurnContext<'_>) {
        match self.replicas.next_load_slice(&self.local, ctx.now) {
            Some((to, slice)) if to == self.local.me() => {
                self.controller.on_load(ctx.now.mono, to, slice)
            }
            Some((to, slice)) => {
                self.peers.route(to, Frame::Load(LoadMessage::Report(slice.into())))
            }
            None => {}
        }
        self.controller.continue_plans(&self.replicas, &self.local, &self.peers, ctx);
    }

    pub(super) fn on_load(&mut self, now: Mono, from: NodeId, message: LoadMessage) {
        match message {
            LoadMessage::Request => self.replicas.load.request(&self.local, from, now),
            LoadMessage::Offload(nodes) => self.replicas.load.on_offload(nodes, now),
            LoadMessage::Report(slice) => self.controller.on_load(now, from, *slice),
        }
    }
}
