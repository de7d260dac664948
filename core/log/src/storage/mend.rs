//! What a start writes before anybody reads: the last bytes that a log's segment is believed to
//! have.
//!
//! The journal may have them instead of the file ([`super::straight`]). And where they did not fill
//! a block, a former life may have been writing the rest of it when the power failed, which can
//! destroy all of that block: then they are in the journal or in the checkpoint ([`crate::tail`]).
//! They are not synced here; as long as they are not, a start that comes after this one finds them
//! where they were.

use super::{Note, Storage};
use crate::disk::{
    BootStep, Data, DirName, DiskErrorKind, DiskOp, DiskResult, Done, LogFile, OpKind,
};
use crate::id::LogId;
use crate::io_errors::{Purpose, Verdict};
use crate::tail::Tail;
use crate::time::Now;
use smallvec::SmallVec;
use sordini_marks::Mark;
use std::collections::BTreeSet;

/// Logs whose segments lack something.
#[derive(Clone, Debug, Default)]
pub(super) struct Mending {
    /// Those that wait for it.
    waiting: BTreeSet<LogId>,
    /// Those of them for which the disk was too full.
    refused: BTreeSet<LogId>,
    /// Those whose directory was missing.
    recreated: BTreeSet<LogId>,
}

impl Mending {
    pub fn is_over(&self) -> bool {
        self.waiting.is_empty()
    }
}

impl Storage {
    /// Begins, once the logs are known.
    pub(super) fn mend(&mut self, out: &mut Vec<DiskOp>) {
        for log in self.logs.values_mut() {
            let is_there = |tail: &Tail| log.segments.iter().any(|s| s.base == tail.segment);
            log.writer.mend.take_if(|tail| tail.bytes.is_empty() || !is_there(tail));
        }
        let lacking = self.logs.values().filter(|log| log.writer.mend.is_some());
        self.mending.waiting = lacking.map(|log| log.dir.log).collect();
        self.marks.mark_if(Mark::SegmentMended, !self.mending.is_over());
        self.mending.refused = self.mending.waiting.clone();
        self.mend_refused(out);
    }

    /// Writes what was not written yet.
    pub(super) fn mend_refused(&mut self, out: &mut Vec<DiskOp>) {
        for id in std::mem::take(&mut self.mending.refused) {
            let Some(log) = self.logs.get(&id) else { continue };
            let Some(Tail { segment, at, bytes }) = &log.writer.mend else { continue };
            let data = Data::Slices(SmallVec::from_iter([bytes.clone()]));
            let file = log.file(LogFile::Segment((*segment).into()));
            let kind = OpKind::Write { file, at: *at, data, sync: false };
            out.push(DiskOp { kind, done: Done::Boot(BootStep::Mended { log: id }) });
        }
    }

    /// A segment has what it lacked, or the disk was too full.
    pub(super) fn mended(
        &mut self,
        now: Now,
        id: LogId,
        result: &DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) {
        let log = self.logs.get_mut(&id).expect("no log goes before the storage serves");
        match result {
            // Whose the directory is, the first piece finds out.
            Err(e) if e.kind == DiskErrorKind::Stale => log.writer.doubt(),
            // A checkpoint may name files that never were, if a cut behind it took what they would
            // have.
            Err(e) if e.kind == DiskErrorKind::NotFound && log.vague.is_some() => {}
            // The directory was removed. The sweep finds out which segments went with it.
            Err(e) if e.kind == DiskErrorKind::NotFound && self.mending.recreated.insert(id) => {
                let kind = OpKind::MakeDir { dir: DirName::Log(log.dir.clone()) };
                out.push(DiskOp { kind, done: Done::Nothing });
                self.mending.refused.insert(id);
                return self.mend_refused(out);
            }
            Err(e) => {
                if self.failed(now, Purpose::Store, e, notes) != Verdict::Fatal {
                    self.mending.refused.insert(id);
                }
                return;
            }
            Ok(_) => self.space.taken(),
        }
        log.writer.mend = None;
        self.mending.waiting.remove(&id);
    }
}
