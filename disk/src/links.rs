//! Files with more than one name, as `cp -al` and backup tools make them.
//!
//! Before the bytes of such a file are truncated or changed, a copy takes over Sordini's name. The
//! other names keep the original. That happens after a crash or a leader change, to the active
//! segment; appending and unlinking need no copy.

use crate::error::{failed, lost};
use crate::files::{Files, Missing, Open};
use crate::{os, transfer};
use rustix::fs::{AtFlags, Mode, OFlags, linkat, renameat, unlinkat};
use rustix::io::Errno;
use sordini_log::disk::{Data, DiskError, DiskErrorKind, FileName, is_shared};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;

/// The name of an unfinished copy. If a crash leaves one, it goes with the next copy or with its
/// directory.
pub(crate) const COPY: &str = ".sordini-copy";

/// Bytes copied at once.
const CHUNK_BYTES: u64 = 1 << 20;

/// The length of a shared file, if this write would change bytes that it has.
pub(crate) fn would_change(file: &File, at: u64, data: &Data) -> Result<Option<u64>, Errno> {
    let Data::Slices(slices) = data else { return Ok(None) };
    let metadata = file.metadata().map_err(os::errno)?;
    if !is_shared(metadata.nlink()) {
        return Ok(None);
    }
    // Recovery rewrites the last block of every log, usually with the same bytes.
    let old = transfer::read(file, at, data.len(), false)?;
    let differs = old.iter().zip(slices.iter().flatten()).any(|(old, new)| old != new);
    Ok(differs.then_some(metadata.len()))
}

/// Durably replaces `name` by a copy of its first `len` bytes.
pub(crate) fn detach(
    files: &Files,
    name: &FileName,
    open: &Open,
    len: u64,
) -> Result<(), DiskError> {
    let path = name.path();
    let fail = |errno| failed("copy the hard-linked file", &path, errno);
    // The caller may only be cleaning up, so the file's next sync reports these errors too.
    let fail_sync = |errno| files.remember_lost(name, lost("sync", &path, errno));
    open.sync().map_err(fail_sync)?;
    let dir = files.open_dir(&name.dir()).map_err(fail)?;
    copy_to(files, (open, len), &dir, &path).map_err(fail)?;
    files.forget(name);
    os::sync_all(&File::from(dir)).map_err(fail_sync)
}

/// Gives a file a second name.
pub(crate) fn link(files: &Files, from: &FileName, to: &FileName) -> Result<(), DiskError> {
    let open = match files.open(from, Missing::Error) {
        Err(e) if e.kind == DiskErrorKind::NotFound => return Ok(()),
        open => open?,
    };
    let (source, target) = (from.path(), to.path());
    let copy = || {
        let len = open.file.metadata().map_err(os::errno)?.len();
        copy_to(files, (&open, len), &files.open_dir(&to.dir())?, &target)
    };
    // A symbolic link leads to a file that somebody has moved elsewhere.
    match linkat(files.root(), &source, files.root(), &target, AtFlags::SYMLINK_FOLLOW) {
        Ok(()) | Err(Errno::EXIST) => Ok(()),
        // Not every file system has links, and a partition may be on one of its own.
        Err(Errno::PERM | Errno::OPNOTSUPP | Errno::NOSYS | Errno::XDEV | Errno::MLINK) => copy(),
        Err(errno) => Err(errno),
    }
    .map_err(|errno| failed(&format!("link {target} to"), &source, errno))
}

/// Gives `path` in `dir` to a synced copy of the first `len` bytes of a file.
fn copy_to(
    files: &Files,
    (open, len): (&Open, u64),
    dir: &OwnedFd,
    path: &str,
) -> Result<(), Errno> {
    let (_, base) = path.rsplit_once('/').expect("every file lies in a directory");
    let discard = || _ = unlinkat(dir, COPY, AtFlags::empty());
    discard();
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let target = files.open_at(dir, COPY, flags, Mode::from_raw_mode(0o640))?;
    copy(open, &File::from(target), len)
        .and_then(|()| renameat(dir, COPY, dir, base))
        .inspect_err(|_| discard())
}

fn copy(from: &Open, to: &File, len: u64) -> Result<(), Errno> {
    for at in (0..len).step_by(CHUNK_BYTES as usize) {
        let bytes = transfer::read(&from.file, at, CHUNK_BYTES.min(len - at), from.direct)?;
        transfer::write(to, at, &Data::Slices([bytes].into_iter().collect()), false)?;
    }
    os::sync_data(to)
}
