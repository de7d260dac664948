//! The part of a request that a fault matches.

use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::{Str, Uuid};

/// How a message identifies a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey {
    Name(Str),
    Id(Uuid),
}

impl TopicKey {
    /// From the two fields of a message, of which a version usually has only one.
    pub fn new(name: &Str, id: Uuid) -> TopicKey {
        match name.is_empty() && id != Uuid::ZERO {
            true => TopicKey::Id(id),
            false => TopicKey::Name(name.clone()),
        }
    }

    /// The two fields of a message.
    pub fn fields(&self) -> (Str, Uuid) {
        match self {
            TopicKey::Name(name) => (name.clone(), Uuid::ZERO),
            TopicKey::Id(id) => (Str::EMPTY, *id),
        }
    }
}

/// A topic or a partition that a request names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub key: TopicKey,
    /// The topic's name; `None` for an unknown ID.
    pub topic: Option<Str>,
    /// `None` in an API without partitions.
    pub partition: Option<i32>,
}

/// The topics, partitions and coordinator keys of a request that match a fault.
#[derive(Debug)]
pub struct Scope {
    /// The first matching item, at which an action is aimed.
    pub first: Option<Item>,
    /// The matching topics, with their matching partitions if the API has any.
    pub topics: BTreeMap<TopicKey, BTreeSet<i32>>,
    /// Whether the fault selects topics or partitions, as opposed to whole requests.
    pub is_narrow: bool,
    pub groups: Vec<Str>,
    pub transactional_ids: Vec<Str>,
}

impl Scope {
    pub fn new(
        items: Vec<Item>,
        is_narrow: bool,
        groups: Vec<Str>,
        transactional_ids: Vec<Str>,
    ) -> Scope {
        let (first, mut topics) = (items.first().cloned(), BTreeMap::<_, BTreeSet<_>>::new());
        for item in items {
            topics.entry(item.key).or_default().extend(item.partition);
        }
        Scope { first, topics, is_narrow, groups, transactional_ids }
    }

    /// The matching partitions of a topic, if it matches. A response may have both the name and
    /// the ID where the request had one.
    pub fn topic(&self, name: Option<&Str>, id: Uuid) -> Option<&BTreeSet<i32>> {
        let by_name = name.and_then(|name| self.topics.get(&TopicKey::Name(name.clone())));
        by_name.or_else(|| self.topics.get(&TopicKey::Id(id)))
    }

    /// Whether a partition matches.
    pub fn contains(&self, topic: &TopicKey, partition: i32) -> bool {
        self.topics.get(topic).is_some_and(|partitions| partitions.contains(&partition))
    }
}
