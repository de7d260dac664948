//! One view of the many structs that hold a topic and its partitions.

use super::scope::{Scope, TopicKey};
use sordini_wire::message::{
    add_partitions_to_txn as add, delete_records, fetch, list_offsets, offset_commit, offset_fetch,
    offset_for_leader_epoch as epoch, produce, share_acknowledge, share_fetch,
    txn_offset_commit as txn,
};
use sordini_wire::primitive::{Str, Uuid};
use std::collections::BTreeMap;

/// A topic of a request or response, with an entry for each partition.
pub trait Partitioned: Default {
    type Entry;

    fn key(&self) -> TopicKey;
    fn set_key(&mut self, key: &TopicKey);
    fn entries(&mut self) -> &mut Vec<Self::Entry>;
    fn index(entry: &Self::Entry) -> i32;
}

/// Each row is `Topic { name, id; entries: Entry => index }`, where the name or the ID may be
/// absent, and the index is omitted if the entry is nothing else.
macro_rules! partitioned {
    ($($Topic:ty {
        $($name:ident)? $(, $id:ident)?; $entries:ident: $Entry:ty $(=> $index:ident)?
    })*) => {$(
        impl Partitioned for $Topic {
            type Entry = $Entry;

            fn key(&self) -> TopicKey {
                TopicKey::new([$(&self.$name,)? &Str::EMPTY][0], [$(self.$id,)? Uuid::ZERO][0])
            }

            fn set_key(&mut self, key: &TopicKey) {
                $(self.$name = key.fields().0;)?
                $(self.$id = key.fields().1;)?
            }

            fn entries(&mut self) -> &mut Vec<$Entry> {
                &mut self.$entries
            }

            fn index(entry: &$Entry) -> i32 {
                let index = &(*entry)$(.$index)?;
                *index
            }
        }
    )*};
}

partitioned! {
    produce::TopicProduceData {
        name, topic_id; partition_data: produce::PartitionProduceData => index
    }
    produce::TopicProduceResponse {
        name, topic_id; partition_responses: produce::PartitionProduceResponse => index
    }
    fetch::FetchTopic { topic, topic_id; partitions: fetch::FetchPartition => partition }
    fetch::ForgottenTopic { topic, topic_id; partitions: i32 }
    fetch::FetchableTopicResponse {
        topic, topic_id; partitions: fetch::PartitionData => partition_index
    }
    share_fetch::FetchTopic {
        , topic_id; partitions: share_fetch::FetchPartition => partition_index
    }
    share_fetch::ForgottenTopic { , topic_id; partitions: i32 }
    share_fetch::ShareFetchableTopicResponse {
        , topic_id; partitions: share_fetch::PartitionData => partition_index
    }
    share_acknowledge::ShareAcknowledgeTopicResponse {
        , topic_id; partitions: share_acknowledge::PartitionData => partition_index
    }
    list_offsets::ListOffsetsTopic {
        name; partitions: list_offsets::ListOffsetsPartition => partition_index
    }
    list_offsets::ListOffsetsTopicResponse {
        name; partitions: list_offsets::ListOffsetsPartitionResponse => partition_index
    }
    offset_commit::OffsetCommitRequestTopic {
        name, topic_id; partitions: offset_commit::OffsetCommitRequestPartition => partition_index
    }
    offset_commit::OffsetCommitResponseTopic {
        name, topic_id; partitions: offset_commit::OffsetCommitResponsePartition => partition_index
    }
    offset_fetch::OffsetFetchRequestTopic { name; partition_indexes: i32 }
    offset_fetch::OffsetFetchRequestTopics { name, topic_id; partition_indexes: i32 }
    offset_fetch::OffsetFetchResponseTopic {
        name; partitions: offset_fetch::OffsetFetchResponsePartition => partition_index
    }
    offset_fetch::OffsetFetchResponseTopics {
        name, topic_id; partitions: offset_fetch::OffsetFetchResponsePartitions => partition_index
    }
    delete_records::DeleteRecordsTopic {
        name; partitions: delete_records::DeleteRecordsPartition => partition_index
    }
    delete_records::DeleteRecordsTopicResult {
        name; partitions: delete_records::DeleteRecordsPartitionResult => partition_index
    }
    epoch::OffsetForLeaderTopic { topic; partitions: epoch::OffsetForLeaderPartition => partition }
    epoch::OffsetForLeaderTopicResult { topic; partitions: epoch::EpochEndOffset => partition }
    add::AddPartitionsToTxnTopic { name; partitions: i32 }
    add::AddPartitionsToTxnTopicResult {
        name; results_by_partition: add::AddPartitionsToTxnPartitionResult => partition_index
    }
    txn::TxnOffsetCommitRequestTopic {
        name, topic_id; partitions: txn::TxnOffsetCommitRequestPartition => partition_index
    }
    txn::TxnOffsetCommitResponseTopic {
        name, topic_id; partitions: txn::TxnOffsetCommitResponsePartition => partition_index
    }
}

