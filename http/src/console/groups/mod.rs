//! Groups of all types: members, lag, its history, and offset resets.

pub mod history;
mod lag;
pub mod reset;

use super::listing::{ListQuery, long};
use super::partitions::Numbers;
use super::survey::{Survey, refusal};
use super::topics::DetailQuery;
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use lag::Group;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::Str;
use sordini_client::admin::groups::{Member, Task, Topology};
use std::collections::{BTreeMap, BTreeSet};

/// The most groups whose offsets are fetched at once.
const GROUPS_MAX: usize = 2000;
/// The most members that are listed.
const MEMBERS_MAX: usize = 500;

/// The query of the list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GroupsQuery {
    filter: String,
    page: usize,
    /// Only groups with offsets in this topic, and their lag in it.
    topic: Option<String>,
}

/// A page of groups.
pub fn list(survey: &Survey, query: &GroupsQuery) -> Result<Value, ApiError> {
    let (list, topic) = (ListQuery::new(&query.filter, query.page), query.topic.as_deref());
    let mut all = lag::list(survey).map_err(refusal)?;
    all.retain(|group| list.matches(group.name()));
    if let Some(topic) = topic {
        if all.len() > GROUPS_MAX {
            survey.note(format!("Only the first {GROUPS_MAX} groups were checked; use a filter."));
            all.truncate(GROUPS_MAX);
        }
        lag::add_offsets(survey, &mut all);
        all.retain(|one| one.committed.iter().flatten().any(|(id, _)| *id.0 == *topic));
    }
    let indexes: Vec<usize> = (0..all.len()).collect();
    let (indexes, paging) = list.cut(&indexes);
    let page = &mut all[indexes.first().copied().unwrap_or(0)..][..indexes.len()];
    if topic.is_none() {
        lag::add_offsets(survey, page);
    }
    lag::add_members(survey, page);
    let ends = lag::ends(survey, page);
    let groups: Value = page.iter().map(|group| summary(group, &ends, topic)).collect();
    Ok(json!({ "groups": groups, "paging": paging }))
}

fn summary(group: &Group, ends: &Numbers, topic: Option<&str>) -> Value {
    let mut summary = json!({
        "name": &**group.name(), "state": &*group.listed.group_state,
        "type": &*group.listed.group_type, "coordinator": group.coordinator,
        "member_count": group.members.as_ref().map(BTreeMap::len),
        "lag": group.lag(ends, topic).to_json(),
    });
    if group.is_share() {
        summary["in_flight"] = group.total(topic, |one| one.in_flight).to_json();
        summary["redelivering"] = group.total(topic, |one| one.redelivering).to_json();
    }
    summary
}

/// One group with its offsets and members.
fn find(survey: &Survey, name: &str) -> Result<[Group; 1], ApiError> {
    survey.caller.require(Operation::Describe, Kind::Group, name)?;
    let all = lag::list(survey).map_err(refusal)?;
    let Some(group) = all.into_iter().find(|group| **group.name() == *name) else {
        return Err(match &*survey.notes().join(" ") {
            "" => ApiError::new(404, format!("the group {name} does not exist")),
            notes => ApiError::new(503, format!("the group {name} was not found. {notes}")),
        });
    };
    let mut groups = [group];
    lag::add_offsets(survey, &mut groups);
    lag::add_members(survey, &mut groups);
    Ok(groups)
}

/// A group with its members and a page of its partitions.
pub fn detail(survey: &Survey, query: &DetailQuery) -> Result<Value, ApiError> {
    let groups = find(survey, &query.name)?;
    let (ends, [group]) = (lag::ends(survey, &groups), &groups);
    let members = Vec::from_iter(group.members.iter().flatten());
    let mut rows = BTreeMap::<_, (Option<i64>, Vec<&Member>)>::new();
    for (id, offset) in group.committed.iter().flatten() {
        rows.entry(id.clone()).or_default().0 = Some(*offset);
    }
    for (_, member) in &members {
        lag::assigned(member).for_each(|id| rows.entry(id).or_default().1.push(member));
    }
    // A task's partition need not exist in every topic that its subtopology reads.
    if group.topology.is_some() {
        rows.retain(|id, (committed, _)| committed.is_some() || ends.contains_key(id));
    }
    let rows = Vec::from_iter(rows);
    let mut topics: Vec<&str> = rows.iter().map(|(id, _)| &*id.0).collect();
    topics.dedup();
    let (page, paging) = ListQuery::new("", query.page).cut(&rows);
    let partitions = page.iter().map(|(id, (committed, readers))| {
        let mut row = json!({
            "topic": &*id.0, "partition": id.1, "committed": long(*committed),
            "end": long(ends.get(id).copied()), "lag": long(group.lag_in(&ends, id)),
            "client": readers.last().filter(|_| !group.is_share()).map(|member| &*member.client),
        });
        if group.is_share() {
            let progress = group.progress.get(id).copied().unwrap_or_default();
            row["in_flight"] = long(progress.in_flight);
            row["redelivering"] = long(progress.redelivering);
            row["member_count"] = json!(readers.len());
        }
        row
    });
    if members.len() > MEMBERS_MAX {
        survey.note(format!("Only the first {MEMBERS_MAX} members are listed."));
    }
    let members = members.iter().take(MEMBERS_MAX).map(|(id, member)| {
        let mut row = json!({
            "id": &***id, "instance": member.instance.as_deref(), "client": &*member.client,
            "host": &*member.host, "partitions": lag::assigned(member).count(),
        });
        if let Some(tasks) = &member.tasks {
            row["tasks"] = json!({
                "active": task_ids(&tasks.active), "standby": task_ids(&tasks.standby),
                "warmup": task_ids(&tasks.warmup),
            });
        }
        row
    });
    let mut response = summary(group, &ends, None);
    response["members"] = members.collect();
    response["topology"] = json!(group.topology.as_ref().map(topology));
    response["topics"] = json!(topics);
    response["partitions"] = partitions.collect();
    response["paging"] = paging;
    response["may_reset"] =
        json!(survey.context.writes && survey.may(Operation::Read, Kind::Group, &query.name)?);
    response["may_delete"] =
        json!(survey.may_administer(Operation::Delete, Kind::Group, &query.name)?);
    Ok(response)
}

/// Tasks as Kafka Streams writes them: `0_3` is partition 3 of subtopology 0.
fn task_ids(tasks: &BTreeSet<Task>) -> Vec<String> {
    tasks.iter().map(|(subtopology, index)| format!("{subtopology}_{index}")).collect()
}

/// The coordinator describes a topology only to those who may describe all its topics.
fn topology(topology: &Topology) -> Value {
    let names = |topics: &[Str]| Vec::from_iter(topics.iter().map(ToString::to_string));
    let parts = topology.subtopologies.iter().map(|(id, part)| {
        json!({
            "id": &**id, "sources": names(&part.sources),
            "repartition_sinks": names(&part.repartition_sinks),
            "changelogs": names(&part.changelogs),
        })
    });
    json!({ "epoch": topology.epoch, "subtopologies": parts.collect::<Value>() })
}
