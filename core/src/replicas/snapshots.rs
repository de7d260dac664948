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

use super::Replicas;
use crate::env::{Env, Stage, TurnContext};
use crate::metadata::Metadata;
use crate::metadata::members::directory;
use crate::partition::{Partition, Saved};
use crate::peers::frame::Frame;
use crate::seam::Fact;
use bytes::{Bytes, BytesMut};
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono, Now, Offset, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Append, ReplicaId};

/// A chunk is requested again after this long, ms.
const RETRY_MS: u64 = 500;

/// Snapshots on their way between replicas.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshots {
    /// Those that other replicas fetch, with the offset of each.
    lent: BTreeMap<(LogId, NodeId), (Offset, Bytes)>,
    /// Those that this node fetches.
    downloads: BTreeMap<LogId, Download>,
    /// Replicas that have no complete state either: they asked this leader, in this epoch, while
    /// its own was incomplete.
    lacking: BTreeMap<(LogId, NodeId), Epoch>,
}

/// A snapshot that is being fetched.
#[derive(Clone, Debug, Default)]
struct Download {
    /// It is as of here.
    end: Offset,
    /// Bytes that it will have; 0 before the first piece.
    len: u64,
    /// Those that are here.
    bytes: BytesMut,
    /// When it was asked for last.
    asked_at: Option<Mono>,
}

/// A chunk of a snapshot.
#[derive(Debug)]
pub(crate) struct Chunk {
    /// The state is as of here.
    pub end: Offset,
    /// Where in the state it lies.
    pub at: u64,
    /// Bytes of the whole state.
    pub len: u64,
    /// Its own.
    pub bytes: Bytes,
}

impl Download {
    fn is_whole(&self) -> bool {
        self.len > 0 && self.bytes.len() as u64 == self.len
    }
}

impl Snapshots {
    /// A log is gone.
    pub fn forget(&mut self, log: LogId) {
        self.lent.retain(|(of, _), _| *of != log);
        self.downloads.remove(&log);
        self.lacking.retain(|(of, _), _| *of != log);
    }

    /// The connection to a node has closed.
    pub fn lost(&mut self, node: NodeId) {
        self.lent.retain(|(_, to), _| *to != node);
    }
}

impl Replicas {
    /// The snapshot that a replica needs to take an Append from the leader's log start. While that
    /// is still being fetched, the Append is reduced to a heartbeat.
    pub(super) fn snapshot_for(
        &mut self,
        env: &mut Env,
        now: Now,
        leader: NodeId,
        log: LogId,
        append: &mut Append,
    ) -> Option<Bytes> {
        let partition = &self.partitions[&log];
        if partition.replicated.replica.standing().leader.is_none_or(|id| id.node != leader)
            && let Some(downloads) = self.snapshots.downloads.get_mut(&log)
        {
            downloads.asked_at = None; // a new leader must know before it picks a successor
        }
        if partition.replicated.replica.continues(append) {
            match partition.lacks() {
                Some(_) => self.recover_producer_state(env, now, leader, log),
                None => drop(self.snapshots.downloads.remove(&log)),
            }
            return None;
        }
        let snapshots = &mut self.snapshots;
        if !append.first {
            return None;
        }
        let downloads = snapshots.downloads.entry(log).or_default();
        if downloads.is_whole() && downloads.end.0 < append.span.from {
            *downloads = Download::default(); // the leader has let go of more since
        }
        // A full disk takes a snapshot, which frees the space of the log that it replaces.
        if downloads.is_whole() && self.storage.room() != Room::Full {
            return snapshots.downloads.remove(&log).map(|downloads| downloads.bytes.freeze());
        }
        append.first = false;
        let is_late = downloads.asked_at.is_none_or(|at| at.after_ms(RETRY_MS) <= now.mono);
        if is_late && !downloads.is_whole() {
            self.request_snapshot(env, now.mono, leader, log);
        }
        None
    }

    /// Fetches a snapshot to complete this replica's producer and transaction state.
    fn recover_producer_state(&mut self, env: &mut Env, now: Now, leader: NodeId, log: LogId) {
        let downloads = self.snapshots.downloads.entry(log).or_default();
        if downloads.is_whole() {
            let given = std::mem::take(downloads);
            let given = Saved::given(&given.bytes).expect("it was read when it came");
            let producers_max = env.limits.producers_per_partition_max;
            let partition = self.partitions.get_mut(&log).expect("the caller has it");
            if partition.learn_again(given, (now, producers_max), &mut self.storage) {
                self.snapshots.downloads.remove(&log);
                // Until then, a restart finds the incomplete state again.
                return self.want_checkpoint(env);
            }
        }
        let downloads = self.snapshots.downloads.entry(log).or_default();
        if downloads.asked_at.is_none_or(|at| at.after_ms(RETRY_MS) <= now.mono) {
            self.request_snapshot(env, now.mono, leader, log);
        }
    }

    fn request_snapshot(&mut self, env: &mut Env, now: Mono, leader: NodeId, log: LogId) {
        let downloads = self.snapshots.downloads.entry(log).or_default();
        downloads.asked_at = Some(now);
        let (end, at) = (downloads.end, downloads.bytes.len() as u64);
        env.peers.say(leader, &Frame::WantState { log, end, at }, &[]);
    }

