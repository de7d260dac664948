//! The group and transaction coordinators of this node, and the messages between them and the
//! partitions. Their rules are the pure machines of [`crate::group`] and [`crate::txn`].

mod awaited_offsets;
mod barriers;
pub(crate) mod commit_gate;
pub(crate) mod coverage;
mod expiry;
pub(crate) mod groups;
mod kinds;
mod messages;
mod orphans;
mod outgoing;
mod queries;
pub(crate) mod runtime;
mod shares;
pub(crate) mod transactions;

pub(crate) use kinds::LoadRead;

use crate::metadata::{Metadata, TRANSACTION_TOPIC};
use crate::replicas::Replicas;
use crate::share::messages::Message;
use awaited_offsets::AwaitedOffsets;
use barriers::Barriers;
use groups::GroupCoordinators;
use messages::MessageQueue;
use runtime::Absent;
use sordini_raft::NodeId;
use sordini_wire::api::ApiKey;
use transactions::TransactionCoordinators;

/// The least memory that a group, an offset or a transactional id is charged, in bytes.
const ENTRY_BYTES_MIN: u64 = 250;

/// Items that a request may have for each partition: its topic, itself, its replicas or settings.
const ITEMS_PER_PARTITION: usize = 8;

/// Array items in any request.
const ITEMS_MAX: usize = 1_000_000;

/// The coordinators of every kind in [`kinds::KINDS`], and what they share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coordinators {
    groups: GroupCoordinators,
    transactions: TransactionCoordinators,
    messages: MessageQueue,
    barriers: Barriers,
    commit_gate: commit_gate::CommitGate,
    pub awaited_offsets: AwaitedOffsets,
    /// Messages for share delivery, with their senders.
    share_inbox: Vec<(NodeId, Message)>,
}

impl Coordinators {
    pub fn groups(&self) -> &GroupCoordinators {
        &self.groups
    }

    pub fn transactions(&self) -> &TransactionCoordinators {
        &self.transactions
    }

    /// Whether the coordinator of a key in this internal topic is on another node, or is moving.
    pub(crate) fn is_elsewhere(&self, replicas: &Replicas, topic: &str, key: &str) -> bool {
        let found = match topic {
            TRANSACTION_TOPIC => self.transactions.runtime.coordinator_of(replicas, key),
            _ => self.groups.runtime.coordinator_of(replicas, key),
        };
        found == Err(Absent::Elsewhere)
    }

    /// How many array items a request may have. It may name everything that exists, and beyond
    /// that as much as its API serves in some 30 ms.
    pub(crate) fn request_items_max(&self, metadata: &Metadata, key: i16) -> usize {
        let coordinated = (self.memory() / ENTRY_BYTES_MIN) as usize;
        // Deleted partitions count, since clients go on naming them.
        let partitions = ITEMS_PER_PARTITION.saturating_mul(metadata.log_next().0 as usize);
        let (users, nodes) = (metadata.users().len(), metadata.nodes().len().max(1));
        let items = match ApiKey(key).api().map_or("", |api| api.name) {
            "JoinGroup" | "SyncGroup" | "LeaveGroup" => ITEMS_MAX,
            "Fetch" | "OffsetFetch" | "ConsumerGroupHeartbeat" => {
                100_000 + partitions + coordinated
            }
            // A type for each offset of the largest window, in several partitions.
            "ShareFetch" | "ShareAcknowledge" => 100_000 + partitions,
            "StreamsGroupHeartbeat" => 100_000 + partitions,
            "FindCoordinator" => 60_000 + coordinated * nodes,
            "CreateTopics" | "CreatePartitions" => 50_000,
            "AlterUserScramCredentials" => 5000,
            "CreateAcls" | "DeleteAcls" | "AlterClientQuotas" => 15_000,
            _ => 15_000 + partitions + coordinated + users,
        };
        items.min(ITEMS_MAX)
    }

    /// What the group and the transaction coordinators count towards their caps, in bytes.
    pub(crate) fn coordinator_memory(&self) -> (u64, u64) {
        (self.groups.runtime.memory(), self.transactions.runtime.memory())
    }

    pub fn invariants(&self) {
        self.awaited_offsets.invariants();
        self.groups.runtime.invariants();
        self.groups.runtime.loaded().for_each(|(_, groups)| groups.invariants());
        self.transactions.runtime.invariants();
        self.transactions.runtime.loaded().for_each(|(_, all)| all.invariants());
    }
}
