//! Fetches the batches that a backup lacks from the partitions' leaders, and appends them to its
//! files. Each worker holds one response at a time.

use super::Connection;
use super::hold::Hold;
use super::manifest::{Fingerprint, Log, Part};
use super::nodes::{Key, Nodes, again, check_code, is_transient, leaderless};
use crate::disk::{Disk, Mode};
use crate::host::{Course, Host, Total};
use crate::import::kafka::Run;
use crate::workers;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use sordini_core::metadata::Metadata;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_wire::batch::{Batch, walk};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The size of a Fetch response, but for a larger batch.
const FETCH_BYTES: i32 = 4 << 20;
/// The partitions in one request.
const FETCH_PARTITIONS: usize = 128;
/// Connections to each leader: while one response is written, another arrives.
const CONNECTIONS: usize = 2;
/// A file takes no more once it has this size. Retention frees whole files.
const PART_BYTES: u64 = 128 << 20;
/// Smaller writes wait for the sync at the end.
const WRITE_BACK_BYTES: usize = 1 << 20;

/// A partition that is being backed up.
#[derive(Debug, Default)]
pub struct Copy {
    /// What the backup has of it.
    pub log: Log,
    /// The offset up to which it is wanted.
    pub target: u64,
    /// The offset at which this pass began to add records, if it did.
    pub read_from: Option<u64>,
    /// Compaction had removed tombstones only below this offset when its records were read.
    pub horizon: u64,
    /// Whether the target cannot be reached, because records or the topic were deleted.
    pub is_outdated: bool,
    /// Whether the leader has confirmed in this pass that its log continues the backup's.
    pub is_confirmed: bool,
    /// Bytes that were written.
    pub written: u64,
    /// Whether this run has copied a marker, or continues a backup that ends with a transaction.
    pub has_transactions: bool,
    /// Set when the leader has rejected the epoch of the last batch. After a compaction that can
    /// happen to a correct copy too, so it is not asked again.
    has_diverged: bool,
    /// Whether the previous backup's last batch has yet to be compared with the leader's. Epochs
    /// cannot show every divergence, since a restored broker uses them again.
    is_unproven: bool,
    /// The files that need a sync.
    dirty: BTreeSet<String>,
}

impl Copy {
    /// Goes on from what a backup has.
    pub fn new(log: Log) -> Copy {
        Copy { is_unproven: !log.parts.is_empty(), log, ..Copy::default() }
    }

    /// Forgets the records. Their files stay until the backup is complete.
    pub fn reset(&mut self) {
        self.log.parts.clear();
        (self.log.end, self.read_from) = (self.log.start, None);
    }

    /// Goes on from the leader's log start offset, without the deleted records. False if that has
    /// not advanced, so that something else has outdated the target.
    pub fn skip_to(&mut self, start: u64) -> bool {
        if start <= self.log.start && start < self.target {
            return false;
        }
        self.log.start = start.min(self.target);
        self.reset();
        (self.is_outdated, self.is_confirmed) = (false, start >= self.target);
        true
    }

    /// The leader cannot return a batch that it has given up, and only the backup has it now.
    pub fn trust_within(&mut self, gap: Range<u64>) {
        self.is_unproven &= !gap.contains(&self.log.last_batch.base.max(self.log.start));
    }

    fn is_done(&self) -> bool {
        self.is_outdated || self.is_confirmed && self.log.end >= self.target
    }

    fn needs_proof(&self) -> bool {
        self.is_unproven && !self.log.parts.is_empty()
    }

    fn wanted(&self) -> FetchPartition {
        if self.needs_proof() {
            return FetchPartition {
                partition: self.log.partition as i32,
                fetch_offset: self.log.last_batch.base.max(self.log.start) as i64,
                last_fetched_epoch: -1,
                partition_max_bytes: self.log.last_batch.bytes as i32,
                ..FetchPartition::default()
            };
        }
        let has_epoch = !self.log.parts.is_empty() && !self.has_diverged;
        FetchPartition {
            partition: self.log.partition as i32,
            fetch_offset: self.log.end as i64,
            last_fetched_epoch: if has_epoch { self.log.last_batch.epoch } else { -1 },
            partition_max_bytes: if self.log.end < self.target { FETCH_BYTES } else { 0 },
            ..FetchPartition::default()
        }
    }

    fn take(
        &mut self,
        host: &dyn Host,
        data: &PartitionData,
        place: Destination<'_>,
    ) -> Result<()> {
        let is_out_of_range = data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE.0;
        if is_out_of_range || data.diverging_epoch.end_offset >= 0 {
            (self.has_diverged, self.is_outdated) = (true, is_out_of_range);
            self.reset();
            return Ok(());
        }
        let name = format!("{}-{}", self.log.topic, self.log.partition);
        check_code(host, data.error_code, || format!("back up {name}"))?;
        let records = data.records.as_ref().and_then(|records| records.contiguous());
        let records = records.unwrap_or_default();
        if self.needs_proof() {
            return self.prove(&records).with_context(|| format!("cannot back up {name}"));
        }
        (self.is_confirmed, self.is_unproven) = (true, false);
        self.append(host, &records, place).with_context(|| format!("cannot back up {name}"))
    }

