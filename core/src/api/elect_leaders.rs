//! ElectLeaders (key 43, versions 0-2): preferred and unclean leader elections (KIP-460).
//!
//! 0 says that the election is under way. With an unclean one the operator vouches that the silent
//! replicas are stopped. Where none is running it is refused, as in Kafka. Only the confirmation
//! that `sordini cluster recover` adds to the request starts such a partition empty.

use super::metadata::{Led, led};
use super::refusal::Refusal;
use super::{Stop, needs_controller};
use crate::acl::Operation;
use crate::base::balance::Mark;
use crate::base::{Call, Need};
use crate::metadata::draft::Admin;
use crate::metadata::{FeatureLevel, Metadata, NodeId, Partition, Topic, TopicRef};
use crate::node::{Node, TurnContext};
use crate::partition::replica::TICK_MS;
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_mutant::mutant;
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
/// How long a preferred election waits for a reassignment that copies nothing, ms.
const REORDER_MS: i32 = 4000;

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
    let retry =
        Stop::Until { need: Need::Told { log: LogId::METADATA }, wait_ms: stalled_ms + TICK_MS };
    if request.election_type == UNCLEAN && stalled_ms < DOUBT_MS && peers.nodes().any(is_in_doubt) {
        return Err(retry);
    }
    let response = node.read_metadata(ctx, |admin| answer(admin, &request));
    let response = response.expect("it changes no metadata");
    let may_wait = stalled_ms < request.timeout_ms.clamp(0, REORDER_MS) as u64;
    if may_wait && awaits_reordering(node.metadata(), &response) {
        return Err(retry);
    }
    let stopped = stopped(node.metadata(), &request);
    for topic in &response.replica_election_results {
        for granted in topic.partition_result.iter().filter(|result| result.error_code == 0) {
            if request.election_type == UNCLEAN {
                // The messages between nodes do not carry the confirmation.
                if stopped.is_some() {
                    needs_controller(node)?;
                }
                let metadata = &node.replicas.metadata;
                if let Some(id) = metadata.topic(&topic.topic).map(|topic| topic.id) {
                    let place = (id, granted.partition_id);
                    node.controller.request_unclean(metadata, ctx.now.mono, place);
                    if let Some(stopped) = &stopped {
                        node.controller.permit_empty(metadata, ctx.now.mono, place, stopped);
                    }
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
            let kind = if request.election_type == UNCLEAN { "unclean" } else { "preferred" };
            let detail = format!("{kind} election of partition {}", granted.partition_id);
            ctx.request.changes.note("topic", &topic.topic, detail, Need::Nothing);
        }
    }
    Ok(Served::now(response))
}

/// The nodes that the operator confirms as stopped; none if no partition may start empty.
fn stopped(metadata: &Metadata, request: &ElectLeadersRequest) -> Option<BTreeSet<NodeId>> {
    let known = |node: &NodeId| metadata.nodes().contains_key(node);
    let confirmed = request.stopped().map(|nodes| nodes.map(NodeId).filter(known).collect());
    mutant!(C80, confirmed, confirmed.or(Some(metadata.nodes().keys().copied().collect())))
}

/// Whether a preferred election was refused for a reassignment that is about to end.
fn awaits_reordering(metadata: &Metadata, response: &ElectLeadersResponse) -> bool {
    let is_reordering = |partition: &Partition| {
        changes_preferred(partition)
            && partition.target.iter().all(|node| partition.replicas.contains(node))
    };
    response.replica_election_results.iter().any(|results| {
        let code = ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE.0;
        let refused = results.partition_result.iter().filter(|result| result.error_code == code);
        let topic = metadata.topic(&results.topic);
        refused.filter_map(|result| topic?.partition(result.partition_id)).any(is_reordering)
    })
}

/// Metadata lists a reassignment's target at once, but the replicas adopt its order at the end.
fn changes_preferred(partition: &Partition) -> bool {
    partition.target.first().is_some_and(|first| *first != partition.replicas[0])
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
    let stopped = stopped(admin.metadata(), request);
    let mut results = Vec::new();
    for topic in all {
        let elect = |index: &i32| {
            let done = match &whole {
                Ok(()) => elect(admin, &topic.topic, *index, wanted, stopped.as_ref()),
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
    stopped: Option<&BTreeSet<NodeId>>,
) -> Result<(), Refusal> {
    let unknown = |words| Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, words);
    let topic = admin.metadata().topic(name);
    let topic = topic.ok_or_else(|| unknown(format!("No such topic as {name}")))?;
    let partition = topic.partition(index);
    let partition =
        partition.ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;
    let refused = |code: ErrorCode| Err(Refusal::new(code, code.message()));
    let Led { leader, isr, replicas, .. } =
        led(admin, &admin.partitions.brokers(admin.listener), partition);
    let preferred = replicas[0];
    match (wanted, leader) {
        (UNCLEAN, -1) => check_unclean(admin, name, index, partition, stopped),
        (UNCLEAN, _) => refused(ErrorCode::ELECTION_NOT_NEEDED),
        _ if leader == preferred => refused(ErrorCode::ELECTION_NOT_NEEDED),
        _ if leader < 0 || !isr.contains(&preferred) => {
            refused(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)
        }
        _ if admin.metadata().is_demoted(NodeId(preferred)) => {
            let marks = admin.metadata().balance().marks(NodeId(preferred));
            let mark = marks.and_then(|marks| marks.trouble).unwrap_or(Mark::Demoted).name();
            Err(Refusal::new(
                ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
                format!("Node {preferred} is {mark}. See `sordini cluster balance explain`"),
            ))
        }
        _ if changes_preferred(partition) => Err(Refusal::new(
            ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
            "A reassignment is changing the preferred replica. Repeat the election afterwards",
        )),
        _ => Ok(()),
    }
}

/// Whether a partition without a leader may get one at the cost of records.
fn check_unclean(
    admin: &Admin<'_>,
    name: &str,
    index: i32,
    partition: &Partition,
    stopped: Option<&BTreeSet<NodeId>>,
) -> Result<(), Refusal> {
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
    let is_confirmed = stopped.is_some_and(|all| survivors.iter().all(|id| all.contains(&id.node)));
    if !is_confirmed && !survivors.iter().any(|id| is_up(id.node)) {
        let nodes: Vec<String> = survivors.iter().map(|id| id.node.0.to_string()).collect();
        let (start, flag) = match nodes.join(",") {
            nodes if nodes.is_empty() => ("Restore a node's data directory", nodes),
            nodes => ("Start one", format!(" --stopped {nodes}")),
        };
        return Err(unavailable(format!(
            "No replica is running. {start}, or give up all records of the partition with \
             `sordini cluster recover --topic={name} --partition {index}{flag} --execute`"
        )));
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
