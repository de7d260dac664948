//! The files of one log, copied while a broker writes to them.
//!
//! A segment only grows, so what a checkpoint vouches for never changes. One that goes loses its
//! name first and its bytes afterwards: whoever has read it and still finds the name has read all.
//! A recreated topic has the same names, so the directory must still be that of the same log.
//!
//! The exception is a segment that was deleted while a checkpoint waited for it. Its last batches
//! are never written, but its file may stay: too short, or with the old bytes of a recycled file.

use super::Known;
use super::pins::{Pin, Pins};
use crate::disk::{Disk, File, Mode};
use crate::host::Course;
use crate::import::batches;
use crate::import::kafka::{KafkaLog, KafkaSegment};
use crate::owned::{INDEXES, OWNER, segment_of};
use anyhow::{Context, Result, bail, ensure};
use sordini_log::checkpoint::SavedLog;
use sordini_log::{LogId, Segment, SegmentName, directory_owner};
use sordini_mutant::mutant;
use sordini_wire::batch::BatchView;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::Path;

/// How much is copied at a time.
const PIECE_BYTES: usize = 1 << 20;
/// So many bytes tell whether a file is still the one that was copied before.
const PROOF_BYTES: u64 = 4096;
/// This much is also compared from a segment's last indexed batch on. With the default index
/// interval, that includes the header and CRC of every later batch.
const HEADERS_BYTES: u64 = 16 << 10;

/// The segments whose files have once lacked their last batches. If a later checkpoint still names
/// one, it was not deleted but is damaged.
pub type Suspects = BTreeSet<(LogId, SegmentName)>;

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
    /// The disk that has both directories.
    pub disk: &'a dyn Disk,
    /// Its directory.
    pub from: &'a Path,
    /// The one in the backup.
    pub to: &'a Path,
    /// What the checkpoint says of it.
    pub log: &'a SavedLog,
}

impl Copy<'_> {
    /// Copies what the backup does not have. `tell` hears of every piece.
    pub fn run(
        &self,
        known: &mut Known,
        (pins, suspects): (&mut Pins, &mut Suspects),
        tell: &mut dyn FnMut(u64),
    ) -> Result<Copied> {
        let (disk, id, owner) = (self.disk, self.log.dir.log, self.to.join(OWNER));
        disk.create_dirs(self.to)?;
        let text = directory_owner::encode(&self.log.dir, &self.log.topic_id);
        if disk.read_text(&owner)?.is_none_or(|known| known != text) {
            disk.write_synced(&owner, text.as_bytes())?;
        } else if !self.log.segments.iter().any(|s| known.contains_key(&(id, s.name()))) {
            disk.resync(&owner)?;
        }
        let mut copied = Copied::Whole;
        for segment in &self.log.segments {
            let has = known.entry((id, segment.name())).or_insert(0);
            let path = self.to.join(format!("{}.log", segment.name()));
            if *has == segment.bytes && disk.exists(&path) {
                continue;
            }
            match self.segment(segment, *has, pins.take(id, segment.name()), suspects, tell)? {
                Copied::Whole => *has = segment.bytes,
                Copied::Gone => copied = Copied::Gone,
            }
        }
        disk.sync(self.to)?;
        Ok(copied)
    }

    fn segment(
        &self,
        segment: &Segment,
        has: u64,
        pin: Option<Pin>,
        suspects: &mut Suspects,
        tell: &mut dyn FnMut(u64),
    ) -> Result<Copied> {
        let (disk, name) = (self.disk, format!("{}.log", segment.name()));
        let (from, to) = (self.from.join(&name), self.to.join(&name));
        let opened;
        let source: &dyn File = match &pin {
            Some(pin) => &*pin.file,
            None => {
                opened = match disk.open(&from, Mode::Read) {
                    Err(error) if error.kind() == ErrorKind::NotFound => {
                        return Ok(if segment.bytes > 0 { Copied::Gone } else { Copied::Whole });
                    }
                    source => source.with_context(|| format!("cannot open {}", from.display()))?,
                };
                &*opened
            }
        };
        let is_there_still = || is_current(disk, source, &from, self.log.dir.log);
        if !has_last_batch(source, segment) && suspects.insert((self.log.dir.log, segment.name())) {
            return Ok(Copied::Gone);
        }
        let named = || format!("cannot write {}", to.display());
        let mut target = match disk.open(&to, Mode::Update) {
            Err(error) if error.kind() == ErrorKind::NotFound => disk.create(&to)?,
            target => target.with_context(named)?,
        };
        let front = has.saturating_sub(PROOF_BYTES);
        let [mut old, mut new] = [vec![0; (has - front) as usize], vec![0; (has - front) as usize]];
        let is_there = target.read_exact_at(&mut old, front).is_ok();
        let is_same = source.read_exact_at(&mut new, front).is_ok() && old == new;
        if has > segment.bytes || !(is_there && is_same) {
            if !is_there_still() {
                return Ok(Copied::Gone);
            }
            bail!("{} differs from the previous backup: back up to a new directory", to.display());
        }
        // A file with another name, as after `cp -al`, is replaced by a copy.
        let is_shared = target.stat().with_context(named)?.links > 1;
        let replacement = self.to.join(format!("{name}-new"));
        if is_shared {
            target = disk.create(&replacement)?;
        }
        let mut at = if is_shared { 0 } else { has };
        // An interrupted backup may have written more.
        target.set_len(at).with_context(named)?;
        let mut piece = vec![0; PIECE_BYTES.min((segment.bytes - at) as usize)];
        while at < segment.bytes {
            let piece = &mut piece[..PIECE_BYTES.min((segment.bytes - at) as usize)];
            if source.read_exact_at(piece, at).is_err() {
                ensure!(!is_there_still(), "cannot read {} at {at}", from.display());
                return Ok(Copied::Gone);
            }
            target.write_at(piece, at).with_context(named)?;
            at += piece.len() as u64;
            tell(at.saturating_sub(has).min(piece.len() as u64));
        }
        let mut indexes = self.read_indexes(segment);
        if !is_there_still() {
            match pin.as_ref().filter(|pin| pin.is_removed_intact()) {
                Some(pin) => indexes = pin.read_indexes(),
                None => return Ok(Copied::Gone),
            }
        }
        target.sync().with_context(named)?;
        if is_shared {
            disk.move_file(&replacement, &to)?;
        }
        for (name, bytes) in &indexes {
            let new = self.to.join(format!("{name}-new"));
            // The list of aborted transactions cannot be rebuilt if a marker is corrupt.
            match name.ends_with(".txnindex") {
                true => disk.write_synced(&new, bytes)?,
                false => drop(disk.write(&new, bytes)?),
            }
            disk.move_file(&new, &self.to.join(name))?;
        }
        Ok(Copied::Whole)
    }

    /// The files beside a segment. A broker makes them again where they are missing or short, and
    /// that takes time.
    fn read_indexes(&self, segment: &Segment) -> Vec<(String, Vec<u8>)> {
        let names = INDEXES.iter().map(|kind| format!("{}.{kind}", segment.name()));
        let read = |name: String| self.disk.read(&self.from.join(&name)).ok().map(|b| (name, b));
        names.filter_map(read).collect()
    }
}

