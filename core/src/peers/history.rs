//! What a data directory stores about itself and its peers, to recognise restored copies.
//!
//! Each process that joins the cluster starts a *run*: it writes the journal from some sequence
//! number on. A [`Position`] says that a process reached a sequence number. If a directory's runs
//! attribute that number to another process, the directory was rolled back, however much it has
//! written since.
//!
//! The encoding is big endian; each list starts with a u16 count:
//!
//! ```text
//! i32 node | u8 joined
//! runs:      u64 process | u64 sequence at its start
//! positions: i32 node | u64 directory | u64 process | u64 sequence
//! missed:    i32 node
//! ```

use super::memory::Beginning;
use crate::base::DirectoryId;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_mutant::mutant;
use sordini_raft::NodeId;

/// Runs that a directory remembers.
const RUNS_MAX: usize = 16;

/// How far a process has durably written the journal of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The node.
    pub node: NodeId,
    /// Its directory.
    pub life: u64,
    /// The process.
    pub process: u64,
    /// The journal sequence number.
    pub groups: u64,
}

impl Position {
    pub fn directory(&self) -> DirectoryId {
        DirectoryId(self.life)
    }

    /// Whether a directory with these runs has lost what was written up to here.
    pub fn is_lost_in(&self, runs: &[Beginning]) -> bool {
        let writer = runs.iter().rfind(|run| run.groups < self.groups);
        let is_lost = writer.is_some_and(|run| run.process != self.process);
        mutant!(C23, is_lost, false)
    }
}

/// Stored with the hard state of the metadata log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The node that owns the directory.
    pub node: NodeId,
    /// Whether the last run has joined the cluster.
    pub joined: bool,
    /// The latest runs, oldest first.
    pub runs: Vec<Beginning>,
    /// The last position that each peer reported.
    pub peers: Vec<Position>,
    /// Peers that were absent when this node began to serve, and have been since.
    pub missed: Vec<NodeId>,
}

impl History {
    /// A process starts. It replaces one that never joined, so a crash loop erases no history.
    pub fn begin(&mut self, began: Beginning) {
        match self.runs.last_mut() {
            Some(last) if !self.joined => last.process = began.process,
            _ => self.runs.push(began),
        }
        self.runs.drain(..self.runs.len().saturating_sub(RUNS_MAX));
        self.joined = false;
    }

    /// Records a peer's position. Returns whether more than its sequence number has changed.
    pub fn record(&mut self, position: Position) -> bool {
        let is_same = |p: &&mut Position| (p.node, p.process) == (position.node, position.process);
        if let Some(known) = self.peers.iter_mut().find(is_same) {
            known.groups = known.groups.max(position.groups);
            if !self.missed.contains(&position.node) {
                return false;
            }
        }
        self.missed.retain(|node| *node != position.node);
        self.peers.retain(|known| known.node != position.node);
        self.peers.push(position);
        true
    }

    /// Its stored form.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i32(self.node.0);
        out.put_u8(self.joined.into());
        put_list(&mut out, &self.runs, put_run);
        put_list(&mut out, &self.peers, put_position);
        put_list(&mut out, &self.missed, |out, node| out.put_i32(node.0));
        out.freeze()
    }

    /// Reads the stored form. Single brokers and formats before 3 have none.
    pub fn decode(mut bytes: Bytes) -> Option<History> {
        let bytes = &mut bytes;
        Some(History {
            node: node(bytes)?,
            joined: bytes.try_get_u8().ok()? != 0,
            runs: list(bytes, run)?,
            peers: list(bytes, position)?,
            missed: list(bytes, node)?,
        })
    }
}

pub(super) fn put_list<T>(out: &mut BytesMut, items: &[T], put: fn(&mut BytesMut, &T)) {
    out.put_u16(u16::try_from(items.len()).expect("these lists are bounded"));
    items.iter().for_each(|item| put(out, item));
}

pub(super) fn list<T>(bytes: &mut Bytes, item: fn(&mut Bytes) -> Option<T>) -> Option<Vec<T>> {
    (0..bytes.try_get_u16().ok()?).map(|_| item(bytes)).collect()
}

fn node(bytes: &mut Bytes) -> Option<NodeId> {
    bytes.try_get_i32().ok().map(NodeId)
}

pub(super) fn put_run(out: &mut BytesMut, run: &Beginning) {
    out.put_u64(run.process);
    out.put_u64(run.groups);
}

pub(super) fn run(bytes: &mut Bytes) -> Option<Beginning> {
    Some(Beginning { process: bytes.try_get_u64().ok()?, groups: bytes.try_get_u64().ok()? })
}

pub(super) fn put_position(out: &mut BytesMut, position: &Position) {
    out.put_i32(position.node.0);
    out.put_u64(position.life);
    out.put_u64(position.process);
    out.put_u64(position.groups);
}

pub(super) fn position(bytes: &mut Bytes) -> Option<Position> {
    let (node, life) = (node(bytes)?, bytes.try_get_u64().ok()?);
    let Beginning { process, groups } = run(bytes)?;
    Some(Position { node, life, process, groups })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_stays_stale_however_often_it_is_started() {
        let reached = |groups| Position { node: NodeId(1), life: 7, process: 1, groups };
        let mut copy = History { peers: vec![reached(3)], ..History::default() };
        copy.begin(Beginning { process: 1, groups: 0 });
        copy.joined = true;
        for restart in 0..100 {
            copy.begin(Beginning { process: 2 + restart, groups: 20 + 2 * restart });
            assert!(!reached(20).is_lost_in(&copy.runs));
            assert!(reached(21).is_lost_in(&copy.runs));
        }
        assert_eq!(History::decode(copy.encode()), Some(copy));
    }
}
