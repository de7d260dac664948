//! Committed offsets, as somebody outside the group reads them.

use crate::heap::Nanos;
use crate::ledger::Ledger;
use sordini_btree::BTreeMap;
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
};

/// Offsets by topic and partition.
pub type Found = BTreeMap<(String, i32), i64>;

/// A request for all offsets of a group, in version 8 or later.
pub fn fetch_all(group: &str, require_stable: bool) -> OffsetFetchRequest {
    let group =
        OffsetFetchRequestGroup { group_id: group.into(), topics: None, ..Default::default() };
    OffsetFetchRequest { groups: vec![group], require_stable, ..Default::default() }
}

/// A request with `require_stable` that names each partition for which a group has tried to commit.
/// One without names omits a partition whose first commit is pending.
pub fn fetch_stable(ledger: &Ledger, group: u32) -> OffsetFetchRequest {
    let parts = ledger.groups.parts(group);
    let topics = parts.chunk_by(|a, b| a.topic == b.topic).map(|parts| OffsetFetchRequestTopics {
        name: ledger.topic_name(parts[0].topic).into(),
        partition_indexes: parts.iter().map(|part| part.partition).collect(),
        ..Default::default()
    });
    let mut request = fetch_all(&ledger.groups.name(group), true);
    request.groups[0].topics = Some(topics.collect());
    request
}

/// The offsets in a response, or its first error code.
pub fn found(response: OffsetFetchResponse) -> Result<Found, i16> {
    let mut found = Found::new();
    for group in response.groups {
        let partitions = group.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let codes = partitions.clone().map(|(_, partition)| partition.error_code);
        if let Some(code) = codes.chain([group.error_code]).find(|code| *code != 0) {
            return Err(code);
        }
        let offsets = partitions.filter(|(_, partition)| partition.committed_offset >= 0);
        found.extend(
            offsets.map(|(t, p)| ((t.name.to_string(), p.partition_index), p.committed_offset)),
        );
    }
    Ok(found)
}

/// Records a response as a read of each partition for which the group has tried to commit.
pub fn record(
    ledger: &mut Ledger,
    group: u32,
    found: &Found,
    stable: bool,
    within: (Nanos, Nanos),
) {
    for part in ledger.groups.parts(group) {
        let key = (ledger.topic_name(part.topic).to_owned(), part.partition);
        let offset = found.get(&key).copied().unwrap_or(-1);
        ledger.groups.read_with(stable, (group, part), offset, within);
    }
}
