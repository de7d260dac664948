//! Extension frames with which nodes check each other's data directories.

use super::{EXTENSION, flag, members, numbers};
use crate::base::replica_set::put_configuration;
use crate::metadata::{FeatureLevel, LevelRange, TopicId};
use crate::peers::history::{Position, list, position, put_list, put_position, put_run, run};
use crate::peers::memory::Beginning;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::LogId;
use sordini_raft::consensus::Configuration;

/// The sender's data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    /// The processes that wrote it.
    pub runs: Vec<Beginning>,
    /// Whether it has served clients since a start at which the receiver was absent.
    pub missed_receiver: bool,
    /// The replica set of its metadata log.
    pub members: Configuration,
    /// A sample of its committed topics, each with the log of its first partition.
    pub topics: Vec<(LogId, TopicId)>,
}

/// The sender's feature levels. The default describes releases that send none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Levels {
    /// Those that it supports.
    pub supported: LevelRange,
    /// That of its committed metadata.
    pub current: FeatureLevel,
}

/// A frame about data directories. `process` is always the receiver's.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Handshake {
    /// Follows the [`Hello`](super::Hello) of a connection, and tells a peer why it is refused.
    Levels(Levels),
    /// Ends the introduction of a connection.
    Directory(Directory),
    /// The sender has accepted this process, and knows these positions.
    Accepted { process: u64, positions: Vec<Position> },
    /// The two replicas of a log contradict each other; `has_quorum`: a quorum has the sender's.
    Conflict { process: u64, log: LogId, has_quorum: bool },
}

pub(super) fn put_handshake(out: &mut BytesMut, frame: &Handshake) {
    out.put_slice(&EXTENSION);
    match frame {
        Handshake::Directory(directory) => {
            out.put_u8(20);
            put_list(out, &directory.runs, put_run);
            out.put_u8(directory.missed_receiver.into());
            put_configuration(out, &directory.members);
            put_list(out, &directory.topics, |out, (log, topic)| {
                out.put_u64(log.0);
                out.put_slice(&topic.0);
            });
        }
        Handshake::Levels(Levels { supported, current }) => {
            out.put_u8(23);
            [supported.min, supported.max, *current].iter().for_each(|level| out.put_u16(level.0));
        }
        Handshake::Accepted { process, positions } => {
            out.put_u8(21);
            out.put_u64(*process);
            put_list(out, positions, put_position);
        }
        Handshake::Conflict { process, log, has_quorum } => {
            out.put_u8(22);
            out.put_u64(*process);
            out.put_u64(log.0);
            out.put_u8(u8::from(*has_quorum));
        }
    }
}

pub(super) fn handshake(kind: u8, bytes: &mut Bytes) -> Option<Handshake> {
    Some(match kind {
        20 => Handshake::Directory(Directory {
            runs: list(bytes, run)?,
            missed_receiver: flag(bytes)?,
            members: members(bytes)?,
            topics: list(bytes, |bytes| {
                let log = LogId(bytes.try_get_u64().ok()?);
                Some((log, TopicId(bytes.try_get_u128().ok()?.to_be_bytes())))
            })?,
        }),
        21 => {
            let [process] = numbers(bytes)?;
            Handshake::Accepted { process, positions: list(bytes, position)? }
        }
        22 => {
            let [process, log] = numbers(bytes)?;
            Handshake::Conflict { process, log: LogId(log), has_quorum: flag(bytes)? }
        }
        23 => {
            let mut level = || bytes.try_get_u16().ok().map(FeatureLevel);
            let supported = LevelRange { min: level()?, max: level()? };
            Handshake::Levels(Levels { supported, current: level()? })
        }
        _ => return None,
    })
}
