//! Compares what a broker serves from a restored directory with what the cluster has served.

use super::failure;
use crate::check::Looks;
use crate::failure::Failure;
use crate::heap::MS;
use crate::ledger::RecordId;
use crate::load::wire;
use crate::scenario::Tool;
use crate::world::World;
use crate::world::audit::{CLOSED, PATIENCE};
use crate::world::cut_audit::Cut;
use bytes::Bytes;
use sordini_backup::import::{OFFSETS_TOPIC, TRANSACTION_TOPIC};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::config::topic::TopicConfig;
use sordini_core::metadata::TopicId;
use sordini_core::metadata::remote::CutEntry;
use sordini_core::partition::{Partition, marker_of};
use sordini_log::{LogId, Offset};
use sordini_wire::batch::{Batch, Marker, split};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse, PartitionData};
use std::ops::Range;

/// A topic and a partition index.
pub type Key = (TopicId, i32);
/// All partitions, as a consumer has read them.
pub type Logs = BTreeMap<Key, Log>;

/// How often a fetch may fail in a row.
const TRIES_MAX: u32 = 1000;
/// After so many `read_committed` fetches without progress, one looks past the last stable offset.
const PROBE_EVERY: u32 = 100;
/// Stands for the offset of a marker that may be among lost records.
const LOST_MARKER: u64 = u64::MAX;

/// What a copy must have that is begun now.
#[derive(Clone, Default)]
pub struct Promise {
    /// The highest start offset and high watermark of each partition.
    offsets: BTreeMap<Key, (u64, u64)>,
    /// The ledger's acknowledged records, by topic name and partition index.
    acknowledged: BTreeMap<(String, i32), Vec<(u64, RecordId)>>,
    /// Whether a node has metadata that may never be committed, such as a topic's deletion.
    has_uncommitted_metadata: bool,
}

/// A partition.
#[derive(Default)]
pub struct Log {
    pub name: String,
    /// Some replica has deleted the records below.
    start: u64,
    /// Some replica may have compacted those below.
    compacted: u64,
    records: BTreeMap<u64, Record>,
    /// The offsets of lost chunks, whose reads have failed.
    refused: Vec<Range<u64>>,
    /// The offsets of lost chunks that the broker has passed over.
    gaps: Vec<Range<u64>>,
    /// The offsets that a copy may lack, because the store has lost their objects.
    pub holes: Vec<Range<u64>>,
    /// The base offsets of the batches on the leader's disk.
    pub local_batches: Vec<u64>,
}

#[derive(Debug)]
struct Record {
    /// Its key, value and timestamp.
    content: (Option<Bytes>, Option<Bytes>, i64),
    /// Whether `read_committed` gets it, and the offset that has decided that; `None` while its
    /// transaction is open.
    outcome: Option<(bool, u64)>,
    /// The producer of its transaction, and the offset after that producer's previous marker.
    transaction: Option<(i64, u64)>,
}

/// Why a result may differ from what was promised.
#[derive(Default)]
pub struct Excuses {
    /// The directory of a partition that was damaged beyond repair.
    pub lossy: Option<String>,
    /// The base offset of its damaged segment.
    pub lost_from: u64,
    /// Whether the source has records that may never have been committed.
    pub has_uncommitted: bool,
}

fn replicas(world: &World) -> impl Iterator<Item = (Key, u64, &Partition)> {
    // An import gets only the local segments.
    let is_local = world.scenario.tool == Some(Tool::Import);
    world.nodes.iter().map(|node| node.shard.node()).flat_map(move |node| {
        // A restored broker carries out a pending deletion of the tiered records.
        let drafted = node.metadata().drafted_state().ok();
        let is_dropped = move |p: &Partition| {
            let latest = drafted.as_ref().unwrap_or(node.metadata());
            let tiering = TopicConfig::resolve(latest, &world.scenario.broker, &p.name).tiering;
            !tiering.is_enabled && tiering.deletes_on_disable
        };
        let start = move |p: &Partition| match p.has_manifest() && !is_local && !is_dropped(p) {
            true => p.log_start().0,
            false => p.start().max(node.storage().start(p.log)).0,
        };
        node.partitions().values().map(move |p| ((p.topic, p.index), start(p), p))
    })
}

