//! Marks a new data directory while it is filled, so that no broker starts from it.

use anyhow::{Context, Result, ensure};
use sordini_disk::INCOMPLETE;
use std::fs::{self, File};
use std::path::Path;

/// Sets the mark, durably. The caller holds the directory's lock.
pub fn mark(data: &Path) -> Result<()> {
    let path = data.join(INCOMPLETE);
    File::create(&path).with_context(|| format!("cannot create {}", path.display()))?;
    sync(data)
}

/// Removes the mark, durably.
pub fn unmark(data: &Path) -> Result<()> {
    sync(data)?;
    let path = data.join(INCOMPLETE);
    fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
    sync(data)
}

/// Empties a directory that has the mark. Only one that was empty ever gets it.
pub fn clear(data: &Path) -> Result<()> {
    if !data.join(INCOMPLETE).exists() {
        return Ok(());
    }
    let path = data.join(".lock");
    let lock = File::options().create(true).append(true).open(&path);
    let lock = lock.with_context(|| format!("cannot open {}", path.display()))?;
    ensure!(lock.try_lock().is_ok(), "another import or restore is writing {}", data.display());
    // That one may have finished just now.
    if !data.join(INCOMPLETE).exists() {
        return Ok(());
    }
    for entry in fs::read_dir(data)? {
        let entry = entry?;
        let path = entry.path();
        let is_ours = ["journal", "checkpoint"].iter().any(|name| entry.file_name() == *name)
            || entry.file_name().to_string_lossy().ends_with(|c: char| c.is_ascii_digit());
        if is_ours && entry.file_type()?.is_dir() {
            fs::remove_dir_all(&path)
                .with_context(|| format!("cannot remove {}", path.display()))?;
        }
    }
    unmark(data)
}

/// Makes the names in a directory durable.
pub fn sync(dir: &Path) -> Result<()> {
    let synced = File::open(dir).and_then(|dir| dir.sync_all());
    synced.with_context(|| format!("cannot sync {}", dir.display()))
}
