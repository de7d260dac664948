//! Configs that are set while the broker runs: what is checked, and what is put.
//!
//! Both of Kafka's alter APIs come down to this: the settings that a resource shall have from now on are
//! computed, checked as a whole, and what differs is put.

use super::draft::Admin;
use super::members::nodes::{CORDONED, DECOMMISSION, is_true};
use super::{FeatureLevel, Metadata, MetadataRecord, NodeId, Resource, ResourceKind};
use crate::base::balance;
use crate::config::balance::{self as balance_keys, MODE};
use crate::config::broker::{BrokerConfig, GivenError};
use crate::config::client_metrics::{self, SubscriptionError};
use crate::config::connections::ConnectionLimits;
use crate::config::group::{self, GroupError};
use crate::config::remote::{self, REMOTE_ENABLE};
use crate::config::share::QUEUE_ENABLE;
use crate::config::table::{self, Mode, Type, ValueError};
use crate::config::topic::{self, SettingsError};
use crate::metadata::topics::{NameError, check_name};
use std::collections::BTreeMap;

/// What is set on a resource.
pub type Settings = BTreeMap<String, String>;

/// The topic key that forbids DeleteTopics and DeleteRecords.
pub const DELETION_PROTECTION: &str = "deletion.protection";

/// Why settings cannot be altered. The words are for people, most of them Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AlterError {
    /// No topic can be called that.
    #[error(transparent)]
    Name(#[from] NameError),
    /// There is no such topic.
    #[error("The topic '{0}' does not exist.")]
    UnknownTopic(String),
    /// Settings that a topic cannot have.
    #[error(transparent)]
    Topic(#[from] SettingsError),
    /// Settings that a group cannot have.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// A subscription to client metrics is invalid.
    #[error(transparent)]
    Subscription(#[from] SubscriptionError),
    /// A value that a broker's key does not take.
    #[error(transparent)]
    Broker(#[from] ValueError),
    /// A broker is a number.
    #[error("Node id must be an integer, but it is: {0}")]
    NotANode(String),
    /// A broker is asked to change that does not belong to the cluster.
    #[error("Unexpected broker id, expected {here}, but received {asked}")]
    OtherNode {
        /// This one.
        here: i32,
        /// The one meant.
        asked: i32,
    },
    /// Keys that only a restart changes.
    #[error("Cannot update these configs dynamically: [{0}]")]
    ReadOnly(String),
    /// Keys that each broker has for itself.
    #[error(
        "Cannot update these configs at default cluster level, broker id must be specified: [{0}]"
    )]
    PerBroker(String),
    /// A key that brokers do not have.
    #[error("Unknown broker config name: {0}")]
    UnknownBrokerKey(String),
    /// The default of all groups.
    #[error("Default group resources are not allowed.")]
    DefaultGroup,
    /// A kind of resource whose settings cannot be altered here.
    #[error("{0} have no settings that can be altered here")]
    Nothing(&'static str),
    /// More than one batch of the metadata log holds.
    #[error("the changes exceed one metadata batch: split the request")]
    TooMuch,
    /// A list is appended to a key that holds none.
    #[error("Can't {operation} to key {key} because its type is not LIST.")]
    NotAList {
        /// APPEND or SUBTRACT.
        operation: &'static str,
        /// The key.
        key: String,
    },
    /// A value that grew beyond what a string of the wire can hold.
    #[error(
        "The configuration value cannot be added because it exceeds the maximum value size of {VALUE_BYTES_MAX} bytes."
    )]
    Long,
    /// Kafka keeps the number that says what acks=all means (KIP-966).
    #[error("{0}")]
    InsyncReplicas(&'static str),
}

impl Metadata {
    /// Whether a topic has [`DELETION_PROTECTION`].
    pub fn is_protected(&self, topic: &str) -> bool {
        self.configs(&Resource::topic(topic)).get(DELETION_PROTECTION).is_some_and(|v| is_true(v))
    }
}

impl Admin<'_> {
    /// Whether the resource is there and its settings may be altered.
    pub fn check_resource(&self, resource: &Resource) -> Result<(), AlterError> {
        let name = resource.name.as_str();
        match resource.kind {
            ResourceKind::Topic => {
                check_name(name)?;
                let there = self.metadata().topic(name).is_some();
                if there { Ok(()) } else { Err(AlterError::UnknownTopic(name.to_owned())) }
            }
            ResourceKind::Broker if name.is_empty() => Ok(()),
            ResourceKind::Broker => {
                let asked: i32 = name.parse().map_err(|_| AlterError::NotANode(name.to_owned()))?;
                let here = self.node().0;
                match self.nodes.contains(&NodeId(asked)) {
                    true => Ok(()),
                    false => Err(AlterError::OtherNode { here, asked }),
                }
            }
            ResourceKind::Group if name.is_empty() => Err(AlterError::DefaultGroup),
            ResourceKind::Group => Ok(()),
            ResourceKind::BrokerLogger => Err(AlterError::Nothing("loggers")),
            ResourceKind::ClientMetrics if name.is_empty() => {
                Err(SubscriptionError::Unnamed.into())
            }
            ResourceKind::ClientMetrics => Ok(()),
        }
    }

    /// The elements of a list that a key holds on a resource now, or would by default.
    pub fn list(
        &self,
        resource: &Resource,
        key: &str,
        operation: &'static str,
    ) -> Result<Vec<String>, AlterError> {
        let set = self.metadata().configs(resource);
        let (row, value) = match resource.kind {
            ResourceKind::Topic => {
                let row = table::topic(key);
                (row, row.map(|row| self.lookup().topic(row, set).0))
            }
            ResourceKind::Broker => {
                let row = table::broker(key);
                let default = row.and_then(|row| row.default).map(str::to_owned);
                (row, set.get(key).cloned().or(default))
            }
            ResourceKind::ClientMetrics => (client_metrics::row(key), set.get(key).cloned()),
            _ => (None, None),
        };
        if row.is_none_or(|row| row.kind != Type::List) {
            return Err(AlterError::NotAList { operation, key: key.to_owned() });
        }
        let value = value.unwrap_or_default();
        Ok(elements(&value).map(str::to_owned).collect())
    }

    /// Whether a resource may have these settings.
    pub fn check_settings(&self, resource: &Resource, new: &Settings) -> Result<(), AlterError> {
        if new.values().any(|value| value.len() > VALUE_BYTES_MAX) {
            return Err(AlterError::Long);
        }
        // At most all that was set goes, and all that is wanted is set.
        let old = self.metadata().configs(resource);
        let bytes = |set: &Settings| -> usize {
            set.iter().map(|(key, value)| resource.name.len() + key.len() + value.len()).sum()
        };
        if !self.draft.has_room(old.len() + new.len(), bytes(old) + bytes(new)) {
            return Err(AlterError::TooMuch);
        }
        self.check_level(old, new)?;
        match resource.kind {
            ResourceKind::Topic => {
                topic::check(self.lookup(), new)?;
                self.check_leader_racks(old, new).map_err(SettingsError::Value)?;
                if super::is_internal(&resource.name) && remote::is_tiered(new) {
                    return Err(SettingsError::Tiering(
                        "an internal topic cannot be tiered".into(),
                    )
                    .into());
                }
                Ok(remote::check_change(old, new).map_err(SettingsError::Tiering)?)
            }
            ResourceKind::Group => {
                group::check(self.lookup(), new)?;
                for key in new.keys().filter(|key| !old.contains_key(*key)) {
                    let level = FeatureLevel::of_group_key(key);
                    self.metadata().require_level(level, key).map_err(SettingsError::Level)?;
                }
                Ok(())
            }
            ResourceKind::Broker => self.check_broker(resource, new),
            ResourceKind::ClientMetrics => {
                self.require_queues("a client metrics subscription")?;
                let all = self.metadata().configured(resource.kind).count();
                match old.is_empty() && !new.is_empty() && all >= client_metrics::SUBSCRIPTIONS_MAX
                {
                    true => Err(SubscriptionError::TooMany.into()),
                    false => Ok(client_metrics::check(new)?),
                }
            }
            ResourceKind::BrokerLogger => unreachable!("refused before"),
        }
    }

    fn require_queues(&self, what: &str) -> Result<(), AlterError> {
        let required = self.metadata().require_level(FeatureLevel::QUEUES, what);
        Ok(required.map_err(SettingsError::Level)?)
    }

    /// Refuses a new value that an earlier release in the cluster would not obey.
    pub(super) fn check_level(&self, old: &Settings, new: &Settings) -> Result<(), SettingsError> {
        if remote::is_tiered(new) {
            let required = self.metadata().require_level(FeatureLevel::TIERING, REMOTE_ENABLE);
            required.map_err(SettingsError::Level)?;
        }
        let is_set = |key: &&str| new.get(*key).is_some_and(|value| old.get(*key) != Some(value));
        if let Some(key) =
            new.keys().map(String::as_str).filter(is_set).find(|k| balance_keys::is_key(k))
        {
            let required = self.metadata().require_level(FeatureLevel::BALANCING, key);
            required.map_err(SettingsError::Level)?;
        }
        if is_set(&DELETION_PROTECTION) {
            let level = FeatureLevel::DELETION_PROTECTION;
            let required = self.metadata().require_level(level, DELETION_PROTECTION);
            required.map_err(SettingsError::Level)?;
        }
        let key = table::RESIZING_KEYS.into_iter().find(is_set).filter(|_| self.nodes.len() > 1);
        let required = key.map(|key| self.metadata().require_level(FeatureLevel::JOIN, key));
        let latest = [QUEUE_ENABLE, "internal.segment.bytes"].into_iter().find(is_set);
        required
            .or_else(|| latest.map(|key| self.metadata().require_level(FeatureLevel::QUEUES, key)))
            .unwrap_or(Ok(()))
            .map_err(SettingsError::Level)
    }

    fn check_broker(&self, resource: &Resource, new: &Settings) -> Result<(), AlterError> {
        let default = resource.name.is_empty();
        // Only what changes is judged: older releases stored settings that are refused now.
        let stored = self.metadata().configs(resource);
        let changed = || new.iter().filter(|(key, value)| stored.get(*key) != Some(*value));
        let keys = |mode: Mode| {
            let of_mode = |key: &&str| table::given(key).is_some_and(|row| row.mode == mode);
            changed().map(|(key, _)| key.as_str()).filter(of_mode).collect::<Vec<_>>().join(",")
        };
        let read_only = keys(Mode::ReadOnly);
        if !read_only.is_empty() {
            return Err(AlterError::ReadOnly(read_only));
        }
        let per_broker = keys(Mode::PerBroker);
        if default && !per_broker.is_empty() {
            return Err(AlterError::PerBroker(per_broker));
        }
        for (key, value) in changed() {
            self.check_broker_key(key, value)?;
            let checked = match (key.as_str(), node_of(&resource.name)) {
                (CORDONED, Some(node)) => self.check_cordon(node, value),
                ("log.cleanup.policy", _) if elements(value).any(|one| one == "compact") => {
                    remote::check_default_compaction(self.metadata())
                }
                (DECOMMISSION, Some(node)) if is_true(value) => self.check_decommission(node),
                (key, Some(_)) if balance_keys::is_cluster_key(key) => {
                    Err("it holds for the whole cluster; set it without a broker ID".into())
                }
                _ => Ok(()),
            };
            checked.map_err(|why| ValueError { name: key.clone(), value: value.clone(), why })?;
        }
        self.check_connection_limits(resource, new)?;
        let says = |set: &Settings| set.get(INSYNC).cloned();
        let old = says(self.metadata().configs(resource));
        match says(new) {
            new if !default && new.is_some() => Err(AlterError::InsyncReplicas(
                "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
            )),
            None if default && old.is_some() => Err(AlterError::InsyncReplicas(
                "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
            )),
            _ => Ok(()),
        }
    }

    fn check_broker_key(&self, name: &str, value: &str) -> Result<(), AlterError> {
        let key = table::split(name).ok_or_else(|| AlterError::UnknownBrokerKey(name.into()))?;
        let refused = |why: String| {
            let value = if key.row.sensitive() { "[hidden]" } else { value }.into();
            Err(ValueError { name: name.into(), value, why }.into())
        };
        let exists = |name| self.config.listeners.iter().any(|l| l.name.to_lowercase() == name);
        if let Some(listener) = key.listener.filter(|listener| !exists(*listener)) {
            return refused(format!("unknown client listener {listener}"));
        }
        match BrokerConfig::judge(name, value) {
            Ok(_) => Ok(()),
            Err(GivenError::Value(error)) => Err(error.into()),
            Err(GivenError::Refused { why, .. }) => refused(why.into()),
            Err(other) => refused(other.to_string()),
        }
    }

    /// Refuses a change after which some node admits no client. Stored limits outlast a restart.
    /// Other nodes are assumed to have this one's file and listeners.
    fn check_connection_limits(
        &self,
        resource: &Resource,
        new: &Settings,
    ) -> Result<(), ValueError> {
        let listeners = &self.config.listeners;
        let admits = |node: NodeId, changed: &Settings| {
            let layers = [Some(node), None].map(|node| match Resource::broker(node) {
                layer if layer == *resource => changed,
                layer => self.metadata().configs(&layer),
            });
            let layers = || layers.into_iter().chain([&self.config.given]);
            let value = |key: &str| layers().find_map(|set| set.get(key)).map(String::as_str);
            ConnectionLimits::read(listeners, value).check(listeners.len())
        };
        let stored = self.metadata().configs(resource);
        let mut nodes = self.nodes.iter().filter(|node| admits(**node, stored).is_ok());
        nodes.try_for_each(|node| admits(*node, new))
    }

    /// Lets a resource have these settings, which were checked, and no others.
    pub fn replace_settings(&mut self, resource: &Resource, new: &Settings) {
        let old = self.metadata().configs(resource).clone();
        if old == *new {
            return;
        }
        for key in old.keys().filter(|key| !new.contains_key(*key)) {
            let (resource, key) = (resource.clone(), key.clone());
            self.draft.put(MetadataRecord::ConfigRemoved { resource, key });
        }
        for (key, value) in new.iter().filter(|(key, value)| old.get(*key) != Some(*value)) {
            let (resource, key, value) = (resource.clone(), key.clone(), value.clone());
            self.draft.put(MetadataRecord::ConfigSet { resource, key, value });
        }
    }

    /// Makes an empty metadata log a cluster's: it gets its id, and the number of in-sync replicas becomes
    /// a setting of the cluster, as Kafka's format step does (KIP-966).
    pub fn found_cluster(&mut self) {
        assert!(self.metadata().cluster_id().is_none(), "founded already");
        let drawn = |admin: &mut Self| admin.draft.topic_id().to_string();
        let id = self.config.cluster_id.clone().unwrap_or_else(|| drawn(self));
        self.draft.put(MetadataRecord::ClusterId { id });
        let (value, _) = self.lookup().broker(INSYNC).expect("has a default");
        let (key, value) = (INSYNC.to_owned(), value.to_owned());
        let resource = Resource::broker(None);
        self.draft.put(MetadataRecord::ConfigSet { resource, key, value });
        if !self.config.members.is_empty() {
            let (key, value) = (REPLICATION_FACTOR.to_owned(), "3".to_owned());
            self.draft.put(MetadataRecord::ConfigSet { resource: founding_defaults(), key, value });
        }
    }

    /// Gives a new cluster its level, and has it repair itself; one that is upgraded moves nothing
    /// unasked. While a founder's release is unknown, the level is only noted as `is_pending`.
    pub(crate) fn found_level(&mut self, level: FeatureLevel, is_pending: bool) {
        let mut defaults = self.metadata().configs(&founding_defaults()).clone();
        defaults.retain(|key, _| key != MODE && key != PENDING_LEVEL);
        if !is_pending {
            self.raise_level(level);
        } else if level > FeatureLevel::BASE {
            defaults.insert(PENDING_LEVEL.to_owned(), level.to_string());
        }
        if !self.config.members.is_empty() && level >= FeatureLevel::BALANCING {
            defaults.insert(MODE.to_owned(), balance::Mode::Repair.name().to_owned());
        }
        self.replace_settings(&founding_defaults(), &defaults);
    }
}

