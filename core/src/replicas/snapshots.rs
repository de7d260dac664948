//! Snapshots for a replica that is behind the leader's log start offset.
//!
//! Its log restarts at that offset, and needs the state of the records before: the metadata, or a
//! partition's producers and transactions. The replica fetches the snapshot in chunks, and treats
//! the leader's Appends as heartbeats meanwhile. Then it stores snapshot and new log start
//! atomically ([`sordini_log::Storage::restart`]).
//!
//! A snapshot is as of a committed offset at or after the log start, so replaying the records
//! between the two changes nothing.
//!
//! A leader whose own state is incomplete sends none, and hands over to a voter with complete
//! state. Only if no such voter is left does the partition go on with what there is.

use super::events::Step;
use super::metadata_log::MetadataLog;
use super::successors::Successors;
use crate::base::DirectoryId;
use crate::context::TurnContext;
use crate::limits::Limits;

use crate::metadata::{LevelRange, Metadata};
use crate::partition::{Partition, Saved};
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::seam::Fact;
use bytes::{Bytes, BytesMut};
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono, Offset, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Append, Cause, ReplicaId};

/// A chunk is requested again after this long, ms.
const RETRY_MS: u64 = 500;
/// The metadata log keeps its records for so many ticks after a request for its snapshot.
const CATCH_UP_TICKS: u64 = 20;

/// Snapshots on their way between replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshots {
    /// Those that other replicas fetch, with the offset of each.
    lent: BTreeMap<(LogId, NodeId), (Offset, Bytes)>,
    /// Those that this node fetches.
    downloads: BTreeMap<LogId, Download>,
    /// Replicas that have no complete state either: they asked this leader, in this epoch, while
    /// its own was incomplete.
    lacking: BTreeMap<(LogId, NodeId), Epoch>,
    /// The tick until which the metadata log is not trimmed.
    metadata_held_until: u64,
}

/// A snapshot that is being fetched.
#[derive(Clone, Debug, Default)]
struct Download {
    /// The offset as of which the snapshot was taken.
    end: Offset,
    /// The size of the whole snapshot; 0 before the first chunk.
    len: u64,
    /// The chunks received so far.
    bytes: BytesMut,
    /// When a chunk was requested last.
    asked_at: Option<Mono>,
}

/// A chunk of a snapshot.
#[derive(Debug)]
pub(crate) struct Chunk {
    /// The offset as of which the snapshot was taken.
    pub end: Offset,
    /// The position of the chunk in the snapshot.
    pub at: u64,
    /// The size of the whole snapshot.
    pub len: u64,
    pub bytes: Bytes,
}

/// A snapshot that has arrived completely, and what it is for.
#[derive(Debug)]
#[must_use]
pub(super) enum Downloaded {
    /// The log restarts with it, at the leader's log start offset.
    Restart(Bytes),
    /// It completes the replica's producer and transaction state.
    ProducerState(Box<Saved>),
}

/// The requested snapshot cannot be made before the index of aborted transactions is loaded.
#[derive(Debug)]
pub(super) struct IndexNeeded;

impl Download {
    fn is_complete(&self) -> bool {
        self.len > 0 && self.bytes.len() as u64 == self.len
    }
}

impl Snapshots {
    /// A node fetches the metadata snapshot. Trimming the log would outdate it, and on a slow link
    /// could do so again and again.
    pub(super) fn hold_metadata(&mut self, tick: u64) {
        self.metadata_held_until = tick + CATCH_UP_TICKS;
    }

    pub(super) fn holds_metadata(&self, tick: u64) -> bool {
        tick < self.metadata_held_until
    }

    /// A log is gone.
    pub(super) fn forget(&mut self, log: LogId) {
        self.lent.retain(|(of, _), _| *of != log);
        self.downloads.remove(&log);
        self.lacking.retain(|(of, _), _| *of != log);
    }

    /// The connection to a node has closed: drops the snapshots that it was fetching.
    pub fn on_disconnect(&mut self, node: NodeId) {
        self.lent.retain(|(_, to), _| *to != node);
    }

    /// The snapshot that a replica needs before it takes an Append. While one for the leader's log
    /// start is still being fetched, the Append is reduced to a heartbeat.
    pub(super) fn on_append(
        &mut self,
        partition: &Partition,
        peers: &mut Peers,
        room: Room,
        now: Mono,
        leader: NodeId,
        append: &mut Append,
    ) -> Option<Downloaded> {
        let (log, replica) = (partition.log, &partition.replicated.replica);
        if replica.standing().leader.is_none_or(|id| id.node != leader)
            && let Some(download) = self.downloads.get_mut(&log)
        {
            download.asked_at = None; // a new leader must know before it picks a successor
        }
        if replica.continues(append) {
            if partition.lacks().is_none() {
                self.end_download(log);
                return None;
            }
            let download = self.downloads.entry(log).or_default();
            if !download.is_complete() {
                self.request_if_due(peers, now, leader, log);
                return None;
            }
            let state = Saved::given(&std::mem::take(download).bytes);
            return Some(Downloaded::ProducerState(Box::new(
                state.expect("it was read when it came"),
            )));
        }
        if !append.first {
            return None;
        }
        let download = self.downloads.entry(log).or_default();
        if download.is_complete() && download.end.0 < append.span.from {
            *download = Download::default(); // the leader's log start has moved beyond it
        }
        // A full disk takes a snapshot, which frees the space of the log that it replaces.
        if download.is_complete() && room != Room::Full {
            return self
                .downloads
                .remove(&log)
                .map(|done| Downloaded::Restart(done.bytes.freeze()));
        }
        append.first = false;
        if !download.is_complete() {
            self.request_if_due(peers, now, leader, log);
        }
        None
    }

