//! Sets records aside before a log deletes them, for an owner that cannot prove another copy.
//!
//! They get a directory with links to the log's segments, and one more segment with the batches
//! that are only in the journal. Its name has all the state, so the journal and the checkpoint know
//! nothing of it. Only the owner has it removed.

use super::{Note, Storage};
use crate::disk::{
    Data, DirName, DiskErrorKind, DiskOp, DiskResult, Done, FileName, LogFile, OpKind,
};
use crate::id::{LogDir, LogId, Offset};
use crate::io_errors::Purpose;
use crate::log::Log;
use crate::names::with_suffix;
use crate::time::{Mono, Now};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_marks::Mark;
use std::ops::Range;
use std::sync::Arc;

/// The most jobs on the disk at a time, apart from those that the journal waits for.
const JOBS_MAX: usize = 16;
/// The pause after a failed job, ms.
const RETRY_MS: u64 = 1000;
/// A new job is due at once, but after those that the journal waits for.
const QUEUED: Mono = Mono(1);

/// A log, and the number of one of its directories.
pub type AsideId = (LogId, u32);

/// A directory with records that were set aside: `PARTITION.LOG.NUMBER.TAG.FROM-TO-kept`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Aside {
    /// Unique in its data directory.
    pub id: AsideId,
    /// The name of the log's own directory, which may have been shortened.
    pub partition: Arc<str>,
    /// Opaque, from the owner.
    pub tag: u64,
    /// Its records. The files may have more, and fewer if a crash has interrupted them.
    pub offsets: Range<Offset>,
}

impl Aside {
    /// Its name in the data directory.
    pub fn name(&self) -> String {
        let ((log, number), Range { start, end }) = (self.id, &self.offsets);
        with_suffix(
            &self.partition,
            &format!(".{}.{number}.{}.{start}-{end}-kept", log.0, self.tag),
        )
    }

    /// `None` unless Sordini writes exactly this name.
    pub fn parse(name: &str) -> Option<Aside> {
        let mut parts = name.strip_suffix("-kept")?.rsplitn(5, '.');
        let (from, to) = parts.next()?.split_once('-')?;
        let tag = parts.next()?.parse().ok()?;
        let (number, log) = (parts.next()?.parse().ok()?, LogId(parts.next()?.parse().ok()?));
        let offsets = Offset(from.parse().ok()?)..Offset(to.parse().ok()?);
        let aside = Aside { id: (log, number), partition: parts.next()?.into(), tag, offsets };
        (aside.name() == name && !aside.offsets.is_empty()).then_some(aside)
    }

    /// It belongs to no log, so that its removal closes none of the log's files.
    fn dir(&self) -> LogDir {
        LogDir { name: self.name().into(), log: LogId(u64::MAX) }
    }

    /// The operations that create it, in their order.
    fn creation(&self, log: &Log) -> Vec<OpKind> {
        let (dir, Range { start, end }) = (self.dir(), self.offsets.clone());
        let file = |base: Offset| FileName::Log(dir.clone(), LogFile::Segment(base.into()));
        let mut ops = vec![OpKind::MakeDir { dir: DirName::Log(dir.clone()) }];
        let written = log.written.min(end);
        for segment in log.segments.iter().filter(|s| s.base.max(start) < s.next.min(written)) {
            let from = log.file(LogFile::Segment(segment.name()));
            if log.file_synced < segment.next.min(written) {
                ops.push(OpKind::Sync { file: from.clone() });
            }
            ops.push(OpKind::Link { from, to: file(segment.base) });
        }
        let unwritten = log.cache.from(log.written.max(start)).take_while(|batch| batch.base < end);
        let mut unwritten = unwritten.filter(|batch| !batch.bytes.is_empty()).peekable();
        if let Some(file) = unwritten.peek().map(|first| file(first.base)) {
            let data = Data::Slices(unwritten.map(|batch| batch.bytes.clone()).collect());
            ops.push(OpKind::Write { file, at: 0, data, sync: true });
        }
        ops.extend([DirName::Log(dir), DirName::Root].map(|dir| OpKind::SyncDir { dir }));
        ops
    }
}

