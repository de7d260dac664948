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

use crate::backup::files::segment_of;
use crate::import::incomplete::sync;
use crate::import::kafka::{KafkaLog, KafkaSegment, Run};
use crate::import::report::names;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sordini_core::metadata::{Metadata, TopicId};
use sordini_disk::BACKUP_MANIFEST;
use sordini_wire::batch::{Batch, BatchView};
use sordini_wire::primitive::Uuid;
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::Write;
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

    /// Its directory in a backup.
    pub fn dir(&self, backup: &Path) -> PathBuf {
        backup.join(format!("{}-{}", self.topic_id, self.partition))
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
            unwritten: Vec::new(),
            runs: part.runs.clone(),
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
    pub fn is_in(dir: &Path) -> bool {
        dir.join(BACKUP_MANIFEST).is_file() && !dir.join(".sordini").exists()
    }

    /// Reads a complete backup. No other backup can update it as long as the file lives.
    pub fn open(dir: &Path) -> Result<(Option<File>, Manifest)> {
        // A copy may lack the file.
        let lock = File::open(dir.join(".lock")).ok();
        if let Some(Err(TryLockError::WouldBlock)) = lock.as_ref().map(File::try_lock_shared) {
            bail!("a backup is updating {}; wait until it has finished", dir.display());
        }
        let manifest = Manifest::read(dir)?;
        ensure!(
            manifest.generation > 0,
            "the first backup to {} has not finished; run `sordini backup` again",
            dir.display()
        );
        Ok((lock, manifest))
    }

    /// Locks a backup for an update, or begins one in a new or empty directory.
    pub fn update(dir: &Path) -> Result<(File, Manifest)> {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let is_foreign = |entry: &fs::DirEntry| {
            let name = entry.file_name().to_string_lossy().into_owned();
            name == ".sordini" || !name.starts_with('.') && name != "lost+found"
        };
        ensure!(
            Manifest::is_in(dir) || !fs::read_dir(dir)?.flatten().any(|entry| is_foreign(&entry)),
            "{} is neither empty nor a backup made with --broker: choose another directory",
            dir.display()
        );
        let path = dir.join(".lock");
        let lock = File::options().create(true).append(true).open(&path);
        let lock = lock.with_context(|| format!("cannot open {}", path.display()))?;
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            bail!("another backup, restore or check is using {}", dir.display());
        }
        if !Manifest::is_in(dir) {
            Manifest { format: FORMAT, ..Manifest::default() }.write(dir)?;
            sync(dir.canonicalize()?.parent().unwrap_or(dir)).ok(); // it may not be readable
        }
        Ok((lock, Manifest::read(dir)?))
    }

    fn read(dir: &Path) -> Result<Manifest> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }
        let path = dir.join(BACKUP_MANIFEST);
        let named = || format!("cannot read {}", path.display());
        let bytes = fs::read(&path).with_context(named)?;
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

    fn snapshot_name(&self) -> String {
        format!("metadata-{}.log", self.generation)
    }

    /// The metadata of a complete backup.
    pub fn snapshot(&self, dir: &Path) -> Result<Snapshot> {
        let path = dir.join(self.snapshot_name());
        let snapshot = fs::read(&path).map_err(Into::into).and_then(|b| Snapshot::parse(b.into()));
        snapshot.with_context(|| format!("cannot read {}", path.display()))
    }

    /// Makes this the backup. The files of its logs must be durable.
    pub fn commit(&self, dir: &Path, snapshot: &Snapshot) -> Result<()> {
        write_synced(&dir.join(self.snapshot_name()), &snapshot.bytes)?;
        sync(dir)?;
        self.write(dir)
    }

    fn write(&self, dir: &Path) -> Result<()> {
        let next = dir.join(".backup.json-new");
        let sealed = Manifest { crc: self.checksum()?, ..self.clone() };
        write_synced(&next, &serde_json::to_vec_pretty(&sealed)?)?;
        fs::rename(&next, dir.join(BACKUP_MANIFEST))?;
        sync(dir)
    }

    /// Removes what earlier and interrupted backups have left. Files of other names stay.
    pub fn prune(&self, dir: &Path) -> Result<()> {
        let logs: BTreeMap<PathBuf, &Log> = self.logs.iter().map(|l| (l.dir(dir), l)).collect();
        for entry in fs::read_dir(dir)? {
            let (path, name) = entry.map(|entry| (entry.path(), entry.file_name()))?;
            let name = name.to_string_lossy();
            let place = name.rsplit_once('-').filter(|(_, index)| index.parse::<u32>().is_ok());
            let generation = name.strip_prefix("metadata-").and_then(|n| n.strip_suffix(".log"));
            let removed = match logs.get(&path) {
                Some(log) => prune_parts(&path, log),
                None if place.is_some_and(|(id, _)| id.parse::<Uuid>().is_ok()) => {
                    fs::remove_dir_all(&path)
                }
                None if generation
                    .and_then(|g| g.parse().ok())
                    .is_some_and(|g: u64| g != self.generation) =>
                {
                    fs::remove_file(&path)
                }
                None => Ok(()),
            };
            removed.with_context(|| format!("cannot remove old files of {}", path.display()))?;
        }
        Ok(())
    }
}

fn prune_parts(dir: &Path, log: &Log) -> std::io::Result<()> {
    let lengths: BTreeMap<PathBuf, u64> =
        log.parts.iter().map(|part| (dir.join(part.name()), part.bytes)).collect();
    for entry in fs::read_dir(dir)? {
        let (path, name) = entry.map(|entry| (entry.path(), entry.file_name()))?;
        match lengths.get(&path) {
            Some(bytes) if path.metadata()?.len() > *bytes => {
                File::options().write(true).open(&path)?.set_len(*bytes)?;
            }
            None if name.to_str().and_then(segment_of).is_some() => fs::remove_file(&path)?,
            _ => {}
        }
    }
    Ok(())
}

fn write_synced(path: &Path, bytes: &[u8]) -> Result<()> {
    let write = |mut file: File| file.write_all(bytes).and_then(|()| file.sync_all());
    File::create(path).and_then(write).with_context(|| format!("cannot write {}", path.display()))
}
