//! The brokers of the cluster and the health of its partitions.

use super::balance;
use super::listing::{SortedQuery, long};
use super::log_dirs::{self, Extra};
use super::partitions::{self, Partition, Topic};
use super::rates::Rates;
use super::survey::Survey;
use crate::error::ApiError;
use anyhow::Result;
use serde_json::{Value, json};
use sordini_client::check_code;
use sordini_core::metadata::NodeId;
use sordini_core::report::{BrokerRow, Condition};
use sordini_wire::message::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest};
use std::collections::{BTreeMap, BTreeSet};

const BROKER_COLUMNS: &[&str] =
    &["id", "leaders", "replicas", "disk_free", "rates.bytes_in", "rates.bytes_out"];

/// Brokers and health. `own` is this node's view, which it has even without a quorum. The query
/// sorts the brokers, and filters and pages the problems.
pub fn overview(
    survey: &Survey,
    own: &BrokerRow,
    rates: &Rates,
    query: &SortedQuery,
) -> Result<Value, ApiError> {
    let status = survey.context.monitor.status.get();
    if !status.is_ready() {
        let node = own.node_id;
        survey.note(format!("Node {node} is not ready, so its view may be stale: {status}."));
    }
    let mut topics = survey.or_note("Partitions", partitions::topics(survey, None));
    topics.iter_mut().for_each(|topics| partitions::assess(survey, topics));
    let all = topics.iter().flatten().flat_map(|topic| &topic.partitions);

    let mut conditions: BTreeMap<i32, Option<Condition>> =
        own.cluster.peers.iter().map(|(id, condition)| (id.0, *condition)).collect();
    conditions.insert(own.node_id, Some(own.cluster.condition));
    let registered = survey.or_note("Addresses", registered(survey)).unwrap_or_default();
    let is_privileged = survey.may_describe_cluster("Disks and the conditions of brokers")?;
    let hidden = is_privileged.then(|| survey.or_note("Hidden topics", partitions::hidden(survey)));
    let up = conditions.iter().filter(|(_, condition)| is_privileged && condition.is_some());
    let disks = survey.each("Disk figures", up.map(|(id, _)| (*id, ())).collect(), |link, ()| {
        log_dirs::describe(link, &[], Extra::Version)
    });
    let responds = |(node, _): (NodeId, _)| disks.contains_key(&node.0);
    let marks = own.cluster.controller.is_some_and(responds).then(|| balance::marks(survey));
    let rates = rates.latest(survey)?;
    let brokers = conditions.iter().map(|(id, condition)| {
        let (known, disk) = (registered.get(id), disks.get(id));
        let count = |test: &dyn Fn(&&Partition) -> bool| {
            topics.is_some().then(|| all.clone().filter(test).count())
        };
        let state = match condition {
            None => "down",
            Some(_) if survey.is_silent(*id) => "not responding",
            Some(_) if !is_privileged => "up",
            Some(Condition::Healthy) => "up",
            Some(Condition::Lagging) => "catching up",
            Some(Condition::DiskFull) => "disk full",
            Some(Condition::Stalled) => "stalled",
            Some(Condition::Stopping) => "stopping",
        };
        let address = known.filter(|one| !one.host.is_empty());
        json!({
            "id": id, "state": state, "marks": marks.as_ref().and_then(|marks| marks.get(id)),
            "address": address.map(|one| format!("{}:{}", one.host, one.port)),
            "rack": known.and_then(|one| one.rack.as_deref()),
            "version": disk.and_then(|disk| disk.version.as_deref()),
            "leaders": count(&|one| one.leader == Some(*id)),
            "replicas": count(&|one| one.replicas.contains(id)),
            "disk_free": long(disk.and_then(|disk| disk.free_bytes)),
            "disk_bytes": long(disk.and_then(|disk| disk.total_bytes)),
            "rates": rates.of_node(*id),
        })
    });
    let mut brokers: Vec<Value> = brokers.collect();
    query.sort.apply(&mut brokers, BROKER_COLUMNS, Value::clone)?;
    let list = query.list();
    let troubled = topics.iter().flatten().filter(|topic| list.matches(&topic.name));
    let mut troubled = Vec::from_iter(troubled.filter_map(|one| Some((severity(one)?, one))));
    troubled.sort_by_key(|(severity, topic)| (topic.is_internal, *severity));
    let (troubled, paging) = list.cut(&troubled);
    let count = |test: fn(&Topic) -> bool| {
        topics.as_ref().map(|topics| topics.iter().filter(|topic| test(topic)).count())
    };
    let is_single =
        |topic: &Topic| topic.partitions.iter().any(|one| one.replication_factor() == 1);
    Ok(json!({
        "cluster": own.cluster_id,
        "controller": own.cluster.controller.map(|(node, _)| node.0),
        "brokers": brokers,
        "topics": count(|_| true), "internal_topics": count(|topic| topic.is_internal),
        "single_replica_topics": count(is_single).filter(|_| conditions.len() > 1),
        "hidden_topics": hidden.flatten().map(|names| names.len()),
        "health": topics.is_some().then(|| partitions::health(all.clone())),
        "problems": troubled.iter().map(|(_, topic)| problem(topic)).collect::<Value>(),
        "paging": paging,
    }))
}

/// The rank of a topic's worst problem, if it has one; the lower the worse.
fn severity(topic: &Topic) -> Option<(bool, bool)> {
    let rank = |one: &Partition| Some((one.leader.is_some(), one.problem()? != "under min ISR"));
    topic.partitions.iter().filter_map(rank).min()
}

/// One row for all partitions of a topic that have a problem.
fn problem(topic: &Topic) -> Value {
    let troubled = topic.partitions.iter().filter(|one| one.problem().is_some());
    let mut absent = BTreeSet::<i32>::new();
    for Partition { replicas, isr, adding, .. } in troubled.clone() {
        absent.extend(replicas.iter().filter(|node| !isr.contains(node) && !adding.contains(node)));
    }
    json!({
        "topic": &*topic.name, "internal": topic.is_internal, "affected": troubled.count(),
        "health": partitions::health(topic.partitions.iter()), "out_of_sync": absent,
    })
}

/// The registered brokers, also those that are down. Metadata tells anybody as much of the rest.
pub fn registered(survey: &Survey) -> Result<BTreeMap<i32, DescribeClusterBroker>> {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let response = survey.local(|cluster| cluster.call(&request))?;
    check_code(response.error_code, response.error_message.as_deref(), || "list brokers".into())?;
    Ok(response.brokers.into_iter().map(|one| (one.broker_id, one)).collect())
}
