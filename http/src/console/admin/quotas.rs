//! Client quotas: the list, and changes.

use super::send;
use crate::caller::{CLUSTER, Kind, Operation};
use crate::console::listing::{ListQuery, check_name};
use crate::console::survey::{Survey, refusal};
use crate::error::ApiError;
use crate::request::ApiRequest;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::{Str, check_code};
use sordini_wire::message::alter_client_quotas::{
    AlterClientQuotasRequest, EntityData, EntryData, OpData,
};
use sordini_wire::message::describe_client_quotas::DescribeClientQuotasRequest;
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    /// The name of each of `user`, `client-id` and `ip` that it has. Null is the default.
    entity: BTreeMap<String, Option<String>>,
    /// Null removes a quota.
    values: BTreeMap<String, Option<f64>>,
    #[serde(default)]
    validate_only: bool,
}

/// A page of the entities that have quotas.
pub fn list(survey: &Survey, query: &ListQuery) -> Result<Value, ApiError> {
    survey.caller.require_login("list quotas")?;
    let all = survey.local(|cluster| {
        let response = cluster.call(&DescribeClientQuotasRequest::default())?;
        let message = response.error_message.as_deref();
        check_code(response.error_code, message, || "list quotas".into())?;
        Ok(response.entries.unwrap_or_default())
    });
    let mut all = all.map_err(refusal)?;
    all.retain(|one| {
        let mut names = one.entity.iter().map(|part| part.entity_name.as_deref());
        names.any(|name| query.matches(name.unwrap_or("default")))
    });
    let (page, paging) = query.cut(&all);
    let rows = page.iter().map(|one| {
        let parts = one.entity.iter().map(|part| (&*part.entity_type, part.entity_name.as_deref()));
        let values = one.values.iter().map(|quota| (&*quota.key, quota.value));
        json!({ "entity": Value::from_iter(parts), "values": Value::from_iter(values) })
    });
    let may_edit = survey.may_administer(Operation::AlterConfigs, Kind::Cluster, CLUSTER)?;
    Ok(json!({ "quotas": rows.collect::<Value>(), "paging": paging, "may_edit": may_edit }))
}

/// Sets and removes quotas of one entity, all or none.
pub fn set(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let Change { entity, values, validate_only } = request.body()?;
    let mut texts = entity.keys().chain(entity.values().flatten()).chain(values.keys());
    texts.try_for_each(|text| check_name(text))?;
    let entity = entity.into_iter().map(|(kind, name)| EntityData {
        entity_type: kind.into(),
        entity_name: name.map(Str::from),
        ..Default::default()
    });
    let ops = values.into_iter().map(|(key, value)| OpData {
        key: key.into(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..Default::default()
    });
    let entry = EntryData { entity: entity.collect(), ops: ops.collect(), ..Default::default() };
    let request =
        AlterClientQuotasRequest { entries: vec![entry], validate_only, ..Default::default() };
    send(survey, |cluster| {
        cluster.call_controller(&request)?.entries.iter().try_for_each(|result| {
            let message = result.error_message.as_deref();
            check_code(result.error_code, message, || "change the quotas".into())
        })
    })?;
    Ok(json!({}))
}
