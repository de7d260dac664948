//! What members of share groups acquired and acknowledged, and what administrators saw and reset.

use super::{Ledger, RecordId};
use crate::heap::Nanos;
use sordini_btree::{BTreeMap, BTreeSet};

/// A topic ID and a partition.
pub type PartitionKey = ([u8; 16], i32);

/// A group's configuration, which is set once, before its first fetch.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The topics that its members subscribe to. The first is a topic of the scenario.
    pub topics: Vec<String>,
    /// `share.auto.offset.reset`.
    pub reset: String,
    /// `share.isolation.level`.
    pub read_committed: bool,
    /// `share.record.lock.duration.ms`.
    pub lock_ms: u64,
    /// `share.delivery.count.limit`.
    pub attempts: i16,
    /// `share.partition.max.record.locks`.
    pub locks: u64,
    /// Its dead letter queue, which has one partition.
    pub queue: Option<String>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies: bool,
    /// The queue's own `min.insync.replicas`.
    pub queue_insync: Option<u64>,
    /// The queue's own `compression.type`.
    pub queue_codec: Option<String>,
    /// `share.redelivery.backoff.ms`.
    pub pause_ms: u64,
    /// One of its topics, to which members add partitions once they have read from it.
    pub growing: Option<String>,
}

impl Settings {
    /// `share.redelivery.backoff.max.ms`.
    pub fn pause_ms_max(&self) -> u64 {
        3 * self.pause_ms
    }

    /// The pause after the delivery with this count has failed.
    pub fn pause_after(&self, count: i16) -> u64 {
        (1..count).fold(self.pause_ms, |ms, _| self.pause_ms_max().min(2 * ms))
    }
}

/// A fetch has acquired a record.
#[derive(Clone, Copy, Debug, Default)]
pub struct Delivery {
    /// The delivery count.
    pub count: i16,
    /// The number of records that the fetch has acquired in the partition.
    pub together: usize,
    /// When the fetch's session was opened.
    pub opened: Nanos,
    /// When the fetch was sent.
    pub asked: Nanos,
    /// When it was answered.
    pub answered: Nanos,
    /// Whether a delayed request of the same member ID may release and acquire records unnoticed.
    pub is_ambiguous: bool,
}

/// An acknowledgement type, with its number in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Verdict {
    Accept = 1,
    Release,
    Reject,
    Renew,
}

/// An acknowledgement that was not refused.
#[derive(Clone, Copy, Debug)]
pub struct Ack {
    /// Its type.
    pub verdict: Verdict,
    /// The lock that it ends.
    pub of: Delivery,
    /// When it was sent.
    pub sent: Nanos,
    /// When it was confirmed; `None` if its outcome is unknown.
    pub confirmed: Option<Nanos>,
}

/// What happened to one record in one group.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// In the order of the responses.
    pub deliveries: Vec<Delivery>,
    /// In the order of sending, without renewals.
    pub acks: Vec<Ack>,
}

/// A start offset that DescribeShareGroupOffsets returned.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// When it was requested.
    pub asked: Nanos,
    /// When it was answered.
    pub answered: Nanos,
    /// -1 if the group had none.
    pub start: i64,
    /// The end of the dead letter queue, as requested afterwards.
    pub queue_end: Option<i64>,
}

/// A partition once the auditor has drained it.
#[derive(Clone, Debug, Default)]
pub struct Remains {
    /// The offsets of the records that the group must have received.
    pub deliverable: Vec<i64>,
    /// The offsets of those that its isolation level hides.
    pub hidden: Vec<i64>,
}

/// One group in one partition.
#[derive(Clone, Debug, Default)]
pub struct Window {
    /// The topic's name.
    pub topic: String,
    /// By offset.
    pub records: BTreeMap<i64, History>,
    /// Until when each fetch that was given up may have acquired records unseen, ascending.
    pub lost_fetches: Vec<Nanos>,
    /// In the order of the responses.
    pub progress: Vec<Progress>,
    /// The acknowledged end of the log before the first fetch, if the ledger knows it.
    pub first_end: Option<i64>,
    /// `None` if the topic is gone or corrupt.
    pub remains: Option<Remains>,
}

