//! What the store lane does, and journal writes: one function per operation, each a few system
//! calls.

use crate::directories::{make_dir, rename_dir};
use crate::error::{failed, lost, refused};
use crate::files::{Files, Missing, Open, is_hint};
use crate::remove::{Removals, Started};
use crate::transfer::{self, STAGED_BYTES_MIN};
use crate::{links, os};
use rustix::fs::{AtFlags, FileType, FlockOperation, Mode, OFlags};
use rustix::fs::{flock, openat, renameat, statat, unlinkat};
use rustix::io::Errno;
use sordini_log::disk::{
    Data, DirName, DiskError, DiskErrorKind, DiskOk, DiskResult, Done, FileName, LogFile,
};
use sordini_log::disk::{DiskOp, OpKind, is_shared};
use std::fmt;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

/// An unsynced write to a segment goes through the page cache up to this size. A direct one would
/// keep the lane waiting for the device, and still leave both its ends in the cache.
pub(crate) const CACHED_WRITE_BYTES_MAX: u64 = 64 << 10;

/// A sync whose turn has come: it knows its file, whatever becomes of the name.
pub(crate) struct SyncJob {
    file: FileName,
    open: Arc<Open>,
    /// What is written before, and where.
    write: Option<(u64, Data)>,
    pub(crate) done: Done,
}

impl SyncJob {
    /// Whether it writes batches, for which responses wait.
    pub(crate) fn is_urgent(&self) -> bool {
        self.write.as_ref().is_some_and(|(_, data)| !data.is_empty())
    }

    /// Starts writing the file, so that the device gets the data of many syncs together.
    pub(crate) fn start_writeback(&self) {
        self.open.start_writeback();
    }

    /// Makes everything that was written to the file durable.
    pub(crate) fn run(self, files: &Files) -> (Done, DiskResult) {
        if let Some((at, data)) = &self.write {
            self.open.will_write();
            let cached = || transfer::write(&self.open.file, *at, data, false);
            if let Err(errno) = staged(&self.open, *at, data).unwrap_or_else(cached) {
                let what = format!("write {} bytes at {at} of", data.len());
                return (self.done, Err(failed(&what, &self.file.path(), errno)));
            }
        }
        let synced = self.open.sync().map_err(|errno| lost("sync", &self.file.path(), errno));
        let told = synced.and_then(|()| files.lost_error(&self.file).map_or(Ok(()), Err));
        (self.done, told.map(|()| DiskOk::Unit))
    }
}

/// What became of an operation.
pub(crate) enum Ran {
    /// It is over.
    Over(Done, DiskResult),
    /// It goes on in another thread, which will answer.
    Elsewhere,
    /// It goes on beside the lane.
    Syncing(SyncJob),
}

/// Runs an operation that is not a read.
pub(crate) fn run(files: &Files, removals: &Removals, op: DiskOp) -> Ran {
    let DiskOp { kind, done } = op;
    tracing::trace!(?done, kind = %Brief(&kind), "store");
    if let Some(file) = kind.syncs_beside().cloned() {
        let (open, write) = match kind {
            OpKind::Write { at, data, .. } => {
                (open_to_write(files, &file, at, &data), Some((at, data)))
            }
            _ => (files.open(&file, Missing::Error), None),
        };
        return match open {
            Ok(open) => Ran::Syncing(SyncJob { file, open, write, done }),
            Err(error) => Ran::Over(done, Err(error)),
        };
    }
    let result = match kind {
        OpKind::Create { file, len } => create(files, &file, len, |_| ()),
        OpKind::Write { file, data, sync: false, .. } if is_hint(&file) && data.is_empty() => {
            files.touch(&file)
        }
        OpKind::Write { file, at, data, sync } => write(files, &file, at, &data, sync),
        OpKind::Sync { .. } => unreachable!("it goes on beside the lane"),
        OpKind::Truncate { file, len } => truncate(files, &file, len),
        OpKind::Rename { from, to } => rename(files, &from, &to),
        OpKind::Recycle { from, to } => recycle(files, removals, &from, &to),
        OpKind::Link { from, to } => links::link(files, &from, &to),
        OpKind::RenameDir { from, to } => rename_dir(files, &from, &to),
        OpKind::Unlink { file } => unlink(files, removals, &file),
        OpKind::MakeDir { dir } => make_dir(files, &dir),
        OpKind::SyncDir { dir } => sync_dir(files, &dir),
        OpKind::RemoveDir { dir } => match removals.remove_dir(files, &dir, done) {
            Ok(Started::UnderWay) => return Ran::Elsewhere,
            Ok(Started::Gone) => Ok(()),
            Err(error) => Err(error),
        },
        OpKind::List { .. } | OpKind::Read { .. } | OpKind::Find { .. } => {
            unreachable!("reads have a lane of their own")
        }
    };
    Ran::Over(done, result.map(|()| DiskOk::Unit))
}

