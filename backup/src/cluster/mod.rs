//! Backs up a running cluster over the Kafka protocol.
//!
//! Leaders return only committed records, and together they have every partition. So this needs no
//! access to any node's disk, and works wherever clients do, also with a node down.
//!
//! A pass takes a consistent cut and copies up to it. Retention or compaction may meanwhile
//! remove records that belong to that cut, because of later ones that do not. Another pass then
//! moves the cut forward; `passes` has the rules.

mod copy;
mod cut;
mod hold;
pub(crate) mod manifest;
mod nodes;
mod passes;

use crate::disk::Disk;
use crate::host::{Host, Total};
use crate::import::batches;
use crate::text::names;
use crate::{owned, workers};
use anyhow::{Result, ensure};
use copy::{Copy, Destination};
use cut::Cut;
use manifest::{Log, Manifest};
use nodes::{Key, Nodes};
use sordini_core::metadata::Metadata;
use sordini_log::clean::CleanPoint;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The requests that a backup sends to a cluster. Network errors are [`Transient`].
pub trait Cluster {
    /// Describes the brokers and these topics, without creating any.
    fn metadata(&mut self, topics: Vec<Str>) -> Result<MetadataResponse>;
    /// Sends a Fetch to the controller.
    fn fetch_from_controller(&mut self, request: &FetchRequest) -> Result<FetchResponse>;
    /// Sends each request to its node, also if that fails for another one.
    fn fetch(&mut self, requests: Vec<(i32, FetchRequest)>) -> Result<Vec<FetchResponse>>;
    /// The same for ListOffsets.
    fn list_offsets(
        &mut self,
        requests: Vec<(i32, ListOffsetsRequest)>,
    ) -> Result<Vec<ListOffsetsResponse>>;
    /// Closes the connection to a node.
    fn disconnect(&mut self, node: i32);
    /// Connects again after a failure. If that fails, so does the next request.
    fn reconnect(&mut self);
}

/// A worker's own connection to a leader.
pub trait Connection {
    /// Sends a Fetch, in a version with topic IDs.
    fn fetch(&mut self, request: &FetchRequest) -> Result<FetchResponse>;
}

/// A failure after which the next attempt may succeed.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct Transient(pub anyhow::Error);

/// What a backup has done.
#[derive(Clone, Debug)]
pub struct Report {
    /// The number of partitions in it.
    pub partitions: u64,
    /// The bytes that this run has added.
    pub new_bytes: u64,
    /// The secrets that the cluster did not send.
    pub omissions: Option<String>,
}

/// A backup that is stored and can be restored, but may lack records.
#[derive(Clone, Debug)]
#[must_use]
#[non_exhaustive]
pub struct Outcome {
    /// What was done.
    pub report: Report,
    /// The offsets, by partition name, that the cluster deleted before the copy was complete.
    pub missing: BTreeMap<String, Range<u64>>,
    /// A mirror's copies that have transactions, of which other partitions may lack parts.
    pub torn: BTreeSet<String>,
}

impl Outcome {
    /// What is missing, with cause and remedy. None if the backup is complete.
    pub fn shortfall(&self) -> Option<String> {
        let ranges = self.missing.iter().map(|(partition, offsets)| {
            format!("{partition} (offsets {} to {})", offsets.start, offsets.end - 1)
        });
        (!self.missing.is_empty()).then(|| {
            format!(
                "records of {} were deleted faster than they could be copied, so the backup lacks \
                 them too, and restored consumers skip those that they had not read. To keep them, \
                 raise retention.ms or retention.bytes",
                names(ranges)
            )
        })
    }
}

/// What a backup holds.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The cluster.
    pub cluster_id: String,
    /// When the backup was taken, ms.
    pub taken_ms: i64,
    /// The number of partitions.
    pub partitions: u64,
    /// Their size.
    pub bytes: u64,
    /// A line for each corrupt location.
    pub damage: Vec<String>,
}

/// Whether a directory is the backup of a cluster.
pub fn is_backup(disk: &dyn Disk, dir: &Path) -> bool {
    Manifest::is_in(disk, dir)
}