/// All such directories.
#[derive(Clone, Debug, Default)]
pub(super) struct Asides {
    /// With the truncations and rewrites that their log had seen, if this process has made them.
    dirs: BTreeMap<AsideId, (Aside, Option<(u32, u32)>)>,
    jobs: BTreeMap<AsideId, Job>,
    /// The jobs that wait for their turn, and from when on.
    queue: BTreeSet<(Mono, AsideId)>,
    /// Those that the journal waits for.
    blocking: BTreeSet<AsideId>,
    /// Above every number that this process has seen.
    next_number: u32,
}

/// The creation or removal of a directory. After an error, all of it is repeated.
#[derive(Clone, Debug, Default)]
struct Job {
    ops: Vec<OpKind>,
    is_removal: bool,
    /// The operations in flight.
    left: usize,
    has_failed: bool,
    has_warned: bool,
}

impl Asides {
    /// Those among the entries of the data directory.
    pub fn found(names: &BTreeSet<String>) -> Asides {
        let all = names.iter().filter_map(|name| Aside::parse(name));
        let dirs: BTreeMap<_, _> = all.map(|aside| (aside.id, (aside, None))).collect();
        let next_number = dirs.keys().map(|id| id.1.wrapping_add(1)).max().unwrap_or(1);
        Asides { dirs, next_number, ..Asides::default() }
    }

    pub fn deadline(&self) -> Option<Mono> {
        let (due, id) = self.queue.first()?;
        (self.jobs.len() - self.queue.len() < JOBS_MAX || self.blocking.contains(id))
            .then_some(*due)
    }

    /// Whether a job may still need a log's files.
    pub fn is_pending(&self, log: LogId) -> bool {
        self.jobs.range((log, 0)..=(log, u32::MAX)).any(|(_, job)| !job.is_removal)
    }

    pub fn submit(&mut self, now: Mono, out: &mut Vec<DiskOp>) {
        while self.deadline().is_some_and(|due| due <= now)
            && let Some((_, id)) = self.queue.pop_first()
        {
            let job = self.jobs.get_mut(&id).expect("it was queued");
            (job.left, job.has_failed) = (job.ops.len(), false);
            out.extend(job.ops.iter().map(|kind| {
                let syncs = kind.syncs_beside().is_some() || matches!(kind, OpKind::SyncDir { .. });
                DiskOp { kind: kind.clone(), done: Done::Aside { log: id.0, number: id.1, syncs } }
            }));
        }
    }

    fn begin(&mut self, id: AsideId, job: Job) {
        self.jobs.insert(id, job);
        self.queue.insert((QUEUED, id));
    }
}

impl Storage {
    /// Sets the records below `end` aside, and returns whether that is durable. Until then, the
    /// caller repeats it and deletes none of them.
    pub fn set_aside(&mut self, log: LogId, end: Offset, tag: u64) -> bool {
        if self.asides.is_pending(log) {
            return false;
        }
        self.aside_of(log, end, tag).is_none_or(|id| !self.asides.jobs.contains_key(&id))
    }

    /// The same for a caller that deletes them at once. The whole journal waits meanwhile.
    pub fn set_aside_now(&mut self, log: LogId, end: Offset, tag: u64) {
        if let Some(id) =
            self.aside_of(log, end, tag).filter(|id| self.asides.jobs.contains_key(id))
        {
            self.asides.blocking.insert(id);
            if self.asides.queue.remove(&(QUEUED, id)) {
                self.asides.queue.insert((Mono(0), id));
            }
            self.journal.is_held = true;
        }
    }

    /// The directories with records that were set aside, unless they are being removed.
    pub fn asides(&self) -> impl Iterator<Item = &Aside> {
        self.asides.dirs.values().map(|(aside, _)| aside)
    }

    /// Their number.
    pub fn aside_count(&self) -> usize {
        self.asides.dirs.len()
    }

    /// One of them, once it is written.
    pub fn aside(&self, id: AsideId) -> Option<&Aside> {
        let aside = self.asides.dirs.get(&id).map(|(aside, _)| aside);
        aside.filter(|_| !self.asides.jobs.contains_key(&id))
    }

