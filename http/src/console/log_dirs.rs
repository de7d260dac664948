//! What nodes tell of their log directory: its space, and the size and traffic of its replicas.

use super::partitions::REQUEST_ITEMS_MAX;
use super::survey::Survey;
use anyhow::Result;
use bytes::Bytes;
use sordini_client::{Connection, TopicPartition, check_code};
use sordini_core::api::describe_log_dirs::{REMOTE_TAG, TRAFFIC_TAG, VERSION_TAG, version_of};
use sordini_wire::message::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use sordini_wire::table::UnknownTags;
use std::collections::BTreeMap;

/// Bytes produced, records produced and bytes fetched.
pub type Counters = [u64; 3];

/// What to ask for beyond sizes. Nodes of earlier releases do not tell it.
#[derive(Clone, Copy, Debug)]
pub enum Extra {
    /// Nothing.
    Nothing,
    /// [`Replica::traffic`] and [`Directory::uptime_ms`].
    Traffic,
    /// [`Replica::remote_bytes`].
    Remote,
    /// [`Directory::version`].
    Version,
}

/// The log directory of a node.
#[derive(Debug, Default)]
pub struct Directory {
    /// Its path.
    pub path: String,
    /// The free bytes of its file system.
    pub free_bytes: Option<i64>,
    /// All bytes of its file system.
    pub total_bytes: Option<i64>,
    /// Whether it takes no new partitions.
    pub is_cordoned: bool,
    /// Since when the node's counters run.
    pub uptime_ms: Option<u64>,
    /// The node's release.
    pub version: Option<String>,
    /// Those of the requested partitions that it has.
    pub replicas: BTreeMap<TopicPartition, Replica>,
}

/// A replica in a log directory.
#[derive(Clone, Copy, Debug)]
pub struct Replica {
    /// Its size on the disk.
    pub bytes: i64,
    /// The partition's size in the object store.
    pub remote_bytes: Option<i64>,
    /// Its traffic with clients.
    pub traffic: Option<Counters>,
}

/// Asks nodes about some of their replicas. The partitions of a topic must be adjacent.
pub fn sizes<'a>(
    survey: &Survey,
    replicas: impl IntoIterator<Item = (i32, &'a TopicPartition)>,
    extra: Extra,
) -> Result<BTreeMap<i32, Directory>> {
    let mut work = BTreeMap::<i32, Vec<_>>::new();
    replicas.into_iter().for_each(|(node, id)| work.entry(node).or_default().push(id));
    if work.is_empty() || !survey.may_describe_cluster("Sizes")? {
        return Ok(BTreeMap::new());
    }
    Ok(survey.each("Sizes", work, |link, ids| describe(link, &ids, extra)))
}

/// Asks one node, in requests that each take it one short turn.
pub fn describe(link: &mut Connection, ids: &[&TopicPartition], extra: Extra) -> Result<Directory> {
    let mut found = Directory::default();
    for chunk in ids.chunks(REQUEST_ITEMS_MAX).chain(ids.is_empty().then_some(ids)) {
        let topics = chunk.chunk_by(|a, b| a.0 == b.0).map(|same| DescribableLogDirTopic {
            topic: same[0].0.clone(),
            partitions: same.iter().map(|id| id.1).collect(),
            ..Default::default()
        });
        let topics = Some(topics.collect());
        let mut request = DescribeLogDirsRequest { topics, ..Default::default() };
        match extra {
            Extra::Nothing => {}
            Extra::Traffic => request.unknown_tags.insert(TRAFFIC_TAG, Bytes::new()),
            Extra::Version => request.unknown_tags.insert(VERSION_TAG, Bytes::new()),
            Extra::Remote => request.unknown_tags.insert(REMOTE_TAG, Bytes::new()),
        }
        let response = link.call(&request)?;
        check_code(response.error_code, None, || "describe the log directory".into())?;
        for directory in response.results {
            found.version = version_of(&directory);
            found.path = directory.log_dir.to_string();
            found.free_bytes = Some(directory.usable_bytes).filter(|bytes| *bytes >= 0);
            found.total_bytes = Some(directory.total_bytes).filter(|bytes| *bytes >= 0);
            found.is_cordoned = directory.is_cordoned;
            found.uptime_ms = numbers(&directory.unknown_tags, TRAFFIC_TAG).map(|[ms]| ms);
            for topic in directory.topics {
                let name = topic.name.detached();
                for one in topic.partitions {
                    let replica = Replica {
                        bytes: one.partition_size,
                        remote_bytes: numbers(&one.unknown_tags, REMOTE_TAG).map(|[n]| n as i64),
                        traffic: numbers(&one.unknown_tags, TRAFFIC_TAG),
                    };
                    found.replicas.insert((name.clone(), one.partition_index), replica);
                }
            }
        }
    }
    Ok(found)
}

fn numbers<const N: usize>(tags: &UnknownTags, tag: u32) -> Option<[u64; N]> {
    let field = tags.as_slice().iter().find(|field| field.tag == tag)?;
    Some(field.data.as_chunks::<8>().0.first_chunk::<N>()?.map(u64::from_be_bytes))
}
