//! The configs of topics, brokers and groups, with their descriptions.

use super::broker::require_node;
use super::listing::check_name;
use super::survey::{Survey, TIMEOUT, refusal};
use super::topics::NameQuery;
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::check_code;
use sordini_core::metadata::mirrors::is_local_key;
use sordini_wire::message::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};

/// The resource types of DescribeConfigs.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
/// The source of a config that nobody has set.
const DEFAULT: i8 = 5;

/// The query that names a broker.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeQuery {
    node: i32,
}

/// The configs of a topic.
pub fn of_topic(survey: &Survey, NameQuery { name }: &NameQuery) -> Result<Value, ApiError> {
    let mut configs = of_named(survey, (Kind::Topic, TOPIC), name)?;
    if survey.caller.mirror_of(name)?.is_some() {
        for row in configs.as_array_mut().into_iter().flatten() {
            row["mirrored"] = json!(!row["name"].as_str().is_some_and(is_local_key));
        }
    }
    let may_edit = survey.may_administer(Operation::AlterConfigs, Kind::Topic, name)?;
    Ok(json!({ "configs": configs, "may_edit": may_edit }))
}

/// The configs of a group.
pub fn of_group(survey: &Survey, NameQuery { name }: &NameQuery) -> Result<Value, ApiError> {
    Ok(json!({ "configs": of_named(survey, (Kind::Group, GROUP), name)? }))
}

/// The configs of a broker, which only that broker knows. It tells no password.
pub fn of_broker(survey: &Survey, NodeQuery { node }: &NodeQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::DescribeConfigs, Kind::Cluster, CLUSTER)?;
    require_node(survey, *node)?;
    let configs = survey.caller.with_cluster(|cluster| {
        cluster.set_response_timeout(TIMEOUT)?;
        cluster.nodes()?;
        let response = cluster.broker(*node)?.call(&request(BROKER, &node.to_string()))?;
        rows(response, &format!("node {node}"))
    });
    Ok(json!({ "configs": configs.map_err(refusal)? }))
}

fn of_named(survey: &Survey, (kind, code): (Kind, i8), name: &str) -> Result<Value, ApiError> {
    check_name(name)?;
    survey.caller.require(Operation::DescribeConfigs, kind, name)?;
    survey.local(|cluster| rows(cluster.call(&request(code, name))?, name)).map_err(refusal)
}

fn request(resource_type: i8, name: &str) -> DescribeConfigsRequest {
    let resources = vec![DescribeConfigsResource {
        resource_type,
        resource_name: name.into(),
        configuration_keys: None,
        ..Default::default()
    }];
    DescribeConfigsRequest { resources, include_documentation: true, ..Default::default() }
}

/// Those that are set come first, the most specific source at the top.
fn rows(mut response: DescribeConfigsResponse, name: &str) -> Result<Value> {
    let result = response.results.pop().context("the DescribeConfigs response is empty")?;
    let operation = || format!("read the configs of {name}");
    check_code(result.error_code, result.error_message.as_deref(), operation)?;
    let mut configs = result.configs;
    configs.sort_by_key(|one| (one.config_source == DEFAULT, one.config_source, one.name.clone()));
    let rows = configs.iter().map(|config| {
        let source = match config.config_source {
            1 => "topic",
            2 => "broker",
            3 => "cluster",
            4 => "broker's file",
            8 => "group",
            _ => "default",
        };
        json!({
            "name": &*config.name, "value": config.value.as_deref(), "source": source,
            "sensitive": config.is_sensitive, "description": config.documentation.as_deref(),
        })
    });
    Ok(rows.collect())
}
