//! The directory of a cluster backup.
//!
//! | file | contents |
//! |---|---|
//! | `backup.json` | the [`Manifest`]. Replacing it completes a backup |
//! | `metadata-GENERATION.log` | the [`Snapshot`], as one record batch |
//! | `TOPIC_ID-PARTITION/OFFSET.GENERATION.log` | record batches, as they were fetched |
//!
//! A run only appends behind the lengths in the manifest, or writes files of its own generation. So
//! the previous backup stays whole until the new one is.

use crate::disk::{Disk, Guard, Lock, Mode};
use crate::import::kafka::{KafkaLog, KafkaSegment, Run};
use crate::owned::{self, segment_of};
use crate::text::names;
use crate::{BACKUP_MANIFEST, FORMAT_FILE, LOCK_FILE};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sordini_core::metadata::{Metadata, TopicId};
use sordini_wire::batch::{Batch, BatchView};
use sordini_wire::primitive::Uuid;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The version of this layout.
const FORMAT: u32 = 1;

/// What a backup consists of.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    /// The CRC-32 of the compact JSON with 0 in this field.
    crc: u32,
    /// The number of completed backups.
    pub generation: u64,
    /// The cluster.
    pub cluster_id: String,
    /// When the end offsets were read, ms.
    pub taken_ms: i64,
    /// Every partition.
    pub logs: Vec<Log>,
}

/// A partition.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Log {
    /// The topic's name.
    pub topic: String,
    /// The topic's ID.
    pub topic_id: String,
    /// The partition's index.
    pub partition: u32,
    /// The log start offset.
    pub start: u64,
    /// The offset from which the next backup goes on.
    pub end: u64,
    /// The partition's leader epoch.
    pub leader_epoch: i32,
    /// The last batch, if there are any files.
    pub last_batch: Fingerprint,
    /// How far the partition was compacted.
    pub compacted_through: u64,
    /// Its files, oldest first.
    pub parts: Vec<Part>,
}

/// What tells a batch from the one that another history has at the same offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// Its base offset.
    pub base: u64,
    /// Its leader epoch.
    pub epoch: i32,
    /// Its size.
    pub bytes: u32,
    /// Its CRC, which covers its records, timestamps and producer.
    pub crc: u32,
}

impl Fingerprint {
    /// That of a batch.
    pub fn of(batch: &BatchView<'_>) -> Fingerprint {
        let (base, epoch) = (batch.base_offset() as u64, batch.partition_leader_epoch());
        Fingerprint { base, epoch, bytes: batch.size() as u32, crc: batch.crc() }
    }
}

/// A file of batches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Part {
    /// The base offset of its first batch.
    pub base: u64,
    /// The backup that created it.
    pub generation: u64,
    /// The offset after its last batch.
    pub next: u64,
    /// Its length. An interrupted backup may have left more.
    pub bytes: u64,
    /// When it was last written, ms.
    pub written_ms: i64,
    /// The offsets and leader epochs of its batches.
    pub runs: Vec<Run>,
}

/// The cluster's metadata.
pub struct Snapshot {
    /// The batch as the controller sent it.
    pub bytes: Bytes,
    /// Its contents.
    pub metadata: Metadata,
    /// The secrets that the controller left out.
    omitted: Vec<String>,
}

impl Snapshot {
    /// Verifies and decodes the batch.
    pub fn parse(bytes: Bytes) -> Result<Snapshot> {
        let batch = Batch::parse(bytes.clone())?;
        batch.check_crc()?;
        let mut values =
            batch.records(bytes.len())?.map(|r| r.map(|r| r.value.unwrap_or_default()));
        let metadata = Metadata::given(&values.next().context("the batch is empty")??)?;
        let omitted = values.map(|value| Ok(String::from_utf8_lossy(&value?).into_owned()));
        Ok(Snapshot { metadata, omitted: omitted.collect::<Result<_>>()?, bytes })
    }

