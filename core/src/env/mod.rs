//! What all components of a node use: configuration, committed metadata and shared services.

mod caps;
mod context;

mod levels;
mod tickets;

pub(crate) use caps::{Cap, CapWatch};
pub(crate) use context::LeaderRead;
pub use context::{RequestContext, TurnContext};

pub use levels::UNSUPPORTED_LEVEL;
pub use tickets::{Suspicion, Ticket};

use crate::auth::confidence::Confidence;
use crate::base::{ListenerId, RequestId};
use crate::config::broker::{BrokerConfig, Endpoint};
use crate::limits::Limits;
use crate::peers::Peers;
use crate::peers::listeners::Listeners;
use crate::quota::Meters;
use crate::response::Reply;
use crate::waits::Waits;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use sordini_log::GroupSeq;
use sordini_raft::NodeId;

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
    /// Only the node changes it.
    pub stage: Stage,
    pub rng: ChaCha8Rng,
    pub peers: Peers,
    /// The requests that wait, and the responses that are ready.
    pub waits: Waits,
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
            stage: Stage::Booting,
            rng: ChaCha8Rng::from_seed(seed),
            waits: Waits::default(),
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

    /// A request that was to be served here is invalid: its client's connection closes.
    pub(crate) fn reject(&mut self, id: RequestId, why: String) {
        self.waits.respond(id, Reply::Close(why));
    }
}
