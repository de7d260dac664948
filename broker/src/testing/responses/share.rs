//! ShareFetch and ShareAcknowledge: errors that keep the client's and the broker's view of a share
//! session (KIP-932) in step.
//!
//! The broker always gets the request, which advances the session's epoch. Before that, a failing
//! partition loses its acknowledgements, and leaves the session for this one fetch, so that no
//! record is locked for a client that does not get it.

use super::fetch::has_records;
use super::frame::{Decoded, Files, Request};
use super::partitions::{complete, remove, select, set};
use super::scope::{Scope, TopicKey};
use sordini_btree::BTreeSet;
use sordini_core::seam::Body;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::share_acknowledge::{
    self, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use sordini_wire::message::share_fetch::{
    FetchPartition, FetchTopic, PartitionData, ShareFetchRequest, ShareFetchResponse,
};

/// The errors of a request as a whole.
const REQUEST_ERRORS: [ErrorCode; 4] = [
    ErrorCode::SHARE_SESSION_NOT_FOUND,
    ErrorCode::INVALID_SHARE_SESSION_EPOCH,
    ErrorCode::SHARE_SESSION_LIMIT_REACHED,
    ErrorCode::GROUP_AUTHORIZATION_FAILED,
];

type Partitions = BTreeSet<(TopicKey, i32)>;

/// Whether a ShareFetch reports this error only for acknowledgements.
pub fn concerns_acknowledgements(code: ErrorCode) -> bool {
    [ErrorCode::INVALID_RECORD_STATE, ErrorCode::REQUEST_TIMED_OUT].contains(&code)
}

/// The partitions for which a request has acknowledgements.
pub fn acknowledged(topics: &mut [FetchTopic]) -> Vec<(TopicKey, i32)> {
    select(topics, |entry| !entry.acknowledgement_batches.is_empty())
}

/// The share session of a connection. A request names only what has changed.
#[derive(Default)]
pub struct ShareSession {
    /// The partitions as the client knows them.
    partitions: Partitions,
    /// Those that an error has taken out of the broker's session.
    withheld: Partitions,
}

impl ShareSession {
    /// Applies a request, and returns all partitions that it reads or acknowledges.
    pub(super) fn on_request(&mut self, mut request: ShareFetchRequest) -> Vec<(TopicKey, i32)> {
        if request.share_session_epoch == 0 {
            *self = ShareSession::default();
        }
        self.partitions.extend(select(&mut request.topics, |_| true));
        for forgotten in select(&mut request.forgotten_topics_data, |_| true) {
            self.partitions.remove(&forgotten);
            self.withheld.remove(&forgotten);
        }
        let mut all = self.partitions.clone();
        all.extend(acknowledged(&mut request.topics));
        all.into_iter().collect()
    }

    /// What the broker gets of a request, given the error that has hit it.
    pub fn for_broker(&mut self, request: &Request, error: Option<(&Scope, ErrorCode)>) -> Request {
        if request.key == ApiKey::SHARE_ACKNOWLEDGE {
            let Some((scope, code)) = error else { return request.clone() };
            let mut message: ShareAcknowledgeRequest = request.message();
            match fails_whole(scope, code) {
                true => message.topics.clear(),
                false => _ = remove(&mut message.topics, scope),
            }
            return request.with(&message);
        }
        if error.is_none() && self.withheld.is_empty() {
            return request.clone();
        }
        let mut message: ShareFetchRequest = request.message();
        // A request that renews locks or closes the session fetches nothing.
        let fetches = !message.is_renew_ack && message.share_session_epoch >= 0;
        if fetches {
            let entry = |partition_index| FetchPartition { partition_index, ..Default::default() };
            let withheld = std::mem::take(&mut self.withheld).into_iter();
            complete(&mut message.topics, withheld.map(|(key, index)| (key, entry(index))));
        }
        let Some((scope, code)) = error else { return request.with(&message) };
        let fails = |key: &TopicKey, index| fails_whole(scope, code) || scope.contains(key, index);
        let keeps_fetching = concerns_acknowledgements(code);
        for topic in &mut message.topics {
            let key = TopicKey::Id(topic.topic_id);
            topic.partitions.retain_mut(|entry| {
                let has_failed = fails(&key, entry.partition_index);
                entry.acknowledgement_batches.retain(|_| !has_failed);
                !has_failed || keeps_fetching
            });
        }
        message.topics.retain(|topic| !topic.partitions.is_empty());
        if fetches && !keeps_fetching {
            let failing = self.partitions.iter().filter(|(key, index)| fails(key, *index));
            self.withheld = failing.cloned().collect();
            if message.share_session_epoch > 0 {
                complete(&mut message.forgotten_topics_data, self.withheld.iter().cloned());
            }
        }
        request.with(&ShareFetchRequest { max_wait_ms: 0, ..message })
    }
}

/// Whether nothing of a request succeeds.
pub fn fails_whole(scope: &Scope, code: ErrorCode) -> bool {
    REQUEST_ERRORS.contains(&code) || scope.topics.is_empty()
}

/// The broker's response with an error for the partitions in `scope`.
pub(super) fn with_error(
    request: &Request,
    response: &Body,
    scope: &Scope,
    code: ErrorCode,
) -> Body {
    let (error_code, none) = (code.0, Files::default());
    match (request.key == ApiKey::SHARE_FETCH, fails_whole(scope, code)) {
        (true, true) => {
            request.respond(&ShareFetchResponse { error_code, ..Default::default() }, &none)
        }
        (false, true) => {
            request.respond(&ShareAcknowledgeResponse { error_code, ..Default::default() }, &none)
        }
        (true, false) => fetch_with_error(request, response, scope, code),
        (false, false) => {
            let mut message: ShareAcknowledgeResponse = request.response(response).message;
            if message.error_code == 0 {
                set(&mut message.responses, scope, |partition_index| {
                    let mut entry = share_acknowledge::PartitionData::default();
                    (entry.current_leader.leader_id, entry.current_leader.leader_epoch) = (-1, -1);
                    share_acknowledge::PartitionData { partition_index, error_code, ..entry }
                });
            }
            request.respond(&message, &none)
        }
    }
}

fn fetch_with_error(request: &Request, response: &Body, scope: &Scope, code: ErrorCode) -> Body {
    let Decoded { mut message, files } = decode(request, response);
    if message.error_code != 0 {
        return response.clone();
    }
    let empty = |partition_index| PartitionData { partition_index, ..Default::default() };
    let failing = scope.topics.iter().flat_map(|(key, all)| all.iter().map(move |i| (key, *i)));
    complete(&mut message.responses, failing.map(|(key, index)| (key.clone(), empty(index))));
    let acknowledged = acknowledged(&mut request.message::<ShareFetchRequest>().topics);
    let acknowledged = Partitions::from_iter(acknowledged);
    for topic in &mut message.responses {
        let key = TopicKey::Id(topic.topic_id);
        for entry in topic.partitions.iter_mut().filter(|p| scope.contains(&key, p.partition_index))
        {
            if !concerns_acknowledgements(code) {
                *entry = PartitionData { error_code: code.0, ..empty(entry.partition_index) };
            }
            if acknowledged.contains(&(key.clone(), entry.partition_index)) {
                (entry.acknowledge_error_code, entry.acknowledge_error_message) = (code.0, None);
            }
            (entry.current_leader.leader_id, entry.current_leader.leader_epoch) = (-1, -1);
        }
    }
    request.respond(&message, &files)
}

fn decode(request: &Request, response: &Body) -> Decoded<ShareFetchResponse> {
    let mut decoded: Decoded<ShareFetchResponse> = request.response(response);
    for entry in decoded.message.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
        decoded.files.restore(&mut entry.records);
    }
    decoded
}

/// The partitions in which a ShareFetch has acquired records.
pub fn acquired(request: &Request, response: &Body) -> Partitions {
    let has_acquired = |entry: &mut PartitionData| {
        !entry.acquired_records.is_empty() && has_records(&entry.records)
    };
    select(&mut decode(request, response).message.responses, has_acquired).into_iter().collect()
}
