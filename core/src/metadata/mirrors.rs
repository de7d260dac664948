//! Mirrors, the topics that they copy, and topics that another cluster has fenced.
//!
//! Credentials are not here, but only their ID, so that no backup, snapshot or recording has them.

mod codec;

use super::settings::Settings;
use super::{Metadata, MetadataRecord, RecordError, Resource, ResourceKind, Topic, TopicId};
use crate::acl::Acl;
use crate::base::mirror::{Failure, Fence, Final, Phase, Without};
use crate::quota::{Amount, Entity, Limit};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Offset;

/// How long a delayed request may bring a lifted fence back, ms.
pub(crate) const LATE_FENCE_MS: u64 = 60_000;

/// A source cluster, and what is copied from it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mirror {
    /// Bootstrap addresses, separated by commas.
    pub source: String,
    pub credentials: Option<u64>,
    /// The first one that was seen there. No other cluster is ever copied from.
    pub cluster_id: Option<String>,
    pub throttle_bytes: u64,
    pub without: Without,
    pub patterns: Vec<String>,
    pub is_paused: bool,
    /// Stopped topics that were deleted, and must not come back.
    pub finished: Vec<String>,
    /// How long the current cut-over may take.
    pub stop_timeout_ms: u64,
    pub stop_error: String,
    pub pause_ms: Option<u64>,
}

/// A topic that is or was a copy, or that another cluster has fenced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorTopic {
    /// The mirror's name, or the ID of the cluster that has fenced it.
    pub mirror: String,
    pub source_id: [u8; 16],
    pub phase: Phase,
    /// The metadata offset at which it became a copy. A group's own commits are marked with it.
    pub generation: u64,
    /// The offset at which its phase last changed, or it was resumed.
    pub revision: u64,
    /// When that was, in ms since the epoch.
    pub since_ms: i64,
    /// A time at which the copy had all that the source had, or held nothing.
    pub synced_ms: i64,
    pub has_caught_up: bool,
    pub failures: Vec<Failure>,
    /// Until it has caught up, the copy may skip what the source has deleted.
    pub may_skip: bool,
    /// The number of its last cut-over.
    pub attempt: u64,
    pub fence: Fence,
    /// The source has confirmed the fence's removal, but a delayed request could bring it back.
    pub is_lifted: bool,
    /// By partition: the version of its replica set when it had to stop growing. Once a later
    /// version is settled, no leader can be unaware of that (election rule 3).
    pub versions: Vec<u64>,
    pub finals: Vec<Final>,
    pub is_forced: bool,
    /// Whether the source is still asked for stray records and for group offsets.
    pub is_watched: bool,
    pub strays: u64,
}

impl MirrorTopic {
    /// Whether it belongs to this mirror.
    pub fn is_of(&self, mirror: &str) -> bool {
        (self.phase.is_copy() || self.phase == Phase::Stopped) && self.mirror == mirror
    }

    /// Whether group offsets are copied for it.
    pub fn takes_offsets(&self) -> bool {
        match self.phase {
            Phase::Mirroring | Phase::Stopping | Phase::Sealing => true,
            Phase::Stopped => self.is_watched,
            _ => false,
        }
    }

    /// Whether it is fenced, but its final offsets are not known yet.
    pub fn is_being_fenced(&self) -> bool {
        self.phase == Phase::Fenced && self.finals.is_empty()
    }

    /// Whether a partition has failed for good.
    pub fn has_failed(&self, partition: i32) -> bool {
        self.failures.iter().any(|failure| failure.partition == partition)
    }
}

/// A record of the metadata log. `None` and `false` remove.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorChange {
    /// Removing a mirror also removes the entries of its topics.
    Mirror {
        name: String,
        mirror: Option<Mirror>,
    },
    Topic {
        topic: TopicId,
        entry: MirrorTopic,
    },
    /// The mirror has added this ACL, and so may remove it.
    Acl {
        mirror: String,
        acl: Acl,
        is_copied: bool,
    },
    /// The same for a quota.
    Quota {
        mirror: String,
        entity: Entity,
        limit: Limit,
        amount: Option<Amount>,
    },
}

