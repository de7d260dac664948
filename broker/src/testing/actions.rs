//! Immediate actions on a test broker, as opposed to faults, which wait for a request.

use super::fault::parse_duration;
use anyhow::{Result, anyhow, ensure};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// An immediate action. In JSON, the field `do` names the variant, and `duration` is called `for`.
///
/// An action with a `duration`, such as `2s`, is undone in the background after that time. Fields
/// that are optional but required can be left to [`Action::aimed`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Shuts a node down in order, after it has transferred its leaderships.
    Stop {
        /// The node; by default all.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<i32>,
        /// How long it stays down; by default until it is started.
        #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
        duration: Option<String>,
    },
    /// Starts a stopped node.
    Start {
        /// The node; by default all.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<i32>,
    },
    /// Simulates a power loss: a node restarts with only what was synced.
    Crash {
        /// The node; by default all that are running.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<i32>,
        /// How long it stays down; by default it restarts at once.
        #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
        duration: Option<String>,
    },
    /// Cuts links between nodes. Clients still reach every node.
    Cut {
        /// The node that loses all its links.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<i32>,
        /// The two ends of one link, instead of `node`.
        #[serde(skip_serializing_if = "Option::is_none")]
        between: Option<[i32; 2]>,
        /// How long they stay cut; by default until they are healed.
        #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
        duration: Option<String>,
    },
    /// Restores links; by default all.
    Heal {
        /// The node whose links are restored.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<i32>,
        /// The two ends of one link, instead of `node`.
        #[serde(skip_serializing_if = "Option::is_none")]
        between: Option<[i32; 2]>,
    },
    /// Makes a disk full or slow; with neither, restores it.
    Disk {
        /// The node; by default all.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<i32>,
        /// Whether the disk reports no free space.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        full: bool,
        /// The latency of each operation, such as `50ms`.
        #[serde(skip_serializing_if = "Option::is_none")]
        delay: Option<String>,
        /// How long that lasts; by default until the disk is restored.
        #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
        duration: Option<String>,
    },
    /// Makes another node the leader, and the preferred leader, of a partition.
    MoveLeader {
        /// The topic; required.
        #[serde(skip_serializing_if = "Option::is_none")]
        topic: Option<String>,
        /// The partition; by default 0.
        #[serde(skip_serializing_if = "Option::is_none")]
        partition: Option<i32>,
        /// The new leader; by default the next running replica.
        #[serde(skip_serializing_if = "Option::is_none")]
        to: Option<i32>,
    },
    /// Makes another node the coordinator of a group or of a transactional ID.
    MoveCoordinator {
        /// The group ID.
        #[serde(skip_serializing_if = "Option::is_none")]
        group: Option<String>,
        /// The transactional ID, instead of `group`.
        #[serde(skip_serializing_if = "Option::is_none")]
        transactional_id: Option<String>,
        /// The new coordinator; by default the next running replica.
        #[serde(skip_serializing_if = "Option::is_none")]
        to: Option<i32>,
    },
    /// Removes a member from a group, which makes the group rebalance.
    Rebalance {
        /// The group ID; required.
        #[serde(skip_serializing_if = "Option::is_none")]
        group: Option<String>,
        /// The member ID or `group.instance.id`; by default the first member.
        #[serde(skip_serializing_if = "Option::is_none")]
        member: Option<String>,
    },
    /// Fences the producer of a transactional ID, aborting its open transaction.
    Fence {
        /// The transactional ID; required.
        #[serde(skip_serializing_if = "Option::is_none")]
        transactional_id: Option<String>,
    },
    /// Writes a record in a transaction that stays open.
    Hang {
        /// The topic; required.
        #[serde(skip_serializing_if = "Option::is_none")]
        topic: Option<String>,
        /// The partition; by default 0.
        #[serde(skip_serializing_if = "Option::is_none")]
        partition: Option<i32>,
    },
    /// Applies the effects of elapsed time, such as retention, without changing the clock.
    Age {
        /// The amount of time, such as `8d`.
        by: String,
    },
    /// Removes all faults, heals all links, restores all disks, starts all nodes, and waits until
    /// every partition has a leader.
    Calm {},
}

