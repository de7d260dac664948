//! The request log: the latest lines, within a bound on their number and their size.

use serde::Serialize;
use serde_json::Value;
use std::collections::VecDeque;
use std::sync::Arc;

const LINES_MAX: usize = 100_000;
const BYTES_MAX: usize = 64 << 20;
/// The most topics, and the most partitions, that one line lists.
pub(super) const LISTED_MAX: usize = 1000;

/// A line of the request log: a request, or an `event`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct LogEntry {
    /// The entry's number, starting at 1.
    pub line: u64,
    /// Milliseconds since the broker started.
    pub ms: u64,
    /// The node that received the request, or that the event names; else 0.
    pub node: i32,
    /// The client ID; empty for an event.
    pub client: String,
    /// The name of the API; empty for an event.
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
    /// That fault's `when` and `do`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<Value>,
    /// Whether the broker responded.
    pub handled: bool,
    /// Whether the client was sent a response.
    pub delivered: bool,
    /// Whether the client expected a response and will not get one.
    #[serde(skip_serializing_if = "is_false")]
    pub lost: bool,
    /// Whether the request is still in progress, so that this line will change.
    #[serde(skip_serializing_if = "is_false")]
    pub pending: bool,
    /// The line's position in the order in which lines were completed, starting at 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completion: Option<u64>,
    /// When it was completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_ms: Option<u64>,
    /// The partitions that were written, read, committed or looked up.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<LogPartition>,
    /// Whether topics or partitions beyond the first 1,000 are left out.
    #[serde(skip_serializing_if = "is_false")]
    pub truncated: bool,
    /// The errors in the broker's own response.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<&'static str>,
    /// The errors that a fault put into the response that the client was sent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub injected_errors: Vec<&'static str>,
    /// For EndTxn, whether it commits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<bool>,
    /// The kind of a line that is no request, such as `action` or `restart`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<String>,
    /// What happened in that event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Value>,
}

/// What a request did in one partition.
#[derive(Clone, Debug, Default, Serialize)]
pub struct LogPartition {
    /// The topic.
    #[serde(serialize_with = "shared_text")]
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The offset that was assigned to the first record, fetched from, committed or looked up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// The offset after the last one that was stored, fetched or acquired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_offset: Option<i64>,
    /// The number of records in a Produce request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records: Option<usize>,
    /// The number of offsets that a ShareFetch or ShareAcknowledge acknowledges.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<u64>,
    /// The broker's own error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<&'static str>,
    /// The error that a fault put in its place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub injected_error: Option<&'static str>,
}

pub(super) fn is_false(value: &bool) -> bool {
    !value
}

fn shared_text<S: serde::Serializer>(text: &Arc<str>, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(text)
}

impl LogEntry {
    /// About how much memory it takes.
    fn bytes(&self) -> usize {
        let texts = [&self.group, &self.transactional_id, &self.event].into_iter().flatten();
        let texts = texts.chain([&self.client, &self.api]).chain(&self.topics);
        let partitions = self.partitions.iter().map(|p| size_of_val(p) + p.topic.len());
        size_of::<LogEntry>()
            + texts.map(|text| size_of::<String>() + text.len()).sum::<usize>()
            + partitions.sum::<usize>()
            + self.details.as_ref().map_or(0, |details| 4 * details.to_string().len())
    }
}

#[derive(Default)]
pub(super) struct Log {
    /// Consecutive lines.
    entries: VecDeque<LogEntry>,
    bytes: usize,
    lines: u64,
    completions: u64,
}

impl Log {
    /// Appends a pending line and returns its number.
    pub fn begin(&mut self, entry: LogEntry) -> u64 {
        self.lines += 1;
        self.bytes += entry.bytes();
        self.entries.push_back(LogEntry { line: self.lines, pending: true, ..entry });
        self.trim();
        self.lines
    }

    /// Changes a line, unless it was dropped.
    pub fn update(&mut self, line: u64, change: impl FnOnce(&mut LogEntry)) {
        let index = line.checked_sub(self.dropped() + 1);
        if let Some(entry) = index.and_then(|index| self.entries.get_mut(index as usize)) {
            self.bytes -= entry.bytes();
            change(entry);
            self.bytes += entry.bytes();
            self.trim();
        }
    }

    pub fn complete(&mut self, line: u64, ms: u64) {
        self.completions += 1;
        let completion = Some(self.completions);
        self.update(line, |entry| {
            (entry.pending, entry.completion, entry.completed_ms) = (false, completion, Some(ms));
        });
    }

    fn trim(&mut self) {
        while (self.entries.len() > LINES_MAX || self.bytes > BYTES_MAX)
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
    }

    /// The number of the latest line.
    pub fn last_line(&self) -> u64 {
        self.lines
    }

    /// How many of the oldest lines are gone.
    fn dropped(&self) -> u64 {
        self.lines - self.entries.len() as u64
    }

    pub fn after(&self, line: u64) -> Vec<LogEntry> {
        self.entries.iter().skip(line.saturating_sub(self.dropped()) as usize).cloned().collect()
    }

    pub fn completed_after(&self, completion: u64) -> Vec<LogEntry> {
        let entries = self.entries.iter().filter(|entry| entry.completion > Some(completion));
        let mut entries: Vec<_> = entries.cloned().collect();
        entries.sort_by_key(|entry| entry.completion);
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_dropped_sooner_and_the_numbering_goes_on() {
        let mut log = Log::default();
        let long = || LogEntry { client: "c".repeat(1 << 20), ..LogEntry::default() };
        let first = log.begin(long());
        (0..99).for_each(|_| _ = log.begin(long()));
        log.complete(first, 0);
        log.complete(100, 0);
        assert_eq!((log.dropped(), log.after(0)[0].line), (37, 38));
        assert_eq!(log.after(98).iter().map(|entry| entry.line).collect::<Vec<_>>(), [99, 100]);
        assert_eq!(log.completed_after(0).len(), 1);
    }
}
