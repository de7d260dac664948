//! What administrators see of a share group.

use super::KIND;
use super::saved::Saved;
use crate::group::consumer::Refused;
use crate::group::{Group, Groups, Members, Turn, rules};
use sordini_wire::message::share_group_describe::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use sordini_wire::message::share_group_heartbeat;
use sordini_wire::primitive::Str;

/// The group's state, as Kafka calls it.
pub fn state(saved: &Saved) -> &'static str {
    if saved.members.is_empty() { "Empty" } else { "Stable" }
}

impl Groups {
    /// The durable state of a share group.
    pub fn share_group(&self, id: &str) -> Result<&Saved, Refused> {
        match self.groups.get(id) {
            Some(Group { members: Members::Share(_), saved, .. }) => Ok(&saved.share),
            Some(_) => Err(rules::wrong_type(id, KIND)),
            None => Err(rules::not_found(id)),
        }
    }

    pub fn describe_share(&self, turn: &Turn<'_>, id: &Str) -> Result<DescribedGroup, Refused> {
        let saved = self.share_group(id)?;
        let named = |assigned: &share_group_heartbeat::TopicPartitions| {
            Some(TopicPartitions {
                topic_id: assigned.topic_id,
                topic_name: Str::from(&*turn.topics.topic_by_id(assigned.topic_id.into())?.name),
                partitions: assigned.partitions.clone(),
                ..Default::default()
            })
        };
        let members = saved.members.iter().map(|(id, member)| {
            let current = saved.assignments.get(id);
            let assigned = current.iter().flat_map(|current| &current.assigned_partitions);
            Member {
                member_id: id.clone(),
                rack_id: member.rack_id.clone(),
                member_epoch: current.map_or(0, |current| current.member_epoch),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                subscribed_topic_names: member.subscribed_topic_names.clone(),
                assignment: Assignment {
                    topic_partitions: assigned.filter_map(named).collect(),
                    ..Default::default()
                },
                ..Default::default()
            }
        });
        Ok(DescribedGroup {
            group_id: id.clone(),
            group_state: Str::of(state(saved)),
            group_epoch: saved.epoch(),
            assignment_epoch: saved.epoch(),
            assignor_name: Str::of("simple"),
            members: members.collect(),
            ..Default::default()
        })
    }
}
