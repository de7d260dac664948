//! The files of one log, copied while a broker writes to them.
//!
//! A segment only grows, so what a checkpoint vouches for never changes. One that goes loses its
//! name first and its bytes afterwards: whoever has read it and still finds the name has read all.

use super::Known;
use anyhow::{Context, Result, bail, ensure};
use sordini_log::checkpoint::SavedLog;
use sordini_log::{Segment, directory_owner};
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

/// How much is copied at a time.
const PIECE_BYTES: usize = 1 << 20;
/// So many bytes tell whether a file is still the one that was copied before.
const PROOF_BYTES: u64 = 4096;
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
            let path = self.to.join("partition.metadata");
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

/// Whether the file still has its name.
fn is_named(file: &File, path: &Path) -> bool {
    let place = |meta: fs::Metadata| (meta.dev(), meta.ino());
    let (own, named) = (file.metadata().map(place), fs::metadata(path).map(place));
    own.is_ok() && own.ok() == named.ok()
}

/// Removes the files of a log's directory that belong to no segment of it.
pub fn prune(dir: &Path, log: &SavedLog) -> Result<()> {
    let known: BTreeSet<String> = log.segments.iter().map(|s| s.name().to_string()).collect();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let segment = name.rsplit_once('.').map(|(segment, _)| segment);
        if name != "partition.metadata" && !segment.is_some_and(|name| known.contains(name)) {
            fs::remove_file(&path).with_context(|| format!("remove {}", path.display()))?;
        }
    }
    Ok(())
}
