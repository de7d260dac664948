//! The directory names in use, compared as a case-insensitive file system compares them.
//!
//! Topics `orders` and `Orders` must not share a directory. The second gets another name on every
//! file system, so a data directory can be copied anywhere, and the nodes of a cluster need not
//! agree. The journal and the checkpoint store each log's directory name, so the choice is final.

use crate::id::{LogDir, LogId};
use sordini_btree::BTreeSet;
use std::cmp::Ordering;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) struct Spellings {
    /// The directories of live logs, and of deleted ones until they are renamed.
    logs: BTreeSet<(Folded, LogId)>,
    /// The other entries that the data directory had at startup.
    foreign: BTreeSet<Folded>,
}

impl Spellings {
    pub fn insert(&mut self, dir: &LogDir) {
        self.logs.insert((Folded(dir.name.clone()), dir.log));
    }

    pub fn remove(&mut self, name: &Arc<str>, log: LogId) {
        self.logs.remove(&(Folded(name.clone()), log));
    }

    pub fn insert_foreign(&mut self, name: &str) {
        self.foreign.insert(Folded(name.into()));
    }

    pub fn is_foreign(&self, name: &Arc<str>) -> bool {
        self.foreign.contains(&Folded(name.clone()))
    }

    /// Whether a name in use differs from this one only in case.
    pub fn clashes(&self, name: &Arc<str>) -> bool {
        let key = |log| (Folded(name.clone()), LogId(log));
        self.logs.range(key(0)..=key(u64::MAX)).any(|(other, _)| other.0 != *name)
    }
}

/// A name that ignores case. Topic names are ASCII.
#[derive(Clone, Debug)]
struct Folded(Arc<str>);

impl Ord for Folded {
    fn cmp(&self, other: &Folded) -> Ordering {
        let fold = |byte: u8| byte.to_ascii_lowercase();
        self.0.bytes().map(fold).cmp(other.0.bytes().map(fold))
    }
}

impl PartialOrd for Folded {
    fn partial_cmp(&self, other: &Folded) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Folded {
    fn eq(&self, other: &Folded) -> bool {
        self.0.eq_ignore_ascii_case(&other.0)
    }
}

impl Eq for Folded {}
