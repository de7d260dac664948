//! Fetch: errors that keep the client's and the broker's view of a session (KIP-227) in step.
//!
//! The broker always gets the request, since that advances the session's epoch and has no other
//! effect. A client that is denied records keeps its offset, so it gets them the next time.

use super::frame::{Decoded, Files, Request};
use super::partitions::{complete, select, set};
use super::scope::{Scope, TopicKey};
use super::share::ShareSession;
use sordini_btree::BTreeSet;
use sordini_core::seam::{Body, Part};
use sordini_wire::batch::Header;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse, PartitionData};
use sordini_wire::primitive::{DecodeError, Records, RecordsPart};

/// The first version with sessions and a top-level error.
const SESSIONS: i16 = 7;
/// The errors of a session as a whole, after which the client starts a new one.
const SESSION_ERRORS: [ErrorCode; 3] = [
    ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
    ErrorCode::INVALID_FETCH_SESSION_EPOCH,
    ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR,
];

/// The fetch session of a connection. An incremental request names only what has changed.
#[derive(Default)]
pub struct FetchSession {
    id: i32,
    partitions: BTreeSet<(TopicKey, i32)>,
    /// Entries that an error replaced. The broker believes that the client has their watermarks,
    /// and does not repeat them.
    withheld: Vec<(TopicKey, PartitionData)>,
    /// The connection's share session.
    pub share: ShareSession,
}

impl FetchSession {
    /// Applies a request, and returns all partitions that it reads.
    pub(super) fn on_request(&mut self, mut request: FetchRequest) -> Vec<(TopicKey, i32)> {
        if request.session_epoch <= 0 || self.id == 0 || request.session_id != self.id {
            *self = FetchSession { share: std::mem::take(&mut self.share), ..Default::default() };
        }
        let named = select(&mut request.topics, |_| true).into_iter();
        self.partitions.extend(named.map(|(key, partition)| match key {
            TopicKey::Name(name) => (TopicKey::Name(name.detached()), partition),
            id => (id, partition),
        }));
        for forgotten in select(&mut request.forgotten_topics_data, |_| true) {
            self.partitions.remove(&forgotten);
        }
        self.partitions.iter().cloned().collect()
    }

    /// Follows the broker's response, and adds what was withheld from the previous one.
    pub fn on_response(&mut self, request: &Request, response: Body) -> Body {
        self.id = session_id(request, &response).unwrap_or(0);
        let mut withheld = std::mem::take(&mut self.withheld);
        withheld.retain(|(key, entry)| {
            self.id != 0 && self.partitions.contains(&(key.clone(), entry.partition_index))
        });
        if withheld.is_empty() {
            return response;
        }
        let Decoded { mut message, files } = decode(request, &response);
        complete(&mut message.responses, withheld);
        request.respond(&message, &files)
    }

    /// The broker's response with an error for the partitions in `scope`.
    pub(super) fn with_error(
        &mut self,
        request: &Request,
        response: &Body,
        scope: &Scope,
        code: ErrorCode,
    ) -> Body {
        let error_code = code.0;
        if request.version >= SESSIONS
            && (SESSION_ERRORS.contains(&code) || scope.topics.is_empty())
        {
            let failed = FetchResponse { error_code, ..Default::default() };
            return request.respond(&failed, &Files::default());
        }
        let Decoded { mut message, files } = decode(request, response);
        if message.error_code == 0 {
            let old = set(&mut message.responses, scope, |partition_index| PartitionData {
                partition_index,
                error_code,
                high_watermark: -1,
                records: Some(Records::empty()),
                ..Default::default()
            });
            // The broker repeats errors and records by itself.
            self.withheld.extend(old.into_iter().filter(|(_, entry)| {
                entry.error_code == 0 && entry.records.as_ref().is_none_or(Records::is_empty)
            }));
        }
        request.respond(&message, &files)
    }
}

