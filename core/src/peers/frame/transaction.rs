//! What coordinators of transactions and leaders of partitions say to each other, as bytes.

use super::{flag, name, put_text};
use crate::txn::messages::{End, Join, Marker, Message as TransactionMessage};
use crate::txn::{Producer, Refusal};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::Offset;

const REFUSALS: [Refusal; 10] = [
    Refusal::NotCoordinator,
    Refusal::NotAvailable,
    Refusal::Loading,
    Refusal::OtherProducer,
    Refusal::Fenced,
    Refusal::Ending,
    Refusal::State,
    Refusal::NotAdded,
    Refusal::Capped,
    Refusal::TooLarge,
];

pub(super) fn put_producer(out: &mut BytesMut, producer: Producer) {
    out.put_i64(producer.id);
    out.put_i16(producer.epoch);
}

pub(super) fn producer(bytes: &mut Bytes) -> Option<Producer> {
    Some(Producer { id: bytes.try_get_i64().ok()?, epoch: bytes.try_get_i16().ok()? })
}

pub(super) fn put_transaction(out: &mut BytesMut, message: &TransactionMessage) {
    match message {
        TransactionMessage::Join(join) => {
            out.put_u8(0);
            put_join(out, join);
        }
        TransactionMessage::Joined { join, done } => {
            out.put_u8(1);
            put_join(out, join);
            let code = match done {
                Ok(_) => u8::MAX,
                Err(why) => REFUSALS.iter().position(|known| known == why).expect("listed") as u8,
            };
            out.put_u8(code);
            out.put_u64(done.map_or(0, |since| since.0));
        }
        TransactionMessage::End(end) => {
            out.put_u8(2);
            put_end(out, end);
        }
        TransactionMessage::Marked(end) => {
            out.put_u8(3);
            put_end(out, end);
        }
    }
}

pub(super) fn transaction(bytes: &mut Bytes) -> Option<TransactionMessage> {
    Some(match bytes.try_get_u8().ok()? {
        0 => TransactionMessage::Join(join(bytes)?),
        1 => {
            let (join, code) = (join(bytes)?, bytes.try_get_u8().ok()?);
            let since = Offset(bytes.try_get_u64().ok()?);
            let done = match code {
                u8::MAX => Ok(since),
                code => Err(*REFUSALS.get(usize::from(code))?),
            };
            TransactionMessage::Joined { join, done }
        }
        2 => TransactionMessage::End(end(bytes)?),
        3 => TransactionMessage::Marked(end(bytes)?),
        _ => return None,
    })
}

pub(super) fn put_join(out: &mut BytesMut, join: &Join) {
    put_text(out, &join.id);
    put_producer(out, join.producer);
    put_text(out, &join.place.0);
    out.put_i32(join.place.1);
    out.put_u8(u8::from(join.adds));
    out.put_u64(join.number);
}

pub(super) fn join(bytes: &mut Bytes) -> Option<Join> {
    Some(Join {
        id: name(bytes)?,
        producer: producer(bytes)?,
        place: (name(bytes)?, bytes.try_get_i32().ok()?),
        adds: flag(bytes)?,
        number: bytes.try_get_u64().ok()?,
    })
}

pub(super) fn put_end(out: &mut BytesMut, end: &End) {
    put_text(out, &end.id);
    put_text(out, &end.place.0);
    out.put_i32(end.place.1);
    put_producer(out, end.marker.producer);
    out.put_u8(u8::from(end.marker.commits));
    out.put_i16(end.marker.version);
    out.put_i32(end.coordinator_epoch);
    out.put_u64(end.decided.0);
}

pub(super) fn end(bytes: &mut Bytes) -> Option<End> {
    Some(End {
        id: name(bytes)?,
        place: (name(bytes)?, bytes.try_get_i32().ok()?),
        marker: Marker {
            producer: producer(bytes)?,
            commits: flag(bytes)?,
            version: bytes.try_get_i16().ok()?,
        },
        coordinator_epoch: bytes.try_get_i32().ok()?,
        decided: Offset(bytes.try_get_u64().ok()?),
    })
}
