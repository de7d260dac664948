//! Configures, grows and deletes topics.

use super::send;
use crate::console::listing::check_name;
use crate::console::partitions::{self, Topic};
use crate::console::survey::Survey;
use crate::error::ApiError;
use crate::request::ApiRequest;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::admin::{self, ConfigResource};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Configuration {
    name: String,
    /// Null restores the default.
    configs: Vec<(String, Option<String>)>,
    #[serde(default)]
    validate_only: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Growth {
    name: String,
    /// The new total.
    partitions: i32,
    #[serde(default)]
    validate_only: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Deletion {
    name: String,
    id: String,
}

/// Sets all of the given configs or none.
pub fn configure(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let Configuration { name, configs, validate_only } = request.body()?;
    let texts = configs.iter().flat_map(|(key, value)| value.iter().chain([key]));
    texts.chain([&name]).try_for_each(|text| check_name(text))?;
    let configs = configs.iter().map(|(key, value)| (&**key, value.as_deref()));
    send(survey, |cluster| ConfigResource::Topic(&name).alter(cluster, configs, validate_only))?;
    Ok(json!({}))
}

/// Increases the partition count.
pub fn add_partitions(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let Growth { name, partitions, validate_only } = request.body()?;
    user_topic(survey, &name)?;
    send(survey, |cluster| admin::add_partitions(cluster, &name, partitions, validate_only))?;
    Ok(json!({}))
}

/// Deletes a topic.
pub fn delete(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let Deletion { name, id } = request.body()?;
    // By ID, since this node may not know yet that the name has a new topic.
    let reviewed = reviewed_topic(survey, &name, &id)?;
    send(survey, |cluster| admin::delete_topic_by_id(cluster, &name, reviewed.id))?;
    Ok(json!({}))
}

/// A topic that is not internal. One click must not destroy all offsets or schemas.
pub fn user_topic(survey: &Survey, name: &str) -> Result<Topic, ApiError> {
    let topic = partitions::topic(survey, name)?;
    if topic.is_internal {
        let why = format!("{name} is an internal topic; the console changes only its configs");
        return Err(ApiError::new(400, why));
    }
    Ok(topic)
}

/// The same, if it is still the topic that the user has reviewed.
pub fn reviewed_topic(survey: &Survey, name: &str, id: &str) -> Result<Topic, ApiError> {
    let topic = user_topic(survey, name)?;
    if topic.id.to_string() != id {
        let why = format!("{name} is not the topic that was reviewed, but a new one; start again");
        return Err(ApiError::new(409, why));
    }
    Ok(topic)
}
