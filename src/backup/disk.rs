//! The real file system behind the disk of [`sordini_backup`].

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use sordini_backup::disk::{Disk, File, Guard, Lock, Mode, Stat};
use std::fs::{self, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Once;

/// The file system.
pub struct Files;

impl Disk for Files {
    fn stat(&self, path: &Path) -> io::Result<Stat> {
        let own = fs::symlink_metadata(path)?;
        let target = own.is_symlink().then(|| fs::metadata(path).ok()).flatten();
        Ok(Stat { is_symlink: own.is_symlink(), ..stat(&target.unwrap_or(own)) })
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        let mut names = fs::read_dir(dir)?.map(|e| e.map(name)).collect::<io::Result<Vec<_>>>()?;
        names.sort_unstable();
        Ok(names)
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        path.canonicalize()
    }

    fn open(&self, path: &Path, mode: Mode) -> io::Result<Box<dyn File + '_>> {
        let mut options = fs::File::options();
        options.read(true).write(mode != Mode::Read).create_new(mode == Mode::Create);
        Ok(Box::new(Opened(options.open(path)?)))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fs::File::open(dir)?.sync_all()
    }

    fn lock(&self, path: &Path, kind: Lock) -> io::Result<Guard> {
        let file = match kind {
            Lock::Exclusive => fs::File::options().create(true).append(true).open(path)?,
            Lock::Shared | Lock::Posix => fs::File::open(path)?,
        };
        // Other errors come from a file system without locks, where nobody holds one.
        let is_held = match kind {
            Lock::Exclusive => matches!(file.try_lock(), Err(TryLockError::WouldBlock)),
            Lock::Shared => matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)),
            Lock::Posix => matches!(
                fcntl_lock(&file, FlockOperation::NonBlockingLockShared),
                Err(Errno::AGAIN | Errno::ACCESS)
            ),
        };
        if is_held { Err(ErrorKind::WouldBlock.into()) } else { Ok(Box::new(file)) }
    }

    fn pin(&self, path: &Path) -> io::Result<Box<dyn File + Send + Sync>> {
        static LIMIT: Once = Once::new();
        LIMIT.call_once(|| _ = sordini_disk::raise_open_files_limit());
        let file = fs::File::open(path)?;
        // Without the lock it may be recycled, which the copy notices.
        let _ = file.try_lock_shared();
        Ok(Box::new(Opened(file)))
    }

    fn free(&self, dir: &Path) -> io::Result<u64> {
        let space = rustix::fs::statvfs(dir)?;
        Ok(space.f_bavail.saturating_mul(space.f_frsize))
    }
}

struct Opened(fs::File);

impl File for Opened {
    fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize> {
        let mut done = 0;
        while done < bytes.len() {
            match self.0.read_at(&mut bytes[done..], at + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, at)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn stat(&self) -> io::Result<Stat> {
        Ok(stat(&self.0.metadata()?))
    }

    #[cfg(all(target_os = "linux", not(sordini_portable)))]
    fn write_back(&self, from: u64) {
        let _ = rustix::fs::fadvise(&self.0, from, None, rustix::fs::Advice::DontNeed);
    }
}

fn stat(metadata: &fs::Metadata) -> Stat {
    Stat {
        is_dir: metadata.is_dir(),
        is_symlink: false,
        len: metadata.len(),
        modified_ms: (metadata.mtime().saturating_mul(1000) + metadata.mtime_nsec() / 1_000_000)
            .max(0),
        id: (metadata.dev(), metadata.ino()),
        links: metadata.nlink(),
    }
}