impl From<MirrorChange> for MetadataRecord {
    fn from(change: MirrorChange) -> MetadataRecord {
        MetadataRecord::Mirror { change: Box::new(change) }
    }
}

/// The fold of those records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorState {
    /// The offset after the last record that has changed any of this; 0 if none has.
    pub changed_at: Offset,
    pub mirrors: BTreeMap<String, Mirror>,
    pub topics: BTreeMap<TopicId, MirrorTopic>,
    pub acls: BTreeSet<(String, Acl)>,
    pub quotas: BTreeMap<(String, Entity, Limit), Amount>,
    /// The IDs that topics with an entry have had. No later topic gets one of them.
    pub used_ids: BTreeSet<TopicId>,
}

impl MirrorState {
    /// Whether there has never been a mirror or a fence.
    pub fn is_unused(&self) -> bool {
        self.changed_at == Offset(0)
    }

    pub fn phase(&self, topic: TopicId) -> Option<Phase> {
        self.topics.get(&topic).map(|entry| entry.phase)
    }

    /// Whether only a mirror may change the topic.
    pub fn is_copy(&self, topic: TopicId) -> bool {
        self.phase(topic).is_some_and(Phase::is_copy)
    }

    /// Whether producers may write to the topic.
    pub fn is_writable(&self, topic: TopicId) -> bool {
        self.phase(topic).is_none_or(Phase::is_writable)
    }
}

/// Whether a topic config describes this cluster's own replicas and disks, and so is not copied.
pub fn is_local_key(key: &str) -> bool {
    const KEYS: [&str; 7] = [
        "balance",
        "batch.check",
        "deletion.protection",
        "leader.racks",
        "min.insync.replicas",
        "replication.factor",
        "unclean.leader.election.enable",
    ];
    KEYS.contains(&key)
        || key.ends_with(".throttled.replicas")
        || ["flush", "local.retention.", "remote."].iter().any(|prefix| key.starts_with(prefix))
}

impl Metadata {
    /// All mirrors and fences.
    pub fn mirrors(&self) -> &MirrorState {
        &self.mirrors
    }

