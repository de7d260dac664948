//! The moments at which drawn faults strike, and the errors that Kafka can return at each.
//!
//! Only errors that claim nothing lasting are listed: a client retries them, and they leave open
//! whether the request took effect. Errors such as UNKNOWN_MEMBER_ID or PRODUCER_FENCED state a
//! fact about the broker, so they come only from real actions.

use crate::testing::When::{self, After, Before};

/// What a request is about, and so which actions can be aimed with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum About {
    Partition,
    Group,
    Transaction,
    Cluster,
}

/// A point in the conversation between a client and the cluster.
#[derive(Debug)]
pub struct Moment {
    /// The moment for people; `{}` stands for an ordinal number.
    pub words: &'static str,
    pub apis: &'static [&'static str],
    pub when: When,
    pub about: About,
    /// Only requests that stored or returned records count.
    pub has_records: bool,
    /// Only requests of transactional producers count.
    pub is_transactional: bool,
    /// Whether a client sends it again and again, instead of once at its start.
    pub recurs: bool,
    pub errors: &'static [&'static str],
    /// How often it is drawn, relative to the others.
    pub weight: u64,
}

/// Kafka's leader checks these before it appends (`Partition.appendRecordsToLeader`).
const WRITE_REJECTED: &[&str] = &["NOT_LEADER_OR_FOLLOWER", "NOT_ENOUGH_REPLICAS"];
/// The wait for replicas failed, but the batch stays in the log (`DelayedProduce`).
const WRITE_UNCONFIRMED: &[&str] = &["REQUEST_TIMED_OUT", "NOT_ENOUGH_REPLICAS_AFTER_APPEND"];
/// Kafka returns these only to a producer that waits for replicas.
pub const NEED_ACKS_ALL: &[&str] =
    &["NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND", "REQUEST_TIMED_OUT"];
const READ_REJECTED: &[&str] = &["NOT_LEADER_OR_FOLLOWER"];
const COORDINATOR_REJECTED: &[&str] =
    &["NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS"];
/// What a group coordinator makes of a timeout or a leader change while its own write replicates
/// (`CoordinatorOperationExceptionHelper`; likewise `TransactionStateManager`).
const COORDINATOR_UNCONFIRMED: &[&str] = &["NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE"];
/// Also while the markers of the previous transaction are being written.
const TRANSACTION_REJECTED: &[&str] = &[
    "NOT_COORDINATOR",
    "COORDINATOR_NOT_AVAILABLE",
    "COORDINATOR_LOAD_IN_PROGRESS",
    "CONCURRENT_TRANSACTIONS",
];

pub const FETCHES: &[&str] = &["Fetch", "ShareFetch"];
const HEARTBEATS: &[&str] =
    &["Heartbeat", "ConsumerGroupHeartbeat", "ShareGroupHeartbeat", "StreamsGroupHeartbeat"];
const COMMITS: &[&str] = &["OffsetCommit", "TxnOffsetCommit"];

pub const fn moment(
    weight: u64,
    (when, apis): (When, &'static [&'static str]),
    about: About,
    errors: &'static [&'static str],
    words: &'static str,
) -> Moment {
    let (has_records, is_transactional, recurs) = (false, false, true);
    Moment { words, apis, when, about, has_records, is_transactional, recurs, errors, weight }
}

impl Moment {
    pub const fn with_records(self) -> Moment {
        Moment { has_records: true, ..self }
    }

    const fn transactional(self) -> Moment {
        Moment { is_transactional: true, ..self }
    }

    const fn at_start(self) -> Moment {
        Moment { recurs: false, ..self }
    }
}

/// The moments of share consumers, which a seed draws on top of the others. The leader checks
/// before it acknowledges, and may time out while the share coordinator stores the result.
#[rustfmt::skip]
pub const SHARE_MOMENTS: &[Moment] = &[
    moment(1, (Before, &["ShareAcknowledge"]), About::Partition, READ_REJECTED,
        "Between a fetch and a client's {} acknowledgement"),
    moment(1, (After, &["ShareAcknowledge"]), About::Partition, &["REQUEST_TIMED_OUT"],
        "After a client's {} acknowledgement is stored, and before its response"),
];

