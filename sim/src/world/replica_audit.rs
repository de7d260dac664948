//! Reads every replica's segment files and derived state, for the check `replicas_equal`.

use super::{Node, World};
use crate::failure::Failure;
use crate::ledger::replicas::ReplicaState;
use sordini_btree::BTreeMap;
use sordini_core::partition::Partition;
use sordini_log::disk::{FileName, LogFile};
use sordini_log::{LogId, Offset};
use sordini_wire::batch::{Batch, split, walk};

type Replicas<'a> = Vec<(&'a Node, &'a Partition)>;

impl World {
    /// Waits until the replicas of every log are level, and records what they hold.
    pub(super) fn audit_replicas(&mut self) -> Result<(), Failure> {
        if !self.scenario.cluster {
            return Ok(());
        }
        self.await_with_space("liveness", "the catch-up of all replicas", World::is_level)?;
        self.find_every_voter()?;
        let mut all = Vec::new();
        for (log, replicas) in self.replicas_by_log() {
            let name = format!("{}-{}", replicas[0].1.name, replicas[0].1.index);
            let (mut start, mut clean) = (Offset(0), Offset(0));
            for (node, partition) in &replicas {
                start = start.max(partition.start());
                clean = clean.max(node.shard.node().storage().clean_point(log).through);
                // A repair or an unfinished cleaning leaves segments ahead of the clean point.
                let topic = node.shard.node().metadata().topic_by_id(partition.topic);
                if let Some(decided) = topic.and_then(|topic| topic.partition(partition.index)) {
                    clean = clean.max(decided.compaction.point.through);
                }
            }
            // After a restart, a transaction index is read only when somebody needs it.
            let unread = replicas.iter().filter_map(|(_, p)| p.transactions.aborted.unread());
            let known = unread.map(|file| file.last.0 + 1).max().unwrap_or(0);
            let state = |(node, partition): &(&Node, &Partition)| {
                state(node, partition, start, clean).map_err(|what| {
                    Failure::new("replicas_equal", format!("{name} on node {}: {what}", node.id))
                })
            };
            let readable = replicas.iter().filter(|(node, _)| !has_unread_hole(node, log));
            let mut states: Vec<ReplicaState> = readable.map(state).collect::<Result<_, _>>()?;
            states.iter_mut().for_each(|state| state.aborted.retain(|marker, _| *marker >= known));
            all.push((name, states));
        }
        self.ledger.replicas.extend(all);
        Ok(())
    }

    /// The brokers say that all is replicated. Each voter must then have its log.
    fn find_every_voter(&self) -> Result<(), Failure> {
        let metadata = self.nodes[self.home(0) as usize].shard.node().metadata();
        let topics = metadata.topics().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        for (topic, partition) in topics.filter(|(_, p)| self.leader(p.log).is_some()) {
            let is_voter =
                |node: &&Node| partition.members.voters.iter().any(|v| v.node.0 as u32 == node.id);
            let lacks = |node: &&Node| !node.shard.node().partitions().contains_key(&partition.log);
            if let Some(node) = self.members().filter(is_voter).find(lacks) {
                let what = format!("node {} lacks its replica of {}", node.id, topic.name);
                return Err(Failure::new("replicas_equal", what));
            }
        }
        Ok(())
    }

    fn replicas_by_log(&self) -> BTreeMap<LogId, Replicas<'_>> {
        let mut logs = BTreeMap::<LogId, Replicas<'_>>::new();
        for node in self.members() {
            for (log, partition) in node.shard.node().partitions() {
                logs.entry(*log).or_default().push((node, partition));
            }
        }
        logs.retain(|log, replicas| replicas.len() > 1 && self.leader(*log).is_some());
        logs
    }

    pub(super) fn is_level(&self) -> bool {
        let is_level = |replicas: &Replicas<'_>| {
            let end = replicas[0].1.end();
            replicas.iter().all(|(_, p)| p.end() == end && p.high_watermark() == end)
        };
        let is_written = |node: &Node| node.shard.node().storage().levels().unwritten_bytes == 0;
        self.members().all(is_written)
            && self.is_whole()
            && self.is_led()
            && self.replicas_by_log().values().all(is_level)
    }
}

