//! DescribeLogDirs (key 35, versions 1-5): what lies in the data directory (KIP-113).
//!
//! 2: flexible. 3: an error for the whole. 4: size and free space of the volume (KIP-827). 5: whether the directory
//! takes no new partitions (KIP-1066).
//!
//! Null asks for all topics. What is asked for and not there is left out; nothing is refused.
//!
//! A request with [`TRAFFIC_TAG`], [`REMOTE_TAG`] or [`VERSION_TAG`] gets more in that tagged field.

use crate::acl::Operation;
use crate::metadata::Topic;
use crate::metadata::draft::Admin;
use crate::metadata::remote::Manifest;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsTopic,
};

/// Sordini's extension, in big-endian `u64`. A directory has the node's uptime in ms. A partition
/// has the bytes and the records that were produced to this replica, and the bytes that were
/// fetched from it, since the node started.
pub const TRAFFIC_TAG: u32 = 10_000;
/// Sordini's extension. A partition has its bytes in the object store, as a big-endian `u64`.
pub const REMOTE_TAG: u32 = 10_001;
/// Sordini's extension. A directory has the node's release as text, such as `0.6.0`. It is not in
/// ApiVersions, which a client can send before it has logged in.
pub const VERSION_TAG: u32 = 10_002;

/// The release of the node that described a directory, if it was asked for and reported.
pub fn version_of(directory: &DescribeLogDirsResult) -> Option<String> {
    let field = directory.unknown_tags.as_slice().iter().find(|one| one.tag == VERSION_TAG)?;
    String::from_utf8(field.data.to_vec()).ok()
}

/// The extensions that a request asks for.
#[derive(Clone, Copy)]
struct Extensions {
    traffic: bool,
    remote: bool,
}

/// The answer to a request.
pub fn answer(admin: &Admin<'_>, request: &DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    if !admin.rights().may_cluster(Operation::Describe) {
        let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0;
        return DescribeLogDirsResponse { error_code, ..DescribeLogDirsResponse::default() };
    }
    let has = |tag| request.unknown_tags.as_slice().iter().any(|one| one.tag == tag);
    let extensions = Extensions { traffic: has(TRAFFIC_TAG), remote: has(REMOTE_TAG) };
    let topics = match &request.topics {
        None => admin.metadata().topics().map(|topic| whole(admin, topic, extensions)).collect(),
        Some(asked) => {
            let mut partitions: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
            for topic in asked {
                partitions.entry(&topic.topic).or_default().extend(&topic.partitions);
            }
            let asked = partitions.into_iter();
            asked.filter_map(|(name, some)| part(admin, name, some, extensions)).collect()
        }
    };
    let bytes = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let mut result = DescribeLogDirsResult {
        log_dir: admin.config.log_dir.as_str().into(),
        topics,
        total_bytes: admin.config.disk_bytes.map_or(-1, bytes),
        is_cordoned: admin.is_cordoned(admin.node()),
        usable_bytes: bytes(admin.now.disk_free),
        ..DescribeLogDirsResult::default()
    };
    if extensions.traffic {
        result.unknown_tags.insert(TRAFFIC_TAG, numbers(&[admin.now.mono.0 / 1_000_000]));
    }
    if has(VERSION_TAG) {
        result.unknown_tags.insert(VERSION_TAG, Bytes::from(env!("CARGO_PKG_VERSION")));
    }
    DescribeLogDirsResponse { results: vec![result], ..DescribeLogDirsResponse::default() }
}

fn numbers(all: &[u64]) -> Bytes {
    all.iter().flat_map(|number| number.to_be_bytes()).collect()
}

fn whole(admin: &Admin<'_>, topic: &Topic, extensions: Extensions) -> DescribeLogDirsTopic {
    shown(admin, topic, 0..topic.partitions.len() as i32, extensions)
}

/// The partitions of a topic that are there; none if none is.
fn part(
    admin: &Admin<'_>,
    name: &str,
    some: BTreeSet<i32>,
    extensions: Extensions,
) -> Option<DescribeLogDirsTopic> {
    let shown = shown(admin, admin.metadata().topic(name)?, some, extensions);
    (!shown.partitions.is_empty()).then_some(shown)
}

fn shown(
    admin: &Admin<'_>,
    topic: &Topic,
    indexes: impl IntoIterator<Item = i32>,
    extensions: Extensions,
) -> DescribeLogDirsTopic {
    let partition = |index: i32| {
        let log = topic.partition(index)?.log;
        let mut shown = DescribeLogDirsPartition {
            partition_index: index,
            partition_size: i64::try_from(admin.partitions.bytes(log)?).unwrap_or(i64::MAX),
            ..DescribeLogDirsPartition::default()
        };
        if extensions.traffic {
            let traffic = admin.partitions.traffic(log);
            let counts = numbers(&[traffic.bytes_in, traffic.records_in, traffic.bytes_out]);
            shown.unknown_tags.insert(TRAFFIC_TAG, counts);
        }
        if extensions.remote {
            let bytes = admin.metadata().manifest((topic.id, index)).map_or(0, Manifest::bytes);
            shown.unknown_tags.insert(REMOTE_TAG, numbers(&[bytes]));
        }
        Some(shown)
    };
    DescribeLogDirsTopic {
        name: (&*topic.name).into(),
        partitions: indexes.into_iter().filter_map(partition).collect(),
        ..DescribeLogDirsTopic::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_log_dirs::*;

    pub fn cases() -> Vec<Case> {
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        vec![case(0, 4, CLUSTER_DENIED, &request)]
    }
}