/// The offset up to which any replica may have compacted a partition.
pub fn decided_compaction(world: &World, (id, index): Key) -> u64 {
    let topics = world.nodes.iter().filter_map(|n| n.shard.node().metadata().topic_by_id(id));
    let points =
        topics.filter_map(|topic| Some(topic.partition(index)?.compaction.point.through.0));
    points.max().unwrap_or(0)
}

/// A number that grows whenever records are deleted or compacted.
pub fn removed(world: &World) -> u128 {
    let one = |(key, start, _)| u128::from(start) + u128::from(decided_compaction(world, key));
    replicas(world).map(one).sum()
}

/// Whether the cluster still has this offset of a partition, given by its name.
pub fn has_offset(world: &World, name: &str, offset: u64) -> bool {
    let own = replicas(world).filter(|(_, _, p)| format!("{}-{}", p.name, p.index) == name);
    own.map(|(_, start, p)| (start, p.end().0))
        .max()
        .is_some_and(|(start, end)| (start..end).contains(&offset))
}

impl Promise {
    pub fn of(world: &World) -> Promise {
        let mut promise = Promise::default();
        for (key, start, partition) in replicas(world) {
            let known = promise.offsets.entry(key).or_default();
            *known = (known.0.max(start), known.1.max(partition.high_watermark().0));
            let is_ahead = partition.end() > partition.high_watermark();
            promise.has_uncommitted_metadata |= partition.log == LogId::METADATA && is_ahead;
        }
        // A node that is still recovering shows none of its partitions.
        for (key, start) in &world.store.logged_starts {
            let known = promise.offsets.entry(*key).or_default();
            known.0 = known.0.max(*start);
        }
        for (id, sent) in world.ledger.sent() {
            let Some(offset) = sent.sure() else { continue };
            let name = world.ledger.topics[usize::from(sent.part.topic.0)].name.clone();
            let all = promise.acknowledged.entry((name, sent.part.partition)).or_default();
            all.push((offset as u64, id));
        }
        promise
    }

    /// Whether no node had any partition but the metadata log.
    pub fn is_empty(&self) -> bool {
        self.offsets.len() <= 1 && self.acknowledged.is_empty()
    }

    /// Leaves out what a cut does not cover: topics that are neither tiered nor compacted, and
    /// the tails of those whose uploads are disabled, or that it names as stale.
    pub(super) fn confine(&mut self, world: &World, cut: &Cut, original: &mut Logs) {
        original.retain(|key, log| {
            let is_stale = cut.index.get(key).is_some_and(|entry| entry.stale.is_some());
            if is_stale || may_be_frozen(world, cut, *key) {
                self.acknowledged.remove(&(log.name.clone(), key.1));
                let end = &mut self.offsets.entry(*key).or_default().1;
                *end = cut.index[key].position.end.0.min(*end);
            }
            let latest = world.nodes[world.home(0) as usize].shard.node().metadata();
            let is_covered = |metadata| {
                let config = TopicConfig::resolve(metadata, &world.scenario.broker, &log.name);
                config.tiering.is_enabled || config.cleanup_compact
            };
            cut.index.contains_key(key)
                || cut.metadata.topic_by_id(key.0).is_none()
                || is_covered(&cut.metadata) && is_covered(latest)
        });
    }

    /// The offset below which some replica had deleted a partition's records.
    pub(super) fn start(&self, key: Key) -> u64 {
        self.offsets.get(&key).map_or(0, |(start, _)| *start)
    }

    /// The offset below which a partition was committed or acknowledged.
    pub(super) fn end(&self, key: Key, log: &Log) -> u64 {
        // A name may have had other topics.
        let is_here = |(offset, id): &&(u64, RecordId)| {
            let value = log.records.get(offset).and_then(|record| record.content.1.as_ref());
            value.and_then(|value| RecordId::of(value)) == Some(*id)
        };
        let acknowledged = self.acknowledged.get(&(log.name.clone(), key.1)).into_iter().flatten();
        let committed = self.offsets.get(&key).map_or(0, |(_, end)| *end);
        acknowledged.filter(is_here).map(|(offset, _)| offset + 1).fold(committed, u64::max)
    }

