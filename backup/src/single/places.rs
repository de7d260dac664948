//! Chooses the directory that each log of a broker has in its backup.
//!
//! A log ID does not identify records: a broker that was restored, or started from a copy, may
//! reuse it for another partition or another history. So a log continues a directory of the
//! previous backup only if the files agree. Otherwise it is copied to a new one, and the previous
//! backup stays intact until this one is complete.

use super::Known;
use super::files::{self, Copied, Likeness};
use crate::disk::Disk;
use anyhow::Result;
use sordini_log::LogId;
use sordini_log::checkpoint::{Checkpoint, SavedLog};
use sordini_log::names::with_suffix;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The directories of a backup during one run.
pub struct Places<'a> {
    disk: &'a dyn Disk,
    dir: PathBuf,
    /// The logs of the previous backup that are not known to differ from the broker's.
    previous: BTreeMap<LogId, SavedLog>,
    /// The directories that this run has added.
    added: BTreeMap<LogId, Arc<str>>,
    /// All names in use, also by files that are not ours, in lower case: the
    /// backup may be on, or be copied to, a file system that ignores case.
    taken: BTreeSet<String>,
}

impl<'a> Places<'a> {
    /// Begins with the previous backup in `dir`.
    pub fn new(disk: &'a dyn Disk, dir: &Path, backup: &Checkpoint) -> Result<Places<'a>> {
        let made = backup.logs.iter().filter(|log| log.made);
        let mut places = Places {
            disk,
            dir: dir.into(),
            previous: made.clone().map(|log| (log.dir.log, log.clone())).collect(),
            added: BTreeMap::new(),
            taken: BTreeSet::new(),
        };
        made.for_each(|log| _ = places.take(&log.dir.name));
        disk.names(dir)?.iter().for_each(|name| _ = places.take(name));
        Ok(places)
    }

    /// Reserves a name. False if it is in use.
    fn take(&mut self, name: &str) -> bool {
        self.taken.insert(name.to_ascii_lowercase())
    }

    /// Renames a log of the broker in `data` to its directory in the backup. Returns
    /// [`Copied::Gone`] if a file was deleted before it could be compared.
    pub fn assign(&mut self, log: &mut SavedLog, data: &Path, known: &mut Known) -> Result<Copied> {
        let id = log.dir.log;
        if let Some(old) = self.previous.get(&id) {
            let (from, to) = (data.join(&*log.dir.name), self.dir.join(&*old.dir.name));
            let likeness = files::compare(self.disk, log, &from, old, &to)?;
            if likeness != Likeness::Different {
                log.dir.name = old.dir.name.clone();
                return Ok(if likeness == Likeness::Same { Copied::Whole } else { Copied::Gone });
            }
            self.previous.remove(&id);
            known.retain(|(log, _), _| *log != id);
        }
        if !self.added.contains_key(&id) {
            let (mut name, mut number) = (log.dir.name.clone(), id.0);
            while !self.take(&name) {
                name = with_suffix(&log.dir.name, &format!(".{number}")).into();
                number += 1;
            }
            self.added.insert(id, name);
        }
        log.dir.name = self.added[&id].clone();
        Ok(Copied::Whole)
    }
}
