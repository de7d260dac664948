//! ElectLeaders (key 43, versions 0-2): preferred and unclean leader elections (KIP-460).
//!
//! 0 says that the election is under way. With an unclean one the operator vouches that the silent
//! replicas are stopped. Where none is running the partition starts empty, but only if the request
//! names it or all its replicas are known to be lost.

use super::Stop;
use super::metadata::{Led, led};
use super::refusal::Refusal;
use crate::acl::Operation;
use crate::base::{Call, Need};
use crate::metadata::draft::Admin;
use crate::metadata::{FeatureLevel, NodeId, Partition, Topic, TopicRef};
use crate::node::{Node, TurnContext};
use crate::partition::replica::TICK_MS;
use crate::waits::Served;
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
    TopicPartitions,
};
use sordini_wire::primitive::Str;

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;
/// How long an unclean election waits to learn whether a silent node is gone, ms.
const DOUBT_MS: u64 = 4000;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: ElectLeadersRequest,
) -> Result<Served, Stop> {
    // A node that has just failed still counts as running, and would make the election needless.
    let (peers, stalled_ms) = (node.peers(), ctx.request.stalled_ms);
    let is_in_doubt = |peer| peers.is_reachable(peer) && !peers.is_heard(peer);
    if request.election_type == UNCLEAN && stalled_ms < DOUBT_MS && peers.nodes().any(is_in_doubt) {
        let need = Need::Told { log: LogId::METADATA };
        return Err(Stop::Until { need, wait_ms: stalled_ms + TICK_MS });
    }
    let response = node.read_metadata(ctx, |admin| answer(admin, &request));
    let response = response.expect("it changes no metadata");
    for topic in &response.replica_election_results {
        for granted in topic.partition_result.iter().filter(|result| result.error_code == 0) {
            if request.election_type == UNCLEAN {
                let metadata = &node.replicas.metadata;
                if let Some(id) = metadata.topic(&topic.topic).map(|topic| topic.id) {
                    node.controller.request_unclean(
                        metadata,
                        ctx.now.mono,
                        (id, granted.partition_id),
                    );
                }
            } else if let Some(log) =
                node.replicas.metadata.log_of(&TopicRef::Name(&topic.topic), granted.partition_id)
            {
                node.replicas.transfers.request_preferred(
                    &node.replicas.partitions,
                    &node.replicas.leaders,
                    &mut node.peers,
                    log,
                );
            }
        }
    }
    Ok(Served::now(response))
}

/// The answer to a request.
pub fn answer(admin: &Admin<'_>, request: &ElectLeadersRequest) -> ElectLeadersResponse {
    let wanted = request.election_type;
    let whole = match Refusal::unless_cluster(admin.rights(), Operation::Alter) {
        Ok(()) if ![PREFERRED, UNCLEAN].contains(&wanted) => {
            Err(Refusal::invalid(format!("Unknown election type {wanted}")))
        }
        allowed => allowed,
    };
    let all = match (&request.topic_partitions, &whole) {
        (Some(topics), _) => topics.clone(),
        (None, Ok(())) => admin.metadata().topics().map(everything).collect(),
        (None, Err(_)) => Vec::new(),
    };
    let is_named = request.topic_partitions.is_some();
    let mut results = Vec::new();
    for topic in all {
        let elect = |index: &i32| {
            let done = match &whole {
                Ok(()) => elect(admin, &topic.topic, *index, wanted, is_named),
                Err(why) => Err(why.clone()),
            };
            PartitionResult {
                partition_id: *index,
                error_code: done.as_ref().map_or_else(|why| why.code.0, |()| 0),
                error_message: done.err().and_then(|why| why.text()),
                ..PartitionResult::default()
            }
        };
        let mut partition_result: Vec<_> = topic.partitions.iter().map(elect).collect();
        // Who asks for everything does not want to hear of what is in order.
        partition_result
            .retain(|result| is_named || result.error_code != ErrorCode::ELECTION_NOT_NEEDED.0);
        if is_named || !partition_result.is_empty() {
            let topic = topic.topic.clone();
            results.push(ReplicaElectionResult {
                topic,
                partition_result,
                ..ReplicaElectionResult::default()
            });
        }
    }
    ElectLeadersResponse {
        error_code: whole.err().map_or(0, |why| why.code.0),
        replica_election_results: results,
        ..ElectLeadersResponse::default()
    }
}

fn everything(topic: &Topic) -> TopicPartitions {
    let partitions = (0..topic.partitions.len() as i32).collect();
    let topic = Str::from(&*topic.name);
    TopicPartitions { topic, partitions, ..TopicPartitions::default() }
}

fn elect(
    admin: &Admin<'_>,
    name: &str,
    index: i32,
    wanted: i8,
    is_named: bool,
) -> Result<(), Refusal> {
    let unknown = |words| Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, words);
    let topic = admin.metadata().topic(name);
    let topic = topic.ok_or_else(|| unknown(format!("No such topic as {name}")))?;
    let partition = topic.partition(index);
    let partition =
        partition.ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;
    let refused = |code: ErrorCode| Err(Refusal::new(code, code.message()));
    let Led { leader, isr, .. } = led(admin, &admin.partitions.brokers(admin.listener), partition);
    let preferred = partition.replicas[0].0;
    match (wanted, leader) {
        (UNCLEAN, -1) => check_unclean(admin, partition, is_named),
        (UNCLEAN, _) => refused(ErrorCode::ELECTION_NOT_NEEDED),
        _ if leader == preferred => refused(ErrorCode::ELECTION_NOT_NEEDED),
        _ if leader < 0 || !isr.contains(&preferred) => {
            refused(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)
        }
        _ => Ok(()),
    }
}

/// Whether a partition without a leader may get one at the cost of records.
fn check_unclean(admin: &Admin<'_>, partition: &Partition, is_named: bool) -> Result<(), Refusal> {
    let (metadata, alive) = (admin.metadata(), admin.partitions.brokers(admin.listener));
    let is_up = |node: NodeId| alive.iter().any(|broker| broker.node == node);
    let unavailable = |why: String| Refusal::new(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, why);
    if metadata.nodes().is_empty() || metadata.can_elect(partition, is_up) {
        let why = "A majority of the replicas is running, and elects a leader without data loss";
        return Err(Refusal::new(ErrorCode::ELECTION_NOT_NEEDED, why));
    }
    let level = FeatureLevel::UNCLEAN_ELECTION;
    metadata.require_level(level, "An unclean election").map_err(unavailable)?;
    if !admin.partitions.controller().is_some_and(is_up) {
        let why = "The cluster has no controller. Start a majority of its nodes, or restore it \
                   from a surviving directory with `sordini restore`";
        return Err(unavailable(why.into()));
    }
    let survivors = metadata.survivors(partition);
    if !is_named && !survivors.is_empty() && !survivors.iter().any(|id| is_up(id.node)) {
        let why = "No replica is running. Name the partition to start it empty";
        return Err(unavailable(why.into()));
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::elect_leaders::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 2, CLUSTER_DENIED, &ElectLeadersRequest::default())]
    }
}
