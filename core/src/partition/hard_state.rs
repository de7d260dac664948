//! Replication's hard state, as the storage keeps it beside a log.
//!
//! Version 1, big endian: version u16; which life of the log this is, u64; the epoch, u32; whom the
//! replica voted for in it, a node i32 (-1: nobody) and its life u64; log_epoch u32; up to where what
//! is committed was acted on, u64; version of the configuration, u64; and its voters, incoming
//! voters and learners, each a count u16 and so many nodes i32 with their lives u64; and the offset
//! below which records are not shown any more, u64.
//!
//! Version 2 appends the history of the directory: a length u32 and so many bytes. A life of all
//! ones marks a replica whose hard state was lost.
//!
//! Version 0 was that of logs with one replica: version u16, epoch u32, whom it voted for i32,
//! log_epoch u32.

use super::Offset;
pub use crate::base::replica_set::{configuration, put_configuration};
use crate::base::replica_set::{put, replica, take, take_life};
use crate::base::{DirectoryId, Incarnation};
use bytes::{BufMut, Bytes};
use sordini_log::format::{self, Part};
use sordini_raft::NodeId;
use sordini_raft::consensus::{HardState, ReplicaId};

/// What is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kept {
    /// Which life of the log on this node it is.
    pub life: u64,
    /// What must be durable before it is acted on.
    pub hard: HardState,
    /// What is committed below was acted on, and what that led to was written before this.
    pub committed: Offset,
    /// The encoded [`History`](crate::peers::history::History) in the metadata log of a cluster.
    pub history: Bytes,
}

impl Kept {
    /// The life that marks a replica whose hard state was lost.
    pub const LOST: u64 = u64::MAX;

    pub fn incarnation(&self) -> Incarnation {
        Incarnation(self.life)
    }

    /// The ID of the data directory, if this is the state of the metadata log.
    pub fn directory_id(&self) -> DirectoryId {
        DirectoryId(self.life)
    }

    /// If it is such a mark: the last version of the members that the replica may have had.
    pub fn lost_through(&self) -> Option<u64> {
        (self.life == Kept::LOST).then_some(self.hard.configuration.version)
    }

    /// Whether the replica on this node knew that it is no member any more.
    pub fn has_left(&self, node: NodeId) -> bool {
        let (members, me) = (&self.hard.configuration, self.incarnation().on(node));
        members.version > 0 && !members.members().contains(&me)
    }

    /// Its bytes.
    pub fn encode(&self) -> Vec<u8> {
        let Kept { life, hard, committed, history } = self;
        let version = u16::try_from(format::version(Part::HardState)).expect("it fits");
        let mut out = version.to_be_bytes().to_vec();
        out.extend(life.to_be_bytes());
        out.extend(hard.epoch.to_be_bytes());
        put(&mut out, hard.voted_for.unwrap_or(ReplicaId { node: NodeId(-1), life: 0 }));
        out.extend(hard.log_epoch.to_be_bytes());
        out.extend(committed.0.to_be_bytes());
        put_configuration(&mut out, &hard.configuration);
        out.extend(hard.floor.to_be_bytes());
        out.put_u32(history.len() as u32);
        out.put_slice(history);
        out
    }

    /// Reads what [`Kept::encode`] writes, or wrote in an earlier program; `None` for anything else.
    pub fn decode(mut bytes: &[u8]) -> Option<Kept> {
        let bytes = &mut bytes;
        let kept = match u16::from_be_bytes(take(bytes)?) {
            0 => {
                let epoch = u32::from_be_bytes(take(bytes)?);
                let voted_for = replica(bytes, |_| Some(0))?;
                let log_epoch = u32::from_be_bytes(take(bytes)?);
                let hard = HardState { epoch, voted_for, log_epoch, ..HardState::default() };
                Kept { hard, ..Kept::default() }
            }
            version @ (1 | 2) => {
                let life = u64::from_be_bytes(take(bytes)?);
                let epoch = u32::from_be_bytes(take(bytes)?);
                let voted_for = replica(bytes, take_life)?;
                let log_epoch = u32::from_be_bytes(take(bytes)?);
                let committed = Offset(u64::from_be_bytes(take(bytes)?));
                let configuration = configuration(bytes)?;
                let floor = u64::from_be_bytes(take(bytes)?);
                let len = if version == 1 { 0 } else { u32::from_be_bytes(take(bytes)?) };
                let history = Bytes::copy_from_slice(bytes.split_off(..len as usize)?);
                Kept {
                    history,
                    life,
                    hard: HardState { epoch, voted_for, log_epoch, floor, configuration },
                    committed,
                }
            }
            _ => return None,
        };
        (bytes.is_empty() && kept.hard.log_epoch <= kept.hard.epoch).then_some(kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_raft::consensus::Configuration;

    fn id(node: i32) -> ReplicaId {
        ReplicaId { node: NodeId(node), life: 1 << 40 }
    }

    #[test]
    fn it_survives_its_encoding_and_refuses_what_is_something_else() {
        let configuration = Configuration {
            version: 7,
            voters: vec![id(1), id(2)],
            incoming: vec![id(2), id(3)],
            learners: vec![id(4)],
        };
        let (voted_for, floor) = (Some(id(3)), 1 << 32);
        let hard = HardState { epoch: 9, voted_for, log_epoch: 8, floor, configuration };
        let kept = Kept { life: 5, hard, committed: Offset(1 << 33), history: "runs".into() };
        let bytes = kept.encode();
        assert_eq!(Kept::decode(&bytes), Some(kept.clone()));
        let hard = HardState { voted_for: None, ..kept.hard.clone() };
        let nobody = Kept { hard, ..kept };
        assert_eq!(Kept::decode(&nobody.encode()), Some(nobody));
        for len in 0..bytes.len() {
            assert_eq!(Kept::decode(&bytes[..len]), None);
        }
        assert_eq!(Kept::decode(&[&[0, 3], &bytes[2..]].concat()), None);
    }

    #[test]
    fn the_first_version_had_one_replica() {
        let old = [0, 0, 0, 0, 0, 9, 0, 0, 0, 3, 0, 0, 0, 8];
        let kept = Kept::decode(&old).expect("a hard state");
        let voted_for = Some(ReplicaId { node: NodeId(3), life: 0 });
        let hard = HardState { epoch: 9, voted_for, log_epoch: 8, ..HardState::default() };
        assert_eq!(kept, Kept { hard, ..Kept::default() });
    }
}
