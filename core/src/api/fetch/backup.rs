//! What `sordini backup` needs of a cluster besides its records.
//!
//! Each is a Fetch of the metadata topic that carries the cluster ID, and needs CLUSTER_ACTION, as
//! fetches between Kafka's controllers do. The partition index selects the operation:
//!
//! - [`SNAPSHOT`], on the controller: one batch. Its first record is a snapshot of the metadata,
//!   and each further record names a secret that was left out.
//! - [`PAUSE`]: holds transaction commits on this node for `max_wait_ms`; 0 resumes them. The
//!   response has an entry for each loaded transaction coordinator ([`Coordinator`]).
//! - [`HOLD`], on the controller: decides no compaction for `max_wait_ms`; 0 ends the hold.

use crate::acl::Operation;
use crate::base::Need;
use crate::config::table::{self, Row};
use crate::metadata::{Committed, Fold, Metadata, MetadataRecord, ResourceKind, TopicId};
use crate::node::{Node, TurnContext};
use crate::response::Response;
use crate::waits::Served;
use sordini_log::LogId;
use sordini_mutant::mutant;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchableTopicResponse, PartitionData,
};
use sordini_wire::primitive::{Records, Str};

/// The partition index that asks for a snapshot of the metadata.
pub const SNAPSHOT: i32 = 0;
/// The partition index that pauses or resumes transaction commits.
pub const PAUSE: i32 = 1;
/// The longest pause, and the longest that one commit is held, ms.
pub const PAUSE_MS_MAX: u64 = 4000;
/// The partition index that holds or resumes compaction.
pub const HOLD: i32 = 2;
/// The longest hold of compaction that one request obtains, ms.
pub const HOLD_MS_MAX: u64 = 30_000;

/// A transaction coordinator. If it is not committing, and is reported the same again later, none
/// of its transactions has committed in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coordinator {
    /// Its partition of `__transaction_state`.
    pub partition: i32,
    /// That partition's leader epoch.
    pub leader_epoch: i32,
    /// Commit requests that its node has served since it started.
    pub commits: i64,
    /// Whether markers of a committed transaction may still be missing.
    pub is_committing: bool,
}

impl Coordinator {
    /// Reads an entry of the response to [`PAUSE`].
    pub fn read(data: &PartitionData) -> Coordinator {
        Coordinator {
            partition: data.partition_index,
            leader_epoch: data.current_leader.leader_epoch,
            commits: data.high_watermark,
            is_committing: data.last_stable_offset != data.high_watermark,
        }
    }

    fn entry(self) -> PartitionData {
        let mut data = PartitionData {
            partition_index: self.partition,
            high_watermark: self.commits,
            last_stable_offset: if self.is_committing { -1 } else { self.commits },
            ..PartitionData::default()
        };
        data.current_leader.leader_epoch = self.leader_epoch;
        data
    }
}

/// The request for an operation.
pub fn request(cluster_id: &str, operation: i32, pause_ms: u64) -> FetchRequest {
    let partitions = vec![FetchPartition { partition: operation, ..Default::default() }];
    let topic = FetchTopic { topic_id: TopicId::METADATA.into(), partitions, ..Default::default() };
    let ms_max = if operation == HOLD { HOLD_MS_MAX } else { PAUSE_MS_MAX };
    FetchRequest {
        cluster_id: Some(Str::from(cluster_id)),
        max_wait_ms: pause_ms.min(ms_max) as i32,
        topics: vec![topic],
        ..Default::default()
    }
}

