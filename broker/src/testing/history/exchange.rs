//! Follows one request to its response, for the log and the ledger.

use super::decode::{self, Request, Response, Topic};
use super::ledger::{Origin, Ticket};
use super::log::{LISTED_MAX, LogEntry, LogPartition};
use super::{History, IncomingRequest, State};
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_core::Shard;
use sordini_core::seam::Body;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Uuid;
use std::collections::HashMap;
use std::sync::Arc;

/// No API has such a version. After SaslHandshake v0, a password can look like a request header.
const VERSIONS_END: i16 = 32;

/// A logged request. If it is dropped undelivered, the client got no response.
pub(in crate::testing) struct Exchange {
    history: Arc<History>,
    line: u64,
    call: (ApiKey, i16),
    expects_response: bool,
    ticket: Ticket,
    is_hit: bool,
    /// The broker's own response.
    own: Option<Response>,
    /// The topics seen so far, by name and by ID: an injected response comes without a shard.
    topics: HashMap<(String, [u8; 16]), Topic>,
}

impl History {
    /// Logs a request, whose `body` follows its header.
    pub(in crate::testing) fn request(
        self: &Arc<History>,
        seen: &IncomingRequest<'_>,
        body: &Bytes,
        shard: &Shard,
    ) -> Exchange {
        let request = decode::request(seen.key, seen.version, body, shard);
        let request = request.unwrap_or(Request::Other);
        let (client, version) = match (0..VERSIONS_END).contains(&seen.version) {
            true => (seen.client, seen.version),
            false => ("", -1),
        };
        let names = seen.subject.topics.iter().take(LISTED_MAX);
        let mut names: Vec<String> = names.map(ToString::to_string).collect();
        names.sort();
        let mut topics = HashMap::new();
        for name in &names {
            remember(&mut topics, decode::resolve(shard, name, Uuid::ZERO));
        }
        let mut partitions = listed(&request);
        let truncated = partitions.len().max(seen.subject.topics.len()) > LISTED_MAX;
        partitions.truncate(LISTED_MAX);
        partitions.shrink_to_fit();

        let State { log, ledger } = &mut *self.lock();
        let ms = self.now_ms();
        let line = log.begin(LogEntry {
            ms,
            node: seen.node,
            client: client.to_owned(),
            api: seen.key.to_string(),
            version,
            topics: names,
            group: seen.subject.group.as_ref().map(ToString::to_string),
            transactional_id: seen.subject.transactional_id.as_ref().map(ToString::to_string),
            partitions,
            truncated,
            commit: if let Request::EndTxn { commit, .. } = request { Some(commit) } else { None },
            ..LogEntry::default()
        });
        let origin = Origin { line, client: client.into(), key: seen.key };
        Exchange {
            history: self.clone(),
            line,
            call: (seen.key, seen.version),
            expects_response: !seen.subject.has_no_response(),
            ticket: ledger.request(origin, seen, request, ms),
            is_hit: false,
            own: None,
            topics,
        }
    }
}

fn remember(topics: &mut HashMap<(String, [u8; 16]), Topic>, topic: Topic) -> Topic {
    topics.insert((String::new(), topic.1), topic.clone());
    topics.insert((topic.0.to_string(), [0; 16]), topic.clone());
    topic
}

/// The partitions of a request, and one more than a line lists if there are that many.
fn listed(request: &Request) -> Vec<LogPartition> {
    let at = |partition: &decode::Partition| LogPartition {
        topic: partition.topic.clone(),
        partition: partition.index,
        ..LogPartition::default()
    };
    match request {
        Request::Produce(batches) => (batches.iter().take(LISTED_MAX + 1))
            .map(|b| LogPartition { records: Some(b.records.len()), ..at(&b.partition) })
            .collect(),
        Request::Fetch { offsets, .. } | Request::Commit { offsets, .. } => {
            let offsets = offsets.iter().take(LISTED_MAX + 1);
            offsets.map(|(p, offset)| LogPartition { offset: Some(*offset), ..at(p) }).collect()
        }
        Request::Share(all) => (all.iter().take(LISTED_MAX + 1))
            .map(|(p, count)| LogPartition { acknowledged: Some(*count), ..at(p) })
            .collect(),
        Request::EndTxn { .. } | Request::Other => Vec::new(),
    }
}

