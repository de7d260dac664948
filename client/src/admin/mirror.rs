//! Sordini's mirrors: copies of another cluster's topics with the same offsets. Describing them
//! needs Describe on the cluster, and a command needs Alter.
//!
//! ```no_run
//! use sordini_client::admin::mirror::{self, MirrorCommand};
//!
//! # fn example(cluster: &mut sordini_client::Cluster) -> sordini_client::Result<()> {
//! let pause = MirrorCommand::Pause { name: "old".into(), patterns: Vec::new() };
//! mirror::command(cluster, &pause, None)?;
//! println!("{:?}", mirror::overview(cluster)?.mirrors);
//! # Ok(())
//! # }
//! ```

pub mod json;
mod properties;

pub use properties::SourceProperties;
pub use sordini_core::base::mirror::{
    Cause, Failure, Fence, Final, MirrorCommand, MirrorOverview, MirrorReply, MirrorStatus, Note,
    Phase, PlannedTopic, Severity, TopicEnds, TopicStatus, Without,
};

use super::commands::{self, Command, CommandReply};
use crate::{BrokerError, Cluster, ErrorCode, error_code};
use anyhow::Result;
use std::fmt;

/// The cluster runs Kafka or an earlier release. Errors of this module can be downcast to it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unsupported;

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "this cluster has no mirrors: it runs Kafka, or an earlier release of Sordini. Mirrors \
             are managed on the cluster that receives the copies",
        )
    }
}

impl std::error::Error for Unsupported {}

/// All mirrors and fenced topics. The bootstrap broker forwards the request to the controller.
pub fn overview(cluster: &mut Cluster) -> Result<MirrorOverview> {
    match commands::call(cluster.entry(), Command::DescribeMirrors, "describe the mirrors") {
        Ok(Some(CommandReply::DescribeMirrors(overview))) => Ok(overview),
        // Kafka rejects a DescribeQuorum without topics.
        Err(error) if error_code(&error) != Some(ErrorCode::INVALID_REQUEST) => Err(error),
        _ => Err(Unsupported.into()),
    }
}

/// Sends a command once; each is safe to repeat. Only `Create` and `Update` take `properties`.
pub fn command(
    cluster: &mut Cluster,
    command: &MirrorCommand,
    properties: Option<&SourceProperties>,
) -> Result<MirrorReply> {
    let sent = Command::Mirror(command.clone());
    if properties.is_some() && cluster.entry().common_version(sent.key()).is_none() {
        // A broker without mirrors would not redact the credentials.
        overview(cluster)?;
    }
    let credentials = properties.map(SourceProperties::encode);
    match commands::call_with(cluster.controller_link()?, sent, credentials, &operation(command))? {
        Some(CommandReply::Mirror(reply)) => Ok(reply),
        _ => Err(Unsupported.into()),
    }
}

fn operation(command: &MirrorCommand) -> String {
    use MirrorCommand::*;
    match command {
        Create { name, .. } => format!("create the mirror {name}"),
        Update { name, .. } | Omit { name, .. } => format!("update the mirror {name}"),
        Delete { name } => format!("delete the mirror {name}"),
        Start { name, .. } => format!("start the mirror {name}"),
        Pause { name, .. } => format!("pause the mirror {name}"),
        Resume { name, .. } => format!("resume the mirror {name}"),
        Stop { name, .. } | AssumeOpen { name } => format!("stop the mirror {name}"),
        Release { name, .. } | Adopt { name, .. } => format!("reverse the mirror {name}"),
        Fence { .. } => "fence the topics".into(),
        Unfence { .. } => "lift the fence".into(),
        _ => "change the mirror".into(),
    }
}

/// Whether a topic has refused records because it is a copy. A retry succeeds after its cut-over.
pub fn is_read_only_copy(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(BrokerError::is_of_copy)
}

/// Whether an undone cut-over may have left its fence on the source of this topic.
pub fn has_left_fence(topic: &TopicStatus) -> bool {
    topic.fence.is_own() && matches!(topic.phase, Phase::Mirroring | Phase::Paused)
}

/// The cause and the remedy of a failure, with commands that concern only its topic.
pub fn explain(failure: &Failure, mirror: &str, topic: &str) -> String {
    failure.explain(mirror, topic)
}
