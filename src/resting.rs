//! A data directory in which no broker runs, changed from outside: all that a start needs is in its
//! checkpoint, and whoever replaces that has changed everything at once.

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use sordini_broker::data_dir::{read_checkpoint, read_journal};
use sordini_core::metadata::{Committed, Metadata, TopicId};
use sordini_core::partition::Saved;
use sordini_core::seam::NodeId;
use sordini_disk::RealDisk;
use sordini_log::checkpoint::{Checkpoint, SavedLog};
use sordini_log::disk::{
    BLOCK_BYTES, BootStep, Data, DirName, Disk, DiskOp, Done, FileName, OpKind,
};
use sordini_log::format::{self, Part, section};
use sordini_log::journal::{Frame, recover};
use sordini_log::{GroupSeq, LogDir, LogId, Offset, Section};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

/// Such a directory, held for as long as this lives.
pub struct Resting {
    dir: PathBuf,
    disk: RealDisk,
    woken: Receiver<()>,
    /// Whether anything was ever stored in it.
    pub is_new: bool,
    /// What it says.
    pub checkpoint: Checkpoint,
    /// What it says of topics.
    pub metadata: Metadata,
}

impl Resting {
    /// Takes the directory, or makes a new one. It is refused if its last broker did not stop in
    /// order, or belongs to a cluster.
    pub fn open(dir: &Path) -> Result<Resting> {
        let (wake, woken) = channel();
        let wake = Arc::new(move || _ = wake.send(()));
        let disk = RealDisk::open(dir, sordini_disk::Options::default(), wake)?;
        let chosen = read_checkpoint(dir)?;
        let journal = read_journal(dir)?;
        let is_new = chosen.is_none();
        let Some(checkpoint) = chosen else {
            ensure!(journal.is_empty(), unsettled(dir));
            let (checkpoint, metadata) = (Checkpoint::default(), Metadata::new());
            return Ok(Resting { dir: dir.into(), disk, woken, is_new, checkpoint, metadata });
        };
        let image = recover(journal, checkpoint.from).map_err(|error| anyhow!("{error}"))?;
        format::check(&checkpoint, &image)?;
        let behind = image.groups.iter().flat_map(|group| {
            let seen = if group.seq == checkpoint.from { checkpoint.skip } else { 0 };
            group.frames.iter().skip(seen as usize)
        });
        let says_nothing = |frame: &Frame| match frame {
            Frame::Seal | Frame::Boot { .. } => true,
            Frame::LogStart { log, .. } => *log == LogId::METADATA,
            _ => false,
        };
        ensure!(image.findings.is_empty() && behind.into_iter().all(says_nothing), unsettled(dir));
        let metadata = metadata_of(&checkpoint)?;
        ensure!(
            metadata.nodes().is_empty(),
            "{} belongs to a cluster node, whose data cannot be changed offline: choose a new \
             directory",
            dir.display()
        );
        Ok(Resting { dir: dir.into(), disk, woken, is_new, checkpoint, metadata })
    }

    /// The node whose directory it is; none as long as it has no topics.
    pub fn node(&self) -> Option<NodeId> {
        self.metadata.topics().next().map(|topic| topic.partitions[0].replicas[0])
    }

    /// Bytes that may still be written there.
    pub fn free(&mut self) -> u64 {
        self.disk.free()
    }

    /// From now on it says what was changed in [`Resting::checkpoint`] and [`Resting::metadata`],
    /// whatever crashes. All files that this names must be durable.
    pub fn commit(&mut self) -> Result<()> {
        self.enter_metadata();
        self.replace()
    }