/// Every entry, with its topic and its partition.
fn entries<T: Partitioned>(
    topics: &mut [T],
) -> impl Iterator<Item = (TopicKey, i32, &mut T::Entry)> {
    topics.iter_mut().flat_map(|topic| {
        let key = topic.key();
        topic.entries().iter_mut().map(move |entry| (key.clone(), T::index(entry), entry))
    })
}

/// The partitions whose entries satisfy `is_wanted`, in order.
pub fn select<T: Partitioned>(
    topics: &mut [T],
    mut is_wanted: impl FnMut(&mut T::Entry) -> bool,
) -> Vec<(TopicKey, i32)> {
    entries(topics)
        .filter_map(|(key, index, entry)| is_wanted(entry).then_some((key, index)))
        .collect()
}

/// Removes the partitions in `scope`, and returns whether any others are left.
pub fn remove<T: Partitioned>(topics: &mut Vec<T>, scope: &Scope) -> bool {
    topics.retain_mut(|topic| {
        let key = topic.key();
        topic.entries().retain(|entry| !scope.contains(&key, T::index(entry)));
        !topic.entries().is_empty()
    });
    !topics.is_empty()
}

/// Replaces the entries in `scope` with `new(partition)`, and returns the old ones.
pub fn replace<T: Partitioned>(
    topics: &mut [T],
    scope: &Scope,
    new: impl Fn(i32) -> T::Entry,
) -> Vec<(TopicKey, T::Entry)> {
    let matching = entries(topics).filter(|(key, index, _)| scope.contains(key, *index));
    matching.map(|(key, index, entry)| (key, std::mem::replace(entry, new(index)))).collect()
}

/// Adds those of `entries` whose partitions have none yet.
pub fn complete<T: Partitioned>(
    topics: &mut Vec<T>,
    entries: impl IntoIterator<Item = (TopicKey, T::Entry)>,
) {
    let mut present = select(topics, |_| true);
    present.sort_unstable();
    let mut positions: BTreeMap<TopicKey, usize> = topics.iter().map(T::key).zip(0..).collect();
    for (key, entry) in entries {
        if present.binary_search(&(key.clone(), T::index(&entry))).is_err() {
            let position = *positions.entry(key).or_insert_with_key(|key| {
                let mut topic = T::default();
                topic.set_key(key);
                topics.push(topic);
                topics.len() - 1
            });
            topics[position].entries().push(entry);
        }
    }
}

/// Gives every partition in `scope` the entry `new(partition)`, and returns the old ones.
pub fn set<T: Partitioned>(
    topics: &mut Vec<T>,
    scope: &Scope,
    new: impl Fn(i32) -> T::Entry,
) -> Vec<(TopicKey, T::Entry)> {
    let old = replace(topics, scope, &new);
    let all = scope.topics.iter().flat_map(|(key, indexes)| indexes.iter().map(move |i| (key, *i)));
    complete(topics, all.map(|(key, partition)| (key.clone(), new(partition))));
    old
}
