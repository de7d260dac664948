//! Deletes groups of all types.

use super::send;
use crate::console::listing::check_name;
use crate::console::survey::{Survey, TIMEOUT};
use crate::console::topics::NameQuery;
use crate::error::ApiError;
use crate::request::ApiRequest;
use anyhow::Context;
use serde_json::{Value, json};
use sordini_client::{ErrorCode, Str, check_code};
use sordini_wire::message::delete_groups::{DeletableGroupResult, DeleteGroupsRequest};

/// Deletes a group with its offsets. The coordinator refuses while it has members.
pub fn delete(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let NameQuery { name } = request.body()?;
    check_name(&name)?;
    let outcome = |result: DeletableGroupResult| {
        let why = match ErrorCode(result.error_code) {
            ErrorCode::NON_EMPTY_GROUP => Some("it has active members; stop them first"),
            _ => result.error_message.as_deref(),
        };
        let done = check_code(result.error_code, why, || format!("delete the group {name}"));
        (result.group_id, done)
    };
    send(survey, |cluster| {
        let names = [Str::from(name.as_str())].into();
        let mut done = cluster.call_coordinators(names, TIMEOUT, |link, groups_names| {
            let response =
                link.call(&DeleteGroupsRequest { groups_names, ..Default::default() })?;
            Ok(response.results.into_iter().map(outcome).collect())
        })?;
        done.pop_first().context("the DeleteGroups response is empty")?.1
    })?;
    Ok(json!({}))
}
