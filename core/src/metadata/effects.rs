//! What committed changes of the metadata ask of a node's storage.
//!
//! Nothing is done for a record before it is committed. Every node applies the same records and
//! finds out by itself what they mean for the logs that it has.

use super::TopicId;
use super::{Fold, Metadata, MetadataRecord, RecordError, Resource, ResourceKind, Topic};
use crate::config::broker::BrokerConfig;
use crate::config::resolved::TopicConfigs;
use crate::config::topic::TopicConfig;
use sordini_btree::BTreeMap;
use sordini_log::{LogDir, LogId, Offset};
use sordini_raft::consensus::Configuration;
use std::sync::Arc;

/// What a node does on its storage because of a change.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Effect {
    /// A partition has these members now, and this node is or was among them: its replica is made,
    /// or told.
    Members {
        dir: LogDir,
        topic: TopicId,
        name: Arc<str>,
        partition: i32,
        config: TopicConfig,
        members: Configuration,
        /// Nobody has anything of the log: it begins with them.
        begins: bool,
    },
    /// The metadata log has other members now.
    MetadataMembers,
    /// A partition was deleted: answer what waits on it, then delete its log.
    DeleteLog { log: LogId },
    /// Another config holds for this log from now on.
    Reconfigure { log: LogId, config: TopicConfig },
}

impl Metadata {
    /// Applies a committed record, and adds what the node with this configuration has to do because
    /// of it.
    pub fn carry_out(
        &mut self,
        at: Offset,
        record: &MetadataRecord,
        config: &BrokerConfig,
        effects: &mut Vec<Effect>,
    ) -> Result<(), RecordError> {
        self.carry_out_cached(at, record, config, &mut TopicConfigs::default(), effects)
    }

    /// The same with the node's cache, which it fills.
    pub(crate) fn carry_out_cached(
        &mut self,
        at: Offset,
        record: &MetadataRecord,
        config: &BrokerConfig,
        cache: &mut TopicConfigs,
        effects: &mut Vec<Effect>,
    ) -> Result<(), RecordError> {
        match record {
            MetadataRecord::TopicDeleted { topic } => {
                let topic = self.topic_by_id(*topic).into_iter();
                let logs = topic.flat_map(|topic| &topic.partitions);
                effects.extend(logs.map(|partition| Effect::DeleteLog { log: partition.log }));
                self.apply(at, record)
            }
            MetadataRecord::PartitionCreated { topic, partition, replicas, .. } => {
                self.apply(at, record)?;
                if replicas.contains(&config.node_id) {
                    effects.push(self.members_effect((*topic, *partition), config, true, cache));
                } else if let Some(topic) = self.topic_by_id(*topic).filter(|_| *partition == 0) {
                    // Recovery points and dead letters also ask for the topics of other nodes.
                    cache.load(self, config, &topic.name);
                }
                Ok(())
            }
            MetadataRecord::MembersChanged { topic, partition, .. } => {
                let place = (*topic, *partition);
                let members = |metadata: &Metadata| {
                    let partition = metadata.topic_by_id(place.0)?.partition(place.1)?;
                    Some(partition.members.members())
                };
                let before = members(self);
                self.apply(at, record)?;
                let (Some(before), Some(after)) = (before, members(self)) else {
                    effects.push(Effect::MetadataMembers);
                    return Ok(());
                };
                if before.iter().chain(&after).any(|id| id.node == config.node_id) {
                    let begins = !after.iter().any(|id| before.contains(id));
                    effects.push(self.members_effect(place, config, begins, cache));
                }
                Ok(())
            }
            MetadataRecord::ConfigSet { resource, .. }
            | MetadataRecord::ConfigRemoved { resource, .. } => {
                let before = self.topic_configs(resource, config, cache);
                self.apply(at, record)?;
                for (name, old) in before {
                    let new = cache.load(self, config, &name);
                    if new == old {
                        continue;
                    }
                    let topic = self.topic(&name).expect("settings do not delete topics");
                    // Also where this node is no member: a removed replica may still be leading.
                    let logs = topic.partitions.iter().map(|partition| partition.log);
                    effects
                        .extend(logs.map(|log| Effect::Reconfigure { log, config: new.clone() }));
                }
                Ok(())
            }
            _ => self.apply(at, record),
        }
    }

    /// Becomes what other nodes have made of records that this one has never had, and adds what the
    /// node with this configuration has to do because of them.
    pub fn become_newer(
        &mut self,
        newer: Metadata,
        config: &BrokerConfig,
        effects: &mut Vec<Effect>,
    ) {
        let older = std::mem::replace(self, newer);
        let (cache, older_cache) = (&mut TopicConfigs::default(), &mut TopicConfigs::default());
        if older.members != self.members {
            effects.push(Effect::MetadataMembers);
        }
        let (before, now) = (older.places(), self.places());
        let is_own = |members: &Configuration| is_on(members, config);
        let gone = before.iter().filter(|(log, _)| !now.contains_key(log));
        // Also logs of which this node is no member: a replica that left keeps its directory.
        effects.extend(gone.map(|(log, _)| Effect::DeleteLog { log: *log }));
        for (log, place) in now {
            let members = self.members_of(place);
            let known = before.get(&log).map(|place| older.members_of(*place));
            if known != Some(members) && (is_own(members) || known.is_some_and(is_own)) {
                // Who is among the first members and has missed that begins as they did.
                let begins = known.is_none() && members.version == 1;
                effects.push(self.members_effect(place, config, begins, cache));
            }
            if is_own(members) || known.is_some() {
                let name = &self.topic_by_id(place.0).expect("it has a place").name;
                let resolved = cache.load(self, config, name);
                if older_cache.load(&older, config, name) != resolved {
                    effects.push(Effect::Reconfigure { log, config: resolved });
                }
            }
        }
    }

