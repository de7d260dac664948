//! Metadata (key 3, versions 0-13): what topics there are, and who leads them.
//!
//! 0: an empty list asks for all. 1: null does. 4: auto-creation can be declined. 7: leader epochs. 8-10: authorized
//! operations of the cluster. 10: topic ids in the answer. 12: topics by id (KIP-516). 13: an error for the whole.
//!
//! A name that is asked for and missing is created where the client allows it and `auto.create.topics.enable` does;
//! unlike Kafka's, the first response describes it. Refused: an id before
//! version 12, a topic with neither name nor id (the whole request, INVALID_REQUEST); per topic an illegal
//! name, an unknown name, an unknown id (UNKNOWN_TOPIC_ID). Names beside ids are ignored, as Kafka does.

use super::refusal::Refusal;
use super::{Stop, needs_controller};
use crate::acl::{Kind, Operation};
use crate::base::{Call, Condition};
use crate::metadata::draft::{Admin, Broker};
use crate::metadata::topics::{Size, TopicError, check_name};
use crate::metadata::{Metadata, NodeId, Partition, Topic, TopicId, is_internal};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_log::Epoch;
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use sordini_wire::primitive::Str;

/// Nobody asked what may be done.
pub const NOT_ASKED: i32 = i32::MIN;

/// How long a request waits for the topics that it has created, ms.
const CREATION_MS: u64 = 5000;
/// Further topics of a request are created when it is served again, so that others get a turn.
const PARTITIONS_PER_TURN: usize = 100;

/// What is done about a topic that this node does not know.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Missing {
    /// The controller creates it, if the configuration allows that.
    Create,
    /// The controller is asked.
    Ask,
    /// It is reported as unknown.
    Unknown,
}

impl Missing {
    fn of(request: &MetadataRequest) -> Missing {
        if request.allow_auto_topic_creation { Missing::Create } else { Missing::Ask }
    }
}

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: MetadataRequest,
) -> Result<Served, Stop> {
    let version = call.version;
    if let Some(seen) = node.read_metadata(ctx, |admin| answer(admin, &request, version)) {
        return Ok(Served::now(seen));
    }
    if has_majority_stopped(node) {
        // No other node could respond better, so the connection stays open.
        let local =
            node.read_metadata(ctx, |admin| describe(admin, &request, version, Missing::Unknown));
        return Ok(Served::now(local.expect("it wants no change")));
    }
    needs_controller(node)?;
    // A partition has its leader once it is committed, so the request is served again then.
    if ctx.request.stalled_ms < CREATION_MS {
        let missing = missing(node.metadata(), &request);
        let (exists_soon, need) = node.propose(ctx, |admin| {
            let mut exists_soon = false;
            for name in missing {
                if admin.draft.logs_created() >= PARTITIONS_PER_TURN {
                    break;
                }
                exists_soon |= by_name(admin, &[], name, Missing::of(&request)).error_code == 0;
            }
            exists_soon
        });
        if exists_soon {
            return Err(Stop::Until { need, wait_ms: CREATION_MS });
        }
    }
    let (response, need) = node.propose(ctx, |admin| answer(admin, &request, version));
    Ok(Served::after(need, response))
}

/// Whether so many voters have shut down that the cluster can have no controller.
fn has_majority_stopped(node: &Node) -> bool {
    let voters = &node.replicas.partitions.metadata_replicas().voters;
    let left = voters.iter().filter(|voter| !node.peers().has_stopped(voter.node)).count();
    node.replicas.health.is_cut_off() && left <= voters.len() / 2 && left < voters.len()
}

/// The names in a request that no topic has.
fn missing<'a>(metadata: &Metadata, request: &'a MetadataRequest) -> Vec<&'a str> {
    let names = request.topics.iter().flatten().filter_map(|topic| topic.name.as_deref());
    names.filter(|name| metadata.topic(name).is_none()).collect()
}

