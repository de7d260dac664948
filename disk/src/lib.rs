//! Real files behind the log's disk trait.
//!
//! What is written where and synced when is decided in `sordini-log`; this crate moves the bytes
//! and keeps the promises written at the head of `sordini_log::disk`. It adds none of its own
//! wisdom but this:
//!
//! - **Threads.** One for the journal, one for long paced writes, one for everything else that
//!   writes, one that deletes, a few that sync segments, a few that read. A hop to a thread and
//!   back costs about 40 us here, half a sync. So when the loop has nothing else to do it says
//!   `idle`, and a small journal write then runs on the loop's own thread.
//! - **Segments past the page cache.** A run of more than 64 KiB, or of 16 KiB if it is synced at once, is copied into aligned memory and written direct, but for
//!   the part of a block at either end; in a benchmark that moved three times the bytes, since
//!   the kernel neither finds pages for them nor throws them out again. Shorter runs go through the page cache,
//!   and on to the device every 512 KiB: one sync of many megabytes would hold up the journal's.
//! - **Lock, format, limits** of the data directory: [`OpenError`] says what is wrong and what to do.
//! - **Open files** are a table of the least recently used within the process's limit; no log's files are ever
//!   served under the name of another log.
//!
//! `O_DSYNC` and `RWF_DSYNC` are no faster than a write and `fdatasync` (`cargo bench -p
//! sordini-disk` compares them), so the lanes use `fdatasync`, whose promise is the
//! trait's: everything written to the file, not this write alone. The journal's thread does not
//! spin for its next group: with two cores that would take a core from the loop or from its
//! clients.
//!
//! Completions wait in a queue; [`RealDisk::completions`] drains it, and `wake` is called when it
//! has one to act on, from whichever thread that happens on.

mod background;
mod checked;
mod data_directory;
mod directories;
mod error;
mod files;
mod links;
mod os;
mod queue;
mod reader;
mod reads;
mod remove;
mod store;
mod store_lane;
mod transfer;

#[cfg(test)]
mod tests;

pub use data_directory::{BACKUP_MANIFEST, INCOMPLETE, OpenError, check_format};
pub use os::raise_open_files_limit;
pub use reader::{FileReader, Reply};

use checked::Pool;
use data_directory::{Lock, Upgrade};
use files::Files;
use queue::{Completions, Queue};
use reader::ReadJob;
use remove::Removals;
use sordini_log::disk::{
    Completion, Disk, DiskError, DiskErrorKind, DiskOk, DiskOp, DiskResult, Done, Lane, OpKind,
};
use sordini_log::format::MARKED;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use store::SyncJob;

/// Free space is asked for again after this time at the earliest.
const FREE_AGE_MAX: Duration = Duration::from_millis(100);
/// Segments synced at the same time where a sync is slow: there they share the file system's own
/// journal, so that a checkpoint which waits for a thousand of them waits a third of the time.
const SYNC_THREADS: usize = 8;
/// The same where a sync is fast: more get into each other's way, which costs CPU time under 1,000
/// partitions.
const FAST_SYNC_THREADS: usize = 2;
/// A sync that took longer was slow.
const SLOW_SYNC: Duration = Duration::from_millis(2);

/// What may be chosen.
#[derive(Clone, Debug)]
pub struct Options {
    /// Threads that read. At least 1.
    pub read_threads: usize,
    /// Threads that write large batches and sync segments, each with a buffer of up to 1 MiB. At
    /// least 1. Appends that sync together share one commit of the file system's journal.
    pub sync_threads: usize,
    /// Files held open at once, journal files aside; by default almost a quarter of the process's
    /// limit, between 56 and 4064.
    pub files_open_max: Option<usize>,
    /// Journal writes up to this many bytes may run on the calling thread; longer ones would keep
    /// the loop from its sockets. With 0, the default on macOS, none does.
    pub inline_bytes_max: u64,
    /// Whether the journal bypasses the page cache where the file system can.
    pub direct: bool,
}