    /// The topics of a mirror, stopped ones included.
    pub fn mirrored<'a>(
        &'a self,
        mirror: &'a str,
    ) -> impl Iterator<Item = (&'a Topic, &'a MirrorTopic)> {
        let own = self.mirrors.topics.iter().filter(move |(_, entry)| entry.is_of(mirror));
        own.map(|(id, entry)| (&self.topics[id], entry))
    }

    /// A topic and its entry, if it has one.
    pub fn mirror_topic(&self, name: &str) -> Option<(&Topic, &MirrorTopic)> {
        let topic = self.topic(name).filter(|_| !self.mirrors.topics.is_empty())?;
        Some((topic, self.mirrors.topics.get(&topic.id)?))
    }

    /// Why clients cannot change a topic, if it is a copy.
    pub fn refusal_of_copy(&self, name: &str) -> Option<String> {
        let (_, entry) = self.mirror_topic(name).filter(|(_, entry)| entry.phase.is_copy())?;
        Some(format!(
            "{name} is a read-only copy of the mirror {0}: change it on the source, or cut over \
             with `sordini mirror stop {0} {name}`",
            entry.mirror
        ))
    }

    /// The same for new partitions, which a fenced topic's final offsets would not cover either.
    pub fn refusal_of_growth(&self, name: &str) -> Option<String> {
        let fenced = self.mirror_topic(name).filter(|(_, entry)| entry.phase == Phase::Fenced);
        let why = fenced.map(|(_, entry)| {
            format!(
                "the cluster {} has taken {name} over: change it there, or lift the fence with \
                 `sordini mirror unfence`",
                entry.mirror
            )
        });
        why.or_else(|| self.refusal_of_copy(name))
    }

    /// The same if these settings change a key that follows the source.
    pub fn refusal_of_settings(&self, resource: &Resource, new: &Settings) -> Option<String> {
        let old = self.configs(resource);
        let differs = |key: &String| !is_local_key(key) && old.get(key) != new.get(key);
        let is_changed =
            resource.kind == ResourceKind::Topic && old.keys().chain(new.keys()).any(differs);
        self.refusal_of_copy(&resource.name).filter(|_| is_changed)
    }

    /// Why a topic cannot be deleted now: the mirror would forget its fence on the source.
    pub fn refusal_of_deletion(&self, topic: TopicId) -> Option<String> {
        let entry = self.mirrors.topics.get(&topic)?;
        (entry.phase.is_copy() && entry.fence.is_own() && !entry.is_lifted).then(|| {
            format!(
                "the mirror {} may have fenced this topic on its source: wait until the cut-over \
                 has ended or is undone, or end it with `sordini mirror stop --force`",
                entry.mirror
            )
        })
    }

    /// The same for a copy whose lifted fence a delayed request can still bring back.
    pub(crate) fn refusal_for_late_fence(&self, topic: TopicId, now_ms: i64) -> Option<String> {
        let entry = self.mirrors.topics.get(&topic).filter(|e| e.phase.is_copy() && e.is_lifted)?;
        // The mirror's last look at the source usually ends the wait after half of this.
        let left_ms = (2 * LATE_FENCE_MS).saturating_sub(now_ms.abs_diff(entry.since_ms));
        (left_ms > 0).then(|| {
            format!(
                "a delayed request of the mirror {} may still fence this topic on its source, and \
                 nothing would lift that fence: try again in at most {} s",
                entry.mirror,
                left_ms.div_ceil(1000)
            )
        })
    }

    pub(super) fn apply_mirror(
        &mut self,
        at: Offset,
        change: &MirrorChange,
    ) -> Result<(), RecordError> {
        let state = &mut self.mirrors;
        match change.clone() {
            MirrorChange::Mirror { name, mirror: Some(mirror) } => {
                state.mirrors.insert(name, mirror);
            }
            MirrorChange::Mirror { name, mirror: None } => {
                state.mirrors.remove(&name);
                state.topics.retain(|_, entry| !entry.is_of(&name));
                state.acls.retain(|(mirror, _)| *mirror != name);
                state.quotas.retain(|(mirror, ..), _| *mirror != name);
            }
            MirrorChange::Topic { topic, entry } => {
                if !self.topics.contains_key(&topic)
                    || entry.phase.is_copy() && !state.mirrors.contains_key(&entry.mirror)
                {
                    let what = format!("the topic {topic} of the mirror {}", entry.mirror);
                    return Err(RecordError::Contradiction(what));
                }
                state.topics.insert(topic, entry);
                state.used_ids.insert(topic);
            }
            MirrorChange::Acl { mirror, acl, is_copied: true } => {
                state.acls.insert((mirror, acl));
            }
            MirrorChange::Acl { mirror, acl, is_copied: false } => {
                state.acls.remove(&(mirror, acl));
            }
            MirrorChange::Quota { mirror, entity, limit, amount: Some(amount) } => {
                state.quotas.insert((mirror, entity, limit), amount);
            }
            MirrorChange::Quota { mirror, entity, limit, amount: None } => {
                state.quotas.remove(&(mirror, entity, limit));
            }
        }
        state.changed_at = Offset(at.0 + 1);
        Ok(())
    }

    /// A topic is deleted. A copy will be made afresh, but one that was cut over must not be.
    pub(super) fn drop_mirror_topic(&mut self, at: Offset, topic: &Topic) {
        let Some(entry) = self.mirrors.topics.remove(&topic.id) else { return };
        self.mirrors.changed_at = Offset(at.0 + 1);
        if entry.phase == Phase::Stopped
            && let Some(mirror) = self.mirrors.mirrors.get_mut(&entry.mirror)
        {
            mirror.finished.push(topic.name.to_string());
        }
    }
}
