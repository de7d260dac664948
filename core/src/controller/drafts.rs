//! Proposes metadata changes: a handler drafts records, and this appends them.

use super::Controller;
use super::balancer::Balancer;
use crate::auth::confidence::Confidence;
use crate::base::{Condition, ListenerId, Need};
use crate::config::broker::BrokerConfig;
use crate::context::{Local, TurnContext};
use crate::counts::Traffic;
use crate::metadata::draft::{Admin, Broker, Draft, Drafted, PartitionFacts};
use crate::metadata::{Metadata, MetadataRecord, Partition};
use crate::partition::replica::TICK_MS;
use crate::peers::Peers;
use crate::quota::{self, Client, Limit, Meters};
use crate::replicas::Replicas;
use rand_chacha::ChaCha8Rng;
use sordini_log::{Epoch, LogId, Room};
use sordini_raft::NodeId;

/// What a handler of a metadata change may use up or record, besides the metadata.
pub(crate) struct Drafting<'a> {
    /// For new topic ids and the cluster id.
    pub rng: &'a mut ChaCha8Rng,
    /// For the client's quota of partition mutations.
    pub meters: &'a mut Meters,
    /// For results that depend on a password or a token.
    pub confidence: &'a mut Confidence,
}

/// What the node knows of partitions and peers, for responses.
struct Facts<'a> {
    replicas: &'a Replicas,
    balancer: &'a Balancer,
    peers: &'a Peers,
    config: &'a BrokerConfig,
    is_cut_off: bool,
}

impl Facts<'_> {
    /// This node, and the peers that are alive, or were within the last `ms` and have not shut down.
    fn heard_within(&self, ms: u64, listener: ListenerId) -> Vec<Broker> {
        let own = Broker {
            node: self.config.node_id,
            endpoint: self.config.endpoint(listener).clone(),
            rack: self.config.rack.clone(),
        };
        let ticks = u32::try_from(ms / TICK_MS).unwrap_or(u32::MAX);
        let of = |node| self.peers.recent_broker(node, listener, ticks);
        // A node that is cut off would not notice their return.
        let peers =
            self.peers.nodes().filter(|node| self.is_cut_off || !self.peers.has_stopped(*node));
        let mut all: Vec<Broker> = peers.filter_map(of).chain([own]).collect();
        all.sort_by_key(|broker| broker.node);
        all
    }
}

impl PartitionFacts for Facts<'_> {
    fn bytes(&self, log: LogId) -> Option<u64> {
        let storage = self.replicas.storage();
        // The storage also keeps the empty log of a removed replica.
        let is_replica = self.replicas.partitions.get(&log).is_some() && storage.contains(log);
        is_replica.then(|| storage.size(log))
    }

    fn traffic(&self, log: LogId) -> Traffic {
        self.replicas.partitions.get(&log).map(|partition| partition.traffic).unwrap_or_default()
    }

    fn leader(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.replicas.leader_of(log)
    }

    fn last_epoch(&self, log: LogId) -> Option<Epoch> {
        self.replicas.leaders.epoch(log).map(Epoch)
    }

    fn isr(&self, log: LogId) -> Option<&[NodeId]> {
        self.replicas.leaders.isr(log)
    }

    fn condition(&self, node: NodeId) -> Option<Condition> {
        match node == self.config.node_id {
            true => Some(self.replicas.health.condition()),
            false => self.peers.condition(node),
        }
    }

    fn rack(&self, node: NodeId) -> Option<&str> {
        match node == self.config.node_id {
            true => self.config.rack.as_deref(),
            false => self.peers.hello(node)?.rack.as_deref(),
        }
    }

    fn log_dir(&self, node: NodeId) -> Option<(&str, bool)> {
        self.peers.profile(node).map(|profile| (&*profile.log_dir, profile.is_cordoned))
    }

    fn fullness(&self, node: NodeId) -> usize {
        self.balancer.fullness(node)
    }

    fn reported_bytes(&self, partition: &Partition) -> u64 {
        self.balancer.reported_bytes(partition)
    }

    fn controller(&self) -> Option<NodeId> {
        self.leader(LogId::METADATA).map(|(node, _)| node)
    }

    fn brokers(&self, listener: ListenerId) -> Vec<Broker> {
        self.heard_within(0, listener)
    }

    fn recent_brokers(&self, listener: ListenerId) -> Vec<Broker> {
        // A node that is cut off cannot tell who is gone, and its clients need the others.
        let ms = if self.is_cut_off { u64::MAX } else { self.config.session_ms };
        self.heard_within(ms, listener)
    }
}