impl Default for Options {
    fn default() -> Options {
        let inline_bytes_max = os::INLINE_BYTES_MAX;
        Options {
            read_threads: 2,
            sync_threads: SYNC_THREADS,
            files_open_max: None,
            inline_bytes_max,
            direct: true,
        }
    }
}

/// A data directory on a real file system.
pub struct RealDisk {
    shared: Arc<Shared>,
    /// Operations of one submission by lane; empty between submissions.
    sorted: [Vec<DiskOp>; 3],
    free: Option<(Instant, u64)>,
    size: Arc<AtomicU64>,
    threads: Vec<JoinHandle<()>>,
    inline_bytes_max: u64,
    descriptors: Descriptors,
    /// What must be done before the first change.
    upgrade: Option<Upgrade>,
    _lock: Lock,
}

/// File descriptors of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptors {
    /// How many there may be: the soft limit, raised; `u64::MAX` where there is none.
    pub limit: u64,
    /// How many of them the disk may hold at once for files of logs, both handles of each counted.
    /// Those of the journal, and a few that are open for a moment only, are not among them.
    pub disk: u64,
}

/// Is told how long a commit batch of the journal took to write, and then to sync.
pub type CommitTimer = Box<dyn Fn(Duration, Duration) + Send + Sync>;

/// What the threads share.
struct Shared {
    files: Files,
    journal: Queue<DiskOp>,
    /// What the journal has written so far.
    journal_bytes: AtomicU64,
    store: Queue<DiskOp>,
    background: Queue<DiskOp>,
    syncs: Queue<SyncJob>,
    /// Whether the last of them was slow.
    slow_sync: AtomicBool,
    removals: Removals,
    reads: Queue<ReadJob>,
    pool: Arc<Pool>,
    completions: Completions,
    timer: OnceLock<CommitTimer>,
}