/// The node that clients are to take for the controller. During an election that is a healthy one,
/// which holds their requests: librdkafka would wait without asking again.
fn admin_contact(admin: &Admin<'_>) -> Option<NodeId> {
    let (facts, controller) = (&admin.partitions, admin.partitions.controller());
    let healthy = || {
        let mut nodes = facts.brokers(admin.listener).into_iter().map(|broker| broker.node);
        nodes.find(|node| facts.condition(*node) == Some(Condition::Healthy))
    };
    controller.filter(|node| facts.condition(*node).is_some()).or_else(healthy).or(controller)
}

/// The answer to a request.
pub fn answer(admin: &mut Admin<'_>, request: &MetadataRequest, version: i16) -> MetadataResponse {
    describe(admin, request, version, Missing::of(request))
}

fn describe(
    admin: &mut Admin<'_>,
    request: &MetadataRequest,
    version: i16,
    missing: Missing,
) -> MetadataResponse {
    if malformed(request, version) {
        return refused(request);
    }
    let alive = &admin.partitions.brokers(admin.listener);
    let mut topics = match &request.topics {
        Some(asked) if !asked.is_empty() || version > 0 => some(admin, alive, request, missing),
        _ => {
            let rights = admin.rights().quiet();
            let may_see = |topic: &&Topic| {
                mutant!(B31, rights.may(Operation::Describe, Kind::Topic, &topic.name), true)
            };
            let shown = admin.metadata().topics().filter(may_see);
            shown.map(|topic| known(admin, alive, topic)).collect()
        }
    };
    let rights = admin.rights();
    let denied = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
    for topic in topics.iter_mut().filter(|topic| topic.error_code != denied) {
        topic.topic_authorized_operations = match request.include_topic_authorized_operations {
            true => rights.operations(Kind::Topic, topic.name.as_deref().unwrap_or_default()),
            false => NOT_ASKED,
        };
    }
    let of_cluster = match request.include_cluster_authorized_operations {
        true => rights.cluster_operations(),
        false => NOT_ASKED,
    };
    MetadataResponse {
        brokers: admin.partitions.recent_brokers(admin.listener).into_iter().map(broker).collect(),
        cluster_id: admin.metadata().cluster_id().map(Str::from),
        controller_id: admin_contact(admin).map_or(-1, |node| node.0),
        topics,
        cluster_authorized_operations: of_cluster,
        ..MetadataResponse::default()
    }
}

fn may_see(admin: &Admin<'_>, name: &str) -> bool {
    // Tools look at the coordinators' topics to explain a wait, and do without them.
    let is_probe = is_internal(name) && name != crate::audit::TOPIC;
    let rights = if is_probe { admin.rights().quiet() } else { admin.rights() };
    rights.may(Operation::Describe, Kind::Topic, name)
}

/// Says nothing of a topic but what the asker knew already.
fn denied(name: Option<&str>, id: TopicId) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED.0,
        name: name.map(Str::from),
        topic_id: id.into(),
        ..MetadataResponseTopic::default()
    }
}

/// Whether a topic is asked for in a way that its version does not have.
fn malformed(request: &MetadataRequest, version: i16) -> bool {
    request.topics.iter().flatten().any(|topic| {
        let early = version < 12 && (!topic.topic_id.is_zero() || topic.name.is_none());
        early || topic.topic_id.is_zero() && topic.name.is_none()
    })
}

/// The answer that refuses the whole request: it names no brokers.
fn refused(request: &MetadataRequest) -> MetadataResponse {
    let code = ErrorCode::INVALID_REQUEST.0;
    let topic = |asked: &MetadataRequestTopic| MetadataResponseTopic {
        error_code: code,
        name: Some(asked.name.clone().unwrap_or(Str::EMPTY)),
        topic_id: asked.topic_id,
        ..MetadataResponseTopic::default()
    };
    MetadataResponse {
        topics: request.topics.iter().flatten().map(topic).collect(),
        error_code: code,
        ..MetadataResponse::default()
    }
}

