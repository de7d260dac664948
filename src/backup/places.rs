//! Chooses the directory that each log of a broker has in its backup.
//!
//! A log ID does not identify records: a broker that was restored, or started from a copy, may
//! reuse it for another partition or another history. So a log continues a directory of the
//! previous backup only if the files agree. Otherwise it is copied to a new one, and the previous
//! backup stays intact until this one is complete.

use super::Known;
use super::files::{self, Copied, Likeness};
use anyhow::Result;
use sordini_log::LogId;
use sordini_log::checkpoint::{Checkpoint, SavedLog};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The directories of a backup during one run.
pub struct Places {
    dir: PathBuf,
    /// The logs of the previous backup that are not known to differ from the broker's.
    previous: BTreeMap<LogId, SavedLog>,
    /// The directories that this run has added.
    added: BTreeMap<LogId, Arc<str>>,
    /// All names in use, also by files that are not ours.
    taken: BTreeSet<Arc<str>>,
}

impl Places {
    /// Begins with the previous backup in `dir`.
    pub fn new(dir: &Path, backup: &Checkpoint) -> Result<Places> {
        let mut taken: BTreeSet<_> = backup.logs.iter().map(|log| log.dir.name.clone()).collect();
        for entry in fs::read_dir(dir)? {
            taken.insert(entry?.file_name().to_string_lossy().into());
        }
        let previous = backup.logs.iter().map(|log| (log.dir.log, log.clone())).collect();
        Ok(Places { dir: dir.into(), previous, added: BTreeMap::new(), taken })
    }

    /// Renames a log of the broker in `data` to its directory in the backup. Returns
    /// [`Copied::Gone`] if a file was deleted before it could be compared.
    pub fn assign(&mut self, log: &mut SavedLog, data: &Path, known: &mut Known) -> Result<Copied> {
        let id = log.dir.log;
        if let Some(old) = self.previous.get(&id) {
            let (from, to) = (data.join(&*log.dir.name), self.dir.join(&*old.dir.name));
            let likeness = files::compare(log, &from, old, &to)?;
            if likeness != Likeness::Different {
                log.dir.name = old.dir.name.clone();
                return Ok(if likeness == Likeness::Same { Copied::Whole } else { Copied::Gone });
            }
            self.previous.remove(&id);
            known.retain(|(log, _), _| *log != id);
        }
        let name = self.added.entry(id).or_insert_with(|| {
            let (mut name, mut suffix) = (log.dir.name.clone(), id.0);
            while !self.taken.insert(name.clone()) {
                name = format!("{}.{suffix}", log.dir.name).into();
                suffix += 1;
            }
            name
        });
        log.dir.name = name.clone();
        Ok(Copied::Whole)
    }
}