    /// The same for the checkpoint alone, which has its metadata.
    pub fn replace(&mut self) -> Result<()> {
        self.checkpoint.number += 1;
        if self.is_new {
            self.checkpoint.from = GroupSeq(1);
            let make = |dir| OpKind::MakeDir { dir };
            self.perform(make(DirName::Checkpoint))?;
            self.perform(make(DirName::Journal))?;
            // A file that was never written to: the first start makes it again.
            let (file, len) = (FileName::Journal(1), BLOCK_BYTES as u64);
            self.perform(OpKind::Create { file, len })?;
            self.perform(OpKind::SyncDir { dir: DirName::Journal })?;
            self.perform(OpKind::SyncDir { dir: DirName::Root })?;
        }
        let (current, next) = (FileName::Checkpoint, FileName::CheckpointNext);
        let data = Data::Slices([self.checkpoint.encode()].into_iter().collect());
        self.perform(OpKind::Write { file: next.clone(), at: 0, data, sync: true })?;
        if !self.is_new {
            let to = FileName::CheckpointPrevious;
            self.perform(OpKind::Rename { from: current.clone(), to })?;
        }
        self.perform(OpKind::Rename { from: next, to: current })?;
        self.perform(OpKind::SyncDir { dir: DirName::Checkpoint })?;
        self.is_new = false;
        Ok(())
    }

    /// The checkpoint says of the topics what [`Resting::metadata`] does. The metadata log begins
    /// behind that, as after any checkpoint.
    fn enter_metadata(&mut self) {
        let Resting { checkpoint, metadata, .. } = self;
        let end = metadata.end();
        let saved = Committed::new(metadata.clone()).section();
        let is_old = |s: &Section| s.name == section::METADATA || s.log == Some(LogId::METADATA);
        let epochs = checkpoint.sections.iter().find(|s| s.log == Some(LogId::METADATA));
        let epochs = epochs.and_then(|s| Saved::load(s.version, &s.bytes)).unwrap_or_default();
        checkpoint.sections.retain(|s| !is_old(s));
        checkpoint.sections.push(saved);
        let epochs = Saved { end, ..epochs };
        checkpoint.sections.push(partition_section(LogId::METADATA, &epochs));
        let known = checkpoint.logs.iter().position(|log| log.dir.log == LogId::METADATA);
        let known = known.map(|at| checkpoint.logs.remove(at));
        let name = "__cluster_metadata-0".into();
        let dir = LogDir { name, log: LogId::METADATA };
        let log = known.unwrap_or_else(|| empty_log(dir, TopicId::METADATA, 0));
        let log = SavedLog { segments: Vec::new(), last_block: Bytes::new(), ..log };
        checkpoint.logs.insert(0, SavedLog { start: end, end, ..log });
    }

    fn perform(&mut self, kind: OpKind) -> Result<()> {
        let done = Done::Boot(BootStep::Made);
        self.disk.submit(&mut vec![DiskOp { kind, done }], false);
        let mut answers = Vec::new();
        while answers.is_empty() {
            self.woken.recv().context("the disk's threads have ended")?;
            self.disk.completions(&mut answers);
        }
        let failed = answers.into_iter().find_map(|answer| answer.result.err());
        failed.map_or(Ok(()), |error| {
            Err(anyhow!("{error}")).with_context(|| format!("in {}", self.dir.display()))
        })
    }
}

/// Why a directory is left alone whose journal says more than its checkpoint.
fn unsettled(dir: &Path) -> String {
    let dir = dir.display();
    format!("the last broker in {dir} did not stop in order: start it once, and stop it by Ctrl-C")
}

/// A log without anything in it.
pub fn empty_log(dir: LogDir, topic: TopicId, partition: u32) -> SavedLog {
    SavedLog {
        dir,
        topic_id: topic.0,
        partition,
        made: false,
        closed: false,
        start: Offset(0),
        end: Offset(0),
        config: Default::default(),
        hard_state: Bytes::new(),
        faulty: Default::default(),
        clean: Default::default(),
        round: 0,
        replaced: Vec::new(),
        segments: Vec::new(),
        last_block: Bytes::new(),
    }
}

/// What a checkpoint has of a partition beside its files.
pub fn partition_section(log: LogId, saved: &Saved) -> Section {
    Section::new(section::PARTITION, Some(log), Bytes::from(saved.save()))
}

/// The topics that a checkpoint speaks of.
pub fn metadata_of(checkpoint: &Checkpoint) -> Result<Metadata> {
    let section = checkpoint.sections.iter().find(|s| s.name == section::METADATA);
    let section = section.context("the checkpoint does not say which topics there are")?;
    Part::Section(section::METADATA).known(section.version.into())?;
    Ok(Committed::load(section.version, &section.bytes)?.drafted_state()?)
}
