//! Deleting a log's directory: rename, sync, unlink little by little, and a crash anywhere between.
//!
//! | stage    | waits for                                    | then                               |
//! |----------|----------------------------------------------|------------------------------------|
//! | Journal  | the LogDelete frame                          | renames to `<name>.<id>-delete`    |
//! | Looking  | `partition.metadata`, after a restart only   | clears if the directory is its     |
//! | Clearing | removal of what has the new name already     | renames                            |
//! | Renaming | rename and sync of the data directory        | removes what has the new name      |
//! | Failed   | the next sweep, after a failed rename        | clears                             |
//! | Removing | the removal                                  | done                               |
//!
//! A topic may be created again under the same name at once. The new log gets no directory before
//! the old one has lost the name durably. After a restart the name may belong to either, and the id
//! inside tells; but most of what a restart finds deleted has left nothing, as the names in the
//! data directory say, which recovery made durable: that is over at once, and a thousand short
//! lives under one name hold nobody up. A checkpoint remembers removals up to the rename; behind it
//! the name itself does ([`super::sweep`]). So the sweep also retries a removal that failed.

use super::Note;
use crate::directory_owner;
use crate::disk::{
    DirName, DiskErrorKind, DiskOk, DiskOp, DiskResult, Done, FileName, LogFile, OpKind,
    RemovalStep,
};
use crate::id::{LogDir, LogId};
use sordini_btree::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Deleted logs of which something may be left on disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Removals {
    logs: BTreeMap<LogId, Removal>,
    /// Those whose directories may still have their log's name.
    named: BTreeSet<(Arc<str>, LogId)>,
    /// Those that may have an operation to submit.
    ready: BTreeSet<LogId>,
    /// Living logs that get their directory once its name is free.
    waiting: BTreeMap<Arc<str>, BTreeSet<LogId>>,
}

/// One of them.
#[derive(Clone, Debug)]
pub(super) struct Removal {
    dir: LogDir,
    /// Whether a directory with its old name was made or may have been.
    directory: bool,
    /// Whether something may have its new name already.
    renamed: bool,
    /// Whether an attempt to free its name has failed.
    is_stuck: bool,
    stage: Stage,
}

/// See the module's table. `asked`: the disk was asked for it, and has not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Journal,
    Looking {
        asked: bool,
    },
    Clearing {
        asked: bool,
    },
    /// Operations not answered yet; whether one found the disk full; whether the rename failed.
    Renaming {
        left: u8,
        full: bool,
        failed: bool,
    },
    Failed,
    Removing {
        asked: bool,
    },
}

/// How a disk operation of a removal ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// The directory stays, with foreign entries.
    Left,
    Full,
    Failed,
}

/// What a step of a removal came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// There is more to do.
    Waiting,
    /// No directory of the log has this name any more.
    Unnamed(Arc<str>),
    /// The same, and nothing else is left of the log either.
    Over(Arc<str>),
}

impl Removal {
    /// One that recovery found.
    pub fn found(dir: LogDir) -> Removal {
        let stage = Stage::Looking { asked: false };
        Removal { dir, directory: true, renamed: true, is_stuck: false, stage }
    }

    /// What the names in the data directory say of it.
    pub fn compare(&mut self, names: &BTreeSet<String>) {
        self.directory = names.contains(&*self.dir.name);
        self.renamed = names.contains(&DirName::Deleted(self.dir.clone()).path());
    }

    /// Whether something is asked of the disk.
    fn is_under_way(&self) -> bool {
        match self.stage {
            Stage::Journal | Stage::Failed => false,
            Stage::Looking { asked } | Stage::Clearing { asked } | Stage::Removing { asked } => {
                asked
            }
            Stage::Renaming { left, .. } => left > 0,
        }
    }

    /// Whether its directory may still have the log's name.
    fn has_name(&self) -> bool {
        !matches!(self.stage, Stage::Removing { .. })
    }

    fn rename(&mut self, out: &mut Vec<DiskOp>) {
        let (from, to) = (DirName::Log(self.dir.clone()), DirName::Deleted(self.dir.clone()));
        let done = Done::Removal { log: self.dir.log, step: RemovalStep::Renamed };
        out.push(DiskOp { kind: OpKind::RenameDir { from, to }, done });
        out.push(DiskOp { kind: OpKind::SyncDir { dir: DirName::Root }, done });
        self.stage = Stage::Renaming { left: 2, full: false, failed: false };
    }
}