    /// The other voters of a log that may have complete state, as far as its leader knows. One that
    /// is down counts until its directory is replaced.
    pub(super) fn complete_voters(&self, env: &Env, log: LogId) -> impl Iterator<Item = ReplicaId> {
        let partition = self.partition(log);
        let replica = &partition.replicated.replica;
        replica.hard().configuration.voters.iter().copied().filter(move |id| {
            *id != replica.me()
                && directory(id.life) == env.metadata.life_of(id.node)
                && self.snapshots.lacking.get(&(log, id.node)) != Some(&partition.epoch())
        })
    }

    /// A sole voter has nobody to hand over to, so it goes on with its incomplete state unless a
    /// learner with the lost records can become a voter. Returns whether it does.
    pub(crate) fn accept_incomplete(
        &mut self,
        env: &Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
    ) -> bool {
        let Some(partition) = self.partitions.get_mut(&log) else { return false };
        let Some(lacks) = partition.lacks() else { return false };
        let mut learners = partition.replicated.replica.followers().iter();
        // A lost list of aborted transactions can only come from another replica's snapshot.
        let must_wait = partition.replicated.is_shared()
            && partition.transactions.aborted.has_lost()
            || learners.any(|f| env.is_present(f.id) && f.ack.held >= Some(lacks.0));
        if must_wait || !partition.is_sole_voter() || env.stage != Stage::Serving {
            return false;
        }
        partition.accept_incomplete();
        ctx.facts.push(incomplete_state(partition));
        true
    }

    /// Another replica requests a chunk of the snapshot.
    pub(crate) fn on_snapshot_request(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        to: NodeId,
        log: LogId,
        (end, at): (Offset, u64),
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let is_incomplete = partition.lacks().is_some();
        if is_incomplete {
            self.snapshots.lacking.insert((log, to), partition.epoch());
        }
        // A follower asks again only as long as it gets appends.
        self.active.mark_appended(log);
        // It need not have committed anything itself: what is given was committed before. And it
        // may need this very replica to commit.
        if !partition.replicated.replica.serves()
            || is_incomplete && self.complete_voters(env, log).next().is_some()
        {
            return;
        }
        let lent = &mut self.snapshots.lent;
        let goes_on = |(of, bytes): &(Offset, Bytes)| *of == end && at < bytes.len() as u64;
        let (end, at, bytes) = match lent.remove(&(log, to)).filter(goes_on) {
            Some((end, bytes)) => (end, at as usize, bytes),
            None if log == LogId::METADATA => (env.metadata.end(), 0, env.metadata.give()),
            None if !self.partitions[&log].can_give() => return, // it asks again
            None => match self.partitions[&log].give() {
                Some((end, bytes)) => (end, 0, bytes),
                None => return self.load_aborted_index(env, ctx, log), // it asks again
            },
        };
        let piece = bytes.slice(at..bytes.len().min(at + env.limits.state_piece_bytes));
        let (at, len) = (at as u64, bytes.len() as u64);
        if at + (piece.len() as u64) < len {
            lent.insert((log, to), (end, bytes));
        } else if is_incomplete {
            // From now on it has all that there is, and takes over.
            self.snapshots.lacking.remove(&(log, to));
            ctx.facts.push(incomplete_state(self.partition(log)));
        }
        env.peers.say(to, &Frame::State { log, end, at, len, bytes: Bytes::new() }, &[piece]);
    }

    /// A chunk of the requested snapshot has arrived.
    pub(crate) fn on_snapshot_chunk(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        log: LogId,
        piece: Chunk,
    ) {
        let Some(downloads) = self.snapshots.downloads.get_mut(&log) else { return };
        let Chunk { end, at, len, bytes } = piece;
        if at == 0 {
            *downloads = Download { end, len, ..Download::default() };
        }
        if (downloads.end, downloads.len, downloads.bytes.len() as u64) != (end, len, at) {
            return;
        }
        downloads.bytes.extend_from_slice(&bytes);
        if !downloads.is_whole() {
            return self.request_snapshot(env, ctx.now.mono, from, log);
        }
        let is_good = match log {
            LogId::METADATA => Metadata::given(&downloads.bytes).is_ok_and(|given| {
                given.end() == end && env.supported_levels().contains(given.feature_level())
            }),
            _ => Saved::given(&downloads.bytes).is_some_and(|given| given.end == end),
        };
        if !is_good {
            self.snapshots.downloads.remove(&log);
            let what = format!("node {} sent an invalid snapshot of {log}", from.0);
            ctx.facts.push(Fact::Warning(what));
        }
    }

    /// Drops the snapshots that a peer was fetching.
    pub(crate) fn stop_snapshots_to(&mut self, node: NodeId) {
        self.snapshots.lost(node);
    }
}

fn incomplete_state(partition: &Partition) -> Fact {
    Fact::Warning(format!(
        "{}-{}: no replica has the complete state of producers and transactions: a retried batch \
         may be written twice, and records of an aborted transaction may be read",
        partition.name, partition.index
    ))
}