/// Every replica has the log from `start` on, and none has compacted it from `clean` on.
fn state(
    node: &Node,
    partition: &Partition,
    start: Offset,
    clean: Offset,
) -> Result<ReplicaState, String> {
    let dirty = clean.max(start);
    let transactions = &partition.transactions;
    let first = |id| Some((id, transactions.first_of(id)?.max(start).0));
    let aborted = transactions.aborted.between(dirty, partition.end());
    let mut state = ReplicaState {
        node: node.id,
        producers: partition.producers.compacted_windows(clean).collect(),
        open: transactions.open().filter_map(first).collect(),
        aborted: aborted.map(|a| (a.marker.0, (a.producer_id, a.first.max(dirty).0))).collect(),
        metadata: (partition.log == LogId::METADATA).then(|| node.shard.node().metadata().digest()),
        ..ReplicaState::default()
    };
    for batch in batches(node, partition.log, start)? {
        let header = batch.header();
        // A new replica stores only the rest of a batch that contains the log start offset.
        if dirty.0 == 0 || batch.base_offset() as u64 > dirty.0 {
            let identity = (header.partition_leader_epoch(), header.crc());
            state.batches.insert(batch.base_offset(), identity);
        }
        if start < dirty && is_visible(partition, &batch) {
            for record in batch.records(1 << 24).map_err(|e| e.to_string())? {
                let record = record.map_err(|e| e.to_string())?;
                match (record.key.filter(|_| record.offset as u64 >= start.0), record.value) {
                    (Some(key), Some(_)) => state.table.insert(key, record.offset),
                    (Some(key), None) => state.table.remove(&key),
                    (None, _) => None,
                };
            }
        }
    }
    Ok(state)
}

/// Whether a `read_committed` consumer of this replica would get the batch's records.
fn is_visible(partition: &Partition, batch: &Batch) -> bool {
    let base = Offset(batch.base_offset() as u64);
    let mut aborted = partition.transactions.aborted.between(base, Offset(base.0 + 1));
    !batch.attributes().control()
        && base < partition.last_stable_offset()
        && !aborted.any(|aborted| aborted.producer_id == batch.producer_id())
}

/// Whether a truncated segment was written to again before its length was checked. The hole is
/// latent damage, which the next read or scrub finds.
fn has_unread_hole(node: &Node, log: LogId) -> bool {
    let storage = node.shard.node().storage();
    storage.segments(log).iter().any(|segment| {
        let path = FileName::Log(storage.dir(log).clone(), LogFile::Segment(segment.name())).path();
        node.platter.was_shortened(&path)
            && node.platter.content(&path).is_some_and(|bytes| bytes.len() as u64 >= segment.bytes)
    })
}

/// The batches as they were written: damage that nobody has read yet does not count.
pub(super) fn batches(node: &Node, log: LogId, start: Offset) -> Result<Vec<Batch>, String> {
    let storage = node.shard.node().storage();
    let mut all = Vec::new();
    for segment in storage.segments(log).iter().filter(|s| s.bytes > 0 && s.next > start) {
        let path = FileName::Log(storage.dir(log).clone(), LogFile::Segment(segment.name())).path();
        let mut bytes = node.platter.content(&path).ok_or_else(|| format!("{path} is missing"))?;
        bytes.truncate(segment.bytes as usize);
        // Deleted records are not repaired, so a lost file may have left a hole before the start.
        let is_first = |at: &usize| {
            let first = walk(&bytes[*at..]).next().and_then(Result::ok).map(|placed| placed.batch);
            first.is_some_and(|b| b.base_offset() <= start.wire() && b.check_crc().is_ok())
        };
        let hole = (0..bytes.len()).take_while(|_| segment.base < start).find(is_first);
        bytes.drain(..hole.unwrap_or(0));
        // A truncation leaves its batches in the file, the last one perhaps half written.
        let mut placed = walk(&bytes).map_while(Result::ok);
        if let Some(last) = placed.find(|p| p.batch.next_offset() as u64 >= segment.next.0) {
            bytes.truncate(last.position + last.batch.size());
        }
        all.extend(split(bytes.into()).map_err(|e| format!("{path}: {e}"))?);
    }
    Ok(all)
}