/// Compares the broker's `log` in `from` with the backup's `old` in `to`, by the last batches of
/// each segment that both have.
pub fn compare(
    disk: &dyn Disk,
    log: &SavedLog,
    from: &Path,
    old: &SavedLog,
    to: &Path,
) -> Result<Likeness> {
    if (log.topic_id, log.partition) != (old.topic_id, old.partition) {
        return Ok(Likeness::Different);
    }
    let current: BTreeMap<_, _> = log.segments.iter().map(|s| (s.name(), s)).collect();
    let mut likeness = Likeness::Same;
    for segment in old.segments.iter().filter(|segment| segment.bytes > 0) {
        let Some(own) = current.get(&segment.name()) else { continue };
        let name = format!("{}.log", segment.name());
        let (from, to) = (from.join(&name), to.join(&name));
        let kept = disk.open(&to, Mode::Read).and_then(|file| last_batches(&*file, segment));
        let Some(kept) = kept.ok().filter(|_| own.bytes >= segment.bytes) else {
            return Ok(Likeness::Different);
        };
        let source = match disk.open(&from, Mode::Read) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                likeness = Likeness::Unknown;
                continue;
            }
            source => source.with_context(|| format!("cannot open {}", from.display()))?,
        };
        let found = last_batches(&*source, segment);
        if !is_current(disk, &*source, &from, log.dir.log) {
            likeness = Likeness::Unknown;
        } else if found.with_context(|| format!("cannot read {}", from.display()))? != kept {
            refuse_corrupt(disk, &from, own)?;
            return Ok(Likeness::Different);
        }
    }
    Ok(likeness)
}

