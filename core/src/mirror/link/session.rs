//! A fetch session (KIP-227): each request has only the partitions that have changed.

use sordini_btree::BTreeMap;
use sordini_log::LogId;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse};
use sordini_wire::message::fetch::{FetchTopic, FetchableTopicResponse, ForgottenTopic};
use sordini_wire::primitive::{Str, Uuid};

/// The most records of one partition in a response, in bytes.
const PARTITION_BYTES_MAX: i32 = 4 << 20;

/// A partition in the session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub log: LogId,
    pub topic: Uuid,
    pub epoch: i32,
    /// The offset that was asked for; none if the response does not count for this partition.
    pub offset: Option<u64>,
    /// The log start offset and the high watermark. An incremental response omits unchanged ones.
    pub source: Option<(u64, u64)>,
}

/// By topic name and partition.
pub(super) type Slots = BTreeMap<(Str, i32), Slot>;

/// A broker that grants no session gets full requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Session {
    pub slots: Slots,
    /// Whether all topics have IDs. A session cannot mix IDs and names.
    pub has_ids: bool,
    id: i32,
    /// That of the next request; 0 for a full one.
    epoch: i32,
    names: BTreeMap<Uuid, Str>,
    /// In full requests, the partitions take turns to come first.
    requests: usize,
}

impl Session {
    /// The next request is a full one, and replaces the session.
    pub fn restart(&mut self) {
        self.epoch = 0;
        self.slots.clear();
        self.names.clear();
    }

    /// A request for exactly these partitions, without its limits.
    pub fn request(&mut self, wanted: Slots) -> FetchRequest {
        let has_ids = wanted.values().all(|slot| !slot.topic.is_zero());
        let is_replaced = wanted.iter().any(|(key, new)| {
            self.slots.get(key).is_some_and(|old| (old.log, old.topic) != (new.log, new.topic))
        });
        if std::mem::replace(&mut self.has_ids, has_ids) != has_ids
            || is_replaced
            || self.epoch == 0
        {
            self.restart();
        }
        let (mut gone, mut changed) = (std::mem::replace(&mut self.slots, wanted), Vec::new());
        for (key, slot) in &mut self.slots {
            let old = gone.remove(key);
            slot.source = old.and_then(|old| old.source);
            if old.is_none_or(|old| (old.offset, old.epoch) != (slot.offset, slot.epoch)) {
                changed.push((key.clone(), *slot));
            }
        }
        self.requests += 1;
        let first = self.requests % changed.len().max(1);
        changed.rotate_left(first);
        let partition = |((_, index), slot): &((Str, i32), Slot)| FetchPartition {
            partition: *index,
            current_leader_epoch: slot.epoch,
            fetch_offset: slot.offset.expect("a wanted partition has a position") as i64,
            partition_max_bytes: PARTITION_BYTES_MAX,
            ..Default::default()
        };
        let topics = changed.chunk_by(|a, b| a.0.0 == b.0.0).map(|run| FetchTopic {
            topic: run[0].0.0.clone(),
            topic_id: run[0].1.topic,
            partitions: run.iter().map(partition).collect(),
            ..Default::default()
        });
        let (topics, gone) = (Vec::from_iter(topics), Vec::from_iter(gone));
        self.names.extend(topics.iter().map(|topic| (topic.topic_id, topic.topic.clone())));
        let forgotten = gone.chunk_by(|a, b| a.0.0 == b.0.0).map(|run| ForgottenTopic {
            topic: run[0].0.0.clone(),
            topic_id: run[0].1.topic,
            partitions: run.iter().map(|((_, index), _)| *index).collect(),
            ..Default::default()
        });
        FetchRequest {
            session_id: self.id,
            session_epoch: self.epoch,
            topics,
            forgotten_topics_data: forgotten.collect(),
            ..Default::default()
        }
    }

    pub fn on_response(&mut self, response: &FetchResponse) {
        (self.id, self.epoch) = match response.session_id {
            _ if response.error_code != 0 => (0, 0),
            // A throttled response is empty, and ends no session.
            0 if response.throttle_time_ms > 0 && self.epoch > 0 => (self.id, 0),
            0 => (0, 0),
            id => (id, self.epoch.checked_add(1).unwrap_or(1)),
        };
    }

    /// The name of a topic in a response, which has either that or its ID.
    pub fn name_of(&self, topic: &FetchableTopicResponse) -> Str {
        let by_id = self.names.get(&topic.topic_id).filter(|_| topic.topic.is_empty());
        by_id.unwrap_or(&topic.topic).clone()
    }

    pub fn invariants(&self) {
        for ((name, _), slot) in self.slots.iter().filter(|_| self.has_ids) {
            assert_eq!(self.names.get(&slot.topic), Some(name), "the index of topic IDs");
        }
    }
}
