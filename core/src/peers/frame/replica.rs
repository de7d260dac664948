//! What replicas of a log say to each other, as bytes.

use super::{flag, numbers};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_raft::consensus::{Ack, Append, Body, Candidacy, Holding, Span};

fn put_span(out: &mut BytesMut, span: Span) {
    out.put_u32(span.epoch);
    out.put_u64(span.from);
    out.put_u64(span.to);
}

fn span(bytes: &mut Bytes) -> Option<Span> {
    let epoch = bytes.try_get_u32().ok()?;
    let (from, to) = (bytes.try_get_u64().ok()?, bytes.try_get_u64().ok()?);
    (from <= to).then_some(Span { epoch, from, to })
}

fn put_ack(out: &mut BytesMut, ack: Ack) {
    out.put_u64(ack.held.unwrap_or(u64::MAX));
    out.put_u64(ack.version);
    out.put_u64(ack.floor);
}

fn ack(bytes: &mut Bytes) -> Option<Ack> {
    let [held, version, floor] = numbers(bytes)?;
    Some(Ack { held: (held != u64::MAX).then_some(held), version, floor })
}

fn put_candidacy(out: &mut BytesMut, candidacy: Candidacy) {
    out.put_u32(candidacy.log_epoch);
    out.put_u64(candidacy.end);
    out.put_u64(candidacy.version);
}

fn candidacy(bytes: &mut Bytes) -> Option<Candidacy> {
    let log_epoch = bytes.try_get_u32().ok()?;
    Some(Candidacy {
        log_epoch,
        end: bytes.try_get_u64().ok()?,
        version: bytes.try_get_u64().ok()?,
    })
}

pub(super) fn put_body(out: &mut BytesMut, body: &Body) {
    match *body {
        Body::PreVote(candidacy) => {
            out.put_u8(0);
            put_candidacy(out, candidacy);
        }
        Body::PreVoted => out.put_u8(1),
        Body::Vote(candidacy) => {
            out.put_u8(2);
            put_candidacy(out, candidacy);
        }
        Body::Voted { floor } => {
            out.put_u8(3);
            out.put_u64(floor);
        }
        Body::Append(Append { start, previous, span, first, high_watermark, floor }) => {
            out.put_u8(4);
            out.put_u64(start);
            out.put_u32(previous);
            put_span(out, span);
            out.put_u8(u8::from(first));
            out.put_u64(high_watermark);
            out.put_u64(floor);
        }
        Body::Appended { verified, ack } => {
            out.put_u8(5);
            out.put_u64(verified);
            put_ack(out, ack);
        }
        Body::Synced(ack) => {
            out.put_u8(6);
            put_ack(out, ack);
        }
        Body::Diverged { epoch, end } => {
            out.put_u8(7);
            out.put_u32(epoch);
            out.put_u64(end);
        }
        Body::Ask { span, leads } => {
            out.put_u8(8);
            put_span(out, span);
            out.put_u8(u8::from(leads));
        }
        Body::Answer { span, holding } => {
            out.put_u8(9);
            put_span(out, span);
            let (kind, at) = match holding {
                Holding::Have { to } => (0, to),
                Holding::DontHave => (1, 0),
                Holding::Faulty => (2, 0),
                Holding::Trimmed { start } => (3, start),
            };
            out.put_u8(kind);
            out.put_u64(at);
        }
        Body::TakeOver => out.put_u8(10),
        Body::Outdated => out.put_u8(11),
    }
}

pub(super) fn body(bytes: &mut Bytes) -> Option<Body> {
    Some(match bytes.try_get_u8().ok()? {
        0 => Body::PreVote(candidacy(bytes)?),
        1 => Body::PreVoted,
        2 => Body::Vote(candidacy(bytes)?),
        3 => Body::Voted { floor: bytes.try_get_u64().ok()? },
        4 => Body::Append(Append {
            start: bytes.try_get_u64().ok()?,
            previous: bytes.try_get_u32().ok()?,
            span: span(bytes)?,
            first: flag(bytes)?,
            high_watermark: bytes.try_get_u64().ok()?,
            floor: bytes.try_get_u64().ok()?,
        }),
        5 => Body::Appended { verified: bytes.try_get_u64().ok()?, ack: ack(bytes)? },
        6 => Body::Synced(ack(bytes)?),
        7 => Body::Diverged { epoch: bytes.try_get_u32().ok()?, end: bytes.try_get_u64().ok()? },
        8 => Body::Ask { span: span(bytes)?, leads: flag(bytes)? },
        9 => {
            let (span, kind) = (span(bytes)?, bytes.try_get_u8().ok()?);
            let at = bytes.try_get_u64().ok()?;
            let holding = match kind {
                0 => Holding::Have { to: at },
                1 => Holding::DontHave,
                2 => Holding::Faulty,
                3 => Holding::Trimmed { start: at },
                _ => return None,
            };
            Body::Answer { span, holding }
        }
        10 => Body::TakeOver,
        11 => Body::Outdated,
        _ => return None,
    })
}
