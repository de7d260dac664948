//! Reassignments that the controller begins by itself: it grows topics to their
//! `replication.factor`, and drains and removes decommissioned nodes. The moves come from the
//! rounds of the [balancer](super::balancer). Below its feature level they are planned here,
//! without load reports, and dead nodes are replaced too.
//!
//! What is wanted is stored in the metadata, so a new controller continues where the last stopped.

use super::internal_topics::INTERNAL_REPLICAS;
use super::{Controller, Drafting};
use crate::base::balance::Mark;
use crate::config::lookup::Lookup;
use crate::config::throttle::MOVE_RATE;
use crate::context::{Local, TurnContext};
use crate::metadata::members::nodes::PeerEntry;
use crate::metadata::placement::planner::{self, Layout, Node, Role, Scope};
use crate::metadata::{Admin, FeatureLevel, MetadataRecord, NodeId, Partition, PartitionId};
use crate::metadata::{Resource, Topic};
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};

/// How often a drain is planned again without a change of the metadata: leaders come and go.
pub(super) const REPLAN_MS: u64 = 2000;

/// What the controller remembers between two plans.
#[derive(Clone, Debug, Default)]
pub(super) struct Resizing {
    /// What the last plan was based on. Without a change there is nothing new to plan.
    planned: Option<(Offset, Vec<Node>)>,
    replan_at: Mono,
    /// Since when nodes have been unreachable, as far as this controller has seen.
    silent: BTreeMap<NodeId, Mono>,
    /// Those whose replicas are being replaced.
    dead: BTreeSet<NodeId>,
    /// Decommissioned nodes with replicas that no other node can take.
    blocked: BTreeSet<NodeId>,
    /// Whether a reassignment has run under the current `reassignment.throttled.rate`.
    has_throttled: bool,
    /// Whether a topic lacked replicas at the last plan.
    grows: bool,
}

impl Resizing {
    /// A node has reported its load, and may have room now.
    pub fn on_report(&mut self) {
        self.planned.take_if(|_| self.grows);
    }
}

impl Controller {
    /// On the controller: begins the reassignments that the metadata and the nodes call for.
    pub(super) fn propose_resizing(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        self.find_dead_nodes(local, peers, ctx);
        let mut nodes = self.planner_nodes(replicas, local, peers);
        if let Some(vote) = self.vote_of_dead_node(&nodes) {
            self.move_vote(replicas, local, peers, drafting, ctx, vote);
        }
        for node in &mut nodes {
            let trouble = self.proposed.balance().marks(node.id).and_then(|marks| marks.trouble);
            if self.proposed.is_leaving(node.id) || self.resizing.dead.contains(&node.id) {
                node.role = Role::Leaving;
            } else if node.role == Role::Open && matches!(trouble, Some(Mark::Slow | Mark::Failing))
            {
                node.role = Role::Cordoned;
            }
        }
        let drains = nodes.iter().any(|node| node.role == Role::Leaving);
        let basis = Some((self.proposed.end(), nodes.clone()));
        if basis == self.resizing.planned && !(drains && self.resizing.replan_at <= ctx.now.mono) {
            return;
        }
        (self.resizing.planned, self.resizing.replan_at) =
            (basis, ctx.now.mono.after_ms(REPLAN_MS));
        let grows = |topic: &Topic| {
            let wanted = self.proposed.wanted_replicas(topic);
            wanted.is_some_and(|wanted| topic.partitions.iter().any(|p| p.replicas.len() < wanted))
        };
        self.resizing.grows = self.proposed.topics().any(grows);
        let is_resizing = drains || self.resizing.grows;
        if self.proposed.has_balancer() {
            self.balancer.on_change(is_resizing);
        } else if is_resizing {
            self.propose(replicas, local, peers, drafting, ctx, |admin| {
                admin.begin_required_moves(&nodes)
            });
        }
        self.report_blocked_nodes(&nodes, ctx);
        if let Some(node) = self.drained_node(replicas, local, peers).filter(|_| drains) {
            let entry = PeerEntry::Decommissioned(self.proposed.directory_of(node).0);
            self.propose(replicas, local, peers, drafting, ctx, |admin| {
                admin.unregister(node, entry)
            });
        }
        if let Some(record) = self.expired_throttle() {
            self.propose(replicas, local, peers, drafting, ctx, |admin| admin.draft.put(record));
        }
    }

    /// The registered nodes. Whichever is not healthy is down, also if it is cordoned or leaving.
    pub(super) fn planner_nodes(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
    ) -> Vec<Node> {
        let node = |id: &NodeId| {
            let (rack, at_start) = match *id == local.me() {
                true => (local.config.rack.clone(), local.config.is_cordoned),
                false => (
                    peers.hello(*id).and_then(|hello| hello.rack.clone()),
                    peers.profile(*id).is_some_and(|profile| profile.is_cordoned),
                ),
            };
            let role = match is_healthy(replicas, local, peers, *id) {
                false => Role::Down,
                true if self.proposed.is_cordoned(*id, at_start) => Role::Cordoned,
                true => Role::Open,
            };
            Node { id: *id, rack, role }
        };
        self.proposed.nodes().keys().map(node).collect()
    }

