//! Prepares the data directory that an import or restore writes, and cleans up after an attempt.
//!
//! A new directory is marked while it is filled, so that no broker starts from it. The mark lists
//! the directories that the attempt creates, none of which existed before.

use super::log::Job;
use crate::disk::{Disk, Lock, temporary};
use crate::owned::{self, OWNER};
use crate::resting::{FIRST_JOURNAL, Resting};
use crate::{INCOMPLETE, LOCK_FILE};
use anyhow::{Context, Result, bail, ensure};
use sordini_log::{LogDir, checkpoint, directory_owner};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

/// Sources are only read, so the target must not be one of them or lie in one.
pub fn refuse_overlap(disk: &dyn Disk, sources: &[PathBuf], data: &Path) -> Result<()> {
    // Missing directories are created one by one, so `..` leads back out of one.
    let mut existing = disk.canonical(Path::new(".")).unwrap_or_default();
    for part in data.components() {
        existing = match (disk.canonical(&existing.join(part)), part) {
            (Ok(path), _) => path,
            (Err(_), Component::ParentDir) => existing.parent().unwrap_or(&existing).to_owned(),
            (Err(_), _) => existing.join(part),
        };
    }
    let id = |path: &Path| disk.stat(path).ok().map(|stat| stat.id);
    let above: Vec<_> = existing.ancestors().filter_map(id).collect();
    match sources.iter().find(|source| id(source).is_some_and(|id| above.contains(&id))) {
        Some(source) => bail!(
            "{} is within the source {}, which is only read: choose another directory with --data",
            data.display(),
            source.display()
        ),
        None => Ok(()),
    }
}

/// What a restore would refuse later, as far as that shows without a change to the target.
pub fn refuse_unfit(disk: &dyn Disk, sources: &[PathBuf], data: &Path) -> Result<()> {
    refuse_overlap(disk, sources, data)?;
    let is_used = disk.exists(&data.join("checkpoint").join(checkpoint::NAMES[0]));
    ensure!(
        !is_used || disk.exists(&data.join(INCOMPLETE)),
        "{} is not empty: choose a new directory",
        data.display()
    );
    Ok(())
}

/// Sets the mark, durably. The caller holds the directory's lock.
pub fn mark(disk: &dyn Disk, data: &Path, jobs: &[Job<'_>]) -> Result<()> {
    let names = jobs.iter().map(|job| job.dir.name.to_string()).collect();
    owned::record(disk, data, INCOMPLETE, &names)
}

/// Removes the mark, durably.
pub fn unmark(disk: &dyn Disk, data: &Path) -> Result<()> {
    disk.sync(data)?;
    disk.remove(&data.join(INCOMPLETE))?;
    disk.sync(data)
}

/// Removes what an unfinished attempt has written to a new directory.
pub fn clear(disk: &dyn Disk, data: &Path) -> Result<()> {
    if !disk.exists(&data.join(INCOMPLETE)) {
        return Ok(());
    }
    let path = data.join(LOCK_FILE);
    let _lock = match disk.lock(&path, Lock::Exclusive) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => {
            bail!("another import or restore is writing {}", data.display())
        }
        lock => lock.with_context(|| format!("cannot lock {}", path.display()))?,
    };
    // That one may have finished just now.
    let Some(names) = owned::recorded(disk, data, INCOMPLETE)? else { return Ok(()) };
    // The mark of older releases names nothing, and must keep a broker from starting.
    let is_log = |name: &&String| names.is_empty() && disk.exists(&data.join(name).join(OWNER));
    if let Some(name) = disk.names(data)?.iter().find(is_log) {
        bail!(
            "{} is in the way, after an unfinished import or restore of an older release: remove \
             the partitions that it wrote, or choose another directory with --data",
            data.join(name).display()
        );
    }
    for name in &names {
        owned::remove_log(disk, &data.join(name))?;
    }
    // Only a directory without a checkpoint or journal gets the mark.
    let is_checkpoint = |name: &str| checkpoint::NAMES.contains(&name);
    let is_journal = |name: &str| name == FIRST_JOURNAL || name == temporary(FIRST_JOURNAL);
    type IsOurs<'a> = &'a dyn Fn(&str) -> bool;
    let own: [(_, IsOurs<'_>); 2] = [("checkpoint", &is_checkpoint), ("journal", &is_journal)];
    for (name, is_ours) in own {
        let dir = data.join(name);
        owned::remove_dir(disk, &dir, is_ours)?;
        if disk.is_dir(&dir) {
            disk.sync(&dir)?;
        }
    }
    unmark(disk, data)
}

/// Gives a directory another name if it differs from an earlier one only in case, as a broker does.
pub fn separate_spellings(target: &Resting<'_>, jobs: &mut [Job<'_>]) {
    let logs = target.checkpoint.logs.iter().map(|log| &log.dir);
    let spelling = |dir: &LogDir| (dir.name.to_ascii_lowercase(), dir.name.clone());
    let mut known: BTreeMap<_, _> =
        target.checkpoint.removals.iter().chain(logs).map(spelling).collect();
    for job in jobs {
        let (folded, name) = spelling(&job.dir);
        if *known.entry(folded).or_insert(name) != job.dir.name {
            job.dir = job.dir.unique();
        }
    }
}

/// Makes sure that every job can create its directory. Only that of a deleted log is removed.
pub fn make_room(
    disk: &dyn Disk,
    data: &Path,
    target: &Resting<'_>,
    jobs: &[Job<'_>],
) -> Result<()> {
    for job in jobs {
        let path = data.join(&*job.dir.name);
        let Ok(stat) = disk.stat(&path) else { continue };
        let removals = target.checkpoint.removals.iter().filter(|dir| dir.name == job.dir.name);
        let deleted: BTreeSet<_> = removals.map(|dir| dir.log).collect();
        // A power loss may have left the directory without a readable owner.
        let owner = if stat.is_dir { disk.read_text(&path.join(OWNER))? } else { None };
        let owner = owner.and_then(|text| directory_owner::log_id(text.as_bytes()));
        let is_deleted = owner.map_or(!deleted.is_empty(), |log| deleted.contains(&log));
        let is_log = stat.is_dir
            && !stat.is_symlink
            && disk.names(&path)?.iter().all(|name| owned::is_log_file(name));
        ensure!(
            is_deleted && is_log,
            "{} is in the way of the partition with that name: move it away, or choose another \
             directory",
            path.display()
        );
        owned::remove_log(disk, &path)?;
    }
    Ok(())
}
