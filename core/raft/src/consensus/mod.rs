//! The consensus of one replicated log, whole and pure: elections, appends, commits, changes of the
//! voters, and repair of what a disk lost.
//!
//! A [`Replica`] is a value. A [`Cause`] goes in, [`Effect`]s come out in a lent buffer. It knows
//! epochs and offsets, never bytes; time comes as ticks, chance as a number in them, and who is not
//! ticked sleeps: an idle log costs nothing as long as somebody else watches its leader's node.
//!
//! The protocol is Raft's (Ongaro's dissertation: pre-vote 9.6, check-quorum 6.2, joint consensus
//! 4.3), with one change, so that the offsets of a Kafka log stay dense: a new leader appends
//! nothing. Instead each replica keeps a durable `log_epoch`, the last epoch up to whose start its
//! log is known to equal its leader's (viewstamped replication's `log_view`). Two logs are compared
//! by (log_epoch, end), and an offset is committed once a majority has the leader's epoch as its
//! log_epoch and holds the offset durably.
//!
//! **Order on disk.** [`Effect::Write`]s go to one journal in the order in which they came out, and
//! a crash leaves a prefix of them. Everything that others count on (a vote, an acknowledgement, a
//! word that an entry was never here) leaves only when [`Cause::Durable`] has covered what it says.
//! The caller need not tell of each write: a [`Mark`] covers all before it, so the last one of a
//! log in a journal group is enough.
//!
//! **Why nothing committed is lost.** Let `c` be committed in epoch `k` by a majority, each with
//! log_epoch `k` and `c` on disk when it said so. A later winner has a vote of one of them, so its
//! (log_epoch, end) is at least as large. If its log_epoch is larger, its log equalled that of a
//! later leader up to that one's start, which has `c` by induction; if it is `k`, its log is at
//! least as long a part of the same leader's. Each clause of this is weakened once in the tests,
//! and seen to fail.
//!
//! **Alone.** A voter that is a quorum by itself asks nobody. It says in one write that it votes for
//! itself and leads, and goes on at once: nothing of its epoch can be on a disk that lacks this.

#[macro_use]
mod clause;
mod append;
mod configuration;
mod contradiction;
mod election;
mod log;
mod message;
mod repair;
mod replica;
#[cfg(test)]
mod tests;
mod unclean;

pub use configuration::{Configuration, ReplicaId};
pub use log::{Log, Span};
pub use message::{Ack, Append, Body, Candidacy, Holding, Message};
pub use replica::{Follower, Image, Replica, Standing, Timing};
pub use unclean::FENCED_EPOCHS;

/// A leader epoch: at most one replica leads in it, ever.
pub type Epoch = u32;

/// The last epoch: record batches and clients hold it in a signed field.
const EPOCH_MAX: Epoch = i32::MAX as Epoch;

/// The position of a record in its log.
pub type Offset = u64;