    /// Checks a restored broker's logs against the later state of the original ones.
    pub fn check(
        &self,
        (original, restored): (&Logs, &Logs),
        excuses: &Excuses,
        looks: &mut Looks,
    ) -> Result<(), Failure> {
        for (key @ (id, index), log) in original {
            let (name, end) = (format!("{}-{index}", log.name), self.end(*key, log));
            let Some(copy) = restored.get(key) else {
                if end == 0
                    || looks.excuses(excuses.has_uncommitted && self.has_uncommitted_metadata)
                {
                    continue;
                }
                return Err(failure(format!("{name} is missing")));
            };
            let is_its = |dir: &String| {
                // A name that was taken has got a number, and may have been shortened for it.
                let numbered = dir.rsplit_once('.').filter(|(_, end)| end.parse::<u64>().is_ok());
                let is_numbered = numbered.is_some_and(|(stem, _)| name.starts_with(stem));
                *dir == name || is_numbered || *dir == format!("{id}-{index}")
            };
            let is_lossy = looks.excuses(excuses.lossy.as_ref().is_some_and(is_its));
            let start = self.start(*key).max(log.start);
            // A restore appends to the committed offsets.
            let is_exact = !excuses.has_uncommitted && log.name != OFFSETS_TOPIC;
            let trusted = match is_exact {
                true => u64::MAX,
                // If their last records were skipped, it appends in their place.
                false if is_lossy && log.name == OFFSETS_TOPIC => end.min(excuses.lost_from),
                false => end,
            };
            let lacks = if is_lossy { Ok(()) } else { log.is_within(copy, start, end) };
            lacks
                .and_then(|()| copy.is_true_to(log, trusted))
                .map_err(|what| failure(format!("{name}: {what}")))?;
        }
        Ok(())
    }
}

/// Whether a partition's uploads may have been disabled when a cut was taken.
pub(super) fn may_be_frozen(world: &World, cut: &Cut, key: Key) -> bool {
    cut.index.get(&key).is_some_and(|entry| entry.position.last_epoch.is_none())
        && world.scenario.mentions("toggles = true")
}

/// Every restored transaction has ended, and is committed only if the cut has its marker.
pub(super) fn has_outcomes_of(cut: &Cut, original: &Logs, restored: &Logs) -> Result<(), Failure> {
    for (key, entry) in &cut.index {
        let Some((log, copy)) = original.get(key).zip(restored.get(key)) else { continue };
        let (end, wrong) = (entry.position.end.0, |what| failure(format!("{}: {what}", log.name)));
        // Disabled uploads may end inside a transaction.
        if entry.position.last_epoch.is_none() {
            continue;
        }
        log.is_within(copy, log.start, end).map_err(wrong)?;
        for (offset, record) in copy.records.range(..end) {
            let is_late = log.commit_marker(*offset).is_some_and(|marker| marker >= end);
            if record.outcome.is_none_or(|(is_visible, _)| is_visible && is_late) {
                return Err(wrong(format!("the open transaction at {offset} was not aborted")));
            }
        }
    }
    Ok(())
}

impl std::fmt::Display for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ends = [self.records.keys().next(), self.records.keys().next_back()];
        write!(f, "{} records", self.records.len())?;
        if let [Some(first), Some(last)] = ends {
            write!(f, " at {first} to {last}")?;
        }
        write!(f, " from its start offset {}", self.start)
    }
}

impl Log {
    /// The offset that has made a record visible to `read_committed`.
    pub fn commit_marker(&self, offset: u64) -> Option<u64> {
        let (is_visible, at) = self.records.get(&offset)?.outcome?;
        (is_visible && at != LOST_MARKER).then_some(at)
    }

    /// Whether a restore of this entry must abort the committed transaction of a record.
    pub fn is_rolled_back(&self, entry: &CutEntry, offset: u64) -> bool {
        let producer = self.records.get(&offset).and_then(|record| record.transaction);
        let both = producer.zip(self.commit_marker(offset));
        both.is_some_and(|((producer, _), marker)| entry.aborts(producer, Offset(marker)))
    }

    /// Aborts those transactions.
    pub fn roll_back(&mut self, entry: &CutEntry) {
        let all = self.records.keys().copied().filter(|at| self.is_rolled_back(entry, *at));
        for offset in Vec::from_iter(all) {
            let outcome = &mut self.records.get_mut(&offset).expect("it was found").outcome;
            *outcome = outcome.map(|(_, marker)| (false, marker));
        }
    }

    pub fn is_hole(&self, offset: u64) -> bool {
        self.holes.iter().any(|hole| hole.contains(&offset))
    }

