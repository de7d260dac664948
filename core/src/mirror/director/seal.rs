//! Makes sure that nothing more is appended to a topic.
//!
//! A leader stops when it applies the topic's phase, but a replica with older metadata could be
//! elected. So each partition's replica set gets a new version after that phase. Once a quorum has
//! it, no replica that lacks it can win an election (rule 3).

use super::reports::Summary;
use super::{Cluster, Proposals};
use crate::base::mirror::Final;
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{MetadataRecord, TopicId};
use sordini_mutant::mutant;
use sordini_raft::consensus::Configuration;

/// The state of each partition, once none can grow.
///
/// # Errors
/// What it waits for.
pub(super) fn seal(
    cluster: Cluster<'_>,
    out: &mut Proposals,
    id: TopicId,
    entry: &MirrorTopic,
    summary: &Summary,
) -> Result<Vec<Final>, String> {
    let topic = cluster.metadata.topic_by_id(id).ok_or("a topic was deleted")?;
    let (mut finals, mut records, mut awaited) = (Vec::new(), Vec::new(), None);
    for (index, partition) in (0..).zip(&topic.partitions) {
        // A later partition was created after the phase began.
        let version = entry.versions.get(index as usize).copied().unwrap_or(0);
        let is_known =
            |settled| cluster.config.members.is_empty() || mutant!(W05, settled > version, true);
        let why = match summary.rows.get(&index) {
            None => "has no leader here that has reported",
            Some((row, _)) if !is_known(row.settled) => {
                // A version may follow only one that is settled.
                if partition.members.version == version && row.settled == version {
                    let members =
                        Configuration { version: version + 1, ..partition.members.clone() };
                    records.push(MetadataRecord::MembersChanged {
                        topic: id,
                        partition: index,
                        members,
                    });
                }
                "waits for a majority of its replicas"
            }
            Some((row, _)) if !row.is_committed => "waits for the commit of its last records",
            Some((row, _)) => {
                finals.push(row.state);
                continue;
            }
        };
        awaited.get_or_insert_with(|| format!("{}-{index} {why}", topic.name));
    }
    out.records.extend(records);
    awaited.map_or(Ok(finals), Err)
}
