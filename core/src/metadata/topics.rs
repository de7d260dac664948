//! Topics come, grow and go: what is checked, and what is put.
//!
//! Checks come first and in Kafka's order, because a client that makes two mistakes is told of one.

use super::draft::Admin;
use super::placement::Sites;
use super::settings::{REPLICATION_FACTOR, Settings};
use super::{MetadataRecord, NodeId, Resource, Topic, TopicId};
use crate::config::lookup::Lookup;
use crate::config::topic::{self, SettingsError};
use sordini_btree::{BTreeMap, BTreeSet};

/// Partitions that one request may create: they become one batch of the metadata log.
pub const NEW_PARTITIONS_MAX: usize = 10_000;

/// Longest topic name, so that a partition's directory has a legal name.
pub const NAME_LEN_MAX: usize = 249;

/// Why a name is none for a topic. The words are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// No characters.
    #[error("Topic name is invalid: the empty string is not allowed")]
    Empty,
    /// A name that means something to a file system.
    #[error("Topic name is invalid: '{0}' is not allowed")]
    Dots(String),
    /// Too many characters.
    #[error("Topic name is invalid: the length of '{0}' is longer than the max allowed length 249")]
    Long(String),
    /// A character that is not allowed.
    #[error(
        "Topic name is invalid: '{0}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
    )]
    Characters(String),
}

/// Whether a topic may have this name.
pub fn check_name(name: &str) -> Result<(), NameError> {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    if name.is_empty() {
        Err(NameError::Empty)
    } else if name == "." || name == ".." {
        Err(NameError::Dots(name.to_owned()))
    } else if name.chars().count() > NAME_LEN_MAX {
        Err(NameError::Long(name.to_owned()))
    } else if !name.bytes().all(allowed) {
        Err(NameError::Characters(name.to_owned()))
    } else {
        Ok(())
    }
}

/// Why a topic cannot be created, or cannot grow. The words are for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicError {
    /// No topic can be called that.
    #[error(transparent)]
    Name(#[from] NameError),
    /// Metric names replace dots by underscores, so two topics would be one there.
    #[error("Topic '{name}' collides with existing topic: {other}")]
    Collision {
        /// The new one.
        name: String,
        /// The old one.
        other: String,
    },
    /// The name belongs to the broker's own log.
    #[error("Creation of internal topic {0} is prohibited.")]
    Reserved(String),
    /// There is one already.
    #[error("Topic '{0}' already exists.")]
    Exists(String),
    /// Settings that cannot hold.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// No partitions at all.
    #[error("Number of partitions was set to an invalid non-positive value.")]
    Partitions,
    /// As many partitions as before.
    #[error("Topic already has {0} partition(s).")]
    SamePartitions(usize),
    /// Fewer partitions than before.
    #[error(
        "The topic {name} currently has {now} partition(s); {wanted} would not be an increase."
    )]
    FewerPartitions {
        /// The topic.
        name: String,
        /// How many it has.
        now: usize,
        /// How many it shall have.
        wanted: i32,
    },
    /// More than [`NEW_PARTITIONS_MAX`].
    #[error("Excessively large number of partitions per request.")]
    TooManyPartitions,
    /// More than one batch of the metadata log holds.
    #[error("the changes exceed one metadata batch: split the request")]
    TooMuch,
    /// The node holds as many partitions as it can.
    #[error("this broker has reached its partition limit; delete topics first")]
    NodeFull,
    /// No replicas at all.
    #[error("Replication factor must be larger than 0, or -1 to use the default value.")]
    Replicas,
    /// More replicas than nodes.
    #[error(
        "Unable to replicate the partition {wanted} time(s): The target replication factor of \
         {wanted} cannot be reached because only {nodes} broker(s) are registered{}.",
        if *.cordoned > 0 { format!(", and {cordoned} of them cordoned") } else { String::new() }
    )]
    TooFewNodes {
        /// How many replicas are wanted.
        wanted: i32,
        /// How many nodes there are.
        nodes: usize,
        /// How many of them take no new replicas.
        cordoned: usize,
    },
    /// Replicas were assigned by hand, wrongly.
    #[error(transparent)]
    Assignment(#[from] AssignmentError),
    /// Nothing is created while the disk is full.
    #[error(
        "the disk is nearly full or has no free inodes: partitions cannot be created until space \
         is freed; delete unused topics"
    )]
    DiskFull,
}

