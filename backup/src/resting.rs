//! A data directory in which no broker runs, changed from outside: all that a start needs is in its
//! checkpoint, and whoever replaces that has changed everything at once.

use crate::disk::Disk;
use crate::host::{Claim, Host};
use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use sordini_core::metadata::{Committed, Metadata, TopicId};
use sordini_core::partition::Saved;
use sordini_core::seam::NodeId;
use sordini_log::checkpoint::{self, Checkpoint, SavedLog};
use sordini_log::disk::BLOCK_BYTES;
use sordini_log::format::{self, Part, section};
use sordini_log::journal::{Frame, recover};
use sordini_log::{GroupSeq, LogDir, LogId, Offset, Section};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The journal file of a new directory.
pub const FIRST_JOURNAL: &str = "00000001.journal";

/// Such a directory, held for as long as this lives.
pub struct Resting<'a> {
    dir: PathBuf,
    disk: &'a dyn Disk,
    claim: Box<dyn Claim + 'a>,
    /// Whether anything was ever stored in it.
    pub is_new: bool,
    /// What it says.
    pub checkpoint: Checkpoint,
    /// What it says of topics.
    pub metadata: Metadata,
}

impl<'a> Resting<'a> {
    /// Takes the directory, or makes a new one. It is refused if its last broker did not stop in
    /// order, or belongs to a cluster.
    pub fn open(host: &'a dyn Host, dir: &Path) -> Result<Resting<'a>> {
        let (disk, claim) = (host.disk(), host.claim(dir)?);
        let chosen = read_checkpoint(disk, dir)?;
        let journal = read_journal(disk, dir)?;
        let is_new = chosen.is_none();
        let Some((name, checkpoint)) = chosen else {
            // An interrupted backup may have come as far as its empty journal.
            let is_empty =
                |(number, bytes): &(u32, Bytes)| *number == 1 && **bytes == [0; BLOCK_BYTES];
            ensure!(journal.iter().all(is_empty), unsettled(dir));
            let (checkpoint, metadata) = (Checkpoint::default(), Metadata::new());
            return Ok(Resting { dir: dir.into(), disk, claim, is_new, checkpoint, metadata });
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
        // An interrupted run may have left it under another name, and neither of them durable.
        let checkpoints = dir.join("checkpoint");
        if name != "current" {
            disk.resync(&checkpoints.join(name))?;
            disk.move_file(&checkpoints.join(name), &checkpoints.join("current"))?;
        }
        disk.sync(&checkpoints)?;
        Ok(Resting { dir: dir.into(), disk, claim, is_new, checkpoint, metadata })
    }

    /// The node whose directory it is; none as long as it has no topics.
    pub fn node(&self) -> Option<NodeId> {
        self.metadata.topics().next().map(|topic| topic.partitions[0].replicas[0])
    }

    /// Bytes that may still be written there.
    pub fn free(&mut self) -> u64 {
        self.claim.free()
    }

    /// From now on it says what was changed in [`Resting::checkpoint`] and [`Resting::metadata`],
    /// whatever crashes. All files that this names must be durable.
    pub fn commit(&mut self) -> Result<()> {
        self.enter_metadata();
        self.replace()
    }

    /// The same for the checkpoint alone, which has its metadata.
    pub fn replace(&mut self) -> Result<()> {
        self.claim.raise_format()?;
        self.checkpoint.number += 1;
        let (disk, dir) = (self.disk, self.dir.join("checkpoint"));
        if self.is_new {
            self.checkpoint.from = GroupSeq(1);
            let journal = self.dir.join("journal");
            disk.create_dirs(&dir)?;
            disk.create_dirs(&journal)?;
            // A file that was never written to: the first start makes it again.
            disk.replace(&journal, FIRST_JOURNAL, &[0; BLOCK_BYTES])?;
            disk.sync(&self.dir)?;
        }
        let [current, next, previous] = checkpoint::NAMES.map(|name| dir.join(name));
        disk.write_synced(&next, &self.checkpoint.encode())?;
        if !self.is_new {
            disk.move_file(&current, &previous)?;
        }
        disk.move_file(&next, &current)?;
        disk.sync(&dir)?;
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
}

/// The checkpoint that recovery would start from, and the name of its file.
pub fn read_checkpoint(disk: &dyn Disk, dir: &Path) -> Result<Option<(&'static str, Checkpoint)>> {
    let files = checkpoint::NAMES.map(|name| {
        let path = dir.join("checkpoint").join(name);
        match disk.read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(read.map(Bytes::from).map_err(|e| format!("{}: {e}", path.display()))),
        }
    });
    let dir = dir.display();
    let (chosen, wrong) = checkpoint::choose(files).map_err(|why| anyhow!("{dir}: {why}"))?;
    let chosen = chosen.map(|(place, checkpoint)| (checkpoint::NAMES[place], checkpoint));
    if let (Some(why), Some((name, _))) = (wrong.first(), &chosen) {
        // A copy would hide from a broker that it must verify the older checkpoint's journal.
        bail!(
            "{dir}: {why}: run `sordini check` on it. If it is a broker's directory, start the \
             broker, which falls back to checkpoint/{name} if that is safe. Only in a backup, \
             and if the file is corrupt, move it away and put a copy of checkpoint/{name} in its \
             place; the newest records may then be missing"
        );
    }
    Ok(chosen)
}

/// The files of the journal, by number.
pub fn read_journal(disk: &dyn Disk, dir: &Path) -> Result<Vec<(u32, Bytes)>> {
    let journal = dir.join("journal");
    let names = match disk.list(&journal) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        names => names.with_context(|| format!("cannot list {}", journal.display()))?,
    };
    let mut files = Vec::new();
    for name in names {
        if let Some(number) = name.strip_suffix(".journal").and_then(|n| n.parse().ok()) {
            let path = journal.join(name);
            let bytes = disk.read(&path).with_context(|| format!("read {}", path.display()))?;
            files.push((number, Bytes::from(bytes)));
        }
    }
    files.sort_unstable_by_key(|(number, _)| *number);
    Ok(files)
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
    Ok(committed_of(checkpoint)?.drafted_state()?)
}

/// The same, with the uncommitted records kept apart.
pub(crate) fn committed_of(checkpoint: &Checkpoint) -> Result<Committed<Metadata>> {
    let section = checkpoint.sections.iter().find(|s| s.name == section::METADATA);
    let section = section.context("the checkpoint does not say which topics there are")?;
    Part::Section(section::METADATA).known(section.version.into())?;
    Ok(Committed::load(section.version, &section.bytes)?)
}
