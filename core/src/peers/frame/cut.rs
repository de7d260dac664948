//! The messages with which the controller takes a cut. Every field is a `u64`.

use super::{EXTENSION, numbers};
use crate::metadata::remote::{Chunk, ChunkName, Position};
use bytes::{BufMut, Bytes, BytesMut};
use sordini_log::clean::CleanPoint;
use sordini_log::{LogId, Offset};

pub(super) const KIND: u8 = 100;

/// A request to the leader of a log, or its response. The controller repeats requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CutMessage {
    /// The number of the cut.
    pub cut: u64,
    /// The number of the request within the cut.
    pub serial: u64,
    /// The log.
    pub log: LogId,
    /// The request or response.
    pub body: CutBody,
}

/// The kinds of [`CutMessage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum CutBody {
    /// Holds the node's commits, for so long from the first such request of this cut.
    Pause { ms: u64 },
    /// The coordinator writes no commit markers, and its node has let so many commits through.
    Quiet { epoch: u32, commits: i64 },
    /// Ends the pause early. It has no response.
    Resume,
    /// Asks where the log ends.
    Locate,
    /// The response, from a confirmed leader.
    Located(Position),
    /// Asks for one chunk from `from` towards the end of `target`. If it continues a tail, the log
    /// must still contain `previous`, and its files must be compacted to `cleaned`.
    Upload { from: Offset, target: Position, previous: Position, cleaned: Option<CleanPoint> },
    /// The chunk is stored. It was read from files that were compacted to `cleaned`.
    Uploaded { chunk: Chunk, cleaned: CleanPoint },
    /// The tail cannot be continued, or the manifest has passed it. The local log starts at `start`.
    Restart { start: Offset },
    /// Compaction has left no batch in the rest of the range.
    Exhausted,
    /// The log has lost records of the cut.
    Diverged,
}

pub(super) fn put(out: &mut BytesMut, message: &CutMessage) {
    out.put_slice(&EXTENSION);
    out.put_u8(KIND);
    let mut put = |numbers: &[u64]| numbers.iter().for_each(|number| out.put_u64(*number));
    put(&[message.cut, message.serial, message.log.0]);
    match message.body {
        CutBody::Pause { ms } => put(&[0, ms]),
        CutBody::Quiet { epoch, commits } => put(&[1, epoch.into(), commits as u64]),
        CutBody::Resume => put(&[2]),
        CutBody::Locate => put(&[3]),
        CutBody::Located(position) => {
            put(&[4]);
            put(&position.to_numbers());
        }
        CutBody::Upload { from, target, previous, cleaned } => {
            let CleanPoint { through, horizon } = cleaned.unwrap_or_default();
            put(&[5, from.0, cleaned.is_some().into(), through.0, horizon.0]);
            put(&target.to_numbers());
            put(&previous.to_numbers());
        }
        CutBody::Uploaded { chunk, cleaned } => {
            let ChunkName { base, owner, seen, attempt } = chunk.name;
            put(&[6, base.0, owner, seen.0, attempt, chunk.next.0, chunk.bytes]);
            put(&[chunk.footer_bytes.into(), chunk.footer_crc.into()]);
            put(&[chunk.max_timestamp as u64, chunk.appended_ms as u64]);
            put(&[cleaned.through.0, cleaned.horizon.0]);
        }
        CutBody::Restart { start } => put(&[7, start.0]),
        CutBody::Exhausted => put(&[8]),
        CutBody::Diverged => put(&[9]),
    }
}

pub(super) fn read(bytes: &mut Bytes) -> Option<CutMessage> {
    let [cut, serial, log, kind] = numbers(bytes)?;
    let position = |bytes: &mut Bytes| numbers(bytes).map(Position::from_numbers);
    let body = match kind {
        0 => numbers(bytes).map(|[ms]| CutBody::Pause { ms })?,
        1 => {
            let [epoch, commits] = numbers(bytes)?;
            CutBody::Quiet { epoch: epoch as u32, commits: commits as i64 }
        }
        2 => CutBody::Resume,
        3 => CutBody::Locate,
        4 => CutBody::Located(position(bytes)?),
        5 => {
            let [from, continues] = numbers(bytes)?;
            let cleaned = (continues != 0).then_some(clean_point(bytes)?);
            let (target, previous) = (position(bytes)?, position(bytes)?);
            CutBody::Upload { from: Offset(from), target, previous, cleaned }
        }
        6 => CutBody::Uploaded { chunk: chunk(bytes)?, cleaned: clean_point(bytes)? },
        7 => numbers(bytes).map(|[start]| CutBody::Restart { start: Offset(start) })?,
        8 => CutBody::Exhausted,
        9 => CutBody::Diverged,
        _ => return None,
    };
    Some(CutMessage { cut, serial, log: LogId(log), body })
}

fn clean_point(bytes: &mut Bytes) -> Option<CleanPoint> {
    let [through, horizon] = numbers(bytes)?.map(Offset);
    Some(CleanPoint { through, horizon })
}

fn chunk(input: &mut Bytes) -> Option<Chunk> {
    let [base, owner, seen, attempt, next, bytes, footer, crc, time, appended] = numbers(input)?;
    Some(Chunk {
        name: ChunkName { base: Offset(base), owner, seen: Offset(seen), attempt },
        next: Offset(next),
        bytes,
        footer_bytes: footer as u32,
        footer_crc: crc as u32,
        max_timestamp: time as i64,
        appended_ms: appended as i64,
    })
}
