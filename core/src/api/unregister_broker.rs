//! UnregisterBroker (key 64, version 0): a node that is gone leaves the cluster for good (KIP-631).
//!
//! Refused: a node that nobody knows (BROKER_ID_NOT_REGISTERED), one that is still there, and one
//! that has replicas yet (INVALID_REQUEST): they would be missing. Offline partitions with
//! `unclean.leader.election.enable` do not count.

use super::refusal::Refusal;
use crate::acl::Operation;
use crate::metadata::NodeId;
use crate::metadata::draft::Admin;
use crate::metadata::members::LeaveError;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};

/// The answer to a request.
pub fn answer(
    admin: &mut Admin<'_>,
    request: &UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let allowed = Refusal::unless_cluster(admin.rights(), Operation::Alter);
    let done = allowed.and_then(|()| Ok(admin.remove_node(NodeId(request.broker_id))?));
    UnregisterBrokerResponse {
        error_code: done.as_ref().map_or_else(|why| why.code.0, |()| 0),
        error_message: done.err().and_then(|why| why.text()),
        ..UnregisterBrokerResponse::default()
    }
}

impl From<LeaveError> for Refusal {
    fn from(why: LeaveError) -> Refusal {
        let code = match why {
            LeaveError::Unknown(_) => ErrorCode::BROKER_ID_NOT_REGISTERED,
            LeaveError::Alive(_) | LeaveError::Needed { .. } => ErrorCode::INVALID_REQUEST,
        };
        Refusal::new(code, why.to_string())
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::unregister_broker::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 0, CLUSTER_DENIED, &UnregisterBrokerRequest::default())]
    }
}