/// Like [`back_up`], but reports missing records only as a warning.
pub fn run(
    host: &dyn Host,
    cluster: &mut dyn Cluster,
    dir: &Path,
    timeout: Duration,
) -> Result<Report> {
    let outcome = back_up(host, cluster, dir, timeout)?;
    if let Some(shortfall) = outcome.shortfall() {
        host.warn(&format!("sordini: {shortfall}"));
    }
    Ok(outcome.report)
}

/// Creates or updates a backup. Transient failures are retried for `timeout`.
pub fn back_up(
    host: &dyn Host,
    cluster: &mut dyn Cluster,
    dir: &Path,
    timeout: Duration,
) -> Result<Outcome> {
    let (disk, mut nodes) = (host.disk(), Nodes::new(host, cluster, timeout)?);
    let (_lock, mut manifest) = Manifest::update(disk, dir)?;
    ensure!(
        manifest.generation == 0 || manifest.cluster_id == nodes.id,
        "{} is the backup of another cluster, {}: choose another directory",
        dir.display(),
        manifest.cluster_id
    );
    manifest.prune(disk, dir)?;
    owned::note(disk, dir, manifest.logs.iter().map(Log::dir_name))?;
    let mut copies = BTreeMap::new();
    for log in std::mem::take(&mut manifest.logs) {
        let is_there = |part: &manifest::Part| {
            disk.stat(&log.dir(dir).join(part.name())).is_ok_and(|file| file.len >= part.bytes)
        };
        if log.parts.iter().all(is_there) {
            copies.insert((log.id()?, log.partition), Copy::new(log));
        } else {
            let name = format!("{}-{}", log.topic, log.partition);
            host.warn(&format!(
                "sordini: files of {name} are missing from the backup; copying it again"
            ));
        }
    }
    manifest.generation += 1;
    let place = Destination { dir, generation: manifest.generation };
    let cut = passes::run(&mut nodes, &mut copies, place)?;
    let total = Total::Pieces(copies.len() as u64, "partitions synced");
    workers::run(host, copies.values().collect(), total, |host, copy: &Copy, course| {
        copy.sync(host.disk(), dir).map(|()| course.done.fetch_add(1, Relaxed))
    })?;
    let new_bytes = copies.values().map(|copy| copy.written).sum();
    let missing = missing_offsets(&copies, &cut);
    let mirrors = cut.snapshot.metadata.mirrors();
    let torn =
        copies.iter().filter(|((id, _), copy)| copy.has_transactions && mirrors.is_copy(*id));
    let torn = BTreeSet::from_iter(torn.map(|(_, copy)| copy.log.topic.clone()));
    manifest.logs = copies.into_values().map(|copy| copy.log).collect();
    (manifest.cluster_id, manifest.taken_ms) = (nodes.id, cut.taken_ms);
    manifest.commit(disk, dir, &cut.snapshot)?;
    manifest.prune(disk, dir)?;
    if let Some(note) = crate::restore::torn_copies(&cut.snapshot.metadata) {
        host.warn(&format!("sordini: warning: {note}"));
    }
    let partitions = manifest.logs.len() as u64;
    let report = Report { partitions, new_bytes, omissions: cut.snapshot.omissions() };
    Ok(Outcome { report, missing, torn })
}

/// The offsets that the partitions had at the cut, and that their copies begin after.
fn missing_offsets(copies: &BTreeMap<Key, Copy>, cut: &Cut) -> BTreeMap<String, Range<u64>> {
    let skipped = |(key, Copy { log, .. }): (&Key, &Copy)| {
        let offsets = cut.starts.get(key).map_or(0, |(start, _)| *start)..log.start;
        (!offsets.is_empty()).then(|| (format!("{}-{}", log.topic, log.partition), offsets))
    };
    copies.iter().filter_map(skipped).collect()
}

