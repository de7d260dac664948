//! Finds the groups of all coordinators, their offsets and their lag.

use crate::caller::{Kind, Operation};
use crate::console::listing::Total;
use crate::console::partitions::{self, Lookup, Numbers};
use crate::console::survey::Survey;
use anyhow::Result;
use sordini_client::admin::groups::{Member, SHARE, Topology, describe_on};
use sordini_client::share_offsets::{self, Progress, ShareOffsets};
use sordini_client::{Connection, Str, TopicPartition, check_code};
use sordini_wire::message::list_groups::{ListGroupsRequest, ListedGroup};
use sordini_wire::message::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use std::collections::{BTreeMap, BTreeSet};

/// The last OffsetFetch version with topic names.
const BY_NAME: i16 = 9;
/// Groups per request for offsets.
const REQUEST_GROUPS_MAX: usize = 50;

/// A group, and what has been found out about it.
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

    /// The lag in the partitions with an offset, of all topics or of one.
    pub fn lag(&self, ends: &Numbers, topic: Option<&str>) -> Total {
        self.sum(topic, |id| self.lag_in(ends, id))
    }

    /// The lag in one partition. An offset beyond the end counts as none.
    pub fn lag_in(&self, ends: &Numbers, id: &TopicPartition) -> Option<i64> {
        match self.is_share() {
            true => self.progress.get(id)?.lag,
            false => Some(ends.get(id)?.saturating_sub(*self.committed.as_ref()?.get(id)?).max(0)),
        }
    }

    /// Adds up a figure of a share group's progress, in all topics or in one.
    pub fn total(&self, topic: Option<&str>, figure: fn(&Progress) -> Option<i64>) -> Total {
        self.sum(topic, |id| figure(self.progress.get(id)?))
    }

    fn sum(&self, topic: Option<&str>, term: impl Fn(&TopicPartition) -> Option<i64>) -> Total {
        let Some(committed) = &self.committed else { return Total::from_iter([None]) };
        committed.keys().filter(|id| topic.is_none_or(|name| *id.0 == *name)).map(term).collect()
    }
}

/// The partitions that are assigned to a member.
pub fn assigned(member: &Member) -> impl Iterator<Item = TopicPartition> {
    member.owns.iter().flat_map(|(name, all)| all.iter().map(|index| (name.clone(), *index)))
}

/// The groups that the caller may list, sorted. Unlike FindCoordinator, this creates no topic.
pub fn list(survey: &Survey) -> Result<Vec<Group>> {
    let offsets_topic = || Some(vec![Str::from("__consumer_offsets")]);
    let metadata = survey.privileged(|cluster| cluster.metadata(offsets_topic(), false))?;
    let shards = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let offline = shards.clone().filter(|one| one.leader_id < 0).count();
    if offline > 0 {
        survey.note(format!(
            "Groups may be missing: {offline} of {} partitions of __consumer_offsets have no \
             leader.",
            shards.clone().count()
        ));
    }
    let leaders = shards.filter(|one| one.leader_id >= 0).map(|one| (one.leader_id, ()));
    let found = survey.each("Groups", leaders.collect(), |link, ()| {
        let response = link.call(&ListGroupsRequest::default())?;
        let checked = check_code(response.error_code, None, || "list all groups".into());
        survey.or_note("Some groups", checked);
        Ok(response.groups)
    });
    let mut all = BTreeMap::new();
    for (coordinator, groups) in found {
        for listed in groups {
            let group = Group {
                listed,
                coordinator,
                committed: None,
                progress: ShareOffsets::new(),
                topology: None,
                members: None,
            };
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
    let members = groups.iter_mut().flat_map(|group| &mut group.members);
    for member in members.flat_map(BTreeMap::values_mut) {
        member.owns.retain(|topic, _| visible.contains(topic));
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

/// The end offsets of the partitions that groups have committed or been assigned.
pub fn ends(survey: &Survey, groups: &[Group]) -> Numbers {
    let committed = groups.iter().flat_map(|group| &group.committed).flat_map(Numbers::keys);
    let members = groups.iter().flat_map(|group| &group.members).flat_map(BTreeMap::values);
    let wanted: BTreeSet<_> = committed.cloned().chain(members.flat_map(assigned)).collect();
    let names = wanted.iter().map(|(name, _)| name.clone()).collect();
    let topics = survey.or_note("End offsets", partitions::topics(survey, Some(names)));
    let all = topics.iter().flatten().flat_map(|topic| &topic.partitions);
    let all = all.filter(|one| wanted.contains(&one.id));
    let [ends] = partitions::offsets(survey, all, [Lookup::End]);
    ends
}