/// The topics that a request asks for, each once.
fn some(
    admin: &mut Admin<'_>,
    alive: &[Broker],
    request: &MetadataRequest,
    missing: Missing,
) -> Vec<MetadataResponseTopic> {
    let asked = request.topics.iter().flatten();
    let with_id = asked.clone().filter(|topic| !topic.topic_id.is_zero());
    let ids: BTreeSet<TopicId> = with_id.map(|topic| topic.topic_id.into()).collect();
    if !ids.is_empty() {
        return ids.into_iter().map(|id| by_id(admin, alive, id)).collect();
    }
    let names: BTreeSet<&str> = asked.filter_map(|topic| topic.name.as_deref()).collect();
    let mut topics = Vec::with_capacity(names.len());
    for name in names {
        topics.push(by_name(admin, alive, name, missing));
        if admin.wants_change {
            break; // this response is not used
        }
    }
    topics
}

fn by_id(admin: &Admin<'_>, alive: &[Broker], id: TopicId) -> MetadataResponseTopic {
    match admin.metadata().topic_by_id(id) {
        Some(topic) if !may_see(admin, &topic.name) => denied(None, id),
        Some(topic) => known(admin, alive, topic),
        None => MetadataResponseTopic {
            error_code: ErrorCode::UNKNOWN_TOPIC_ID.0,
            name: None,
            topic_id: id.into(),
            ..MetadataResponseTopic::default()
        },
    }
}

fn by_name(
    admin: &mut Admin<'_>,
    alive: &[Broker],
    name: &str,
    missing: Missing,
) -> MetadataResponseTopic {
    if !may_see(admin, name) {
        return denied(Some(name), TopicId::ZERO);
    }
    if let Some(topic) = admin.metadata().topic(name) {
        return known(admin, alive, topic);
    }
    let create = missing == Missing::Create && admin.config.auto_create_topics;
    if create && !may_create(admin, name) {
        return denied(Some(name), TopicId::ZERO);
    }
    let code = match check_name(name) {
        Err(_) => ErrorCode::INVALID_TOPIC_EXCEPTION,
        Ok(()) if create => match auto_create(admin, name) {
            Ok(()) => {
                return known(admin, alive, admin.metadata().topic(name).expect("it was created"));
            }
            Err(code) => code,
        },
        Ok(()) if missing != Missing::Unknown && !admin.may_change && admin.nodes.len() > 1 => {
            // It may be too new for this node to have heard of it: whoever decides knows.
            admin.wants_change = true;
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        }
        Ok(()) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    };
    MetadataResponseTopic {
        error_code: code.0,
        name: Some(name.into()),
        is_internal: is_internal(name),
        ..MetadataResponseTopic::default()
    }
}

/// Whether the asker may create a topic of this name.
pub fn may_create(admin: &Admin<'_>, name: &str) -> bool {
    let rights = admin.rights();
    rights.quiet().may_cluster(Operation::Create) && name != crate::audit::TOPIC
        || rights.may(Operation::Create, Kind::Topic, name)
}

