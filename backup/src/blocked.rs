//! The errors that only an operator's decision overcomes.

use std::path::PathBuf;

/// How to run a blocked tool again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// With `--skip-damaged`, which gives up the records that cannot be read.
    SkipDamaged,
    /// With `--force`, which gives up the object store's later records.
    Force,
    /// With both, for a store that has lost all its objects.
    ForceAndSkipDamaged,
    /// With `--force`, after making sure that the old cluster has stopped.
    ConfirmStopped,
    /// Without `--take-over`.
    OmitTakeOver,
    /// Without this source.
    OmitDirectory(PathBuf),
    /// While compaction removes fewer records.
    SlowCompaction,
    /// While segments are kept for longer than a checkpoint takes.
    KeepSegments,
}

/// Such an error. Find it with [`anyhow::Error::downcast_ref`].
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct Blocked {
    /// What the message advises.
    pub remedy: Remedy,
    message: String,
}

impl Remedy {
    pub(crate) fn error(self, message: impl Into<String>) -> anyhow::Error {
        Blocked { remedy: self, message: message.into() }.into()
    }
}