    /// The offsets whose records a copy lacks or has replaced, without a read error, although
    /// nothing can have deleted them.
    pub fn lacking<'a>(&'a self, copy: &'a Log) -> impl Iterator<Item = u64> + 'a {
        let lacks = |(offset, record): &(&u64, &Record)| {
            copy.records.get(*offset).is_none_or(|found| found.content != record.content)
                && !copy.refused.iter().any(|offsets| offsets.contains(*offset))
        };
        self.records.range(self.start.max(self.compacted)..).filter(lacks).map(|(at, _)| *at)
    }

    /// Whether a restore cannot know what a record's marker ends, or whether it has one.
    fn is_in_doubt(&self, record: &Record) -> bool {
        record.transaction.zip(record.outcome).is_some_and(|((_, from), (_, marker))| {
            self.holes.iter().any(|hole| hole.start <= marker && from <= hole.end)
        })
    }

    /// Whether `copy` has its records and committed transactions between these offsets.
    fn is_within(&self, copy: &Log, start: u64, end: u64) -> Result<(), String> {
        let mut keys = BTreeSet::new();
        for (offset, record) in self.records.range(start..).rev() {
            let (key, value, _) = &record.content;
            let is_latest = key.as_ref().is_some_and(|key| keys.insert(key)) && value.is_some();
            let is_visible = record.outcome.is_some_and(|(is_visible, _)| is_visible);
            if *offset >= end || *offset < self.compacted && !(is_latest && is_visible) {
                continue;
            }
            let Some(found) = copy.records.get(offset) else {
                if self.is_hole(*offset) {
                    continue;
                }
                return Err(format!(
                    "offset {offset} is missing; {end} were committed, and the result has {copy}"
                ));
            };
            let was_committed = is_visible && record.outcome.is_some_and(|(_, at)| at < end);
            let is_committed = found.outcome.is_some_and(|(is_visible, _)| is_visible);
            if was_committed && !is_committed && !self.is_in_doubt(record) {
                return Err(format!("the record at offset {offset} is no longer committed"));
            }
        }
        Ok(())
    }

    /// Whether it has just the records of `whole` below an offset, with the same outcomes.
    pub fn is_prefix_of(&self, whole: &Log, end: u64) -> Result<(), String> {
        let is_extra = |offset: &&u64| **offset >= end || !whole.records.contains_key(*offset);
        if let Some(offset) = self.records.keys().find(is_extra) {
            return Err(format!("it has a record at offset {offset}"));
        }
        for (offset, record) in whole.records.range(..end) {
            let found = self.records.get(offset).filter(|found| found.content == record.content);
            let Some(found) = found else {
                return Err(format!("offset {offset} is missing, or has another record"));
            };
            let [was, is] = [record, found].map(|one| one.outcome.map(|(commits, _)| commits));
            if was.is_some() && was != is {
                let what = if is.is_some() { "another outcome" } else { "no marker" };
                return Err(format!("the transaction at offset {offset} has {what}"));
            }
        }
        Ok(())
    }

    /// Whether it has only the records of `original` below an offset, and commits no aborted one.
    fn is_true_to(&self, original: &Log, end: u64) -> Result<(), String> {
        for (offset, record) in self.records.range(..end) {
            let Some(known) = original.records.get(offset) else {
                let is_given_up = original.gaps.iter().any(|gap| gap.contains(offset));
                if *offset >= original.start.max(original.compacted) && !is_given_up {
                    return Err(format!("offset {offset} has a record that was never there"));
                }
                continue;
            };
            if known.content != record.content {
                return Err(format!("offset {offset} has another record"));
            }
            let was_aborted = known.outcome.is_some_and(|(is_visible, at)| !is_visible && at < end);
            if was_aborted && record.outcome.is_some_and(|(is_visible, _)| is_visible) {
                return Err(format!("the aborted record at offset {offset} is committed"));
            }
        }
        Ok(())
    }
}

/// Reads every partition that has a leader, but those of the transaction coordinators.
pub fn read(world: &mut World) -> Result<Logs, Failure> {
    read_except(world, &[])
}

