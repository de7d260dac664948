//! The brokers of the cluster, the health of its partitions, and its reassignments.

use super::listing::{ListQuery, long};
use super::partitions::{self, Partition};
use super::survey::{Survey, refusal};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use anyhow::Result;
use serde_json::{Value, json};
use sordini_client::check_code;
use sordini_core::report::{BrokerRow, Condition};
use sordini_wire::message::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest};
use sordini_wire::message::describe_log_dirs::DescribeLogDirsRequest;
use std::collections::BTreeMap;

/// Brokers and health. `own` is this node's view, which it has even without a quorum.
pub fn overview(survey: &Survey, own: &BrokerRow, query: &ListQuery) -> Result<Value, ApiError> {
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
    let up = conditions.iter().filter(|(_, condition)| is_privileged && condition.is_some());
    let disks = survey.each("Disk figures", up.map(|(id, _)| (*id, ())).collect(), |link, ()| {
        let response = link.call(&DescribeLogDirsRequest::default())?;
        check_code(response.error_code, None, || "describe the log directory".into())?;
        Ok(response.results.first().map(|disk| (disk.usable_bytes, disk.total_bytes)))
    });
    let brokers = conditions.iter().map(|(id, condition)| {
        let (known, disk) = (registered.get(id), disks.get(id).copied().flatten());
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
            "id": id, "state": state,
            "address": address.map(|one| format!("{}:{}", one.host, one.port)),
            "rack": known.and_then(|one| one.rack.as_deref()),
            "leaders": count(&|one| one.leader == Some(*id)),
            "replicas": count(&|one| one.replicas.contains(id)),
            "disk_free": long(disk.map(|(free, _)| free)),
            "disk_bytes": long(disk.map(|(_, total)| total).filter(|total| *total >= 0)),
        })
    });
    let mut troubled: Vec<&Partition> =
        all.clone().filter(|one| one.problem().is_some() && query.matches(&one.id.0)).collect();
    troubled.sort_by_key(|one| (one.leader.is_some(), one.problem() != Some("under min ISR")));
    let (troubled, paging) = query.cut(&troubled);
    Ok(json!({
        "cluster": own.cluster_id,
        "controller": own.cluster.controller.map(|(node, _)| node.0),
        "brokers": brokers.collect::<Value>(),
        "topics": topics.as_ref().map(Vec::len),
        "health": topics.is_some().then(|| partitions::health(all.clone())),
        "problems": troubled.iter().map(|one| one.to_json()).collect::<Value>(),
        "paging": paging,
    }))
}

/// The registered brokers, also those that are down. Metadata tells anybody as much of the rest.
fn registered(survey: &Survey) -> Result<BTreeMap<i32, DescribeClusterBroker>> {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let response = survey.local(|cluster| cluster.call(&request))?;
    check_code(response.error_code, response.error_message.as_deref(), || "list brokers".into())?;
    Ok(response.brokers.into_iter().map(|one| (one.broker_id, one)).collect())
}

/// The reassignments in progress. Progress is a new replica's size against the leader's.
pub fn reassignments(survey: &Survey, query: &ListQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Describe, Kind::Cluster, CLUSTER)?;
    let mut topics = partitions::topics(survey, None).map_err(refusal)?;
    partitions::add_reassignments(survey, &mut topics).map_err(refusal)?;
    let all = topics.iter().flat_map(|topic| &topic.partitions);
    let all: Vec<_> = all.filter(|one| one.is_reassigning() && query.matches(&one.id.0)).collect();
    let (page, paging) = query.cut(&all);
    let up = survey.local(|cluster| Ok(cluster.nodes()?.clone())).map_err(refusal)?;
    let replicas = page.iter().flat_map(|one| {
        let nodes = one.adding.iter().chain(&one.leader).filter(|node| up.contains_key(node));
        nodes.map(|node| (*node, &one.id))
    });
    let sizes = partitions::sizes(survey, replicas)?;
    let rows = page.iter().map(|one| {
        let size = |node: &i32| sizes.get(node).map(|all| all.get(&one.id).copied().unwrap_or(0));
        let copies = one.adding.iter().map(|node| {
            json!({
                "node": node, "up": up.contains_key(node), "in_sync": one.isr.contains(node),
                "bytes": long(size(node)),
            })
        });
        let mut row = one.to_json();
        row["bytes"] = long(one.leader.as_ref().and_then(size));
        row["copies"] = copies.collect();
        row
    });
    Ok(json!({ "reassignments": rows.collect::<Value>(), "paging": paging }))
}
