//! Groups of all types: members, lag, its history, and offset resets.

pub mod history;
mod lag;
pub mod reset;

use super::listing::{ListQuery, Sort, Total, long};
use super::survey::{Survey, refusal};
use super::topics::DetailQuery;
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use lag::{Bounds, Group};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::admin::groups::{Member, Task, Topology};
use sordini_client::{Str, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

/// The most groups whose offsets are fetched at once.
const GROUPS_MAX: usize = 2000;
/// The most members that are listed.
const MEMBERS_MAX: usize = 500;
/// The columns of the list that ListGroups has, and those that need further requests.
const LISTED_COLUMNS: &[&str] = &["name", "state", "type", "coordinator"];
const DESCRIBED_COLUMNS: &[&str] = &["member_count", "lag", "in_flight", "redelivering"];
const PARTITION_COLUMNS: &[&str] =
    &["topic", "partition", "committed", "end", "lag", "client", "in_flight", "redelivering"];

/// The query of the list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GroupsQuery {
    filter: String,
    page: usize,
    sort: Sort,
    /// Only groups with offsets or assignments in this topic, and their lag in it.
    topic: Option<String>,
}

/// A page of groups.
pub fn list(survey: &Survey, query: &GroupsQuery) -> Result<Value, ApiError> {
    let (list, topic) = (ListQuery::new(&query.filter, query.page), query.topic.as_deref());
    let mut all = lag::list(survey).map_err(refusal)?;
    all.retain(|group| list.matches(group.name()));
    let describe = |groups: &mut [Group]| {
        lag::add_offsets(survey, groups);
        lag::add_members(survey, groups);
        if topic.is_none() {
            lag::mark_hidden_topics(survey, groups);
        }
    };
    let (sorts_all, mut bounds) = (query.sort.is_by(DESCRIBED_COLUMNS), Bounds::default());
    let needs_all = sorts_all || topic.is_some();
    if needs_all {
        if all.len() > GROUPS_MAX {
            survey.note(format!("Only the first {GROUPS_MAX} groups were checked; use a filter."));
            all.truncate(GROUPS_MAX);
        }
        describe(&mut all);
        all.retain(|group| {
            topic.is_none_or(|topic| group.topics().iter().any(|it| ***it == *topic))
        });
    }
    if sorts_all {
        bounds = lag::bounds(survey, &all);
    }
    let columns = [LISTED_COLUMNS, DESCRIBED_COLUMNS].concat();
    query.sort.apply(&mut all, &columns, |group| summary(group, &bounds, topic))?;
    let indexes: Vec<usize> = (0..all.len()).collect();
    let (indexes, paging) = list.cut(&indexes);
    let page = &mut all[indexes.first().copied().unwrap_or(0)..][..indexes.len()];
    if !needs_all {
        describe(page);
    }
    if !sorts_all {
        bounds = lag::bounds(survey, page);
    }
    let groups: Value = page.iter().map(|group| summary(group, &bounds, topic)).collect();
    Ok(json!({ "groups": groups, "paging": paging }))
}

fn summary(group: &Group, bounds: &Bounds, topic: Option<&str>) -> Value {
    let mut summary = json!({
        "name": &**group.name(), "state": &*group.listed.group_state,
        "type": &*group.listed.group_type, "coordinator": group.coordinator,
        "member_count": group.members.as_ref().map(BTreeMap::len),
        "lag": group.lag(bounds, topic).to_json(),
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
    let mut groups = find(survey, &query.name)?;
    lag::mark_hidden_topics(survey, &mut groups);
    let (bounds, [group]) = (lag::bounds(survey, &groups), &groups);
    let members = Vec::from_iter(group.members.iter().flatten());
    let rows = group.partitions(&bounds).into_iter().map(|id| (id, Vec::new()));
    let mut rows = BTreeMap::from_iter(rows);
    for (_, member) in &members {
        for id in lag::assigned(member) {
            rows.entry(id).and_modify(|readers| readers.push(*member));
        }
    }
    let mut rows = Vec::from_iter(rows);
    let row = |(id, readers): &(TopicPartition, Vec<&Member>)| {
        let mut row = json!({
            "topic": &*id.0, "partition": id.1, "committed": long(group.offset(id)),
            "end": long(bounds.ends.get(id).copied()), "lag": long(group.lag_in(&bounds, id)),
            "uncommitted": long(group.uncommitted(&bounds, id)),
            "client": readers.last().filter(|_| !group.is_share()).map(|member| &*member.client),
        });
        if group.is_share() {
            let progress = group.progress.get(id).copied().unwrap_or_default();
            row["in_flight"] = long(progress.in_flight);
            row["redelivering"] = long(progress.redelivering);
            row["member_count"] = json!(readers.len());
        }
        row
    };
    query.sort.apply(&mut rows, PARTITION_COLUMNS, row)?;
    let (page, paging) = ListQuery::new("", query.page).cut(&rows);
    let partitions = page.iter().map(row);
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
    let uncommitted = rows.iter().filter_map(|(id, _)| group.uncommitted(&bounds, id));
    let uncommitted = Vec::from_iter(uncommitted.filter(|records| *records > 0).map(Some));
    let mut response = summary(group, &bounds, None);
    response["uncommitted"] = json!({
        "partitions": uncommitted.len(), "records": long(Total::from_iter(uncommitted).exact()),
    });
    response["members"] = members.collect();
    response["topology"] = json!(group.topology.as_ref().map(topology));
    response["topics"] = json!(Vec::from_iter(group.topics().into_iter().map(Str::as_str)));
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
