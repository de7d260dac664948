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

use crate::{BrokerError, Cluster, ErrorCode, check_code};
use anyhow::Result;
use sordini_core::base::mirror::{CREDENTIALS_TAG, from_tags, to_tags};
use sordini_wire::message::describe_quorum::DescribeQuorumRequest;
use sordini_wire::message::update_features::UpdateFeaturesRequest;
use std::fmt;

/// How long the controller may take to commit a command.
const COMMAND_MS_MAX: i32 = 10_000;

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
    cluster.version::<DescribeQuorumRequest>().map_err(|_| Unsupported)?;
    let request = DescribeQuorumRequest { unknown_tags: to_tags(&()), ..Default::default() };
    let response = cluster.call(&request)?;
    if response.error_code != ErrorCode::INVALID_REQUEST.0 {
        let message = response.error_message.as_deref();
        check_code(response.error_code, message, || "describe the mirrors".into())?;
    }
    Ok(from_tags(&response.unknown_tags).ok_or(Unsupported)?)
}

/// Sends a command once; each is safe to repeat. Only `Create` and `Update` take `properties`.
pub fn command(
    cluster: &mut Cluster,
    command: &MirrorCommand,
    properties: Option<&SourceProperties>,
) -> Result<MirrorReply> {
    let mut unknown_tags = to_tags(command);
    if let Some(properties) = properties {
        // A broker that does not know the field would not redact it either.
        overview(cluster)?;
        unknown_tags.insert(CREDENTIALS_TAG, properties.encode());
    }
    let request =
        UpdateFeaturesRequest { timeout_ms: COMMAND_MS_MAX, unknown_tags, ..Default::default() };
    let response = cluster.call_controller(&request)?;
    check_code(response.error_code, response.error_message.as_deref(), || operation(command))?;
    Ok(from_tags(&response.unknown_tags).ok_or(Unsupported)?)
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
    let pattern = match topic.contains('.') {
        true => format!("'{}'", topic.replace('.', r"\.")),
        false => topic.into(),
    };
    let commands = [("resume", "`"), ("resume", " --skip`"), ("stop", " --force`")];
    commands.iter().fold(failure.to_string(), |text, (verb, rest)| {
        let whole = format!("mirror {verb} {mirror} {pattern}{rest}");
        text.replace(&format!("mirror {verb}{rest}"), &whole)
    })
}
