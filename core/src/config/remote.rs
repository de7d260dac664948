//! The settings of tiered storage (KIP-405, KIP-950).

use super::broker::BrokerConfig;
use super::table::Value;
use super::topic::TopicConfig;
use crate::metadata::members::nodes::is_true;
use crate::metadata::{Metadata, ResourceKind};
use std::collections::BTreeMap;

/// The topic key that turns tiering on.
pub const REMOTE_ENABLE: &str = "remote.storage.enable";
const CUT_INTERVAL: &str = "remote.log.recovery.point.interval.ms";
const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";
/// A small local retention makes no smaller segments, since a chunk ends with its segment.
const LOCAL_SEGMENT_BYTES_MIN: u32 = 8 << 20;

/// A broker's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSettings {
    /// `remote.log.storage.system.enable`.
    pub is_enabled: bool,
    /// `remote.log.storage.url`.
    pub url: Option<String>,
    /// `remote.log.storage.instance.metadata.enable`.
    pub uses_instance_metadata: bool,
    /// `remote.log.storage.read.only`.
    pub is_read_only: bool,
    /// `remote.log.manager.task.interval.ms`.
    pub interval_ms: u64,
    /// `remote.log.recovery.point.interval.ms`.
    pub cut_interval_ms: u64,
    /// `remote.log.recovery.points`.
    pub cuts_kept: usize,
}

impl RemoteSettings {
    pub(super) fn read(value: &dyn Fn(&str) -> Option<Value>) -> RemoteSettings {
        let flag = |key| value(key) == Some(Value::Boolean(true));
        let ms = |key| match value(key) {
            Some(Value::Number(n)) => n.min(i32::MAX.into()) as u64,
            other => panic!("{key} has a number in the table, not {other:?}"),
        };
        let interval_ms = ms("remote.log.manager.task.interval.ms");
        RemoteSettings {
            is_enabled: flag("remote.log.storage.system.enable"),
            url: value("remote.log.storage.url").map(|v| v.to_string()).filter(|v| !v.is_empty()),
            uses_instance_metadata: flag("remote.log.storage.instance.metadata.enable"),
            is_read_only: flag("remote.log.storage.read.only"),
            interval_ms,
            cut_interval_ms: value(CUT_INTERVAL).map_or(10 * interval_ms, |_| ms(CUT_INTERVAL)),
            cuts_kept: ms("remote.log.recovery.points") as usize,
        }
    }

    /// What tells this URL from others in claims and probes.
    pub fn url_hash(&self) -> u32 {
        crc32fast::hash(self.url.as_deref().unwrap_or_default().trim_end_matches('/').as_bytes())
    }

    /// Whether this node may write to the store and delete from it.
    pub fn is_writable(&self) -> bool {
        self.is_enabled && !self.is_read_only
    }
}

/// A topic's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicTiering {
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    /// `remote.log.copy.disable`.
    pub is_copy_disabled: bool,
    /// `remote.log.delete.on.disable`.
    pub deletes_on_disable: bool,
    /// `local.retention.ms`; none keeps for ever.
    pub local_ms: Option<u64>,
    /// `local.retention.bytes`; none keeps all.
    pub local_bytes: Option<u64>,
}

impl TopicTiering {
    pub(super) fn read(value: &dyn Fn(&str) -> Value) -> TopicTiering {
        let flag = |key| value(key) == Value::Boolean(true);
        let limit = |local, total| match (value(local), value(total)) {
            (Value::Number(-2), Value::Number(n)) | (Value::Number(n), _) => u64::try_from(n).ok(),
            other => panic!("{local} is a number in the table, not {other:?}"),
        };
        TopicTiering {
            is_enabled: flag(REMOTE_ENABLE),
            is_copy_disabled: flag("remote.log.copy.disable"),
            deletes_on_disable: flag(DELETE_ON_DISABLE),
            local_ms: limit("local.retention.ms", "retention.ms"),
            local_bytes: limit("local.retention.bytes", "retention.bytes"),
        }
    }
}

impl TopicConfig {
    /// Whether leaders upload new records, and drop old ones from their disks.
    pub fn uploads(&self) -> bool {
        self.tiering.is_enabled && !self.tiering.is_copy_disabled && !self.cleanup_compact
    }

    /// The size at which a segment rolls. Only whole segments leave the disk, so they must not be
    /// much larger than `local.retention.bytes`.
    pub(crate) fn local_segment_bytes(&self) -> u32 {
        let is_set = self.uploads() && self.tiering.local_bytes != self.retention_bytes;
        let local = self.tiering.local_bytes.filter(|_| is_set).map(u32::try_from);
        let local = local.and_then(Result::ok).unwrap_or(u32::MAX);
        self.segment_bytes.min(local.max(LOCAL_SEGMENT_BYTES_MIN))
    }
}

/// Whether a topic with these settings is tiered.
pub fn is_tiered(settings: &BTreeMap<String, String>) -> bool {
    settings.get(REMOTE_ENABLE).is_some_and(|value| is_true(value))
}

/// Checks a topic's settings against each other and against the broker's.
pub(super) fn check(broker: &BrokerConfig, topic: &TopicConfig) -> Result<(), String> {
    let tiering = topic.tiering;
    if !tiering.is_enabled {
        return Ok(());
    }
    if !broker.remote.is_enabled {
        return Err("this broker has no tiered storage: start all nodes with \
                    remote.log.storage.system.enable=true"
            .into());
    }
    if topic.cleanup_compact {
        return Err("a compacted topic cannot be tiered: set cleanup.policy=delete".into());
    }
    let limits = [
        ("ms", tiering.local_ms, topic.retention_ms),
        ("bytes", tiering.local_bytes, topic.retention_bytes),
    ];
    for (unit, local, total) in limits {
        if let Some(total) = total.filter(|total| local.is_none_or(|local| local > *total)) {
            return Err(format!("local.retention.{unit} exceeds retention.{unit}, {total}"));
        }
        if tiering.is_copy_disabled && local != total {
            return Err(format!(
                "with remote.log.copy.disable=true, new records stay on the local disk: set \
                 local.retention.{unit} to -2"
            ));
        }
    }
    Ok(())
}

/// A broker's default must not make a tiered topic compacted.
pub(crate) fn check_default_compaction(metadata: &Metadata) -> Result<(), String> {
    for topic in metadata.configured(ResourceKind::Topic) {
        let settings = metadata.configs(topic);
        if is_tiered(settings) && !settings.contains_key("cleanup.policy") {
            return Err(format!("{} is tiered: set its cleanup.policy=delete first", topic.name));
        }
    }
    Ok(())
}

/// Turning tiering off deletes records, so it must be confirmed.
pub(crate) fn check_change(
    old: &BTreeMap<String, String>,
    new: &BTreeMap<String, String>,
) -> Result<(), String> {
    if !is_tiered(old) || is_tiered(new) || new.get(DELETE_ON_DISABLE).is_some_and(|v| is_true(v)) {
        return Ok(());
    }
    Err(format!(
        "{REMOTE_ENABLE}=false deletes the records that are only in the object store. Confirm that \
         with {DELETE_ON_DISABLE}=true, or stop the uploads with remote.log.copy.disable=true"
    ))
}
