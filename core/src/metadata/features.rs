//! The cluster's feature level: which stored formats and peer messages may be used.
//!
//! Whatever an earlier release cannot read waits for a level that such a release does not support.
//! The controller checks its proposed metadata before it writes a record; everything else checks
//! the committed metadata. See `docs/rolling-upgrades.md`.

use super::remote::Change;
use super::{Admin, Committed, Metadata, MetadataRecord, RecordError};
use sordini_wire::batch::Batch;
use std::fmt;

/// A feature level. It never decreases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(pub u16);

impl FeatureLevel {
    /// The feature's name in ApiVersions and UpdateFeatures.
    pub const NAME: &str = "sordini.version";
    /// The level of a metadata log that names none, and of a peer that offers none.
    pub const BASE: FeatureLevel = FeatureLevel(1);
    /// The level is stored, in a record and in version 2 of the metadata section.
    pub const STORED: FeatureLevel = FeatureLevel(2);
    /// Nodes join a running cluster, and the controller carries out rebalancing.
    pub const JOIN: FeatureLevel = FeatureLevel(2);
    /// A partition can continue without a majority of its replicas.
    pub const UNCLEAN_ELECTION: FeatureLevel = FeatureLevel(2);
    /// Share groups, streams groups, client metrics and delegation tokens; version 3 of the
    /// metadata section.
    pub const QUEUES: FeatureLevel = FeatureLevel(3);
    /// Tiered storage; once it is used, version 4 of the metadata section.
    pub const TIERING: FeatureLevel = FeatureLevel(3);
    /// The group configs that [`FeatureLevel::of_group_key`] lists for no earlier level.
    pub const GROUP_SETTINGS: FeatureLevel = FeatureLevel(4);
    /// Merged and repaired chunks, gaps, and recovery points that lack a partition.
    pub const STORE_REPAIR: FeatureLevel = FeatureLevel(4);
    /// Probes of the object store, signed uploads and moves; version 5 of the metadata section.
    pub const CUSTODY: FeatureLevel = FeatureLevel(4);
    /// Batches beyond `journal.file.bytes`, which the followers of earlier levels refuse.
    pub const LARGE_BATCHES: FeatureLevel = FeatureLevel(4);
    /// Load reports, marks and the reasons of moves; version 6 of the metadata section.
    pub const BALANCING: FeatureLevel = FeatureLevel(4);
    /// Mirrors and fences; version 7 of the metadata section.
    pub const MIRRORING: FeatureLevel = FeatureLevel(4);
    /// The topic key `deletion.protection`, which earlier releases would not obey.
    pub const DELETION_PROTECTION: FeatureLevel = FeatureLevel(5);
    /// One of two replicas is replaced when its node is lost. An earlier controller could not
    /// complete that if the replacement fails too.
    pub const PAIR_REPAIR: FeatureLevel = FeatureLevel(5);
    /// The metadata spare a lost chunk that is skipped, also after its gaps have expired.
    pub const SPARED_SKIPS: FeatureLevel = FeatureLevel(5);
    /// The controller's request to offload uploaded segments.
    pub const OFFLOAD: FeatureLevel = FeatureLevel(5);
    /// ACLs match subnets, which earlier releases store but ignore.
    pub const ACL_SUBNETS: FeatureLevel = FeatureLevel(5);
    /// ACLs and `super.users` match the groups of a token, which forwarded requests carry.
    pub const ACL_GROUPS: FeatureLevel = FeatureLevel(5);
    /// Sordini's commands are APIs of their own, which earlier controllers would not serve.
    pub const COMMAND_APIS: FeatureLevel = FeatureLevel(5);
    /// Mirrors mark the group offsets that they copy, and keep them behind the copied records.
    pub const COPIED_OFFSETS: FeatureLevel = FeatureLevel(5);
    /// A release that supports this level takes part in the stop lease, at any cluster level.
    pub const STOP_LEASE: FeatureLevel = FeatureLevel(5);
    /// The highest level that this build supports. Nothing may be gated on it, because it moves.
    pub const LATEST: FeatureLevel = FeatureLevel(5);

    /// The level from which a group config may be set. The lists of released levels are closed, so
    /// a new key is gated without being named here.
    pub fn of_group_key(key: &str) -> FeatureLevel {
        match key {
            "consumer.heartbeat.interval.ms" | "consumer.session.timeout.ms" => FeatureLevel::BASE,
            "errors.deadletterqueue.copy.record.enable"
            | "errors.deadletterqueue.topic.name"
            | "share.auto.offset.reset"
            | "share.delivery.count.limit"
            | "share.heartbeat.interval.ms"
            | "share.isolation.level"
            | "share.partition.max.record.locks"
            | "share.record.lock.duration.ms"
            | "share.renew.acknowledge.enable"
            | "share.session.timeout.ms"
            | "streams.heartbeat.interval.ms"
            | "streams.initial.rebalance.delay.ms"
            | "streams.num.standby.replicas"
            | "streams.session.timeout.ms" => FeatureLevel::QUEUES,
            _ => FeatureLevel::GROUP_SETTINGS,
        }
    }
}

