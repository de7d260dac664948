//! The APIs, one row and one file each: bytes of a request in, an answer or a parked answer out.
//!
//! A file here is thin: it checks, calls the node and shapes the answer. Only this folder turns domain errors into
//! Kafka's error codes. What [`TABLE`] lists is what ApiVersions advertises. All of it works,
//! but the delegation token APIs only reject requests, as in Kafka's default configuration.

pub mod add_offsets_to_txn;
pub mod add_partitions_to_txn;
pub mod alter_client_quotas;
pub mod alter_configs;
pub mod alter_partition_reassignments;
pub mod alter_replica_log_dirs;
pub mod alter_user_scram_credentials;
pub mod api_versions;
pub mod consumer_group_describe;
pub mod consumer_group_heartbeat;
pub mod create_acls;
pub mod create_delegation_token;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_acls;
pub mod delete_groups;
pub mod delete_records;
pub mod delete_topics;
pub mod describe_acls;
pub mod describe_client_quotas;
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_delegation_token;
pub mod describe_groups;
pub mod describe_log_dirs;
pub mod describe_producers;
pub mod describe_quorum;
pub mod describe_topic_partitions;
pub mod describe_transactions;
pub mod describe_user_scram_credentials;
pub mod elect_leaders;
pub mod end_txn;
pub mod expire_delegation_token;
pub mod fetch;
pub mod find_coordinator;
pub mod heartbeat;
pub mod incremental_alter_configs;
pub mod init_producer_id;
pub mod join_group;
pub mod leave_group;
pub mod list_config_resources;
pub mod list_groups;
pub mod list_offsets;
pub mod list_partition_reassignments;
pub mod list_transactions;
pub mod metadata;
pub mod offset_commit;
pub mod offset_delete;
pub mod offset_fetch;
pub mod offset_for_leader_epoch;
pub mod produce;
pub mod refusal;
pub mod renew_delegation_token;
pub mod sasl_authenticate;
pub mod sasl_handshake;
pub mod sync_group;
pub mod transactions;
pub mod txn_offset_commit;
pub mod unregister_broker;
pub mod update_features;
pub mod write_txn_markers;

use crate::acl::{Asks, Kind, Operation};
pub use crate::base::Stop;
use crate::base::{Call, Need, Needs, RequestId, Scarce};
use crate::metadata::draft::Admin;
use crate::node::{Node, TurnContext};
use crate::response::Response;
use crate::waits::Served;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::{LogId, Mono, Room};
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::Reader;
use std::ops::RangeInclusive;

