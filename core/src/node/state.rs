//! The node's state as other crates see it: the simulator's checks, the test broker and reports.
//!
//! Handlers use the getters at the top, and otherwise call the components themselves.

use super::Node;
use crate::acl::Rights;
use crate::auth::accounts::Accounts;
use crate::base::{Condition, DirectoryId, ListenerId};
use crate::config::broker::{BrokerConfig, Endpoint};
use crate::context::{Stage, TurnContext};
use crate::coordinator::groups::GroupCoordinators;
use crate::coordinator::transactions::TransactionCoordinators;
use crate::limits::Limits;
use crate::metadata::{Committed, Metadata};
use crate::partition::Partition;
use crate::peers::Peers;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Room, Storage};
use sordini_raft::NodeId;

impl Node {
    /// The users of the configuration, and the keys that sign tokens.
    pub fn accounts(&self) -> &Accounts {
        &self.clients.accounts
    }

    /// This node's id.
    pub fn me(&self) -> NodeId {
        self.local.me()
    }

    /// The bytes that this process has requested from the object store for clients' reads.
    pub fn remote_bytes_requested(&self) -> u64 {
        self.replicas.remote_cache.requested_bytes
    }

    /// The memory that the cache of the object store uses or has reserved.
    pub fn remote_cache_bytes(&self) -> u64 {
        self.replicas.remote_cache.bytes()
    }

    /// The size of the batches that wait for a worker, or are with one.
    pub fn validation_bytes(&self) -> u64 {
        self.replicas.validation.bytes()
    }

    /// The broker's configuration.
    pub fn config(&self) -> &BrokerConfig {
        &self.local.config
    }

    /// Bounds that no operator sets.
    pub fn limits(&self) -> &Limits {
        &self.local.limits
    }

    /// The committed metadata.
    pub fn metadata(&self) -> &Committed<Metadata> {
        &self.replicas.metadata
    }

    /// See [`Stage`].
    pub fn stage(&self) -> Stage {
        self.local.stage
    }

    /// The connections to other nodes.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// The storage of all logs.
    pub fn storage(&self) -> &Storage {
        self.replicas.storage()
    }

    /// Whether the journal and the disk have capacity for the next append.
    pub fn room(&self) -> Room {
        self.storage().room()
    }

    /// The partitions that have a replica here.
    pub fn partitions(&self) -> &BTreeMap<LogId, Partition> {
        &self.replicas.partitions
    }

    /// The group coordinators.
    pub fn groups(&self) -> &GroupCoordinators {
        self.coordinators.groups()
    }

    /// The transaction coordinators.
    pub fn transactions(&self) -> &TransactionCoordinators {
        self.coordinators.transactions()
    }

    /// The ACLs of the principal of the current request.
    pub fn rights<'a>(&'a self, ctx: &'a TurnContext<'_>) -> Rights<'a> {
        Rights::of(&self.local.config, &self.replicas.metadata, ctx.asker())
    }

    /// Where clients of this listener reach a node, if it is alive.
    pub fn endpoint_of(&self, node: NodeId, listener: ListenerId) -> Option<Endpoint> {
        match node == self.local.me() {
            true => Some(self.local.config.endpoint(listener).clone()),
            false => self.peers.broker(node, listener).map(|broker| broker.endpoint),
        }
    }

    /// The partition of a log.
    pub fn partition(&self, log: LogId) -> &Partition {
        self.replicas.partition(log)
    }

    /// Whether there are other nodes.
    pub fn is_clustered(&self) -> bool {
        self.local.is_clustered()
    }

    /// Whether this node leads a log, and has everything that earlier leaders committed.
    pub fn leads(&self, log: LogId) -> bool {
        self.replicas.partitions.leads(log)
    }

    /// Whether this node leads the metadata log.
    pub fn is_controller(&self) -> bool {
        self.replicas.is_controller()
    }

    /// Who leads a log, as far as this node knows.
    pub fn leader_of(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.replicas.leader_of(log)
    }

    /// The size of the ISR of a log that this node leads.
    pub fn isr_len(&self, log: LogId) -> usize {
        self.replicas.leaders.isr_len(log)
    }

    /// Whether this node should lead.
    pub fn condition(&self) -> Condition {
        self.replicas.health.condition()
    }

    /// How many disk operations of the components are in flight, but for verifications.
    pub fn reads(&self) -> usize {
        self.replicas.disk_tasks.count()
    }

    /// The peers that have accepted this process, once it has stopped waiting for more.
    pub fn admitted_by(&self) -> Option<&BTreeSet<NodeId>> {
        self.admission.admitted_by()
    }

    /// How many array items a request may have.
    pub fn request_items_max(&self, key: i16) -> usize {
        self.coordinators.request_items_max(&self.replicas.metadata, key)
    }

    /// The id of this node's data directory.
    pub fn directory_id(&self) -> DirectoryId {
        self.replicas.partitions.directory_id()
    }

    /// Whether no reassignment is in progress, and all replicas here are durable and intact.
    pub fn is_fully_replicated(&self) -> bool {
        self.replicas.is_fully_replicated(&self.local)
    }
}