impl Removals {
    /// Those that recovery found.
    pub fn found(logs: BTreeMap<LogId, Removal>) -> Removals {
        let named = logs.iter().map(|(id, removal)| (removal.dir.name.clone(), *id)).collect();
        Removals { named, ready: logs.keys().copied().collect(), logs, waiting: BTreeMap::new() }
    }

    /// A log was deleted, in a group that is not durable yet. `directory`: whether one with its
    /// name was made or may have been.
    pub fn add(&mut self, dir: LogDir, directory: bool) {
        let log = dir.log;
        self.named.insert((dir.name.clone(), log));
        let removal =
            Removal { dir, directory, renamed: false, is_stuck: false, stage: Stage::Journal };
        self.logs.insert(log, removal);
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.logs.len()
    }

    pub fn contains(&self, log: LogId) -> bool {
        self.logs.contains_key(&log)
    }

    /// Whether something is asked of the disk.
    pub fn are_under_way(&self) -> bool {
        self.logs.values().any(Removal::is_under_way)
    }

    /// Directories that may still have their log's name.
    pub fn named(&self) -> impl Iterator<Item = &LogDir> {
        self.logs.values().filter(|removal| removal.has_name()).map(|removal| &removal.dir)
    }

    /// Whether a deleted log's directory may still have this name.
    pub fn hold_name(&self, name: &Arc<str>) -> bool {
        let is_held = self.named.range((name.clone(), LogId(0))..).next();
        is_held.is_some_and(|(held, _)| held == name)
    }

    /// Whether a deleted log has failed to give up this name, and may hold it for long.
    pub fn is_stuck(&self, name: &Arc<str>) -> bool {
        let holders = self.named.range((name.clone(), LogId(0))..=(name.clone(), LogId(u64::MAX)));
        holders.filter_map(|(_, id)| self.logs.get(id)).any(|removal| removal.is_stuck)
    }

    /// Whether the next completion of this removal is that of the directory sync.
    pub fn is_syncing(&self, id: LogId) -> bool {
        self.logs.get(&id).is_some_and(|r| matches!(r.stage, Stage::Renaming { left: 1, .. }))
    }

    /// Whether this removal waits for [`Removals::retry`].
    pub fn has_failed(&self, id: LogId) -> bool {
        self.logs.get(&id).is_some_and(|removal| removal.stage == Stage::Failed)
    }

    /// Tries the failed ones again. Something that has the new name may have been in the way.
    pub fn retry(&mut self) {
        for (id, removal) in self.logs.iter_mut().filter(|(_, r)| r.stage == Stage::Failed) {
            removal.stage = Stage::Clearing { asked: false };
            self.ready.insert(*id);
        }
    }

    /// A log cannot be written while a deleted one holds the name of its directory.
    pub fn wait_for_name(&mut self, dir: &LogDir) {
        self.waiting.entry(dir.name.clone()).or_default().insert(dir.log);
    }

    /// Takes the logs that wait for a name.
    pub fn take_waiting(&mut self, name: &str) -> BTreeSet<LogId> {
        self.waiting.remove(name).unwrap_or_default()
    }

    /// The deletion of a log is durable.
    pub fn start(&mut self, id: LogId, out: &mut Vec<DiskOp>) -> Progress {
        let Some(removal) = self.logs.get_mut(&id) else { return Progress::Waiting };
        if !removal.directory {
            return self.over(id);
        }
        removal.rename(out);
        Progress::Waiting
    }

    /// Looks at what recovery found; `owned` are the names of directories that other logs have.
    /// Returns the logs of which nothing is left.
    pub fn resume(&mut self, owned: &BTreeSet<Arc<str>>) -> Vec<(LogId, Progress)> {
        let mut over = Vec::new();
        for (id, removal) in &mut self.logs {
            removal.directory &= !owned.contains(&removal.dir.name);
            match (removal.directory, removal.renamed) {
                (true, _) => {}
                (false, true) => {
                    removal.stage = Stage::Removing { asked: false };
                    self.named.remove(&(removal.dir.name.clone(), *id));
                }
                (false, false) => over.push(*id),
            }
        }
        over.into_iter().map(|id| (id, self.over(id))).collect()
    }

