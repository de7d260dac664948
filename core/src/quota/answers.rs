//! What answers say of quotas: `throttle_time_ms`, how long a client is held back.
//!
//! It is known only when an answer leaves, which is a frame by then. Nearly always the field is the
//! first of the message: its place follows from the table of the fields. In the responses about
//! delegation tokens it is the last.

use crate::seam::{Body, Part};
use bytes::{Bytes, BytesMut};
use sordini_wire::api::{ApiKey, response_header_version};
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::message::{Descriptor, MESSAGES, Message};
use sordini_wire::primitive::{Reader, Writer};
use sordini_wire::table::schema::Type;

/// Bytes before the header of an answer: the length of its frame, and the number of the request.
const HEAD_BYTES: usize = 8;

/// Where the message begins in the frame of an answer.
fn begin(key: i16, version: i16) -> Option<usize> {
    let header = response_header_version(ApiKey(key), version)?;
    Some(HEAD_BYTES + usize::from(header > 0))
}

/// Where the field begins, if it is near the beginning.
fn place(key: i16, version: i16) -> Option<usize> {
    let is_answer = |m: &&Descriptor| m.api_key == key && m.name.ends_with("Response");
    let message = MESSAGES.iter().find(is_answer)?;
    let mut at = begin(key, version)?;
    for field in message.schema.fields {
        match field.kind {
            _ if field.tag.is_some() || !field.versions.has(version) => {}
            _ if field.name == "throttle_time_ms" => return Some(at),
            Type::Int16 => at += 2,
            _ => return None,
        }
    }
    None
}

/// How far before the end of the frame the field begins, if nothing of variable size follows it.
fn place_from_end(key: i16, version: i16) -> Option<usize> {
    let message = MESSAGES.iter().find(|m| m.api_key == key && m.name.ends_with("Response"))?;
    let fields = message.schema.fields;
    let last = fields.last()?;
    let is_last = last.name == "throttle_time_ms" && last.versions.has(version);
    let has_tags = fields.iter().any(|field| field.tag.is_some());
    // A flexible message ends with its count of tagged fields, 0.
    (is_last && !has_tags).then_some(4 + usize::from(version >= message.flexible))
}

/// The part of a response that has the field, and where it begins there.
fn locate(key: i16, version: i16, answer: &Body) -> Option<(usize, usize)> {
    if let Some(at) = place(key, version) {
        return Some((0, at));
    }
    let Part::Memory(last) = answer.parts.last()? else { return None };
    Some((answer.parts.len() - 1, last.len().checked_sub(place_from_end(key, version)?)?))
}

/// How long an answer tells its client that it is held back, in ms.
pub fn told(key: i16, version: i16, answer: &Body) -> i32 {
    let Some((part, at)) = locate(key, version, answer) else { return 0 };
    let Some(Part::Memory(part)) = answer.parts.get(part) else { return 0 };
    let field = part.get(at..).and_then(<[u8]>::first_chunk);
    field.map_or(0, |field| i32::from_be_bytes(*field))
}

/// Has an answer tell it, if it can.
pub fn tell(key: i16, version: i16, answer: &mut Body, ms: i32) {
    let Some(Part::Memory(first)) = answer.parts.first_mut() else { return };
    if key == ProduceResponse::API_KEY {
        if let Some(told) = produced(version, first, ms) {
            *first = told;
        }
        return;
    }
    let Some((part, at)) = locate(key, version, answer) else { return };
    let Some(Part::Memory(part)) = answer.parts.get_mut(part) else { return };
    if at + 4 <= part.len() {
        let mut bytes = BytesMut::from(std::mem::take(part));
        bytes[at..at + 4].copy_from_slice(&ms.to_be_bytes());
        *part = bytes.freeze();
    }
}

/// The answer to a Produce, which ends with the field.
fn produced(version: i16, frame: &Bytes, ms: i32) -> Option<Bytes> {
    let begin = begin(ProduceResponse::API_KEY, version)?;
    let mut message =
        ProduceResponse::decode(&mut Reader::new(frame.slice(begin..)), version).ok()?;
    message.throttle_time_ms = ms;
    let mut out = Writer::frame();
    out.raw(&frame[4..begin]);
    message.encode(&mut out, version);
    Some(out.finish_joined())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::TABLE;
    use crate::base::{Call, ConnId, RequestId};
    use crate::response::Response;
    use sordini_wire::message::api_versions::ApiVersionsResponse;
    use sordini_wire::message::create_delegation_token::CreateDelegationTokenResponse;
    use sordini_wire::message::metadata::MetadataResponse;
    use sordini_wire::message::offset_delete::OffsetDeleteResponse;
    use sordini_wire::message::produce::TopicProduceResponse;

    #[test]
    fn every_answer_that_has_the_field_has_a_place_for_it() {
        for row in TABLE {
            let name = format!("{}Response", row.name);
            let message = MESSAGES.iter().find(|message| message.name == name).expect("a table");
            for version in message.versions.clone() {
                let mut fields = message.schema.fields.iter();
                let has = fields.any(|f| f.name == "throttle_time_ms" && f.versions.has(version));
                // The one ends with it, and nobody is held back before he knows the other.
                let others = [ProduceResponse::API_KEY, ApiVersionsResponse::API_KEY];
                let is_found =
                    place(row.key, version).or(place_from_end(row.key, version)).is_some();
                assert_eq!(is_found, has && !others.contains(&row.key), "{name} v{version}");
            }
        }
    }

    #[test]
    fn an_answer_says_how_long_a_client_is_held_back_and_nothing_else_changes() {
        fn check<M: Message + Clone + Into<Response>>(message: &M, read: fn(&mut M) -> &mut i32) {
            for version in M::VERSIONS {
                let id = RequestId { conn: ConnId(1), seq: 0 };
                let call = Call { id, key: M::API_KEY, version, correlation: 7 };
                let frame = |message: &M| message.clone().into().encode(call);
                let mut answer = frame(message);
                tell(M::API_KEY, version, &mut answer, 4711);
                let mut expected = message.clone();
                *read(&mut expected) = 4711;
                let (told, expected) = (answer.joined(), frame(&expected).joined());
                assert_eq!(told, expected, "{} v{version}", M::NAME);
            }
        }
        let topic = TopicProduceResponse { name: "a".into(), ..Default::default() };
        let produced = ProduceResponse { responses: vec![topic], ..Default::default() };
        check(&produced, |m| &mut m.throttle_time_ms);
        let principal_name = "a".repeat(30_000).into();
        let token = CreateDelegationTokenResponse { principal_name, ..Default::default() };
        check(&token, |m| &mut m.throttle_time_ms);
        check(&MetadataResponse::default(), |m| &mut m.throttle_time_ms);
        check(&OffsetDeleteResponse::default(), |m| &mut m.throttle_time_ms);
    }
}
