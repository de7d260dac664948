//! Finds the groups of all coordinators, their offsets and their lag.

use crate::caller::{Kind, Operation};
use crate::console::listing::Total;
use crate::console::partitions::{self, Lookup, Numbers};
use crate::console::survey::Survey;
use anyhow::Result;
use sordini_client::admin::groups::{Member, SHARE, Topology, describe_on};
use sordini_client::share_offsets::{self, Progress, ShareOffsets};
use sordini_client::{Connection, Str, TopicPartition, check_code};
use sordini_core::metadata::is_internal;
use sordini_wire::message::list_groups::{ListGroupsRequest, ListedGroup};
use sordini_wire::message::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use std::collections::{BTreeMap, BTreeSet};

/// The last OffsetFetch version with topic names.
const BY_NAME: i16 = 9;
/// Groups per request for offsets.
const REQUEST_GROUPS_MAX: usize = 50;

/// A group, and what has been found out about it.
#[derive(Default)]
pub struct Group {
    /// Its name, state and protocol.
    pub listed: ListedGroup,
    /// The node that coordinates it.
    pub coordinator: i32,
    /// Its committed offsets, or a share group's start offsets, if they are known.
    pub committed: Option<Numbers>,
    /// A share group's progress in the partitions of `committed`.
    pub progress: ShareOffsets,
    /// The topology of a streams group, if it is known.
    pub topology: Option<Topology>,
    /// Its members by ID, if they are known.
    pub members: Option<BTreeMap<Str, Member>>,
    /// Whether it may read topics that ACLs hide from the caller.
    has_hidden_topics: bool,
}

impl Group {
    /// Its ID.
    pub fn name(&self) -> &Str {
        &self.listed.group_id
    }

    /// Whether it is a share group.
    pub fn is_share(&self) -> bool {
        self.listed.group_type.eq_ignore_ascii_case(SHARE)
    }

    /// The topics in which it has an offset or an assignment.
    pub fn topics(&self) -> BTreeSet<&Str> {
        let committed = self.committed.iter().flat_map(Numbers::keys).map(|(topic, _)| topic);
        let members = self.members.iter().flat_map(BTreeMap::values);
        committed.chain(members.flat_map(|member| member.owns.keys())).collect()
    }

    /// All partitions of those topics, since records also wait where it has not committed.
    pub fn partitions(&self, bounds: &Bounds) -> BTreeSet<TopicPartition> {
        let mut all = BTreeSet::from_iter(self.committed.iter().flat_map(Numbers::keys).cloned());
        for topic in self.topics() {
            let count = bounds.counts.get(topic).copied().unwrap_or(0);
            all.extend((0..count).map(|index| (topic.clone(), index)));
        }
        // A task's partition need not exist in every topic that its subtopology reads.
        let assigned = self.members.iter().flat_map(BTreeMap::values).flat_map(assigned);
        all.extend(assigned.filter(|(topic, _)| !bounds.counts.contains_key(topic)));
        all
    }

    /// Its offset in a partition.
    pub fn offset(&self, id: &TopicPartition) -> Option<i64> {
        self.committed.as_ref()?.get(id).copied()
    }

    /// The lag in all its topics or in one.
    pub fn lag(&self, bounds: &Bounds, topic: Option<&str>) -> Total {
        let all = self.partitions(bounds);
        let selected = all.iter().filter(|id| topic.is_none_or(|name| *id.0 == *name));
        // Unknown offsets or members may hide further topics.
        let hides_members = self.members.is_none() && &*self.listed.group_state != "Empty";
        // Without any partition, ACLs have probably hidden its topics.
        let hides_topics = hides_members || all.is_empty() || self.has_hidden_topics;
        let is_partial = self.committed.is_none() || hides_topics && topic.is_none();
        selected.map(|id| self.lag_in(bounds, id)).chain(is_partial.then_some(None)).collect()
    }

    /// The lag in one partition. An offset beyond the end counts as none. Without an offset it
    /// depends on where the consumer started, unless the partition is empty.
    pub fn lag_in(&self, bounds: &Bounds, id: &TopicPartition) -> Option<i64> {
        match self.offset(id) {
            None => self.uncommitted(bounds, id).filter(|records| *records == 0),
            Some(_) if self.is_share() => self.progress.get(id)?.lag,
            Some(offset) => Some(bounds.ends.get(id)?.saturating_sub(offset).max(0)),
        }
    }

