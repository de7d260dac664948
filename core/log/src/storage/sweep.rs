//! Looking for leftovers of an earlier life, while serving: one listing at a time, and that of a
//! log whose name a deleted one holds once that is gone, or of one whose directory did not say
//! whose it is. What could not be removed, because of an error or a full disk (a file system
//! that copies on write needs space even for that), is looked for again later.
//!
//! Directories that end in `.<id>-delete` are removed. In a log's directory, segment files that
//! nobody names (created after the checkpoint that recovery started from, or dropped shortly before
//! the crash) are unlinked, and the last segment is cut to what the checkpoint vouches for. Other
//! people's files are left alone. A log that is written before its turn cuts its own leftovers
//! ([`crate::writer`]).

use super::remove::Removals;
use crate::SegmentName;
use crate::disk::{
    BLOCK_BYTES, DirEntry, DirName, DiskErrorKind, DiskOk, DiskOp, DiskResult, Done, LogFile,
    OpKind, SweepStep,
};
use crate::id::{LogDir, LogId};
use crate::log::Log;
use crate::segment::Segment;
use crate::time::{Mono, Now};
use crate::tracked::Tracked;
use crate::writer::{DirectoryOwner, DirectoryState, Stale};
use sordini_btree::{BTreeMap, BTreeSet};

/// Where the sweep is.
#[derive(Clone, Debug, Default)]
pub(super) struct Sweep {
    /// The directory that is being listed.
    listing: Option<SweepStep>,
    /// Logs whose directories are to be listed.
    todo: BTreeSet<LogId>,
    /// Everything is looked through again then.
    again: Option<Mono>,
    /// Consecutive retries after errors, and when the last was due.
    retries: (u32, Mono),
}

/// How long leftovers wait that could not be removed.
const RETRY_MS: u64 = 5000;
/// After so many retries an error counts as permanent, and is retried every [`SLOW_RETRY_MS`].
const QUICK_RETRIES: u32 = 24;
const SLOW_RETRY_MS: u64 = 600_000;

impl Sweep {
    /// When [`Sweep::repeat`] is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.again
    }

    /// Something could not be removed for want of space.
    pub fn later(&mut self, now: Now) {
        self.again.get_or_insert(now.mono.after_ms(RETRY_MS));
    }

    /// Something could not be removed because of an error, which may last.
    pub fn back_off(&mut self, now: Now) {
        let (count, last) = self.retries;
        let count = if now.mono < last.after_ms(SLOW_RETRY_MS) { count } else { 0 };
        let due = now.mono.after_ms(if count < QUICK_RETRIES { RETRY_MS } else { SLOW_RETRY_MS });
        (self.again, self.retries) = (Some(due), (count.saturating_add(1), due));
    }

    /// Looks through everything again if it is time, and returns whether it was.
    pub fn repeat(&mut self, now: Now, logs: &mut Tracked<Log>, out: &mut Vec<DiskOp>) -> bool {
        if self.again.take_if(|at| *at <= now.mono).is_none() {
            return false;
        }
        let has_home =
            |log: &&mut Log| log.writer.directory == DirectoryState::Made || log.writer.found;
        logs.values_mut().filter(has_home).for_each(|log| log.writer.unswept = true);
        self.start(logs, out);
        true
    }

    /// Begins with the data directory.
    pub fn start(&mut self, logs: &BTreeMap<LogId, Log>, out: &mut Vec<DiskOp>) {
        let unswept = logs.iter().filter(|(_, log)| log.writer.unswept);
        self.todo = unswept.map(|(id, _)| *id).collect();
        self.list(DirName::Root, SweepStep::Root, out);
    }

    /// Lists the next directory, if none is being listed.
    pub fn next(
        &mut self,
        logs: &BTreeMap<LogId, Log>,
        removals: &Removals,
        out: &mut Vec<DiskOp>,
    ) {
        if self.listing.is_some() {
            return;
        }
        let mut from = LogId(0);
        while let Some(&id) = self.todo.range(from..).next() {
            from = LogId(id.0 + 1);
            let log = logs.get(&id).filter(|log| log.writer.unswept);
            // While a deleted log may hold the name, what is there may be that one's.
            if log.is_some_and(|log| removals.hold_name(&log.dir.name)) {
                continue;
            }
            // Nothing is cut in a directory that does not say whose it is.
            if log.is_some_and(|log| log.writer.owner != DirectoryOwner::Good) {
                continue;
            }
            self.todo.remove(&id);
            // One that was deleted meanwhile has nothing left to find.
            if let Some(log) = log {
                return self.list(DirName::Log(log.dir.clone()), SweepStep::Log(id), out);
            }
        }
    }

    fn list(&mut self, dir: DirName, step: SweepStep, out: &mut Vec<DiskOp>) {
        self.listing = Some(step);
        out.push(DiskOp { kind: OpKind::List { dir }, done: Done::Sweep(step) });
    }

    /// A directory was listed: removes what nobody names. Returns its entries, unless the disk did
    /// not give them; a later sweep looks again then.
    pub fn done(
        &mut self,
        step: SweepStep,
        result: DiskResult,
        logs: &mut Tracked<Log>,
        removals: &Removals,
        out: &mut Vec<DiskOp>,
    ) -> Option<Vec<DirEntry>> {
        self.listing = None;
        let exists = result.is_ok();
        let entries = match result {
            Ok(DiskOk::Entries(entries)) => entries,
            Err(e) if e.kind == DiskErrorKind::NotFound => Vec::new(),
            _ => return None,
        };
        match step {
            SweepStep::Root => sweep_root(&entries, removals, out),
            SweepStep::Log(id) => {
                if let Some(log) = logs.get_mut(&id) {
                    log.writer.found |= exists;
                    sweep_log(log, &entries, out);
                }
            }
        }
        Some(entries)
    }
}