/// The same without some logs.
pub fn read_except(world: &mut World, skipped: &[LogId]) -> Result<Logs, Failure> {
    world.run_until(PATIENCE, "liveness", "the election of all leaders", World::is_led)?;
    let metadata = world.nodes[world.home(0) as usize].shard.node().metadata().clone();
    let mut logs = Logs::new();
    for topic in metadata.topics().filter(|topic| &*topic.name != TRANSACTION_TOPIC) {
        let all = (0..).zip(&topic.partitions);
        for (index, partition) in all.filter(|(_, one)| !skipped.contains(&one.log)) {
            let lost = world.store.losses.offsets((topic.id, index));
            let mut reader = Reader { lost, ..Reader::default() };
            reader.read(world, &topic.name, (topic.id, index), partition.log)?;
            logs.insert((topic.id, index), Log { name: topic.name.to_string(), ..reader.log });
        }
    }
    for (key, start, _) in replicas(world) {
        if let Some(log) = logs.get_mut(&key) {
            (log.start, log.compacted) = (log.start.max(start), decided_compaction(world, key));
        }
    }
    Ok(logs)
}

/// Whether a `read_uncommitted` response shows that no batch lies between `from` and an open
/// transaction. Only then may `read_committed` stay empty below the last stable offset.
fn is_hole_until_unstable(data: &PartitionData, from: u64) -> bool {
    let bytes = data.records.as_ref().and_then(|records| records.contiguous());
    let first = bytes.and_then(|bytes| Some(split(bytes).ok()?.into_iter().next()?.base_offset()));
    first.is_some_and(|base| (from as i64 + 1..=base).contains(&data.last_stable_offset))
}

/// A consumer that reads committed records as far as it can, and then the rest.
#[derive(Default)]
struct Reader {
    log: Log,
    next: u64,
    /// The offsets of each producer's open transaction.
    open: BTreeMap<i64, Vec<u64>>,
    /// The offsets that responses to `read_committed` have called aborted or not.
    verdicts: BTreeMap<u64, bool>,
    /// The offset after each producer's last marker.
    ended: BTreeMap<i64, u64>,
    /// The offsets of the objects that the store has ever lost.
    lost: Vec<Range<u64>>,
}

impl Reader {
    fn read(
        &mut self,
        world: &mut World,
        topic: &str,
        key @ (_, index): Key,
        log: LogId,
    ) -> Result<(), Failure> {
        let (mut isolation_level, mut tries) = (1, 0);
        while tries < TRIES_MAX {
            world.run_until(PATIENCE, "liveness", "an election", |w| w.leader(log).is_some())?;
            let leader = world.leader(log).expect("it was waited for");
            let (node, partition) = (leader.id, &leader.shard.node().partitions()[&log]);
            // Retention has overtaken the reader, and may have deleted markers.
            if self.next < partition.log_start().0 {
                self.end_open_transactions();
            }
            self.skip_to(partition.log_start().0);
            if self.next >= partition.end().0 {
                let local = partition.start().max(leader.shard.node().storage().start(log));
                self.log.local_batches.retain(|base| *base >= local.0);
                return self.agrees().map_err(|what| failure(format!("{topic}-{index}: {what}")));
            }
            let request = wire::fetch(topic, index, self.next as i64, 1 << 20, 1);
            let (conn, asked_at) = (world.connect(None, node), world.now);
            let is_probe = isolation_level == 1 && tries % PROBE_EVERY == PROBE_EVERY - 1;
            let isolation = if is_probe { 0 } else { isolation_level };
            let request = FetchRequest { isolation_level: isolation, ..request };
            let response = world.ask(conn, &request, 12, FetchRequest::API_KEY);
            world.hang_up(conn);
            tries += 1;
            let response: FetchResponse = match response {
                Err(failure) if failure.check == CLOSED => continue,
                response => wire::decoded(&mut response?, 12)?,
            };
            let Some(data) = response.responses.first().and_then(|t| t.partitions.first()) else {
                continue;
            };
            let before = self.next;
            if is_probe {
                if !is_hole_until_unstable(data, before) {
                    continue;
                }
                isolation_level = 0;
            }
            self.take(data, isolation_level == 1)?;
            let mut unreadable = world.store.unreadable(asked_at);
            // A fetch passes a gap, and fails at the chunk behind it.
            let is_next = |lost: &Range<u64>| {
                before < lost.end && world.store.losses.covers(key, before..lost.start)
            };
            let lost = unreadable.find(|(at, lost)| *at == key && is_next(lost));
            let lost_until = lost.map(|(_, lost)| lost.end);
            drop(unreadable);
            if self.next > before {
                tries = 0;
            } else if let Some(end) =
                lost_until.filter(|_| data.error_code == ErrorCode::KAFKA_STORAGE_ERROR.0)
            {
                // The last records of a lost chunk may have been uploaded again.
                let manifest = world.nodes[node as usize].shard.node().metadata().manifest(key);
                let chunks = manifest.map_or(&[][..], |all| all.chunks_from(Offset(before)));
                let failed = chunks.iter().find(|chunk| !chunk.is_gap());
                let end = failed.map_or(end, |chunk| chunk.next.0.min(end));
                self.log.refused.push(before..end);
                self.skip_to(end);
            } else if data.error_code == ErrorCode::NONE.0 {
                isolation_level &= i8::from(data.last_stable_offset > before as i64);
                // No batch follows a hole at the end of a restored log.
                let end = data.high_watermark as u64;
                if lost_until.is_none() && tries > 10 && world.store.losses.covers(key, before..end)
                {
                    self.skip_to(end);
                }
            } else if world.was_store_troubled(world.now) {
                world.ledger.tolerates("an audit that waits for the object store", true);
                world.pause(50 * MS)?;
            }
        }
        Err(failure(format!("{topic}-{index} cannot be read at offset {}", self.next)))
    }

