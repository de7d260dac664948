//! The files of one log, copied while a broker writes to them.
//!
//! A segment only grows, so what a checkpoint vouches for never changes. One that goes loses its
//! name first and its bytes afterwards: whoever has read it and still finds the name has read all.

use super::Known;
use anyhow::{Context, Result, bail, ensure};
use sordini_log::checkpoint::SavedLog;
use sordini_log::{Segment, directory_owner};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

/// How much is copied at a time.
const PIECE_BYTES: usize = 1 << 20;
/// So many bytes tell whether a file is still the one that was copied before.
const PROOF_BYTES: u64 = 4096;
/// This much is also compared from a segment's last indexed batch on. With the default index
/// interval, that includes the header and CRC of every later batch.
const HEADERS_BYTES: u64 = 16 << 10;
/// The file that names the log of a directory.
const OWNER: &str = "partition.metadata";
/// Kinds of files that belong to a segment.
const BESIDE: [&str; 3] = ["index", "timeindex", "txnindex"];

/// What became of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copied {
    /// The backup has all that the checkpoint names.
    Whole,
    /// Files have gone meanwhile: a later checkpoint does not name them.
    Gone,
}

/// How a broker's log relates to one in the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Likeness {
    /// The segments that both have begin with the same batches.
    Same,
    /// The broker has deleted a file that was to be compared.
    Unknown,
    /// It is another partition or another history, or the backup's files are damaged.
    Different,
}

/// A log on its way into the backup.
pub struct Copy<'a> {
    /// Its directory.
    pub from: &'a Path,
    /// The one in the backup.
    pub to: &'a Path,
    /// What the checkpoint says of it.
    pub log: &'a SavedLog,
}

impl Copy<'_> {
    /// Copies what the backup does not have. `tell` hears of every piece.
    pub fn run(&self, known: &mut Known, tell: &mut impl FnMut(u64)) -> Result<Copied> {
        if !self.to.exists() {
            fs::create_dir(self.to).with_context(|| format!("create {}", self.to.display()))?;
            let text = directory_owner::encode(&self.log.dir, &self.log.topic_id);
            let path = self.to.join(OWNER);
            let mut file = File::create(&path).with_context(|| format!("{}", path.display()))?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
        }
        let mut copied = Copied::Whole;
        for segment in &self.log.segments {
            let has = known.entry((self.log.dir.log, segment.name())).or_insert(0);
            if *has == segment.bytes && self.to.join(format!("{}.log", segment.name())).exists() {
                continue;
            }
            match self.segment(segment, *has, tell)? {
                Copied::Whole => *has = segment.bytes,
                Copied::Gone => copied = Copied::Gone,
            }
        }
        File::open(self.to).and_then(|dir| dir.sync_all())?;
        Ok(copied)
    }

    fn segment(&self, segment: &Segment, has: u64, tell: &mut impl FnMut(u64)) -> Result<Copied> {
        let name = format!("{}.log", segment.name());
        let (from, to) = (self.from.join(&name), self.to.join(&name));
        let source = match File::open(&from) {
            Err(error) if error.kind() == ErrorKind::NotFound && segment.bytes > 0 => {
                return Ok(Copied::Gone);
            }
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Copied::Whole),
            source => source.with_context(|| format!("cannot open {}", from.display()))?,
        };
        let named = || format!("cannot write {}", to.display());
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let target = options.open(&to).with_context(named)?;
        let front = has.saturating_sub(PROOF_BYTES);
        let [mut old, mut new] = [vec![0; (has - front) as usize], vec![0; (has - front) as usize]];
        let is_there = target.read_exact_at(&mut old, front).is_ok();
        let is_same = source.read_exact_at(&mut new, front).is_ok() && old == new;
        if has > segment.bytes || !(is_there && is_same) {
            if !is_named(&source, &from) {
                return Ok(Copied::Gone);
            }
            bail!("{} differs from the previous backup: back up to a new directory", to.display());
        }
        // An interrupted backup may have written more.
        target.set_len(has).with_context(named)?;
        let (mut at, mut piece) = (has, vec![0; PIECE_BYTES]);
        while at < segment.bytes {
            let piece = &mut piece[..PIECE_BYTES.min((segment.bytes - at) as usize)];
            if source.read_exact_at(piece, at).is_err() {
                ensure!(!is_named(&source, &from), "cannot read {} at {at}", from.display());
                return Ok(Copied::Gone);
            }
            target.write_all_at(piece, at).with_context(named)?;
            at += piece.len() as u64;
            tell(piece.len() as u64);
        }
        if !is_named(&source, &from) {
            return Ok(Copied::Gone);
        }
        target.sync_data().with_context(named)?;
        self.beside(segment)?;
        Ok(Copied::Whole)
    }

    /// The files beside a segment. A broker makes them again where they are missing or short, and
    /// that takes time.
    fn beside(&self, segment: &Segment) -> Result<()> {
        for kind in BESIDE {
            let name = format!("{}.{kind}", segment.name());
            if let Ok(bytes) = fs::read(self.from.join(&name)) {
                let new = self.to.join(format!("{name}-new"));
                fs::write(&new, bytes).with_context(|| format!("write {}", new.display()))?;
                fs::rename(&new, self.to.join(&name))?;
            }
        }
        Ok(())
    }
}

