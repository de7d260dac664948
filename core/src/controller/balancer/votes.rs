//! Spreads the votes on the metadata over racks. Those of lost nodes follow from their marks
//! ([`crate::metadata::members`]).

use super::View;
use crate::base::balance::Goal;
use crate::context::{Local, TurnContext};
use crate::controller::{Controller, Drafting};
use crate::metadata::NodeId;
use crate::peers::Peers;
use crate::replicas::Replicas;
use sordini_log::LogId;
use sordini_marks::Mark;
use sordini_mutant::mutant;

impl View<'_> {
    /// A voter, and a learner whose rack has at least two voters fewer.
    pub(super) fn next_vote(&self) -> Option<(NodeId, NodeId)> {
        let (members, watch) = (self.metadata.members(), &self.balancer.watch);
        // While a voter is down, its rack may be unknown, and the quorum has no vote to spare.
        let are_all_up = members.voters.iter().all(|id| watch.of(id.node).is_up);
        if members.learners.is_empty() || !mutant!(V09, are_all_up, false) {
            return None;
        }
        let racks: Vec<Option<String>> =
            members.voters.iter().map(|id| self.rack(id.node)).collect();
        let votes =
            |rack: &Option<String>| racks.iter().filter(|r| r.is_some() && *r == rack).count();
        let voters = members.voters.iter().zip(&racks).map(|(id, rack)| (votes(rack), id.node));
        let (most, from) = voters.max_by_key(|(votes, node)| (*votes, *node != self.local.me()))?;
        let is_fit = |node: &NodeId| {
            watch.of(*node).is_healthy_for(self.now.mono, self.config.interval_ms)
                && self.metadata.balance().marks(*node).is_none_or(|marks| marks.trouble.is_none())
                && !self.metadata.balance().is_lost(*node)
                && !self.metadata.is_leaving(*node)
        };
        let learners =
            members.learners.iter().map(|id| id.node).filter(|_| most > 1).filter(is_fit);
        let (fewest, to) = learners.map(|node| (votes(&self.rack(node)), node)).min()?;
        (fewest + 1 < most).then_some((from, to))
    }
}

impl Controller {
    pub(super) fn propose_vote(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        let view = self.view(replicas, local, peers, ctx.now);
        if view.config.pursues(Goal::Racks)
            && !view.config.is_paused
            && let Some(vote) = view.next_vote()
        {
            self.move_vote(replicas, local, peers, drafting, ctx, vote);
        }
    }

    /// Begins to give a voter's place to a learner, if that has caught up and no other change of
    /// the voters is under way. The usual steps complete it.
    pub(in crate::controller) fn move_vote(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        (from, to): (NodeId, NodeId),
    ) {
        let replica = &replicas.partition(LogId::METADATA).replicated.replica;
        let has_caught_up = replica.followers().iter().any(|follower| {
            follower.id.node == to && follower.ack.held >= Some(replica.high_watermark())
        });
        let is_settled = replica.settled() == Some(self.proposed.members().version);
        let record = self.proposed.swap_voter(from, to).filter(|_| has_caught_up && is_settled);
        if let Some(record) = record {
            replicas.store.marks().mark(Mark::VoteMoved);
            self.propose(replicas, local, peers, drafting, ctx, |admin| admin.draft.put(record));
        }
    }
}
