//! The reads lane: bytes, lists and queries, in no order, on a few threads.

use crate::data_directory::OWN_FILES;
use crate::error::{failed, refused};
use crate::files::{Files, Missing, Open};
use crate::{os, transfer};
use rustix::fs::{AtFlags, Dir, FileType, statat};
use rustix::io::Errno;
use sordini_log::disk::{
    DirEntry, DirName, DiskError, DiskErrorKind, DiskOk, DiskOp, DiskResult, Done, FileName,
};
use sordini_log::disk::{Found, LogFile, OpKind, Query, ReadAt};
use sordini_log::{LogDir, Offset, SegmentName, segment};
use std::ffi::CStr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

/// Runs a read, a list or a query.
pub(crate) fn run(files: &Files, op: &DiskOp) -> DiskResult {
    let recovery = matches!(op.done, Done::Boot(_));
    match &op.kind {
        OpKind::Read { file, at, len } => read(files, file, *at, *len, recovery),
        OpKind::List { dir } => list(files, dir).map(DiskOk::Entries),
        OpKind::Find { dir, segment, len, end, query } => {
            find(files, dir, *segment, (*len, *end), query).map(DiskOk::Found)
        }
        _ => unreachable!("every other operation has another lane"),
    }
}

fn read(files: &Files, name: &FileName, at: u64, len: u64, recovery: bool) -> DiskResult {
    let open = files.open(name, Missing::Error)?;
    let fail = |errno| failed(&format!("read {len} bytes at {at} of"), &name.path(), errno);
    if recovery && !open.direct {
        // After a failed write-back the page cache holds what the disk does not. Recovery must
        // believe the disk.
        os::drop_cache(&open.file).map_err(fail)?;
    }
    transfer::read(&open.file, at, len, open.direct).map(DiskOk::Bytes).map_err(fail)
}

fn find(
    files: &Files,
    dir: &LogDir,
    segment: SegmentName,
    (len, end): (u64, Offset),
    query: &Query,
) -> Result<Found, DiskError> {
    let name = |file| FileName::Log(dir.clone(), file);
    let log = name(LogFile::Segment(segment));
    let path = log.path();
    let log = Source { open: Some(files.open(&log, Missing::Error)?), name: log };
    let index = Source::index(files, name(LogFile::Index(segment)))?;
    let time_index = Source::index(files, name(LogFile::TimeIndex(segment)))?;
    segment::locate(query, (segment.base(), end), &log, &index, &time_index, len)
        .map_err(|e| refused(e.kind, format!("cannot search {path}: {}", e.detail)))
}

/// A file to be searched; one without a handle is empty.
struct Source {
    open: Option<Arc<Open>>,
    name: FileName,
}

impl Source {
    /// An index, which may be missing or out of reach: it only makes the search faster.
    fn index(files: &Files, name: FileName) -> Result<Source, DiskError> {
        match files.open(&name, Missing::Error) {
            Ok(open) => Ok(Source { open: Some(open), name }),
            Err(e) if matches!(e.kind, DiskErrorKind::NotFound | DiskErrorKind::Io) => {
                Ok(Source { open: None, name })
            }
            Err(e) => Err(e),
        }
    }
}

impl ReadAt for Source {
    fn read_at(&self, at: u64, buf: &mut [u8]) -> Result<usize, DiskError> {
        let Some(open) = &self.open else { return Ok(0) };
        transfer::read_into(&open.file, at, buf).map_err(|errno| {
            failed(&format!("read {} bytes at {at} of", buf.len()), &self.name.path(), errno)
        })
    }
}

fn list(files: &Files, dir: &DirName) -> Result<Vec<DirEntry>, DiskError> {
    let fail = |errno| failed("list directory", &dir.path(), errno);
    let mut entries = entries(&files.open_dir(dir).map_err(fail)?).map_err(fail)?;
    // These are this crate's own. Other names with a leading dot may be topics.
    entries.retain(|entry| *dir != DirName::Root || !OWN_FILES.contains(&entry.name.as_str()));
    Ok(entries)
}

/// The entries of a directory, sorted by name.
pub(crate) fn entries(dir: &OwnedFd) -> Result<Vec<DirEntry>, Errno> {
    let mut entries = Vec::new();
    for entry in Dir::read_from(dir)? {
        let entry = entry?;
        if !matches!(entry.file_name().to_bytes(), b"." | b"..") {
            entries.extend(describe(dir, entry.file_name(), entry.file_type())?);
        }
    }
    entries.sort();
    Ok(entries)
}

/// An entry, unless it was removed meanwhile. Some file systems list every type as unknown.
pub(crate) fn describe(
    dir: &OwnedFd,
    name: &CStr,
    listed: FileType,
) -> Result<Option<DirEntry>, Errno> {
    let (kind, len) = match listed {
        FileType::Directory => (listed, 0),
        _ => match statat(dir, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => {
                // A segment may have been moved to another disk, and linked.
                let kind = FileType::from_raw_mode(stat.st_mode);
                let target =
                    (kind == FileType::Symlink).then(|| statat(dir, name, AtFlags::empty()));
                (kind, target.and_then(Result::ok).unwrap_or(stat).st_size as u64)
            }
            Err(Errno::NOENT) => return Ok(None),
            Err(errno) => return Err(errno),
        },
    };
    let (name, is_dir) = (name.to_string_lossy().into_owned(), kind == FileType::Directory);
    Ok(Some(DirEntry { name, is_dir, len: if is_dir { 0 } else { len } }))
}