/// A request that alters or deletes offsets, and was not refused.
#[derive(Clone, Debug, Default)]
pub struct Reset {
    /// `None` if it deletes the group.
    pub topic: Option<String>,
    /// The new start offsets by partition; empty for a deletion.
    pub starts: Vec<i64>,
    /// When it was sent.
    pub sent: Nanos,
    /// When it was answered. Without a response it may take effect at any later time.
    pub ended: Option<Nanos>,
    /// Whether it succeeded.
    pub is_confirmed: bool,
}

/// The first dead letter for a record.
#[derive(Clone, Copy, Debug)]
pub struct Letter {
    /// Its offset in the queue.
    pub at: i64,
    /// The record that its value names, if it has one.
    pub copy: Option<RecordId>,
}

/// A share group.
#[derive(Clone, Debug, Default)]
pub struct ShareGroup {
    /// Its configuration.
    pub settings: Settings,
    /// When that was first confirmed, by the wall clock, ms.
    pub configured_ms: Option<i64>,
    /// Whether its dead letter queue is known to exist.
    pub has_queue: bool,
    /// The partitions that its growing topic is known to have.
    pub grown_to: i32,
    /// Whether a fetch may have met a node that lacked the configuration.
    pub met_defaults: bool,
    /// By the administrator's number and request time.
    pub resets: BTreeMap<(u32, Nanos), Reset>,
    /// The partitions that were fetched or described.
    pub windows: BTreeMap<PartitionKey, Window>,
    /// By topic name, partition and offset; `None` unless the auditor has read the queue.
    pub letters: Option<BTreeMap<(String, i32, i64), Letter>>,
}

/// All share groups.
#[derive(Clone, Debug, Default)]
pub struct Shares {
    /// By group ID.
    pub groups: BTreeMap<String, ShareGroup>,
    /// The topics among their sources that may lose committed records.
    pub lossy: BTreeSet<String>,
}

impl Reset {
    /// Whether it may have taken effect between these moments.
    pub fn overlaps(&self, (from, to): (Nanos, Nanos)) -> bool {
        self.sent <= to && self.ended.is_none_or(|ended| from <= ended)
    }
}

impl ShareGroup {
    /// Its window in a partition, which is added if it is new.
    pub fn window(&mut self, key: PartitionKey, topic: &str) -> &mut Window {
        let new = || Window { topic: topic.to_owned(), ..Window::default() };
        self.windows.entry(key).or_insert_with(new)
    }

    /// The resets that concern a topic.
    pub fn resets_of<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Reset> {
        self.resets.values().filter(move |reset| reset.topic.as_ref().is_none_or(|t| t == topic))
    }

    /// Whether the offsets in a topic may have been reset between these moments.
    pub fn may_be_reset(&self, topic: &str, within: (Nanos, Nanos)) -> bool {
        self.resets_of(topic).any(|reset| reset.overlaps(within))
    }

    /// The first offset of a drained window that was given up, but has no dead letter.
    pub fn missing_letter(&self, window: &Window, partition: i32) -> Option<(i64, Ack)> {
        let letters = self.letters.as_ref().filter(|_| window.remains.is_some())?;
        let is_dead = |ack: &&Ack| {
            let is_last = ack.of.count == self.settings.attempts;
            (ack.verdict == Verdict::Reject || ack.verdict == Verdict::Release && is_last)
                && ack.confirmed.is_some()
                && !self.may_be_reset(&window.topic, (ack.of.opened, Nanos::MAX))
        };
        window.records.iter().find_map(|(offset, history)| {
            let ack = history.acks.iter().find(is_dead)?;
            let key = (window.topic.clone(), partition, *offset);
            (!letters.contains_key(&key)).then_some((*offset, *ack))
        })
    }
}

impl Ledger {
    /// A share group that a member has registered.
    pub fn share_group(&mut self, name: &str) -> &mut ShareGroup {
        self.shares.groups.get_mut(name).expect("a member has registered it")
    }

    /// Whether every serving node had, at `at_ms`, a metadata change confirmed at `made_ms`.
    pub fn has_propagated(&self, made_ms: Option<i64>, at_ms: i64) -> bool {
        made_ms.is_some_and(|made_ms| self.configs.propagation.as_of(at_ms) > made_ms)
    }

    /// Whether a fault may have taken a group's state in a partition, or the partition's records.
    pub fn is_share_damaged(&self, group: &str, topic: &str, partition: i32) -> bool {
        self.groups.is_name_damaged(group)
            || self.shares.lossy.contains(topic)
            || self.causes.damaged.contains(&(topic.to_owned(), partition))
    }
}