    /// The offsets of a partition in which it is known to have no offset.
    pub fn uncommitted(&self, bounds: &Bounds, id: &TopicPartition) -> Option<i64> {
        self.committed.as_ref().filter(|all| !all.contains_key(id))?;
        Some((bounds.ends.get(id)? - bounds.starts.get(id)?).max(0))
    }

    /// Adds up a figure of a share group's progress, in all topics or in one.
    pub fn total(&self, topic: Option<&str>, figure: fn(&Progress) -> Option<i64>) -> Total {
        let Some(committed) = &self.committed else { return Total::from_iter([None]) };
        let selected = committed.keys().filter(|id| topic.is_none_or(|name| *id.0 == *name));
        let hidden = (self.has_hidden_topics && topic.is_none()).then_some(None);
        selected.map(|id| figure(self.progress.get(id)?)).chain(hidden).collect()
    }
}

/// What the leaders tell of the topics of some groups.
#[derive(Default)]
pub struct Bounds {
    /// The end offsets.
    pub ends: Numbers,
    /// The start offsets, if some group lacks an offset.
    starts: Numbers,
    /// The number of partitions of each topic.
    counts: BTreeMap<Str, i32>,
}

/// The partitions that are assigned to a member.
pub fn assigned(member: &Member) -> impl Iterator<Item = TopicPartition> {
    member.owns.iter().flat_map(|(name, all)| all.iter().map(|index| (name.clone(), *index)))
}

/// The groups that the caller may list, sorted.
pub fn list(survey: &Survey) -> Result<Vec<Group>> {
    let coordinators = partitions::coordinators(survey, "__consumer_offsets", "Groups")?;
    let found = survey.each("Groups", coordinators, |link, ()| {
        let response = link.call(&ListGroupsRequest::default())?;
        let checked = check_code(response.error_code, None, || "list all groups".into());
        survey.or_note("Some groups", checked);
        Ok(response.groups)
    });
    let mut all = BTreeMap::new();
    for (coordinator, groups) in found {
        for listed in groups {
            let group = Group { listed, coordinator, ..Group::default() };
            all.insert(group.name().clone(), group);
        }
    }
    Ok(all.into_values().collect())
}

/// Asks the coordinators for the offsets of groups.
pub fn add_offsets(survey: &Survey, groups: &mut [Group]) {
    let (share, others): (Vec<_>, Vec<_>) = groups.iter_mut().partition(|group| group.is_share());
    let work = by_coordinator(others.iter().map(|group| &**group));
    let found = survey.each("Committed offsets", work, fetch_offsets);
    let mut found: BTreeMap<_, _> = found.into_values().flatten().collect();
    for group in others {
        let offsets = found.remove(group.name());
        group.committed = offsets.and_then(|one| survey.or_note("Committed offsets", one));
    }
    let work = by_coordinator(share.iter().map(|group| &**group));
    let found = survey.each("Start offsets", work, |link, names| {
        let chunks = names.chunks(REQUEST_GROUPS_MAX);
        chunks.map(|chunk| share_offsets::list_on(link, chunk.to_vec())).collect::<Result<Vec<_>>>()
    });
    let mut found: BTreeMap<_, _> = found.into_values().flatten().flatten().collect();
    for group in share {
        let progress = found.remove(group.name());
        let Some(progress) = progress.and_then(|one| survey.or_note("Start offsets", one)) else {
            continue;
        };
        let starts = progress.iter().filter_map(|(id, one)| Some((id.clone(), one.start?)));
        (group.committed, group.progress) = (Some(starts.collect()), progress);
    }
}

/// Asks the coordinators for the members of groups.
pub fn add_members(survey: &Survey, groups: &mut [Group]) {
    let found = survey.each("Members", by_coordinator(&*groups), describe_on);
    let mut found: BTreeMap<_, _> = found.into_values().flatten().collect();
    for group in &mut *groups {
        let described = found.remove(group.name()).and_then(|one| survey.or_note("Members", one));
        let (members, topology) = described.map(|one| (one.members, one.topology)).unzip();
        (group.members, group.topology) = (members, topology.flatten());
    }
    // DescribeGroups passes on classic assignments unfiltered.
    let members = groups.iter().flat_map(|group| &group.members).flat_map(BTreeMap::values);
    let topics: BTreeSet<Str> = members.flat_map(assigned).map(|(topic, _)| topic).collect();
    let names: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
    let allowed = survey.caller.may(Operation::Describe, Kind::Topic, &names);
    let allowed = survey.or_note("Assignments", allowed).unwrap_or_default();
    let visible: BTreeSet<&Str> =
        topics.iter().zip(allowed).filter_map(|(topic, may)| may.then_some(topic)).collect();
    for group in groups {
        for member in group.members.iter_mut().flat_map(BTreeMap::values_mut) {
            group.has_hidden_topics |= assigned(member).any(|(topic, _)| !visible.contains(&topic));
            member.owns.retain(|topic, _| visible.contains(topic));
        }
    }
}

