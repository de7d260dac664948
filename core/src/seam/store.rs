//! The object store: the third device of the machine, beside disk and network.
//!
//! The adapter only moves bytes, and sends each request once. Timeouts, retries, concurrency and
//! the verification of reads belong to the core, so the simulated policy is the real one. Requests
//! complete in any order. One that has failed or timed out may still take effect, even after this
//! process has ended.

use bytes::Bytes;

/// The most keys in one [`StoreOk::Keys`].
pub const LIST_KEYS_MAX: usize = 1000;

/// A request with its identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreOp {
    /// Comes back in the completion. Unique within a process.
    pub id: u64,
    /// After this long the core ignores the completion, and the adapter should free the request.
    pub timeout_ms: u64,
    /// What to do.
    pub request: StoreRequest,
}

/// Keys are relative to the configured prefix. They consist of letters, digits and `-_./`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum StoreRequest {
    /// Stores the concatenation of `body`, atomically and durably.
    Put { key: String, body: Vec<Bytes> },
    /// The same, but fails with [`StoreErrorKind::Exists`] if the key has an object.
    Create { key: String, body: Vec<Bytes> },
    /// Reads `len` > 0 bytes at `at`, fewer at the end of the object, and none beyond it.
    Get { key: String, at: u64, len: u64 },
    /// Lists the first keys above `after` that begin with `prefix`, which ends with a slash.
    List { prefix: String, after: Option<String> },
    /// Deletes an object. Succeeds if there is none.
    Delete { key: String },
}

/// The result of a successful request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum StoreOk {
    /// A write or a deletion has taken effect.
    Done,
    /// What was read, unverified.
    Bytes(Bytes),
    /// Keys in ascending order; at least one if `has_more`.
    Keys { keys: Vec<String>, has_more: bool },
}

/// Why a request has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreErrorKind {
    /// The store says that the key of a [`StoreRequest::Get`] has no object.
    NotFound,
    /// A [`StoreRequest::Create`] has found an object.
    Exists,
    /// The request was rejected, and had no effect. Also if the bucket or directory is missing.
    Refused,
    /// The request may have taken effect, or may do so later.
    Unknown,
}

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct StoreError {
    /// What the core decides by.
    pub kind: StoreErrorKind,
    /// The cause, for people.
    pub detail: String,
}

impl StoreError {
    /// Whether the bucket, container or directory itself is gone. The public kinds are closed, so
    /// the remedy tells.
    pub fn is_store_gone(&self) -> bool {
        let remedies = ["create the bucket,", "create the container,", "; mount it"];
        self.kind == StoreErrorKind::Refused && remedies.iter().any(|r| self.detail.contains(r))
    }
}

/// The result of a request.
pub type StoreResult = Result<StoreOk, StoreError>;

/// The response to a [`StoreOp`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreCompletion {
    /// Its `id`.
    pub id: u64,
    /// Its result.
    pub result: StoreResult,
}