/// Where a member goes away: with records in its hands, or between batches.
#[rustfmt::skip]
pub const ABSENCE_MOMENTS: &[Moment] = &[
    moment(3, (After, FETCHES), About::Partition, &[],
        "While a member's {} fetch with records is on its way").with_records(),
    moment(2, (Before, COMMITS), About::Group, &[],
        "Between a fetch and a member's {} offset commit"),
    moment(2, (Before, HEARTBEATS), About::Group, &[], "At a member's {} heartbeat"),
];

/// Where producers become slow, so that input still arrives when a member has gone away.
pub const SLOW_MOMENTS: &[Moment] =
    &[moment(1, (Before, &["Produce"]), About::Partition, &[], "From a client's {} write on")
        .at_start()];

/// The moments of all clients. Changing this table changes what every seed means.
#[rustfmt::skip]
pub const MOMENTS: &[Moment] = &[
    moment(6, (Before, &["Produce"]), About::Partition, WRITE_REJECTED,
        "Before a client's {} write is stored"),
    moment(8, (After, &["Produce"]), About::Partition, WRITE_UNCONFIRMED,
        "After a client's {} write is stored, and before its response").with_records(),
    moment(2, (Before, FETCHES), About::Partition, READ_REJECTED,
        "Before a client's {} fetch"),
    moment(4, (After, FETCHES), About::Partition, &[],
        "While a client's {} fetch with records is on its way").with_records(),
    moment(1, (Before, &["ListOffsets"]), About::Partition, READ_REJECTED,
        "Before a client's {} offset lookup").at_start(),

    moment(6, (Before, COMMITS), About::Group, COORDINATOR_REJECTED,
        "Between a fetch and a client's {} offset commit"),
    moment(5, (After, COMMITS), About::Group, COORDINATOR_UNCONFIRMED,
        "After a client's {} offset commit is stored, and before its response"),
    moment(4, (Before, HEARTBEATS), About::Group,
        COORDINATOR_UNCONFIRMED, "At a member's {} heartbeat"),
    moment(1, (Before, &["JoinGroup"]), About::Group, COORDINATOR_REJECTED,
        "During a rebalance, before a member's {} JoinGroup").at_start(),
    moment(1, (Before, &["SyncGroup"]), About::Group, COORDINATOR_UNCONFIRMED,
        "During a rebalance, before a member's {} SyncGroup").at_start(),
    moment(1, (After, &["SyncGroup"]), About::Group, COORDINATOR_UNCONFIRMED,
        "During a rebalance, before a member learns its {} assignment").at_start(),
    moment(1, (Before, &["OffsetFetch"]), About::Group, COORDINATOR_REJECTED,
        "Before a client's {} request for committed offsets").at_start(),

    moment(1, (Before, &["InitProducerId"]), About::Transaction, TRANSACTION_REJECTED,
        "Before a transactional producer's {} initialization").transactional().at_start(),
    moment(1, (Before, &["AddPartitionsToTxn", "AddOffsetsToTxn"]), About::Transaction,
        TRANSACTION_REJECTED, "Before a client's {} request to extend a transaction"),
    moment(3, (After, &["Produce"]), About::Partition, WRITE_UNCONFIRMED,
        "Inside a transaction, after a client's {} write is stored").with_records().transactional(),
    moment(3, (Before, &["EndTxn"]), About::Transaction, COORDINATOR_REJECTED,
        "Before a client's {} transaction ends"),
    moment(3, (After, &["EndTxn"]), About::Transaction, COORDINATOR_UNCONFIRMED,
        "After a client's {} transaction has ended, and before the response"),

    moment(1, (Before, &["FindCoordinator"]), About::Cluster, &["COORDINATOR_NOT_AVAILABLE"],
        "Before a client's {} coordinator lookup").at_start(),
    moment(1, (Before, &["Metadata"]), About::Cluster, &[],
        "Before a client's {} metadata request").at_start(),
];
