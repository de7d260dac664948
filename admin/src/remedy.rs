//! What an operator can do about a problem that does not pass by itself. `--json` shows it, and the
//! simulator's operator acts on nothing else.

use serde::{Deserialize, Serialize};
use sordini_core::base::balance::{Blocked, Obstacle};
use sordini_core::metadata::is_internal;

/// The kinds of [`Remedy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Action {
    /// Enlarge a disk, or delete records.
    AddSpace,
    /// Start the nodes that are down, or add one.
    StartNode,
    /// Fix a node's disk, CPU or network.
    RepairNode,
    /// Change the setting or ACL that the message names.
    Configure,
    ResumeBalancing,
    /// Raise the feature level.
    Upgrade,
    MoveStore,
    CleanStore,
    /// Put an object back into the store.
    RestoreObject,
    /// Give up the records of a lost chunk.
    SkipChunk,
    /// Delete corrupt records, and all before them.
    Trim,
    /// Hold an unclean election.
    Recover,
    /// Stop the cluster, and restore it without its corrupt records.
    Restore,
}

/// An action, and the command for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Remedy {
    pub action: Action,
    /// The arguments of `sordini`, without the options that consent to a loss of records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

impl Action {
    /// What helps a blocked goal of the balancer. None if it only has to wait.
    pub fn unblocking(blocked: &Blocked) -> Option<Action> {
        use Obstacle::*;
        let (topic, _) = blocked.partition.rsplit_once('-').unwrap_or_default();
        match blocked.obstacle {
            NoSpace => Some(Action::AddSpace),
            NoNode | NoLeader => Some(Action::StartNode),
            SharedCause | RackDown | Stalled | Lagging => Some(Action::RepairNode),
            Corrupt if is_internal(topic) => Some(Action::Restore),
            Corrupt => Some(Action::Trim),
            _ => blocked.needs_operator().then_some(Action::Configure),
        }
    }

    /// This action through a command.
    pub fn by(self, command: impl Into<String>) -> Remedy {
        Remedy { action: self, command: Some(command.into()) }
    }
}

impl From<Action> for Remedy {
    fn from(action: Action) -> Remedy {
        Remedy { action, command: None }
    }
}