/// Fails if a broker's segment differs from the backup's because it is corrupt. A new copy would
/// replace the intact one.
fn refuse_corrupt(disk: &dyn Disk, path: &Path, own: &Segment) -> Result<()> {
    let (base, next, bytes) = (own.base.0, Some(own.next.0), own.bytes);
    let (file, is_dense) = (path.into(), true);
    let segment = KafkaSegment { path: file, base, next, bytes, is_dense, ..Default::default() };
    let log = KafkaLog { segments: vec![segment], ..KafkaLog::default() };
    let damage =
        batches::read(disk, &log, &Course::default(), &mut |_, _| Ok(ControlFlow::Continue(())))?;
    match damage.places.first().filter(|_| disk.exists(path)) {
        Some(what) => bail!(
            "{what}. The previous backup may have the only intact copy, and was kept: back up to a \
             new directory"
        ),
        None => Ok(()),
    }
}

/// The bytes of a file in which `segment` has its last headers, and its last bytes.
fn last_batches(file: &dyn File, segment: &Segment) -> io::Result<[Vec<u8>; 2]> {
    let read = |back: u64, most: u64| {
        let back = back.min(segment.bytes);
        let mut bytes = vec![0; back.min(most) as usize];
        file.read_exact_at(&mut bytes, segment.bytes - back).map(|()| bytes)
    };
    Ok([read(segment.unindexed_bytes.into(), HEADERS_BYTES)?, read(PROOF_BYTES, PROOF_BYTES)?])
}

/// Whether the file has an intact batch of this segment that ends where the segment does.
fn has_last_batch(file: &dyn File, segment: &Segment) -> bool {
    // A cleaned segment is complete before a checkpoint names it.
    if segment.round > 0 {
        return true;
    }
    // If the index was thinned, no batch need begin there.
    let indexed = segment.bytes.saturating_sub(segment.unindexed_bytes.into());
    reaches_end(file, segment, indexed) || reaches_end(file, segment, 0)
}

/// Whether the batches from `at` on lead to an intact one that ends where the segment does.
fn reaches_end(file: &dyn File, segment: &Segment, mut at: u64) -> bool {
    while at < segment.bytes {
        let (mut base, mut length) = ([0; 8], [0; 4]);
        let read = file.read_exact_at(&mut base, at).and(file.read_exact_at(&mut length, at + 8));
        let end = at + 12 + u64::from(u32::from_be_bytes(length));
        let is_own = (segment.base.0..segment.next.0).contains(&u64::from_be_bytes(base));
        if read.is_err() || !is_own || end > segment.bytes {
            return false;
        }
        if end == segment.bytes {
            let mut batch = vec![0; (end - at) as usize];
            return file.read_exact_at(&mut batch, at).is_ok()
                && BatchView::parse(&batch).is_ok_and(|batch| batch.check_crc().is_ok());
        }
        at = end;
    }
    true
}

/// Whether the file still has its name, in a directory that no other log has taken.
pub fn is_current(disk: &dyn Disk, file: &dyn File, path: &Path, log: LogId) -> bool {
    let owner = disk.read(&path.with_file_name(OWNER)).unwrap_or_default();
    mutant!(E06, directory_owner::log_id(&owner).is_none_or(|owner| owner == log), true)
        && matches!((file.stat(), disk.stat(path)), (Ok(own), Ok(named)) if own.id == named.id)
}

/// Removes the files of segments that a log no longer has, and unfinished replacements.
pub fn prune(disk: &dyn Disk, dir: &Path, log: &SavedLog) -> Result<()> {
    let known: BTreeSet<String> = log.segments.iter().map(|s| s.name().to_string()).collect();
    for name in disk.names(dir)? {
        if segment_of(&name).is_some_and(|of| !known.contains(of) || name.ends_with("-new")) {
            disk.remove(&dir.join(name))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::Stat;
    use sordini_log::{Offset, Wall};
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;
    use std::io::Read;

    struct Contents<'a>(&'a [u8]);

    #[rustfmt::skip]
    impl File for Contents<'_> {
        fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize> {
            self.0.get(at as usize..).unwrap_or_default().read(bytes)
        }
        fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> { unreachable!() }
        fn set_len(&self, _: u64) -> io::Result<()> { unreachable!() }
        fn sync(&self) -> io::Result<()> { unreachable!() }
        fn stat(&self) -> io::Result<Stat> { unreachable!() }
    }

    #[test]
    fn a_segment_with_a_thinned_index_is_whole_unless_its_file_is_short() {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.push(100, None, Some(&[7; 5000]), &[]);
        let (bytes, mut segment) = (batch.build(), Segment::new(Offset(0), Wall(0)));
        (segment.next, segment.bytes, segment.unindexed_bytes) =
            (Offset(1), bytes.len() as u64, 4097);
        assert!(has_last_batch(&Contents(&bytes), &segment));
        assert!(!has_last_batch(&Contents(&bytes[..bytes.len() - 1]), &segment));
    }
}
