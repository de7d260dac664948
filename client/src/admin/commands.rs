//! Sends Sordini's own commands, each in the encoding that the broker understands.

pub use sordini_core::base::commands::{Command, CommandReply};

use crate::{BrokerError, Cluster, Connection};
use anyhow::{Context, Result};
use sordini_core::base::commands::CommandRequest;
use sordini_core::base::store_status::Tagged;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;

/// How long the controller may take to commit a command.
const COMMIT_MS_MAX: i32 = 10_000;

/// Sends a command once. `operation` completes "cannot ...". None if the broker lacks the command.
pub fn call(
    connection: &mut Connection,
    command: Command,
    operation: &str,
) -> Result<Option<CommandReply>> {
    call_with(connection, command, None, operation)
}

/// The same with the client properties for a mirror's source.
pub(super) fn call_with(
    connection: &mut Connection,
    command: Command,
    credentials: Option<bytes::Bytes>,
    operation: &str,
) -> Result<Option<CommandReply>> {
    let supported = |key| Some((key, connection.common_version(key)?));
    let Some((key, version)) = [command.key(), command.carrier()].into_iter().find_map(supported)
    else {
        return Ok(None);
    };
    let request = CommandRequest::new(command, credentials, COMMIT_MS_MAX);
    let body = request
        .encode(key, version)
        .with_context(|| format!("cannot {operation}: a name, pattern or number is too long"))?;
    let mut response = connection.call_encoded(key, version, &body)?;
    let result = request
        .command
        .decode_response(key, version, &mut response)
        .with_context(|| format!("cannot decode the response from {}", connection.address()))?;
    result.transpose().map_err(|error| {
        let message = Some(error.message).filter(|message| !message.is_empty());
        BrokerError { code: error.code, operation: operation.into(), message }.into()
    })
}

/// Tells the audit log that this client exports the `definitions` or `diagnostics`, which its
/// ordinary requests do not show. Other brokers ignore it.
pub fn announce_export(cluster: &mut Cluster, what: &str) -> Result<()> {
    if cluster.version::<DescribeClusterRequest>().is_ok() {
        let unknown_tags = what.to_owned().to_tags();
        cluster.call(&DescribeClusterRequest { unknown_tags, ..Default::default() })?;
    }
    Ok(())
}