/// An operation without its bytes.
struct Brief<'a>(&'a OpKind);

impl fmt::Display for Brief<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            OpKind::Write { file, at, data, sync } => {
                write!(f, "Write {} at {at} len {} sync {sync}", file.path(), data.len())
            }
            other => write!(f, "{other:?}"),
        }
    }
}

/// Writes, and with `sync` makes all of the file durable.
pub(crate) fn write(
    files: &Files,
    name: &FileName,
    at: u64,
    data: &Data,
    sync_too: bool,
) -> Result<(), DiskError> {
    let open = write_unsynced(files, name, at, data)?;
    if sync_too { sync_written(files, name, &open) } else { Ok(()) }
}

/// Writes, and returns the file.
pub(crate) fn write_unsynced(
    files: &Files,
    name: &FileName,
    at: u64,
    data: &Data,
) -> Result<Arc<Open>, DiskError> {
    let open = open_to_write(files, name, at, data)?;
    if open.direct && matches!(data, Data::Slices(s) if !s.is_empty()) {
        let detail = format!("cannot write {}: journal writes must be whole blocks", name.path());
        return Err(refused(DiskErrorKind::Io, detail));
    }
    open.will_write();
    let plain = || transfer::write(&open.file, at, data, open.direct);
    let written = match name {
        FileName::Log(_, LogFile::Segment(_)) => {
            let direct = (data.len() > CACHED_WRITE_BYTES_MAX).then(|| staged(&open, at, data));
            direct.flatten().unwrap_or_else(|| plain().and_then(|()| open.pace(data.len())))
        }
        // Synced at once, a large checkpoint would hold up the journal.
        FileName::CheckpointNext => staged(&open, at, data).unwrap_or_else(plain),
        _ => plain(),
    };
    written.map_err(|errno| {
        failed(&format!("write {} bytes at {at} of", data.len()), &name.path(), errno)
    })?;
    Ok(open)
}

/// Makes all of a file durable that was just written.
pub(crate) fn sync_written(files: &Files, name: &FileName, open: &Open) -> Result<(), DiskError> {
    open.sync().map_err(|errno| failed("sync", &name.path(), errno))?;
    files.lost_error(name).map_or(Ok(()), Err)
}

/// Opens or creates a file. A log's file is replaced first if the write would change it under
/// another name.
fn open_to_write(
    files: &Files,
    name: &FileName,
    at: u64,
    data: &Data,
) -> Result<Arc<Open>, DiskError> {
    let open = files.open(name, Missing::Make)?;
    if !matches!(name, FileName::Log(..)) || data.is_empty() {
        return Ok(open);
    }
    let changed = links::would_change(&open.file, at, data);
    let Some(len) = changed.map_err(|errno| failed("read", &name.path(), errno))? else {
        return Ok(open);
    };
    links::detach(files, name, &open, len)?;
    files.open(name, Missing::Make)
}

/// Writes a long run past the page cache. `None` if it has to go through it.
fn staged(open: &Open, at: u64, data: &Data) -> Option<Result<(), Errno>> {
    let Data::Slices(slices) = data else { return None };
    let bypass = (data.len() >= STAGED_BYTES_MIN).then(|| open.bypass())??;
    // EINVAL: the device needs larger blocks than ours.
    Some(transfer::write_staged(&open.file, bypass, at, slices)).filter(|r| *r != Err(Errno::INVAL))
}