/// What a request is about, and the node that received it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aim {
    /// The node.
    pub node: i32,
    /// The topic.
    pub topic: Option<String>,
    /// The partition of that topic.
    pub partition: Option<i32>,
    /// The group ID.
    pub group: Option<String>,
    /// The transactional ID.
    pub transactional_id: Option<String>,
    /// The ID of the member of that group.
    pub member: Option<String>,
}

impl Action {
    /// This action, with its omitted targets taken from a request.
    pub fn aimed(&self, aim: &Aim) -> Action {
        fn fill<T: Clone>(field: &mut Option<T>, from: &Option<T>) {
            *field = field.take().or_else(|| from.clone());
        }
        let mut action = self.clone();
        match &mut action {
            Action::Stop { node, .. }
            | Action::Start { node }
            | Action::Crash { node, .. }
            | Action::Disk { node, .. }
            | Action::Cut { node, between: None, .. }
            | Action::Heal { node, between: None } => fill(node, &Some(aim.node)),
            Action::MoveLeader { topic, partition, .. } | Action::Hang { topic, partition } => {
                fill(topic, &aim.topic);
                if *topic == aim.topic {
                    fill(partition, &aim.partition);
                }
            }
            Action::MoveCoordinator {
                group: group @ None, transactional_id: id @ None, ..
            } => match aim.group {
                Some(_) => fill(group, &aim.group),
                None => fill(id, &aim.transactional_id),
            },
            Action::Rebalance { group, member } => {
                fill(group, &aim.group);
                if *group == aim.group {
                    // A client that joins has no member ID yet.
                    fill(member, &aim.member.clone().filter(|id| !id.is_empty()));
                }
            }
            Action::Fence { transactional_id } => fill(transactional_id, &aim.transactional_id),
            Action::Cut { .. }
            | Action::Heal { .. }
            | Action::MoveCoordinator { .. }
            | Action::Age { .. }
            | Action::Calm {} => {}
        }
        action
    }

    /// The IDs of the nodes that it names.
    pub(super) fn nodes(&self) -> Vec<i32> {
        match *self {
            Action::Stop { node, .. }
            | Action::Start { node }
            | Action::Crash { node, .. }
            | Action::Disk { node, .. }
            | Action::MoveLeader { to: node, .. }
            | Action::MoveCoordinator { to: node, .. } => Vec::from_iter(node),
            Action::Cut { node, between, .. } | Action::Heal { node, between } => {
                node.into_iter().chain(between.into_iter().flatten()).collect()
            }
            Action::Rebalance { .. }
            | Action::Fence { .. }
            | Action::Hang { .. }
            | Action::Age { .. }
            | Action::Calm {} => Vec::new(),
        }
    }

    /// Rejects an action that is invalid on any broker, however it is aimed.
    pub fn check(&self) -> Result<()> {
        match self {
            Action::Stop { duration, .. }
            | Action::Crash { duration, .. }
            | Action::Cut { duration, .. }
            | Action::Disk { duration, .. } => _ = optional_duration(duration)?,
            Action::Age { by } => _ = duration(by)?,
            _ => {}
        }
        match self {
            Action::Cut { node, between: Some([a, b]), .. }
            | Action::Heal { node, between: Some([a, b]) } => {
                ensure!(node.is_none(), "give either node or between, not both");
                ensure!(a != b, "between needs two different nodes, not {a} twice");
            }
            Action::MoveCoordinator { group: Some(_), transactional_id, .. } => {
                ensure!(transactional_id.is_none(), "give either group or transactional_id");
            }
            Action::Disk { full, delay, duration, .. } => {
                let is_impaired = optional_duration(delay)?.is_some() || *full;
                ensure!(is_impaired || duration.is_none(), "`for` needs `full` or `delay`");
            }
            _ => {}
        }
        Ok(())
    }
}

/// Parses a duration of at most a century, which no clock overflows with.
pub(super) fn duration(text: &str) -> Result<Duration> {
    const DAYS_MAX: u64 = 36_500;
    let duration = parse_duration(text).map_err(|why| anyhow!(why))?;
    ensure!(duration.as_secs() <= DAYS_MAX * 86_400, "{text} is too long; use at most {DAYS_MAX}d");
    Ok(duration)
}

pub(super) fn optional_duration(text: &Option<String>) -> Result<Option<Duration>> {
    text.as_deref().map(duration).transpose()
}