    /// Submits whatever stands ready for it: all of it after a restart, and again after a full
    /// disk.
    pub fn submit(&mut self, out: &mut Vec<DiskOp>) {
        for id in std::mem::take(&mut self.ready) {
            let Some(removal) = self.logs.get_mut(&id) else { continue };
            let (kind, step) = match &mut removal.stage {
                Stage::Looking { asked } if !*asked => {
                    *asked = true;
                    let file = FileName::Log(removal.dir.clone(), LogFile::Metadata);
                    (OpKind::Read { file, at: 0, len: 4096 }, RemovalStep::Looked)
                }
                Stage::Clearing { asked } | Stage::Removing { asked } if !*asked => {
                    *asked = true;
                    let dir = DirName::Deleted(removal.dir.clone());
                    (OpKind::RemoveDir { dir }, RemovalStep::Removed)
                }
                Stage::Renaming { left: 0, .. } => {
                    removal.rename(out);
                    continue;
                }
                _ => continue,
            };
            out.push(DiskOp { kind, done: Done::Removal { log: removal.dir.log, step } });
        }
    }

    /// A rename, sync or removal has ended.
    pub fn done(&mut self, id: LogId, outcome: Outcome, out: &mut Vec<DiskOp>) -> Progress {
        let Some(removal) = self.logs.get_mut(&id) else { return Progress::Waiting };
        self.ready.insert(id);
        removal.is_stuck |= outcome == Outcome::Failed;
        match (&mut removal.stage, outcome) {
            // The failure waits for the sync's completion, which follows it.
            (Stage::Renaming { left, full, failed }, _) => {
                *left -= 1;
                *full |= outcome == Outcome::Full;
                *failed |= outcome == Outcome::Failed;
                match (*left, *failed, *full) {
                    (0, true, _) => removal.stage = Stage::Failed,
                    (0, false, false) => return self.unname(id),
                    _ => {}
                }
            }
            (Stage::Clearing { asked } | Stage::Removing { asked }, Outcome::Full) => {
                *asked = false;
            }
            (Stage::Clearing { .. }, Outcome::Done) => removal.rename(out),
            // The new name stays taken, so the log's directory was renamed before.
            (Stage::Clearing { .. }, Outcome::Left) => return self.over(id),
            (Stage::Clearing { .. }, Outcome::Failed) => removal.stage = Stage::Failed,
            (Stage::Removing { .. }, _) => return self.over(id),
            (Stage::Journal | Stage::Looking { .. } | Stage::Failed, _) => {}
        }
        Progress::Waiting
    }

    /// Whose the directory is: only another log's id says that it is not the deleted one's. One
    /// that nobody can read is removed: no checkpoint knows another log in it, so whatever a later
    /// log of this name has there is in the journal too.
    pub fn looked(
        &mut self,
        id: LogId,
        result: &DiskResult,
        out: &mut Vec<DiskOp>,
        notes: &mut Vec<Note>,
    ) -> Progress {
        let Some(removal) = self.logs.get_mut(&id) else { return Progress::Waiting };
        self.ready.insert(id);
        let other = match result {
            Ok(DiskOk::Bytes(text)) => {
                directory_owner::log_id(text).is_some_and(|owner| owner != id)
            }
            Err(e) if e.kind != DiskErrorKind::NotFound => {
                let path = FileName::Log(removal.dir.clone(), LogFile::Metadata).path();
                let what = format!("{path}: {e}; removed with the deleted log {id}");
                notes.push(Note::Warning(what));
                false
            }
            _ => false,
        };
        match (other, removal.renamed) {
            (true, true) => return self.unname(id),
            (true, false) => return self.over(id),
            (false, true) => removal.stage = Stage::Clearing { asked: false },
            (false, false) => removal.rename(out),
        }
        Progress::Waiting
    }

    fn unname(&mut self, id: LogId) -> Progress {
        let removal = self.logs.get_mut(&id).expect("the caller has it");
        removal.stage = Stage::Removing { asked: false };
        self.named.remove(&(removal.dir.name.clone(), id));
        Progress::Unnamed(removal.dir.name.clone())
    }

    fn over(&mut self, id: LogId) -> Progress {
        let name = self.logs.remove(&id).expect("it is over once").dir.name;
        self.named.remove(&(name.clone(), id));
        Progress::Over(name)
    }
}
