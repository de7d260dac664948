//! Topic metadata that includes offline partitions, whose leader is -1.

use crate::{Cluster, Partition, Topic, check_code};
use anyhow::{Context, Result};
use sordini_wire::message::metadata::MetadataResponseTopic;
use sordini_wire::primitive::Str;

/// Describes a topic without waiting for leaders. `create` allows auto-creation.
pub fn describe_topic(cluster: &mut Cluster, name: &str, create: bool) -> Result<Topic> {
    let found = cluster.metadata(Some(vec![Str::from(name)]), create)?.topics.pop();
    convert(found.context("the Metadata response omits the topic")?)
}

/// Describes all topics that the client may see, sorted by name.
pub fn describe_topics(cluster: &mut Cluster) -> Result<Vec<Topic>> {
    let found = cluster.metadata(None, false)?.topics.into_iter();
    // Skip topics that are being created or deleted.
    let mut all: Vec<Topic> = found.filter_map(|topic| convert(topic).ok()).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

fn convert(found: MetadataResponseTopic) -> Result<Topic> {
    let name = found.name.unwrap_or_default().detached();
    check_code(found.error_code, None, || format!("use the topic {name}"))?;
    let partitions = found.partitions.into_iter().map(|partition| Partition {
        index: partition.partition_index,
        leader: partition.leader_id,
        leader_epoch: partition.leader_epoch,
        replicas: partition.replica_nodes,
        in_sync: partition.isr_nodes,
    });
    let mut partitions: Vec<Partition> = partitions.collect();
    partitions.sort_by_key(|partition| partition.index);
    Ok(Topic { name, id: found.topic_id, partitions })
}
