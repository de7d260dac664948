//! The encoding of share groups' messages.

use super::{name, numbers, put_text};
use crate::share::messages::{Holdings, Message, StateError, StateRequest, Status, Tag, WindowKey};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::LogId;
use sordini_wire::primitive::Uuid;
use sordini_wire::record::RecordKey;
use sordini_wire::record::group::{ShareWindowKey, ShareWindowValue};

const ERRORS: [StateError; 3] = [StateError::Unknown, StateError::Fenced, StateError::Capped];

pub(super) fn put(out: &mut BytesMut, message: &Message) {
    match message {
        Message::State(tag, key, StateRequest::Load { owner, leader_epoch }) => {
            put_head(out, 0, *tag);
            put_key(out, key);
            out.put_i64(*owner);
            out.put_u32(*leader_epoch);
        }
        Message::State(tag, key, StateRequest::Write(value)) => {
            put_head(out, 1, *tag);
            put_key(out, key);
            out.put_slice(&ShareWindowKey::to_value(value));
        }
        Message::Loaded(tag, value) => {
            put_head(out, 2, *tag);
            out.put_slice(&ShareWindowKey::to_value(value));
        }
        Message::Committed(tag) => put_head(out, 3, *tag),
        Message::Refused(tag, error) => {
            put_head(out, 4, *tag);
            out.put_u8(ERRORS.iter().position(|known| known == error).expect("listed") as u8);
        }
        Message::DeadLetters(tag, log, batch) => {
            put_head(out, 5, *tag);
            out.put_u64(log.0);
            out.put_slice(batch);
        }
        Message::Resume(key) => {
            out.put_u8(8);
            put_key(out, key);
        }
        Message::Drain(holdings, ms) => {
            out.put_u8(9);
            out.put_u64(*ms);
            put_holdings(out, holdings);
        }
        Message::Drained(holdings) => {
            out.put_u8(10);
            put_holdings(out, holdings);
        }
        Message::StatusRequest(group, logs) => {
            out.put_u8(6);
            put_text(out, group);
            logs.iter().for_each(|log| out.put_u64(log.0));
        }
        Message::StatusResponse(group, all) => {
            out.put_u8(7);
            put_text(out, group);
            for &Status { log, log_start, high_watermark, acquired, retrying } in all {
                for number in [log.0, log_start, high_watermark, acquired, retrying] {
                    out.put_u64(number);
                }
            }
        }
    }
}

pub(super) fn read(bytes: &mut Bytes) -> Option<Message> {
    Some(match bytes.try_get_u8().ok()? {
        0 => {
            let (tag, key) = (tag(bytes)?, key(bytes)?);
            let (owner, leader_epoch) = (bytes.try_get_i64().ok()?, bytes.try_get_u32().ok()?);
            Message::State(tag, key, StateRequest::Load { owner, leader_epoch })
        }
        1 => Message::State(tag(bytes)?, key(bytes)?, StateRequest::Write(window(bytes)?)),
        2 => Message::Loaded(tag(bytes)?, window(bytes)?),
        3 => Message::Committed(tag(bytes)?),
        4 => Message::Refused(tag(bytes)?, *ERRORS.get(usize::from(bytes.try_get_u8().ok()?))?),
        5 => Message::DeadLetters(tag(bytes)?, log(bytes)?, std::mem::take(bytes)),
        6 => Message::StatusRequest(name(bytes)?, rest(bytes, log)?),
        7 => Message::StatusResponse(name(bytes)?, rest(bytes, status)?),
        8 => Message::Resume(key(bytes)?),
        9 => {
            let ms = bytes.try_get_u64().ok()?;
            Message::Drain(holdings(bytes)?, ms)
        }
        10 => Message::Drained(holdings(bytes)?),
        _ => return None,
    })
}

fn put_head(out: &mut BytesMut, kind: u8, tag: Tag) {
    out.put_u8(kind);
    out.put_i64(tag.window);
    out.put_i64(tag.sequence);
}

fn tag(bytes: &mut Bytes) -> Option<Tag> {
    Some(Tag { window: bytes.try_get_i64().ok()?, sequence: bytes.try_get_i64().ok()? })
}

fn put_key(out: &mut BytesMut, WindowKey { group, partition: (topic, index), log }: &WindowKey) {
    put_text(out, group);
    out.put_slice(&topic.0);
    out.put_i32(*index);
    out.put_u64(log.0);
}

fn key(bytes: &mut Bytes) -> Option<WindowKey> {
    let (group, topic) = (name(bytes)?, Uuid(bytes.try_get_u128().ok()?.to_be_bytes()));
    Some(WindowKey { group, partition: (topic, bytes.try_get_i32().ok()?), log: log(bytes)? })
}

fn put_holdings(out: &mut BytesMut, Holdings { group, member, partitions }: &Holdings) {
    put_text(out, group);
    put_text(out, member);
    for (topic, index) in partitions {
        out.put_slice(&topic.0);
        out.put_i32(*index);
    }
}

fn holdings(bytes: &mut Bytes) -> Option<Holdings> {
    let partition = |bytes: &mut Bytes| {
        Some((Uuid(bytes.try_get_u128().ok()?.to_be_bytes()), bytes.try_get_i32().ok()?))
    };
    Some(Holdings {
        group: name(bytes)?,
        member: name(bytes)?,
        partitions: rest(bytes, partition)?,
    })
}

fn log(bytes: &mut Bytes) -> Option<LogId> {
    bytes.try_get_u64().ok().map(LogId)
}

fn window(bytes: &mut Bytes) -> Option<ShareWindowValue> {
    ShareWindowKey::read_value(std::mem::take(bytes)).ok()
}

fn status(bytes: &mut Bytes) -> Option<Status> {
    let [log, log_start, high_watermark, acquired, retrying] = numbers(bytes)?;
    Some(Status { log: LogId(log), log_start, high_watermark, acquired, retrying })
}

fn rest<T>(bytes: &mut Bytes, item: fn(&mut Bytes) -> Option<T>) -> Option<Vec<T>> {
    std::iter::from_fn(|| bytes.has_remaining().then(|| item(bytes))).collect()
}
