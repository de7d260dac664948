//! What a replica is given that lacks records which its leader has let go.
//!
//! Such a log begins anew where the leader's does. What the records before amounted to must come
//! along: topics and settings of the metadata log, producers and transactions of a partition. The
//! replica asks for it, piece by piece, and holds back the leader's word that the log begins there
//! until it has all. Then both are written in one go ([`sordini_log::Storage::restart`]).
//!
//! What is given is as of some offset at or behind the leader's start, and committed. So the records
//! between the two say nothing new when they come.
//!
//! A leader whose own state is incomplete gives none: another voter has it all, and takes over.
//! Only if no such voter is left does the partition go on with what there is.

use super::{Node, TurnContext};
use crate::metadata::Metadata;
use crate::metadata::members::directory;
use crate::partition::Saved;
use crate::peers::frame::Frame;
use crate::seam::Fact;
use bytes::{Bytes, BytesMut};
use sordini_log::{Epoch, LogId, Mono, Now, Offset, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Append, ReplicaId};
use std::collections::BTreeMap;

/// After so long without a piece it is asked for again, ms.
const ASK_AGAIN_MS: u64 = 500;

/// States on their way between replicas.
#[derive(Clone, Debug, Default)]
pub(super) struct States {
    /// Those that others fetch: whose, as of where, and all of it.
    lent: BTreeMap<(LogId, NodeId), (Offset, Bytes)>,
    /// Those that this node fetches.
    coming: BTreeMap<LogId, Coming>,
    /// Replicas that have no complete state either: they asked this leader, in this epoch, while
    /// its own was incomplete.
    lacking: BTreeMap<(LogId, NodeId), Epoch>,
}

/// A state that is fetched.
#[derive(Clone, Debug, Default)]
struct Coming {
    /// It is as of here.
    end: Offset,
    /// Bytes that it will have; 0 before the first piece.
    len: u64,
    /// Those that are here.
    bytes: BytesMut,
    /// When it was asked for last.
    asked_at: Option<Mono>,
}

/// A piece of a state.
#[derive(Debug)]
pub(super) struct Piece {
    /// The state is as of here.
    pub end: Offset,
    /// Where in the state it lies.
    pub at: u64,
    /// Bytes of the whole state.
    pub len: u64,
    /// Its own.
    pub bytes: Bytes,
}

impl Coming {
    fn is_whole(&self) -> bool {
        self.len > 0 && self.bytes.len() as u64 == self.len
    }
}

impl States {
    /// A log is gone.
    pub fn forget(&mut self, log: LogId) {
        self.lent.retain(|(of, _), _| *of != log);
        self.coming.remove(&log);
        self.lacking.retain(|(of, _), _| *of != log);
    }

    /// A node is not heard any more.
    pub fn lost(&mut self, node: NodeId) {
        self.lent.retain(|(_, to), _| *to != node);
    }
}

impl Node {
    /// What the replica needs to take an append that begins where the leader's log does. If it is
    /// not here yet it is asked for, and the append says no more than that its leader lives.
    pub(super) fn state_before(
        &mut self,
        now: Now,
        leader: NodeId,
        log: LogId,
        append: &mut Append,
    ) -> Option<Bytes> {
        let partition = &self.partitions[&log];
        if partition.replicated.replica.standing().leader.is_none_or(|id| id.node != leader)
            && let Some(coming) = self.cluster.states.coming.get_mut(&log)
        {
            coming.asked_at = None; // a new leader must know before it picks a successor
        }
        if partition.replicated.replica.continues(append) {
            match partition.lacks() {
                Some(_) => self.learn_again(now, leader, log),
                None => drop(self.cluster.states.coming.remove(&log)),
            }
            return None;
        }
        let states = &mut self.cluster.states;
        if !append.first {
            return None;
        }
        let coming = states.coming.entry(log).or_default();
        if coming.is_whole() && coming.end.0 < append.span.from {
            *coming = Coming::default(); // the leader has let go of more since
        }
        // A full disk takes a snapshot, which frees the space of the log that it replaces.
        if coming.is_whole() && self.storage.room() != Room::Full {
            return states.coming.remove(&log).map(|coming| coming.bytes.freeze());
        }
        append.first = false;
        let is_late = coming.asked_at.is_none_or(|at| at.after_ms(ASK_AGAIN_MS) <= now.mono);
        if is_late && !coming.is_whole() {
            self.want_state(now.mono, leader, log);
        }
        None
    }

