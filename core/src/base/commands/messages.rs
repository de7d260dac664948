//! Each command as an API of its own.

use super::convert::Convert;
use super::{BalanceRequest, MirrorCommand, StoreCommand};
use super::{Command, CommandReply, CommandRequest, Fields};
use bytes::Bytes;
use sordini_wire::api::ApiKey;
use sordini_wire::message::{Message, commands as wire};
use sordini_wire::primitive::{DecodeError, Reader, Writer};

/// A row has the two messages, the request's fields, and the command that those make. The command
/// serves as a pattern and as an expression.
macro_rules! commands {
    ($(
        $Request:ident $Response:ident [$($field:ident)* $(; $secret:ident)?]
        $Family:ident $(($($command:tt)*))?;
    )*) => {
        impl Command {
            /// Its own API, whose name it also has in the audit log.
            #[allow(unused_variables)]
            pub fn key(&self) -> ApiKey {
                match self {
                    $(Command::$Family $(($($command)*))? => ApiKey(wire::$Request::API_KEY),)*
                }
            }
        }

        impl CommandRequest {
            /// Decodes the body of a request. None if it is no known command.
            pub(crate) fn decode(
                api: ApiKey,
                version: i16,
                body: &mut Reader,
            ) -> Result<Option<CommandRequest>, DecodeError> {
                $(if api.0 == wire::$Request::API_KEY {
                    let sent = wire::$Request::decode(body, version)?;
                    $(let Some($field) = Convert::from_wire(sent.$field) else { return Ok(None) };)*
                    let command = Command::$Family $(($($command)*))?;
                    let request = CommandRequest::new(command, None, sent.timeout_ms);
                    $(let request = CommandRequest { $secret: sent.$secret, ..request };)?
                    return Ok(Some(request));
                })*
                Ok(None)
            }
        }

        pub(super) fn encode_request(request: &CommandRequest, version: i16) -> Bytes {
            match &request.command {$(
                Command::$Family $(($($command)*))? => wire::$Request {
                    timeout_ms: request.timeout_ms,
                    $($field: Convert::to_wire($field),)*
                    $($secret: request.$secret.clone(),)?
                    unknown_tags: Default::default(),
                }
                .to_bytes(version),
            )*}
        }

        pub(super) fn encode_response(
            Fields { error_code, error_message, reply }: Fields<&CommandReply>,
            api: ApiKey,
            version: i16,
            out: &mut Writer,
        ) {
            $(if api.0 == wire::$Response::API_KEY {
                let result = match reply {
                    Some(CommandReply::$Family(reply)) => Some(Convert::to_wire(reply)),
                    _ => None,
                };
                let response =
                    wire::$Response { error_code, error_message, result, ..Default::default() };
                return response.encode(out, version);
            })*
            unreachable!("{api} has a row in the API table, but no command");
        }

        pub(super) fn decode_response(
            api: ApiKey,
            version: i16,
            body: &mut Reader,
        ) -> Result<Fields<CommandReply>, DecodeError> {
            $(if api.0 == wire::$Response::API_KEY {
                let wire::$Response { error_code, error_message, result, .. } =
                    wire::$Response::decode(body, version)?;
                let reply = result.and_then(Convert::from_wire).map(CommandReply::$Family);
                return Ok(Fields { error_code, error_message, reply });
            })*
            Ok(Fields { error_code: 0, error_message: None, reply: None })
        }
    };
}

commands! {
    DescribeMirrorsRequest DescribeMirrorsResponse [] DescribeMirrors;
    CreateMirrorRequest CreateMirrorResponse [name source throttle_bytes without; credentials]
        Mirror(MirrorCommand::Create { name, source, throttle_bytes, without });
    UpdateMirrorRequest UpdateMirrorResponse [name source throttle_bytes; credentials]
        Mirror(MirrorCommand::Update { name, source, throttle_bytes });
    DeleteMirrorRequest DeleteMirrorResponse [name]
        Mirror(MirrorCommand::Delete { name });
    StartMirrorRequest StartMirrorResponse [name patterns]
        Mirror(MirrorCommand::Start { name, patterns });
    PauseMirrorRequest PauseMirrorResponse [name patterns]
        Mirror(MirrorCommand::Pause { name, patterns });
    ResumeMirrorRequest ResumeMirrorResponse [name patterns skips]
        Mirror(MirrorCommand::Resume { name, patterns, skips });
    StopMirrorRequest StopMirrorResponse [name patterns is_forced cutover_timeout_ms confirmed]
        Mirror(MirrorCommand::Stop {
            name, patterns, is_forced, timeout_ms: cutover_timeout_ms, confirmed
        });
    FenceTopicsRequest FenceTopicsResponse [topics by attempt]
        Mirror(MirrorCommand::Fence { topics, by, attempt });
    UnfenceTopicsRequest UnfenceTopicsResponse [topics by attempt]
        Mirror(MirrorCommand::Unfence { topics, by, attempt });
    ReleaseMirrorRequest ReleaseMirrorResponse [name patterns]
        Mirror(MirrorCommand::Release { name, patterns });
    AdoptTopicsRequest AdoptTopicsResponse [name topics]
        Mirror(MirrorCommand::Adopt { name, topics });
    SetMirrorExclusionsRequest SetMirrorExclusionsResponse [name without]
        Mirror(MirrorCommand::Omit { name, without });
    AssumeOpenSourceRequest AssumeOpenSourceResponse [name]
        Mirror(MirrorCommand::AssumeOpen { name });
    DescribeStoreRequest DescribeStoreResponse [] DescribeStore;
    PlanStoreMoveRequest PlanStoreMoveResponse []
        Store(StoreCommand::PlanMove);
    PlanStoreCleanRequest PlanStoreCleanResponse []
        Store(StoreCommand::PlanClean);
    PollStoreJobRequest PollStoreJobResponse [job]
        Store(StoreCommand::Poll { job });
    ExecuteStoreJobRequest ExecuteStoreJobResponse [job local_starts]
        Store(StoreCommand::Execute { job, local_starts });
    SkipChunkRequest SkipChunkResponse [topic partition offset key force]
        Store(StoreCommand::Skip { topic, partition, offset, key, force });
    DescribeBalancerRequest DescribeBalancerResponse []
        Balance(BalanceRequest::Status);
    DescribeBalanceHistoryRequest DescribeBalanceHistoryResponse []
        Balance(BalanceRequest::History);
    ExplainBalanceRequest ExplainBalanceResponse [what_if]
        Balance(BalanceRequest::Explain(what_if));
    PollBalancePlanRequest PollBalancePlanResponse [job]
        Balance(BalanceRequest::Poll { job });
}
