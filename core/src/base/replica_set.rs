//! The encoding of a replica set, shared by hard state, metadata records and peer frames.
//!
//! Big endian: the version, u64; then voters, incoming voters and learners, each a count u16 and
//! that many replicas. A replica is a node id i32 and an incarnation u64.

use bytes::BufMut;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Configuration, ReplicaId};

/// Appends a replica set.
pub fn put_configuration(out: &mut impl BufMut, configuration: &Configuration) {
    let Configuration { version, voters, incoming, learners } = configuration;
    out.put_u64(*version);
    for members in [voters, incoming, learners] {
        out.put_u16(members.len() as u16);
        members.iter().for_each(|id| put(out, *id));
    }
}

/// Decodes a replica set from the front of `bytes`; `None` if it is malformed.
pub fn configuration(bytes: &mut &[u8]) -> Option<Configuration> {
    let version = u64::from_be_bytes(take(bytes)?);
    let [voters, incoming, learners] = [members(bytes)?, members(bytes)?, members(bytes)?];
    Some(Configuration { version, voters, incoming, learners })
}

pub fn put(out: &mut impl BufMut, id: ReplicaId) {
    out.put_i32(id.node.0);
    out.put_u64(id.life);
}

pub fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

pub fn take_life(bytes: &mut &[u8]) -> Option<u64> {
    take(bytes).map(u64::from_be_bytes)
}

/// A replica, or that there is none.
pub fn replica(
    bytes: &mut &[u8],
    life: fn(&mut &[u8]) -> Option<u64>,
) -> Option<Option<ReplicaId>> {
    let node = i32::from_be_bytes(take(bytes)?);
    let life = life(bytes)?;
    Some((node >= 0).then_some(ReplicaId { node: NodeId(node), life }))
}

fn members(bytes: &mut &[u8]) -> Option<Vec<ReplicaId>> {
    // The vector grows as its elements are read, so a wrong count costs nothing.
    (0..u16::from_be_bytes(take(bytes)?)).map(|_| replica(bytes, take_life)?).collect()
}
