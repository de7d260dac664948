//! Reads a data directory as a start would find it, also after a crash. Nothing is written.

use crate::disk::Guard;
use crate::host::Host;
use crate::import::kafka::{KafkaLog, KafkaSegment};
use crate::resting::{read_checkpoint, read_journal};
use anyhow::{Context, Result, anyhow, bail};
use sordini_core::metadata::remote::Manifest;
use sordini_core::metadata::{Committed, Metadata, MetadataRecord, TopicId};
use sordini_core::partition::Saved;
use sordini_core::partition::aborted::Aborted;
use sordini_core::partition::hard_state::Kept;
use sordini_core::seam::NodeId;
use sordini_log::checkpoint::Section;
use sordini_log::format::section;
use sordini_log::journal::recovery::MAY_BE_ACKNOWLEDGED;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_log::storage::offline::{self, Contents};
use sordini_log::{LogId, Offset, Recovered, RecoveredLog, Replayed};
use sordini_wire::batch::Batch;
use std::collections::BTreeMap;
use std::path::Path;

/// What a directory holds.
pub struct Directory {
    /// Its metadata, with the records that it does not know to be committed.
    pub metadata: Metadata,
    /// Its node, if that can be told.
    pub node: Option<NodeId>,
    /// Whether it belongs to a cluster.
    pub is_clustered: bool,
    /// Whether it has committed metadata, or a replica.
    pub has_data: bool,
    /// Its replicas, by topic and partition index.
    pub replicas: BTreeMap<(TopicId, u32), Replica>,
    /// The metadata log's last epoch and end. The greater of two is the more recent.
    pub reach: (u32, u64),
    /// What its journal has lost at its end, although it may have been acknowledged.
    pub lost_end: Option<String>,
    /// Held so that no broker starts meanwhile.
    pub lock: Option<Guard>,
}

/// A replica of a partition.
pub struct Replica {
    /// Its records.
    pub log: KafkaLog,
    /// Its last epoch and end.
    pub reach: (u32, u64),
    /// Whether it was still copying the partition.
    pub is_learner: bool,
    /// Whether it was removed from the partition, and its log is not deleted yet.
    pub is_removed: bool,
}

impl Directory {
    /// Locks and reads a directory.
    pub fn read(host: &dyn Host, dir: &Path) -> Result<Directory> {
        let lock = host.hold(dir)?;
        let checkpoint = read_checkpoint(host.disk(), dir)?.map(|(_, checkpoint)| checkpoint);
        let (found, mut contents) = offline::read(checkpoint, read_journal(host.disk(), dir)?)
            .map_err(|why| anyhow!("cannot read {}: {why}", dir.display()))?;
        let metadata = metadata(&found).with_context(|| format!("in {}", dir.display()))?;
        let kept = |log: &RecoveredLog| Kept::decode(&log.hard_state).unwrap_or_default();
        let own = found.logs.iter().find(|log| log.dir.log == LogId::METADATA);
        let own = own.map(kept).unwrap_or_default();
        let is_clustered = own.life > 0 || !metadata.nodes().is_empty();
        let node = match is_clustered {
            true => metadata.nodes().iter().find(|(_, m)| m.life == own.life).map(|(id, _)| *id),
            false => metadata.topics().next().map(|topic| topic.partitions[0].replicas[0]),
        };
        let mut histories = histories(&found);
        let sections = found.sections.iter().filter(|s| s.name == section::PARTITION);
        let sections: BTreeMap<_, _> = sections.filter_map(|s| Some((s.log?, s))).collect();
        let mut replicas = BTreeMap::new();
        for log in found.logs.iter().filter(|log| log.dir.log != LogId::METADATA) {
            let kept = kept(log);
            let contents = contents.remove(&log.dir.log).context("a log without contents")?;
            let mut history = histories.remove(&log.dir.log).unwrap_or_default();
            begin(&mut history, kept.hard.log_epoch, log.end.0);
            // An imported partition has no hard state before its first start.
            let epoch = kept.hard.epoch.max(history.last().map_or(0, |(epoch, _)| *epoch));
            let mut learners = kept.hard.configuration.learners.iter();
            let mut replica = Replica {
                log: KafkaLog {
                    start: log.start.0.max(kept.hard.floor).min(log.end.0),
                    end: log.end.0,
                    epoch: Some((epoch, log.end.0)),
                    history,
                    ..files(host, &dir.join(&*log.dir.name), contents)
                },
                reach: (kept.hard.log_epoch, log.end.0),
                is_learner: learners.any(|id| Some(id.node) == node && id.life == kept.life),
                is_removed: node.is_some_and(|node| is_clustered && kept.has_left(node)),
            };
            let id = TopicId(log.topic_id);
            if let Some(section) = sections.get(&log.dir.log)
                && let Some(manifest) = metadata.manifest((id, log.partition as i32))
            {
                find_tiered_aborts(host, section, manifest, &mut replica.log);
            }
            replicas.insert((id, log.partition), replica);
        }
        let reach = (own.hard.log_epoch, metadata.end().0);
        let lost_end =
            found.findings.iter().find(|what| what.contains(MAY_BE_ACKNOWLEDGED)).cloned();
        let has_data = own.committed > Offset(0) || !replicas.is_empty();
        Ok(Directory { metadata, node, is_clustered, has_data, replicas, reach, lost_end, lock })
    }
}

