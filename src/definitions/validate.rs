//! Has the controller judge a plan by its own rules, before any of it is carried out.

use super::apply::{Change, pairs};
use crate::output::{Progress, story, warn};
use anyhow::{Error, Result, anyhow};
use sordini_client::admin::{self, ConfigResource};
use sordini_client::{Cluster, ErrorCode, check_code, error_code};
use sordini_core::acl::Operation;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use std::collections::BTreeMap;
use std::time::Duration;

/// The refusals that the changes would meet. It fails if the cluster gives no verdict.
pub fn validate(
    cluster: &mut Cluster,
    wait: Duration,
    changes: &[Change],
    is_dry_run: bool,
) -> Result<Vec<Error>> {
    let is_acl = |change: &&Change| matches!(change, Change::Acl(_));
    // One permission covers all ACLs.
    let others = changes.iter().filter(|change| !is_acl(change));
    let checks = Vec::from_iter(others.chain(changes.iter().find(is_acl)));
    let mut progress = Progress::pieces(checks.len() as u64, "checks");
    let mut errors = collisions(changes);
    for (change, done) in checks.into_iter().zip(0..) {
        progress.set(done);
        let Err(error) = cluster.with_retries(wait, |cluster| check(cluster, change)) else {
            continue;
        };
        match error_code(&error) {
            None => return Err(error),
            // A principal that may only read can still compare.
            Some(
                ErrorCode::TOPIC_AUTHORIZATION_FAILED
                | ErrorCode::GROUP_AUTHORIZATION_FAILED
                | ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            ) if is_dry_run => {
                progress.aside(|| warn(&format!("not validated: {}", story(&error))));
            }
            Some(ErrorCode::INVALID_REPLICATION_FACTOR) => {
                errors.push(error.context("start more brokers, or use --replicas"));
            }
            Some(_) => errors.push(error),
        }
    }
    Ok(errors)
}

fn check(cluster: &mut Cluster, change: &Change) -> Result<()> {
    match change {
        Change::CreateTopic(topic) => {
            admin::create_assigned_topic(cluster, topic, &BTreeMap::new(), true).map(drop)
        }
        // The plan has compared the brokers' settings.
        Change::CreateInternal(_) => Ok(()),
        Change::AddPartitions(name, total) => admin::add_partitions(cluster, name, *total, true),
        Change::ConfigureTopic(name, all) => {
            ConfigResource::Topic(name).alter(cluster, pairs(all), true)
        }
        Change::ConfigureGroup(name, all) => {
            admin::validate_group_configs(cluster, name, pairs(all))
        }
        Change::Quota(quota) => quota.validate(cluster),
        // CreateAcls cannot validate. The plan has checked the entries with the broker's code.
        Change::Acl(_) => {
            // Kafka has this API from 2.8 on, and some brokers leave the permissions out.
            if cluster.version::<DescribeClusterRequest>().is_err() {
                return Ok(());
            }
            let request = DescribeClusterRequest {
                include_cluster_authorized_operations: true,
                ..Default::default()
            };
            let operations = cluster.call(&request)?.cluster_authorized_operations;
            if operations == i32::MIN || operations & (1 << Operation::Alter as i32) != 0 {
                return Ok(());
            }
            check_code(ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0, None, || "add ACLs".into())
        }
    }
}

/// New topics that are valid one by one, but cannot both exist.
fn collisions(changes: &[Change]) -> Vec<Error> {
    let (mut seen, mut errors) = (BTreeMap::new(), Vec::new());
    for change in changes {
        if let Change::CreateTopic(topic) = change
            && let Some(other) = seen.insert(topic.name.replace('.', "_"), &topic.name)
        {
            let name = &topic.name;
            errors.push(anyhow!("{name} collides with {other}, since . and _ count as equal"));
        }
    }
    errors
}