/// Serves a Fetch if it is one of these operations.
pub(super) fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    request: &FetchRequest,
) -> Option<Served> {
    let (Some(cluster_id), [topic]) = (&request.cluster_id, &request.topics[..]) else {
        return None;
    };
    let [FetchPartition { partition: operation @ (SNAPSHOT | PAUSE | HOLD), .. }] =
        topic.partitions[..]
    else {
        return None;
    };
    if TopicId::from(topic.topic_id) != TopicId::METADATA {
        return None;
    }
    if !node.rights(ctx).may_cluster(Operation::ClusterAction) {
        return Some(refused(ErrorCode::CLUSTER_AUTHORIZATION_FAILED));
    }
    if node.metadata().cluster_id() != Some(&**cluster_id) {
        return Some(refused(ErrorCode::INCONSISTENT_CLUSTER_ID));
    }
    if operation == SNAPSHOT {
        return Some(snapshot(node, ctx));
    }
    if operation == HOLD {
        return Some(hold(node, ctx, request.max_wait_ms));
    }
    let pause_ms = (request.max_wait_ms.max(0) as u64).min(PAUSE_MS_MAX);
    node.coordinators.commit_gate().paused_until = ctx.now.mono.after_ms(pause_ms);
    let commits = node.coordinators.commit_gate().commits;
    let (loaded, needs) = node.coordinators.committing(&node.replicas, ctx);
    let entries = loaded.into_iter().map(|(log, is_committing)| {
        let (partition, epoch) =
            (node.replicas.partition(log).index, node.replicas.partition(log).epoch());
        Coordinator { partition, leader_epoch: epoch.wire(), commits, is_committing }.entry()
    });
    Some(Served::after(needs, response(entries.collect())))
}

fn hold(node: &mut Node, ctx: &TurnContext<'_>, ms: i32) -> Served {
    if !node.replicas.is_controller() {
        return refused(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let ms = mutant!(E04, (ms.max(0) as u64).min(HOLD_MS_MAX), 0);
    node.hold_compaction(ctx.now.mono.after_ms(ms));
    Served::now(response(Vec::new()))
}

fn snapshot(node: &mut Node, ctx: &mut TurnContext<'_>) -> Served {
    if crate::api::needs_controller(node).is_err() {
        return refused(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    // A new controller's committed metadata may be behind; its proposed ones never are.
    let (mut metadata, committed) = node.propose(ctx, |admin| admin.metadata().clone());
    // Without an authorizer every client gets this far.
    let is_trusted = node.rights(ctx).are_checked();
    let omitted = if is_trusted { Vec::new() } else { remove_secrets(&mut metadata) };
    let secrets = if is_trusted { "with" } else { "without" };
    let detail = format!("exported the metadata, {secrets} password hashes and secret configs");
    ctx.request.changes.note("cluster", "backup", detail, Need::Nothing);
    let mut batch = BatchBuilder::new(Codec::None);
    batch.push(ctx.now.wall.0, None, Some(&Committed::new(metadata).give()), &[]);
    omitted.iter().for_each(|what| batch.push(ctx.now.wall.0, None, Some(what.as_bytes()), &[]));
    let mut records = Records::empty();
    records.push_bytes(batch.build());
    let data = PartitionData { records: Some(records), ..PartitionData::default() };
    let needs = [committed].into_iter().chain(node.replicas.read_index.confirm_leadership(
        &mut node.replicas.partitions,
        &mut node.peers,
        LogId::METADATA,
    ));
    Served::after(needs.collect::<crate::base::Needs>(), response(vec![data]))
}

/// Removes SCRAM credentials and sensitive configuration values. Returns their names.
fn remove_secrets(metadata: &mut Metadata) -> Vec<String> {
    let (mut names, mut records) = (Vec::new(), Vec::new());
    for (name, credentials) in metadata.users() {
        names.push(format!("user {name}"));
        let removal = |hash: &_| MetadataRecord::UserRemoved { name: name.clone(), hash: *hash };
        records.extend(credentials.keys().map(removal));
    }
    for resource in metadata.configured(ResourceKind::Broker) {
        let keys = metadata.configs(resource).keys();
        for key in keys.filter(|key| table::given(key).is_some_and(Row::sensitive)) {
            names.push(format!("broker config {key}"));
            let (resource, key) = (resource.clone(), key.clone());
            records.push(MetadataRecord::ConfigRemoved { resource, key });
        }
    }
    for record in records {
        metadata.apply(metadata.end(), &record).expect("it removes what exists");
    }
    names
}

fn response(partitions: Vec<PartitionData>) -> Response {
    let topic_id = TopicId::METADATA.into();
    let responses = vec![FetchableTopicResponse { topic_id, partitions, ..Default::default() }];
    Response::Fetch(FetchResponse { responses, ..Default::default() }, Vec::new())
}

fn refused(code: ErrorCode) -> Served {
    let response = FetchResponse { error_code: code.0, ..Default::default() };
    Served::now(Response::Fetch(response, Vec::new()))
}
