//! Notices that the root of a directory store is no longer the directory that it was.
//!
//! An unmounted file system leaves its empty mount point behind. That must not pass for a store
//! that has lost all objects, nor take uploads that the next mount would hide.

use sordini_core::metadata::remote::OWNER_PREFIX;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

/// The root when it was last seen. No descriptor is kept, since that would prevent an unmount.
pub(crate) struct Mount(Mutex<Option<Identity>>);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    device: u64,
    inode: u64,
}

impl Identity {
    fn of(root: &Path) -> io::Result<Identity> {
        let found = Some(fs::metadata(root)?).filter(fs::Metadata::is_dir);
        let found = found.ok_or(io::ErrorKind::NotADirectory)?;
        Ok(Identity { device: found.dev(), inode: found.ino() })
    }
}

impl Mount {
    pub fn new(root: &Path) -> Mount {
        Mount(Mutex::new(Identity::of(root).ok()))
    }

    /// A new mount has a new identity too, so another directory is accepted if it has claims.
    /// Whose they are is for the caller of the store to check.
    pub fn check(&self, root: &Path) -> Result<Identity, String> {
        let found =
            Identity::of(root).map_err(|error| format!("{error}; mount it, or correct the URL"))?;
        let known = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_other = known().is_some_and(|known| known != found);
        if is_other && !root.join(OWNER_PREFIX).is_dir() {
            let why = "it is no longer the directory that was opened; mount it again, or restart \
                       if it was replaced on purpose";
            return Err(why.into());
        }
        *known() = Some(found);
        Ok(found)
    }
}
