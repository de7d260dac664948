//! Asks every node for its view of the object store.

use crate::output::story;
use anyhow::{Error, Result};
use sordini_client::admin::commands::{self, Command, CommandReply};
use sordini_client::admin::{describe_configs, mirror};
use sordini_client::host::in_parallel;
use sordini_client::{Address, Cluster, Connection, Security, check_code};
use sordini_core::base::store_status::{FindingKind, StoreStatus};
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::describe_configs::DescribeConfigsResourceResult;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a node may take for each step of connecting, and for its response.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// The views of all nodes.
#[derive(Debug, Default)]
pub struct StoreSurvey {
    /// Of the nodes that have responded.
    pub statuses: Vec<StoreStatus>,
    /// The nodes that are down.
    pub down: Vec<i32>,
    /// The others, with the reason.
    pub silent: Vec<(i32, String)>,
    /// Those of them that could not be asked.
    pub failures: Vec<(i32, Error)>,
    /// The replicas of the partitions that have corrupt records.
    pub replicas: BTreeMap<(String, i32), Vec<i32>>,
    /// The configs of their topics, where those may be described.
    pub configs: BTreeMap<String, Vec<DescribeConfigsResourceResult>>,
    /// The topics that are a mirror's copies. `None` if no topic has corrupt records, or the
    /// mirrors could not be listed.
    pub copies: Option<BTreeSet<String>>,
}

impl StoreSurvey {
    /// The controller's view.
    pub fn controller(&self) -> Option<&StoreStatus> {
        self.statuses.iter().find(|status| status.is_controller)
    }
}

/// Asks the nodes, all at once.
pub fn take(cluster: &mut Cluster) -> Result<StoreSurvey> {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let described = cluster.call(&request)?;
    check_code(described.error_code, described.error_message.as_deref(), operation)?;
    let (mut nodes, security) = (cluster.nodes()?.clone(), cluster.security().clone());
    let down = described.brokers.iter().filter(|broker| broker.is_fenced);
    let mut survey =
        StoreSurvey { down: down.map(|b| b.broker_id).collect(), ..Default::default() };
    nodes.retain(|node, _| !survey.down.contains(node));
    let nodes = Vec::from_iter(nodes);
    for (node, status) in in_parallel(&nodes, |(node, at)| (*node, ask(*node, at, &security))) {
        match status {
            Ok(Some(status)) => survey.statuses.push(status),
            Ok(None) => {
                survey.silent.push((node, "its release does not report on the store".into()))
            }
            Err(error) => {
                survey.silent.push((node, story(&error)));
                survey.failures.push((node, error));
            }
        }
    }
    let findings = survey.statuses.iter().flat_map(|status| &status.findings);
    let corrupt = findings.filter(|finding| finding.kind == FindingKind::CorruptRecords);
    let topics: BTreeSet<Str> = corrupt.map(|finding| Str::from(&*finding.topic)).collect();
    if !topics.is_empty() {
        for topic in cluster.metadata(Some(topics.into_iter().collect()), false)?.topics {
            let name = topic.name.unwrap_or_default();
            let all = topic.partitions.into_iter();
            let all = all.map(|p| ((name.to_string(), p.partition_index), p.replica_nodes));
            survey.replicas.extend(all);
            // The findings matter even if these are hidden, or the request fails.
            let configs = describe_configs(cluster, &name, None).unwrap_or_default();
            survey.configs.insert(name.to_string(), configs);
        }
        survey.copies = list_copies(cluster);
    }
    Ok(survey)
}

fn list_copies(cluster: &mut Cluster) -> Option<BTreeSet<String>> {
    let mirrors = match mirror::overview(cluster) {
        Ok(overview) => overview.mirrors,
        Err(error) if error.is::<mirror::Unsupported>() => Vec::new(),
        Err(_) => return None,
    };
    let topics = mirrors.into_iter().flat_map(|mirror| mirror.topics);
    Some(topics.filter(|one| one.phase.is_copy()).map(|one| one.topic).collect())
}

fn ask(node: i32, address: &Address, security: &Security) -> Result<Option<StoreStatus>> {
    let mut connection = Connection::open(address, security, NODE_TIMEOUT)?;
    connection.set_read_timeout(NODE_TIMEOUT)?;
    match commands::call(&mut connection, Command::DescribeStore, &operation())? {
        // An earlier release passes the request on to the controller.
        Some(CommandReply::DescribeStore(status)) if status.node == node => Ok(Some(status)),
        _ => Ok(None),
    }
}

fn operation() -> String {
    "describe the object store".to_owned()
}