/// Everything that can happen to a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Time passed: one tick, in which a leader is heard at least once. The first one after a start
    /// finds no leader, so that a replica that is a quorum by itself leads at once.
    Tick {
        /// Any number. It spreads the moments at which replicas that lost their leader stand for
        /// election.
        chance: u32,
    },
    /// A message of another replica arrived. Its sender's identity is as a handshake has proved it.
    Received {
        /// Who sent it.
        from: ReplicaId,
        /// What it says.
        message: Message,
    },
    /// What was written up to this mark is durable, and so is all before it.
    Durable(Mark),
    /// The leader is to append so many records, one or more. Only while [`Replica::serves`].
    Propose {
        /// How many offsets they take.
        records: u64,
    },
    /// Nothing more is proposed for now: what is new goes to the followers.
    Replicate,
    /// Followers are to hear at once how far the log is committed, not with the next tick.
    Announce,
    /// Whoever decides about members issued this configuration. An older one than the known is
    /// ignored.
    Configure(Configuration),
    /// An unclean election has made this replica the only voter. Committed records that it lacks
    /// are lost.
    Salvage {
        /// The new replica set. An older one than the known is ignored.
        configuration: Configuration,
        /// At least [`FENCED_EPOCHS`] above any epoch of the dropped replicas.
        epoch: Epoch,
    },
    /// Records below are not to be shown any more, whoever leads: retention, a deletion. They are
    /// committed. Only while [`Replica::serves`].
    GiveUp {
        /// First offset that is shown.
        floor: Offset,
    },
    /// Records below `start` are to go from this replica's disk. They are committed, and given up or
    /// replaced by a snapshot.
    Trim {
        /// First offset that stays.
        start: Offset,
    },
    /// These records are on disk and cannot be read; the mark that says so is durable already.
    Unreadable(Span),
    /// The leader is gone, silent or has resigned: a follower forgets it and restarts its timer.
    LeaderLost,
    /// Lead on, if it can: an operator or an orderly end wants this voter to take over.
    HandOver {
        /// The next leader.
        to: ReplicaId,
    },
    /// Step down, and ask this voter to stand at once. Nothing is appended in between, so a voter
    /// that has the whole log cannot lose that election to an append.
    Resign {
        /// The next leader.
        to: ReplicaId,
    },
    /// A leader steps down, and stands at once in a later epoch.
    Reelect {
        /// Ignored unless it skips at least one epoch.
        epoch: Epoch,
    },
}

/// Everything that a replica wants done, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Put this into the journal after all that came before, and say [`Cause::Durable`] with the
    /// mark, or with a later one of the same log, when its sync has returned.
    Write(Write, Mark),
    /// Send this. It may be lost, doubled or overtaken.
    Send(ReplicaId, Message),
    /// Everything below is committed and may be shown.
    Committed(Offset),
    /// A majority knows durably that records below are not shown any more.
    GivenUp(Offset),
    /// Who leads has changed, or whether this replica serves as the leader.
    Standing(Standing),
    /// A majority of each set of voters has installed the configuration of this version and
    /// committed in it: the next one may be issued.
    Settled(u64),
}

/// A change of what is on disk. Replayed in order ([`Image::replay`]) they make the replica again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Write {
    /// The hard state as a whole.
    Hard(HardState),
    /// Records that end the log. A leader's are those that were proposed, with these offsets and
    /// this epoch stamped into them; a follower's are in the message that caused this, which may
    /// hold others before and after them.
    Append {
        /// Their offsets.
        span: Span,
    },
    /// The log ends here now: what lies beyond contradicts a committed log.
    Truncate {
        /// First offset that goes.
        to: Offset,
    },
    /// The leader has no record below `start` any more, and this log cannot be continued to there:
    /// it is emptied and begins anew. If the log is a fold's, the snapshot that replaces the rest
    /// comes first.
    Restart {
        /// First offset of the log from now on.
        start: Offset,
        /// Epoch of the record before it.
        previous: Epoch,
    },
    /// Records below this offset go.
    Trim {
        /// First offset that stays.
        start: Offset,
    },
    /// Records that could not be read are in the message that caused this.
    Repair {
        /// Their offsets.
        span: Span,
    },
}

/// A moment in the life of a log on one disk: all that was written to it up to then.
///
/// It says in which process and after how many writes, so that a sync of records which were cut off
/// since is not taken for one of those that stand in their place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Mark {
    /// Which process wrote; see [`Replica::recover`].
    pub boot: u64,
    /// How many writes this process had made.
    pub serial: u64,
    /// Where the log ended.
    pub end: Offset,
}

/// What must be durable before it is acted on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct HardState {
    /// Highest epoch seen.
    pub epoch: Epoch,
    /// Whom this replica voted for in `epoch`.
    pub voted_for: Option<ReplicaId>,
    /// The last epoch up to whose start this log is known to equal its leader's; never above
    /// `epoch`.
    pub log_epoch: Epoch,
    /// Records below are not shown any more. They are committed; some may still be on disk.
    pub floor: Offset,
    /// Who votes, learns, and in which version.
    pub configuration: Configuration,
}