/// Finds the aborted transactions within which a log begins. Should a marker be corrupt, nothing
/// else in the segments shows that it is missing.
fn find_tiered_aborts(host: &dyn Host, section: &Section, manifest: &Manifest, log: &mut KafkaLog) {
    let Some(saved) = Saved::load(section.version, &section.bytes) else { return };
    let (mut list, start) = (saved.transactions.aborted, Offset(log.first()));
    let mut spanning: Vec<Aborted> = list.between(start, start).copied().collect();
    while let Some(file) = list.unread() {
        if file.first < start {
            let bytes = host.disk().read(&log.path.join(format!("{}.txnindex", file.segment)));
            let filed = bytes.ok().and_then(|bytes| file.read(&bytes));
            // The manifest may know them too, but only at its end.
            if filed.is_none() && manifest.end == start {
                log.set_tiered_aborts(manifest);
            }
            let filed = filed.into_iter().flatten();
            spanning.extend(filed.filter(|one| one.first < start && start <= one.marker));
        }
        list.lose(file.segment);
    }
    log.tiered_aborts.retain(|(id, _)| spanning.iter().all(|one| one.producer_id != *id));
    log.tiered_aborts.extend(spanning.iter().map(|one| (one.producer_id, one.first.0)));
}

/// The leader epochs of a log, with their start offsets.
type History = Vec<(u32, u64)>;

/// Those of the checkpoint, continued by the journal.
fn histories(found: &Recovered) -> BTreeMap<LogId, History> {
    let sections = found.sections.iter().filter(|s| s.name == section::PARTITION);
    let saved = sections.filter_map(|s| Some((s.log?, Saved::load(s.version, &s.bytes)?)));
    let mut all: BTreeMap<_, _> =
        saved.map(|(log, s)| (log, s.history.entries().to_vec())).collect();
    for replay in &found.replay {
        let history: &mut History = all.entry(replay.log).or_default();
        match &replay.what {
            Replayed::Batch { batch, .. } | Replayed::Stored { header: batch, .. } => {
                let epoch = batch.header().partition_leader_epoch().max(0) as u32;
                let base = batch.base_offset() as u64;
                // A later epoch that began here has written nothing.
                history.retain(|(known, start)| *known <= epoch || *start < base);
                begin(history, epoch, base);
            }
            Replayed::Truncate(to) => history.retain(|(_, start)| *start < to.0),
            Replayed::Restart { .. } => history.clear(),
            _ => {}
        }
    }
    all
}

fn begin(history: &mut History, epoch: u32, start: u64) {
    if history.last().is_none_or(|(last, _)| *last < epoch) {
        history.push((epoch, start));
    }
}

/// The checkpoint's metadata, and the journal's records after them.
fn metadata(found: &Recovered) -> Result<Metadata> {
    let mut metadata = match found.sections.iter().find(|s| s.name == section::METADATA) {
        Some(saved) => Committed::load(saved.version, &saved.bytes)?,
        None => Committed::new(Metadata::new()),
    };
    for replay in found.replay.iter().filter(|replay| replay.log == LogId::METADATA) {
        match &replay.what {
            Replayed::Batch { batch, .. } => draft(&mut metadata, batch)?,
            Replayed::Truncate(to) => metadata.cut(*to),
            Replayed::Restart { state, .. } => metadata.go_on_with(Metadata::given(state)?),
            Replayed::Lost { .. } => bail!("the journal has lost metadata records"),
            _ => {}
        }
    }
    Ok(metadata.drafted_state()?)
}

fn draft(metadata: &mut Committed<Metadata>, batch: &Batch) -> Result<()> {
    for record in batch.records(OPENED_BYTES_MAX)? {
        let record = record?;
        let at = Offset(record.offset as u64);
        if at >= metadata.drafted_end() {
            metadata.drafted(at, MetadataRecord::decode(&record.value.unwrap_or_default())?);
        }
    }
    Ok(())
}

fn files(host: &dyn Host, dir: &Path, mut contents: Contents) -> KafkaLog {
    let mut segments = Vec::new();
    for segment in contents.segments.iter().filter(|segment| segment.bytes > 0) {
        let path = dir.join(format!("{}.log", segment.name()));
        let written_ms = host.disk().stat(&path).map_or(host.now_ms(), |stat| stat.modified_ms);
        segments.push(KafkaSegment {
            base: segment.base.0,
            path,
            bytes: segment.bytes,
            written_ms,
            next: Some(segment.next.0),
            is_dense: true,
            unwritten: contents.unwritten.remove(&segment.base).unwrap_or_default(),
            ..KafkaSegment::default()
        });
    }
    KafkaLog {
        path: dir.into(),
        segments,
        lost: contents.faulty.iter().map(|span| span.from.0..span.to.0).collect(),
        compacted_through: contents.clean.through.0,
        ..KafkaLog::default()
    }
}
