//! Keeps a broker's segment files open from a checkpoint until they are copied.
//!
//! A removed file stays whole for whoever has it open, so retention and compaction cannot outrun
//! the copy. Its space is freed later too, which is why a first pass pins nothing.

use super::Known;
use super::files::{Copied, is_current};
use crate::disk::{Disk, File};
use sordini_log::checkpoint::SavedLog;
use sordini_log::{LogDir, LogId, SegmentName};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

/// The descriptors that the copy needs itself.
const SPARE_FILES: usize = 8;

/// An open segment file.
pub struct Pin {
    pub file: Box<dyn File + Send + Sync>,
    /// The base offset of its first batch. Recycling overwrites that first.
    head: [u8; 8],
}

/// The open files of one checkpoint.
#[derive(Default)]
pub struct Pins(BTreeMap<(LogId, SegmentName), Pin>);

impl Pin {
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
        let (mut room, mut found) = (disk.free(data).unwrap_or(0) / 2, Copied::Whole);
        let all = logs.iter().flat_map(|(log, dir)| log.segments.iter().map(move |s| (*dir, s)));
        for (dir, segment) in all {
            let key = (dir.log, segment.name());
            if segment.bytes <= known.get(&key).copied().unwrap_or(0) || segment.bytes > room {
                continue;
            }
            let path = data.join(&*dir.name).join(format!("{}.log", segment.name()));
            let is_long = |pin: &Pin| pin.file.stat().is_ok_and(|stat| stat.len >= segment.bytes);
            let opened = earlier
                .remove(&key)
                .filter(is_long)
                .map(|pin| Ok(Some(pin)))
                .unwrap_or_else(|| {
                    let file = disk.pin(&path)?;
                    let head = head(&*file).filter(|_| is_current(disk, &*file, &path, dir.log));
                    std::io::Result::Ok(head.map(|head| Pin { file, head }))
                });
            match opened {
                Ok(Some(pin)) => {
                    room -= segment.bytes;
                    self.0.insert(key, pin);
                }
                Ok(None) => found = Copied::Gone,
                Err(error) if error.kind() == ErrorKind::NotFound => found = Copied::Gone,
                // Probably the limit of open files. The copy reports any other cause.
                Err(_) => {
                    (0..SPARE_FILES).for_each(|_| _ = self.0.pop_last());
                    break;
                }
            }
        }
        found
    }

    /// The file of a segment, which is closed when the caller drops it.
    pub fn take(&mut self, log: LogId, segment: SegmentName) -> Option<Pin> {
        self.0.remove(&(log, segment))
    }
}
