//! The source clusters of mirrors, and the file with their credentials: the fourth device.
//!
//! The adapter connects, encrypts and authenticates, so no event has a proof or a token. It sends
//! each request once, and completes every operation. Retries belong to the core.

use super::Hidden;
use bytes::Bytes;

/// A request with its identity.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceOp {
    /// Comes back in the completion. No other operation in flight has it.
    pub id: u64,
    pub request: SourceRequest,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceRequest {
    /// Sends a Kafka request.
    Call(SourceCall),
    /// Reads the credentials that were stored last.
    Load,
    /// Replaces them, atomically and durably.
    Store(Vec<Credentials>),
}

/// A Kafka request. Those with the same mirror, lane and address share a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceCall {
    pub mirror: String,
    pub lane: u8,
    /// `HOST:PORT`.
    pub address: String,
    /// Client properties, as a JSON object; none for plaintext without authentication.
    pub credentials: Option<Hidden>,
    pub key: i16,
    pub version: i16,
    /// Without its header.
    pub body: Bytes,
    /// After so long without a byte of the response, the adapter gives up.
    pub timeout_ms: u64,
    /// The longest response that is read.
    pub response_bytes_max: u64,
}

/// The client properties for one source.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Credentials {
    pub id: u64,
    pub properties: Hidden,
}

impl Credentials {
    pub fn new(id: u64, properties: Bytes) -> Credentials {
        Credentials { id, properties: Hidden(properties) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceResult {
    /// A response without its header. `is_first`: it is the first of its connection.
    Response {
        body: Bytes,
        is_first: bool,
    },
    Loaded(Vec<Credentials>),
    Stored,
    /// Why, for people. A call may still have taken effect.
    Failed(String),
    /// The call was not sent, since the broker serves only these versions; none if `max < min`.
    Unsupported {
        min: i16,
        max: i16,
    },
    /// The broker has rejected the login or the TLS handshake, as it probably will again.
    Rejected(String),
}

/// The result of a [`SourceOp`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceCompletion {
    pub id: u64,
    pub result: SourceResult,
}

impl SourceCompletion {
    pub fn new(id: u64, result: SourceResult) -> SourceCompletion {
        SourceCompletion { id, result }
    }
}
