//! File and directory names: how they are kept within NAME_MAX, and which ones are Sordini's.

use crate::disk::{DirEntry, DirName, LogFile};
use crate::id::{LogDir, LogId, Offset, SegmentName};
use sordini_mutant::mutant;
use std::fmt;

/// The longest name of a file or directory on common file systems, in bytes.
pub const NAME_MAX: usize = 255;

/// `name` and `suffix`, with `name` shortened so that both fit [`NAME_MAX`]. The suffix must make
/// the result unique.
pub fn with_suffix(name: &str, suffix: &str) -> String {
    let kept = name.floor_char_boundary(NAME_MAX.saturating_sub(suffix.len()));
    format!("{}{suffix}", &name[..kept])
}

impl LogDir {
    /// A directory that no other log can have, even where names ignore case: `Orders-0.17`.
    pub fn unique(&self) -> LogDir {
        let name = with_suffix(&self.name, &format!(".{}", self.log.0));
        LogDir { name: name.into(), log: self.log }
    }

    /// The name for a foreign entry that is in the way of this directory.
    pub fn displaced_name(&self, attempt: u32) -> String {
        with_suffix(&self.name, &format!(".{}-displaced-{attempt}", self.log.0))
    }

    /// The directory's name once the log is deleted.
    pub(crate) fn deleted_name(&self) -> String {
        let suffix = format!(".{}-delete", self.log.0);
        mutant!(F01, with_suffix(&self.name, &suffix), format!("{}{suffix}", self.name))
    }

    /// Parses `<name>.<id>-delete`. The name may have been shortened.
    pub(crate) fn parse_deleted(entry: &str) -> Option<LogDir> {
        let (name, id) = entry.strip_suffix("-delete")?.rsplit_once('.')?;
        let dir = LogDir { name: name.into(), log: LogId(id.parse().ok()?) };
        (!name.is_empty() && DirName::Deleted(dir.clone()).path() == entry).then_some(dir)
    }
}

impl LogFile {
    /// Parses a name in a log's directory. `None` if Sordini writes no file of exactly this name.
    pub fn parse(entry: &str) -> Option<LogFile> {
        if entry == "partition.metadata" {
            return Some(LogFile::Metadata);
        }
        let (segment, kind) = entry.rsplit_once('.')?;
        let (base, round) = segment.split_once('.').unwrap_or((segment, "0"));
        let name = SegmentName::new(Offset(base.parse().ok()?), round.parse().ok()?);
        let file = match kind {
            "log" => LogFile::Segment(name),
            "index" => LogFile::Index(name),
            "timeindex" => LogFile::TimeIndex(name),
            "txnindex" => LogFile::TxnIndex(name),
            _ => return None,
        };
        (file.to_string() == entry).then_some(file)
    }
}

impl DirEntry {
    /// Whether this entry of a log's directory is Sordini's to remove.
    pub fn is_log_file(&self) -> bool {
        mutant!(F05, !self.is_dir && LogFile::parse(&self.name).is_some(), !self.is_dir)
    }
}

/// The name within the log's directory.
impl fmt::Display for LogFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogFile::Metadata => f.write_str("partition.metadata"),
            LogFile::Segment(name) => write!(f, "{name}.log"),
            LogFile::Index(name) => write!(f, "{name}.index"),
            LogFile::TimeIndex(name) => write!(f, "{name}.timeindex"),
            LogFile::TxnIndex(name) => write!(f, "{name}.txnindex"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_names_fit_and_stay_distinct() {
        let name = format!("{}-99999", "t".repeat(249));
        let dir = |log| LogDir { name: name.as_str().into(), log: LogId(log) };
        for log in [1, u64::MAX] {
            let deleted = dir(log).deleted_name();
            assert_eq!((deleted.len(), dir(log).unique().name.len()), (NAME_MAX, NAME_MAX));
            let parsed = LogDir::parse_deleted(&deleted).expect("it is ours");
            assert_eq!((parsed.log, parsed.deleted_name()), (LogId(log), deleted));
        }
        assert_ne!(dir(1).deleted_name(), dir(2).deleted_name());
        let short = LogDir { name: "orders-0".into(), log: LogId(17) };
        assert_eq!(short.deleted_name(), "orders-0.17-delete");
    }

    #[test]
    fn similar_names_are_not_ours() {
        let base = "00000000000000000030";
        for ours in ["log", "3.log", "index", "timeindex", "txnindex"] {
            assert!(LogFile::parse(&format!("{base}.{ours}")).is_some(), "{ours}");
        }
        for other in ["0.log", "03.log", "log.bak", "LOG", "snapshot"] {
            assert_eq!(LogFile::parse(&format!("{base}.{other}")), None, "{other}");
        }
        assert_eq!(LogFile::parse("+0000000000000000030.log"), None);
        assert_eq!(LogDir::parse_deleted("orders-0.017-delete"), None);
    }
}