impl RealDisk {
    /// Opens the data directory `dir`, making it where it is missing, and starts the threads. Also
    /// raises the process's soft limit of open files to its hard one.
    ///
    /// `wake` is called whenever the queue of completions gets one to act on; it must be cheap and must
    /// not call back into the disk.
    pub fn open(
        dir: &Path,
        options: Options,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> Result<RealDisk, OpenError> {
        RealDisk::open_in(MARKED, dir, options, wake)
    }

    /// The same for a program whose newest format has this number.
    fn open_in(
        newest: u32,
        dir: &Path,
        options: Options,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> Result<RealDisk, OpenError> {
        let (root, lock, upgrade) = data_directory::open(dir, newest)?;
        let limit = os::raise_open_files_limit();
        let share = (limit / 2).clamp(128, 8192) as usize;
        let held_max = Removals::descriptors(share);
        let open_max = options.files_open_max.unwrap_or((share - held_max) / 2);
        let descriptors = Descriptors { limit, disk: (2 * open_max + held_max) as u64 };
        let shared = Arc::new(Shared {
            files: Files::new(root, open_max, options.direct),
            journal: Queue::new(),
            journal_bytes: AtomicU64::new(0),
            store: Queue::new(),
            background: Queue::new(),
            syncs: Queue::new(),
            slow_sync: AtomicBool::new(false),
            removals: Removals::new(held_max),
            reads: Queue::new(),
            pool: Arc::default(),
            completions: Completions::new(wake),
            timer: OnceLock::new(),
        });
        let mut disk = RealDisk {
            shared,
            inline_bytes_max: options.inline_bytes_max,
            sorted: Default::default(),
            free: None,
            size: Arc::default(),
            threads: Vec::new(),
            descriptors,
            upgrade,
            _lock: lock,
        };
        let spawned = disk.spawn_all(options.sync_threads.max(1), options.read_threads.max(1));
        spawned.map_err(|e| OpenError::threads(dir, &e))?;
        Ok(disk)
    }

    /// The process's limit of open files and the disk's share of it, for whoever divides the rest.
    pub fn descriptors(&self) -> Descriptors {
        self.descriptors
    }

    /// Has `timer` called after each commit batch, on the thread that wrote it. It can be set once.
    pub fn time_commits(&self, timer: CommitTimer) {
        self.shared.timer.get_or_init(|| timer);
    }

    /// A handle for those who send record batches straight from a segment.
    pub fn reader(&self) -> FileReader {
        FileReader::new(self.shared.clone())
    }

    /// Moves the completions that have come to the end of `into`.
    pub fn completions(&mut self, into: &mut Vec<Completion>) {
        self.shared.completions.drain(into);
    }

    /// Bytes that may still be written to this file system by us: what the system said at most 100
    /// ms ago, less what was submitted since.
    pub fn free(&mut self) -> u64 {
        let now = Instant::now();
        if let Some((at, bytes)) = self.free
            && now.duration_since(at) < FREE_AGE_MAX
        {
            return bytes;
        }
        // A file system that cannot say keeps its last word, or counts as full.
        let last = self.free.map_or(0, |(_, bytes)| bytes);
        let bytes = rustix::fs::fstatvfs(self.shared.files.root()).map_or(last, |s| {
            self.size.store(s.f_blocks.saturating_mul(s.f_frsize), Ordering::Relaxed);
            s.f_bavail.saturating_mul(s.f_frsize)
        });
        self.free = Some((now, bytes));
        bytes
    }

    /// The size of the file system in bytes, which [`RealDisk::free`] keeps current; 0 if unknown.
    pub fn size(&self) -> Arc<AtomicU64> {
        self.size.clone()
    }

    /// Whether the file system has no free inodes, so that no file can be created.
    pub fn lacks_inodes(&self) -> bool {
        self.shared.lacks_inodes()
    }

    fn spawn_all(&mut self, sync_threads: usize, read_threads: usize) -> std::io::Result<()> {
        self.spawn("disk-journal", Shared::journal_thread)?;
        self.spawn("disk-store", Shared::store_thread)?;
        self.spawn("disk-background", Shared::background_thread)?;
        self.spawn("disk-remove", Shared::remove_thread)?;
        (0..sync_threads).try_for_each(|_| self.spawn("disk-sync", Shared::sync_thread))?;
        (0..read_threads).try_for_each(|_| self.spawn("disk-read", Shared::read_thread))
    }

    fn spawn(&mut self, name: &str, body: fn(&Shared)) -> std::io::Result<()> {
        let shared = self.shared.clone();
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || {
            let _guard = AbortOnPanic;
            body(&shared);
        })?;
        self.threads.push(thread);
        Ok(())
    }

    /// Gives a directory of an older format the newest number, before the first operation that
    /// changes it. Where that fails, the operations fail instead, and it is tried again before the
    /// next ones.
    fn upgrade(&mut self, ops: &mut Vec<DiskOp>) {
        let changes = |op: &DiskOp| {
            op.kind.lane() != Lane::Reads && !matches!(op.kind, OpKind::SyncDir { .. })
        };
        let Some(upgrade) = self.upgrade.take_if(|_| ops.iter().any(changes)) else { return };
        let Err(error) = upgrade.run(self.shared.files.root()) else { return };
        self.upgrade = Some(upgrade);
        for op in ops.extract_if(.., |op| changes(op)) {
            let error = DiskError { kind: DiskErrorKind::Io, detail: error.to_string() };
            self.shared.answer(op.done, Err(error));
        }
    }

    /// Whether these journal operations may run right here: all that came before them is done, and
    /// they are short.
    fn may_run_inline(&self, ops: &[DiskOp]) -> bool {
        let bytes = |op: &DiskOp| match &op.kind {
            OpKind::Write { data, .. } => data.len(),
            _ => 0,
        };
        let bytes = ops.iter().map(bytes).sum::<u64>().max(1);
        bytes <= self.inline_bytes_max && self.shared.journal.is_idle()
    }
}

impl Disk for RealDisk {
    fn submit(&mut self, ops: &mut Vec<DiskOp>, idle: bool) {
        if self.upgrade.is_some() {
            self.upgrade(ops);
        }
        if ops.is_empty() {
            return;
        }
        for op in ops.drain(..) {
            let lane = op.kind.lane();
            let takes = match &op.kind {
                OpKind::Write { data, .. } if lane == Lane::Store => data.len(),
                OpKind::Create { len, .. } => *len,
                _ => 0,
            };
            if let Some((_, free)) = &mut self.free {
                *free = free.saturating_sub(takes); // the system is asked again later
            }
            self.sorted[lane as usize].push(op);
        }
        self.shared.store.append(self.sorted[Lane::Store as usize].drain(..));
        let reads = self.sorted[Lane::Reads as usize].drain(..);
        self.shared.reads.append(reads.map(ReadJob::Op));
        let mut journal = std::mem::take(&mut self.sorted[Lane::Journal as usize]);
        if idle && self.may_run_inline(&journal) {
            for op in journal.drain(..) {
                let (done, result) = self.shared.journal_op(op);
                self.shared.answer(done, result);
            }
        } else {
            self.shared.journal.append(journal.drain(..));
        }
        self.sorted[Lane::Journal as usize] = journal;
    }
}

impl Drop for RealDisk {
    /// Runs what was submitted to its end, removals aside: those go on in the next life.
    fn drop(&mut self) {
        self.shared.journal.close();
        self.shared.store.close();
        self.shared.reads.close();
        for thread in self.threads.drain(..) {
            let _ = thread.join(); // a panic has aborted the process
        }
    }
}

impl Shared {
    fn journal_thread(&self) {
        while let Some(op) = self.journal.take() {
            let (done, result) = self.journal_op(op);
            let must_wake = self.completions.add(Completion { done, result });
            // Before the loop wakes up, so that it finds the lane idle.
            self.journal.finish();
            self.completions.wake(must_wake);
        }
    }

