//! The files that were found by name, like the descriptors that a real disk keeps open.
//!
//! A lookup formats a path, walks it and reads the directory's owner file, which costs more than
//! most operations.

use super::names::NodeId;
use sordini_btree::BTreeMap;
use sordini_log::disk::{FileName, LogFile, OpKind};

/// Nearly unique, and cheaper to compare than a name.
type Key = (u64, Option<LogFile>);

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenFiles {
    files: BTreeMap<Key, (FileName, NodeId)>,
    /// Whether an owner file may be damaged. Then few files stay open, so that the damage is met.
    is_wary: bool,
}

/// So many files stay open then.
const WARY_FILES_MAX: usize = 16;

impl OpenFiles {
    pub fn get(&self, name: &FileName) -> Option<NodeId> {
        self.files.get(&key(name)).filter(|(known, _)| known == name).map(|(_, node)| *node)
    }

    pub fn insert(&mut self, name: &FileName, node: NodeId) {
        if self.is_wary && self.files.len() >= WARY_FILES_MAX {
            self.clear();
        }
        self.files.insert(key(name), (name.clone(), node));
    }

    pub fn clear(&mut self) {
        self.files.clear();
    }

    /// A fault has changed something on the disk.
    pub fn on_damage(&mut self) {
        self.is_wary = true;
    }

    /// Forgets the names that may stand for something else after an operation.
    pub fn before(&mut self, kind: &OpKind) {
        match kind {
            OpKind::Write { file: FileName::Log(_, LogFile::Metadata), .. } => self.clear(),
            OpKind::Unlink { file } => self.forget(file),
            OpKind::Rename { from, to } | OpKind::Recycle { from, to } => {
                self.forget(from);
                self.forget(to);
            }
            OpKind::RenameDir { .. } | OpKind::MakeDir { .. } | OpKind::RemoveDir { .. } => {
                self.clear();
            }
            OpKind::Create { .. } | OpKind::Write { .. } | OpKind::Truncate { .. } => {}
            OpKind::Sync { .. } | OpKind::SyncDir { .. } | OpKind::Link { .. } => {}
            OpKind::List { .. } | OpKind::Read { .. } | OpKind::Find { .. } => {}
        }
    }

    fn forget(&mut self, name: &FileName) {
        match self.is_wary || matches!(name, FileName::Log(_, LogFile::Metadata)) {
            true => self.clear(),
            false => drop(self.files.remove(&key(name))),
        }
    }
}

fn key(name: &FileName) -> Key {
    match name {
        FileName::Log(dir, file) => (dir.log.0, Some(*file)),
        FileName::Checkpoint => (0, None),
        FileName::CheckpointNext => (1, None),
        FileName::CheckpointPrevious => (2, None),
        FileName::Journal(number) => (3 + u64::from(*number), None),
    }
}