/// Why replicas cannot be where a request wants them. The words are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AssignmentError {
    /// Partitions are missing or negative.
    #[error("partitions should be a consecutive 0-based integer sequence")]
    Gap,
    /// A partition was assigned twice.
    #[error("Found multiple manual partition assignments for partition {0}")]
    PartitionTwice(i32),
    /// A partition without replicas.
    #[error("The manual partition assignment includes an empty replica list.")]
    Empty,
    /// A node that is not there.
    #[error(
        "The manual partition assignment includes broker {0}, but no such broker is registered."
    )]
    UnknownNode(i32),
    /// A node that takes no new replicas.
    #[error(
        "The manual partition assignment includes broker {0}, which is cordoned or is being \
         decommissioned."
    )]
    Cordoned(i32),
    /// A cancellation that would keep a decommissioning from ending.
    #[error(
        "Without this reassignment the partition has {replicas} replicas, but only {staying} \
         broker(s) remain after the decommissioning. Cancel the decommissioning first."
    )]
    TooWide {
        /// Its replicas after the cancellation.
        replicas: usize,
        /// Nodes that are not being decommissioned.
        staying: usize,
    },
    /// Two replicas on one node.
    #[error("The manual partition assignment includes the broker {0} more than once.")]
    NodeTwice(i32),
    /// Not as many lists of replicas as new partitions.
    #[error(
        "Attempted to add {wanted} additional partition(s), but only {assigned} assignment(s) were specified."
    )]
    Count {
        /// New partitions.
        wanted: usize,
        /// Lists of replicas.
        assigned: usize,
    },
}

/// How many partitions and replicas a new topic gets; none is the broker's default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// Partitions.
    pub partitions: Option<i32>,
    /// Replicas of each.
    pub replicas: Option<i16>,
}

/// Nodes of each partition, by its index.
pub type Placement = Vec<Vec<NodeId>>;

