//! Deletes the oldest records of a topic: a preview, and then exactly what it showed.

use super::topics::{reviewed_topic, user_topic};
use crate::caller::{Kind, Operation};
use crate::console::listing::{long, select_partitions};
use crate::console::partitions::{self, Lookup, Partition};
use crate::console::position::Position;
use crate::console::survey::{Survey, TIMEOUT, refusal};
use crate::error::ApiError;
use crate::request::ApiRequest;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::admin::trim_refusal;
use sordini_client::check_code;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use std::collections::BTreeMap;

/// The query of a preview.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PreviewQuery {
    topic: String,
    #[serde(default)]
    partitions: String,
    /// The position of the first record that stays.
    before: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Deletion {
    topic: String,
    id: String,
    /// Partitions with their new start offsets.
    offsets: Vec<(i32, String)>,
}

/// The old and the new start offsets. It fails unless all selected partitions are online.
pub fn preview(survey: &Survey, query: &PreviewQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Delete, Kind::Topic, &query.topic)?;
    let (before, topic) = (Position::parse(&query.before)?, user_topic(survey, &query.topic)?);
    let selected = select_partitions(&query.partitions, topic.partitions.len())?;
    let wanted = Vec::from_iter(selected.iter().map(|at| topic.partitions[*at as usize].clone()));
    let [starts, ends] = partitions::offsets(survey, &wanted, [Lookup::Start, Lookup::End]);
    let resolved = before.resolve(survey, &wanted, (&starts, &ends));
    let row = |Partition { id, .. }: &Partition| {
        let new = *resolved.get(id)?;
        Some(json!({
            "partition": id.1, "old": long(starts[id]), "new": long(new),
            "deleted": long(new - starts[id]), "left": long(ends[id] - new),
        }))
    };
    let rows = wanted.iter().map(row).collect::<Option<Value>>().ok_or_else(|| {
        ApiError::new(503, format!("select other partitions. {}", survey.notes().join(" ")))
    })?;
    Ok(json!({ "id": topic.id.to_string(), "offsets": rows }))
}

/// Moves the start offsets. Repeating it deletes nothing more.
pub fn delete(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let Deletion { topic, id, offsets } = request.body()?;
    let topic = reviewed_topic(survey, &topic, &id)?;
    let mut work = BTreeMap::<i32, Vec<DeleteRecordsPartition>>::new();
    for (partition_index, offset) in BTreeMap::from_iter(offsets) {
        let name = format!("the partition {}-{partition_index}", topic.name);
        // The broker would take -1 for the end, which nobody has reviewed.
        let number = offset.parse::<i64>().ok().filter(|number| *number >= 0);
        let wrong = || ApiError::new(400, format!("expected an offset, got {offset:?}"));
        let partition = topic.partitions.get(partition_index as usize);
        let partition =
            partition.ok_or_else(|| ApiError::new(404, format!("{name} is unknown")))?;
        let leader =
            partition.leader.ok_or_else(|| ApiError::new(503, format!("{name} is offline")));
        let offset = number.ok_or_else(wrong)?;
        let cut = DeleteRecordsPartition { partition_index, offset, ..Default::default() };
        work.entry(leader?).or_default().push(cut);
    }
    let count: usize = work.values().map(Vec::len).sum();
    let responses = survey.each("Confirmations", work, |link, partitions| {
        let name = topic.name.clone();
        let topics = vec![DeleteRecordsTopic { name, partitions, ..Default::default() }];
        let timeout_ms = TIMEOUT.as_millis() as i32;
        link.set_read_timeout(2 * TIMEOUT)?;
        let response =
            link.call(&DeleteRecordsRequest { topics, timeout_ms, ..Default::default() });
        link.set_read_timeout(TIMEOUT)?;
        Ok(response?.topics.into_iter().flat_map(|topic| topic.partitions))
    });
    let (done, failed): (Vec<_>, Vec<_>) =
        responses.into_values().flatten().partition(|result| result.error_code == 0);
    if done.len() == count {
        return Ok(json!({ "partitions": count }));
    }
    let refused = failed.first().and_then(|result| {
        let operation = || format!("delete records of {}-{}", topic.name, result.partition_index);
        check_code(result.error_code, trim_refusal(result.error_code), operation).err()
    });
    let cause = refused.map_or_else(|| ApiError::new(503, survey.notes().join(" ")), refusal);
    let why = format!("{} of {count} partitions confirmed: {}", done.len(), cause.message);
    Err(ApiError::new(cause.code, why))
}
