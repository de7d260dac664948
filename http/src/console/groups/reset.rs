//! Resets a group's offsets: a preview, and then a commit of exactly what it showed.

use super::lag::Group;
use crate::caller::{Kind, Operation};
use crate::console::listing::{check_name, long, select_partitions};
use crate::console::partitions::{self, Lookup, Partition};
use crate::console::position::Position;
use crate::console::survey::{Survey, TIMEOUT, refusal};
use crate::error::ApiError;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::{ErrorCode, Str, error_code, group_offsets, share_offsets};
use std::collections::{BTreeMap, BTreeSet};

/// The query of a preview.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PreviewQuery {
    group: String,
    /// Without it, all partitions with a committed offset.
    topic: Option<String>,
    #[serde(default)]
    partitions: String,
    to: String,
}

/// The body of a reset.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reset {
    group: String,
    offsets: Vec<NewOffset>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NewOffset {
    topic: String,
    partition: i32,
    offset: String,
}

/// The old and the new offsets. One that a partition does not have becomes the nearest.
pub fn preview(survey: &Survey, query: &PreviewQuery) -> Result<Value, ApiError> {
    let to = Position::parse(&query.to)?;
    let committed = inactive(survey, &query.group)?.committed.ok_or_else(|| incomplete(survey))?;
    let wanted: Vec<Partition> = match &query.topic {
        Some(name) => {
            let all = partitions::topic(survey, name)?.partitions;
            let selected = select_partitions(&query.partitions, all.len())?;
            selected.into_iter().map(|index| all[index as usize].clone()).collect()
        }
        None if !query.partitions.is_empty() => {
            return Err(ApiError::new(400, "partitions can be selected only within one topic"));
        }
        None => {
            let names = committed.keys().map(|(name, _)| name.clone()).collect();
            let topics = partitions::topics(survey, Some(names)).map_err(refusal)?;
            let all = topics.into_iter().flat_map(|topic| topic.partitions);
            all.filter(|one| committed.contains_key(&one.id)).collect()
        }
    };
    if wanted.is_empty() {
        return Err(ApiError::new(400, "the group has no committed offsets; select a topic"));
    }
    require_topics(survey, wanted.iter().map(|one| &*one.id.0).collect())?;
    let [starts, ends] = partitions::offsets(survey, &wanted, [Lookup::Start, Lookup::End]);
    let resolved = to.resolve(survey, &wanted, (&starts, &ends));
    let rows = wanted.iter().map(|Partition { id, .. }| {
        let new = *resolved.get(id).ok_or_else(|| incomplete(survey))?;
        Ok(json!({
            "topic": &*id.0, "partition": id.1, "old": long(committed.get(id).copied()),
            "new": long(new), "lag": long(ends[id] - new),
        }))
    });
    Ok(json!({ "offsets": rows.collect::<Result<Value, ApiError>>()? }))
}

/// Commits the offsets.
pub fn apply(survey: &Survey, reset: &Reset) -> Result<Value, ApiError> {
    let mut offsets = BTreeMap::new();
    for NewOffset { topic, partition, offset } in &reset.offsets {
        check_name(topic)?;
        let number = offset.parse::<i64>().ok().filter(|number| *number >= 0);
        let wrong = || ApiError::new(400, format!("expected an offset, got {offset:?}"));
        offsets.insert((Str::from(topic.as_str()), *partition), number.ok_or_else(wrong)?);
    }
    let group = inactive(survey, &reset.group)?;
    // The coordinator would commit the permitted and existing partitions, and refuse the others.
    require_topics(survey, offsets.keys().map(|(name, _)| &**name).collect())?;
    let names = offsets.keys().map(|(name, _)| name.clone()).collect();
    let topics = partitions::topics(survey, Some(names)).map_err(refusal)?;
    let all = topics.iter().flat_map(|topic| &topic.partitions);
    let existing: BTreeSet<_> = all.map(|one| &one.id).collect();
    if let Some((topic, index)) = offsets.keys().find(|id| !existing.contains(id)) {
        return Err(ApiError::new(404, format!("the partition {topic}-{index} does not exist")));
    }
    let set = if group.is_share() { share_offsets::set } else { group_offsets::set };
    let commit = |cluster: &mut _| set(cluster, group.name(), &offsets, TIMEOUT);
    survey.caller.with_cluster(commit).map_err(|error| match error_code(&error) {
        Some(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::NON_EMPTY_GROUP) => active(),
        _ => refusal(error),
    })?;
    Ok(json!({ "committed": offsets.len() }))
}

fn inactive(survey: &Survey, name: &str) -> Result<Group, ApiError> {
    survey.caller.require(Operation::Read, Kind::Group, name)?;
    let [group] = super::find(survey, name)?;
    match group.members.as_ref().map(BTreeMap::len) {
        Some(0) => Ok(group),
        Some(_) => Err(active()),
        None => Err(incomplete(survey)),
    }
}

fn require_topics(survey: &Survey, names: BTreeSet<&str>) -> Result<(), ApiError> {
    names.into_iter().try_for_each(|name| survey.caller.require(Operation::Read, Kind::Topic, name))
}

fn active() -> ApiError {
    let why = "the group has active members, which would overwrite the offsets; stop them first";
    ApiError::new(409, why)
}

fn incomplete(survey: &Survey) -> ApiError {
    ApiError::new(503, format!("the offsets cannot be reset now. {}", survey.notes().join(" ")))
}
