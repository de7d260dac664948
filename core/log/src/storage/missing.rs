//! Segment files that were removed or truncated from outside.
//!
//! The first listing of a log's directory after a start is compared with what recovery expects.
//! Nothing is marked here: the owner reads the segment again, and decides.

use super::{Note, Storage};
use crate::disk::{DirEntry, LogFile};
use crate::id::{LogId, Offset, SegmentName};
use crate::log::Expected;
use sordini_btree::BTreeMap;

impl Storage {
    /// Reports the segments that a listing lacks or shows too short.
    pub(super) fn find_missing(&mut self, id: LogId, entries: &[DirEntry], notes: &mut Vec<Note>) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        let Expected { end, last_bytes } = std::mem::take(&mut log.expected);
        let lens: BTreeMap<&str, u64> = entries.iter().map(|e| (e.name.as_str(), e.len)).collect();
        let segments = log.segments.iter().take_while(|s| s.base < end);
        for found in segments.filter(|s| s.bytes > 0 && s.next > log.start) {
            let (segment, is_last) = (found.name(), found.next >= end);
            let expected = if is_last { last_bytes } else { found.bytes };
            let bytes = match lens.get(format!("{segment}.log").as_str()) {
                None => found.bytes,
                Some(len) if *len < expected => {
                    let path = log.file(LogFile::Segment(segment)).path();
                    notes.push(Note::Warning(format!(
                        "segment file {path} is truncated: it has {len} of {expected} bytes. Lost \
                         records are repaired if the partition has another replica"
                    )));
                    found.bytes
                }
                // A write since the start may have created it again, with a hole at the front.
                Some(_) if is_last && self.is_replicated => 1,
                Some(_) => continue,
            };
            notes.push(Note::Suspect { log: id, segment, bytes });
        }
    }

    /// The offsets that a segment's file must hold. `None` if the file need not exist, for
    /// example because retention or compaction has removed it.
    pub fn stored_range(&self, log: LogId, segment: SegmentName) -> Option<(Offset, Offset)> {
        let log = self.log(log);
        let found = log.segments.iter().find(|s| s.name() == segment)?;
        let (from, to) = (found.base.max(log.start), found.next.min(log.written));
        (from < to).then_some((from, to))
    }

    /// Remembers that a segment's file is missing. Returns its path the first time, to be logged.
    pub fn note_missing(&mut self, log: LogId, segment: SegmentName) -> Option<String> {
        let log = self.log_mut(log);
        log.missing.insert(segment).then(|| log.file(LogFile::Segment(segment)).path())
    }
}
