//! `sordini backup --broker`: backs up a running cluster over the Kafka protocol.
//!
//! Leaders return only committed records, and together they have every partition. So this needs no
//! access to any node's disk, and works wherever clients do, also with a node down.
//!
//! A pass takes a consistent [`cut`] and copies up to it. Retention or compaction may meanwhile
//! remove records that belong to that cut, because of later ones that do not. Another pass then
//! moves the cut forward; it has little left to copy.

mod copy;
mod cut;
pub mod manifest;
mod nodes;

use crate::connect::BrokerArg;
use crate::import::report::names;
use crate::import::{batches, workers};
use crate::output::{Progress, count, print, size};
use anyhow::{Result, bail, ensure};
use copy::{Copy, Destination};
use cut::Cut;
use manifest::{Log, Manifest};
use nodes::{Key, Nodes};
use sordini_core::metadata::Metadata;
use sordini_log::clean::CleanPoint;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// So often the cut may become outdated.
const PASSES_MAX: u32 = 20;

/// Creates or updates a backup.
pub fn run(dir: &Path, broker: &BrokerArg) -> Result<()> {
    let began = Instant::now();
    let mut nodes = Nodes::new(broker.connect()?, broker.timeout())?;
    let (_lock, mut manifest) = Manifest::update(dir)?;
    ensure!(
        manifest.generation == 0 || manifest.cluster_id == nodes.id,
        "{} is the backup of another cluster, {}: choose another directory",
        dir.display(),
        manifest.cluster_id
    );
    manifest.prune(dir)?;
    let mut copies = BTreeMap::new();
    for log in std::mem::take(&mut manifest.logs) {
        let is_there = |part: &manifest::Part| {
            log.dir(dir).join(part.name()).metadata().is_ok_and(|file| file.len() >= part.bytes)
        };
        if log.parts.iter().all(is_there) {
            copies.insert((log.id()?, log.partition), Copy::new(log));
        } else {
            let name = format!("{}-{}", log.topic, log.partition);
            eprintln!("sordini: files of {name} are missing from the backup; copying it again");
        }
    }
    manifest.generation += 1;
    let place = Destination { dir, generation: manifest.generation };
    let cut = passes(&mut nodes, &mut copies, place)?;
    let progress = Progress::pieces(copies.len() as u64, "partitions synced");
    workers::run(copies.values().collect(), progress, |copy, course| {
        copy.sync(dir).map(|()| course.done.fetch_add(1, Relaxed))
    })?;
    let written = copies.values().map(|copy| copy.written).sum();
    manifest.logs = copies.into_values().map(|copy| copy.log).collect();
    (manifest.cluster_id, manifest.taken_ms) = (nodes.id, cut.taken_ms);
    manifest.commit(dir, &cut.snapshot)?;
    manifest.prune(dir)?;
    cut.snapshot.omissions().iter().for_each(|what| eprintln!("sordini: {what}"));
    Ok(print(&format!(
        "{} ({} new) in {}, {:.1} s\n",
        count(manifest.logs.len() as u64, "partition"),
        size(written),
        dir.display(),
        began.elapsed().as_secs_f64()
    ))?)
}

/// Copies until the backup has a whole cut.
fn passes(
    nodes: &mut Nodes,
    copies: &mut BTreeMap<Key, Copy>,
    place: Destination<'_>,
) -> Result<Cut> {
    let mut outdated = Vec::new();
    for pass in 0..PASSES_MAX {
        let cut = nodes.retry(cut::take)?;
        aim(copies, &cut, pass == 0);
        copy::run(nodes, &cut.snapshot.metadata, copies, place)?;
        let after = nodes.retry(Nodes::snapshot)?.metadata;
        outdated.clear();
        for (key, copy) in copies.iter_mut() {
            if !is_whole(copy, clean_point(&after, *key)) {
                outdated.push(format!("{}-{}", copy.log.topic, key.1));
            }
        }
        if outdated.is_empty() {
            return Ok(cut);
        }
    }
    bail!(
        "records of {} are deleted or compacted faster than they can be copied: raise \
         retention.ms, retention.bytes or min.compaction.lag.ms",
        names(outdated)
    )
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
        // Without a batch, nothing shows that the leader's log is the one that was copied.
        if is_compacted || !continues || is_first && copy.log.parts.is_empty() {
            copy.reset();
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

/// `sordini check` of a backup: verifies the metadata and every batch.
pub fn check(dir: &Path) -> Result<()> {
    let (_lock, manifest) = Manifest::open(dir)?;
    manifest.snapshot(dir)?;
    let logs: Vec<_> = manifest.logs.iter().map(|log| log.source(dir)).collect();
    let bytes = logs.iter().map(|log| log.bytes()).sum();
    let damage = workers::run(logs, Progress::bytes(bytes), |log, course| {
        batches::read(&log, course, |_, _| Ok(ControlFlow::Continue(())))
    })?;
    let damage = damage.concat();
    let text: String = damage.iter().map(|what| format!("DAMAGE  {what}\n")).collect();
    print(&format!(
        "{text}{}: backup of cluster {} at {}, {} ({})\n",
        dir.display(),
        manifest.cluster_id,
        sordini_client::time::rfc3339(manifest.taken_ms),
        count(manifest.logs.len() as u64, "partition"),
        size(bytes)
    ))?;
    ensure!(
        damage.is_empty(),
        "{} in {}; see above. Delete those files, and the next backup copies their partitions \
         again",
        count(damage.len() as u64, "corrupt location"),
        dir.display()
    );
    Ok(())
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
