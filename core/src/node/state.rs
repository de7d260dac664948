//! Read access to the node, for handlers, reports and the simulator.

use super::Node;
use crate::auth::accounts::Accounts;
use crate::base::{Condition, ListenerId, Need, RequestId};
use crate::config::broker::{BrokerConfig, Endpoint};
use crate::context::{Local, Stage};
use crate::coordinator::groups::GroupCoordinators;
use crate::coordinator::transactions::TransactionCoordinators;
use crate::limits::Limits;
use crate::metadata::draft::Broker;
use crate::metadata::{Committed, Metadata, TopicRef};
use crate::partition::Partition;
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::waits::Waits;
use rand_chacha::ChaCha8Rng;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Now, Offset, Room, Storage};
use sordini_raft::NodeId;
use sordini_wire::batch::Batch;
use sordini_wire::primitive::Str;

impl Node {
    /// The users of the configuration, and the keys that sign tokens.
    pub fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// This node's id.
    pub fn me(&self) -> NodeId {
        self.local.me()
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

    /// How many disk operations of the components are in flight, but for verifications.
    pub fn reads(&self) -> usize {
        self.replicas.disk_tasks.count()
    }

    pub(crate) fn local(&self) -> &Local {
        &self.local
    }

    pub(crate) fn waits(&self) -> &Waits {
        &self.waits
    }

    pub(crate) fn rng(&self) -> &ChaCha8Rng {
        &self.rng
    }

    pub(crate) fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    /// What a response needs that shows the log start offset; none if that is durable.
    pub fn started(&self, log: Option<LogId>) -> Option<Need> {
        self.replicas.partitions.log_start_need(&self.waits, log)
    }

    /// Whether the node can stop: it owes no response, all acknowledged records are durable, and
    /// the next start finds a checkpoint.
    pub fn is_quiet(&self) -> bool {
        self.replicas.is_quiet(&self.waits)
    }

    /// Whether a shutdown has come so far that no new request is taken.
    pub fn is_finishing(&self) -> bool {
        self.replicas.is_finishing(&self.local)
    }

    /// The peers that have accepted this process, once it has stopped waiting for more.
    pub fn admitted_by(&self) -> Option<&BTreeSet<NodeId>> {
        self.admission.admitted_by()
    }

    /// How many array items a request may have.
    pub fn request_items_max(&self, key: i16) -> usize {
        self.coordinators.request_items_max(&self.replicas.metadata, key)
    }

    /// What the group and the transaction coordinators count towards their caps, in bytes.
    pub fn coordinator_memory(&self) -> (u64, u64) {
        self.coordinators.coordinator_memory()
    }

    /// Whether there are other nodes.
    pub fn is_clustered(&self) -> bool {
        self.local.is_clustered()
    }

    /// Whether there are other nodes, and this one is ready to talk to them.
    pub fn speaks_to_peers(&self) -> bool {
        self.replicas.speaks_to_peers(&self.local)
    }

    /// Whether this node leads a log, and has everything that earlier leaders committed.
    pub fn leads(&self, log: LogId) -> bool {
        self.replicas.partitions.leads(log)
    }

    /// Whether this node follows a known leader of a log, with complete producer state.
    pub fn follows(&self, log: LogId) -> bool {
        self.replicas.partitions.follows(log)
    }

    /// A follower of a log that this node leads, in this rack, with all records up to `end`.
    pub fn follower_in(&self, log: LogId, rack: &str, end: Offset) -> Option<NodeId> {
        self.replicas.partitions.follower_in(&self.peers, log, rack, end)
    }

    /// Whether this node leads the metadata log.
    pub fn is_controller(&self) -> bool {
        self.replicas.is_controller()
    }

    /// What the response to a metadata change needs, so that the next request finds it on any node.
    pub fn spread_everywhere(&self) -> Option<Need> {
        self.controller.propagation_need(&self.replicas, &self.local)
    }

    /// Where clients of this listener reach a node, if it is alive.
    pub fn endpoint_of(&self, node: NodeId, listener: ListenerId) -> Option<Endpoint> {
        match node == self.local.me() {
            true => Some(self.local.config.endpoint(listener).clone()),
            false => self.peers.broker(node, listener).map(|broker| broker.endpoint),
        }
    }

    /// Whether a forwarded request comes again after it is declined.
    pub fn will_resend(&self, id: RequestId) -> bool {
        self.controller.will_resend(&self.peers, id)
    }

    /// The partition of `__consumer_offsets` that a group lives in, or will once the client's
    /// FindCoordinator has created the topic.
    pub fn offsets_partition(&self, group: &str) -> (Str, i32) {
        self.coordinators.offsets_partition(&self.replicas, &self.local, group)
    }

    /// Whether this node should lead.
    pub fn condition(&self) -> Condition {
        self.replicas.health.condition()
    }

    /// Whether this node has been without current metadata for a while.
    pub fn is_cut_off(&self) -> bool {
        self.replicas.health.is_cut_off()
    }

    /// Whether a quorum of a log's replicas has free disk space, as far as this node knows.
    pub fn has_space(&self, log: LogId) -> bool {
        self.replicas.has_space(&self.peers, log)
    }

    /// Who leads a log, as far as this node knows.
    pub fn leader_of(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.replicas.leader_of(log)
    }

    /// The size of the ISR of a log that this node leads.
    pub fn isr_len(&self, log: LogId) -> usize {
        self.replicas.leaders.isr_len(log)
    }

    /// The id of this node's data directory.
    pub fn life(&self) -> u64 {
        self.replicas.partitions.directory_id()
    }

    /// Whether no reassignment is in progress, and all replicas here are durable and intact.
    pub fn is_whole(&self) -> bool {
        self.replicas.is_fully_replicated(&self.local)
    }

    /// How many logs of removed replicas are kept, reset.
    pub fn left_logs(&self) -> usize {
        self.replicas.left_logs()
    }

    /// The log of a partition that a request names.
    pub fn log_of(&self, topic: &TopicRef<'_>, partition: i32) -> Option<LogId> {
        self.replicas.metadata.log_of(topic, partition)
    }

    /// The name of a topic that a request names; none for an unknown id.
    pub fn topic_name<'a>(&'a self, topic: &TopicRef<'a>) -> Option<&'a str> {
        self.replicas.metadata.topic_name(topic)
    }

    /// The partition of a log.
    pub fn partition(&self, log: LogId) -> &Partition {
        self.replicas.partition(log)
    }

    /// Who leads a log and in which epoch, for a client that came through this listener.
    pub fn leader_for(&self, log: LogId, listener: ListenerId) -> Option<(Broker, Epoch)> {
        self.replicas.leader_for(&self.local, &self.peers, log, listener)
    }

    /// Whether any message can be delivered now.
    pub fn has_messages(&self) -> bool {
        self.coordinators.has_messages()
    }

    /// What a response with a new producer id needs: the commit of its block.
    pub fn producer_ids_last(&self) -> Need {
        self.controller.producer_ids_need(&self.replicas, &self.local)
    }

    /// Whether the workers' queue is full.
    pub fn workers_are_busy(&self) -> bool {
        self.replicas.validation.is_full(&self.local.limits)
    }

    /// Whether a batch would have to wait for a worker.
    pub fn needs_worker(&self, now: Now, log: LogId, batch: Batch) -> bool {
        self.replicas.needs_worker(&self.local, now, log, batch)
    }
}