/// Marks the groups whose totals ACLs may have cut. A coordinator omits hidden topics without a
/// trace, so the offsets are fetched again with the node's own login.
pub fn mark_hidden_topics(survey: &Survey, groups: &mut [Group]) {
    let hidden = partitions::hidden(survey).ok();
    if hidden.as_ref().is_some_and(|names| names.iter().all(|name| is_internal(name))) {
        return;
    }
    let mut unfiltered = Vec::from_iter(groups.iter().map(|group| Group {
        listed: group.listed.clone(),
        coordinator: group.coordinator,
        ..Group::default()
    }));
    // A silent coordinator is not waited for twice.
    unfiltered.retain(|group| !survey.is_silent(group.coordinator));
    add_offsets(&Survey::new(&survey.context, &survey.context.operator), &mut unfiltered);
    let is_complete = |group: &&Group| match (&hidden, &group.committed) {
        (Some(hidden), Some(offsets)) => offsets.keys().all(|(topic, _)| !hidden.contains(topic)),
        _ => false,
    };
    let complete = BTreeSet::from_iter(unfiltered.iter().filter(is_complete).map(Group::name));
    for group in groups.iter_mut().filter(|group| group.committed.is_some()) {
        group.has_hidden_topics |= !complete.contains(group.name());
        if group.has_hidden_topics {
            survey.note("The lag in topics that ACLs hide from you is missing.".into());
        }
    }
}

fn by_coordinator<'a>(groups: impl IntoIterator<Item = &'a Group>) -> BTreeMap<i32, Vec<Str>> {
    let mut work = BTreeMap::<i32, Vec<_>>::new();
    for group in groups {
        work.entry(group.coordinator).or_default().push(group.name().clone());
    }
    work
}

fn fetch_offsets(link: &mut Connection, groups: Vec<Str>) -> Result<Vec<(Str, Result<Numbers>)>> {
    let mut found = Vec::new();
    for chunk in groups.chunks(REQUEST_GROUPS_MAX) {
        let groups = chunk.iter().map(|one| OffsetFetchRequestGroup {
            group_id: one.clone(),
            topics: None,
            ..Default::default()
        });
        let request = OffsetFetchRequest { groups: groups.collect(), ..Default::default() };
        for group in link.call_at(&request, BY_NAME)?.groups {
            let (mut offsets, mut code) = (Numbers::new(), group.error_code);
            for topic in &group.topics {
                for one in &topic.partitions {
                    code = if code == 0 { one.error_code } else { code };
                    if one.committed_offset >= 0 {
                        let id = (topic.name.clone(), one.partition_index);
                        offsets.insert(id, one.committed_offset);
                    }
                }
            }
            let checked = check_code(code, None, || "fetch the offsets of a group".into());
            found.push((group.group_id, checked.map(|()| offsets)));
        }
    }
    Ok(found)
}

/// Asks the leaders about the topics of groups.
pub fn bounds(survey: &Survey, groups: &[Group]) -> Bounds {
    let names = groups.iter().flat_map(Group::topics).cloned().collect();
    let topics = survey.or_note("End offsets", partitions::topics(survey, Some(names)));
    let topics = topics.unwrap_or_default();
    let counts = topics.iter().map(|one| (one.name.clone(), one.partitions.len() as i32)).collect();
    let mut bounds = Bounds { counts, ..Bounds::default() };
    let lacks_offset =
        |group: &Group| group.partitions(&bounds).iter().any(|id| group.offset(id).is_none());
    let all = topics.iter().flat_map(|topic| &topic.partitions);
    if groups.iter().any(lacks_offset) {
        [bounds.starts, bounds.ends] =
            partitions::offsets(survey, all, [Lookup::Start, Lookup::End]);
    } else {
        [bounds.ends] = partitions::offsets(survey, all, [Lookup::End]);
    }
    bounds
}
