//! Commands as format 5 sends them: in a tagged field of UpdateFeatures or DescribeQuorum.

use super::{Command, CommandError, CommandReply, CommandRequest, Fields};
use crate::base::balance::{BALANCE_TAG, BalanceReply, BalanceRequest};
use crate::base::mirror::{self, CREDENTIALS_TAG, MIRROR_TAG};
use crate::base::store_status::{STORE_TAG, Tagged};
use bytes::Bytes;
use sordini_wire::api::ApiKey;
use sordini_wire::message::Message;
use sordini_wire::message::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use sordini_wire::message::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use sordini_wire::primitive::{DecodeError, Reader, Writer};
use sordini_wire::table::UnknownTags;

/// The longest command. It is decoded before its ACL is checked, and without a memory budget.
const BYTES_MAX: usize = 8 << 20;
const UNKNOWN: &str = "this node cannot decode the command: it is malformed, too long, or of a \
                       later release. Use the `sordini` program of the node's release";

impl CommandRequest {
    /// The command in the tagged fields of a request of this API, if they have one.
    pub(crate) fn carried_by(
        carrier: ApiKey,
        tags: &UnknownTags,
        timeout_ms: i32,
    ) -> Option<Result<CommandRequest, CommandError>> {
        let mut fields = tags.as_slice().iter();
        let field =
            fields.find(|field| [STORE_TAG, BALANCE_TAG, MIRROR_TAG].contains(&field.tag))?;
        let command = match (carrier == ApiKey::UPDATE_FEATURES, field.tag) {
            _ if field.data.len() > BYTES_MAX => None,
            (true, STORE_TAG) => Tagged::from_tags(tags).map(Command::Store),
            (true, MIRROR_TAG) => mirror::from_tags(tags).map(Command::Mirror),
            (true, _) => None,
            (false, STORE_TAG) => Some(Command::DescribeStore),
            (false, MIRROR_TAG) => Some(Command::DescribeMirrors),
            (false, _) => BalanceRequest::from_tags(tags).map(Command::Balance),
        };
        let credentials = mirror::credentials_of(tags);
        let request = command.map(|command| CommandRequest { command, credentials, timeout_ms });
        Some(request.ok_or_else(|| UNKNOWN.into()))
    }
}

pub(super) fn encode_request(request: &CommandRequest, version: i16) -> Bytes {
    let mut unknown_tags = match &request.command {
        Command::DescribeMirrors => mirror::to_tags(&()),
        Command::Mirror(command) => mirror::to_tags(command),
        Command::DescribeStore => ().to_tags(),
        Command::Store(command) => command.to_tags(),
        Command::Balance(question) => question.to_tags(),
    };
    if !request.command.alters() {
        return DescribeQuorumRequest { unknown_tags, ..Default::default() }.to_bytes(version);
    }
    if let Some(credentials) = &request.credentials {
        unknown_tags.insert(CREDENTIALS_TAG, credentials.clone());
    }
    let timeout_ms = request.timeout_ms;
    UpdateFeaturesRequest { timeout_ms, unknown_tags, ..Default::default() }.to_bytes(version)
}

pub(super) fn encode_response(
    Fields { error_code, error_message, reply }: Fields<&CommandReply>,
    carrier: ApiKey,
    version: i16,
    out: &mut Writer,
) {
    let unknown_tags = match reply {
        Some(CommandReply::DescribeMirrors(overview)) => mirror::to_tags(overview),
        Some(CommandReply::Mirror(reply)) => mirror::to_tags(reply),
        Some(CommandReply::DescribeStore(status)) => status.to_tags(),
        Some(CommandReply::Store(reply)) => reply.to_tags(),
        Some(CommandReply::Balance(reply)) => reply.to_tags(),
        None => UnknownTags::default(),
    };
    if carrier == ApiKey::UPDATE_FEATURES {
        UpdateFeaturesResponse { error_code, error_message, unknown_tags, ..Default::default() }
            .encode(out, version);
    } else {
        DescribeQuorumResponse { error_code, error_message, unknown_tags, ..Default::default() }
            .encode(out, version);
    }
}

pub(super) fn decode_response(
    command: &Command,
    version: i16,
    body: &mut Reader,
) -> Result<Fields<CommandReply>, DecodeError> {
    let (error_code, error_message, tags) = if command.alters() {
        let response = UpdateFeaturesResponse::decode(body, version)?;
        (response.error_code, response.error_message, response.unknown_tags)
    } else {
        let response = DescribeQuorumResponse::decode(body, version)?;
        (response.error_code, response.error_message, response.unknown_tags)
    };
    let reply = match command {
        Command::DescribeMirrors => mirror::from_tags(&tags).map(CommandReply::DescribeMirrors),
        Command::Mirror(_) => mirror::from_tags(&tags).map(CommandReply::Mirror),
        Command::DescribeStore => Tagged::from_tags(&tags).map(CommandReply::DescribeStore),
        Command::Store(_) => Tagged::from_tags(&tags).map(CommandReply::Store),
        Command::Balance(_) => BalanceReply::from_tags(&tags).map(CommandReply::Balance),
    };
    Ok(Fields { error_code, error_message, reply })
}
