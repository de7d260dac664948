//! Confirmed reads of another node's state, and their encoding.

use super::transaction::{end, join, producer, put_end, put_join, put_producer};
use super::{flag, name, put_text};
use crate::share::messages::Message as ShareMessage;
use crate::txn::messages::Join;
use crate::txn::outcomes::{Outcome, Question};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::{LogId, Offset};

/// A request or response. Either may be lost; the requester retries.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Query {
    /// Asks the controller how far the metadata are committed.
    MetadataEndRequest { number: u64 },
    /// They were committed no further than `end` when the request arrived.
    MetadataEndResponse { number: u64, end: Offset },
    /// Asks a node's transaction coordinators about an open transaction.
    OutcomeRequest(Question),
    /// What they know of it.
    OutcomeResponse(Question, Outcome),
    /// A [`Join`] with the log of its partition, since topic names are reused.
    Join(Join, LogId),
    /// A message about a share group, from feature level 3 on.
    Share(ShareMessage),
}

pub(super) fn put_query(out: &mut BytesMut, query: &Query) {
    match query {
        Query::MetadataEndRequest { number } => {
            out.put_u8(1);
            out.put_u64(*number);
        }
        Query::MetadataEndResponse { number, end } => {
            out.put_u8(2);
            out.put_u64(*number);
            out.put_u64(end.0);
        }
        Query::OutcomeRequest(question) => {
            out.put_u8(3);
            put_question(out, question);
        }
        Query::OutcomeResponse(question, outcome) => {
            out.put_u8(4);
            put_question(out, question);
            put_outcome(out, outcome);
        }
        Query::Share(message) => {
            out.put_u8(6);
            super::share::put(out, message);
        }
        Query::Join(join, log) => {
            out.put_u8(5);
            put_join(out, join);
            out.put_u64(log.0);
        }
    }
}

pub(super) fn query(bytes: &mut Bytes) -> Option<Query> {
    Some(match bytes.try_get_u8().ok()? {
        1 => Query::MetadataEndRequest { number: bytes.try_get_u64().ok()? },
        2 => {
            let number = bytes.try_get_u64().ok()?;
            Query::MetadataEndResponse { number, end: Offset(bytes.try_get_u64().ok()?) }
        }
        3 => Query::OutcomeRequest(question(bytes)?),
        4 => Query::OutcomeResponse(question(bytes)?, outcome(bytes)?),
        6 => Query::Share(super::share::read(bytes)?),
        5 => Query::Join(join(bytes)?, LogId(bytes.try_get_u64().ok()?)),
        _ => return None,
    })
}

fn put_question(out: &mut BytesMut, question: &Question) {
    put_producer(out, question.producer);
    put_text(out, &question.place.0);
    out.put_i32(question.place.1);
    out.put_u64(question.number);
}

fn question(bytes: &mut Bytes) -> Option<Question> {
    let producer = producer(bytes)?;
    let place = (name(bytes)?, bytes.try_get_i32().ok()?);
    Some(Question { producer, place, number: bytes.try_get_u64().ok()? })
}

fn put_outcome(out: &mut BytesMut, outcome: &Outcome) {
    match outcome {
        Outcome::Ongoing => out.put_u8(0),
        Outcome::Decided { end, is_complete } => {
            out.put_u8(1);
            put_end(out, end);
            out.put_u8(u8::from(*is_complete));
        }
        Outcome::Forgotten(id) => {
            out.put_u8(2);
            put_text(out, id);
        }
        Outcome::NotHere(indexes) => {
            out.put_u8(3);
            out.put_u32(indexes.len() as u32);
            indexes.iter().for_each(|index| out.put_i32(*index));
        }
    }
}

fn outcome(bytes: &mut Bytes) -> Option<Outcome> {
    Some(match bytes.try_get_u8().ok()? {
        0 => Outcome::Ongoing,
        1 => Outcome::Decided { end: end(bytes)?, is_complete: flag(bytes)? },
        2 => Outcome::Forgotten(name(bytes)?),
        3 => {
            let count = bytes.try_get_u32().ok()?;
            Outcome::NotHere((0..count).map(|_| bytes.try_get_i32().ok()).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::frame::Frame;
    use crate::txn::Producer;
    use crate::txn::messages::{End, Marker};

    #[test]
    fn queries_round_trip_and_truncated_ones_are_rejected() {
        let (producer, place) = (Producer { id: 5, epoch: 6 }, ("orders".into(), 3));
        let question = Question { producer, place, number: 8 };
        let marker = Marker { producer, commits: true, version: 2 };
        let (id, place) = ("copier".into(), question.place.clone());
        let end = End { id, place, marker, coordinator_epoch: 4, decided: Offset(77) };
        let outcomes = [
            Outcome::Ongoing,
            Outcome::Decided { end, is_complete: true },
            Outcome::Forgotten("copier".into()),
            Outcome::NotHere(vec![1, 49]),
        ];
        let place = question.place.clone();
        let join = Join { id: "copier".into(), producer, place, adds: true, number: 9 };
        let others = [
            Query::Join(join, LogId(3)),
            Query::MetadataEndRequest { number: 1 },
            Query::MetadataEndResponse { number: 1, end: Offset(2) },
            Query::OutcomeRequest(question.clone()),
        ];
        let responses = outcomes.map(|outcome| Query::OutcomeResponse(question.clone(), outcome));
        for frame in others.into_iter().chain(responses).map(Frame::Query) {
            let bytes = frame.head(0).freeze().slice(4..);
            assert!((0..bytes.len()).all(|len| Frame::read(bytes.slice(..len)).is_err()));
            assert_eq!(Frame::read(bytes), Ok(frame));
        }
    }
}
