//! Removing files and directories in the background.
//!
//! Freeing 1 GiB keeps a file system busy for 0.2 s, and longer if it discards the blocks. So a
//! thread of its own frees large files, and leaves the device to others in between. They are never
//! truncated for that: another hard link, or a running `tar`, may still need their bytes.
//!
//! This is the one exception to the lane's order: the removal of a directory ends some time after
//! operations that were submitted later. An unlinked file's name, however, is gone at once; only
//! its space comes later. What a crash leaves: a `-delete` directory, which the next life lists and
//! removes, and nameless files, which the file system itself frees.

use crate::error::failed;
use crate::files::{Files, dir_path};
use crate::queue::Queue;
use crate::{links, reads};
use rustix::fs::{AtFlags, FileType, Mode, OFlags, openat, unlinkat};
use rustix::io::Errno;
use sordini_log::LogId;
use sordini_log::disk::{DirEntry, DirName, DiskError, DiskOk, DiskResult, Done};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

/// Freeing a file of this size is a millisecond's work.
const LARGE_BYTES: u64 = 4 << 20;
/// Unlinked files held open for the thread to close; further ones are freed by their unlink.
const HELD_MAX: usize = 64;
/// The longest pause between two files.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Removals that wait for their thread.
pub(crate) struct Removals {
    jobs: Queue<Job>,
    /// Unlinked files that may be held open.
    held_max: usize,
}

enum Job {
    /// A file without a name gives its space back.
    Reclaim(OwnedFd),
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

    /// Opens the file if it is too large to be freed in the lane.
    pub(crate) fn hold_if_large(&self, root: &OwnedFd, path: &str) -> Option<OwnedFd> {
        if self.jobs.len() >= self.held_max { None } else { large(root, path).ok().flatten() }
    }

    /// Takes over the space of an unlinked file.
    pub(crate) fn reclaim(&self, file: Option<OwnedFd>) {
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
                Job::Reclaim(file) => self.paced(|| drop(file)),
                Job::Dir { path, log, handle, done } => {
                    let Some(result) = self.remove(files, &path, &handle).transpose() else {
                        return;
                    };
                    if let Some(log) = log {
                        files.forget_log(log); // whoever read to the last must not keep the space
                    }
                    answer(done, result);
                }
            }
            self.jobs.finish();
        }
    }

    /// Frees a large file, and pauses afterwards unless deletions fall behind.
    fn paced<T>(&self, free: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let result = free();
        if self.jobs.len() < self.held_max / 4 && !self.jobs.is_closed() {
            std::thread::sleep(begun.elapsed().min(PAUSE_MAX));
        }
        result
    }

    /// Removes Sordini's files, and then the directory if nothing else is in it. `None` if the disk
    /// is closed first.
    fn remove(
        &self,
        files: &Files,
        path: &str,
        dir: &OwnedFd,
    ) -> Result<Option<DiskOk>, DiskError> {
        let fail = |errno| failed("remove directory", path, errno);
        let (mut foreign, mut error) = (Vec::new(), None);
        for entry in reads::entries(dir).map_err(fail)? {
            if self.jobs.is_closed() {
                return Ok(None);
            }
            let inside = format!("{path}/{}", entry.name);
            if !entry.is_log_file() && entry.name != links::COPY {
                foreign.push(DirEntry { name: inside, ..entry });
                continue;
            }
            let unlink = || unlinkat(dir, entry.name.as_str(), AtFlags::empty());
            match if entry.len > LARGE_BYTES { self.paced(unlink) } else { unlink() } {
                Ok(()) | Err(Errno::NOENT) => {}
                // The other files still give their space back.
                Err(errno) => error = error.or(Some(failed("remove", &inside, errno))),
            }
        }
        if let Some(error) = error {
            return Err(error);
        }
        if !foreign.is_empty() {
            return Ok(Some(DiskOk::Entries(foreign)));
        }
        match unlinkat(files.root(), path, AtFlags::REMOVEDIR) {
            Ok(()) | Err(Errno::NOENT) => Ok(Some(DiskOk::Unit)),
            Err(errno) => Err(fail(errno)),
        }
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

/// Opens a file of more than [`LARGE_BYTES`].
fn large(dir: &OwnedFd, path: &str) -> Result<Option<OwnedFd>, Errno> {
    let stat = rustix::fs::statat(dir, path, AtFlags::SYMLINK_NOFOLLOW)?;
    let is_file = FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile;
    if !is_file || stat.st_size as u64 <= LARGE_BYTES {
        return Ok(None);
    }
    openat(dir, path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).map(Some)
}