impl Controller {
    /// Lends the proposed metadata to `change`, and appends its records as one batch. The response
    /// needs the result: until that commit, what it saw can still be lost.
    pub(crate) fn propose<R>(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        change: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> (R, Need) {
        replicas.partitions.note_read(ctx, LogId::METADATA);
        let change = |admin: &mut Admin<'_>| admin.widening_after_cancellation(change);
        let own = (Some(&mut self.proposed), &self.balancer);
        let (answer, drafted, _) =
            lend_metadata(own, replicas, local, peers, drafting, ctx, change);
        if !drafted.is_empty() {
            replicas.append_metadata(ctx.now, &drafted);
            assert_eq!(replicas.partition(LogId::METADATA).end(), self.proposed.end());
        }
        (answer, replicas.partition(LogId::METADATA).all_committed())
    }

    /// Lends the committed metadata to a reader. `None` if it would have changed something.
    pub(crate) fn read_metadata<R>(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &TurnContext<'_>,
        read: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> Option<R> {
        let (answer, _, wants_change) =
            lend_metadata((None, &self.balancer), replicas, local, peers, drafting, ctx, read);
        (!wants_change).then_some(answer)
    }

    /// A partition's leader proposes a compaction decision. It may be a duplicate, or from a
    /// deposed leader.
    pub(crate) fn propose_compaction(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        record: &[u8],
    ) {
        let Ok(record) = MetadataRecord::decode(record) else { return };
        let MetadataRecord::PartitionCompacted { topic, partition, compaction } = &record else {
            return;
        };
        let topic = self.proposed.topic_by_id(*topic);
        let known = topic.and_then(|topic| topic.partition(*partition));
        let is_news = known.is_some_and(|p| p.compaction.point.through < compaction.point.through);
        if replicas.is_controller() && is_news {
            self.propose(replicas, local, peers, drafting, ctx, |admin| admin.draft.put(record));
        }
    }
}

/// Lends the proposed metadata, or without them the committed ones. Also returns the new records,
/// and whether a reader wanted a change.
fn lend_metadata<R>(
    (proposed, balancer): (Option<&mut Metadata>, &Balancer),
    replicas: &Replicas,
    local: &Local,
    peers: &Peers,
    drafting: &mut Drafting<'_>,
    ctx: &TurnContext<'_>,
    act: impl FnOnce(&mut Admin<'_>) -> R,
) -> (R, Drafted, bool) {
    let client = Client { user: &ctx.request.principal.name, id: &ctx.request.client.id };
    let account = quota::account(replicas.metadata.quotas(), Limit::Mutations, client);
    let is_cut_off = replicas.health.is_cut_off();
    let (storage, config) = (replicas.storage(), &local.config);
    let (batch_bytes_max, read_only) =
        (storage.batch_bytes_max(), storage.room() == Room::ReadOnly);
    // Proposed partitions have no replica yet.
    let held = replicas.partitions.len() + replicas.metadata.tail().len();
    let facts = Facts { replicas, balancer, peers, config, is_cut_off };
    let may_change = proposed.is_some();
    let draft = match proposed {
        Some(proposed) => Draft::new(proposed, drafting.rng, batch_bytes_max),
        None => Draft::read_only(&replicas.metadata, drafting.rng, batch_bytes_max),
    };
    let nodes = match draft.metadata().nodes() {
        none if none.is_empty() => vec![config.node_id],
        nodes => nodes.keys().copied().collect(),
    };
    let window = config.quota_windows.mutations;
    let mut admin = Admin {
        draft,
        config,
        asker: ctx.asker(),
        mutations: drafting.meters.purse(ctx.now.mono, window, account),
        confidence: drafting.confidence,
        listener: ctx.request.listener,
        now: ctx.now,
        partitions: &facts,
        partitions_left: local.limits.partitions_max.saturating_sub(held),
        read_only,
        nodes,
        may_change,
        wants_change: false,
    };
    let answer = act(&mut admin);
    let wants_change = admin.wants_change;
    drafting.meters.put(admin.mutations);
    (answer, admin.draft.finish(), wants_change)
}
