//! The reassignments in progress. Progress is a new replica's size against the leader's.

use super::listing::{SortedQuery, Total, long};
use super::log_dirs::{self, Directory, Extra};
use super::partitions::{self, Partition, Topic};
use super::survey::{Survey, refusal};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The sizes of the moving partitions on the nodes that are up.
struct Progress {
    up: BTreeSet<i32>,
    sizes: BTreeMap<i32, Directory>,
}

impl Progress {
    /// A node that lacks the replica has copied nothing yet.
    fn size(&self, partition: &Partition, node: i32) -> Option<i64> {
        Some(self.sizes.get(&node)?.replicas.get(&partition.id).map_or(0, |one| one.bytes))
    }

    fn whole(&self, partition: &Partition) -> Option<i64> {
        self.size(partition, partition.leader?)
    }

    fn row(&self, partition: &Partition) -> Value {
        let copies = partition.adding.iter().map(|node| {
            json!({
                "node": node, "up": self.up.contains(node), "in_sync": partition.isr.contains(node),
                "bytes": long(self.size(partition, *node)),
            })
        });
        let mut row = partition.to_json();
        row["bytes"] = long(self.whole(partition));
        row["copies"] = copies.collect();
        row
    }

    /// The bytes of all new replicas of these partitions, and the nodes that they wait for.
    fn summary(&self, all: &[&Partition]) -> Value {
        let copies = || all.iter().flat_map(|one| one.adding.iter().map(move |node| (*one, *node)));
        let bytes: Total = copies().map(|(partition, _)| self.whole(partition)).collect();
        let copied = copies().map(|(partition, node)| {
            let whole = self.whole(partition)?;
            let is_done = partition.isr.contains(&node);
            Some(if is_done { whole } else { self.size(partition, node)?.min(whole) })
        });
        let down = copies().map(|(_, node)| node).filter(|node| !self.up.contains(node));
        json!({
            "partitions": all.len(), "bytes": bytes.to_json(),
            "copied": Total::from_iter(copied).to_json(), "down": BTreeSet::from_iter(down),
        })
    }
}

/// The largest first. Without a filter, each internal topic has one row.
pub fn list(survey: &Survey, query: &SortedQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Describe, Kind::Cluster, CLUSTER)?;
    let (list, mut topics) = (query.list(), partitions::topics(survey, None).map_err(refusal)?);
    partitions::note_hidden(survey, "reassignments")?;
    partitions::add_reassignments(survey, &mut topics).map_err(refusal)?;
    topics.iter_mut().for_each(|topic| topic.partitions.retain(Partition::is_reassigning));
    topics.retain(|topic| !topic.partitions.is_empty() && list.matches(&topic.name));
    let all = Vec::from_iter(topics.iter().flat_map(|topic| &topic.partitions));
    let up = survey.local(|cluster| Ok(BTreeSet::from_iter(cluster.nodes()?.keys().copied())));
    let up = up.map_err(refusal)?;
    let replicas = all.iter().flat_map(|one| {
        let nodes = one.adding.iter().chain(&one.leader).filter(|node| up.contains(node));
        nodes.map(|node| (*node, &one.id))
    });
    let progress = Progress { sizes: log_dirs::sizes(survey, replicas, Extra::Nothing)?, up };

    let (folded, listed): (Vec<&Topic>, Vec<&Topic>) =
        topics.iter().partition(|topic| topic.is_internal && !list.is_filtered());
    let mut listed = Vec::from_iter(listed.into_iter().flat_map(|topic| &topic.partitions));
    let to_copy =
        |one: &Partition| progress.whole(one).map(|bytes| bytes * one.adding.len() as i64);
    listed.sort_by_cached_key(|one| Reverse(to_copy(one)));
    query.sort.apply(&mut listed, &["topic", "partition", "bytes"], |one| progress.row(one))?;
    let (page, paging) = list.cut(&listed);
    let folded = folded.iter().map(|topic| {
        let mut row = progress.summary(&Vec::from_iter(&topic.partitions));
        row["topic"] = json!(&*topic.name);
        row
    });
    Ok(json!({
        "reassignments": page.iter().map(|one| progress.row(one)).collect::<Value>(),
        "internal": folded.collect::<Value>(), "total": progress.summary(&all), "paging": paging,
    }))
}
