//! What is on the disk of one broker.

use super::cluster::registered;
use super::listing::{ListQuery, Sort, Total, long};
use super::log_dirs::{self, Extra};
use super::partitions::{self, Partition};
use super::survey::{Survey, refusal};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use serde::Deserialize;
use serde_json::{Value, json};
use std::cmp::Reverse;

/// The query of `console/broker`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BrokerQuery {
    node: i32,
    /// Whether each partition has a row, instead of each topic.
    #[serde(default)]
    partitions: bool,
    #[serde(default)]
    filter: String,
    #[serde(default)]
    page: usize,
    #[serde(default)]
    sort: Sort,
}

/// Refuses a node that the cluster does not have.
pub fn require_node(survey: &Survey, node: i32) -> Result<(), ApiError> {
    match registered(survey).map_err(refusal)?.contains_key(&node) {
        true => Ok(()),
        false => Err(ApiError::new(404, format!("the cluster has no node {node}"))),
    }
}

/// A page of its replicas of the topics that the caller may describe: the user's first, and the
/// largest first. Of a node that is down, it lists what the metadata assign to it.
pub fn disk(survey: &Survey, query: &BrokerQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Describe, Kind::Cluster, CLUSTER)?;
    let (node, list) = (query.node, ListQuery::new(&query.filter, query.page));
    require_node(survey, node)?;
    let mut topics = partitions::topics(survey, None).map_err(refusal)?;
    topics.iter_mut().for_each(|topic| topic.partitions.retain(|one| one.replicas.contains(&node)));
    let all = topics.iter().flat_map(|topic| &topic.partitions);
    let work = [(node, Vec::from_iter(all.clone().map(|one| &one.id)))].into();
    let found =
        survey.each("Sizes", work, |link, ids| log_dirs::describe(link, &ids, Extra::Nothing));
    let directory = found.get(&node);
    let size = |one: &Partition| Some(directory?.replicas.get(&one.id).map_or(0, |it| it.bytes));
    let bytes = |some: &[Partition]| Total::from_iter(some.iter().map(size));

    let mut rows = Vec::new();
    for topic in topics.iter().filter(|topic| list.matches(&topic.name)) {
        let per_row = if query.partitions { 1 } else { usize::MAX };
        rows.extend(topic.partitions.chunks(per_row).map(|some| (topic.is_internal, some)));
    }
    rows.sort_by_cached_key(|(is_internal, some)| (*is_internal, Reverse(bytes(some).at_least())));
    let row = |(is_internal, some): &(bool, &[Partition])| {
        json!({
            "topic": &*some[0].id.0, "internal": is_internal,
            "partition": query.partitions.then_some(some[0].id.1), "replicas": some.len(),
            "leaders": some.iter().filter(|one| one.leader == Some(node)).count(),
            "out_of_sync": some.iter().filter(|one| !one.isr.contains(&node)).count(),
            "bytes": bytes(some).to_json(),
        })
    };
    let columns = ["topic", "partition", "replicas", "leaders", "out_of_sync", "bytes"];
    query.sort.apply(&mut rows, &columns, row)?;
    let hidden = partitions::note_hidden(survey, "replicas")?.then_some(None);
    let (page, paging) = list.cut(&rows);
    Ok(json!({
        "path": directory.map(|directory| &directory.path),
        "cordoned": directory.map(|directory| directory.is_cordoned),
        "disk_free": long(directory.and_then(|directory| directory.free_bytes)),
        "disk_bytes": long(directory.and_then(|directory| directory.total_bytes)),
        "bytes": Total::from_iter(all.map(size).chain(hidden)).to_json(),
        "rows": page.iter().map(row).collect::<Value>(), "paging": paging,
    }))
}
