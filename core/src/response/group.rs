//! JoinGroup and SyncGroup responses, which a coordinator completes after their handlers return.

use crate::group::Refusal;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::join_group::JoinGroupResponse;
use sordini_wire::message::sync_group::SyncGroupResponse;
use sordini_wire::primitive::Str;

/// From this version on, a protocol that there is not is null.
const NULL_PROTOCOL: i16 = 7;

/// The JoinGroup response for a member.
pub fn join_response(
    version: i16,
    member: Str,
    done: Result<JoinGroupResponse, Refusal>,
) -> JoinGroupResponse {
    done.unwrap_or_else(|why| join_error(version, member, why.into()))
}

/// A JoinGroup response with an error.
pub fn join_error(version: i16, member_id: Str, code: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code: code.0,
        protocol_name: (version < NULL_PROTOCOL).then_some(Str::EMPTY),
        member_id,
        ..JoinGroupResponse::default()
    }
}

/// The SyncGroup response for a member.
pub fn sync_response(done: Result<SyncGroupResponse, Refusal>) -> SyncGroupResponse {
    done.unwrap_or_else(|why| sync_error(why.into()))
}

/// A SyncGroup response with an error.
pub fn sync_error(code: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse { error_code: code.0, ..SyncGroupResponse::default() }
}

impl From<Refusal> for ErrorCode {
    fn from(why: Refusal) -> ErrorCode {
        match why {
            Refusal::NotCoordinator => ErrorCode::NOT_COORDINATOR,
            Refusal::NotAvailable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            Refusal::Loading => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            Refusal::NotFound => ErrorCode::GROUP_ID_NOT_FOUND,
            Refusal::NotEmpty => ErrorCode::NON_EMPTY_GROUP,
            Refusal::UnknownMember => ErrorCode::UNKNOWN_MEMBER_ID,
            Refusal::Fenced => ErrorCode::FENCED_INSTANCE_ID,
            Refusal::Generation => ErrorCode::ILLEGAL_GENERATION,
            Refusal::Rebalancing => ErrorCode::REBALANCE_IN_PROGRESS,
            Refusal::Protocol => ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
            Refusal::IdRequired => ErrorCode::MEMBER_ID_REQUIRED,
            Refusal::Full => ErrorCode::GROUP_MAX_SIZE_REACHED,
            Refusal::MemberEpoch => ErrorCode::FENCED_MEMBER_EPOCH,
            Refusal::StaleEpoch => ErrorCode::STALE_MEMBER_EPOCH,
            Refusal::InstanceTaken => ErrorCode::UNRELEASED_INSTANCE_ID,
            Refusal::Capped => ErrorCode::POLICY_VIOLATION,
            Refusal::TooLarge => ErrorCode::RECORD_LIST_TOO_LARGE,
            Refusal::Invalid => ErrorCode::INVALID_REQUEST,
            Refusal::Version => ErrorCode::UNSUPPORTED_VERSION,
        }
    }
}