impl super::Metadata {
    /// The level at which this cluster would have begun, if it still waits for a founder.
    pub fn pending_level(&self) -> Option<FeatureLevel> {
        self.configs(&founding_defaults()).get(PENDING_LEVEL)?.parse().ok().map(FeatureLevel)
    }

    /// The topic's `replication.factor`, if it is set.
    pub fn wanted_replicas(&self, topic: &super::Topic) -> Option<usize> {
        let value = self.configs(&Resource::topic(&topic.name)).get(WANTED_REPLICAS)?;
        value.trim().parse().ok()
    }

    /// The default that this cluster was founded with, where it differs from that of older ones.
    pub fn founding_default(&self, key: &str) -> Option<&str> {
        let applies = key == MODE || key == REPLICATION_FACTOR && self.nodes().len() >= 3;
        applies.then(|| self.configs(&founding_defaults()).get(key))?.map(String::as_str)
    }
}

/// Holds those defaults. No request can name it, since brokers are named by number.
fn founding_defaults() -> Resource {
    Resource { kind: super::ResourceKind::Broker, name: "<founding defaults>".to_owned() }
}

/// Holds [`Metadata::pending_level`] among them. Earlier releases ignore it.
const PENDING_LEVEL: &str = "pending.feature.level";

/// The key whose default depends on how the cluster was founded.
pub const REPLICATION_FACTOR: &str = "default.replication.factor";

/// The topic key with the number of replicas to which the controller grows its partitions.
pub const WANTED_REPLICAS: &str = "replication.factor";

/// Longest value in bytes: it can be appended to, request by request.
const VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// The key that founding turns into a setting of the cluster.
pub const INSYNC: &str = "min.insync.replicas";

/// The elements of a list as it is set: an empty value is the empty list.
pub fn elements(value: &str) -> impl Iterator<Item = &str> {
    let some = !value.trim().is_empty();
    value.split(',').map(str::trim).filter(move |_| some)
}

/// The node that a resource of kind broker or broker logger names.
pub fn node_of(name: &str) -> Option<NodeId> {
    name.parse().ok().map(NodeId)
}
