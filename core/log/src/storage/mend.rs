//! What a start writes before anybody reads: the last bytes that a log's segment is believed to
//! have.
//!
//! The journal may have them instead of the file ([`super::straight`]). And where they did not fill
//! a block, a former life may have been writing the rest of it when the power failed, which can
//! destroy all of that block: then they are in the journal or in the checkpoint ([`crate::tail`]).
//! They are synced here only if the writer has nothing more to sync in that segment. Until they
//! are, a start that comes after this one finds them where they were.
//!
//! Segments that recovery has begun after a lost batch are written here too, and synced, if a later
//! large batch has put them behind the writer.

use super::{Note, Storage};
use crate::disk::{
    BootStep, Data, DirName, DiskErrorKind, DiskOp, DiskResult, Done, LogFile, OpKind,
};
use crate::id::{LogId, Offset};
use crate::io_errors::{Purpose, Verdict};
use crate::log::Log;
use crate::segment::Segment;
use crate::time::Now;
use smallvec::SmallVec;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_marks::Mark;
use std::collections::VecDeque;

/// Logs whose segments lack something.
#[derive(Clone, Debug, Default)]
pub(super) struct Mending {
    /// Those that wait for it, with their remaining operations, which run one at a time.
    waiting: BTreeMap<LogId, VecDeque<OpKind>>,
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

impl Log {
    /// The operations that give its segments what they lack.
    fn mending_ops(&mut self) -> VecDeque<OpKind> {
        let (moved, tail) = (std::mem::take(&mut self.writer.moved), self.writer.mend.take());
        let is_there = |base: Offset| self.segments.iter().any(|s| s.base == base);
        let file = |base: Offset| self.file(LogFile::Segment(base.into()));
        let mut ops = VecDeque::new();
        for batches in moved.chunk_by(|a, b| a.segment == b.segment) {
            let segment = batches[0].segment;
            if is_there(segment) {
                let data = Data::Slices(batches.iter().map(|batch| batch.bytes.clone()).collect());
                ops.push_back(OpKind::Write { file: file(segment), at: 0, data, sync: true });
            }
        }
        if !ops.is_empty() {
            ops.push_back(OpKind::SyncDir { dir: DirName::Log(self.dir.clone()) });
        }
        if let Some(tail) = tail.filter(|tail| !tail.bytes.is_empty() && is_there(tail.segment)) {
            let (file, data) =
                (file(tail.segment), Data::Slices(SmallVec::from_iter([tail.bytes])));
            let goes_on = |s: &Segment| s.base == tail.segment && self.file_synced < s.next;
            let sync = !self.segments.iter().any(goes_on);
            ops.push_back(OpKind::Write { file, at: tail.at, data, sync });
        }
        ops
    }
}

impl Storage {
    /// Begins, once the logs are known.
    pub(super) fn mend(&mut self, out: &mut Vec<DiskOp>) {
        let all = self.logs.iter_mut().map(|(id, log)| (*id, log.mending_ops()));
        self.mending.waiting = all.filter(|(_, ops)| !ops.is_empty()).collect();
        self.marks.mark_if(Mark::SegmentMended, !self.mending.is_over());
        self.mending.refused = self.mending.waiting.keys().copied().collect();
        self.mend_refused(out);
    }

    /// Writes what was not written yet.
    pub(super) fn mend_refused(&mut self, out: &mut Vec<DiskOp>) {
        for id in std::mem::take(&mut self.mending.refused) {
            let next = self.mending.waiting.get(&id).and_then(VecDeque::front);
            let done = Done::Boot(BootStep::Mended { log: id });
            out.extend(next.map(|kind| DiskOp { kind: kind.clone(), done }));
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
                self.mending.waiting.entry(id).or_default().push_front(kind);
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
        let Some(ops) = self.mending.waiting.get_mut(&id) else { return };
        ops.pop_front();
        match ops.front().cloned() {
            Some(kind) => out.push(DiskOp { kind, done: Done::Boot(BootStep::Mended { log: id }) }),
            None => drop(self.mending.waiting.remove(&id)),
        }
    }
}