    fn find_dead_nodes(&mut self, local: &Local, peers: &Peers, ctx: &mut TurnContext<'_>) {
        let (now, Resizing { silent, dead, .. }) = (ctx.now.mono, &mut self.resizing);
        let nodes = self.proposed.nodes().keys().filter(|node| !is_reachable(local, peers, **node));
        *silent = nodes.map(|node| (*node, silent.get(node).copied().unwrap_or(now))).collect();
        let is_possible = self.proposed.feature_level() >= FeatureLevel::JOIN;
        if silent.is_empty() || !is_possible || self.proposed.has_balancer() {
            return dead.clear();
        }
        let lookup = Lookup { metadata: &self.proposed, config: &local.config };
        let limit = u64::try_from(lookup.number("dead.broker.replacement.ms")).unwrap_or(u64::MAX);
        let overdue = silent.iter().filter(|(_, since)| now.ms_since(**since) >= limit);
        let before = std::mem::replace(dead, overdue.map(|(node, _)| *node).collect());
        for node in dead.difference(&before) {
            ctx.facts.push(Fact::Warning(format!(
                "node {} has been unreachable for {limit} ms (dead.broker.replacement.ms): its \
                 replicas move to other nodes. Run `sordini cluster rebalance` if it returns",
                node.0
            )));
        }
    }

    /// A dead voter of the metadata log, and a healthy learner that can take its place.
    fn vote_of_dead_node(&self, nodes: &[Node]) -> Option<(NodeId, NodeId)> {
        let (members, dead) = (self.proposed.members(), &self.resizing.dead);
        let from = members.voters.iter().map(|id| id.node).find(|node| dead.contains(node))?;
        let is_fit = |id: &NodeId| {
            nodes.iter().any(|node| node.id == *id && node.role != Role::Down)
                && !self.proposed.is_leaving(*id)
        };
        Some((from, members.learners.iter().map(|id| id.node).find(is_fit)?))
    }

    /// Warns when a decommissioning cannot continue without the operator.
    fn report_blocked_nodes(&mut self, nodes: &[Node], ctx: &mut TurnContext<'_>) {
        let (metadata, before) = (&self.proposed, std::mem::take(&mut self.resizing.blocked));
        let staying = nodes.iter().filter(|node| !metadata.is_leaving(node.id)).count();
        for leaving in nodes.iter().filter(|node| metadata.is_leaving(node.id)) {
            let is_blocked = |topic: &Topic, partition: &Partition| {
                let replicas = partition.destination();
                let is_free = |node: &Node| node.role == Role::Open && !replicas.contains(&node.id);
                let shrinks = topic.internal() && replicas.len() > staying;
                replicas.contains(&leaving.id) && !shrinks && !nodes.iter().any(is_free)
            };
            let Some(topic) =
                metadata.topics().find(|t| t.partitions.iter().any(|p| is_blocked(t, p)))
            else {
                continue;
            };
            self.resizing.blocked.insert(leaving.id);
            if !before.contains(&leaving.id) {
                ctx.facts.push(Fact::Warning(format!(
                    "the decommissioning of node {} is waiting: no node can take its replicas of \
                     {}, since the others have one already, are down or are cordoned. Start, \
                     uncordon or add a node, or lower the replication factor",
                    leaving.id.0, topic.name
                )));
            }
        }
    }

    /// A decommissioned node that nothing depends on any more.
    fn drained_node(&self, replicas: &Replicas, local: &Local, peers: &Peers) -> Option<NodeId> {
        // The remaining voters must have their replica set on disk, or they would need the node
        // again after a crash. A controller that is leaving hands over first.
        let (metadata, members) = (&self.proposed, self.proposed.members());
        let settled = replicas.partition(LogId::METADATA).replicated.replica.settled();
        let votes = |node| members.voters.iter().chain(&members.incoming).any(|id| id.node == node);
        let mut nodes = metadata.nodes().keys().copied().filter(|node| *node != local.me());
        // Its directory may have the last copy of offloaded records.
        let health = &replicas.health;
        let keeps = |node| {
            health.awaiting_chunks.contains(&node)
                || health.keeping_removed.contains(&node)
                || health.keeping_aside.contains(&node)
                || health.without_view.contains(&node) && is_healthy(replicas, local, peers, node)
        };
        let is_empty = |node| metadata.replicas_on(node) == 0 && !keeps(node);
        nodes
            .find(|node| metadata.is_leaving(*node) && !votes(*node) && is_empty(*node))
            .filter(|_| settled == Some(members.version))
    }

