//! What a group of the new protocol shows of itself.

use super::assignor::Assignor;
use super::saved::{Progress, Saved};
use super::target::{preferred, wanted_by_any};
use super::{Member, is_classic, patterns, plain};
use crate::metadata::Metadata;
use sordini_btree::BTreeSet;
use sordini_wire::message::consumer_group_describe::{
    self as describe, Assignment, DescribedGroup, TopicPartitions,
};
use sordini_wire::primitive::{Str, Uuid};

/// Its type, as Kafka calls it.
pub const KIND: &str = "consumer";

/// Kafka's numbers for members of the classic and of the new protocol.
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

/// What a group is doing, as Kafka calls it.
pub fn state(saved: &Saved) -> &'static str {
    let is_there = |id: &Str| {
        let held = saved.held(id);
        held.progress == Progress::Stable && held.epoch == saved.target_epoch()
    };
    match () {
        () if saved.members.is_empty() => "Empty",
        () if saved.epoch() > saved.target_epoch() => "Assigning",
        () if saved.members.keys().all(is_there) => "Stable",
        () => "Reconciling",
    }
}

/// The topics that members want to read.
pub fn subscribed(saved: &Saved) -> BTreeSet<Str> {
    wanted_by_any(saved).into_iter().cloned().collect()
}

/// Since when the group has had no members, ms since 1970; `None` if it has some.
pub fn empty_since(saved: &Saved) -> Option<i64> {
    let target = saved.target.as_ref().filter(|_| saved.members.is_empty());
    target.map(|target| target.assignment_timestamp)
}

/// The group with its members.
pub fn describe(
    saved: &Saved,
    group: &Str,
    assignors: &[Assignor],
    topics: &Metadata,
) -> DescribedGroup {
    let assignment = |parts: &mut dyn Iterator<Item = (Uuid, Vec<i32>)>| {
        let named = |(topic_id, partitions): (Uuid, Vec<i32>)| {
            let topic_name = Str::from(&*topics.topic_by_id(topic_id.into())?.name);
            Some(TopicPartitions { topic_id, topic_name, partitions, ..Default::default() })
        };
        Assignment { topic_partitions: parts.filter_map(named).collect(), ..Default::default() }
    };
    let member = |(id, said): (&Str, &Member)| {
        let held = saved.held(id);
        let target = saved.target(id).iter();
        let mut target =
            target.map(|(topic, parts)| (*topic, parts.iter().copied().collect::<Vec<_>>()));
        // What it has to give back is what it reads yet.
        let mut reads = held.assigned.clone();
        for (topic, parts) in &held.revoking {
            reads.entry(*topic).or_default().extend(parts);
        }
        describe::Member {
            member_id: id.clone(),
            instance_id: said.instance_id.clone(),
            rack_id: said.rack_id.clone(),
            member_epoch: held.epoch,
            client_id: said.client_id.clone(),
            client_host: said.client_host.clone(),
            subscribed_topic_names: said.subscribed_topic_names.clone(),
            subscribed_topic_regex: Some(patterns::of(said).cloned().unwrap_or_default()),
            assignment: assignment(&mut plain(&reads)),
            target_assignment: assignment(&mut target),
            member_type: if is_classic(said) { CLASSIC } else { CONSUMER },
            ..Default::default()
        }
    };
    DescribedGroup {
        group_id: group.clone(),
        group_state: Str::of(state(saved)),
        group_epoch: saved.epoch(),
        assignment_epoch: saved.target_epoch(),
        assignor_name: Str::of(preferred(saved, assignors).name()),
        members: saved.members.iter().map(member).collect(),
        ..Default::default()
    }
}
