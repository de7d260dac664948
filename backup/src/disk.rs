//! A blocking file system with POSIX semantics.
//!
//! Only [`File::sync`] makes a file's bytes durable, and only [`Disk::sync_dir`] the names in a
//! directory. A power loss may keep any part of the rest.

use anyhow::{Context, Result};
use std::any::Any;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// A lock, which is released when this is dropped.
pub type Guard = Box<dyn Any>;

/// The operations on names.
pub trait Disk {
    /// Describes what a path leads to.
    fn stat(&self, path: &Path) -> io::Result<Stat>;
    /// All names in a directory, sorted.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// The absolute path without symbolic links.
    fn canonical(&self, path: &Path) -> io::Result<PathBuf>;
    /// Opens a file.
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Box<dyn File + '_>>;
    /// Creates a directory. Fails if the name exists.
    fn create_dir(&self, path: &Path) -> io::Result<()>;
    /// Moves a name, replacing a file that has the new one.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file's name.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes an empty directory.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Locks a file. Fails with [`ErrorKind::WouldBlock`] if another process is in the way.
    fn lock(&self, path: &Path, kind: Lock) -> io::Result<Guard>;
    /// Opens a file for reading, with a shared `flock` that keeps a broker from recycling it.
    fn pin(&self, _path: &Path) -> io::Result<Box<dyn File + Send + Sync>> {
        Err(ErrorKind::Unsupported.into())
    }
    /// The free space of a directory's file system, in bytes.
    fn free(&self, _dir: &Path) -> io::Result<u64> {
        Err(ErrorKind::Unsupported.into())
    }
}

/// An open file.
pub trait File {
    /// Reads at a position. Returns fewer bytes only at the end of the file.
    fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize>;
    /// Writes all bytes at a position.
    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()>;
    /// Truncates it.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Makes its bytes and length durable.
    fn sync(&self) -> io::Result<()>;
    /// Describes it, also if it has lost its name.
    fn stat(&self) -> io::Result<Stat>;
    /// Hints that the bytes from a position on can go to the device now.
    fn write_back(&self, _from: u64) {}
}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// An existing file, for reading.
    Read,
    /// An existing file, for reading and writing.
    Update,
    /// A new file. Fails if the name exists.
    Create,
}

/// A kind of lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lock {
    /// A shared `flock` on an existing file.
    Shared,
    /// An exclusive `flock`. Creates the file if it is missing.
    Exclusive,
    /// A shared `fcntl` lock on an existing file, which excludes Kafka's.
    Posix,
}

/// A file or directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stat {
    /// Whether it is a directory.
    pub is_dir: bool,
    /// Whether the path ends in a symbolic link. The other fields describe its target, if any.
    pub is_symlink: bool,
    /// Its length.
    pub len: u64,
    /// When it was last written, ms since 1970.
    pub modified_ms: i64,
    /// Its device and inode.
    pub id: (u64, u64),
    /// The number of its names.
    pub links: u64,
}

impl dyn File + '_ {
    pub(crate) fn read_exact_at(&self, bytes: &mut [u8], at: u64) -> io::Result<()> {
        match self.read_at(bytes, at)? == bytes.len() {
            true => Ok(()),
            false => Err(ErrorKind::UnexpectedEof.into()),
        }
    }
}

impl dyn Disk + '_ {
    pub(crate) fn exists(&self, path: &Path) -> bool {
        self.stat(path).is_ok()
    }

    /// For a guard: only a path that is known to lead nowhere is absent.
    pub(crate) fn is_absent(&self, path: &Path) -> Result<bool> {
        match self.stat(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(true),
            stat => stat.map(|_| false).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    pub(crate) fn is_dir(&self, path: &Path) -> bool {
        self.stat(path).is_ok_and(|stat| stat.is_dir)
    }

    pub(crate) fn names(&self, dir: &Path) -> Result<Vec<String>> {
        self.list(dir).with_context(|| format!("cannot list {}", dir.display()))
    }

    pub(crate) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open(path, Mode::Read)?;
        let mut bytes = vec![0; file.stat()?.len as usize];
        let len = file.read_at(&mut bytes, 0)?;
        bytes.truncate(len);
        Ok(bytes)
    }

    /// `None` if there is no such file.
    pub(crate) fn read_text(&self, path: &Path) -> Result<Option<String>> {
        match self.read(path) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    /// Creates an empty file. An old one is unlinked, not truncated: it may have another name.
    pub(crate) fn create(&self, path: &Path) -> Result<Box<dyn File + '_>> {
        let created = match self.open(path, Mode::Create) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                self.remove_file(path).and_then(|()| self.open(path, Mode::Create))
            }
            created => created,
        };
        created.with_context(|| format!("cannot create {}", path.display()))
    }

    /// Writes a new file, without a sync.
    pub(crate) fn write(&self, path: &Path, bytes: &[u8]) -> Result<Box<dyn File + '_>> {
        let file = self.create(path)?;
        file.write_at(bytes, 0).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(file)
    }

    pub(crate) fn write_synced(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.write(path, bytes)?.sync().with_context(|| format!("cannot write {}", path.display()))
    }

    /// Makes a file durable that an interrupted run may have left in the page cache. It is written
    /// again, because a failed sync leaves its pages clean.
    pub(crate) fn resync(&self, path: &Path) -> Result<()> {
        let resync = || {
            let (bytes, file) = (self.read(path)?, self.open(path, Mode::Update)?);
            file.write_at(&bytes, 0)?;
            file.sync()
        };
        resync().with_context(|| format!("cannot write {}", path.display()))
    }

    /// Replaces a file in `dir` atomically and durably.
    pub(crate) fn replace(&self, dir: &Path, name: &str, bytes: &[u8]) -> Result<()> {
        let new = dir.join(temporary(name));
        self.write_synced(&new, bytes)?;
        self.move_file(&new, &dir.join(name))?;
        self.sync(dir)
    }

    pub(crate) fn move_file(&self, from: &Path, to: &Path) -> Result<()> {
        self.rename(from, to).with_context(|| format!("cannot rename {}", from.display()))
    }

    /// Removes a file, if it exists. A directory with its name is not ours, and stays.
    pub(crate) fn remove(&self, path: &Path) -> Result<()> {
        match self.remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound || self.is_dir(path) => Ok(()),
            removed => removed.with_context(|| format!("cannot remove {}", path.display())),
        }
    }

    /// Creates a directory and its parents, unless they exist.
    pub(crate) fn create_dirs(&self, dir: &Path) -> Result<()> {
        if dir.as_os_str().is_empty() || self.is_dir(dir) {
            return Ok(());
        }
        dir.parent().map_or(Ok(()), |parent| self.create_dirs(parent))?;
        match self.create_dir(dir) {
            Err(_) if self.is_dir(dir) => Ok(()),
            created => created.with_context(|| format!("cannot create {}", dir.display())),
        }
    }

    pub(crate) fn sync(&self, dir: &Path) -> Result<()> {
        self.sync_dir(dir).with_context(|| format!("cannot sync {}", dir.display()))
    }
}

/// The name under which the replacement of a file is written.
pub(crate) fn temporary(name: &str) -> String {
    format!(".{}-new", name.trim_start_matches('.'))
}
