//! Consumer groups: members, lag, its history, and offset resets.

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
use sordini_client::admin::groups::Member;
use std::collections::BTreeMap;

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
    json!({
        "name": &**group.name(), "state": &*group.listed.group_state,
        "type": &*group.listed.group_type, "coordinator": group.coordinator,
        "member_count": group.members.as_ref().map(BTreeMap::len),
        "lag": group.lag(ends, topic).to_json(),
    })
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
    let mut rows = BTreeMap::<_, (Option<i64>, Option<&Member>)>::new();
    for (id, offset) in group.committed.iter().flatten() {
        rows.entry(id.clone()).or_default().0 = Some(*offset);
    }
    for (_, member) in &members {
        lag::assigned(member).for_each(|id| rows.entry(id).or_default().1 = Some(member));
    }
    let rows = Vec::from_iter(rows);
    let mut topics: Vec<&str> = rows.iter().map(|(id, _)| &*id.0).collect();
    topics.dedup();
    let (page, paging) = ListQuery::new("", query.page).cut(&rows);
    let partitions = page.iter().map(|(id, (committed, member))| {
        json!({
            "topic": &*id.0, "partition": id.1, "committed": long(*committed),
            "end": long(ends.get(id).copied()),
            "lag": long(committed.and_then(|offset| lag::lag(&ends, id, offset))),
            "client": member.map(|member| &*member.client),
        })
    });
    if members.len() > MEMBERS_MAX {
        survey.note(format!("Only the first {MEMBERS_MAX} members are listed."));
    }
    let members = members.iter().take(MEMBERS_MAX).map(|(id, member)| {
        json!({
            "id": &***id, "instance": member.instance.as_deref(), "client": &*member.client,
            "host": &*member.host, "partitions": lag::assigned(member).count(),
        })
    });
    let mut response = summary(group, &ends, None);
    response["members"] = members.collect();
    response["topics"] = json!(topics);
    response["partitions"] = partitions.collect();
    response["paging"] = paging;
    response["may_reset"] =
        json!(survey.context.writes && survey.may(Operation::Read, Kind::Group, &query.name)?);
    Ok(response)
}
