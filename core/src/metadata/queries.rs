//! Finds the logs and topics that requests and messages name.

use super::{Compaction, Metadata, TopicId, TopicRef};
use sordini_btree::BTreeMap;
use sordini_log::LogId;
use sordini_wire::primitive::Str;

impl Metadata {
    /// The log of a partition that a request names.
    pub(crate) fn log_of(&self, topic: &TopicRef<'_>, partition: i32) -> Option<LogId> {
        let topic = match topic {
            TopicRef::Name(name) => self.topic(name),
            TopicRef::Id(id) => self.topic_by_id(*id),
        }?;
        Some(topic.partition(partition)?.log)
    }

    /// The log of a partition that a coordinator's message names.
    pub(crate) fn log_at(&self, (topic, index): &(Str, i32)) -> Option<LogId> {
        Some(self.topic(topic)?.partition(*index)?.log)
    }

    /// The name of a topic that a request names; none for an unknown id.
    pub(crate) fn topic_name<'a>(&'a self, topic: &TopicRef<'a>) -> Option<&'a str> {
        match topic {
            TopicRef::Name(name) => Some(name),
            TopicRef::Id(id) => self.topic_by_id(*id).map(|topic| &*topic.name),
        }
    }

    /// The compaction decision of a partition.
    pub(crate) fn compaction_of(&self, topic: TopicId, index: i32) -> Compaction {
        let topic = self.topic_by_id(topic);
        topic.and_then(|topic| topic.partition(index)).map(|p| p.compaction).unwrap_or_default()
    }

    /// The topics by the log of their first partition.
    pub(crate) fn first_logs(&self) -> BTreeMap<LogId, TopicId> {
        self.topics().filter_map(|t| Some((t.partitions.first()?.log, t.id))).collect()
    }
}
