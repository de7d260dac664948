//! What happened on a test broker: the request log.

mod lag;
mod records;
mod scan;

pub use lag::{Lag, PartitionLag};
pub use records::{NewRecord, RecordQuery, StoredRecord};

use super::responses::Subject;
use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;
use sordini_core::Shard;
use sordini_core::seam::Body;
use sordini_wire::api::ApiKey;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// The request log keeps this many of the latest entries.
const LINES_MAX: usize = 100_000;

/// An incoming request.
pub(super) struct IncomingRequest<'a> {
    /// The node that received it.
    pub node: i32,
    /// The connection, which is unique until the node restarts.
    pub connection: u64,
    /// The client ID.
    pub client: &'a str,
    /// The API.
    pub key: ApiKey,
    /// The API version.
    pub version: i16,
    /// The resources that it names.
    pub subject: &'a Subject,
}

/// An entry of the request log.
#[derive(Clone, Debug, Default, Serialize)]
pub struct LogEntry {
    /// The entry's number, starting at 1.
    pub line: u64,
    /// Milliseconds since the broker started.
    pub ms: u64,
    /// The node that received the request.
    pub node: i32,
    /// The client ID.
    pub client: String,
    /// The name of the API.
    pub api: String,
    /// The API version.
    pub version: i16,
    /// The topics that the request names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
    /// The group ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The transactional ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// The fault that hit it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<u64>,
    /// Whether the broker responded.
    pub handled: bool,
    /// Whether the client was sent a response.
    pub delivered: bool,
    /// The connection of the request.
    pub connection: u64,
    /// The kind of a line that is no request, such as `action` or `restart`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<String>,
    /// What happened in that event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Value>,
}

/// The request log of all nodes of a test broker.
pub struct History {
    started: Instant,
    log: Mutex<VecDeque<LogEntry>>,
}

/// A logged request. If it is dropped undelivered, the client got no response.
pub(super) struct Exchange {
    history: Arc<History>,
    line: u64,
}

impl History {
    pub(super) fn new() -> History {
        History { started: Instant::now(), log: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<LogEntry>> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs a request, whose `body` follows its header.
    pub(super) fn request(
        self: &Arc<History>,
        seen: &IncomingRequest<'_>,
        _body: &Bytes,
        _shard: &Shard,
    ) -> Exchange {
        let mut topics: Vec<String> = seen.subject.topics.iter().map(ToString::to_string).collect();
        topics.sort();
        let line = self.push(LogEntry {
            node: seen.node,
            connection: seen.connection,
            client: seen.client.to_owned(),
            api: seen.key.to_string(),
            version: seen.version,
            topics,
            group: seen.subject.group.as_ref().map(ToString::to_string),
            transactional_id: seen.subject.transactional_id.as_ref().map(ToString::to_string),
            ..LogEntry::default()
        });
        Exchange { history: self.clone(), line }
    }

    /// Logs something that is no request, such as an `action` or a `restart`.
    pub fn event(&self, kind: &str, details: Value) {
        let (event, details) = (Some(kind.to_owned()), Some(details));
        self.push(LogEntry {
            event,
            details,
            handled: true,
            delivered: true,
            ..Default::default()
        });
    }

    fn push(&self, entry: LogEntry) -> u64 {
        let mut log = self.lock();
        let line = log.back().map_or(1, |last| last.line + 1);
        log.push_back(LogEntry { line, ms: self.started.elapsed().as_millis() as u64, ..entry });
        if log.len() > LINES_MAX {
            log.pop_front();
        }
        line
    }

    /// The log entries with a number above `after`.
    pub fn log(&self, after: u64) -> Vec<LogEntry> {
        self.lock().iter().filter(|line| line.line > after).cloned().collect()
    }
}

impl Exchange {
    fn update(&self, change: impl FnOnce(&mut LogEntry)) {
        let mut log = self.history.lock();
        if let Ok(at) = log.binary_search_by_key(&self.line, |entry| entry.line) {
            change(&mut log[at]);
        }
    }

    /// The fault with this number hit the request.
    pub fn hit(&mut self, fault: u64) {
        self.update(|entry| entry.fault = Some(fault));
    }

    /// The broker handled the request, and this frame is its own response.
    pub fn handled(&mut self, _response: &Body, _shard: &Shard) {
        self.update(|entry| entry.handled = true);
    }

    /// This frame was sent to the client: the broker's response, or one that a fault changed.
    pub fn delivered(self, _response: &Body) {
        self.update(|entry| entry.delivered = true);
    }
}
