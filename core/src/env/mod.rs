//! What all components of a node use: configuration, committed metadata and shared services.

mod caps;
mod context;
mod disk_tasks;
mod levels;

pub(crate) use caps::Cap;
pub(crate) use context::LeaderRead;
pub use context::{RequestContext, TurnContext};
pub(crate) use disk_tasks::Scope;
pub use disk_tasks::{Suspicion, Ticket};
pub use levels::UNSUPPORTED_LEVEL;

use crate::acl::Rights;
use crate::auth::confidence::Confidence;
use crate::base::{ListenerId, RequestId};
use crate::config::broker::{BrokerConfig, Endpoint};
use crate::limits::Limits;
use crate::metadata::members::directory;
use crate::metadata::{Committed, Compaction, Metadata, TopicId, TopicRef};
use crate::peers::Peers;
use crate::peers::listeners::Listeners;
use crate::quota::Meters;
use crate::response::Reply;
use crate::txn::messages::Place;
use crate::waits::Waits;
use caps::CapWatch;
use disk_tasks::DiskTasks;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use sordini_btree::BTreeMap;
use sordini_log::{GroupSeq, LogId};
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;

/// Where the node is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Recovery reads the disk. No listener is open.
    Booting,
    /// Recovery is over, and this commit batch must become durable first.
    Starting(GroupSeq),
    /// The node waits for its cluster. Only the listener for peers is open.
    Joining,
    /// Clients are served.
    Serving,
    /// No new request is taken, and those in progress are completed.
    Draining,
}

/// The environment of the components. The node lends it to each call.
#[derive(Clone, Debug)]
pub(crate) struct Env {
    pub config: BrokerConfig,
    pub limits: Limits,
    /// The committed metadata. Only the replica of the metadata log changes them.
    pub metadata: Committed<Metadata>,
    /// Only the node changes it.
    pub stage: Stage,
    pub rng: ChaCha8Rng,
    pub peers: Peers,
    /// The requests that wait, and the responses that are ready.
    pub waits: Waits,
    pub disk_tasks: DiskTasks,
    pub caps: CapWatch,
    /// How much of their quotas clients have used.
    pub meters: Meters,
    /// Results that depend on secrets, which a recording stores in place of those.
    pub confidence: Confidence,
}

impl Env {
    pub fn new(config: BrokerConfig, limits: Limits, seed: [u8; 32]) -> Env {
        let others = config.members.iter().copied().filter(|node| *node != config.node_id);
        let peers = Peers::new(config.node_id, others).with_roster(config.roster.clone());
        Env {
            peers: peers.with_listeners(Listeners::of(&config)),
            config,
            limits,
            metadata: Committed::new(Metadata::new()),
            stage: Stage::Booting,
            rng: ChaCha8Rng::from_seed(seed),
            waits: Waits::default(),
            disk_tasks: DiskTasks::default(),
            caps: CapWatch::default(),
            meters: Meters::default(),
            confidence: Confidence::default(),
        }
    }

    /// This node's id.
    pub(crate) fn me(&self) -> NodeId {
        self.config.node_id
    }

    /// Whether there are other nodes.
    pub(crate) fn is_clustered(&self) -> bool {
        !self.config.members.is_empty()
    }

    /// Where clients of this listener reach a node, if it is alive.
    pub(crate) fn endpoint_of(&self, node: NodeId, listener: ListenerId) -> Option<Endpoint> {
        match node == self.me() {
            true => Some(self.config.endpoint(listener).clone()),
            false => self.peers.broker(node, listener).map(|broker| broker.endpoint),
        }
    }

    /// The committed compaction decision of a partition.
    pub(crate) fn compaction_of(&self, topic: TopicId, index: i32) -> Compaction {
        let topic = self.metadata.topic_by_id(topic);
        topic.and_then(|topic| topic.partition(index)).map(|p| p.compaction).unwrap_or_default()
    }

    /// Committed topics by the log of their first partition.
    pub(crate) fn first_logs(&self) -> BTreeMap<LogId, TopicId> {
        self.metadata.topics().filter_map(|t| Some((t.partitions.first()?.log, t.id))).collect()
    }

    /// A request that was to be served here is invalid: its client's connection closes.
    pub(crate) fn reject(&mut self, id: RequestId, why: String) {
        self.waits.respond(id, Reply::Close(why));
    }

    /// Whether a node is up, and this one's link to it is down or too slow.
    pub(crate) fn is_missing_link(&self, node: NodeId) -> bool {
        !self.peers.carries(self.me(), node) && self.peers.is_reachable(node)
    }

    /// Whether a replica is this node's, or on the current directory of a reachable node.
    pub(crate) fn is_present(&self, id: ReplicaId) -> bool {
        let has_it =
            self.peers.hello(id.node).is_some_and(|hello| hello.life == directory(id.life));
        id.node == self.me() || has_it && self.peers.is_heard(id.node)
    }

    /// Whether another node is alive with the directory that holds this replica.
    pub(crate) fn is_alive(&self, id: ReplicaId) -> bool {
        let life = self.peers.hello(id.node).map(|hello| hello.life);
        life == Some(crate::metadata::members::directory(id.life)) && self.peers.is_alive(id.node)
    }

    /// The log of a partition that a request names.
    pub(crate) fn log_of(&self, topic: &TopicRef<'_>, partition: i32) -> Option<LogId> {
        let topic = match topic {
            TopicRef::Name(name) => self.metadata.topic(name),
            TopicRef::Id(id) => self.metadata.topic_by_id(*id),
        }?;
        Some(topic.partition(partition)?.log)
    }

    /// The name of a topic that a request names; none for an unknown id.
    pub(crate) fn topic_name<'a>(&'a self, topic: &TopicRef<'a>) -> Option<&'a str> {
        match topic {
            TopicRef::Name(name) => Some(name),
            TopicRef::Id(id) => self.metadata.topic_by_id(*id).map(|topic| &*topic.name),
        }
    }

    /// The ACLs of the principal of the current request.
    pub(crate) fn rights<'a>(&'a self, ctx: &'a TurnContext<'_>) -> Rights<'a> {
        Rights::of(&self.config, &self.metadata, ctx.asker())
    }

    /// The log of a partition that a message names.
    pub(crate) fn log_at(&self, (topic, index): &Place) -> Option<LogId> {
        Some(self.metadata.topic(topic)?.partition(*index)?.log)
    }
}