fn sweep_root(entries: &[DirEntry], removals: &Removals, out: &mut Vec<DiskOp>) {
    let deleted =
        entries.iter().filter(|e| e.is_dir).filter_map(|e| LogDir::parse_deleted(&e.name));
    for dir in deleted.filter(|dir| !removals.contains(dir.log)) {
        let kind = OpKind::RemoveDir { dir: DirName::Deleted(dir) };
        out.push(DiskOp { kind, done: Done::Nothing });
    }
}

/// Whether a cleaning may be writing a segment, or has written it. One that a crash interrupted
/// may have left files of the same round.
fn is_of_cleaning(log: &Log, name: SegmentName) -> bool {
    name.round() > 0 && name.round() == log.round && (log.is_cleaned || log.cleaned.is_some())
}

/// Whether a listing has files that can be judged only after the log's cleaning.
pub(super) fn is_postponed(log: &Log, entries: &[DirEntry]) -> bool {
    let files = entries.iter().filter_map(|entry| LogFile::parse(&entry.name));
    files.filter_map(segment_of).any(|name| is_of_cleaning(log, name))
}

fn segment_of(file: LogFile) -> Option<SegmentName> {
    match file {
        LogFile::Segment(name)
        | LogFile::Index(name)
        | LogFile::TimeIndex(name)
        | LogFile::TxnIndex(name) => Some(name),
        _ => None,
    }
}

fn sweep_log(log: &mut Log, entries: &[DirEntry], out: &mut Vec<DiskOp>) {
    if !std::mem::take(&mut log.writer.unswept) {
        return;
    }
    let mut ops = Vec::new();
    for entry in entries.iter().filter(|entry| !entry.is_dir) {
        let Some(file) = LogFile::parse(&entry.name) else { continue };
        let Some(name) = segment_of(file) else { continue };
        let base = name.base();
        if is_of_cleaning(log, name) {
            continue;
        }
        if log.replaced.contains(&name) || log.pinned.contains(&name) {
            continue; // it has its time
        }
        let known = log.segments.binary_search_by_key(&name, Segment::name).is_ok();
        // A segment that nobody has begun to write would otherwise inherit what the file holds.
        let begun = base < log.written || base == log.written && log.writer.overshoots();
        if !known {
            ops.push(OpKind::Unlink { file: log.file(file) });
            continue;
        }
        log.writer.lays(base);
        if !begun {
            ops.push(OpKind::Truncate { file: log.file(file), len: 0 });
        } else if let Some(len) = needed_bytes(log, file).filter(|len| *len < entry.len) {
            ops.push(OpKind::Truncate { file: log.file(file), len });
        }
    }
    // A piece under way begins with this cut, and may have written behind it by now. The next one
    // repeats it, for this one may not succeed.
    if !log.writer.busy()
        && let Some(stale) = &log.writer.stale
    {
        // Between two blocks: nothing says that the last one it believes might have to be mended.
        let bytes = stale.bytes.next_multiple_of(BLOCK_BYTES as u64);
        log.cut_files(&Stale { bytes, ..*stale }, &mut ops);
    }
    out.extend(ops.into_iter().map(|kind| DiskOp { kind, done: Done::Nothing }));
}

