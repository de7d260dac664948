//! Configs of topics, brokers and groups.

use crate::{Cluster, ErrorCode, check_code};
use anyhow::{Context, Result, ensure};
use sordini_wire::message::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};
use sordini_wire::message::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use sordini_wire::primitive::Str;
use std::fmt;

/// Resource types of the config APIs.
const RESOURCE_TOPIC: i8 = 2;
const RESOURCE_BROKER: i8 = 4;
const RESOURCE_CLIENT_METRICS: i8 = 16;
const RESOURCE_GROUP: i8 = 32;
/// Operations of IncrementalAlterConfigs.
const OPERATION_SET: i8 = 0;
const OPERATION_DELETE: i8 = 1;

/// Something that has configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigResource<'a> {
    /// A topic.
    Topic(&'a str),
    /// A broker.
    Broker(i32),
    /// The dynamic defaults of all brokers.
    Cluster,
}

impl ConfigResource<'_> {
    fn type_and_name(self) -> (i8, Str) {
        match self {
            ConfigResource::Topic(name) => (RESOURCE_TOPIC, name.into()),
            ConfigResource::Broker(node) => (RESOURCE_BROKER, node.to_string().into()),
            ConfigResource::Cluster => (RESOURCE_BROKER, Str::EMPTY),
        }
    }

    /// Describes the given configs, or all of them, with their synonyms.
    pub fn describe(
        self,
        cluster: &mut Cluster,
        keys: Option<Vec<Str>>,
    ) -> Result<Vec<DescribeConfigsResourceResult>> {
        let node = if let ConfigResource::Broker(node) = self { Some(node) } else { None };
        describe(cluster, node, (self.type_and_name(), &self), keys)
    }

    /// Sets all of these configs or none. A value of `None` restores the default.
    pub fn alter<'a>(
        self,
        cluster: &mut Cluster,
        configs: impl Iterator<Item = (&'a str, Option<&'a str>)>,
        validate_only: bool,
    ) -> Result<()> {
        alter(cluster, (self.type_and_name(), &self), configs, validate_only)
    }
}

/// Asks `node`, or any broker, for the configs of a resource.
fn describe(
    cluster: &mut Cluster,
    node: Option<i32>,
    ((resource_type, resource_name), shown): ((i8, Str), &dyn fmt::Display),
    keys: Option<Vec<Str>>,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    let resource = DescribeConfigsResource {
        resource_type,
        resource_name,
        configuration_keys: keys,
        ..Default::default()
    };
    let resources = vec![resource];
    let request =
        DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
    let mut response = match node {
        Some(node) => cluster.broker(node)?.call(&request)?,
        None => cluster.call(&request)?,
    };
    let result = response.results.pop();
    let result = result.with_context(|| format!("the DescribeConfigs response omits {shown}"))?;
    check_code(result.error_code, result.error_message.as_deref(), || {
        format!("read the configs of {shown}")
    })?;
    Ok(result.configs)
}

/// Alters the configs of a resource, given with its description for errors.
fn alter<'a>(
    cluster: &mut Cluster,
    ((resource_type, resource_name), shown): ((i8, Str), &dyn fmt::Display),
    configs: impl Iterator<Item = (&'a str, Option<&'a str>)>,
    validate_only: bool,
) -> Result<()> {
    let config = |(name, value): (&str, Option<&str>)| AlterableConfig {
        name: Str::from(name),
        config_operation: if value.is_some() { OPERATION_SET } else { OPERATION_DELETE },
        value: value.map(Str::from),
        ..Default::default()
    };
    let configs = configs.map(config).collect();
    let resources =
        vec![AlterConfigsResource { resource_type, resource_name, configs, ..Default::default() }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only, ..Default::default() };
    let mut response = cluster.call_controller(&request)?;
    // Kafka takes a broker's own configs only on that broker.
    let node = request.resources[0].resource_name.parse().ok();
    if let Some(node) = node.filter(|_| resource_type == RESOURCE_BROKER)
        && response.responses.iter().any(|one| one.error_code == ErrorCode::INVALID_REQUEST.0)
        && let Ok(broker) = cluster.broker(node)
    {
        response = broker.call(&request)?;
    }
    ensure!(!response.responses.is_empty(), "the IncrementalAlterConfigs response omits {shown}");
    for result in response.responses {
        check_code(result.error_code, result.error_message.as_deref(), || {
            format!("alter the configs of {shown}")
        })?;
    }
    Ok(())
}

impl fmt::Display for ConfigResource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigResource::Topic(name) => f.write_str(name),
            ConfigResource::Broker(node) => write!(f, "broker {node}"),
            ConfigResource::Cluster => f.write_str("the cluster"),
        }
    }
}

/// Describes the given configs of a topic, or all of them.
pub fn describe_configs(
    cluster: &mut Cluster,
    name: &str,
    keys: Option<Vec<Str>>,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    ConfigResource::Topic(name).describe(cluster, keys)
}

/// Sets configs of a topic. A value of `None` restores the default.
pub fn alter_configs<'a>(
    cluster: &mut Cluster,
    topic: &str,
    configs: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<()> {
    ConfigResource::Topic(topic).alter(cluster, configs, false)
}

/// Sets configs of a group, such as `share.auto.offset.reset`. The group need not exist. A value of
/// `None` restores the default.
pub fn alter_group_configs<'a>(
    cluster: &mut Cluster,
    group: &str,
    configs: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<()> {
    alter(cluster, ((RESOURCE_GROUP, group.into()), &format!("the group {group}")), configs, false)
}

/// Fails if [`alter_group_configs`] would, and changes nothing.
pub fn validate_group_configs<'a>(
    cluster: &mut Cluster,
    group: &str,
    configs: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<()> {
    alter(cluster, ((RESOURCE_GROUP, group.into()), &format!("the group {group}")), configs, true)
}

/// Describes all configs of a group, which need not exist.
pub fn describe_group_configs(
    cluster: &mut Cluster,
    group: &str,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    describe(cluster, None, ((RESOURCE_GROUP, group.into()), &format!("the group {group}")), None)
}

/// Sets configs of a subscription to client metrics (KIP-714), which exists while it has any.
pub fn alter_subscription<'a>(
    cluster: &mut Cluster,
    name: &str,
    configs: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<()> {
    let shown = format!("the subscription {name}");
    alter(cluster, ((RESOURCE_CLIENT_METRICS, name.into()), &shown), configs, false)
}

/// Describes the configs of a subscription to client metrics.
pub fn describe_subscription(
    cluster: &mut Cluster,
    name: &str,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    let shown = format!("the subscription {name}");
    describe(cluster, None, ((RESOURCE_CLIENT_METRICS, name.into()), &shown), None)
}
