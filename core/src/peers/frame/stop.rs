//! The frame with which nodes grant each other the stop lease, and prove their disks.

use super::{EXTENSION, numbers};
use bytes::{BufMut, Bytes, BytesMut};

pub(super) const KIND: u8 = 130;

/// A step of the stop lease or of the disk probe. Each names a round of the node that asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopMessage {
    /// The sender asks for a promise, or renews it.
    Request(u64),
    /// The sender still wants to stop, but has given up this round.
    Release(u64),
    /// The sender has synced its journal during the round, stays, and supports no other stop.
    Promise(u64),
    /// The sender cannot promise that yet.
    Refusal(u64),
    /// The controller asks for a journal sync.
    Probe(u64),
    /// The sender has synced its journal since it was first asked in this round.
    Synced(u64),
}

pub(super) fn put(out: &mut BytesMut, message: StopMessage) {
    out.put_slice(&EXTENSION);
    out.put_u8(KIND);
    let numbers = match message {
        StopMessage::Request(round) => [0, round],
        StopMessage::Release(round) => [1, round],
        StopMessage::Promise(round) => [2, round],
        StopMessage::Refusal(round) => [3, round],
        StopMessage::Probe(round) => [4, round],
        StopMessage::Synced(round) => [5, round],
    };
    numbers.into_iter().for_each(|number| out.put_u64(number));
}

pub(super) fn read(bytes: &mut Bytes) -> Option<StopMessage> {
    Some(match numbers(bytes)? {
        [0, round] => StopMessage::Request(round),
        [1, round] => StopMessage::Release(round),
        [2, round] => StopMessage::Promise(round),
        [3, round] => StopMessage::Refusal(round),
        [4, round] => StopMessage::Probe(round),
        [5, round] => StopMessage::Synced(round),
        _ => return None,
    })
}