impl Default for FeatureLevel {
    fn default() -> FeatureLevel {
        FeatureLevel::BASE
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The levels that a node supports, both inclusive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LevelRange {
    /// The lowest.
    pub min: FeatureLevel,
    /// The highest.
    pub max: FeatureLevel,
}

impl LevelRange {
    /// Whether the level is in the range.
    pub fn contains(self, level: FeatureLevel) -> bool {
        (self.min..=self.max).contains(&level)
    }

    /// Whether the two ranges have a level in common.
    pub fn overlaps(self, other: LevelRange) -> bool {
        self.min.max(other.min) <= self.max.min(other.max)
    }
}

impl fmt::Display for LevelRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.min == self.max {
            true => write!(f, "only feature level {}", self.max),
            false => write!(f, "feature levels {} to {}", self.min, self.max),
        }
    }
}

impl Metadata {
    /// The cluster's feature level.
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// Refuses an operation that needs a higher level, with cause and remedy. `what` is the
    /// subject of the message, such as "an unclean election".
    pub fn require_level(&self, level: FeatureLevel, what: &str) -> Result<(), String> {
        if self.feature_level >= level {
            return Ok(());
        }
        Err(format!(
            "{what} needs feature level {level}, but the cluster is at level {}. Upgrade all \
             nodes, then run `sordini cluster features --upgrade`",
            self.feature_level
        ))
    }

    pub(super) fn level_raised(&mut self, level: FeatureLevel) -> Result<(), RecordError> {
        if level <= self.feature_level {
            let what = format!("the feature level goes from {} to {level}", self.feature_level);
            return Err(RecordError::Contradiction(what));
        }
        self.feature_level = level;
        self.acls.set_level(level);
        Ok(())
    }
}

impl Committed<Metadata> {
    /// The level that a node must support to read this log, uncommitted records included.
    pub fn drafted_level(&self) -> FeatureLevel {
        let known = self.newer().unwrap_or(self.state()).feature_level();
        self.tail().map(|(_, record)| record.level()).fold(known, FeatureLevel::max)
    }
}

impl MetadataRecord {
    /// The level that a node must support to apply the record. That of a released record never
    /// changes: existing logs would contradict a higher one.
    pub fn level(&self) -> FeatureLevel {
        use MetadataRecord::*;
        match self {
            FeatureLevelRaised { level } => *level,
            ClusterId { .. }
            | TopicCreated { .. }
            | PartitionCreated { .. }
            | TopicDeleted { .. }
            | ConfigSet { .. }
            | ConfigRemoved { .. }
            | PartitionCompacted { .. }
            | ProducerIdBlock { .. }
            | NodeJoined { .. }
            | NodeLeft { .. }
            | PartitionMoves { .. }
            | MembersChanged { .. }
            | AclAdded { .. }
            | AclRemoved { .. }
            | QuotaSet { .. }
            | QuotaRemoved { .. }
            | UserSet { .. }
            | UserRemoved { .. } => FeatureLevel::BASE,
            TokenSet { .. } | TokenRemoved { .. } => FeatureLevel::QUEUES,
            ManifestUpdated { update }
                if matches!(update.change, Change::Replace { .. } | Change::Markers { .. }) =>
            {
                FeatureLevel::STORE_REPAIR
            }
            Custody { .. } => FeatureLevel::CUSTODY,
            Balance { .. } => FeatureLevel::BALANCING,
            Mirror { .. } => FeatureLevel::MIRRORING,
            StoreClaimed { .. } | ManifestUpdated { .. } | CutsKept { .. } => FeatureLevel::TIERING,
        }
    }
}

/// The highest level among the readable records of a batch of the metadata log.
pub(crate) fn batch_level(batch: &Batch) -> Option<FeatureLevel> {
    let values = batch.records(batch.bytes().len()).ok()?.filter_map(|record| record.ok()?.value);
    values.filter_map(|value| Some(MetadataRecord::decode(&value).ok()?.level())).max()
}

impl Admin<'_> {
    /// Raises the level, unless the cluster already has it. The caller knows that all nodes
    /// support it.
    pub fn raise_level(&mut self, level: FeatureLevel) {
        if level > self.metadata().feature_level() {
            self.draft.put(MetadataRecord::FeatureLevelRaised { level });
        }
    }
}