fn error_name(code: i16) -> Option<&'static str> {
    (code != 0).then(|| ErrorCode(code).name())
}

/// Calls `change` with each result of a response and the line's entry for that partition.
fn merge(
    entry: &mut LogEntry,
    response: &Response,
    mut change: impl FnMut(&mut LogPartition, &decode::PartitionResult),
) {
    let known = entry.partitions.iter().enumerate();
    let known: BTreeMap<_, _> = known.map(|(at, p)| ((p.topic.clone(), p.partition), at)).collect();
    for result in &response.partitions {
        let (topic, partition) = (result.partition.topic.clone(), result.partition.index);
        let at = known.get(&(topic.clone(), partition)).copied();
        if at.is_none() && entry.partitions.len() >= LISTED_MAX {
            entry.truncated = true;
            continue;
        }
        let at = at.unwrap_or_else(|| {
            entry.partitions.push(LogPartition { topic, partition, ..LogPartition::default() });
            entry.partitions.len() - 1
        });
        change(&mut entry.partitions[at], result);
    }
}

impl Exchange {
    /// The fault with this number hit the request.
    pub fn hit(&mut self, fault: u64) {
        self.is_hit = true;
        let State { log, ledger } = &mut *self.history.lock();
        log.update(self.line, |entry| entry.fault = Some(fault));
        ledger.hit(&self.ticket, fault, self.history.now_ms());
    }

    /// The broker handled the request, and this frame is its own response.
    pub fn handled(&mut self, frame: &Body, shard: &Shard) {
        // A topic keeps the identity that it had in the request.
        let topics = &mut self.topics;
        let mut resolve = |name: &str, id: Uuid| match topics.get(&(name.to_owned(), id.0)) {
            Some(topic) => topic.clone(),
            None => remember(topics, decode::resolve(shard, name, id)),
        };
        let response = decode::response(self.call, frame, &mut resolve);
        let State { log, ledger } = &mut *self.history.lock();
        log.update(self.line, |entry| {
            entry.handled = true;
            let Some(response) = &response else { return };
            entry.errors = response.errors.iter().copied().filter_map(error_name).collect();
            merge(entry, response, |listed, result| {
                listed.error = error_name(result.error);
                if result.error == 0 && result.offset >= 0 {
                    listed.offset = Some(result.offset);
                    listed.end_offset = listed.records.map(|count| result.offset + count as i64);
                }
                if let Some(batches) = &result.batches {
                    let fetched = || ledger.fetch_offset(&self.ticket, &result.partition);
                    listed.offset = listed.offset.or_else(fetched).or(Some(batches.start));
                    listed.end_offset = Some(batches.end);
                }
            });
        });
        response.iter().for_each(|response| ledger.handled(&self.ticket, response));
        self.own = response;
    }

    /// This frame was sent to the client: the broker's response, or one that a fault changed.
    pub fn delivered(mut self, frame: &Body) {
        let own = self.own.take();
        let mut resolve = |name: &str, id: Uuid| {
            let known = self.topics.get(&(name.to_owned(), id.0)).cloned();
            known.unwrap_or_else(|| (name.into(), id.0))
        };
        let changed = self.is_hit.then(|| decode::response(self.call, frame, &mut resolve));
        let changed = changed.flatten();
        let State { log, ledger } = &mut *self.history.lock();
        log.update(self.line, |entry| {
            entry.delivered = true;
            let Some(changed) = &changed else { return };
            let errors = changed.errors.iter().copied().filter_map(error_name);
            entry.injected_errors = errors.filter(|name| !entry.errors.contains(name)).collect();
            merge(entry, changed, |listed, result| {
                listed.injected_error =
                    error_name(result.error).filter(|e| Some(*e) != listed.error);
            });
        });
        ledger.delivered(&self.ticket, &changed.or(own).unwrap_or_default(), self.history.now_ms());
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let State { log, ledger } = &mut *self.history.lock();
        log.update(self.line, |entry| entry.lost = self.expects_response && !entry.delivered);
        log.complete(self.line, self.history.now_ms());
        ledger.complete(&self.ticket);
    }
}