    /// A replica needs no snapshot any more.
    pub(super) fn end_download(&mut self, log: LogId) {
        self.downloads.remove(&log);
    }

    /// Requests the next chunk, unless a recent request may still be answered.
    pub(super) fn request_if_due(
        &mut self,
        peers: &mut Peers,
        now: Mono,
        leader: NodeId,
        log: LogId,
    ) {
        let download = self.downloads.entry(log).or_default();
        if download.asked_at.is_none_or(|at| at.after_ms(RETRY_MS) <= now) {
            self.request_chunk(peers, now, leader, log);
        }
    }

    fn request_chunk(&mut self, peers: &mut Peers, now: Mono, leader: NodeId, log: LogId) {
        let download = self.downloads.entry(log).or_default();
        download.asked_at = Some(now);
        let (end, at) = (download.end, download.bytes.len() as u64);
        peers.say(leader, &Frame::WantState { log, end, at }, &[]);
    }

    /// The other voters of a log that may have complete state, as far as its leader knows. One that
    /// is down counts until its directory is replaced.
    fn complete_voters(
        &self,
        partition: &Partition,
        metadata: &Metadata,
    ) -> impl Iterator<Item = ReplicaId> {
        let replica = &partition.replicated.replica;
        replica.hard().configuration.voters.iter().copied().filter(move |id| {
            *id != replica.me()
                && DirectoryId::of(*id) == metadata.directory_of(id.node)
                && self.lacking.get(&(partition.log, id.node)) != Some(&partition.epoch())
        })
    }

    /// The transfer of a log with incomplete state to a voter with complete state, if one is ready.
    pub fn hand_over_incomplete(
        &self,
        successors: Successors<'_>,
        metadata: &Metadata,
        log: LogId,
    ) -> Option<Step> {
        let voters = || self.complete_voters(successors.partitions.at(log), metadata);
        // A voter without links to a quorum would hand the log straight back.
        let is_linked = |id: &ReplicaId| successors.candidates(log).any(|f| f.id == *id);
        let has_choice = voters().any(|id| is_linked(&id));
        let mut suitable = voters().filter(|id| !has_choice || is_linked(id));
        let to = suitable.find(|id| successors.may_take_over(log, *id))?;
        Some(Step { log, cause: Cause::HandOver { to } })
    }

    /// Another replica requests a chunk of the snapshot. Without a response it asks again.
    pub(super) fn on_request(
        &mut self,
        partition: &Partition,
        metadata: &MetadataLog,
        limits: &Limits,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        (to, end, at): (NodeId, Offset, u64),
    ) -> Result<(), IndexNeeded> {
        let (log, is_incomplete) = (partition.log, partition.lacks().is_some());
        if is_incomplete {
            self.lacking.insert((log, to), partition.epoch());
        }
        // The leader need not have committed in its own epoch: the snapshot has only earlier
        // commits, and the leader may need this very replica to commit.
        if !partition.replicated.replica.serves()
            || is_incomplete && self.complete_voters(partition, metadata).next().is_some()
        {
            return Ok(());
        }
        let continues = |(of, bytes): &(Offset, Bytes)| *of == end && at < bytes.len() as u64;
        let (end, at, bytes) = match self.lent.remove(&(log, to)).filter(continues) {
            Some((end, bytes)) => (end, at as usize, bytes),
            None if log == LogId::METADATA => (metadata.end(), 0, metadata.give()),
            None if !partition.can_give() => return Ok(()),
            None => partition.give().map(|(end, bytes)| (end, 0, bytes)).ok_or(IndexNeeded)?,
        };
        let chunk = bytes.slice(at..bytes.len().min(at + limits.state_piece_bytes));
        let (at, len) = (at as u64, bytes.len() as u64);
        if at + (chunk.len() as u64) < len {
            self.lent.insert((log, to), (end, bytes));
        } else if is_incomplete {
            // From now on the requester has all the state that is left, and can take over.
            self.lacking.remove(&(log, to));
            ctx.facts.push(incomplete_state(partition));
        }
        peers.say(to, &Frame::State { log, end, at, len, bytes: Bytes::new() }, &[chunk]);
        Ok(())
    }

    /// A chunk of the requested snapshot has arrived.
    pub fn on_chunk(
        &mut self,
        supported: LevelRange,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        log: LogId,
        chunk: Chunk,
    ) {
        let Some(download) = self.downloads.get_mut(&log) else { return };
        let Chunk { end, at, len, bytes } = chunk;
        if at == 0 {
            *download = Download { end, len, ..Download::default() };
        }
        if (download.end, download.len, download.bytes.len() as u64) != (end, len, at) {
            return;
        }
        download.bytes.extend_from_slice(&bytes);
        if !download.is_complete() {
            return self.request_chunk(peers, ctx.now.mono, from, log);
        }
        let is_good = match log {
            LogId::METADATA => Metadata::given(&download.bytes)
                .is_ok_and(|given| given.end() == end && supported.contains(given.feature_level())),
            _ => Saved::given(&download.bytes).is_some_and(|given| given.end == end),
        };
        if !is_good {
            self.downloads.remove(&log);
            let what = format!("node {} sent an invalid snapshot of {log}", from.0);
            ctx.facts.push(Fact::Warning(what));
        }
    }
}

pub(super) fn incomplete_state(partition: &Partition) -> Fact {
    Fact::Warning(format!(
        "{}-{}: no replica has the complete state of producers and transactions: a retried batch \
         may be written twice, and records of an aborted transaction may be read",
        partition.name, partition.index
    ))
}