    /// Deletes the throttle of a command once its reassignments are over: the command may be gone.
    fn expired_throttle(&mut self) -> Option<MetadataRecord> {
        let (metadata, resource) = (&self.proposed, Resource::broker(None));
        let had_throttled = std::mem::take(&mut self.resizing.has_throttled);
        metadata.configs(&resource).get(MOVE_RATE)?;
        let mut partitions = metadata.topics().flat_map(|topic| &topic.partitions);
        let is_throttled = |partition: &Partition| {
            !partition.target.is_empty()
                && metadata.balance().reason(partition.log).goal().is_none()
        };
        self.resizing.has_throttled = partitions.any(is_throttled)
            || metadata.nodes().keys().any(|node| metadata.is_leaving(*node));
        (had_throttled && !self.resizing.has_throttled)
            .then(|| MetadataRecord::ConfigRemoved { resource, key: MOVE_RATE.to_owned() })
    }
}

/// Whether a node is this one, or alive for this one or for a peer.
pub(super) fn is_reachable(local: &Local, peers: &Peers, node: NodeId) -> bool {
    node == local.me() || peers.is_reachable(node)
}

/// Whether a node can store records, as far as this one knows.
pub(super) fn is_healthy(replicas: &Replicas, local: &Local, peers: &Peers, node: NodeId) -> bool {
    match node == local.me() {
        true => !replicas.health.condition().is_impaired(),
        false => peers.condition(node).is_some_and(|condition| !condition.is_impaired()),
    }
}

impl Admin<'_> {
    fn begin_required_moves(&mut self, nodes: &[Node]) {
        let metadata = self.metadata();
        let staying = nodes.iter().filter(|node| !metadata.is_leaving(node.id)).count();
        let is_leaving = |id: &NodeId| nodes.iter().any(|n| n.id == *id && n.role == Role::Leaving);
        let shape = |topic: &Topic, factor: usize, partition: &Partition| {
            let replicas = partition.destination();
            // Growing beyond the nodes that stay would keep a replica on a leaving one for ever.
            let wanted = replicas.len().max(factor.min(staying));
            // Without a leader nothing can be copied. An operator's reassignment is left alone
            // unless it leads to a node that is leaving.
            let is_pinned = match replicas.iter().any(is_leaving) {
                true => self.partitions.leader(partition.log).is_none(),
                false => !partition.target.is_empty(),
            };
            (if topic.internal() { wanted.min(staying) } else { wanted }, is_pinned)
        };
        let moves = self.plan_moves(nodes, shape);
        // The rest follows with the next plan, since this one changes the metadata.
        self.put_moves(moves);
    }

    /// Begins as many as the batch can take.
    fn put_moves(&mut self, moves: Vec<(PartitionId, Vec<NodeId>)>) {
        for ((topic, partition), target) in moves {
            if self.draft.has_room(1, 4 * target.len()) {
                self.draft.put(MetadataRecord::PartitionMoves { topic, partition, target });
            }
        }
    }

    /// Makes a change. If it cancels a decommission, the internal topics that were shrinking to the
    /// remaining nodes grow again. That is in the same batch, so it survives the controller.
    pub(super) fn widening_after_cancellation<R>(
        &mut self,
        change: impl FnOnce(&mut Self) -> R,
    ) -> R {
        let mut leaving = self.nodes.clone();
        leaving.retain(|node| self.metadata().is_leaving(*node));
        let result = change(self);
        let metadata = self.metadata();
        let stays = |node| metadata.nodes().contains_key(&node) && !metadata.is_leaving(node);
        if leaving.into_iter().any(stays) {
            self.widen_internal_topics(INTERNAL_REPLICAS);
        }
        result
    }

    /// After nodes have joined: the internal topics get so many replicas.
    pub(super) fn widen_internal_topics(&mut self, replicas: usize) {
        let node = |id: &NodeId| Node {
            id: *id,
            rack: self.partitions.rack(*id).map(str::to_owned),
            role: if self.is_cordoned(*id) { Role::Cordoned } else { Role::Open },
        };
        let nodes: Vec<Node> = self.metadata().nodes().keys().map(node).collect();
        // A partition may still be growing to the node that joined before.
        let shape = |topic: &Topic, _, partition: &Partition| {
            (partition.destination().len().max(replicas), !topic.internal())
        };
        self.put_moves(self.plan_moves(&nodes, shape));
    }

    /// `shape` gets a topic's `replication.factor`, and says how many replicas a partition should
    /// have and whether it is pinned.
    fn plan_moves(
        &self,
        nodes: &[Node],
        shape: impl Fn(&Topic, usize, &Partition) -> (usize, bool),
    ) -> Vec<(PartitionId, Vec<NodeId>)> {
        let (mut places, mut layouts) = (Vec::new(), Vec::new());
        for (number, topic) in self.metadata().topics().enumerate() {
            let factor = self.metadata().wanted_replicas(topic).unwrap_or(0);
            for (index, partition) in (0..).zip(&topic.partitions) {
                let (wanted, is_pinned) = shape(topic, factor, partition);
                places.push((topic.id, index));
                let replicas = partition.destination();
                layouts.push(Layout { topic: number, replicas, wanted, is_pinned });
            }
        }
        let moves = planner::plan(nodes, &layouts, Scope::Required);
        moves.into_iter().map(|(at, target)| (places[at], target)).collect()
    }
}
