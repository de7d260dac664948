//! What the storage holds at a moment: bytes in memory, and names on the disk.

use super::Storage;
use crate::disk::{DirName, FileName, LogFile};
use crate::id::{LogId, SegmentName};
use crate::segment::Segment;
use sordini_btree::BTreeMap;

/// What the storage holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// Bytes of batches in the logs' tail caches.
    pub cached_bytes: u64,
    /// Bytes of batches that are not in segments yet.
    pub unwritten_bytes: u64,
    /// Deleted logs whose directory is not gone.
    pub removals: usize,
    /// Logs that exist.
    pub logs: usize,
    /// The same logs, by the name of their directory, each with the names of the files in it that it knows.
    pub files: BTreeMap<String, Vec<String>>,
    /// Directories in which a cleaning or repair is writing files, with the round in their names.
    pub rewrites: BTreeMap<String, u32>,
    /// The directories with records that were set aside.
    pub asides: Vec<String>,
}

/// How full things are, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Levels {
    /// Bytes of the journal's files.
    pub journal_bytes: u64,
    /// Those of them that hold what no checkpoint covers.
    pub journal_used: u64,
    /// Bytes of batches in the logs' tail caches.
    pub cached_bytes: u64,
    /// Bytes of batches that are not in segments yet.
    pub unwritten_bytes: u64,
}

impl Storage {
    /// Clean-up operations since the start that failed, or left foreign files behind.
    pub fn cleanup_failures(&self) -> u64 {
        self.cleanup_failures
    }

    /// The size of the files that hold deleted records for recycling, and how many files were
    /// recycled since the start.
    pub fn recycling(&self) -> (u64, u64) {
        (self.spares.bytes, self.spares.reused)
    }

    /// The IDs of all logs.
    pub fn log_ids(&self) -> impl Iterator<Item = LogId> {
        self.logs.keys().copied()
    }

    /// How full it is; costs the same however many logs there are.
    pub fn levels(&self) -> Levels {
        Levels {
            journal_bytes: self.journal.size(),
            journal_used: self.journal.used(),
            cached_bytes: self.cached_bytes,
            unwritten_bytes: self.space.unwritten_bytes,
        }
    }

    /// What is held now.
    pub fn holdings(&self) -> Holdings {
        let files = |log: &crate::log::Log| {
            let name = |file| FileName::Log(log.dir.clone(), file).path();
            let unnamed = log.cleaned.iter().flat_map(|unnamed| &unnamed.cleaned.segments);
            let segments = log.segments.iter().chain(unnamed).map(Segment::name);
            let segments = segments.chain(log.replaced.iter().chain(&log.pinned).copied());
            let files = segments.flat_map(SegmentName::all_files);
            files.chain([LogFile::Metadata]).map(name).collect()
        };
        let path = |log: &crate::log::Log| DirName::Log(log.dir.clone()).path();
        let rewritten = self.logs.values().filter(|log| log.is_cleaned);
        Holdings {
            rewrites: rewritten.map(|log| (path(log), log.round)).collect(),
            cached_bytes: self.cached_bytes,
            unwritten_bytes: self.space.unwritten_bytes,
            removals: self.removals.len(),
            asides: self.asides().map(super::Aside::name).collect(),
            logs: self.logs.len(),
            files: self.logs.values().map(|log| (path(log), files(log))).collect(),
        }
    }
}
