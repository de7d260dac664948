//! File modes for commands that write records or credentials outside a running broker.
//!
//! They match the broker's own: 0640 for files and 0750 for directories, or less if the umask
//! says so.

use rustix::fs::Mode;
use rustix::process::umask;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

/// Write for the group, and everything for others.
const WITHHELD: u32 = 0o027;

/// Keeps everything that this process creates from now on from other users.
pub fn restrict_umask() {
    let withheld = Mode::WGRP | Mode::RWXO;
    umask(umask(withheld) | withheld);
}

/// Takes the same permissions away from those of the paths that exist. Links are not followed.
pub fn restrict(paths: &[PathBuf]) -> io::Result<()> {
    for path in paths {
        let metadata = match fs::symlink_metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            metadata => metadata?,
        };
        let mode = metadata.permissions().mode();
        if mode & WITHHELD != 0 && !metadata.is_symlink() {
            fs::set_permissions(path, Permissions::from_mode(mode & !WITHHELD))?;
        }
    }
    Ok(())
}
