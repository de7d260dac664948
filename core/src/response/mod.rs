//! Responses as values. Each is encoded once, when it is sent.
//!
//! [`Response`] has a variant for each API in the list of `sordini_wire::message`.

mod errors;
pub mod group;
pub mod produce;
mod unknown_outcome;

use crate::base::Call;
use crate::base::commands::{self, CommandResult};
use crate::counts::Errors;
use crate::fetch::ReadError;
use crate::seam::{Body, Part};
use smallvec::SmallVec;
use sordini_log::LogId;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::message::{self, Message};
use sordini_wire::primitive::{self, EncodeError, Writer};

/// The field of a variant. The largest responses are boxed, to keep [`Response`] small.
macro_rules! stored {
    (FindCoordinator, $type:ty) => { Box<$type> };
    (JoinGroup, $type:ty) => { Box<$type> };
    (CreateDelegationToken, $type:ty) => { Box<$type> };
    (StreamsGroupHeartbeat, $type:ty) => { Box<$type> };
    ($other:ident, $type:ty) => { $type };
}

macro_rules! responses {
    // The first two APIs of the list have variants of other shapes.
    (
        Produce: produce ProduceRequest ProduceResponse;
        Fetch: fetch FetchRequest FetchResponse;
        $($rest:tt)*
    ) => {
        responses! { $($rest)* }
    };
    ($($Api:ident: $module:ident $Request:ident $Response:ident;)*) => {
        /// The response to a request.
        #[derive(Clone, Debug)]
        pub enum Response {
            $($Api(stored!($Api, message::$module::$Response)),)*
            /// With several partitions, the list has the log that each one's result depends on.
            Produce(ProduceResponse, Vec<Option<LogId>>),
            /// Record batches that lie in files are named by their place in the list.
            Fetch(FetchResponse, Vec<Part>),
            /// Of any of Sordini's own commands. The request's API selects its encoding.
            Command(Box<CommandResult>),
        }

        $(impl From<message::$module::$Response> for Response {
            #[allow(clippy::useless_conversion)] // it boxes some
            fn from(response: message::$module::$Response) -> Response {
                Response::$Api(response.into())
            }
        })*

        impl Response {
            /// The response as a frame.
            fn try_encode(&self, call: Call) -> Result<Body, EncodeError> {
                match self {
                    $(Response::$Api(response) => {
                        encode::<message::$module::$Response>(call, response, &[])
                    })*
                    Response::Produce(response, _) => encode(call, response, &[]),
                    Response::Fetch(response, files) => encode(call, response, files),
                    Response::Command(result) => encode_command(call, result),
                }
            }

            fn visit_errors(&self, call: Call, errors: &mut Errors) {
                match self {
                    $(Response::$Api(response) => {
                        errors::visit::<message::$module::$Response>(call, response, errors)
                    })*
                    Response::Produce(response, _) => errors::visit(call, response, errors),
                    Response::Fetch(response, _) => errors::visit(call, response, errors),
                    Response::Command(result) => {
                        if let Err(error) = &**result {
                            errors.add(call.key, error.code_in(ApiKey(call.key)).0);
                        }
                    }
                }
            }
        }
    };
}

sordini_wire::with_api_messages!(responses);

impl From<ProduceResponse> for Response {
    fn from(response: ProduceResponse) -> Response {
        Response::Produce(response, Vec::new())
    }
}

impl Response {
    /// Sends the response, or closes the connection if the wire format cannot hold it.
    pub fn reply(&self, call: Call) -> Reply {
        match self.try_encode(call) {
            Ok(body) => Reply::Answer(body),
            Err(why) => Reply::Close(format!("its response cannot be encoded: {why}")),
        }
    }

    /// The frame of a response that quotes no client or operator.
    pub fn encode(&self, call: Call) -> Body {
        self.try_encode(call).expect("our own strings are short")
    }

    /// Whether it is a lookup that has found no leader for something.
    pub fn lacks_leader(&self) -> bool {
        let absent = ErrorCode::COORDINATOR_NOT_AVAILABLE.0;
        match self {
            Response::Metadata(response) => {
                response.topics.iter().flat_map(|t| &t.partitions).any(|p| p.leader_id < 0)
            }
            Response::FindCoordinator(response) => {
                response.error_code == absent
                    || response.coordinators.iter().any(|one| one.error_code == absent)
            }
            _ => false,
        }
    }
}

/// Encodes a response as a frame. `files` are the parts that the message names by their token.
fn encode<M: Message>(call: Call, message: &M, files: &[Part]) -> Result<Body, EncodeError> {
    let mut out = begin_frame::<M>(call);
    message.encode(&mut out, call.version);
    end_frame(out, files)
}

fn encode_command(call: Call, result: &CommandResult) -> Result<Body, EncodeError> {
    // Commands and their carriers are flexible in all versions, so they have the same header.
    let mut out = begin_frame::<message::commands::DescribeStoreResponse>(call);
    commands::encode_response(result, ApiKey(call.key), call.version, &mut out);
    end_frame(out, &[])
}

/// A frame with the header of a response.
pub(crate) fn begin_frame<M: Message>(call: Call) -> Writer {
    let mut out = Writer::frame();
    out.i32(call.correlation);
    // The header of ApiVersions stays at version 0: the client does not know yet what the broker
    // speaks.
    if M::FLEXIBLE <= call.version && call.key != ApiKey::API_VERSIONS.0 {
        out.uvarint(0);
    }
    out
}

/// The parts of a frame, with `files` in place of their tokens.
pub(crate) fn end_frame(out: Writer, files: &[Part]) -> Result<Body, EncodeError> {
    let mut parts: SmallVec<[Part; 2]> = SmallVec::new();
    for part in out.try_finish()? {
        parts.push(match part {
            primitive::Part::Bytes(bytes) => Part::Memory(bytes),
            primitive::Part::External { token, .. } => files[token as usize].clone(),
        });
    }
    Ok(Body { parts })
}

// A response moves by value into the table of waiting requests, and out of it.
const _: () = assert!(size_of::<Response>() <= 128);

/// How a request ends.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // nearly always a response
pub enum Reply {
    /// With an encoded response.
    Answer(Body),
    /// Without one (acks=0).
    Silence,
    /// With its connection, for this reason.
    Close(String),
}

/// Kafka's error code for a failed read.
pub fn read_error_code(why: ReadError) -> ErrorCode {
    match why {
        ReadError::UnknownPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ReadError::UnknownTopicId => ErrorCode::UNKNOWN_TOPIC_ID,
        ReadError::FencedEpoch => ErrorCode::FENCED_LEADER_EPOCH,
        ReadError::UnknownEpoch => ErrorCode::UNKNOWN_LEADER_EPOCH,
        ReadError::OutOfRange => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReadError::Storage => ErrorCode::KAFKA_STORAGE_ERROR,
        ReadError::NotLeader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ReadError::TimedOut => ErrorCode::REQUEST_TIMED_OUT,
        ReadError::Denied => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    }
}