    /// A note on what was left out, if anything was.
    pub fn omissions(&self) -> Option<String> {
        (!self.omitted.is_empty()).then(|| {
            format!(
                "not in the backup, since a cluster without an authorizer \
                 (authorizer.class.name) does not send secrets: {}",
                names(&self.omitted)
            )
        })
    }
}

impl Log {
    /// The topic's ID.
    pub fn id(&self) -> Result<TopicId> {
        let id = self.topic_id.parse::<Uuid>().ok().map(TopicId::from);
        id.with_context(|| format!("{BACKUP_MANIFEST} has the topic ID {:?}", self.topic_id))
    }

    /// The name of its directory.
    pub fn dir_name(&self) -> String {
        format!("{}-{}", self.topic_id, self.partition)
    }

    /// Its directory in a backup.
    pub fn dir(&self, backup: &Path) -> PathBuf {
        backup.join(self.dir_name())
    }

    /// The same as the source of a restore.
    pub fn source(&self, backup: &Path) -> KafkaLog {
        let path = self.dir(backup);
        let segment = |part: &Part| KafkaSegment {
            base: part.base,
            path: path.join(part.name()),
            bytes: part.bytes,
            written_ms: part.written_ms,
            next: Some(part.next),
            runs: part.runs.clone(),
            ..KafkaSegment::default()
        };
        KafkaLog {
            start: self.start,
            end: self.end,
            epoch: u32::try_from(self.leader_epoch).ok().map(|epoch| (epoch, self.end)),
            segments: self.parts.iter().map(segment).collect(),
            path,
            ..KafkaLog::default()
        }
    }
}

impl Part {
    /// Its file name.
    pub fn name(&self) -> String {
        format!("{:020}.{}.log", self.base, self.generation)
    }
}

impl Manifest {
    /// Whether a directory is a cluster backup.
    pub fn is_in(disk: &dyn Disk, dir: &Path) -> bool {
        disk.stat(&dir.join(BACKUP_MANIFEST)).is_ok_and(|stat| !stat.is_dir)
            && !disk.exists(&dir.join(FORMAT_FILE))
    }

