//! The messages with which the controller takes a cut, and has chunks repaired.
//! Every field is a `u64`.

use super::{EXTENSION, numbers};
use crate::metadata::FeatureLevel;
use crate::metadata::remote::{Chunk, ChunkName, Position, StaleCause};
use crate::txn::trace::Trace;
use bytes::{BufMut, Bytes, BytesMut};
use sordini_log::clean::CleanPoint;
use sordini_log::{LogId, Offset};

pub(super) const KIND: u8 = 100;
/// The kind of those that need feature level 4.
pub(super) const LEVEL_4_KIND: u8 = 111;
/// Stands for an absent offset or list.
const NONE: u64 = u64::MAX;

/// A request to the leader of a log, or its response. The controller repeats requests.
#[derive(Clone, Debug, PartialEq, Eq)]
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
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// A pause that asks for the commits since an offset. The coordinator's metadata must have
    /// reached `seen`, so that it knows all their topics.
    Trace { ms: u64, since: Option<Offset>, seen: Offset },
    /// The response, like [`CutBody::Quiet`].
    Traced { epoch: u32, commits: i64, trace: Box<Trace> },
    /// Asks where the log ends, and who has ended a transaction since a cut of this time, whose
    /// last stable offset was `from`.
    Writers { from: Offset, taken_ms: i64 },
    /// The response. It has no list if the leader may have forgotten a producer.
    Wrote { position: Position, producers: Option<Vec<i64>> },
    /// The leader cannot upload the tail.
    Unable(StaleCause),
    /// Asks for a lost chunk to be uploaded again. Only a refusal has a response. A follower keeps
    /// its records of that chunk.
    Repair(ChunkName),
    /// The leader lacks its records.
    Unrepairable(ChunkName),
}

impl CutBody {
    /// The level from which it may be sent.
    pub fn level(&self) -> FeatureLevel {
        use CutBody::*;
        match self {
            Pause { .. }
            | Quiet { .. }
            | Resume
            | Locate
            | Located(_)
            | Upload { .. }
            | Uploaded { .. }
            | Restart { .. }
            | Exhausted
            | Diverged => FeatureLevel::TIERING,
            Trace { .. }
            | Traced { .. }
            | Writers { .. }
            | Wrote { .. }
            | Unable(_)
            | Repair(_)
            | Unrepairable(_) => FeatureLevel::STORE_REPAIR,
        }
    }
}

pub(super) fn put(out: &mut BytesMut, message: &CutMessage) {
    out.put_slice(&EXTENSION);
    out.put_u8(if message.body.level() == FeatureLevel::TIERING { KIND } else { LEVEL_4_KIND });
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
        CutBody::Trace { ms, since, seen } => put(&[20, ms, since.map_or(NONE, |at| at.0), seen.0]),
        CutBody::Traced { epoch, commits, ref trace } => {
            put(&[21, epoch.into(), commits as u64, trace.position.0, trace.is_complete.into()]);
            put(&list(trace.wrote.iter().map(|(id, log)| [*id as u64, log.0])));
            put(&list(trace.known.iter().map(|id| [*id as u64])));
            put(&list(trace.unknown.iter().map(|id| [*id as u64])));
            put(&list(trace.unmarked.iter().map(|log| [log.0])));
        }
        CutBody::Writers { from, taken_ms } => put(&[22, from.0, taken_ms as u64]),
        CutBody::Wrote { position, ref producers } => {
            put(&[23, producers.is_some().into()]);
            put(&position.to_numbers());
            put(&list(producers.as_deref().unwrap_or_default().iter().map(|id| [*id as u64])));
        }
        CutBody::Unable(cause) => put(&[24, cause as u64]),
        CutBody::Repair(name) => put(&[25, name.base.0, name.owner, name.seen.0, name.attempt]),
        CutBody::Unrepairable(name) => {
            put(&[26, name.base.0, name.owner, name.seen.0, name.attempt])
        }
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
        20 => {
            let [ms, since, seen] = numbers(bytes)?;
            CutBody::Trace {
                ms,
                since: (since != NONE).then_some(Offset(since)),
                seen: Offset(seen),
            }
        }
        21 => {
            let [epoch, commits, position, is_complete] = numbers(bytes)?;
            let trace = Box::new(Trace {
                position: Offset(position),
                is_complete: is_complete != 0,
                wrote: read_list(bytes, |[id, log]| (id as i64, LogId(log)))?,
                known: read_list(bytes, |[id]| id as i64)?,
                unknown: read_list(bytes, |[id]| id as i64)?,
                unmarked: read_list(bytes, |[log]| LogId(log))?,
            });
            CutBody::Traced { epoch: epoch as u32, commits: commits as i64, trace }
        }
        22 => {
            let [from, taken_ms] = numbers(bytes)?;
            CutBody::Writers { from: Offset(from), taken_ms: taken_ms as i64 }
        }
        23 => {
            let ([has_list], position) = (numbers(bytes)?, position(bytes)?);
            let producers = read_list(bytes, |[id]| id as i64)?;
            CutBody::Wrote { position, producers: (has_list != 0).then_some(producers) }
        }
        24 => CutBody::Unable(numbers(bytes).and_then(|[cause]| StaleCause::from_number(cause))?),
        25 => CutBody::Repair(name(bytes)?),
        26 => CutBody::Unrepairable(name(bytes)?),
        _ => return None,
    };
    Some(CutMessage { cut, serial, log: LogId(log), body })
}

/// The number of items, and their fields.
fn list<const N: usize>(items: impl ExactSizeIterator<Item = [u64; N]>) -> Vec<u64> {
    std::iter::once(items.len() as u64).chain(items.flatten()).collect()
}

fn read_list<T, const N: usize>(bytes: &mut Bytes, item: fn([u64; N]) -> T) -> Option<Vec<T>> {
    let [count] = numbers(bytes)?;
    (0..count).map(|_| numbers(bytes).map(item)).collect()
}

fn name(bytes: &mut Bytes) -> Option<ChunkName> {
    let [base, owner, seen, attempt] = numbers(bytes)?;
    Some(ChunkName { base: Offset(base), owner, seen: Offset(seen), attempt })
}

fn clean_point(bytes: &mut Bytes) -> Option<CleanPoint> {
    let [through, horizon] = numbers(bytes)?.map(Offset);
    Some(CleanPoint { through, horizon })
}

fn chunk(input: &mut Bytes) -> Option<Chunk> {
    let (name, [next, bytes, footer, crc, time, appended]) = (name(input)?, numbers(input)?);
    Some(Chunk {
        name,
        next: Offset(next),
        bytes,
        footer_bytes: footer as u32,
        footer_crc: crc as u32,
        max_timestamp: time as i64,
        appended_ms: appended as i64,
    })
}
