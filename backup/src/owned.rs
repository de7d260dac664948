//! Which directories and files the tools may remove.
//!
//! A name proves nothing: an operator's copy of a partition looks like the original. So a tool
//! durably records the directories that it is about to create or drop, and later removes only
//! those. In them it removes only files that are named like a log's.

use crate::disk::Disk;
use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

/// The file that names the log of a directory.
pub const OWNER: &str = "partition.metadata";
/// The kinds of files beside a segment.
pub const INDEXES: [&str; 3] = ["index", "timeindex", "txnindex"];
/// The record of a backup that is being updated.
const UPDATING: &str = ".updating";

/// Durably replaces the record `file` in `dir`.
pub fn record(disk: &dyn Disk, dir: &Path, file: &str, names: &BTreeSet<String>) -> Result<()> {
    let text: String = names.iter().flat_map(|name| [name, "\n"]).collect();
    disk.replace(dir, file, text.as_bytes())
}

/// The names in a record; `None` if there is none.
pub fn recorded(disk: &dyn Disk, dir: &Path, file: &str) -> Result<Option<BTreeSet<String>>> {
    let is_name = |line: &&str| !matches!(*line, "" | "." | "..") && !line.contains('/');
    let text = disk.read_text(&dir.join(file))?;
    Ok(text.map(|text| text.lines().filter(is_name).map(str::to_owned).collect()))
}

/// Adds directories of a backup to those that [`prune`] may remove.
pub fn note(disk: &dyn Disk, backup: &Path, names: impl IntoIterator<Item = String>) -> Result<()> {
    let mut all = recorded(disk, backup, UPDATING)?.unwrap_or_default();
    let before = all.len();
    all.extend(names);
    if all.len() > before { record(disk, backup, UPDATING, &all) } else { Ok(()) }
}

/// Removes the noted directories that a backup does not need, and then the record.
pub fn prune(disk: &dyn Disk, backup: &Path, is_needed: &dyn Fn(&str) -> bool) -> Result<()> {
    let Some(names) = recorded(disk, backup, UPDATING)? else { return Ok(()) };
    for name in names.iter().filter(|name| !is_needed(name)) {
        remove_log(disk, &backup.join(name))?;
    }
    disk.sync(backup)?;
    disk.remove(&backup.join(UPDATING))
}

/// Removes a log's files, and its directory unless that holds something else.
pub fn remove_log(disk: &dyn Disk, dir: &Path) -> Result<()> {
    remove_dir(disk, dir, &is_log_file)
}

/// Removes the files that are ours, and the directory unless it holds something else.
pub fn remove_dir(disk: &dyn Disk, dir: &Path, is_ours: &dyn Fn(&str) -> bool) -> Result<()> {
    if !disk.stat(dir).is_ok_and(|stat| stat.is_dir && !stat.is_symlink) {
        return Ok(());
    }
    for name in disk.names(dir)?.iter().filter(|name| is_ours(name)) {
        disk.remove(&dir.join(name))?;
    }
    match disk.remove_dir(dir) {
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed.with_context(|| format!("cannot remove {}", dir.display())),
    }
}

/// Whether a file is named like one of a log.
pub fn is_log_file(name: &str) -> bool {
    name == OWNER || segment_of(name).is_some()
}

/// The segment to which a file belongs, if it is named like one of ours.
pub fn segment_of(file: &str) -> Option<&str> {
    let (segment, kind) = file.rsplit_once('.')?;
    let kind = kind.strip_suffix("-new").unwrap_or(kind);
    let has_offset = segment.split('.').next().is_some_and(|offset| offset.len() == 20);
    let is_numbers = segment.split('.').all(|number| number.parse::<u64>().is_ok());
    ((kind == "log" || INDEXES.contains(&kind)) && has_offset && is_numbers).then_some(segment)
}