/// The most that a segment file needs, if that is certain. A recycled file is longer if its
/// truncation failed, or was undone by a power loss.
fn needed_bytes(log: &Log, file: LogFile) -> Option<u64> {
    let LogFile::Segment(name) = file else { return None };
    if let Some(recycled) = log.writer.recycled.filter(|file| name == file.segment.into()) {
        return recycled.final_len();
    }
    let index = log.segments.binary_search_by_key(&name, Segment::name).ok()?;
    let segment = log.segments[index];
    let is_closed = index + 1 < log.segments.len() && segment.next <= log.file_synced;
    // A recovery may yet need the batches that were truncated or lost.
    let is_final = log.vague.is_none() && !log.faulty.touches(segment.base, segment.next);
    (is_closed && is_final).then(|| segment.bytes.next_multiple_of(BLOCK_BYTES as u64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::DiskError;
    use crate::id::Offset;
    use crate::segment::LogConfig;
    use crate::time::Wall;
    use std::sync::Arc;

    const NOW: Now = Now { mono: Mono(0), wall: Wall(0), disk_free: 0 };

    /// A log whose segments begin at 0, 10 and 20, written up to 10.
    fn log() -> Log {
        let dir = LogDir { name: Arc::from("a-0"), log: LogId(1) };
        let mut log = Log::new(dir, [1; 16], 0, LogConfig::default());
        let segment = |base| Segment { bytes: 100, ..Segment::new(Offset(base), Wall(0)) };
        log.segments = vec![segment(0), segment(10), segment(20)];
        (log.written, log.end) = (Offset(10), Offset(20));
        log.writer.unswept = true;
        log
    }

    /// What is done about a file of the log's directory.
    fn fate(log: &Log, name: &str) -> &'static str {
        let entries = [DirEntry { name: name.into(), is_dir: false, len: 100 }];
        let mut out = Vec::new();
        sweep_log(&mut log.clone(), &entries, &mut out);
        match &out[..] {
            [] => "left",
            [DiskOp { kind: OpKind::Unlink { file }, .. }] if file.path().ends_with(name) => "gone",
            [DiskOp { kind: OpKind::Truncate { file, len: 0 }, .. }]
                if file.path().ends_with(name) =>
            {
                "emptied"
            }
            other => panic!("{name}: {other:?}"),
        }
    }

    #[test]
    fn files_that_nobody_names_go_and_those_that_nobody_has_begun_are_emptied() {
        let log = log();
        for (base, log_file) in [(0, "left"), (10, "emptied"), (20, "emptied"), (30, "gone")] {
            for kind in ["log", "index", "timeindex", "txnindex"] {
                assert_eq!(fate(&log, &format!("{base:020}.{kind}")), log_file, "{base} {kind}");
            }
        }
        for name in ["partition.metadata", "30.log", "00000000000000000030.txt", "notes"] {
            assert_eq!(fate(&log, name), "left", "{name} is none of ours");
        }
        let swept = Log { writer: Default::default(), ..log };
        assert_eq!(fate(&swept, "00000000000000000030.log"), "left", "once is enough");
    }

    #[test]
    fn what_a_cleaning_writes_or_has_replaced_has_its_time() {
        let name = |round| format!("00000000000000000030.{round}.log");
        let cleaned = Log { round: 2, is_cleaned: true, ..log() };
        assert_eq!(fate(&cleaned, &name(2)), "left");
        assert_eq!(fate(&cleaned, &name(1)), "gone", "an earlier one was given up");
        let of_former_life = Log { round: 2, ..log() };
        assert_eq!(fate(&of_former_life, &name(2)), "gone");
        let never = Log { is_cleaned: true, ..log() };
        assert_eq!(fate(&never, "00000000000000000030.log"), "gone");
        let replaced = Log { replaced: vec![Offset(30).into()], ..log() };
        assert_eq!(fate(&replaced, "00000000000000000030.log"), "left");
    }

    #[test]
    fn a_directory_that_cannot_be_listed_is_not_taken_for_an_empty_one() {
        let listed = |kind| {
            let mut logs = Tracked::from(BTreeMap::from([(LogId(1), log())]));
            let result = Err(DiskError { kind, detail: "list".into() });
            let (step, removals) = (SweepStep::Log(LogId(1)), Removals::default());
            let mut sweep = Sweep::default();
            let entries = sweep.done(step, result, &mut logs, &removals, &mut Vec::new());
            (entries.map(|entries| entries.len()), logs[&LogId(1)].writer.unswept)
        };
        assert_eq!(listed(DiskErrorKind::NotFound), (Some(0), false));
        assert_eq!(listed(DiskErrorKind::Io), (None, true));
    }

    #[test]
    fn what_a_full_disk_kept_is_looked_for_again_in_every_directory_there_may_be() {
        let (mut sweep, mut out) = (Sweep::default(), Vec::new());
        let with = |directory, found| {
            let mut log = log();
            (log.writer.directory, log.writer.found, log.writer.unswept) =
                (directory, found, false);
            log
        };
        let mut logs = Tracked::from(BTreeMap::from([
            (LogId(1), with(DirectoryState::Made, false)),
            (LogId(2), with(DirectoryState::Missing, true)),
            (LogId(3), with(DirectoryState::Missing, false)),
        ]));
        assert_eq!(sweep.deadline(), None);
        sweep.later(NOW);
        let due = NOW.mono.after_ms(RETRY_MS);
        sweep.later(Now { mono: due, ..NOW });
        assert_eq!(sweep.deadline(), Some(due), "the first one counts");
        sweep.repeat(Now { mono: Mono(due.0 - 1), ..NOW }, &mut logs, &mut out);
        assert!(out.is_empty());
        sweep.repeat(Now { mono: due, ..NOW }, &mut logs, &mut out);
        assert!(matches!(&out[..], [DiskOp { kind: OpKind::List { dir: DirName::Root }, .. }]));
        let unswept: Vec<_> =
            logs.iter().filter(|(_, l)| l.writer.unswept).map(|l| l.0.0).collect();
        assert_eq!((unswept, sweep.deadline()), (vec![1, 2], None));
    }
}