    /// Starts again unless the leader has the backup's last batch.
    fn prove(&mut self, records: &Bytes) -> Result<()> {
        // A full response has no room for it; the next request asks again.
        let Some(placed) = walk(records).next().transpose()? else { return Ok(()) };
        self.is_unproven = false;
        self.has_transactions |= placed.batch.attributes().transactional();
        if Fingerprint::of(&placed.batch) != self.log.last_batch {
            self.reset();
        }
        Ok(())
    }

    fn append(&mut self, host: &dyn Host, records: &Bytes, place: Destination<'_>) -> Result<()> {
        let (mut end, mut kept) = (self.log.end, None);
        for placed in walk(records) {
            let (position, batch) = placed.map(|placed| (placed.position, placed.batch))?;
            let (base, next) = (batch.base_offset() as u64, batch.next_offset() as u64);
            if end >= self.target {
                break;
            }
            batch.check_crc()?;
            ensure!(next > end && (base >= end || kept.is_none()), "got offset {base} at {end}");
            self.read_from.get_or_insert(end);
            if base >= self.target {
                end = self.target;
                break;
            }
            let after = position + batch.size();
            // Compaction extends a batch over the gap behind it. The backup has that batch.
            if base < end && !self.log.parts.is_empty() {
                let records_end = Batch::parse(records.slice(position..after))?;
                if records_end.records_end(OPENED_BYTES_MAX) > end as i64 {
                    self.reset();
                    return Ok(());
                }
            } else {
                let (from, first) =
                    kept.map_or((position, base), |(from, first, _, _)| (from, first));
                kept = Some((from, first, after, next));
                self.log.last_batch = Fingerprint::of(&batch);
                self.has_transactions |=
                    batch.attributes().control() && batch.attributes().transactional();
            }
            end = next;
        }
        if let Some((from, base, to, next)) = kept {
            self.write(host, &records[from..to], base..next, place)?;
        }
        self.log.end = end;
        Ok(())
    }

    fn write(
        &mut self,
        host: &dyn Host,
        bytes: &[u8],
        Range { start: base, end: next }: Range<u64>,
        place: Destination<'_>,
    ) -> Result<()> {
        let (disk, dir) = (host.disk(), self.log.dir(place.dir));
        // The index of a restored segment has 31 bits for an offset.
        let is_full = |part: &Part| part.bytes >= PART_BYTES || next - part.base > i32::MAX as u64;
        // A file with another name, as after `cp -al`, also belongs to another backup.
        let is_own = |part: &Part| disk.stat(&dir.join(part.name())).is_ok_and(|s| s.links <= 1);
        if self.log.parts.last().is_none_or(|part| is_full(part) || !is_own(part)) {
            disk.create_dirs(&dir)?;
            let generation = place.generation;
            let runs = Vec::new();
            self.log.parts.push(Part { base, generation, next, bytes: 0, written_ms: 0, runs });
        }
        let part = self.log.parts.last_mut().expect("one was pushed if there was none");
        let path = dir.join(part.name());
        let failed = || format!("cannot write {}", path.display());
        let file = match part.bytes {
            0 => disk.create(&path)?,
            _ => disk.open(&path, Mode::Update).with_context(failed)?,
        };
        file.write_at(bytes, part.bytes).with_context(failed)?;
        if bytes.len() >= WRITE_BACK_BYTES {
            // The disk then works while the next response arrives.
            file.write_back(part.bytes);
        }
        for placed in walk(bytes) {
            let (position, batch) = placed.map(|placed| (placed.position, placed.batch))?;
            let (base, epoch) = (batch.base_offset() as u64, batch.partition_leader_epoch());
            if part.runs.last().is_none_or(|run| run.epoch != epoch || part.next != base) {
                part.runs.push(Run { position: part.bytes + position as u64, base, epoch });
            }
            part.next = batch.next_offset() as u64;
        }
        part.written_ms = host.now_ms();
        part.bytes += bytes.len() as u64;
        self.written += bytes.len() as u64;
        self.dirty.insert(part.name());
        Ok(())
    }

    /// Makes what was written durable, but for the name of its directory.
    pub fn sync(&self, disk: &dyn Disk, backup: &Path) -> Result<()> {
        let dir = self.log.dir(backup);
        for name in &self.dirty {
            let synced = disk.open(&dir.join(name), Mode::Read).and_then(|file| file.sync());
            synced.with_context(|| format!("cannot sync {name} in {}", dir.display()))?;
        }
        if self.dirty.is_empty() { Ok(()) } else { disk.sync(&dir) }
    }
}