/// Reads the session ID from the start of a response, without copying its records.
fn session_id(request: &Request, response: &Body) -> Result<i32, DecodeError> {
    let Some(Part::Memory(start)) = response.parts.first().filter(|_| request.version >= SESSIONS)
    else {
        return Ok(0);
    };
    let mut reader = request.response_reader(start)?;
    let (_throttle_time_ms, _error_code) = (reader.i32()?, reader.i16()?);
    reader.i32()
}

fn decode(request: &Request, response: &Body) -> Decoded<FetchResponse> {
    let mut decoded: Decoded<FetchResponse> = request.response(response);
    let entries = decoded.message.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
    for records in entries.filter_map(|entry| entry.records.as_mut()) {
        decoded.files.restore(records);
    }
    decoded
}

/// A request that the broker answers at once, as it does when a partition has an error.
pub fn without_wait(request: &Request) -> Request {
    request.with(&FetchRequest { max_wait_ms: 0, ..request.message() })
}

/// The partitions for which a response has records, as opposed to nothing or only markers.
pub fn returned(request: &Request, response: &Body) -> BTreeSet<(TopicKey, i32)> {
    let has_any = |entry: &mut PartitionData| entry.records.as_ref().is_some_and(has_records);
    select(&mut decode(request, response).message.responses, has_any).into_iter().collect()
}

pub(super) fn has_records(records: &Records) -> bool {
    records.parts.iter().any(|part| match part {
        RecordsPart::Bytes(bytes) => has_data_batch(bytes),
        RecordsPart::External { .. } => true,
    })
}

fn has_data_batch(mut batches: &[u8]) -> bool {
    while let Ok(Some(header)) = Header::peek(batches) {
        if !header.attributes().control() {
            return true;
        }
        batches = batches.get(header.size()..).unwrap_or_default();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::super::{Item, first_half};
    use super::*;
    use bytes::Bytes;
    use sordini_core::seam::{FileName, FileSlice, Generation, LogId, Offset};
    use sordini_wire::message::fetch::FetchableTopicResponse;
    use sordini_wire::primitive::Str;

    /// The version 12 request and response of a topic with three partitions, each of which has
    /// its records in a file whose position is the partition's number.
    fn fetch_from_files() -> (Request, Body) {
        let request = Request::parse(&Bytes::from_static(&[0, 1, 0, 12, 0, 0, 0, 7, 0, 0, 0]));
        let (request, mut files) = (request.unwrap(), Files::default());
        let partitions = (0..3).map(|partition_index| {
            let (at, len, base, next) = (partition_index as u64, 1000, Offset(0), Offset(1));
            let slice = FileSlice { file: FileName::Checkpoint, at, len, base, next };
            files.parts.push(Part::File {
                log: LogId(2),
                generation: Generation::default(),
                slice,
            });
            let mut records = Records::empty();
            records.push_external(partition_index as u32, len);
            PartitionData { partition_index, records: Some(records), ..Default::default() }
        });
        let (topic, partitions) = (Str::of("orders"), partitions.collect());
        let responses = vec![FetchableTopicResponse { topic, partitions, ..Default::default() }];
        let response = request.respond(&FetchResponse { responses, ..Default::default() }, &files);
        (request, response)
    }

    fn files(body: &Body) -> Vec<u64> {
        let position = |part: &Part| match part {
            Part::File { slice, .. } => Some(slice.at),
            _ => None,
        };
        body.parts.iter().filter_map(position).collect()
    }

    #[test]
    fn an_error_leaves_the_file_parts_of_other_partitions() {
        let (request, response) = fetch_from_files();
        let key = TopicKey::Name(Str::of("orders"));
        let item = Item { key: key.clone(), topic: None, partition: Some(1) };
        let (scope, code) = (Scope::new(vec![item], true, vec![], vec![]), ErrorCode(6));
        let failed = FetchSession::default().with_error(&request, &response, &scope, code);
        assert_eq!(files(&failed), [0, 2]);
        assert_eq!(returned(&request, &failed), [(key.clone(), 0), (key, 2)].into());
    }

    #[test]
    fn a_cut_ends_before_the_file_part_in_the_middle() {
        assert_eq!(files(&first_half(fetch_from_files().1)), [0]);
    }
}