    /// Removes one that is written.
    pub fn remove_aside(&mut self, id: AsideId) {
        let dir = DirName::Log(self.aside(id).expect("it is written").dir());
        self.asides.dirs.remove(&id);
        let ops = vec![OpKind::RemoveDir { dir }];
        self.asides.begin(id, Job { ops, is_removal: true, ..Job::default() });
    }

    /// Finds or begins a directory with a log's records below `end`, if it has any.
    fn aside_of(&mut self, id: LogId, end: Offset, tag: u64) -> Option<AsideId> {
        let log = self.log(id);
        let (offsets, state) = (log.start..end.min(log.end), Some((log.cut, log.round)));
        if offsets.is_empty() {
            return None;
        }
        let mut own = self.asides.dirs.range((id, 0)..=(id, u32::MAX));
        let known = own.find(|(_, (aside, of))| *of == state && offsets.end <= aside.offsets.end);
        if let Some((id, _)) = known {
            return Some(*id);
        }
        let (id, partition) = ((id, self.asides.next_number), log.dir.name.clone());
        let aside = Aside { id, partition, tag, offsets };
        let ops = aside.creation(log);
        self.asides.next_number = id.1.wrapping_add(1);
        self.asides.begin(id, Job { ops, ..Job::default() });
        self.asides.dirs.insert(id, (aside, state));
        self.marks.mark(Mark::RecordsSetAside);
        Some(id)
    }

    /// An operation of a job has completed.
    pub(super) fn aside_done(
        &mut self,
        now: Now,
        (id, syncs): (AsideId, bool),
        result: &DiskResult,
        notes: &mut Vec<Note>,
    ) {
        match result {
            Err(e) if syncs && e.kind == DiskErrorKind::Io => {
                _ = self.failed(now, Purpose::Store, e, notes)
            }
            // The directory could not be made, which has been handled.
            Err(e) if e.kind == DiskErrorKind::NotFound => {}
            _ => self.cleanup_done(now, result, notes),
        }
        let Asides { dirs, jobs, queue, blocking, .. } = &mut self.asides;
        let job = jobs.get_mut(&id).expect("it has operations in flight");
        (job.left, job.has_failed) = (job.left - 1, job.has_failed || result.is_err());
        if let Err(e) = result
            && !job.is_removal
            && !std::mem::replace(&mut job.has_warned, true)
        {
            notes.push(Note::Warning(format!(
                "{e}: records that may have no other copy cannot be set aside, and replication \
                 waits for that; free some space, or check the permissions"
            )));
        }
        if job.left > 0 {
            return;
        }
        // Once a log is truncated, its files may have other records.
        let is_wanted = self.logs.get(&id.0).is_some_and(|log| {
            let state = dirs.get(&id).and_then(|(_, state)| *state);
            blocking.contains(&id) || state == Some((log.cut, log.round))
        });
        if job.has_failed && (job.is_removal || is_wanted) {
            queue.insert((now.mono.after_ms(RETRY_MS), id));
            return;
        }
        jobs.remove(&id);
        blocking.remove(&id);
        self.journal.is_held &= !blocking.is_empty();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::NAME_MAX;

    #[test]
    fn a_name_has_the_whole_state() {
        let aside = |partition: &str| Aside {
            id: (LogId(17), 2),
            partition: partition.into(),
            tag: 1,
            offsets: Offset(5)..Offset(900),
        };
        assert_eq!(aside("a.b-0").name(), "a.b-0.17.2.1.5-900-kept");
        assert_eq!(Aside::parse("a.b-0.17.2.1.5-900-kept"), Some(aside("a.b-0")));
        let long = aside(&format!("{}-0", "t".repeat(249))).name();
        assert_eq!(
            Aside::parse(&long).map(|one| (one.id, one.name())),
            Some(((LogId(17), 2), long))
        );
        assert_eq!(aside(&"t".repeat(255)).name().len(), NAME_MAX);
        for other in
            ["a-0.17.2.1.5-900-kept-0", "a-0.17.02.1.5-900-kept", "a-0.17.2.1.9-5-kept", "a-kept"]
        {
            assert_eq!(Aside::parse(other), None, "{other}");
        }
    }
}