/// An API that is served.
pub struct Row {
    /// Kafka's API key.
    pub key: i16,
    /// Its name.
    pub name: &'static str,
    /// Versions that are served.
    pub versions: RangeInclusive<i16>,
    /// Versions that are advertised: the same, but for one kindness to librdkafka.
    pub advertised: RangeInclusive<i16>,
    /// What an asker needs for it, for each thing that the request names or that its answer tells
    /// of. What is not here, the handler cannot be granted.
    pub asks: Asks,
    /// Decodes the body and serves it.
    pub serve: fn(&mut Node, &mut TurnContext<'_>, Call, Reader) -> Result<Served, Stop>,
}

/// Decodes a body, then hands it to its handler.
fn decoded<M: Message>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    handle: fn(&mut Node, &mut TurnContext<'_>, Call, M) -> Result<Served, Stop>,
) -> Result<Served, Stop> {
    let request = M::decode(&mut body, call.version)?;
    handle(node, ctx, call, request)
}

/// Decodes a body and lends its handler the committed metadata. If it finds something to change, it is
/// asked again with those that will be.
fn administered<M: Message, A: Into<Response>>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    answer: fn(&mut Admin<'_>, &M, i16) -> A,
) -> Result<Served, Stop> {
    let request = M::decode(&mut body, call.version)?;
    if let Some(seen) = node.read_metadata(ctx, |admin| answer(admin, &request, call.version)) {
        return Ok(Served::now(seen));
    }
    needs_controller(node)?;
    let (answer, need) = node.admin(ctx, |admin| answer(admin, &request, call.version));
    Ok(Served::after(need, answer))
}

/// Decodes a body and lends its handler the metadata as they will be. The answer needs what the
/// handler saw and changed to be committed. What changes them waits for room like records.
fn changed<M: Message, A: Into<Response>>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    answer: fn(&mut Admin<'_>, &M, i16) -> A,
) -> Result<Served, Stop> {
    needs_controller(node)?;
    wait_for_room(node, ctx)?;
    let request = M::decode(&mut body, call.version)?;
    let (answer, need) = node.admin(ctx, |admin| answer(admin, &request, call.version));
    Ok(Served::after(everywhere(node, need), answer))
}

/// The same for requests that say how long they may take.
fn changed_in_time<M: Message, A: Into<Response>>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    answer: fn(&mut Admin<'_>, &M, i16) -> A,
    timeout_ms: fn(&M) -> i32,
) -> Result<Served, Stop> {
    needs_controller(node)?;
    wait_for_room(node, ctx)?;
    let request = M::decode(&mut body, call.version)?;
    let (answer, need) = node.admin(ctx, |admin| answer(admin, &request, call.version));
    let due = Some(due(ctx, timeout_ms(&request)));
    Ok(Served::Answer { answer: answer.into(), needs: everywhere(node, need), due })
}

/// What an answer needs that tells of a change: it is committed, and all nodes know it.
fn everywhere(node: &Node, committed: Need) -> Needs {
    [committed].into_iter().chain(node.spread_everywhere()).collect()
}

/// The first item for each key. Repeating a short name must not repeat a long description.
fn distinct<T, K: Ord>(mut items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    if items.len() > 1 {
        let mut seen = BTreeSet::new();
        items.retain(|item| seen.insert(key(item)));
    }
    items
}

/// Only one node changes the metadata.
pub fn needs_controller(node: &Node) -> Result<(), Stop> {
    let is_open = node.is_controller() && !node.replicas().is_transferring(LogId::METADATA);
    if is_open { Ok(()) } else { Err(Stop::Elsewhere) }
}

/// When a request's own time is up. What it waited for room counts.
fn due(ctx: &TurnContext<'_>, timeout_ms: i32) -> Mono {
    let left_ms = (timeout_ms.max(0) as u64).saturating_sub(ctx.request.stalled_ms);
    ctx.now.mono.after_ms(left_ms.max(TIMEOUT_MS_MIN))
}

/// Least time that a request has, ms: where Kafka answers out of the page cache at once, a sync takes
/// its time.
const TIMEOUT_MS_MIN: u64 = 100;

/// Has what is small and journalled wait while there is no room, but not for long: it finds a place in
/// the end, and a journal that grows by that little is better than no answer.
fn wait_for_room(node: &Node, ctx: &TurnContext<'_>) -> Result<(), Stop> {
    match node.room() == Room::Full && ctx.request.stalled_ms < CHANGE_WAIT_MS {
        true => Err(Stop::Stalled { scarce: Scarce::Room, wait_ms: CHANGE_WAIT_MS }),
        false => Ok(()),
    }
}

/// How long a change of the metadata waits for room.
const CHANGE_WAIT_MS: u64 = 5000;

macro_rules! rows {
    ($(
        $key:literal $name:literal $versions:expr, $advertised:expr,
        [$($($operation:ident $kind:ident)|+),*] => $how:ident $($handler:expr),+;
    )*) => {
        &[$(Row {
            key: $key,
            name: $name,
            versions: $versions,
            advertised: $advertised,
            asks: &[$(&[$((Operation::$operation, Kind::$kind)),+]),*],
            serve: |node, ctx, call, body| $how(node, ctx, call, body, $($handler),+),
        }),*]
    };
}

/// Every API that is served, by its key. Versions are those of Kafka 4.3, and in brackets stands
/// what an asker needs: all of it, or where there is a `|`, one of several.
pub const TABLE: &[Row] = rows! {
    // Produce 0-2 are refused, yet listed: librdkafka looks for them (KAFKA-18659).
    0 "Produce" 3..=13, 0..=13, [Write TransactionalId, Write Topic]
        => decoded produce::handle;
    1 "Fetch" 4..=18, 4..=18, [Read Topic | ClusterAction Cluster]
        => decoded fetch::handle;
    2 "ListOffsets" 1..=11, 1..=11, [Describe Topic]
        => decoded list_offsets::handle;
    3 "Metadata" 0..=13, 0..=13, [Describe Topic, Create Cluster | Create Topic, Describe Cluster]
        => decoded metadata::handle;
    8 "OffsetCommit" 2..=10, 2..=10, [Read Group, Read Topic]
        => decoded offset_commit::handle;
    9 "OffsetFetch" 1..=10, 1..=10, [Describe Group, Describe Topic]
        => decoded offset_fetch::handle;
    10 "FindCoordinator" 0..=6, 0..=6, [Describe Group, Describe TransactionalId]
        => decoded find_coordinator::handle;
    11 "JoinGroup" 0..=9, 0..=9, [Read Group]
        => decoded join_group::handle;
    12 "Heartbeat" 0..=4, 0..=4, [Read Group]
        => decoded heartbeat::handle;
    13 "LeaveGroup" 0..=5, 0..=5, [Read Group]
        => decoded leave_group::handle;
    14 "SyncGroup" 0..=5, 0..=5, [Read Group]
        => decoded sync_group::handle;
    15 "DescribeGroups" 0..=6, 0..=6, [Describe Group]
        => decoded describe_groups::handle;
    16 "ListGroups" 0..=5, 0..=5, [Describe Cluster | Describe Group]
        => decoded list_groups::handle;
    17 "SaslHandshake" 0..=1, 0..=1, []
        => decoded sasl_handshake::handle;
    18 "ApiVersions" 0..=5, 0..=5, []
        => decoded api_versions::handle;
    19 "CreateTopics" 2..=7, 2..=7, [Create Cluster | Create Topic, DescribeConfigs Topic]
        => changed_in_time create_topics::answer, |r| r.timeout_ms;
    20 "DeleteTopics" 1..=6, 1..=6, [Delete Cluster | Describe Topic, Delete Cluster | Delete Topic]
        => changed_in_time delete_topics::answer, |r| r.timeout_ms;
    21 "DeleteRecords" 0..=2, 0..=2, [Delete Topic]
        => decoded delete_records::handle;
    22 "InitProducerId" 0..=5, 0..=5, [Write TransactionalId, IdempotentWrite Cluster | Write Topic]
        => decoded init_producer_id::handle;
    23 "OffsetForLeaderEpoch" 2..=4, 2..=4, [ClusterAction Cluster | Describe Topic]
        => decoded offset_for_leader_epoch::handle;
    24 "AddPartitionsToTxn" 0..=5, 0..=5, [Write TransactionalId, Write Topic, ClusterAction Cluster]
        => decoded add_partitions_to_txn::handle;
    25 "AddOffsetsToTxn" 0..=4, 0..=4, [Write TransactionalId, Read Group]
        => decoded add_offsets_to_txn::handle;
    26 "EndTxn" 0..=5, 0..=5, [Write TransactionalId]
        => decoded end_txn::handle;
    27 "WriteTxnMarkers" 1..=2, 1..=2, [Alter Cluster | ClusterAction Cluster]
        => decoded write_txn_markers::handle;
    28 "TxnOffsetCommit" 0..=6, 0..=6, [Write TransactionalId, Read Group, Read Topic]
        => decoded txn_offset_commit::handle;
    29 "DescribeAcls" 1..=3, 1..=3, [Describe Cluster]
        => administered |a, r, _| describe_acls::answer(a, r);
    30 "CreateAcls" 1..=3, 1..=3, [Alter Cluster]
        => changed |a, r, _| create_acls::answer(a, r);
    31 "DeleteAcls" 1..=3, 1..=3, [Alter Cluster]
        => changed |a, r, _| delete_acls::answer(a, r);
    32 "DescribeConfigs" 1..=4, 1..=4, [DescribeConfigs Topic, DescribeConfigs Cluster, DescribeConfigs Group]
        => administered |a, r, _| describe_configs::answer(a, r);
    33 "AlterConfigs" 0..=2, 0..=2, [AlterConfigs Topic, AlterConfigs Cluster, AlterConfigs Group]
        => changed |a, r, _| alter_configs::answer(a, r);
    34 "AlterReplicaLogDirs" 1..=2, 1..=2, [Alter Cluster]
        => administered |a, r, _| alter_replica_log_dirs::answer(a, r);
    35 "DescribeLogDirs" 1..=5, 1..=5, [Describe Cluster]
        => administered |a, r, _| describe_log_dirs::answer(a, r);
    36 "SaslAuthenticate" 0..=2, 0..=2, []
        => decoded sasl_authenticate::handle;
    37 "CreatePartitions" 0..=3, 0..=3, [Alter Topic]
        => changed_in_time create_partitions::answer, |r| r.timeout_ms;
    38 "CreateDelegationToken" 1..=3, 1..=3, [CreateTokens User]
        => decoded create_delegation_token::handle;
    39 "RenewDelegationToken" 1..=2, 1..=2, []
        => decoded renew_delegation_token::handle;
    40 "ExpireDelegationToken" 1..=2, 1..=2, []
        => decoded expire_delegation_token::handle;
    41 "DescribeDelegationToken" 1..=3, 1..=3, []
        => decoded describe_delegation_token::handle;
    42 "DeleteGroups" 0..=3, 0..=3, [Delete Group]
        => decoded delete_groups::handle;
    43 "ElectLeaders" 0..=2, 0..=2, [Alter Cluster]
        => decoded elect_leaders::handle;
    44 "IncrementalAlterConfigs" 0..=1, 0..=1, [AlterConfigs Topic, AlterConfigs Cluster, AlterConfigs Group]
        => changed |a, r, _| incremental_alter_configs::answer(a, r);
    45 "AlterPartitionReassignments" 0..=1, 0..=1, [Alter Cluster]
        => changed_in_time |a, r, _| alter_partition_reassignments::answer(a, r), |r| r.timeout_ms;
    46 "ListPartitionReassignments" 0..=0, 0..=0, [Describe Cluster]
        => administered |a, r, _| list_partition_reassignments::answer(a, r);
    47 "OffsetDelete" 0..=0, 0..=0, [Delete Group, Read Topic]
        => decoded offset_delete::handle;
    48 "DescribeClientQuotas" 0..=1, 0..=1, [DescribeConfigs Cluster]
        => administered |a, r, _| describe_client_quotas::answer(a, r);
    49 "AlterClientQuotas" 0..=1, 0..=1, [AlterConfigs Cluster]
        => changed |a, r, _| alter_client_quotas::answer(a, r);
    50 "DescribeUserScramCredentials" 0..=0, 0..=0, [Describe Cluster]
        => administered |a, r, _| describe_user_scram_credentials::answer(a, r);
    51 "AlterUserScramCredentials" 0..=0, 0..=0, [Alter Cluster]
        => changed |a, r, _| alter_user_scram_credentials::answer(a, r);
    55 "DescribeQuorum" 0..=2, 0..=2, [Describe Cluster]
        => decoded describe_quorum::handle;
    57 "UpdateFeatures" 0..=2, 0..=2, [Alter Cluster]
        => decoded update_features::handle;
    60 "DescribeCluster" 0..=2, 0..=2, [Describe Cluster]
        => decoded describe_cluster::handle;
    61 "DescribeProducers" 0..=0, 0..=0, [Read Topic]
        => decoded describe_producers::handle;
    64 "UnregisterBroker" 0..=0, 0..=0, [Alter Cluster]
        => changed |a, r, _| unregister_broker::answer(a, r);
    65 "DescribeTransactions" 0..=0, 0..=0, [Describe TransactionalId, Describe Topic]
        => decoded describe_transactions::handle;
    66 "ListTransactions" 0..=2, 0..=2, [Describe TransactionalId]
        => decoded list_transactions::handle;
    68 "ConsumerGroupHeartbeat" 0..=1, 0..=1, [Read Group, Describe Topic]
        => decoded consumer_group_heartbeat::handle;
    69 "ConsumerGroupDescribe" 0..=1, 0..=1, [Describe Group, Describe Topic]
        => decoded consumer_group_describe::handle;
    74 "ListConfigResources" 0..=1, 0..=1, [DescribeConfigs Cluster]
        => administered |a, r, v| list_config_resources::answer(a, r, v);
    75 "DescribeTopicPartitions" 0..=0, 0..=0, [Describe Topic]
        => administered |a, r, _| describe_topic_partitions::answer(a, r);
};

/// The row of an API, if it is served.
pub fn row(key: i16) -> Option<&'static Row> {
    TABLE.binary_search_by_key(&key, |r| r.key).ok().map(|i| &TABLE[i])
}

/// The first fields of every request.
#[derive(Clone, Debug)]
pub struct Head {
    /// API key.
    pub key: i16,
    /// Version.
    pub version: i16,
    /// Correlation id.
    pub correlation: i32,
}

/// Reads a request that is served before it is known who asks.
pub fn read<M: Message>(id: RequestId, frame: &Bytes) -> Result<(Call, M), Stop> {
    let Head { key, version, correlation } = peek(frame)?;
    let header = request_header_version(ApiKey(key), version);
    let header = header.filter(|_| M::VERSIONS.contains(&version));
    let wrong = || Stop::Close(format!("{} has no version {version}", M::NAME));
    let mut body = Reader::new(frame.clone());
    RequestHeader::decode(&mut body, header.ok_or_else(wrong)?)?;
    Ok((Call { id, key, version, correlation }, M::decode(&mut body, version)?))
}

/// Reads key, version and correlation id, which are the same in every version of the header.
pub fn peek(frame: &Bytes) -> Result<Head, Stop> {
    let mut r = Reader::new(frame.clone());
    Ok(Head { key: r.i16()?, version: r.i16()?, correlation: r.i32()? })
}

/// The former home of [`Response`].
pub mod answer {
    pub use crate::response::Response as Answer;
}
