//! ShareAcknowledge (key 79, versions 1-2): acknowledges records, or closes a session (KIP-932).
//!
//! 2: renewal of locks (KIP-1222).
//!
//! The response waits for the commit. Rejected for a partition, which then does not change:
//! malformed ranges (INVALID_REQUEST), and a record that the member does not hold
//! (INVALID_RECORD_STATE).

use super::Stop;
use super::refusal::Refusal;
use super::share_fetch::{acknowledgements, acknowledging, deliver, session};
use crate::base::Call;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    request: ShareAcknowledgeRequest,
) -> Result<Served, Stop> {
    let served = session(node, ctx, &request.group_id, &request.member_id).and_then(|session| {
        if request.share_session_epoch == 0 {
            return Err(Refusal::bare(ErrorCode::INVALID_SHARE_SESSION_EPOCH));
        }
        let (session, acks) =
            ((session, request.share_session_epoch), acknowledgements(&request.topics));
        deliver(node, ctx, acknowledging(call, session, acks, request.is_renew_ack))
    });
    Ok(served.unwrap_or_else(|why| {
        let (error_code, error_message) = (why.code.0, why.text());
        Served::now(ShareAcknowledgeResponse { error_code, error_message, ..Default::default() })
    }))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;

    pub fn cases() -> Vec<Case> {
        let fetch = share_fetch(1);
        let request = super::ShareAcknowledgeRequest {
            group_id: fetch.group_id,
            member_id: fetch.member_id,
            share_session_epoch: 1,
            topics: fetch.topics,
            ..Default::default()
        };
        vec![case(0, 2, GROUP_DENIED, &request), case(1, 2, TOPIC_DENIED, &request)]
    }
}