    fn remove_thread(&self) {
        self.removals.run(&self.files, |done, result| self.answer(done, result));
    }

    fn sync_thread(&self) {
        while let Some(job) = self.syncs.take() {
            let begun = Instant::now();
            let (done, result) = job.run(&self.files);
            self.slow_sync.store(begun.elapsed() > SLOW_SYNC, Ordering::Relaxed);
            self.completions.wake(self.completions.add_sync(self.completion(done, result)));
            self.syncs.finish();
        }
    }

    fn read_thread(&self) {
        while let Some(job) = self.reads.take() {
            match job {
                ReadJob::Op(op) => {
                    let result = reads::run(&self.files, &op);
                    self.answer(op.done, result);
                }
                ReadJob::Checked { range, reply } => {
                    reply(checked::read(&self.files, &self.pool, &range));
                }
            }
            self.reads.finish();
        }
    }

    fn journal_op(&self, op: DiskOp) -> (Done, DiskResult) {
        let OpKind::Write { file, at, data, sync } = op.kind else {
            unreachable!("only writes go to the journal's lane");
        };
        self.journal_bytes.fetch_add(data.len(), Ordering::Relaxed);
        let begun = Instant::now();
        let result = store::write_unsynced(&self.files, &file, at, &data).and_then(|open| {
            if sync {
                let written = Instant::now();
                store::sync_written(&self.files, &file, &open)?;
                if let (Done::Group(_), Some(timer)) = (op.done, self.timer.get()) {
                    timer(written - begun, written.elapsed());
                }
            }
            Ok(DiskOk::Unit)
        });
        (op.done, result)
    }

    fn lacks_inodes(&self) -> bool {
        // File systems without a fixed number of inodes report none at all.
        rustix::fs::fstatvfs(self.files.root()).is_ok_and(|s| s.f_files > 0 && s.f_favail == 0)
    }

    fn answer(&self, done: Done, result: DiskResult) {
        let must_wake = self.completions.add(self.completion(done, result));
        self.completions.wake(must_wake);
    }

    fn completion(&self, done: Done, mut result: DiskResult) -> Completion {
        if let Err(DiskError { kind: DiskErrorKind::Full, detail }) = &mut result
            && self.lacks_inodes()
        {
            detail.push_str(" (the file system has no free inodes)");
        }
        Completion { done, result }
    }
}

/// A disk thread that panics would leave the loop waiting for ever; and what it held is not to be
/// trusted.
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::abort();
        }
    }
}
