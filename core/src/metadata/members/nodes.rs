//! Nodes that have joined, are cordoned, are being decommissioned, or have left.
//!
//! All of it is stored as configs, so a snapshot of the metadata needs no further section.

use super::super::settings::elements;
use super::super::topics::AssignmentError;
use super::super::{Admin, FeatureLevel, Metadata, MetadataRecord, NodeId, Partition};
use super::super::{Resource, ResourceKind, TopicId};
use crate::base::DirectoryId;
use sordini_btree::BTreeSet;

/// The broker key that keeps new replicas off a node.
pub const CORDONED: &str = "cordoned.log.dirs";
/// The dynamic broker key by which the controller drains a node and removes it.
pub const DECOMMISSION: &str = "broker.decommission";

/// An error names at most so many topics.
const NAMED_TOPICS_MAX: usize = 10;

/// What the cluster remembers of a node beyond its registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerEntry<'a> {
    /// It has joined with this peer address, which the configuration of the others lacks.
    Joined(&'a str),
    /// It was unregistered. Nobody dials it, but it may return.
    Unregistered,
    /// It was decommissioned with this data directory, which may not return.
    Decommissioned(u64),
}

const UNREGISTERED: &str = "unregistered";
const DECOMMISSIONED: &str = "decommissioned ";

/// Holds the entries by node id. No request can name it, since brokers are named by number.
fn peer_entries() -> Resource {
    Resource { kind: ResourceKind::Broker, name: "<peers>".to_owned() }
}

/// The entry of a decommissioned directory, which outlasts that of its node.
fn directory_key(node: NodeId, directory: DirectoryId) -> String {
    format!("{}/{}", node.0, directory.0)
}

impl Metadata {
    /// The entry of a node. One that contradicts the registrations came with a restored backup.
    pub fn peer_entry(&self, node: NodeId) -> Option<PeerEntry<'_>> {
        let value = self.configs(&peer_entries()).get(&node.0.to_string())?;
        let entry = match value.strip_prefix(DECOMMISSIONED) {
            Some(life) => PeerEntry::Decommissioned(life.parse().ok()?),
            None if value == UNREGISTERED => PeerEntry::Unregistered,
            None => PeerEntry::Joined(value),
        };
        let is_registered = self.nodes.contains_key(&node);
        let fits = is_registered == matches!(entry, PeerEntry::Joined(_));
        (fits && !self.nodes.is_empty()).then_some(entry)
    }

    /// Whether this directory of a node was decommissioned, also if its id has joined again.
    pub fn has_decommissioned(&self, node: NodeId, directory: DirectoryId) -> bool {
        // A restored backup brings the old cluster's entries, and may have the same directory id.
        let is_other = self.nodes.get(&node).is_some_and(|member| member.directory() != directory);
        self.peer_entry(node) == Some(PeerEntry::Decommissioned(directory.0))
            || is_other
                && self.configs(&peer_entries()).contains_key(&directory_key(node, directory))
    }

    /// [`Self::has_decommissioned`] for a bare number.
    pub fn is_decommissioned(&self, node: NodeId, life: u64) -> bool {
        self.has_decommissioned(node, DirectoryId(life))
    }

    /// The record that gives a node this entry, or none, unless nothing would change.
    pub fn peer_entry_record(
        &self,
        node: NodeId,
        entry: Option<PeerEntry<'_>>,
    ) -> Option<MetadataRecord> {
        let (resource, key) = (peer_entries(), node.0.to_string());
        let value = entry.map(|entry| match entry {
            PeerEntry::Joined(address) => address.to_owned(),
            PeerEntry::Unregistered => UNREGISTERED.to_owned(),
            PeerEntry::Decommissioned(life) => format!("{DECOMMISSIONED}{life}"),
        });
        let is_same = self.configs(&resource).get(&key) == value.as_ref();
        (!is_same && self.feature_level() >= FeatureLevel::JOIN).then_some(match value {
            Some(value) => MetadataRecord::ConfigSet { resource, key, value },
            None => MetadataRecord::ConfigRemoved { resource, key },
        })
    }

    /// Whether a node is being decommissioned. The last node never is.
    pub fn is_leaving(&self, node: NodeId) -> bool {
        let is_marked = |node: &NodeId| {
            let value = self.configs(&Resource::broker(Some(*node))).get(DECOMMISSION);
            value.is_some_and(|value| is_true(value))
        };
        is_marked(&node) && self.nodes.contains_key(&node) && !self.nodes.keys().all(is_marked)
    }

    /// Whether a node takes no new replicas. `at_start`: its own configuration cordons it.
    pub fn is_cordoned(&self, node: NodeId, at_start: bool) -> bool {
        let dynamic = self.configs(&Resource::broker(Some(node))).get(CORDONED);
        dynamic.map_or(at_start, |dirs| elements(dirs).next().is_some()) || self.is_leaving(node)
    }

    /// How many partitions have a replica on a node, or are to get one.
    pub fn replicas_on(&self, node: NodeId) -> usize {
        let partitions = self.topics().flat_map(|topic| &topic.partitions);
        partitions.filter(|partition| partition.involves(node)).count()
    }
}

