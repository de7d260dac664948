//! ElectLeaders (key 43, versions 0-2): have partitions led by the replicas that are preferred
//! (KIP-460).
//!
//! Each leader is asked for a transfer, and 0 says that this is under way. An unclean election is
//! never held, since it would give up records that were acknowledged.

use super::Stop;
use super::metadata::{Led, led};
use super::refusal::Refusal;
use crate::acl::Operation;
use crate::base::Call;
use crate::metadata::draft::Admin;
use crate::metadata::{Topic, TopicRef};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
    TopicPartitions,
};
use sordini_wire::primitive::Str;

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: ElectLeadersRequest,
) -> Result<Served, Stop> {
    let response = node.read_metadata(ctx, |admin| answer(admin, &request));
    let response = response.expect("it changes no metadata");
    for topic in &response.replica_election_results {
        for granted in topic.partition_result.iter().filter(|result| result.error_code == 0) {
            if let Some(log) = node.log_of(&TopicRef::Name(&topic.topic), granted.partition_id) {
                node.request_preferred(log);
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
                Ok(()) => elect(admin, &topic.topic, *index, wanted),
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

fn elect(admin: &Admin<'_>, name: &str, index: i32, wanted: i8) -> Result<(), Refusal> {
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
        (UNCLEAN, -1) => refused(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE),
        (UNCLEAN, _) => refused(ErrorCode::ELECTION_NOT_NEEDED),
        _ if leader == preferred => refused(ErrorCode::ELECTION_NOT_NEEDED),
        _ if leader < 0 || !isr.contains(&preferred) => {
            refused(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)
        }
        _ => Ok(()),
    }
}
