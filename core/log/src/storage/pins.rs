//! Keeps the files of deleted or replaced segments while responses are sent from them.
//!
//! Such a file keeps its name, so after a crash the sweep removes it like any other file below the
//! log start offset. It is never recycled.

use super::Storage;
use crate::disk::{DiskOp, Done, OpKind};
use crate::id::{LogId, SegmentName};
use crate::time::{Mono, Now};
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;

/// A client that does not read keeps a deleted segment for at most so long, ms.
pub const PINNED_MS_MAX: u64 = 60_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Pins {
    counts: BTreeMap<(LogId, SegmentName), usize>,
    /// The deleted segments among them, and when each goes at the latest.
    deleted: Vec<(Mono, LogId, SegmentName)>,
}

impl Pins {
    pub fn deadline(&self) -> Option<Mono> {
        self.deleted.iter().map(|(until, ..)| *until).min()
    }

    /// Whether a deleted segment's files will be removed.
    pub fn will_remove(&self, log: LogId, segment: SegmentName) -> bool {
        self.deleted.iter().any(|(_, of, name)| (*of, *name) == (log, segment))
    }

    /// Makes the deleted segments of a log due, before it writes again.
    pub fn expire(&mut self, log: LogId) {
        self.deleted.iter_mut().filter(|(_, of, _)| *of == log).for_each(|one| one.0 = Mono(0));
    }
}

impl Storage {
    /// Keeps a segment's files until [`Storage::unpin`], even if the log start offset passes it.
    pub fn pin(&mut self, log: LogId, segment: SegmentName) {
        *self.pins.counts.entry((log, segment)).or_default() += 1;
    }

    /// Ends one [`Storage::pin`]. The log may be gone.
    pub fn unpin(&mut self, log: LogId, segment: SegmentName) {
        let count = self.pins.counts.get_mut(&(log, segment)).expect("it was pinned");
        *count -= 1;
        if *count == 0 {
            self.pins.counts.remove(&(log, segment));
        }
    }

    /// Postpones the removal of a deleted segment's files if it is pinned.
    pub(super) fn keep_pinned(&mut self, now: Now, id: LogId, segment: SegmentName) -> bool {
        let is_pinned = mutant!(O32, self.pins.counts.contains_key(&(id, segment)), false);
        if is_pinned {
            self.forget_recycled(id, segment.base());
            self.log_mut(id).pinned.push(segment);
            self.pins.deleted.push((now.mono.after_ms(PINNED_MS_MAX), id, segment));
        }
        is_pinned
    }

    /// Removes the deleted segments that are no longer pinned, or whose time is up.
    pub(super) fn release_pinned(&mut self, now: Now, out: &mut Vec<DiskOp>) {
        let Pins { counts, deleted } = &mut self.pins;
        let is_due = |(until, id, name): &mut (Mono, LogId, SegmentName)| {
            *until <= now.mono || !counts.contains_key(&(*id, *name))
        };
        for (_, id, name) in deleted.extract_if(.., is_due) {
            let Some(log) = self.logs.get_mut_unmarked(&id) else { continue };
            log.pinned.retain(|other| *other != name);
            let unlinks = name.all_files().map(|file| OpKind::Unlink { file: log.file(file) });
            out.extend(unlinks.map(|kind| DiskOp { kind, done: Done::Nothing }));
        }
    }
}