/// Compares the broker's `log` in `from` with the backup's `old` in `to`, by the last batches of
/// each segment that both have.
pub fn compare(log: &SavedLog, from: &Path, old: &SavedLog, to: &Path) -> Result<Likeness> {
    if (log.topic_id, log.partition) != (old.topic_id, old.partition) {
        return Ok(Likeness::Different);
    }
    let lengths: BTreeMap<_, _> = log.segments.iter().map(|s| (s.name(), s.bytes)).collect();
    let mut likeness = Likeness::Same;
    for segment in old.segments.iter().filter(|segment| segment.bytes > 0) {
        let Some(bytes) = lengths.get(&segment.name()) else { continue };
        let name = format!("{}.log", segment.name());
        let (from, to) = (from.join(&name), to.join(&name));
        let kept = File::open(to).and_then(|file| last_batches(&file, segment));
        let Some(kept) = kept.ok().filter(|_| *bytes >= segment.bytes) else {
            return Ok(Likeness::Different);
        };
        let source = match File::open(&from) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                likeness = Likeness::Unknown;
                continue;
            }
            source => source.with_context(|| format!("cannot open {}", from.display()))?,
        };
        let found = last_batches(&source, segment);
        if !is_named(&source, &from) {
            likeness = Likeness::Unknown;
        } else if found.with_context(|| format!("cannot read {}", from.display()))? != kept {
            return Ok(Likeness::Different);
        }
    }
    Ok(likeness)
}

/// The bytes of a file in which `segment` has its last headers, and its last bytes.
fn last_batches(file: &File, segment: &Segment) -> std::io::Result<[Vec<u8>; 2]> {
    let read = |back: u64, most: u64| {
        let back = back.min(segment.bytes);
        let mut bytes = vec![0; back.min(most) as usize];
        file.read_exact_at(&mut bytes, segment.bytes - back).map(|()| bytes)
    };
    Ok([read(segment.unindexed_bytes.into(), HEADERS_BYTES)?, read(PROOF_BYTES, PROOF_BYTES)?])
}

/// Whether the file still has its name.
fn is_named(file: &File, path: &Path) -> bool {
    let place = |meta: fs::Metadata| (meta.dev(), meta.ino());
    let (own, named) = (file.metadata().map(place), fs::metadata(path).map(place));
    own.is_ok() && own.ok() == named.ok()
}

/// Removes the files of segments that a log no longer has.
pub fn prune(dir: &Path, log: &SavedLog) -> Result<()> {
    let known: BTreeSet<String> = log.segments.iter().map(|s| s.name().to_string()).collect();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if segment_of(name).is_some_and(|segment| !known.contains(segment)) {
            fs::remove_file(&path).with_context(|| format!("remove {}", path.display()))?;
        }
    }
    Ok(())
}

/// Whether a directory is named like a log's, and has a log's files and nothing else.
pub fn is_log_dir(dir: &Path) -> bool {
    let name = dir.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_ours = |entry: std::io::Result<fs::DirEntry>| {
        let name = entry.ok().and_then(|entry| entry.file_name().into_string().ok());
        name.is_some_and(|name| name == OWNER || segment_of(&name).is_some())
    };
    name.rsplit_once('-').is_some_and(|(_, partition)| is_numbers(partition))
        && fs::read_dir(dir).is_ok_and(|entries| {
            let mut entries = entries.peekable();
            entries.peek().is_some() && entries.all(is_ours)
        })
}

/// The segment to which a file belongs, if it is named like one of ours.
pub fn segment_of(file: &str) -> Option<&str> {
    let (segment, kind) = file.rsplit_once('.')?;
    let is_kind = kind == "log" || BESIDE.contains(&kind.strip_suffix("-new").unwrap_or(kind));
    let has_offset = segment.split('.').next().is_some_and(|offset| offset.len() == 20);
    (is_kind && has_offset && is_numbers(segment)).then_some(segment)
}

/// Whether a text consists of numbers that are separated by dots.
fn is_numbers(text: &str) -> bool {
    text.split('.').all(|number| number.parse::<u64>().is_ok())
}
