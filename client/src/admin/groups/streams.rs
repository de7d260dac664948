//! Describes streams groups (KIP-1071).

use super::{Described, Group, Member, STREAMS, host, refused};
use crate::Connection;
use anyhow::Result;
use sordini_wire::message::streams_group_describe::{
    self as wire, DescribedGroup, StreamsGroupDescribeRequest, TaskIds, TopicInfo,
};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};

/// The processing graph of a Kafka Streams application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The topology epoch.
    pub epoch: i32,
    /// The subtopologies, by ID. There may be none while the group is `NotReady`.
    pub subtopologies: BTreeMap<Str, Subtopology>,
}

/// A part of a topology, which runs as one task for each input partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// The topics that it reads, including repartition topics.
    pub sources: Vec<Str>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<Str>,
    /// The changelog topics of its state stores.
    pub changelogs: Vec<Str>,
}

/// A subtopology ID and a partition index.
pub type Task = (Str, i32);

/// The tasks of a member of a streams group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tasks {
    /// The application instance that runs the member.
    pub process: Str,
    /// The tasks that it processes.
    pub active: BTreeSet<Task>,
    /// The tasks whose state it replicates.
    pub standby: BTreeSet<Task>,
    /// The tasks whose state it restores before it takes them over.
    pub warmup: BTreeSet<Task>,
}

/// Nothing, if the broker has no streams groups.
pub(super) fn describe(link: &mut Connection, group_ids: Vec<Str>) -> Result<Described> {
    if link.version::<StreamsGroupDescribeRequest>(i16::MAX).is_err() {
        return Ok(Vec::new());
    }
    let request = StreamsGroupDescribeRequest { group_ids, ..Default::default() };
    let groups = link.call(&request)?.groups;
    Ok(groups.into_iter().map(|group| (group.group_id.clone(), convert(group))).collect())
}

fn convert(group: DescribedGroup) -> Result<Group> {
    refused(group.error_code, group.error_message.as_ref(), &group.group_id)?;
    let topology = group.topology.map(|topology| Topology {
        epoch: topology.epoch,
        subtopologies: topology.subtopologies.into_iter().flatten().map(subtopology).collect(),
    });
    let none = BTreeMap::new();
    let subtopologies = topology.as_ref().map_or(&none, |topology| &topology.subtopologies);
    let members = group.members.into_iter().map(|one| member(one, subtopologies)).collect();
    Ok(Group {
        state: group.group_state,
        kind: STREAMS,
        protocol: Str::of(STREAMS),
        assignor: Str::EMPTY,
        members,
        topology,
    })
}

fn subtopology(part: wire::Subtopology) -> (Str, Subtopology) {
    let names = |topics: Vec<TopicInfo>| topics.into_iter().map(|topic| topic.name);
    let sources = part.source_topics.into_iter().chain(names(part.repartition_source_topics));
    let shown = Subtopology {
        sources: sources.collect(),
        repartition_sinks: part.repartition_sink_topics,
        changelogs: names(part.state_changelog_topics).collect(),
    };
    (part.subtopology_id, shown)
}

fn member(member: wire::Member, subtopologies: &BTreeMap<Str, Subtopology>) -> (Str, Member) {
    let flatten = |all: &[TaskIds]| {
        let pairs = all.iter().flat_map(|ids| ids.partitions.iter().map(move |index| (ids, index)));
        pairs.map(|(ids, index)| (ids.subtopology_id.clone(), *index)).collect()
    };
    let tasks = Tasks {
        process: member.process_id,
        active: flatten(&member.assignment.active_tasks),
        standby: flatten(&member.assignment.standby_tasks),
        warmup: flatten(&member.assignment.warmup_tasks),
    };
    let mut owns = BTreeMap::<Str, Vec<i32>>::new();
    for (id, index) in &tasks.active {
        for topic in subtopologies.get(id).iter().flat_map(|part| &part.sources) {
            owns.entry(topic.clone()).or_default().push(*index);
        }
    }
    let shown = Member {
        instance: member.instance_id,
        client: member.client_id,
        host: host(&member.client_host),
        wants: subtopologies.values().flat_map(|part| part.sources.clone()).collect(),
        owns,
        is_classic: member.is_classic,
        tasks: Some(tasks),
    };
    (member.member_id, shown)
}