impl Admin<'_> {
    /// The layers of configuration.
    pub fn lookup(&self) -> Lookup<'_> {
        Lookup { metadata: self.draft.metadata(), config: self.config }
    }

    /// Whether a topic of this name may be created now.
    pub fn check_new_name(&self, name: &str) -> Result<(), TopicError> {
        if name == METADATA_TOPIC {
            return Err(TopicError::Reserved(name.to_owned()));
        }
        check_name(name)?;
        if self.metadata().topic(name).is_some() {
            return Err(TopicError::Exists(name.to_owned()));
        }
        match self.metadata().topic_alike(name) {
            Some(other) => {
                let (name, other) = (name.to_owned(), other.name.to_string());
                Err(TopicError::Collision { name, other })
            }
            None if self.read_only => Err(TopicError::DiskFull),
            None => Ok(()),
        }
    }

    /// Whether a new topic may have these settings.
    pub fn check_new_settings(&self, set: &Settings) -> Result<(), TopicError> {
        self.check_level(&Settings::new(), set)?;
        self.check_leader_racks(&Settings::new(), set).map_err(SettingsError::Value)?;
        Ok(topic::check(self.lookup(), set)?)
    }

    /// Where the replicas of a new topic of this size go.
    pub fn place(&self, size: Size) -> Result<Placement, TopicError> {
        let default = match self.config.given.contains_key(REPLICATION_FACTOR) {
            true => None,
            false => self.metadata().founding_default(REPLICATION_FACTOR),
        };
        let default = default.and_then(|value| value.parse().ok());
        let replicas =
            i32::from(size.replicas.or(default).unwrap_or(self.config.replication_factor));
        if replicas <= 0 {
            return Err(TopicError::Replicas);
        }
        let partitions = size.partitions.unwrap_or(self.config.num_partitions);
        let partitions = usize::try_from(partitions).unwrap_or(0);
        if partitions == 0 {
            return Err(TopicError::Partitions);
        }
        self.place_more(partitions, replicas)
    }

    /// Where the replicas of more partitions go.
    fn place_more(&self, partitions: usize, replicas: i32) -> Result<Placement, TopicError> {
        let open = self.open_nodes();
        if replicas as usize > open.len() {
            let (nodes, cordoned) = (self.nodes.len(), self.nodes.len() - open.len());
            return Err(TopicError::TooFewNodes { wanted: replicas, nodes, cordoned });
        }
        self.place_on(&open, &[], partitions, replicas as usize)
    }

    /// Where the replicas of an internal topic go. Coordinators cannot do without it, so cordoned
    /// nodes serve where the others are too few.
    pub fn place_internal(
        &self,
        partitions: i32,
        replicas: usize,
    ) -> Result<Placement, TopicError> {
        let mut staying = self.nodes.clone();
        staying.retain(|node| !self.metadata().is_leaving(*node));
        let partitions = usize::try_from(partitions).ok().filter(|n| *n > 0);
        self.place_on(
            &self.open_nodes(),
            &staying,
            partitions.ok_or(TopicError::Partitions)?,
            replicas,
        )
    }

    fn open_nodes(&self) -> Vec<NodeId> {
        self.nodes.iter().copied().filter(|node| !self.is_cordoned(*node)).collect()
    }

    fn place_on(
        &self,
        open: &[NodeId],
        last_resort: &[NodeId],
        partitions: usize,
        replicas: usize,
    ) -> Result<Placement, TopicError> {
        self.check_number(partitions)?;
        let first = self.metadata().log_next().0 as usize;
        // Healthy nodes first, as far as their disks have room and they are not marked. Then
        // impaired ones, then those that are down.
        let condition = |node: &&NodeId| self.partitions.condition(**node);
        let alive = open.iter().filter(|node| condition(node).is_some());
        let healthy =
            alive.clone().filter(|node| condition(node).is_some_and(|c| !c.is_impaired()));
        let healthy = healthy.filter(|node| !self.metadata().awaits_directory(**node));
        let marks = |node: &NodeId| self.metadata().balance().marks(*node);
        let is_marked = |node: &NodeId| {
            marks(node).is_some_and(|marks| marks.trouble.is_some() || marks.is_lost)
        };
        let roomy = |most| healthy.clone().filter(move |n| self.partitions.fullness(**n) <= most);
        let mut tiers = [
            self.sites(roomy(0).filter(|node| !is_marked(node))),
            self.sites(roomy(0)),
            self.sites(roomy(1)),
            self.sites(healthy.clone()),
            self.sites(alive),
            self.sites(open),
            self.sites(last_resort),
        ];
        let of = |n: usize| {
            let mut nodes = Vec::new();
            tiers.iter_mut().for_each(|sites| sites.fill(&mut nodes, replicas, first + n));
            nodes
        };
        Ok((0..partitions).map(of).collect())
    }

    /// These nodes, with their racks.
    pub(super) fn sites<'n>(&'n self, nodes: impl IntoIterator<Item = &'n NodeId>) -> Sites<'n> {
        Sites::new(nodes.into_iter().map(|node| (*node, self.partitions.rack(*node))))
    }

    /// Whether so many partitions may be created beside those that this request did create already.
    fn check_number(&self, partitions: usize) -> Result<(), TopicError> {
        let made = self.draft.logs_created();
        let all = made.saturating_add(partitions);
        if all > NEW_PARTITIONS_MAX {
            Err(TopicError::TooManyPartitions)
        } else if all > self.partitions_left {
            Err(TopicError::NodeFull)
        } else {
            self.check_room(partitions, 0)
        }
    }

    /// Whether this request may put so many more records with strings of so many bytes.
    pub(super) fn check_room(&self, records: usize, strings: usize) -> Result<(), TopicError> {
        if self.draft.has_room(records, strings) { Ok(()) } else { Err(TopicError::TooMuch) }
    }

    /// Whether a topic that was checked in all else may be created beside what this request did already.
    pub fn check_new_topic(
        &self,
        name: &str,
        set: &Settings,
        placement: &Placement,
    ) -> Result<(), TopicError> {
        let setting = |(key, value): (&String, &String)| name.len() + key.len() + value.len();
        let strings = name.len() + set.iter().map(setting).sum::<usize>();
        self.check_room(1 + set.len() + placement.len(), strings)
    }

    /// Whether a topic may be deleted beside what this request did already.
    pub fn check_deletion(&self) -> Result<(), TopicError> {
        self.check_room(1, 0)
    }

    /// A placement by hand: `(partition, nodes)` in any order.
    pub fn place_assigned<'b>(
        &self,
        assigned: impl Iterator<Item = (i32, &'b [i32])>,
    ) -> Result<Placement, TopicError> {
        let mut placement = BTreeMap::new();
        for (partition, nodes) in assigned {
            if placement.contains_key(&partition) {
                return Err(AssignmentError::PartitionTwice(partition).into());
            }
            placement.insert(partition, self.replicas(nodes, &[])?);
        }
        if !placement.keys().copied().eq(0..placement.len() as i32) {
            return Err(AssignmentError::Gap.into());
        }
        self.check_number(placement.len())?;
        Ok(placement.into_values().collect())
    }

    /// One partition's nodes, checked. A cordoned node may keep a replica that it has in `now`.
    pub(super) fn replicas(
        &self,
        nodes: &[i32],
        now: &[NodeId],
    ) -> Result<Vec<NodeId>, AssignmentError> {
        if nodes.is_empty() {
            return Err(AssignmentError::Empty);
        }
        let mut seen = BTreeSet::new();
        for node in nodes {
            if !self.nodes.contains(&NodeId(*node)) {
                return Err(AssignmentError::UnknownNode(*node));
            }
            if !seen.insert(node) {
                return Err(AssignmentError::NodeTwice(*node));
            }
            let id = NodeId(*node);
            if self.is_cordoned(id) && (!now.contains(&id) || self.metadata().is_leaving(id)) {
                return Err(AssignmentError::Cordoned(*node));
            }
        }
        Ok(nodes.iter().map(|n| NodeId(*n)).collect())
    }

    /// Where the replicas of a topic's new partitions go, if it shall have `wanted` in all.
    pub fn place_growth<'b>(
        &self,
        topic: &Topic,
        wanted: i32,
        assigned: Option<impl ExactSizeIterator<Item = &'b [i32]>>,
    ) -> Result<Placement, TopicError> {
        let now = topic.partitions.len();
        let target = usize::try_from(wanted).unwrap_or(0);
        if target == now {
            return Err(TopicError::SamePartitions(now));
        }
        if target < now {
            let name = topic.name.to_string();
            return Err(TopicError::FewerPartitions { name, now, wanted });
        }
        if self.read_only {
            return Err(TopicError::DiskFull);
        }
        let more = target - now;
        let Some(assigned) = assigned else {
            return self.place_more(more, topic.partitions[0].replication_factor() as i32);
        };
        if assigned.len() != more {
            let assigned = assigned.len();
            return Err(AssignmentError::Count { wanted: more, assigned }.into());
        }
        self.check_number(more)?;
        assigned.map(|nodes| Ok(self.replicas(nodes, &[])?)).collect()
    }

    /// Creates a topic that was checked.
    pub fn create_topic(&mut self, name: &str, set: Settings, placement: Placement) -> TopicId {
        let id = self.draft.topic_id();
        self.draft.put(MetadataRecord::TopicCreated { topic: id, name: name.to_owned() });
        for (key, value) in set {
            let resource = Resource::topic(name);
            self.draft.put(MetadataRecord::ConfigSet { resource, key, value });
        }
        self.grow_topic(id, placement);
        id
    }

    /// Gives a topic more partitions, which were checked.
    pub fn grow_topic(&mut self, id: TopicId, placement: Placement) {
        let topic = self.metadata().topic_by_id(id).expect("the caller found it");
        let first = topic.partitions.len() as i32;
        for (partition, replicas) in (first..).zip(placement) {
            let log = self.metadata().log_next();
            self.draft.put(MetadataRecord::PartitionCreated {
                topic: id,
                partition,
                log,
                replicas,
            });
        }
    }

    /// Deletes a topic with everything in it.
    pub fn delete_topic(&mut self, id: TopicId) {
        self.draft.put(MetadataRecord::TopicDeleted { topic: id });
    }
}

/// Kafka's name of the metadata log.
pub const METADATA_TOPIC: &str = "__cluster_metadata";
