//! Creating and renaming the directories of logs, among entries that are not Sordini's.

use crate::error::failed;
use crate::files::{Files, dir_path};
use crate::reads;
use rustix::fs::{AtFlags, Mode, mkdirat, renameat, statat, unlinkat};
use rustix::io::Errno;
use sordini_log::LogDir;
use sordini_log::disk::{DirName, DiskError, LogFile};
use std::fs::File;

pub(crate) fn make_dir(files: &Files, dir: &DirName) -> Result<(), DiskError> {
    let fail = |errno| failed("create directory", &dir.path(), errno);
    let path = dir_path(dir).map_err(fail)?;
    let make = || mkdirat(files.root(), path.as_str(), Mode::from_raw_mode(0o750));
    match (make(), dir) {
        (Err(Errno::EXIST), DirName::Log(log)) if displace(files, log).map_err(fail)? => make(),
        (Err(Errno::EXIST), _) => files.open_dir(dir).map(drop),
        (made, _) => made,
    }
    .map_err(fail)
}

/// Renames a foreign entry that has the log's name, and returns whether there was one. The journal
/// already names the directory, so the log cannot take another.
fn displace(files: &Files, log: &LogDir) -> Result<bool, Errno> {
    let (root, name) = (files.root(), &*log.name);
    // Another spelling may be a live log's directory.
    if !files.is_foreign(log)? || !files.has_exactly(name)? {
        return Ok(false);
    }
    for target in (1..).map(|attempt| log.displaced_name(attempt)) {
        match statat(root, &target, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(_) => continue,
            Err(Errno::NOENT) => renameat(root, name, root, &target)?,
            Err(errno) => return Err(errno),
        }
        tracing::warn!("renamed the foreign entry {name} to {target}: a partition needs its name");
        break;
    }
    Ok(true)
}

pub(crate) fn rename_dir(files: &Files, from: &DirName, to: &DirName) -> Result<(), DiskError> {
    let fail = |errno| failed(&format!("rename to {}", to.path()), &from.path(), errno);
    let (source, target) = (dir_path(from).map_err(fail)?, dir_path(to).map_err(fail)?);
    // Recovery may repeat the deletion of a topic after its name was given to another one.
    if let DirName::Log(dir) = from
        && files.is_foreign(dir).map_err(fail)?
    {
        return Ok(());
    }
    let renamed = match renameat(files.root(), source.as_str(), files.root(), target.as_str()) {
        // A mount point, or a directory in a container image's layer, can never be renamed.
        Err(Errno::BUSY | Errno::XDEV) if matches!(to, DirName::Deleted(_)) => empty(files, from),
        renamed => renamed,
    };
    // After it: whoever opens a file under the old name meanwhile must not keep it.
    if let DirName::Log(dir) | DirName::Deleted(dir) = from {
        files.forget_log(dir.log);
    }
    match renamed {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(errno) => Err(fail(errno)),
    }
}

/// Durably removes a deleted log's files in place, so that another log can use the directory.
fn empty(files: &Files, name: &DirName) -> Result<(), Errno> {
    let dir = files.open_dir(name)?;
    let mut entries = reads::entries(&dir)?;
    entries.retain(|entry| entry.is_log_file());
    // `partition.metadata` goes last: after a crash it tells recovery which log the rest is from.
    entries.sort_by_key(|entry| LogFile::parse(&entry.name) == Some(LogFile::Metadata));
    for entry in entries {
        // The caller takes NOENT for a missing directory, so it must not end the loop.
        match unlinkat(&dir, entry.name.as_str(), AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => {}
            Err(errno) => return Err(errno),
        }
    }
    crate::os::sync_all(&File::from(dir))?;
    // This fails for a mount point, and if foreign files are left.
    let _ = unlinkat(files.root(), name.path(), AtFlags::REMOVEDIR);
    Ok(())
}