/// Prepares a pass.
fn aim(copies: &mut BTreeMap<Key, Copy>, cut: &Cut, is_first: bool) {
    let metadata = &cut.snapshot.metadata;
    copies.retain(|key, _| cut.ends.contains_key(key));
    for (key @ (id, partition), (end, leader_epoch)) in &cut.ends {
        let topic =
            metadata.topic_by_id(*id).expect("the ends are of these topics").name.to_string();
        let new = Log { topic, topic_id: id.to_string(), partition: *partition, ..Log::default() };
        let copy = copies.entry(*key).or_insert_with(|| Copy::new(new));
        let start = cut.starts.get(key).map_or(0, |(start, _)| *start).min(*end);
        let point = clean_point(metadata, *key).unwrap_or_default();
        // What compaction has removed since the last backup goes from the backup too.
        let is_compacted = is_first && copy.log.compacted_through != point.through.0;
        let continues = (start..=*end).contains(&copy.log.end) && start >= copy.log.start;
        copy.log.start = start;
        copy.log.parts.retain(|part| part.next > start);
        // It may have a record whose tombstone is gone, as `is_whole` would find after the copy.
        let lacks_tombstones =
            !is_first && copy.log.end < *end && point.horizon.0 > copy.horizon.max(copy.log.end);
        // Without a batch, nothing shows that the leader's log is the one that was copied.
        if is_compacted || lacks_tombstones || !continues || is_first && copy.log.parts.is_empty() {
            copy.reset();
        }
        for gap in metadata.manifest((*id, *partition as i32)).iter().flat_map(|m| m.gaps()) {
            copy.trust_within(gap.name.base.0..gap.next.0);
        }
        if is_first || copy.log.parts.is_empty() {
            copy.horizon = point.horizon.0;
        }
        (copy.log.compacted_through, copy.log.leader_epoch) = (point.through.0, *leader_epoch);
        (copy.target, copy.read_from) = (*end, None);
        (copy.is_outdated, copy.is_confirmed) = (false, false);
    }
}

/// Whether a partition has what it had at the cut, given how far it is compacted after the copy.
/// The metadata have a compaction's extent before it removes anything.
fn is_whole(copy: &mut Copy, after: Option<CleanPoint>) -> bool {
    let Some(from) = copy.read_from else { return !copy.is_outdated };
    let Some(CleanPoint { through, horizon }) = after else { return false };
    if horizon.0 > copy.horizon.max(from) {
        // It may have a record and lack its tombstone.
        copy.reset();
        return false;
    }
    copy.horizon = horizon.0;
    !copy.is_outdated && through.0 <= copy.log.compacted_through.max(from)
}

fn clean_point(metadata: &Metadata, (id, index): Key) -> Option<CleanPoint> {
    Some(metadata.topic_by_id(id)?.partition(index as i32)?.compaction.point)
}

/// Verifies the metadata and every batch of a backup.
pub fn check(host: &dyn Host, dir: &Path) -> Result<Checked> {
    let (_lock, manifest) = Manifest::open(host.disk(), dir)?;
    manifest.snapshot(host.disk(), dir)?;
    let logs: Vec<_> = manifest.logs.iter().map(|log| log.source(dir)).collect();
    let (partitions, bytes) = (logs.len() as u64, logs.iter().map(|log| log.bytes()).sum());
    let damage = workers::run(host, logs, Total::Bytes(bytes), |host, log, course| {
        batches::read(host.disk(), &log, course, &mut |_, _| Ok(ControlFlow::Continue(())))
    })?;
    let damage = damage.into_iter().flat_map(|damage| damage.places).collect();
    let Manifest { cluster_id, taken_ms, .. } = manifest;
    Ok(Checked { cluster_id, taken_ms, partitions, bytes, damage })
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_log::Offset;

    /// Whether offsets 100 to 200 are usable that were read with this clean point before and after,
    /// and where the next pass goes on.
    fn judged(before: (u64, u64), (through, horizon): (u64, u64)) -> (bool, u64) {
        let mut copy = Copy::new(Log { end: 200, compacted_through: before.0, ..Log::default() });
        (copy.horizon, copy.read_from) = (before.1, Some(100));
        let after = CleanPoint { through: Offset(through), horizon: Offset(horizon) };
        (is_whole(&mut copy, Some(after)), copy.log.end)
    }

    #[test]
    fn a_compaction_during_the_copy_needs_another_pass_if_it_reaches_what_was_read() {
        assert_eq!(judged((150, 120), (150, 120)), (true, 200));
        assert_eq!(judged((50, 0), (100, 50)), (true, 200));
        assert_eq!(judged((50, 0), (150, 50)), (false, 200));
        assert_eq!(judged((150, 0), (250, 150)), (false, 0));
    }
}