/// `wrote` is told the size of each write.
pub(crate) fn create(
    files: &Files,
    name: &FileName,
    len: u64,
    wrote: impl FnMut(u64),
) -> Result<(), DiskError> {
    let fail = |errno| failed(&format!("allocate {len} bytes for"), &name.path(), errno);
    #[allow(clippy::unnecessary_cast)] // the type depends on the platform
    let links = statat(files.root(), name.path(), AtFlags::empty()).map(|s| s.st_nlink as u64);
    if links.is_ok_and(is_shared) {
        unlinkat(files.root(), name.path(), AtFlags::empty()).map_err(fail)?;
        files.forget(name);
    }
    let open = files.open(name, Missing::Replace)?;
    open.will_write();
    if len > 0 {
        // All of it or an early "no space"; and in few pieces. The zeroes are written all the same,
        // because only bytes that were really written can later be overwritten and synced without a
        // change of metadata.
        os::allocate(&open.file, len).map_err(fail)?;
    }
    transfer::write_zeroes(&open.file, len, open.direct, wrote).map_err(fail)?;
    open.sync().map_err(|errno| failed("sync", &name.path(), errno))
}

fn truncate(files: &Files, name: &FileName, len: u64) -> Result<(), DiskError> {
    let open = match files.open(name, Missing::Error) {
        Err(e) if e.kind == DiskErrorKind::NotFound => return Ok(()),
        open => open?,
    };
    let fail = |errno| failed(&format!("truncate to {len} bytes"), &name.path(), errno);
    let metadata = open.file.metadata().map_err(os::errno).map_err(fail)?;
    if metadata.len() <= len {
        return Ok(());
    }
    if is_shared(metadata.nlink()) {
        return links::detach(files, name, &open, len);
    }
    open.will_write();
    rustix::fs::ftruncate(&open.file, len).map_err(fail)
}

fn rename(files: &Files, from: &FileName, to: &FileName) -> Result<(), DiskError> {
    let (source, target) = (from.path(), to.path());
    renameat(files.root(), source.as_str(), files.root(), target.as_str())
        .map_err(|errno| failed(&format!("rename to {target}"), &source, errno))?;
    files.renamed(from, to);
    Ok(())
}

fn recycle(
    files: &Files,
    removals: &Removals,
    from: &FileName,
    to: &FileName,
) -> Result<(), DiskError> {
    let (source, target) = (from.path(), to.path());
    let fail = |errno| failed(&format!("rename to {target}"), &source, errno);
    // A symbolic link leads to a file that somebody has moved elsewhere.
    #[allow(clippy::unnecessary_cast)] // the type depends on the platform
    let is_own = statat(files.root(), source.as_str(), AtFlags::SYMLINK_NOFOLLOW).is_ok_and(|s| {
        FileType::from_raw_mode(s.st_mode) == FileType::RegularFile && !is_shared(s.st_nlink as u64)
    });
    if !is_own || matches!(from, FileName::Log(dir, _) if files.is_foreign(dir).map_err(fail)?) {
        return unlink(files, removals, from);
    }
    // A backup locks the files that it has yet to copy. Ours keeps it away until the rename.
    let lock = openat(files.root(), source.as_str(), OFlags::RDWR | OFlags::CLOEXEC, Mode::empty());
    let is_pinned =
        |file| flock(file, FlockOperation::NonBlockingLockExclusive) == Err(Errno::AGAIN);
    if lock.as_ref().is_ok_and(is_pinned) {
        return unlink(files, removals, from);
    }
    renameat(files.root(), source.as_str(), files.root(), target.as_str()).map_err(fail)?;
    drop(lock);
    files.forget(to);
    // Only after the rename is it certain that nobody else will open the file by its old name.
    if files.was_in_use(from) { unlink(files, removals, to) } else { Ok(()) }
}

fn unlink(files: &Files, removals: &Removals, name: &FileName) -> Result<(), DiskError> {
    let path = name.path();
    if let FileName::Log(dir, _) = name
        && files.is_foreign(dir).map_err(|errno| failed("remove", &path, errno))?
    {
        return Ok(());
    }
    let large = removals.hold_if_large(files.root(), &path);
    let unlinked = unlinkat(files.root(), path.as_str(), AtFlags::empty());
    files.forget(name); // after it, for a reader may have opened the file just before
    match unlinked {
        Ok(()) => {
            removals.reclaim(large);
            Ok(())
        }
        Err(Errno::NOENT) => Ok(()),
        Err(errno) => Err(failed("remove", &path, errno)),
    }
}

fn sync_dir(files: &Files, dir: &DirName) -> Result<(), DiskError> {
    let fail = |errno| failed("sync directory", &dir.path(), errno);
    os::sync_all(&File::from(files.open_dir(dir).map_err(fail)?)).map_err(fail)
}