    fn skip_to(&mut self, offset: u64) {
        let skipped = self.next..offset;
        if self.lost.iter().any(|lost| lost.start.max(self.next) < lost.end.min(offset)) {
            self.log.gaps.push(skipped);
            self.end_open_transactions();
        }
        self.next = self.next.max(offset);
    }

    /// Of a transaction that is open before missing records, only the broker's verdict is known.
    fn end_open_transactions(&mut self) {
        for offset in std::mem::take(&mut self.open).into_values().flatten() {
            let record = self.log.records.get_mut(&offset).expect("it was read");
            record.outcome = Some((self.verdicts.get(&offset) == Some(&false), LOST_MARKER));
        }
    }

    fn take(&mut self, data: &PartitionData, is_committed: bool) -> Result<(), Failure> {
        let bytes = data.records.as_ref().and_then(|records| records.contiguous());
        let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) else { return Ok(()) };
        let mut aborted: Vec<_> = data.aborted_transactions.iter().flatten().collect();
        for batch in split(bytes).map_err(|error| failure(error.to_string()))? {
            batch.check_crc().map_err(|error| failure(error.to_string()))?;
            let (producer, base) = (batch.producer_id(), batch.base_offset());
            self.skip_to(base as u64);
            self.log.local_batches.push(base as u64);
            let is_its = |id: i64, first: i64| id == producer && first < batch.next_offset();
            if let Some((marker, _)) = marker_of(&batch) {
                self.ended.insert(producer, base as u64 + 1);
                aborted.retain(|one| !is_its(one.producer_id, one.first_offset));
                for offset in self.open.remove(&producer).unwrap_or_default() {
                    let record = self.log.records.get_mut(&offset).expect("it was read");
                    record.outcome = Some((marker == Marker::Commit, base as u64));
                }
            } else if !batch.attributes().control() {
                let is_aborted =
                    aborted.iter().any(|one| is_its(one.producer_id, one.first_offset));
                self.take_records(&batch, is_committed.then_some(is_aborted));
            }
            self.next = self.next.max(batch.next_offset() as u64);
        }
        Ok(())
    }

    fn take_records(&mut self, batch: &Batch, is_aborted: Option<bool>) {
        let is_transactional = batch.attributes().transactional();
        // A topic that checks only headers may have batches that cannot be opened.
        for record in batch.records(1 << 24).into_iter().flatten().map_while(Result::ok) {
            let offset = record.offset as u64;
            if offset < self.next {
                continue;
            }
            let content = (record.key, record.value, record.timestamp);
            let outcome = (!is_transactional).then_some((true, offset));
            let producer = batch.producer_id();
            let from = self.ended.get(&producer).copied().unwrap_or(0);
            let transaction = is_transactional.then_some((producer, from));
            self.log.records.insert(offset, Record { content, outcome, transaction });
            if is_transactional {
                self.open.entry(batch.producer_id()).or_default().push(offset);
                self.verdicts.extend(is_aborted.map(|is_aborted| (offset, is_aborted)));
            }
        }
    }

    /// Whether the broker's list of aborted transactions says what the markers do.
    fn agrees(&self) -> Result<(), String> {
        for (offset, is_aborted) in &self.verdicts {
            if self.log.records[offset]
                .outcome
                .is_some_and(|(is_visible, _)| is_visible == *is_aborted)
            {
                return Err(format!("read_committed contradicts the marker of offset {offset}"));
            }
        }
        Ok(())
    }
}
