//! Removing little by little.
//!
//! Freeing 1 GiB keeps a file system busy for 0.2 s, and longer if it discards the blocks. So a
//! thread of its own truncates large files in steps, and leaves the device to others in between.
//!
//! This is the one exception to the lane's order: the removal of a directory ends some time after
//! operations that were submitted later. An unlinked file's name, however, is gone at once; only
//! its space comes later. What a crash leaves: a `-delete` directory, which the next life lists and
//! removes, and nameless files, which the file system itself frees.

use crate::error::failed;
use crate::files::{Files, dir_path};
use crate::queue::Queue;
use rustix::fs::{AtFlags, Dir, DirEntry, FileType, Mode, OFlags, ftruncate, openat, unlinkat};
use rustix::io::Errno;
use sordini_log::LogId;
use sordini_log::disk::{DirName, DiskError, DiskOk, DiskResult, Done};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

/// Space given back in one step, in bytes: a millisecond's work.
const STEP_BYTES: u64 = 4 << 20;
/// Unlinked files held open to be cut down; beyond it, closing does it all at once.
const HELD_MAX: usize = 64;
/// The longest pause between two steps.
const PAUSE_MAX: Duration = Duration::from_millis(5);

/// Removals that wait for their thread.
pub(crate) struct Removals {
    jobs: Queue<Job>,
    /// Unlinked files that may be held open.
    held_max: usize,
}

/// A large file that is held open while its name is removed.
pub(crate) struct Large {
    file: OwnedFd,
    len: u64,
}

enum Job {
    /// A file without a name gives its space back.
    Reclaim(Large),
    /// A directory goes.
    Dir { path: String, log: Option<LogId>, handle: OwnedFd, done: Done },
}

impl Removals {
    /// The share of the disk's descriptors that unlinked files may hold.
    pub(crate) fn descriptors(all: usize) -> usize {
        (all / 32).clamp(HELD_MAX / 4, HELD_MAX)
    }

    pub(crate) fn new(held_max: usize) -> Removals {
        Removals { jobs: Queue::new(), held_max }
    }

    /// Begins to remove a directory. A missing one, or one that is another log's by now, is done at
    /// the first step.
    pub(crate) fn remove_dir(
        &self,
        files: &Files,
        dir: &DirName,
        done: Done,
    ) -> Result<Started, DiskError> {
        let fail = |errno| failed("remove directory", &dir.path(), errno);
        let log = match dir {
            DirName::Log(log_dir) | DirName::Deleted(log_dir) => Some(log_dir.log),
            _ => None,
        };
        if let DirName::Log(log_dir) = dir
            && files.is_foreign(log_dir).map_err(fail)?
        {
            return Ok(Started::Gone);
        }
        let path = dir_path(dir).map_err(fail)?;
        if path == "." {
            return Err(fail(Errno::INVAL));
        }
        match files.open_dir(dir) {
            Ok(handle) => {
                self.jobs.append([Job::Dir { path, log, handle, done }].into_iter());
                Ok(Started::UnderWay)
            }
            Err(Errno::NOENT) => Ok(Started::Gone),
            Err(errno) => Err(fail(errno)),
        }
    }

    /// Opens the file if it is too large to be closed in one go.
    pub(crate) fn hold_if_large(&self, root: &OwnedFd, path: &str) -> Option<Large> {
        if self.jobs.len() >= self.held_max { None } else { large(root, path).ok().flatten() }
    }

    /// Takes over the space of an unlinked file.
    pub(crate) fn reclaim(&self, file: Option<Large>) {
        self.jobs.append(file.map(Job::Reclaim).into_iter());
    }

    /// Ends [`Removals::run`] after its current step.
    pub(crate) fn close(&self) {
        self.jobs.close();
    }

    /// The body of the thread.
    pub(crate) fn run(&self, files: &Files, answer: impl Fn(Done, DiskResult)) {
        while let Some(job) = self.jobs.take() {
            match job {
                Job::Reclaim(file) => self.shrink(file),
                Job::Dir { path, log, handle, done } => {
                    let Some(result) = self.empty_dir(&handle).transpose() else { return };
                    let removed = result.and_then(|()| {
                        match unlinkat(files.root(), &path, AtFlags::REMOVEDIR) {
                            Err(Errno::NOENT) => Ok(()),
                            other => other,
                        }
                    });
                    if let Some(log) = log {
                        files.forget_log(log); // whoever read to the last must not keep the space
                    }
                    let fail = |errno| failed("remove directory", &path, errno);
                    answer(done, removed.map(|()| DiskOk::Unit).map_err(fail));
                }
            }
            self.jobs.finish();
        }
    }

    /// Frees an unlinked file. A failure costs nothing but a longer close.
    fn shrink(&self, Large { file, mut len }: Large) {
        while len > 0 && !self.jobs.is_closed() {
            let begun = Instant::now();
            len = len.saturating_sub(STEP_BYTES);
            if ftruncate(&file, len).is_err() {
                return;
            }
            // Half of the time at most, unless deletions fall behind.
            if self.jobs.len() < self.held_max / 4 {
                std::thread::sleep(begun.elapsed().min(PAUSE_MAX));
            }
        }
    }

    /// Removes all entries. `None` if the disk is closed first.
    fn empty_dir(&self, handle: &OwnedFd) -> Result<Option<()>, Errno> {
        while !self.jobs.is_closed() {
            let is_dot = |entry: &DirEntry| matches!(entry.file_name().to_bytes(), b"." | b"..");
            let mut entries = Dir::read_from(handle)?;
            let Some(entry) =
                entries.find(|entry| !entry.as_ref().is_ok_and(is_dot)).transpose()?
            else {
                return Ok(Some(()));
            };
            let name = entry.file_name();
            let held = name.to_str().ok().and_then(|name| large(handle, name).ok()).flatten();
            // A directory is not ours, and is refused unless it is empty.
            let is_dir = entry.file_type() == FileType::Directory;
            match unlinkat(handle, name, if is_dir { AtFlags::REMOVEDIR } else { AtFlags::empty() })
            {
                Ok(()) | Err(Errno::NOENT) => held.into_iter().for_each(|file| self.shrink(file)),
                Err(errno) => return Err(errno),
            }
        }
        Ok(None)
    }
}

/// How the removal of a directory began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Started {
    /// There is nothing to remove.
    Gone,
    /// The answer comes from [`Removals::run`].
    UnderWay,
}

/// Opens a file of more than one step's length.
fn large(dir: &OwnedFd, path: &str) -> Result<Option<Large>, Errno> {
    let stat = rustix::fs::statat(dir, path, AtFlags::SYMLINK_NOFOLLOW)?;
    let len = stat.st_size as u64;
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile || len <= STEP_BYTES {
        return Ok(None);
    }
    let file = openat(dir, path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    Ok(Some(Large { file, len }))
}
