//! The system calls that differ between platforms.
//!
//! The portable variant is for macOS. `--cfg sordini_portable` selects it on Linux, for tests.

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs::File;

pub(crate) use platform::{
    DIRECT, INLINE_BYTES_MAX, allocate, drop_cache, reopen_direct, start_writeback,
};

/// Makes the contents and the length of a file durable: `fdatasync`, or F_FULLFSYNC on macOS.
pub(crate) fn sync_data(file: &File) -> Result<(), Errno> {
    file.sync_data().map_err(errno)
}

/// Makes a directory, or a file with its attributes, durable: `fsync`, or F_FULLFSYNC on macOS,
/// where `fsync` does not flush the drive.
pub(crate) fn sync_all(file: &File) -> Result<(), Errno> {
    file.sync_all().map_err(errno)
}

/// The number of an error of the standard library.
pub(crate) fn errno(error: std::io::Error) -> Errno {
    Errno::from_io_error(&error).unwrap_or(Errno::IO)
}

/// Raises the soft limit of open files as far as the system allows, and returns the limit that
/// holds then.
pub fn raise_open_files_limit() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    #[allow(clippy::unnecessary_min_or_max, reason = "only Linux has no cap")]
    let wanted = maximum.unwrap_or(u64::MAX).min(platform::OPEN_FILES_MAX);
    if current.is_some_and(|current| current < wanted) {
        let current = Some(wanted).filter(|wanted| *wanted < u64::MAX);
        let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum }); // read back below
    }
    getrlimit(Resource::Nofile).current.unwrap_or(platform::OPEN_FILES_MAX)
}

#[cfg(all(target_os = "linux", not(sordini_portable)))]
mod platform {
    use rustix::fs::{Advice, FallocateFlags, Mode, OFlags};
    use rustix::io::{Errno, retry_on_intr};
    use std::fs::File;
    use std::os::fd::AsRawFd;

    /// The flag that bypasses the page cache.
    pub const DIRECT: Option<OFlags> = Some(OFlags::DIRECT);
    /// The longest journal write that runs on the event loop by default.
    pub const INLINE_BYTES_MAX: u64 = 64 << 10;
    pub const OPEN_FILES_MAX: u64 = u64::MAX;

    /// Another handle of the same file that bypasses the page cache, if the file system allows it.
    pub fn reopen_direct(file: &File) -> Option<File> {
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        let flags = OFlags::RDWR | OFlags::CLOEXEC | OFlags::DIRECT;
        retry_on_intr(|| rustix::fs::open(&path, flags, Mode::empty())).ok().map(File::from)
    }

    /// Drops the clean pages of a file, so that the next read comes from the device.
    pub fn drop_cache(file: &File) -> Result<(), Errno> {
        rustix::fs::fadvise(file, 0, None, Advice::DontNeed)
    }

    /// Starts writing the dirty pages from `at` on, without waiting. Linux does that for this
    /// advice, and keeps those pages. The sync that follows reports any error.
    pub fn start_writeback(file: &File, at: u64) {
        let _ = rustix::fs::fadvise(file, at, None, Advice::DontNeed);
    }

    /// Reserves `len` bytes, if the file system can.
    pub fn allocate(file: &File, len: u64) -> Result<(), Errno> {
        match rustix::fs::fallocate(file, FallocateFlags::empty(), 0, len) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
            result => result,
        }
    }
}

#[cfg(not(all(target_os = "linux", not(sordini_portable))))]
mod platform {
    use rustix::fs::OFlags;
    use rustix::io::Errno;
    use std::fs::File;

    /// Everything goes through the page cache.
    pub const DIRECT: Option<OFlags> = None;
    /// F_FULLFSYNC takes milliseconds, which is too long for the event loop.
    pub const INLINE_BYTES_MAX: u64 = 0;
    /// OPEN_MAX of macOS. Its hard limit is unlimited, but it refuses or caps such a soft limit.
    pub const OPEN_FILES_MAX: u64 = 10_240;

    pub fn reopen_direct(_: &File) -> Option<File> {
        None
    }

    /// There is no such call, so recovery may read cached pages whose write failed.
    pub fn drop_cache(_: &File) -> Result<(), Errno> {
        Ok(())
    }

    pub fn start_writeback(_: &File, _: u64) {}

    /// The caller writes every byte, which allocates it too.
    pub fn allocate(_: &File, _: u64) -> Result<(), Errno> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reported_limit_of_open_files_is_the_one_in_force() {
        let before = getrlimit(Resource::Nofile).current;
        let limit = raise_open_files_limit();
        let after = getrlimit(Resource::Nofile).current;
        assert_eq!(limit, after.unwrap_or(platform::OPEN_FILES_MAX));
        assert!(after.is_none() || before <= after, "{before:?} was lowered to {after:?}");
    }
}
