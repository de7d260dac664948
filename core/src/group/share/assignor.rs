//! Kafka's `simple` assignor, in spirit: every subscriber gets an equal share of each topic.

use super::saved::Saved;
use crate::metadata::Metadata;
use crate::share::messages::PartitionKey;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::share_group_heartbeat::TopicPartitions;
use sordini_wire::primitive::Str;
use std::ops::Range;

/// The partitions of each member.
pub(super) fn assign(saved: &Saved, metadata: &Metadata) -> BTreeMap<Str, Vec<TopicPartitions>> {
    let mut subscribers: BTreeMap<&Str, Vec<&Str>> = BTreeMap::new();
    for (id, member) in &saved.members {
        for name in &member.subscribed_topic_names {
            subscribers.entry(name).or_default().push(id);
        }
    }
    let mut target: BTreeMap<Str, Vec<TopicPartitions>> = BTreeMap::new();
    for (name, members) in subscribers {
        let Some(topic) = metadata.topic(name) else { continue };
        for (index, id) in members.iter().enumerate() {
            let share = share(index, members.len(), topic.partitions.len());
            target.entry((*id).clone()).or_default().push(TopicPartitions {
                topic_id: topic.id.into(),
                partitions: share.map(|partition| partition as i32).collect(),
                ..Default::default()
            });
        }
    }
    target
}

/// Whether a subscribed topic ends with a partition that is neither assigned nor has a window.
pub(super) fn has_new_partitions(saved: &Saved, metadata: &Metadata) -> bool {
    let names: BTreeSet<&Str> =
        saved.members.values().flat_map(|member| &member.subscribed_topic_names).collect();
    let topics = names.into_iter().filter_map(|name| metadata.topic(name));
    let mut new: BTreeSet<_> = topics
        .map(|topic| (topic.id.into(), topic.partitions.len() as i32 - 1))
        .filter(|last| !saved.windows.contains_key(last))
        .collect();
    for topic in saved.assignments.values().flat_map(|own| &own.assigned_partitions) {
        if let Some(last) = topic.partitions.last() {
            new.remove(&(topic.topic_id, *last));
        }
    }
    !new.is_empty()
}

/// The partitions that a member has beyond its target, in the topics of that target.
pub(super) fn surplus(
    target: &[TopicPartitions],
    present: &[TopicPartitions],
) -> Vec<PartitionKey> {
    let target: BTreeMap<_, _> = target.iter().map(|of| (of.topic_id, &of.partitions)).collect();
    let all = present.iter().flat_map(|of| of.partitions.iter().map(|index| (of.topic_id, *index)));
    let is_beyond = |(topic, index): &PartitionKey| {
        target.get(topic).is_some_and(|wanted| wanted.binary_search(index).is_err())
    };
    all.filter(is_beyond).collect()
}

/// A member's target with these further partitions.
pub(super) fn with_kept(
    target: &[TopicPartitions],
    kept: &BTreeSet<PartitionKey>,
) -> Vec<TopicPartitions> {
    let merge = |topic: &TopicPartitions| {
        let kept = kept.range((topic.topic_id, i32::MIN)..=(topic.topic_id, i32::MAX));
        let both: BTreeSet<i32> =
            topic.partitions.iter().copied().chain(kept.map(|(_, index)| *index)).collect();
        TopicPartitions { partitions: both.into_iter().collect(), ..topic.clone() }
    };
    target.iter().map(merge).collect()
}

/// Lays members and partitions along one line; a member gets the partitions that it overlaps. So
/// the load is even although the counts do not divide, and one more member moves few partitions.
fn share(member: usize, members: usize, partitions: usize) -> Range<usize> {
    member * partitions / members..((member + 1) * partitions).div_ceil(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_can_keep_partitions_only_of_a_subscribed_topic() {
        let of = |partitions: Range<i32>| {
            vec![TopicPartitions { partitions: partitions.collect(), ..Default::default() }]
        };
        let kept: BTreeSet<_> = surplus(&of(2..6), &of(0..4)).into_iter().collect();
        assert_eq!((kept.len(), with_kept(&of(2..6), &kept)), (2, of(0..6)));
        assert!(surplus(&[], &of(0..4)).is_empty());
    }

    #[test]
    fn every_partition_has_a_member_and_every_member_a_partition() {
        for (members, partitions) in (1..=12).flat_map(|m| (1..=12).map(move |p| (m, p))) {
            let shares: Vec<_> = (0..members).map(|m| share(m, members, partitions)).collect();
            let fair = partitions.div_ceil(members);
            assert!(shares.iter().all(|share| (fair..=fair + 1).contains(&share.len())));
            assert!((0..partitions).all(|p| shares.iter().any(|share| share.contains(&p))));
            assert!(shares.iter().all(|share| share.end <= partitions));
        }
    }
}
