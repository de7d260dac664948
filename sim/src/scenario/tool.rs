//! The key `tool`: the backup, restore or import that follows a run's safety phase.

use super::shape::Shape;
use super::stream::Stream;
use super::{BadInput, Params};

/// The swarm gives one run in so many a tool.
const ONE_IN: u64 = 5;

/// What is done with a run's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Backups over the network, and their restore.
    Backup,
    /// Backups of a single broker through its data directory, and their restore.
    BackupData,
    /// A restore from the nodes' directories.
    Restore,
    /// An import of the nodes' segments, laid out as Kafka's.
    Import,
    /// A restore from the object store alone.
    Bucket,
}

const TOOLS: [(&str, Tool); 5] = [
    ("backup", Tool::Backup),
    ("backup_data", Tool::BackupData),
    ("restore", Tool::Restore),
    ("import", Tool::Import),
    ("bucket", Tool::Bucket),
];

impl Tool {
    pub(super) fn read(
        root: &Params<'_>,
        nodes: u32,
        is_cluster: bool,
    ) -> Result<Option<Tool>, BadInput> {
        match root.choice("tool", &TOOLS.map(|(name, _)| name))?.map(|at| TOOLS[at].1) {
            Some(_) if nodes > 1 && !is_cluster => {
                Err(root.bad_at("tool", "a tool needs one node, or cluster = true"))
            }
            Some(Tool::BackupData) if is_cluster => {
                Err(root.bad_at("tool", "backup_data needs a single broker; use backup"))
            }
            tool => Ok(tool),
        }
    }

    /// The key's value for a swarm seed, if any. The tools' phase injects damage of its own, and
    /// must know all that there is.
    pub(super) fn draw(seed: u64, shape: &Shape) -> Option<&'static str> {
        let mut chance = Stream::Tool.of(seed);
        if shape.is_destructive || !chance.odds(1, ONE_IN) {
            return None;
        }
        let names: &[&str] = match shape.is_cluster() {
            true => &["backup", "restore", "import"],
            false => &["backup", "backup_data", "backup_data", "restore", "import"],
        };
        Some(*chance.pick(names))
    }
}
