//! Produce: what was stored, and requests without a response.

use super::frame::Request;
use super::partitions::select;
use super::scope::TopicKey;
use sordini_btree::BTreeSet;
use sordini_core::seam::Body;
use sordini_wire::message::produce::{ProduceRequest, ProduceResponse};

/// The partitions that accepted their records.
pub fn stored(request: &Request, response: &Body) -> BTreeSet<(TopicKey, i32)> {
    let mut response: ProduceResponse = request.response(response).message;
    select(&mut response.responses, |entry| entry.error_code == 0).into_iter().collect()
}

/// Whether a partition rejected its records.
pub fn has_errors(request: &Request, response: &Body) -> bool {
    let mut response: ProduceResponse = request.response(response).message;
    !select(&mut response.responses, |entry| entry.error_code != 0).is_empty()
}

/// A request with `acks=1` in place of `acks=0`, so that the broker says when it has handled it,
/// and with what result.
pub fn with_acks(request: &Request) -> Request {
    let mut message: ProduceRequest = request.message();
    (message.acks, message.timeout_ms) = (1, i32::MAX);
    request.with(&message)
}