    /// Reads a complete backup. No other backup can update it as long as the lock lives.
    pub fn open(disk: &dyn Disk, dir: &Path) -> Result<(Option<Guard>, Manifest)> {
        let lock = match disk.lock(&dir.join(LOCK_FILE), Lock::Shared) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                bail!("a backup is updating {}; wait until it has finished", dir.display())
            }
            // A copy may lack the file.
            lock => lock.ok(),
        };
        let manifest = Manifest::read(disk, dir)?;
        ensure!(
            manifest.generation > 0,
            "the first backup to {} has not finished; run `sordini backup` again",
            dir.display()
        );
        Ok((lock, manifest))
    }

    /// Locks a backup for an update, or begins one in a new or empty directory.
    pub fn update(disk: &dyn Disk, dir: &Path) -> Result<(Guard, Manifest)> {
        disk.create_dirs(dir)?;
        let is_foreign =
            |name: &String| name == FORMAT_FILE || !name.starts_with('.') && name != "lost+found";
        ensure!(
            Manifest::is_in(disk, dir) || !disk.names(dir)?.iter().any(is_foreign),
            "{} is neither empty nor a backup made with --broker: choose another directory",
            dir.display()
        );
        let path = dir.join(LOCK_FILE);
        let lock = match disk.lock(&path, Lock::Exclusive) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                bail!("another backup, restore or check is using {}", dir.display())
            }
            lock => lock.with_context(|| format!("cannot open {}", path.display()))?,
        };
        if disk.is_absent(&dir.join(BACKUP_MANIFEST))? {
            Manifest { format: FORMAT, ..Manifest::default() }.write(disk, dir)?;
        }
        // A killed run may have left these names in the page cache only.
        disk.sync(dir)?;
        // The parent may be unreadable, or on a file system that cannot be written.
        let is_refusal = |error: &std::io::Error| {
            use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
            matches!(
                error.kind(),
                InvalidInput | PermissionDenied | ReadOnlyFilesystem | Unsupported
            )
        };
        if let Some(parent) = disk.canonical(dir)?.parent() {
            let synced =
                disk.sync_dir(parent).or_else(|e| if is_refusal(&e) { Ok(()) } else { Err(e) });
            synced.with_context(|| format!("cannot sync {}", parent.display()))?;
        }
        Ok((lock, Manifest::read(disk, dir)?))
    }

    fn read(disk: &dyn Disk, dir: &Path) -> Result<Manifest> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }
        let path = dir.join(BACKUP_MANIFEST);
        let named = || format!("cannot read {}", path.display());
        let bytes = disk.read(&path).with_context(named)?;
        let Version { format } = serde_json::from_slice(&bytes).with_context(named)?;
        ensure!(
            format == FORMAT,
            "{} has backup format {format}, but this version reads {FORMAT}: run the version that \
             wrote it",
            dir.display()
        );
        let mut manifest: Manifest = serde_json::from_slice(&bytes).with_context(named)?;
        ensure!(
            std::mem::take(&mut manifest.crc) == manifest.checksum()?,
            "{} is damaged or was edited: its checksum is wrong. Use another copy of the backup, \
             or back up to a new directory",
            path.display()
        );
        manifest.logs.iter().try_for_each(|log| log.id().map(drop))?;
        Ok(manifest)
    }

    /// In memory, `crc` is always 0.
    fn checksum(&self) -> Result<u32> {
        Ok(crc32fast::hash(&serde_json::to_vec(self)?))
    }

    /// The metadata of a complete backup.
    pub fn snapshot(&self, disk: &dyn Disk, dir: &Path) -> Result<Snapshot> {
        let path = dir.join(snapshot_name(self.generation));
        let snapshot = disk.read(&path).map_err(Into::into).and_then(|b| Snapshot::parse(b.into()));
        snapshot.with_context(|| format!("cannot read {}", path.display()))
    }

    /// Makes this the backup. The files of its logs must be durable.
    pub fn commit(&self, disk: &dyn Disk, dir: &Path, snapshot: &Snapshot) -> Result<()> {
        disk.write_synced(&dir.join(snapshot_name(self.generation)), &snapshot.bytes)?;
        disk.sync(dir)?;
        self.write(disk, dir)
    }

    fn write(&self, disk: &dyn Disk, dir: &Path) -> Result<()> {
        let sealed = Manifest { crc: self.checksum()?, ..self.clone() };
        disk.replace(dir, BACKUP_MANIFEST, &serde_json::to_vec_pretty(&sealed)?)
    }

    /// Removes what the previous backup and interrupted ones have left. Other files stay.
    pub fn prune(&self, disk: &dyn Disk, dir: &Path) -> Result<()> {
        for log in self.logs.iter().filter(|log| disk.is_dir(&log.dir(dir))) {
            prune_parts(disk, &log.dir(dir), log)?;
        }
        let previous = self.generation.checked_sub(1).filter(|generation| *generation > 0);
        for generation in previous.into_iter().chain([self.generation + 1]) {
            disk.remove(&dir.join(snapshot_name(generation)))?;
        }
        let needed: BTreeSet<String> = self.logs.iter().map(Log::dir_name).collect();
        owned::prune(disk, dir, &|name| needed.contains(name))
    }
}

fn snapshot_name(generation: u64) -> String {
    format!("metadata-{generation}.log")
}

fn prune_parts(disk: &dyn Disk, dir: &Path, log: &Log) -> Result<()> {
    let lengths: BTreeMap<String, u64> = log.parts.iter().map(|p| (p.name(), p.bytes)).collect();
    for name in disk.names(dir)? {
        let path = dir.join(&name);
        match lengths.get(&name) {
            // Under another name, the rest of the file may be part of another backup.
            Some(bytes) if disk.stat(&path).is_ok_and(|s| s.len > *bytes && s.links == 1) => {
                let cut = disk.open(&path, Mode::Update).and_then(|file| file.set_len(*bytes));
                cut.with_context(|| format!("cannot truncate {}", path.display()))?;
            }
            None if segment_of(&name).is_some() => disk.remove(&path)?,
            _ => {}
        }
    }
    Ok(())
}