    /// Has the leader say what this replica may lack of producers and transactions.
    fn learn_again(&mut self, now: Now, leader: NodeId, log: LogId) {
        let coming = self.cluster.states.coming.entry(log).or_default();
        if coming.is_whole() {
            let given = std::mem::take(coming);
            let given = Saved::given(&given.bytes).expect("it was read when it came");
            let producers_max = self.limits.producers_per_partition_max;
            let partition = self.partitions.get_mut(&log).expect("the caller has it");
            if partition.learn_again(given, (now, producers_max), &mut self.storage) {
                self.cluster.states.coming.remove(&log);
                // Until then, a restart finds the incomplete state again.
                return self.want_checkpoint();
            }
        }
        let coming = self.cluster.states.coming.entry(log).or_default();
        if coming.asked_at.is_none_or(|at| at.after_ms(ASK_AGAIN_MS) <= now.mono) {
            self.want_state(now.mono, leader, log);
        }
    }

    fn want_state(&mut self, now: Mono, leader: NodeId, log: LogId) {
        let coming = self.cluster.states.coming.entry(log).or_default();
        coming.asked_at = Some(now);
        let (end, at) = (coming.end, coming.bytes.len() as u64);
        self.peers.say(leader, &Frame::WantState { log, end, at }, &[]);
    }

    /// The other voters of a log that may have complete state, as far as its leader knows. One that
    /// is down counts until its directory is replaced.
    pub(super) fn complete_voters(&self, log: LogId) -> impl Iterator<Item = ReplicaId> {
        let partition = self.partition(log);
        let replica = &partition.replicated.replica;
        replica.hard().configuration.voters.iter().copied().filter(move |id| {
            *id != replica.me()
                && directory(id.life) == self.metadata.life_of(id.node)
                && self.cluster.states.lacking.get(&(log, id.node)) != Some(&partition.epoch())
        })
    }

    /// Another replica wants to know what the records amount to that this leader has let go.
    pub(super) fn give_state(
        &mut self,
        ctx: &mut TurnContext<'_>,
        to: NodeId,
        log: LogId,
        (end, at): (Offset, u64),
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let is_incomplete = partition.lacks().is_some();
        if is_incomplete {
            self.cluster.states.lacking.insert((log, to), partition.epoch());
        }
        // A follower asks again only as long as it gets appends.
        self.cluster.wakeful.rouse(log);
        // It need not have committed anything itself: what is given was committed before. And it may
        // need this very replica to commit.
        if !partition.replicated.replica.serves()
            || is_incomplete && self.complete_voters(log).next().is_some()
        {
            return;
        }
        let lent = &mut self.cluster.states.lent;
        let goes_on = |(of, bytes): &(Offset, Bytes)| *of == end && at < bytes.len() as u64;
        let (end, at, bytes) = match lent.remove(&(log, to)).filter(goes_on) {
            Some((end, bytes)) => (end, at as usize, bytes),
            None if log == LogId::METADATA => (self.metadata.end(), 0, self.metadata.give()),
            None if !self.partitions[&log].can_give() => return, // it asks again
            None => match self.partitions[&log].give() {
                Some((end, bytes)) => (end, 0, bytes),
                None => return self.read_aborted(ctx, log), // it asks again
            },
        };
        let piece = bytes.slice(at..bytes.len().min(at + self.limits.state_piece_bytes));
        let (at, len) = (at as u64, bytes.len() as u64);
        if at + (piece.len() as u64) < len {
            lent.insert((log, to), (end, bytes));
        } else if is_incomplete {
            // From now on it has all that there is, and takes over.
            self.cluster.states.lacking.remove(&(log, to));
            let partition = self.partition(log);
            ctx.facts.push(Fact::Warning(format!(
                "{}-{}: no replica has the complete state of producers and transactions: a retried \
                 batch may be written twice, and records of an aborted transaction may be read",
                partition.name, partition.index
            )));
        }
        self.peers.say(to, &Frame::State { log, end, at, len, bytes: Bytes::new() }, &[piece]);
    }

    /// A piece of what was asked for has come.
    pub(super) fn state_came(
        &mut self,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        log: LogId,
        piece: Piece,
    ) {
        let Some(coming) = self.cluster.states.coming.get_mut(&log) else { return };
        let Piece { end, at, len, bytes } = piece;
        if at == 0 {
            *coming = Coming { end, len, ..Coming::default() };
        }
        if (coming.end, coming.len, coming.bytes.len() as u64) != (end, len, at) {
            return;
        }
        coming.bytes.extend_from_slice(&bytes);
        if !coming.is_whole() {
            return self.want_state(ctx.now.mono, from, log);
        }
        let is_good = match log {
            LogId::METADATA => Metadata::given(&coming.bytes).is_ok_and(|given| given.end() == end),
            _ => Saved::given(&coming.bytes).is_some_and(|given| given.end == end),
        };
        if !is_good {
            self.cluster.states.coming.remove(&log);
            let what = format!("node {} has sent a state of {log} that makes no sense", from.0);
            ctx.facts.push(Fact::Warning(what));
        }
    }
}
