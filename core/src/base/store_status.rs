//! What a node tells operators about the object store, and what they can ask the controller to do.
//!
//! These values travel in a tagged field ([`STORE_TAG`]) of two of Kafka's requests. An empty one
//! in DescribeQuorum gets the [`StoreStatus`] of the node that is asked. A [`StoreCommand`] in
//! UpdateFeatures gets the controller's [`StoreReply`].

mod codec;

pub use codec::Tagged;
pub(crate) use codec::{enums, numbered, put_fields, structs, take_fields};

/// In the detail of a lost chunk, it makes `sordini store skip` require `--force`.
pub const UNSAFE_SKIP: &str = "a skip may lose intact records";

/// In the detail of a node, it makes the commands of `sordini store` name that node.
pub const KEEPS_RECORDS: &str = "may have the last copy of offloaded records";
/// The same for a node that has gone on, and keeps them in a directory of their own.
pub const SET_ASIDE: &str = "has set offloaded records aside";

/// The number of the tagged field, far above those that Kafka assigns.
pub const STORE_TAG: u32 = 21_332;

/// Whether a node may upload and delete, or why not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreState {
    /// It has no result yet, or waits for the controller's claim or for the other nodes.
    #[default]
    Checking,
    /// It may.
    Ready,
    /// It lacks `remote.log.storage.system.enable=true`.
    Disabled,
    /// It has `remote.log.storage.read.only=true`.
    ReadOnly,
    /// Its requests fail.
    Unreachable,
    /// Its store has no object of any cluster.
    Empty,
    /// Its store has objects, but not the cluster's claim.
    Unclaimed,
    /// Its store belongs to another cluster.
    Foreign,
    /// Its store has the claim, but a majority of the nodes does not use that store.
    Minority,
    /// Its store is a copy that lacks recent objects.
    Incomplete,
    /// Its store has a later state of this cluster than its metadata.
    Behind,
}

impl StoreState {
    /// All states, in the order of their numbers.
    pub const ALL: [StoreState; 11] = {
        use StoreState::*;
        [
            Checking,
            Ready,
            Disabled,
            ReadOnly,
            Unreachable,
            Empty,
            Unclaimed,
            Foreign,
            Minority,
            Incomplete,
            Behind,
        ]
    };

    /// Its name in metrics and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            StoreState::Checking => "checking",
            StoreState::Ready => "ready",
            StoreState::Disabled => "disabled",
            StoreState::ReadOnly => "read_only",
            StoreState::Unreachable => "unreachable",
            StoreState::Empty => "empty",
            StoreState::Unclaimed => "unclaimed",
            StoreState::Foreign => "foreign",
            StoreState::Minority => "minority",
            StoreState::Incomplete => "incomplete",
            StoreState::Behind => "behind",
        }
    }
}

/// The kinds of [`Finding`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum FindingKind {
    /// A chunk is missing or corrupt, and has not been uploaded again.
    #[default]
    LostChunk,
    /// The newest recovery point lacks a partition's latest records.
    StalePartition,
    /// Records of this node's replica are corrupt, and have not been repaired.
    CorruptRecords,
}

impl FindingKind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [FindingKind; 3] =
        [FindingKind::LostChunk, FindingKind::StalePartition, FindingKind::CorruptRecords];

    /// Its name in metrics and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            FindingKind::LostChunk => "lost_chunk",
            FindingKind::StalePartition => "stale_partition",
            FindingKind::CorruptRecords => "corrupt_records",
        }
    }
}

/// Something that is wrong with a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    pub kind: FindingKind,
    pub topic: String,
    pub partition: i32,
    /// The first offset that is affected.
    pub from: u64,
    /// The offset after the last one, or `from` if that is unknown.
    pub to: u64,
    /// The cause, as a clause: "topics/... is missing", "it had no available leader".
    pub detail: String,
}

/// One node's view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreStatus {
    pub node: i32,
    pub is_controller: bool,
    pub state: StoreState,
    /// Unless it is ready: the cause and the remedy.
    pub detail: String,
    /// The number of the cluster's claim; 0 before the first.
    pub claim: u64,
    /// Whether the feature level lets the nodes compare their stores.
    pub detects_copies: bool,
    /// Whether any partition is or was tiered. Only [`STORE_TAG`] responses have it.
    pub has_tiered_topics: bool,
    /// On the controller: the time whose changes a restore could lose, ms.
    pub point_age_ms: Option<u64>,
    /// The configured time between two recovery points, ms.
    pub point_interval_ms: u64,
    /// On the controller, once it has listed the store: the objects that await `store clean`.
    pub left_over: Option<u64>,
    /// At most [`StoreStatus::FINDINGS_MAX`] of each kind.
    pub findings: Vec<Finding>,
    /// How many more there are.
    pub omitted: u64,
    /// Whether the cluster has taken a recovery point under its claim.
    pub has_point: bool,
}

impl StoreStatus {
    /// See `findings`.
    pub const FINDINGS_MAX: usize = 1000;
}

/// An operator's request. A job first makes a plan, and changes nothing until it is executed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreCommand {
    /// Begins a job that makes the controller's store that of the cluster.
    PlanMove,
    /// Begins a job that deletes the objects that are left over.
    PlanClean,
    /// Asks how far a job is.
    Poll { job: u64 },
    /// Carries out a job's plan. A move takes the local start offset of each partition that lacks
    /// chunks and has a leader, by topic and index.
    Execute { job: u64, local_starts: Vec<(String, i32, u64)> },
    /// Describes the chunk that has an offset. If `key` is that chunk's, it becomes a gap. Without
    /// `force`, it must be missing or corrupt, and its search must leave no doubt. Format 5 does
    /// not send that field.
    Skip { topic: String, partition: i32, offset: u64, key: Option<String>, force: Option<bool> },
}

/// The response to a [`StoreCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreReply {
    /// The job has looked at or deleted so many objects. `total` is 0 while it is unknown.
    Working { job: u64, done: u64, total: u64 },
    /// The plan of a move. `warning` may be empty.
    Move { job: u64, chunks: u64, missing: Vec<ChunkRange>, keeps_points: bool, warning: String },
    /// The plan of a cleanup. `more` objects are left for another run.
    Clean { job: u64, points: u64, tails: u64, chunks: Vec<(String, u64)>, more: u64 },
    /// The chunk that would be, or was, skipped.
    Chunk { key: String, range: ChunkRange },
    /// The job is complete, or none is needed.
    Done,
    /// No job can begin yet. `why` is empty if the controller is only checking its store.
    Waiting { why: String },
}

/// Consecutive chunks of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChunkRange {
    pub topic: String,
    pub partition: i32,
    /// Their first offset.
    pub from: u64,
    /// The offset after their last.
    pub to: u64,
    /// The size of their batches.
    pub bytes: u64,
    /// Their largest timestamp; negative if no record has one.
    pub max_timestamp: i64,
}
