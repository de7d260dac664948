//! Pages of the audit topic's events, the newest first.

use super::{RecordsQuery, read};
use crate::caller::{Kind, Operation};
use crate::console::format::Format;
use crate::console::survey::Survey;
use crate::error::ApiError;
use crate::registry::Store;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_broker::audit::TOPIC;

/// The query of `console/audit`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditQuery {
    /// Text that an event must contain, in any case.
    search: String,
    outcome: Option<String>,
    /// The time of the newest event to show.
    from: Option<String>,
    cursor: String,
}

/// One page. `events` is null if the topic does not exist.
pub fn events(survey: &Survey, store: &Store, query: AuditQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Read, Kind::Topic, TOPIC)?;
    let filter = query.outcome.map(|outcome| format!("value.outcome = {}", json!(outcome)));
    let query = RecordsQuery {
        topic: TOPIC.into(),
        from: query.from,
        cursor: query.cursor,
        search: query.search,
        filter: filter.unwrap_or_default(),
        value_format: Some(Format::Text),
        is_whole: true,
        ..RecordsQuery::default()
    };
    let page = match read(survey, store, &query) {
        Err(error) if error.code == 404 => return Ok(json!({ "events": null })),
        page => page?,
    };
    let event = |record: &Value| {
        let event = serde_json::from_str::<Value>(record["value"]["text"].as_str()?).ok()?;
        let has_text = |name: &&str| event[*name].is_string();
        let is_event = ["time", "outcome"].iter().all(has_text) && event["count"].is_u64();
        is_event.then_some(event)
    };
    let records = page["records"].as_array().map_or(&[][..], Vec::as_slice);
    let events = Vec::from_iter(records.iter().filter_map(event));
    if events.len() < records.len() {
        survey.note(format!("Some records of {TOPIC} are not audit events, and are left out."));
    }
    Ok(json!({ "events": events, "cursor": page["cursor"], "remaining": page["remaining"] }))
}
