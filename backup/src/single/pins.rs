//! Keeps a broker's segment files open from a checkpoint until they are copied.
//!
//! A removed file stays whole for whoever has it open, so retention and compaction cannot outrun
//! the copy. Its space is freed later too, which is why a first pass pins nothing.

use super::Known;
use super::files::{Copied, is_current};
use crate::disk::{Disk, File};
use crate::owned::INDEXES;
use sordini_log::checkpoint::SavedLog;
use sordini_log::{LogDir, LogId, SegmentName};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The descriptors that the copy needs itself.
const SPARE_FILES: usize = 8;

/// An open segment file.
pub struct Pin {
    pub file: Box<dyn File + Send + Sync>,
    /// The base offset of its first batch. Recycling overwrites that first.
    head: [u8; 8],
    /// Its index files by name, as far as descriptors were left for them.
    indexes: Vec<(String, Box<dyn File + Send + Sync>)>,
}

/// The open files of one checkpoint.
#[derive(Default)]
pub struct Pins(BTreeMap<(LogId, SegmentName), Pin>);

impl Pin {
    /// `None` if the file is no longer that of this log.
    fn open(disk: &dyn Disk, path: &Path, log: LogId) -> io::Result<Option<Pin>> {
        let file = disk.pin(path)?;
        let head = head(&*file).filter(|_| is_current(disk, &*file, path, log));
        Ok(head.map(|head| Pin { file, head, indexes: Vec::new() }))
    }

    /// The names and contents of its index files.
    pub fn read_indexes(&self) -> Vec<(String, Vec<u8>)> {
        let read = |(name, file): &(String, Box<dyn File + Send + Sync>)| {
            let mut bytes = vec![0; file.stat().ok()?.len as usize];
            (file.read_at(&mut bytes, 0).ok()? == bytes.len()).then(|| (name.clone(), bytes))
        };
        self.indexes.iter().filter_map(read).collect()
    }

    /// Whether the file has no name left, and was not recycled before it lost the last.
    pub fn is_removed_intact(&self) -> bool {
        self.file.stat().is_ok_and(|stat| stat.links == 0) && head(&*self.file) == Some(self.head)
    }
}

fn head(file: &dyn File) -> Option<[u8; 8]> {
    let mut bytes = [0; 8];
    file.read_exact_at(&mut bytes, 0).ok().map(|()| bytes)
}

impl Pins {
    /// Pins the segments that the backup lacks, in the order of `logs`, and closes all others. They
    /// take at most half of the free space in `data`.
    pub fn renew(
        &mut self,
        disk: &dyn Disk,
        data: &Path,
        logs: &[(&SavedLog, &LogDir)],
        known: &Known,
    ) -> Copied {
        let mut earlier = std::mem::take(&mut self.0);
        earlier.values_mut().for_each(|pin| pin.indexes.clear());
        let (mut room, mut found) = (disk.free(data).unwrap_or(0) / 2, Copied::Whole);
        let all = logs.iter().flat_map(|(log, dir)| log.segments.iter().map(move |s| (*dir, s)));
        let mut paths = Vec::new();
        for (dir, segment) in all {
            let key = (dir.log, segment.name());
            if segment.bytes <= known.get(&key).copied().unwrap_or(0) || segment.bytes > room {
                continue;
            }
            let path = data.join(&*dir.name).join(format!("{}.log", segment.name()));
            let is_long = |pin: &Pin| pin.file.stat().is_ok_and(|stat| stat.len >= segment.bytes);
            let opened = match earlier.remove(&key).filter(is_long) {
                Some(pin) => Ok(Some(pin)),
                None => Pin::open(disk, &path, dir.log),
            };
            match opened {
                Ok(Some(pin)) => {
                    room -= segment.bytes;
                    self.0.insert(key, pin);
                    paths.push((key, path));
                }
                Ok(None) => found = Copied::Gone,
                Err(error) if error.kind() == ErrorKind::NotFound => found = Copied::Gone,
                // Probably the limit of open files. The copy reports any other cause.
                Err(_) => {
                    (0..SPARE_FILES).for_each(|_| _ = self.0.pop_last());
                    return found;
                }
            }
        }
        drop(earlier);
        if found == Copied::Whole {
            self.add_indexes(disk, &paths);
        }
        found
    }

    /// A backup without them is complete too, but a broker that starts from it reads more slowly.
    fn add_indexes(&mut self, disk: &dyn Disk, segments: &[((LogId, SegmentName), PathBuf)]) {
        let spare = |(_, path): &(_, PathBuf)| disk.pin(path).ok();
        let _spare: Vec<_> = segments.iter().cycle().take(SPARE_FILES).filter_map(spare).collect();
        for (key @ (log, segment), path) in segments {
            let Some(pin) = self.0.get_mut(key) else { continue };
            let open = |name: String| disk.pin(&path.with_file_name(&name)).ok().map(|f| (name, f));
            pin.indexes.extend(
                INDEXES.map(|kind| format!("{segment}.{kind}")).into_iter().filter_map(open),
            );
            if !is_current(disk, &*pin.file, path, *log) {
                pin.indexes.clear();
            }
        }
    }

    /// The file of a segment, which is closed when the caller drops it.
    pub fn take(&mut self, log: LogId, segment: SegmentName) -> Option<Pin> {
        self.0.remove(&(log, segment))
    }
}
