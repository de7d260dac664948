//! What an operator can do about a problem that does not pass by itself. `--json` shows it, and the
//! simulator's operator follows it.

use crate::topic::SOURCE_TOPIC;
use serde::{Deserialize, Serialize};
use sordini_core::base::balance::{Blocked, Obstacle};
use sordini_core::base::mirror::{Cause, literal_argument};
use sordini_core::metadata::is_internal;
use sordini_core::metadata::settings::DELETION_PROTECTION;
use sordini_wire::message::describe_configs::DescribeConfigsResourceResult;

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
    /// Stop the cluster, and restore it without its corrupt records. It has no command, since only
    /// the operator can stop the nodes and bring their directories together.
    Restore,
    /// Delete a mirror's copy, so that it is copied afresh. What its source no longer has is lost.
    CopyAgain,
    /// Let a mirror go on without the records that its source has deleted. It needs `--skip`.
    SkipRecords,
    /// Remove the cause that the message names, and resume a mirror's topic.
    ResumeMirror,
    /// Make a mirror's copy writable without its source. It needs `--force`.
    KeepCopy,
}

/// An action, and the command for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Remedy {
    pub action: Action,
    /// The arguments of `sordini` for a shell, without the options that consent to a loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// A command that lifts the settings which refuse `command`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The command that puts them back. After `copy_again`, it fails until the new copy exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

impl Action {
    /// What helps a blocked goal of the balancer. None if it only has to wait.
    pub fn unblocking(blocked: &Blocked) -> Option<Action> {
        use Obstacle::*;
        let (topic, _) = blocked.partition.rsplit_once('-').unwrap_or_default();
        match blocked.obstacle {
            NoSpace => Some(Action::AddSpace),
            NoNode | NoLeader => Some(Action::StartNode),
            SharedCause | RackDown | Stalled | Lagging | NoQuorum => Some(Action::RepairNode),
            Corrupt if is_internal(topic) => Some(Action::Restore),
            Corrupt => Some(Action::Trim),
            _ => blocked.needs_operator().then_some(Action::Configure),
        }
    }

    /// This action through a command.
    pub fn by(self, command: impl Into<String>) -> Remedy {
        Remedy { command: Some(command.into()), ..self.into() }
    }
}

impl Remedy {
    /// The alternatives for a mirror's failed partition. One that deletes the copy is never first.
    pub fn for_mirror(
        mirror: &str,
        topic: &str,
        cause: Cause,
        configs: &[DescribeConfigsResourceResult],
    ) -> Vec<Remedy> {
        let pattern = literal_argument(topic);
        let resume = format!("mirror resume {mirror} {pattern}");
        let keep = Action::KeepCopy.by(format!("mirror stop {mirror} {pattern}"));
        let again = Remedy::copy_again(topic, configs);
        match cause {
            Cause::Diverged | Cause::Truncated | Cause::Recreated => vec![keep, again],
            Cause::Deleted => vec![keep],
            Cause::Overtaken => vec![Action::SkipRecords.by(resume)],
            Cause::Tombstones => vec![Action::SkipRecords.by(resume), again],
            _ => vec![Action::ResumeMirror.by(resume)],
        }
    }

