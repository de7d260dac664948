//! What administrators and other members see of a streams group.

use super::saved::Saved;
use super::topology::{self, Layout};
use super::{KIND, StreamsGroup, reconcile, tasks};
use crate::group::consumer::Refused;
use crate::group::rules::{self, Fnv};
use crate::group::{Group, Groups, Members};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::Message;
use sordini_wire::message::streams_group_describe::{
    self as describe, Assignment, DescribedGroup, TopicInfo,
};
use sordini_wire::message::streams_group_heartbeat::{
    Endpoint, EndpointToPartitions, StreamsGroupHeartbeatResponse, Subtopology, TopicPartition,
};
use sordini_wire::primitive::Str;

impl StreamsGroup {
    /// The group's state, as Kafka calls it.
    pub fn state(&self, saved: &Saved) -> &'static str {
        let is_there = |id: &Str| {
            let current = saved.current.get(id);
            current.is_some_and(|c| (c.state, c.member_epoch) == (reconcile::STABLE, saved.epoch()))
        };
        match () {
            () if saved.members.is_empty() => "Empty",
            () if self.layout.problem.is_some() => "NotReady",
            () if saved.epoch() > saved.target_epoch() => "Assigning",
            () if saved.members.keys().all(is_there) => "Stable",
            () => "Reconciling",
        }
    }
}

impl Groups {
    pub fn describe_streams(&self, id: &Str) -> Result<DescribedGroup, Refused> {
        let (group, saved) = match self.groups.get(id) {
            Some(Group { members: Members::Streams(group), saved, .. }) => (group, &saved.streams),
            Some(_) => return Err(rules::wrong_type(id, KIND)),
            None => return Err(rules::not_found(id)),
        };
        let subtopologies = saved.subtopologies().iter().map(|s| subtopology(s, &group.layout));
        Ok(DescribedGroup {
            group_id: id.clone(),
            group_state: Str::of(group.state(saved)),
            group_epoch: saved.epoch(),
            assignment_epoch: saved.target_epoch(),
            topology: Some(describe::Topology {
                epoch: saved.topology.as_ref().map_or(0, |topology| topology.epoch),
                subtopologies: Some(subtopologies.collect()),
                ..Default::default()
            }),
            members: saved.members.keys().map(|id| member(saved, id)).collect(),
            ..Default::default()
        })
    }
}

fn subtopology(subtopology: &Subtopology, layout: &Layout) -> describe::Subtopology {
    let sized = |topic: &TopicInfo| TopicInfo {
        partitions: layout.partitions.get(&topic.name).copied().unwrap_or(topic.partitions),
        ..topic.clone()
    };
    describe::Subtopology {
        subtopology_id: subtopology.subtopology_id.clone(),
        source_topics: subtopology.source_topics.clone(),
        repartition_sink_topics: subtopology.repartition_sink_topics.clone(),
        state_changelog_topics: subtopology.state_changelog_topics.iter().map(sized).collect(),
        repartition_source_topics: subtopology
            .repartition_source_topics
            .iter()
            .map(sized)
            .collect(),
        ..Default::default()
    }
}

fn member(saved: &Saved, id: &Str) -> describe::Member {
    let (member, current) = (&saved.members[id], saved.current.get(id));
    let assignment = current.map(|current| Assignment {
        active_tasks: tasks::without_epochs(&current.active_tasks),
        standby_tasks: tasks::without_epochs(&current.standby_tasks),
        ..Default::default()
    });
    let target = saved.targets.get(id).map(|target| Assignment {
        active_tasks: target.active_tasks.clone(),
        standby_tasks: target.standby_tasks.clone(),
        ..Default::default()
    });
    describe::Member {
        member_id: id.clone(),
        member_epoch: current.map_or(0, |current| current.member_epoch),
        instance_id: member.instance_id.clone(),
        rack_id: member.rack_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        topology_epoch: member.topology_epoch,
        process_id: member.process_id.clone(),
        user_endpoint: member.user_endpoint.clone(),
        client_tags: member.client_tags.clone(),
        assignment: assignment.unwrap_or_default(),
        target_assignment: target.unwrap_or_default(),
        ..Default::default()
    }
}

/// The input partitions at each endpoint, and their version. That is a hash, so that it means the
/// same to the next coordinator; 0 stands for no endpoints.
pub(super) fn endpoints(saved: &Saved, layout: &Layout) -> (i32, Vec<EndpointToPartitions>) {
    type Partitions<'a> = BTreeMap<&'a Str, BTreeSet<i32>>;
    let by_id: BTreeMap<&Str, &Subtopology> =
        saved.subtopologies().iter().map(|s| (&s.subtopology_id, s)).collect();
    let mut all: BTreeMap<(&Str, u16), [Partitions<'_>; 2]> = BTreeMap::new();
    for (id, member) in &saved.members {
        let (Some(endpoint), Some(current)) = (&member.user_endpoint, saved.current.get(id)) else {
            continue;
        };
        let roles = all.entry((&endpoint.host, endpoint.port)).or_default();
        for (partitions, ids) in
            roles.iter_mut().zip([&current.active_tasks, &current.standby_tasks])
        {
            for of in ids {
                let inputs = by_id.get(&of.subtopology_id).map(|s| topology::inputs(s));
                for topic in inputs.into_iter().flatten() {
                    let count = layout.partitions.get(topic).copied().unwrap_or(0);
                    let own = of.partitions.iter().copied().filter(|index| *index < count);
                    partitions.entry(topic).or_default().extend(own);
                }
            }
        }
    }
    let list = |partitions: Partitions<'_>| -> Vec<TopicPartition> {
        let topic = |(topic, partitions): (&Str, BTreeSet<i32>)| TopicPartition {
            topic: topic.clone(),
            partitions: partitions.into_iter().collect(),
            ..Default::default()
        };
        partitions.into_iter().map(topic).collect()
    };
    let entry = |((host, port), [active, standby]): ((&Str, u16), [Partitions<'_>; 2])| {
        EndpointToPartitions {
            user_endpoint: Endpoint { host: host.clone(), port, ..Default::default() },
            active_partitions: list(active),
            standby_partitions: list(standby),
            ..Default::default()
        }
    };
    let endpoints: Vec<EndpointToPartitions> = all.into_iter().map(entry).collect();
    if endpoints.is_empty() {
        return (0, endpoints);
    }
    let partitions_by_user_endpoint = Some(endpoints);
    let carrier =
        StreamsGroupHeartbeatResponse { partitions_by_user_endpoint, ..Default::default() };
    let mut hash = Fnv::default();
    hash.add(&carrier.to_bytes(0));
    (((hash.0 >> 33) as i32).max(1), carrier.partitions_by_user_endpoint.unwrap_or_default())
}