impl Partition {
    /// Whether it has a replica on a node, or is to get one.
    pub fn involves(&self, node: NodeId) -> bool {
        self.target.contains(&node) || self.members.members().iter().any(|id| id.node == node)
    }
}

/// Whether a boolean config is set.
pub fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

impl Admin<'_> {
    /// Whether a node takes no new replicas.
    pub fn is_cordoned(&self, node: NodeId) -> bool {
        let at_start = self.log_dir(node).is_some_and(|(_, is_cordoned)| is_cordoned);
        self.metadata().is_cordoned(node, at_start)
    }

    /// A node's data directory, and whether its own configuration cordons it, if that is known.
    fn log_dir(&self, node: NodeId) -> Option<(&str, bool)> {
        match node == self.node() {
            true => Some((&self.config.log_dir, self.config.is_cordoned)),
            false => self.partitions.log_dir(node),
        }
    }

    /// Why `cordoned.log.dirs` of a node cannot have this value.
    pub(in crate::metadata) fn check_cordon(&self, node: NodeId, dirs: &str) -> Result<(), String> {
        match self.log_dir(node) {
            Some((own, _)) if dirs.trim() != "*" && elements(dirs).any(|dir| dir != own) => {
                Err(format!("expected * or the data directory of node {}, {own}", node.0))
            }
            _ => Ok(()),
        }
    }

    /// Why a node cannot be decommissioned.
    pub(in crate::metadata) fn check_decommission(&self, node: NodeId) -> Result<(), String> {
        let metadata = self.metadata();
        let stays = |other: &&NodeId| **other != node && !metadata.is_leaving(**other);
        let staying = self.nodes.iter().filter(stays).count();
        if staying == 0 {
            return Err(format!("node {} is the last node of the cluster", node.0));
        }
        let too_wide = metadata.topics().filter(|topic| {
            !topic.internal() && topic.partitions.iter().any(|p| p.destination().len() > staying)
        });
        let names: Vec<&str> = too_wide.map(|topic| &*topic.name).take(NAMED_TOPICS_MAX).collect();
        if names.is_empty() {
            return Ok(());
        }
        Err(format!(
            "these topics have more replicas than the {staying} node(s) that would remain: {}. Add \
             a node first, or run `sordini topic alter TOPIC --replicas {staying}`",
            names.join(", ")
        ))
    }

    /// A reassignment may be what lets a partition fit on the nodes that stay.
    pub(super) fn check_cancellation(
        &self,
        topic: TopicId,
        partition: &Partition,
    ) -> Result<(), AssignmentError> {
        let metadata = self.metadata();
        let leaving = self.nodes.iter().filter(|node| metadata.is_leaving(**node)).count();
        let staying = self.nodes.len() - leaving;
        let replicas = Partition { target: Vec::new(), ..partition.clone() }.destination().len();
        // The controller shrinks internal topics by itself.
        let is_internal = metadata.topic_by_id(topic).is_some_and(|topic| topic.internal());
        match leaving > 0 && replicas > staying && !is_internal {
            true => Err(AssignmentError::TooWide { replicas, staying }),
            false => Ok(()),
        }
    }

    /// Takes a node out of the metadata. Its id starts without dynamic configs if it is used again.
    pub(crate) fn unregister(&mut self, node: NodeId, entry: PeerEntry<'_>) {
        self.draft.put(MetadataRecord::NodeLeft { node });
        let resource = Resource::broker(Some(node));
        let mut keys: BTreeSet<String> =
            self.metadata().configs(&resource).keys().cloned().collect();
        // An unregistered node may return, and expects its settings.
        keys.retain(|key| entry != PeerEntry::Unregistered || key == DECOMMISSION);
        for key in keys {
            self.draft.put(MetadataRecord::ConfigRemoved { resource: resource.clone(), key });
        }
        if let PeerEntry::Decommissioned(life) = entry {
            let (resource, key) = (peer_entries(), directory_key(node, DirectoryId(life)));
            self.draft.put(MetadataRecord::ConfigSet { resource, key, value: String::new() });
        }
        if let Some(record) = self.metadata().peer_entry_record(node, Some(entry)) {
            self.draft.put(record);
        }
    }
}