/// The backup that is being written.
#[derive(Clone, Copy)]
pub struct Destination<'a> {
    /// Its directory.
    pub dir: &'a Path,
    /// The generation that it will have.
    pub generation: u64,
}

type Share<'a> = BTreeMap<Key, &'a mut Copy>;

/// Copies every partition up to its target, or marks it as outdated. Follows leader changes.
pub fn run(
    nodes: &mut Nodes<'_>,
    metadata: &Metadata,
    copies: &mut BTreeMap<Key, Copy>,
    place: Destination<'_>,
    hold: Option<&Hold>,
) -> Result<()> {
    let left = |copies: &BTreeMap<Key, Copy>| -> u64 {
        let unfinished = copies.values().filter(|copy| !copy.is_done());
        unfinished.map(|copy| 1 + copy.target.saturating_sub(copy.log.end)).sum()
    };
    let mut failing_since = None;
    while left(copies) > 0 {
        let before = left(copies);
        let leaders = nodes.retry(|nodes| nodes.leaders(metadata))?;
        let (mut shares, mut failure) = (BTreeMap::<(usize, i32), Share<'_>>::new(), None);
        let mut counts: BTreeMap<i32, usize> = BTreeMap::new();
        for (key, copy) in copies.iter_mut().filter(|(_, copy)| !copy.is_done()) {
            match leaders.get(key) {
                None => copy.is_outdated = true,
                Some((_, leader)) if nodes.addresses.contains_key(leader) => {
                    let count = counts.entry(*leader).or_default();
                    *count += usize::from(copy.log.end < copy.target);
                    shares.entry((*count % CONNECTIONS, *leader)).or_default().insert(*key, copy);
                }
                Some((topic, _)) => failure = Some(leaderless(topic, key.1)),
            }
        }
        let addresses = &nodes.addresses;
        let hold = hold.zip(addresses.get(&nodes.controller));
        let work = |host: &dyn Host,
                    ((_, leader), share): ((usize, i32), Share<'_>),
                    at: &Course| {
            let (name, port) = &addresses[&leader];
            let connection = host.connect(name, *port);
            match connection.and_then(|mut open| fetch(host, &mut *open, share, place, hold, at)) {
                Err(error) if is_transient(&error) => Ok(Some(error)),
                done => done.map(|()| None),
            }
        };
        let total = Total::Pieces(before, "offsets");
        let failures = workers::run(nodes.host, shares.into_iter().collect(), total, work)?;
        if left(copies) < before {
            failing_since = None;
        }
        if let Some(error) = failures.into_iter().flatten().next().or(failure) {
            nodes.back_off(error, &mut failing_since)?;
        }
    }
    Ok(())
}

/// Copies from one leader. A transient error is returned once the other partitions are done.
fn fetch(
    host: &dyn Host,
    connection: &mut dyn Connection,
    mut share: Share<'_>,
    place: Destination<'_>,
    hold: Option<(&Hold, &(String, u16))>,
    course: &Course,
) -> Result<()> {
    let mut failure = None;
    while !share.is_empty() {
        ensure!(!course.is_over.load(Relaxed), "cancelled");
        if let Some((hold, controller)) = hold {
            hold.renew(host, controller);
        }
        let mut request = FetchRequest { max_bytes: FETCH_BYTES, ..FetchRequest::default() };
        for ((id, _), copy) in share.iter().take(FETCH_PARTITIONS) {
            let (topic_id, partitions) = ((*id).into(), vec![copy.wanted()]);
            request.topics.push(FetchTopic { topic_id, partitions, ..FetchTopic::default() });
        }
        let response = connection.fetch(&request)?;
        check_code(host, response.error_code, || "fetch records".into())?;
        let mut has_advanced = false;
        for topic in &response.responses {
            for data in &topic.partitions {
                let key = (topic.topic_id.into(), data.partition_index as u32);
                let Some(copy) = share.get_mut(&key) else { continue };
                let needed_proof = copy.needs_proof();
                let (before, taken) = (copy.log.end, copy.take(host, data, place));
                course.done.fetch_add(copy.log.end.saturating_sub(before), Relaxed);
                let is_over = copy.is_done() || taken.is_err();
                has_advanced |= is_over || copy.log.end != before;
                has_advanced |= needed_proof != copy.needs_proof();
                if is_over {
                    share.remove(&key);
                }
                match taken {
                    Err(error) if is_transient(&error) => failure = Some(error),
                    taken => taken?,
                }
            }
        }
        if response.throttle_time_ms > 0 {
            host.sleep(Duration::from_millis(response.throttle_time_ms as u64));
        } else if let Some(copy) = share.values().next().filter(|_| !has_advanced) {
            let Log { topic, partition, end, .. } = &copy.log;
            let error = again("its leader returns no records");
            return Err(error.context(format!("cannot back up {topic}-{partition} from {end}")));
        }
    }
    failure.map_or(Ok(()), Err)
}