    /// Those of the `stored` logs that were both created and deleted between these metadata and
    /// `newer`. A node has one if it crashed before it had stored that the creation was committed.
    pub(crate) fn skipped_logs(
        &self,
        newer: &Metadata,
        stored: impl Iterator<Item = LogId>,
    ) -> Vec<LogId> {
        let (created, living) = (self.log_next..newer.log_next, newer.places());
        stored.filter(|log| created.contains(log) && !living.contains_key(log)).collect()
    }

    /// Where each log belongs.
    pub(crate) fn places(&self) -> BTreeMap<LogId, (TopicId, i32)> {
        let own = |topic: &Topic| {
            let id = topic.id;
            let logs = (0..).zip(&topic.partitions).map(move |(index, p)| (p.log, (id, index)));
            logs.collect::<Vec<_>>()
        };
        self.topics().flat_map(own).collect()
    }

    fn members_of(&self, (topic, index): (TopicId, i32)) -> &Configuration {
        let partition = self.topic_by_id(topic).and_then(|topic| topic.partition(index));
        &partition.expect("it has a place").members
    }

    fn members_effect(
        &self,
        (topic, partition): (TopicId, i32),
        config: &BrokerConfig,
        begins: bool,
        cache: &mut TopicConfigs,
    ) -> Effect {
        let topic = self.topic_by_id(topic).expect("it was applied");
        let config = cache.load(self, config, &topic.name);
        Effect::Members {
            dir: topic.dir(partition as usize),
            topic: topic.id,
            name: topic.name.clone(),
            partition,
            config,
            members: topic.partitions[partition as usize].members.clone(),
            begins,
        }
    }

    /// What holds now for the topics that a change of this resource can touch.
    fn topic_configs(
        &self,
        resource: &Resource,
        config: &BrokerConfig,
        cache: &mut TopicConfigs,
    ) -> Vec<(Arc<str>, TopicConfig)> {
        let topics: Vec<&Topic> = match resource.kind {
            ResourceKind::Topic => self.topic(&resource.name).into_iter().collect(),
            ResourceKind::Broker => self.topics().collect(),
            _ => Vec::new(),
        };
        // A new topic gets its settings before its partitions.
        let with_logs = topics.into_iter().filter(|topic| !topic.partitions.is_empty());
        with_logs.map(|topic| (topic.name.clone(), cache.load(self, config, &topic.name))).collect()
    }
}

/// Whether one of these members is on the node with this configuration.
fn is_on(members: &Configuration, config: &BrokerConfig) -> bool {
    members.members().iter().any(|id| id.node == config.node_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::NodeId;

    #[test]
    fn a_log_that_came_and_went_between_two_snapshots_is_found() {
        let mut newer = Metadata::new();
        for n in 1..=2 {
            let (topic, name) = (TopicId([n; 16]), format!("t{n}"));
            let (log, replicas) = (LogId(n.into()), vec![NodeId(0)]);
            for record in [
                MetadataRecord::TopicCreated { topic, name },
                MetadataRecord::PartitionCreated { topic, partition: 0, log, replicas },
            ] {
                newer.apply(newer.end(), &record).unwrap();
            }
        }
        let deletion = MetadataRecord::TopicDeleted { topic: TopicId([1; 16]) };
        newer.apply(newer.end(), &deletion).unwrap();
        // The metadata log, the deleted log, a living one, and one that the snapshot precedes.
        let stored = (0..4).map(LogId);
        assert_eq!(Metadata::new().skipped_logs(&newer, stored), [LogId(1)]);
    }

    #[test]
    fn a_node_outside_the_replica_set_is_told_of_new_settings() {
        let (topic, config) = (TopicId([1; 16]), BrokerConfig::default());
        let (log, replicas) = (LogId(1), vec![NodeId(config.node_id.0 + 1)]);
        let (key, value) = ("cleanup.policy".into(), "compact".into());
        let records = [
            MetadataRecord::TopicCreated { topic, name: "t".into() },
            MetadataRecord::PartitionCreated { topic, partition: 0, log, replicas },
            MetadataRecord::ConfigSet { resource: Resource::topic("t"), key, value },
        ];
        let (mut metadata, mut effects) = (Metadata::new(), Vec::new());
        for record in &records {
            metadata.carry_out(metadata.end(), record, &config, &mut effects).unwrap();
        }
        assert!(
            matches!(&effects[..], [Effect::Reconfigure { config, .. }] if config.cleanup_compact)
        );
    }
}
