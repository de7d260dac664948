//! Adds the idle partitions of a [`Layout`] to the response of the others.
//!
//! Their entries differ in three numbers only, so they are written straight into the frame.

use super::fetch_response::push;
use crate::base::{Call, Needs};
use crate::fetch::TopicKey;
use crate::fetch::layout::Layout;
use crate::response::{Reply, Response, begin_frame, end_frame};
use crate::seam::{Body, Part};
use crate::waits::{Served, Waits};
use sordini_log::Offset;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::{FetchResponse, PartitionData};
use sordini_wire::primitive::{EncodeError, Records, Uuid, Writer};
use sordini_wire::table::{At, Wire};

/// The first version with log start offsets, and the first with an error code and a session.
const WITH_LOG_START: i16 = 5;
const WITH_SESSION: i16 = 7;
/// The bytes of a topic's entry without its partitions, if it is named by ID.
const TOPIC_BYTES: usize = 24;

/// The response for the targets of a fetch, and what it lacks.
pub(super) struct Partial<'a> {
    pub layout: &'a Layout,
    pub read_committed: bool,
    pub response: FetchResponse,
    pub files: Vec<Part>,
}

impl Partial<'_> {
    /// Sends the whole response, or returns it if it has to wait.
    pub(super) fn respond(self, waits: &mut Waits, call: Call, needs: Needs) -> Served {
        let is_plain = needs.is_empty() && self.response.node_endpoints.is_empty();
        let Some(Ok(body)) = is_plain.then(|| self.encode(call)) else {
            return Served::after(needs, self.complete());
        };
        sordini_log::cross_check!(is_same(&body, &self.complete().encode(call)));
        let response = Response::Fetch(self.response, Vec::new());
        waits.respond_encoded(call, &response, Reply::Answer(body));
        Served::Later
    }

    fn idle(&self, partition: i32, (high_watermark, log_start): (Offset, Offset)) -> PartitionData {
        PartitionData {
            partition_index: partition,
            high_watermark: high_watermark.wire(),
            last_stable_offset: high_watermark.wire(),
            log_start_offset: log_start.wire(),
            aborted_transactions: self.read_committed.then(Vec::new),
            records: Some(Records::empty()),
            ..PartitionData::default()
        }
    }

    fn read(&self) -> impl Iterator<Item = &PartitionData> {
        self.response.responses.iter().flat_map(|topic| &topic.partitions)
    }

    /// The whole response as a value.
    fn complete(&self) -> Response {
        let node_endpoints = self.response.node_endpoints.clone();
        let mut response = FetchResponse { node_endpoints, ..FetchResponse::default() };
        let mut read = self.read();
        for (topic, slots) in self.layout.topics() {
            for slot in slots {
                let data = match slot.idle {
                    Some(offsets) => self.idle(slot.partition, offsets),
                    None => read.next().expect("each target has an entry").clone(),
                };
                push(&mut response, topic, data, || slots.len());
            }
        }
        Response::Fetch(response, self.files.clone())
    }

    /// The frame of [`Self::complete`], which has no endpoints.
    fn encode(&self, call: Call) -> Result<Body, EncodeError> {
        let at = At::new(call.version, FetchResponse::FLEXIBLE);
        let has_log_start = call.version >= WITH_LOG_START;
        let mut template = Writer::new();
        self.idle(0, (Offset(0), Offset(0))).write(&mut template, at);
        let template = template.finish_joined();
        // What follows the index, the error code and the offsets.
        let rest = &template[4 + 2 + 8 * (2 + usize::from(has_log_start))..];
        let end_struct = |out: &mut Writer| {
            if at.flexible {
                out.uvarint(0);
            }
        };

        let mut out = begin_frame::<FetchResponse>(call);
        let (topics, slots) = (self.layout.topics().len(), self.layout.next_position());
        out.reserve(TOPIC_BYTES * (topics + 1) + template.len() * slots);
        out.i32(self.response.throttle_time_ms);
        if call.version >= WITH_SESSION {
            out.i16(self.response.error_code);
            out.i32(self.response.session_id);
        }
        out.length(Some(topics), at.flexible);
        let mut read = self.read();
        for (topic, slots) in self.layout.topics() {
            match topic {
                TopicKey::Name(name) => out.string(Some(name.as_str()), at.flexible),
                TopicKey::Id(id) => out.uuid(Uuid(id.0)),
            }
            out.length(Some(slots.len()), at.flexible);
            for slot in slots {
                let Some((high_watermark, log_start)) = slot.idle else {
                    read.next().expect("each target has an entry").write(&mut out, at);
                    continue;
                };
                out.i32(slot.partition);
                out.i16(0);
                out.i64(high_watermark.wire());
                out.i64(high_watermark.wire());
                if has_log_start {
                    out.i64(log_start.wire());
                }
                out.raw(rest);
            }
            end_struct(&mut out);
        }
        end_struct(&mut out);
        end_frame(out, &self.files)
    }
}

/// Whether two frames have the same bytes in memory, and their files at the same places.
fn is_same(one: &Body, other: &Body) -> bool {
    let is_same = |pair: (&Part, &Part)| match pair {
        (Part::Memory(one), Part::Memory(other)) => one == other,
        (one, other) => matches!((one, other), (Part::File { .. }, Part::File { .. })),
    };
    one.parts.len() == other.parts.len() && one.parts.iter().zip(&other.parts).all(is_same)
}
