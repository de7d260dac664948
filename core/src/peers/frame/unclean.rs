//! The messages of an unclean election, and their encoding.

use super::{EXTENSION, flag, numbers};
use crate::metadata::{PartitionId, TopicId};
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Their extension frame.
pub(super) const KIND: u8 = 90;

/// A message about a partition, valid only for one version of its replica set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unclean {
    /// The partition.
    pub partition: PartitionId,
    /// The version of its replica set.
    pub version: u64,
    /// What is said.
    pub step: UncleanStep,
}

/// Each of these is repeated until the replica set changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UncleanStep {
    /// To the controller: an operator vouches that the silent replicas are stopped.
    Request,
    /// From the controller: how far does the receiver's replica reach?
    Survey,
    /// The response; none if the sender has no usable replica.
    Position(Option<LogPosition>),
}

/// How far a replica reaches. The greater one is the better leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The last leader epoch that the log has adopted, or has records of.
    pub epoch: u32,
    /// The log end offset.
    pub end: u64,
    /// Whether it has no corrupt records.
    pub is_intact: bool,
}

pub(super) fn put(out: &mut BytesMut, Unclean { partition, version, step }: &Unclean) {
    out.put_slice(&EXTENSION);
    out.put_u8(KIND);
    out.put_slice(&partition.0.0);
    out.put_i32(partition.1);
    out.put_u64(*version);
    match step {
        UncleanStep::Request => out.put_u8(0),
        UncleanStep::Survey => out.put_u8(1),
        UncleanStep::Position(None) => out.put_u8(2),
        UncleanStep::Position(Some(LogPosition { epoch, end, is_intact })) => {
            out.put_u8(3);
            out.put_u32(*epoch);
            out.put_u64(*end);
            out.put_u8(u8::from(*is_intact));
        }
    }
}

pub(super) fn read(bytes: &mut Bytes) -> Option<Unclean> {
    let topic = TopicId(bytes.try_get_u128().ok()?.to_be_bytes());
    let (index, [version]) = (bytes.try_get_i32().ok()?, numbers(bytes)?);
    let step = match bytes.try_get_u8().ok()? {
        0 => UncleanStep::Request,
        1 => UncleanStep::Survey,
        2 => UncleanStep::Position(None),
        3 => {
            let (epoch, [end]) = (bytes.try_get_u32().ok()?, numbers(bytes)?);
            UncleanStep::Position(Some(LogPosition { epoch, end, is_intact: flag(bytes)? }))
        }
        _ => return None,
    };
    Some(Unclean { partition: (topic, index), version, step })
}
