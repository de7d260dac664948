//! Sordini's own commands as values, and their two encodings.
//!
//! From feature level 5, each command is an API (`messages`). Below that, and for format 5's
//! programs, it is a tagged field of UpdateFeatures or DescribeQuorum (`tagged`). The API key of an
//! exchange selects the encoding, so handlers and callers see only these values.

mod convert;
mod messages;
mod tagged;
#[cfg(test)]
mod tests;

use super::balance::{BalanceReply, BalanceRequest};
use super::mirror::{MirrorCommand, MirrorOverview, MirrorReply};
use super::store_status::{StoreCommand, StoreReply, StoreStatus};
use bytes::Bytes;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::{DecodeError, Reader, Str, Writer};

/// The message with which a mirror's copy refuses a Produce. Kafka has no error code for that, so
/// clients compare this text, and it must not change.
pub const READ_ONLY_COPY: &str = "the topic is a mirror's read-only copy: write to its source, or \
                                  cut over with `sordini mirror stop`";

/// What an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Command {
    DescribeMirrors,
    Mirror(MirrorCommand),
    DescribeStore,
    Store(StoreCommand),
    Balance(BalanceRequest),
}

/// The reply to the [`Command`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CommandReply {
    DescribeMirrors(MirrorOverview),
    Mirror(MirrorReply),
    DescribeStore(StoreStatus),
    Store(StoreReply),
    Balance(BalanceReply),
}

/// Why a command was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommandError {
    pub code: ErrorCode,
    /// The cause and the remedy.
    pub message: String,
}

/// What a response says.
pub type CommandResult = Result<CommandReply, CommandError>;

/// A command with the other fields of its request. It has a password, and so no `Debug`.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommandRequest {
    pub command: Command,
    /// The client properties for a mirror's source, as a slice of the request.
    pub credentials: Option<Bytes>,
    /// How long the response may wait for a commit.
    pub timeout_ms: i32,
}

impl Command {
    /// Whether it needs Alter on the cluster, and not only Describe.
    pub fn alters(&self) -> bool {
        matches!(self, Command::Mirror(_) | Command::Store(_))
    }

    /// The API of Kafka that carries it to a node without [`Command::key`].
    pub fn carrier(&self) -> ApiKey {
        if self.alters() { ApiKey::UPDATE_FEATURES } else { ApiKey::DESCRIBE_QUORUM }
    }

    /// Decodes the body of its response. None if that has neither an error nor a known reply.
    pub fn decode_response(
        &self,
        key: ApiKey,
        version: i16,
        body: &mut Reader,
    ) -> Result<Option<CommandResult>, DecodeError> {
        let Fields { error_code, error_message, reply } = match key.is_command() {
            true => messages::decode_response(key, version, body)?,
            false => tagged::decode_response(self, version, body)?,
        };
        Ok(match ErrorCode(error_code) {
            ErrorCode::NONE => reply.map(Ok),
            code => Some(Err(CommandError::new(code, error_message.as_deref().unwrap_or("")))),
        })
    }
}

impl MirrorCommand {
    /// The mirror that it names. A fence belongs to another cluster's.
    pub(crate) fn mirror(&self) -> Option<&str> {
        use MirrorCommand::*;
        match self {
            Create { name, .. }
            | Update { name, .. }
            | Delete { name }
            | Start { name, .. }
            | Pause { name, .. }
            | Resume { name, .. }
            | Stop { name, .. }
            | Release { name, .. }
            | Adopt { name, .. }
            | Omit { name, .. }
            | AssumeOpen { name } => Some(name),
            Fence { .. } | Unfence { .. } => None,
        }
    }
}

impl CommandRequest {
    pub fn new(command: Command, credentials: Option<Bytes>, timeout_ms: i32) -> CommandRequest {
        CommandRequest { command, credentials, timeout_ms }
    }

    /// The body for the command's own key or its carrier. None if a value does not fit its field.
    pub fn encode(&self, key: ApiKey, version: i16) -> Option<Bytes> {
        if !key.is_command() {
            return Some(tagged::encode_request(self, version));
        }
        let body = messages::encode_request(self, version);
        let sent = CommandRequest::decode(key, version, &mut Reader::trusted(body.clone()));
        (sent.ok()??.command == self.command).then_some(body)
    }
}

impl CommandError {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> CommandError {
        CommandError { code, message: message.into() }
    }

    /// The mirror or job that a command names does not exist.
    pub(crate) fn not_found(message: impl Into<String>) -> CommandError {
        CommandError::new(ErrorCode::RESOURCE_NOT_FOUND, message)
    }

    /// The cluster lacks the feature.
    pub(crate) fn unsupported(message: impl Into<String>) -> CommandError {
        CommandError::new(ErrorCode::UNSUPPORTED_VERSION, message)
    }

    /// Its code in a response of this API. Format 5's programs know only one for all refusals.
    pub(crate) fn code_in(&self, key: ApiKey) -> ErrorCode {
        let is_released =
            self.code.is_retriable() || self.code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
        if key.is_command() || is_released { self.code } else { ErrorCode::INVALID_REQUEST }
    }
}

impl From<ErrorCode> for CommandError {
    fn from(code: ErrorCode) -> CommandError {
        CommandError::new(code, code.message())
    }
}

impl From<String> for CommandError {
    fn from(message: String) -> CommandError {
        CommandError::new(ErrorCode::INVALID_REQUEST, message)
    }
}

impl From<&str> for CommandError {
    fn from(message: &str) -> CommandError {
        message.to_owned().into()
    }
}

/// The fields of a response in either encoding.
struct Fields<R> {
    error_code: i16,
    error_message: Option<Str>,
    reply: Option<R>,
}

/// Appends the body of a response.
pub(crate) fn encode_response(result: &CommandResult, key: ApiKey, version: i16, out: &mut Writer) {
    let error = result.as_ref().err();
    let fields = Fields {
        error_code: error.map_or(0, |error| error.code_in(key).0),
        error_message: error.map(|error| Str::message(&error.message)),
        reply: result.as_ref().ok(),
    };
    match key.is_command() {
        true => messages::encode_response(fields, key, version, out),
        false => tagged::encode_response(fields, key, version, out),
    }
}
