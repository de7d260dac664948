//! Whether a list of all topics is complete. Metadata omits those that ACLs hide, without a trace.

use super::status::survey::topic_count;
use crate::output::{count, warn};
use anyhow::Result;
use sordini_client::{Cluster, ErrorCode, error_code};
use sordini_core::acl::Operation;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use std::time::Duration;

/// Enough to replace a connection that has been closed.
const RETRY_TIME: Duration = Duration::from_secs(1);
pub const UNKNOWN: &str = "this covers only the topics that you may describe";

/// What a client sees of a cluster's topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// The cluster has confirmed that it has no others.
    All,
    Hidden(u64),
    /// Kafka does not tell, and Sordini only with Describe on the cluster.
    Unknown,
}

impl Visibility {
    pub fn of(cluster: &mut Cluster) -> Visibility {
        cluster.with_retries(RETRY_TIME, Visibility::read).unwrap_or(Visibility::Unknown)
    }

    fn read(cluster: &mut Cluster) -> Result<Visibility> {
        if !may_describe_cluster(cluster)? {
            return Ok(Visibility::Unknown);
        }
        let Some(before) = topic_count(cluster)? else {
            let acls = crate::acl::all(cluster, None);
            let is_open = acls.is_err_and(|e| error_code(&e) == Some(ErrorCode::SECURITY_DISABLED));
            return Ok(if is_open { Visibility::All } else { Visibility::Unknown });
        };
        let shown = cluster.metadata(None, false)?.topics.len() as u64;
        if shown >= before {
            return Ok(Visibility::All);
        }
        // A topic may have been deleted meanwhile.
        Ok(match before.min(topic_count(cluster)?.unwrap_or(before)).saturating_sub(shown) {
            0 => Visibility::All,
            hidden => Visibility::Hidden(hidden),
        })
    }

    /// What a result about all topics is known to lack. Mere doubt is a warning.
    pub fn missing(self) -> Option<String> {
        if self == Visibility::Unknown {
            warn(UNKNOWN);
        }
        let Visibility::Hidden(topics) = self else { return None };
        Some(format!("{} hidden by ACLs; grant Describe on all topics", count(topics, "topic")))
    }

    /// For a command that is still right for the visible topics.
    pub fn warn(self) {
        self.missing().inspect(|what| warn(&format!("left out: {what}")));
    }
}

/// Unlike an attempt, this leaves no denial in the audit log.
pub fn may_describe_cluster(cluster: &mut Cluster) -> Result<bool> {
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let operations = cluster.call(&request)?.cluster_authorized_operations;
    Ok(operations & (1 << Operation::Describe as i32) != 0)
}