/// Creates a topic because it was mentioned.
fn auto_create(admin: &mut Admin<'_>, name: &str) -> Result<(), ErrorCode> {
    if !admin.may_change {
        admin.wants_change = true;
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    let is_throttled = !is_internal(name) && !admin.mutations.owed().is_zero();
    let before = admin.draft.logs_created();
    if is_throttled || before >= PARTITIONS_PER_TURN {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    let created = match is_internal(name) {
        true => admin.create_internal_topic(name),
        false => admin.create_default_topic(name, Size { partitions: None, replicas: None }, []),
    };
    if !is_internal(name) {
        admin.mutations.take((admin.draft.logs_created() - before) as f64);
    }
    created.map_err(|why| match why {
        // So many names were mentioned at once that the rest comes with the next request.
        TopicError::TooManyPartitions | TopicError::TooMuch => {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        }
        why => Refusal::from(why).code,
    })
}

fn known(admin: &Admin<'_>, alive: &[Broker], topic: &Topic) -> MetadataResponseTopic {
    let partition = |(index, partition): (usize, &Partition)| {
        let Led { leader, epoch, isr, offline, replicas } = led(admin, alive, partition);
        let code = if leader < 0 { ErrorCode::LEADER_NOT_AVAILABLE } else { ErrorCode::NONE };
        MetadataResponsePartition {
            error_code: code.0,
            partition_index: index as i32,
            leader_id: leader,
            leader_epoch: epoch,
            isr_nodes: isr,
            offline_replicas: offline,
            replica_nodes: replicas,
            ..MetadataResponsePartition::default()
        }
    };
    MetadataResponseTopic {
        name: Some(Str::from(&*topic.name)),
        topic_id: topic.id.into(),
        is_internal: topic.internal(),
        partitions: topic.partitions.iter().enumerate().map(partition).collect(),
        ..MetadataResponseTopic::default()
    }
}

/// Who has a partition, as both APIs that describe topics say it.
pub struct Led {
    /// -1 if nobody leads it.
    pub leader: i32,
    /// The leader's epoch. Without a leader, clients get the last one that is known.
    pub epoch: i32,
    /// Replicas that are alive and in sync, as their leader reported last.
    pub isr: Vec<i32>,
    /// Replicas whose node is down.
    pub offline: Vec<i32>,
    /// All replicas, including those that a reassignment adds.
    pub replicas: Vec<i32>,
}

/// See [`Led`].
pub fn led(admin: &Admin<'_>, alive: &[Broker], partition: &Partition) -> Led {
    let reported = (admin.partitions.leader(partition.log), admin.partitions.isr(partition.log));
    let is_alive = |node: NodeId| alive.iter().any(|broker| broker.node == node);
    let mut led = Led::of(admin.metadata(), partition, reported, is_alive);
    if led.leader < 0 {
        // After -1, librdkafka validates its position in the running epoch. That races with its
        // fetches, and it then discards prefetched records as if the log had been truncated.
        let last =
            reported.0.map(|(_, epoch)| epoch).or(admin.partitions.last_epoch(partition.log));
        led.epoch = last.map_or(0, Epoch::wire);
    }
    led
}

impl Led {
    /// From the leader and the ISR that were reported last.
    pub fn of(
        metadata: &Metadata,
        partition: &Partition,
        (leader, reported): (Option<(NodeId, Epoch)>, Option<&[NodeId]>),
        is_alive: impl Fn(NodeId) -> bool,
    ) -> Led {
        let leader = leader.filter(|(node, _)| is_alive(*node));
        // As in Kafka, a reassignment lists its target first, then the replicas that it removes.
        let mut replicas = partition.assigned();
        replicas.retain(|node| !partition.target.contains(node));
        replicas.splice(..0, partition.target.iter().copied());
        let is_in_sync = |node: &NodeId| {
            let leads = leader.is_some_and(|(leader, _)| leader == *node);
            metadata.has_replica(partition, *node)
                && (leads || reported.is_none_or(|isr| isr.contains(node)))
        };
        let numbers = |keep: &dyn Fn(&NodeId) -> bool| {
            replicas.iter().filter(|node| keep(node)).map(|node| node.0).collect()
        };
        Led {
            leader: leader.map_or(-1, |(node, _)| node.0),
            epoch: leader.map_or(-1, |(_, epoch)| epoch.wire()),
            isr: numbers(&|node| is_alive(*node) && is_in_sync(node)),
            offline: numbers(&|node| !is_alive(*node)),
            replicas: numbers(&|_| true),
        }
    }
}

fn broker(broker: Broker) -> MetadataResponseBroker {
    MetadataResponseBroker {
        node_id: broker.node.0,
        host: broker.endpoint.host.as_str().into(),
        port: i32::from(broker.endpoint.port),
        rack: broker.rack.as_deref().map(Str::from),
        ..MetadataResponseBroker::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::metadata::*;

    pub fn cases() -> Vec<Case> {
        vec![
            case(0, 12, TOPIC_DENIED, &metadata(Some(TOPIC))),
            case(0, 12, Denial::Nothing(TOPIC), &metadata(None)),
            case(1, 12, TOPIC_DENIED, &metadata(Some("new"))),
            case(2, 10, Denial::NoOperations, &metadata(None)),
        ]
    }

    fn metadata(name: Option<&str>) -> MetadataRequest {
        let topic =
            |name: &str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
        MetadataRequest {
            topics: name.map(|name| vec![topic(name)]),
            allow_auto_topic_creation: true,
            include_cluster_authorized_operations: true,
            ..Default::default()
        }
    }
}
