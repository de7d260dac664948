//! Exports every partition of stopped nodes, each from its most complete replica.
//!
//! The leader epochs become 0. A new Kafka's own epochs begin there, and its followers and
//! consumers take a later one in a log for a sign that the leader is stale.

use super::{Report, groups_of};
use crate::Host;
use crate::disk::File;
use crate::host::{Course, Total};
use crate::import::kafka::KafkaLog;
use crate::import::{OFFSETS_TOPIC, batches};
use crate::restore::{Found, stopped_nodes};
use crate::workers;
use anyhow::{Result, bail};
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

/// The partition leader epoch of a batch, which its CRC does not cover.
const EPOCH: Range<usize> = 12..16;
/// How much is written at a time.
const WRITE_BYTES: usize = 1 << 20;
/// A restore continues far above this producer ID, which Kafka will never reach.
const REACHABLE_IDS: i64 = 1 << 40;

/// Like [`groups`](super::groups), with a directory for every other partition too.
pub fn logs(host: &dyn Host, dirs: &[PathBuf], target: &Path) -> Result<Report> {
    let (nodes, mut jobs) = (stopped_nodes(host, dirs)?, Vec::new());
    for topic in nodes.metadata.topics().filter(|topic| &*topic.name != OFFSETS_TOPIC) {
        let mut indexes = 0..topic.partitions.len() as u32;
        for index in indexes.clone() {
            let name = format!("{}-{index}", topic.name);
            match nodes.logs.get(&(topic.id, index)) {
                Some(log) => jobs.push((target.join(name), log)),
                None if nodes.metadata.nodes().is_empty() => {}
                None => bail!("these nodes have no replica of {name}: give the directories of all"),
            }
        }
        if indexes.any(|n| nodes.metadata.manifest((topic.id, n as i32)).is_some()) {
            host.warn(&format!(
                "sordini: {} is tiered; only local records are exported",
                topic.name
            ));
        }
    }
    let report = Report { partitions: jobs.len(), ..groups_of(host, &nodes, target)? };
    let total = total(jobs.iter().map(|(_, log)| *log));
    workers::run(host, jobs, total, |host, (dir, log), course| copy(host, log, &dir, course))?;
    host.disk().sync(target)?;
    Ok(report)
}

fn total<'a>(logs: impl Iterator<Item = &'a KafkaLog>) -> Total {
    Total::Bytes(logs.flat_map(|log| &log.segments).map(|segment| segment.bytes).sum())
}

/// The lowest producer ID that Kafka may issue.
pub(super) fn next_producer_id(host: &dyn Host, nodes: &Found) -> Result<i64> {
    let next = nodes.metadata.producer_id_next();
    if next < REACHABLE_IDS {
        return Ok(next);
    }
    let (jobs, total) = (Vec::from_iter(nodes.logs.values()), total(nodes.logs.values()));
    let all = workers::run(host, jobs, total, |host, log, course| {
        let mut next = 0;
        batches::read(host.disk(), log, course, &mut |batch, _| {
            if batch.producer_id() < REACHABLE_IDS {
                next = (batch.producer_id() + 1).max(next);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(next)
    })?;
    Ok(all.into_iter().max().unwrap_or(0))
}

/// A segment that is being written.
struct Segment<'a> {
    file: Box<dyn File + 'a>,
    /// The base offset of its source.
    source: u64,
    written: u64,
    buffer: Vec<u8>,
}

impl Segment<'_> {
    fn flush(&mut self) -> Result<()> {
        self.file.write_at(&self.buffer, self.written)?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    fn close(mut self) -> Result<()> {
        self.flush()?;
        Ok(self.file.sync()?)
    }
}

fn copy(host: &dyn Host, log: &KafkaLog, dir: &Path, course: &Course) -> Result<()> {
    let (disk, path) = (host.disk(), |base: u64| dir.join(format!("{base:020}.log")));
    disk.create_dirs(dir)?;
    let (mut open, mut next): (Option<Segment<'_>>, u64) = (None, 0);
    let damage = batches::read(disk, log, course, &mut |batch, origin| {
        let source = origin.segment.base;
        open.take_if(|segment| segment.source != source).map(Segment::close).transpose()?;
        if open.is_none() {
            let file = disk.create(&path(source.max(next)))?;
            open = Some(Segment { file, source, written: 0, buffer: Vec::new() });
        }
        let segment = open.as_mut().expect("it was just opened");
        let at = segment.buffer.len();
        segment.buffer.extend_from_slice(batch.bytes());
        segment.buffer[at..][EPOCH].fill(0);
        if segment.buffer.len() >= WRITE_BYTES {
            segment.flush()?;
        }
        next = batch.next_offset() as u64;
        Ok(ControlFlow::Continue(()))
    })?;
    open.map(Segment::close).transpose()?;
    if let Some(place) = damage.places.first() {
        bail!("{place}. Run `sordini restore --skip-damaged`, and export its result");
    }
    // The log goes on at its end, even if the last records are gone.
    if let end @ 1.. = log.end.max(log.first())
        && end > next
    {
        disk.write_synced(&path(end), &[])?;
    }
    disk.sync(dir)
}