    /// Deletes the records before an offset. `configs` are the topic's, as far as they are known.
    pub(crate) fn trim(
        (topic, partition): (&str, i32),
        offset: u64,
        configs: &[DescribeConfigsResourceResult],
    ) -> Remedy {
        let find = |key: &str| configs.iter().find(|config| *config.name == *key);
        let value = |key: &str| find(key).and_then(|c| c.value.as_deref()).unwrap_or_default();
        let (policy, mut lifted) = (value("cleanup.policy"), Vec::new());
        if policy.contains("compact") && !policy.contains("delete") {
            // With `delete`, retention would apply to the whole topic.
            lifted.push(("cleanup.policy", Some("compact,delete")));
            lifted.extend(["retention.ms", "retention.bytes"].map(|key| (key, Some("-1"))));
        }
        if is_protected(configs) {
            lifted.push((DELETION_PROTECTION, None));
        }
        let own = |key: &str| {
            find(key).filter(|config| config.config_source == SOURCE_TOPIC)?.value.as_deref()
        };
        let alter = |changes: &[(&str, Option<&str>)]| {
            let option = |(key, value): &(&str, Option<&str>)| match value {
                Some(value) => format!(" --set {key}={}", value.replace(' ', "")),
                None => format!(" --unset {key}"),
            };
            let options = String::from_iter(changes.iter().map(option));
            (!changes.is_empty()).then(|| format!("topic alter {topic}{options}"))
        };
        let restored = Vec::from_iter(lifted.iter().map(|(key, _)| (*key, own(key))));
        let trim = format!("topic trim {topic} --partition {partition} --before {offset}");
        Remedy { before: alter(&lifted), after: alter(&restored), ..Action::Trim.by(trim) }
    }

    /// Deletes a mirror's copy, which cannot be trimmed.
    pub(crate) fn copy_again(topic: &str, configs: &[DescribeConfigsResourceResult]) -> Remedy {
        let (key, is_protected) = (DELETION_PROTECTION, is_protected(configs));
        Remedy {
            before: is_protected.then(|| format!("topic alter {topic} --unset {key}")),
            after: is_protected.then(|| format!("topic alter {topic} --set {key}=true")),
            ..Action::CopyAgain.by(format!("topic delete {topic}"))
        }
    }
}

fn is_protected(configs: &[DescribeConfigsResourceResult]) -> bool {
    let config = configs.iter().find(|config| *config.name == *DELETION_PROTECTION);
    config.and_then(|c| c.value.as_deref()).is_some_and(|v| v.trim().eq_ignore_ascii_case("true"))
}

impl From<Action> for Remedy {
    fn from(action: Action) -> Remedy {
        Remedy { action, command: None, before: None, after: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirrors_remedy_selects_one_topic_in_a_shell() {
        for (topic, pattern) in [("a-b", "a-b"), ("a.b", r"'a\.b'"), ("-a", "'[-]a'")] {
            let remedy = Remedy::for_mirror("m", topic, Cause::Deleted, &[]).remove(0);
            assert_eq!(remedy.command, Some(format!("mirror stop m {pattern}")));
        }
    }

    #[test]
    fn a_trim_lifts_what_would_refuse_it_and_puts_that_back() {
        // The commands around a trim, for configs with their sources.
        let around = |configs: &[(&str, &str, i8)]| {
            let config = |(name, value, source): &(&str, &str, i8)| DescribeConfigsResourceResult {
                name: (*name).into(),
                value: Some((*value).into()),
                config_source: *source,
                ..Default::default()
            };
            let remedy = Remedy::trim(("t", 0), 7, &Vec::from_iter(configs.iter().map(config)));
            assert_eq!(remedy.command.as_deref(), Some("topic trim t --partition 0 --before 7"));
            [remedy.before, remedy.after].map(Option::unwrap_or_default)
        };
        assert_eq!(around(&[]), ["", ""]);
        assert_eq!(around(&[("cleanup.policy", "compact,delete", SOURCE_TOPIC)]), ["", ""]);
        assert_eq!(
            around(&[("cleanup.policy", "compact", 5), ("retention.ms", "9", SOURCE_TOPIC)]),
            [
                "topic alter t --set cleanup.policy=compact,delete --set retention.ms=-1 --set \
                 retention.bytes=-1",
                "topic alter t --unset cleanup.policy --set retention.ms=9 --unset retention.bytes"
            ]
        );
        assert_eq!(
            around(&[(DELETION_PROTECTION, "true", SOURCE_TOPIC)]),
            [
                "topic alter t --unset deletion.protection",
                "topic alter t --set deletion.protection=true"
            ]
        );
    }
}
