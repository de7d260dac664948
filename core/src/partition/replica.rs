//! Replication of a partition: what its replica decides, done on the storage and told to the node.
//!
//! The replica knows epochs and offsets. What it wants written is written at once, in its order:
//! records, cuts and hard states of a log reach the journal as they came out. All else waits in
//! [`Replicated::said`] for the node, which has the connections and the requests.

use super::check::DECOMPRESSED_BYTES_MAX;
use super::hard_state::Kept;
use super::{Partition, Saved, remember};
use bytes::Bytes;
use sordini_log::{Epoch, GroupSeq, LogId, Now, Offset, Storage};
use sordini_marks::Mark as Rare;
use sordini_mutant::mutant;
use sordini_raft::EpochHistory;
use sordini_raft::consensus::{
    Cause, Configuration, Effect, HardState, Image, Log, Mark, Message, Replica, ReplicaId, Span,
    Timing, Write,
};
use sordini_wire::batch::{Batch, BatchBuilder};
use sordini_wire::codec::Codec;

/// For a replica that is alone, which leads at its first tick. In a cluster the node sets the
/// timeouts before each tick.
const TIMING: Timing = Timing { election: 1, spread: 0 };

/// Milliseconds between two ticks of a replica that is not alone.
pub const TICK_MS: u64 = 100;

/// What a message of another replica brings along.
#[derive(Clone, Debug)]
pub struct Came {
    /// When it came.
    pub now: Now,
    /// The batches that it speaks of, whose checksums hold, in their order.
    pub batches: Vec<Batch>,
    /// Producers that a partition remembers at most.
    pub producers_max: usize,
    /// What the records amount to that the leader has let go, if this replica lacks some of them.
    pub state: Option<Bytes>,
}

/// What a message has changed of the log.
#[derive(Clone, Debug, Default)]
pub struct Changed {
    /// It was cut here first.
    pub cut: Option<Offset>,
    /// It was emptied, and went on with this.
    pub given: Option<Bytes>,
    /// What was appended then.
    pub appended: Vec<Batch>,
}

/// A replica, and what is between it and the storage.
#[derive(Clone, Debug)]
pub struct Replicated {
    /// It decides.
    pub replica: Replica,
    /// What it wants of others than the storage, in this order.
    pub said: Vec<Effect>,
    /// Whatever is committed below was acted on, and what that wrote was written.
    acted: Offset,
    /// The log is durable up to here, as the storage has said.
    synced: Offset,
    /// Whether the last hard state is.
    is_hard_durable: bool,
    /// Counts the steps of the replica.
    steps: u64,
    /// The last epoch in which this process has known a leader.
    pub led_epoch: u32,
    /// See [`Kept::history`].
    history: Bytes,
    /// Kept for its memory.
    effects: Vec<Effect>,
}

impl Replicated {
    /// A log that the storage has just created, with its members and the leader of its first epoch.
    pub fn create(
        me: ReplicaId,
        log: LogId,
        members: Configuration,
        first: (ReplicaId, u32),
        storage: &mut Storage,
    ) -> Replicated {
        let mut effects = Vec::new();
        let boot = storage.generation(log).boot;
        let start = storage.start(log);
        let replica = Replica::create_at(me, TIMING, boot, members, first, start.0, &mut effects);
        let mut replicated = Replicated::new(replica, start);
        for effect in effects {
            match effect {
                Effect::Write(Write::Hard(hard), _) => replicated.write_hard(log, hard, storage),
                other => unreachable!("a new log says {other:?}"),
            }
        }
        replicated
    }

    /// A replica that is added to a log which others have: it has nothing of it, and learns.
    pub fn join(
        me: ReplicaId,
        log: LogId,
        members: Configuration,
        storage: &mut Storage,
    ) -> Replicated {
        let (start, end) = (storage.start(log), storage.end(log));
        assert_eq!(start, end, "{log} is new here");
        let log_now = Log::recovered(start.0, end.0, EpochHistory::default());
        let image = Image { hard: HardState::default(), log: log_now };
        let boot = storage.generation(log).boot;
        let replica = Replica::recover(me, TIMING, boot, image, start.0);
        let mut replicated = Replicated::new(replica, end);
        replicated.step(log, Cause::Configure(members), storage);
        replicated
    }

    /// The replica of a log that was recovered, as `saved` says. One that is alone leads at once, in
    /// an epoch above every earlier one; all that is on its disk is committed.
    pub fn recover(
        node: sordini_raft::NodeId,
        log: LogId,
        saved: &mut Saved,
        storage: &mut Storage,
    ) -> Replicated {
        let me = saved.kept.incarnation().on(node);
        let hard = &mut saved.kept.hard;
        // Logs of the first format have no members but their own node. One that was never told its
        // members has a life, and waits.
        if hard.configuration.voters.is_empty() && me.life == 0 {
            hard.configuration = alone(me);
        }
        let mut hard = hard.clone();
        let history = std::mem::take(&mut saved.history);
        hard.epoch = hard.epoch.max(history.last().unwrap_or(0));
        let (start, end) = (storage.start(log), storage.end(log));
        // Earlier releases could store a floor ahead of its records. It was never acknowledged.
        sordini_log::cross_check!(
            hard.floor <= end.0,
            "{log} ends at {end}, below the floor of {hard:?}"
        );
        hard.floor = hard.floor.min(end.0);
        let is_alone = hard.configuration.members() == [me];
        let mut committed = if is_alone { end } else { saved.kept.committed };
        if hard.configuration.is_quorum(|id| id == me) {
            // No election can show that a sole voter's unreadable records were uncommitted.
            committed = storage.faulty(log).iter().map(|lost| lost.to).fold(committed, Offset::max);
        }
        let mut log_now = Log::recovered(start.0, end.0, history);
        if !is_alone {
            let lost = storage.faulty(log).iter().flat_map(|s| spans(&log_now, s.from, s.to));
            lost.collect::<Vec<_>>().into_iter().for_each(|span| log_now.lose(span));
        }
        let image = Image { hard, log: log_now };
        let boot = storage.generation(log).boot;
        let replica = Replica::recover(me, TIMING, boot, image, committed.0);
        let mut replicated = Replicated::new(replica, end);
        replicated.is_hard_durable = true;
        replicated.acted = saved.kept.committed;
        replicated.history = saved.kept.history.clone();
        if is_alone {
            replicated.step(log, Cause::Tick { chance: 0 }, storage);
        }
        replicated
    }

    fn new(replica: Replica, synced: Offset) -> Replicated {
        Replicated {
            replica,
            said: Vec::new(),
            acted: Offset(0),
            synced,
            is_hard_durable: false,
            steps: 0,
            led_epoch: 0,
            history: Bytes::new(),
            effects: Vec::new(),
        }
    }

    /// Whether there is something that followers may not have been sent.
    pub fn has_news(&self) -> bool {
        let end = self.replica.log().end();
        self.replica.followers().iter().any(|follower| !follower.waiting && follower.next < end)
    }

    /// How many steps the replica has taken: it changes in no other way.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Whether the last hard state is on the disk.
    pub fn is_hard_durable(&self) -> bool {
        self.is_hard_durable
    }

    /// Whether somebody else has the log too, or will.
    pub fn is_shared(&self) -> bool {
        let members = &self.replica.hard().configuration;
        is_shared(members) || members.voters.first().is_some_and(|id| *id != self.replica.me())
    }

    /// Has the replica of a log that nobody else has take a cause.
    fn step(&mut self, log: LogId, cause: Cause, storage: &mut Storage) {
        let mut effects = std::mem::take(&mut self.effects);
        self.steps += 1;
        self.replica.step(cause, &mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Write(Write::Hard(hard), _) => self.write_hard(log, hard, storage),
                Effect::Write(write, _) => unreachable!("{log} begins with {write:?}"),
                other => self.said.push(other),
            }
        }
        self.effects = effects;
    }

    /// Stores the hard state of one write. The replica's own is that of the end of its step, and
    /// may depend on records that a crash separates from this write.
    fn write_hard(&mut self, log: LogId, hard: HardState, storage: &mut Storage) {
        self.is_hard_durable = false;
        self.store(log, hard, storage);
    }

    fn keep(&self, log: LogId, storage: &mut Storage) -> GroupSeq {
        self.store(log, self.replica.hard().clone(), storage)
    }

    fn store(&self, log: LogId, hard: HardState, storage: &mut Storage) -> GroupSeq {
        let kept = Kept {
            life: self.replica.me().life,
            hard,
            committed: self.acted,
            history: self.history.clone(),
        };
        storage.hard_state(log, Bytes::from(kept.encode()))
    }

    /// What the storage has said, in the words of the replica. The end is that of the log as it is
    /// now, whatever was cut off meanwhile; so the last mark stands for all but the hard state.
    fn durable(&self) -> Cause {
        let (last, hard) = (self.replica.mark(), self.replica.hard_mark());
        let serial = if self.is_hard_durable { last.serial } else { hard.serial - 1 };
        Cause::Durable(Mark { serial, end: self.synced.0, ..last })
    }
}

/// The part of a batch from `offset` on. DeleteRecords can put the log start inside a batch, and
/// a new replica begins exactly there.
pub fn suffix(batch: Batch, offset: u64) -> Batch {
    let offset = offset as i64;
    if batch.base_offset() >= offset {
        return batch;
    }
    // Without records that a consumer could decode, an empty batch covers the offsets.
    batch.starting_at(offset, DECOMPRESSED_BYTES_MAX).ok().flatten().unwrap_or_else(|| {
        let empty = BatchBuilder::new(Codec::None).base_offset(offset);
        let empty = empty.leader_epoch(batch.partition_leader_epoch()).build_batch();
        empty.reaching(batch.next_offset())
    })
}

/// The first offset of a log that anybody is shown.
pub(super) fn first_shown(replica: &Replica) -> Offset {
    Offset(replica.log().start().max(replica.hard().floor))
}

/// What a log has of `from..to`, by the epochs that wrote it.
pub fn spans(log: &Log, from: Offset, to: Offset) -> Vec<Span> {
    let (mut at, end) = (from.0.max(log.start()), to.0.min(log.end()));
    let mut all = Vec::new();
    while at < end {
        let run = log.run(at);
        all.push(Span { to: run.to.min(end), ..run });
        at = run.to;
    }
    all
}

/// The members of a log that only this replica has.
pub fn alone(me: ReplicaId) -> Configuration {
    Configuration { version: 1, voters: vec![me], ..Configuration::default() }
}

/// Whether a log with these members has more than one.
pub fn is_shared(members: &Configuration) -> bool {
    let Configuration { voters, incoming, learners, .. } = members;
    voters.len() > 1 || !incoming.is_empty() || !learners.is_empty()
}

impl Partition {
    /// The epoch in which this replica leads, if it does and knows all that was ever shown.
    pub fn leads(&self) -> Option<Epoch> {
        let knows_all = self.replicated.replica.knows_committed() && self.lacks.is_none();
        knows_all.then(|| self.epoch())
    }

    /// Whether this replica leads, and no record of an earlier epoch that it lacks can be committed.
    pub(crate) fn is_established(&self) -> bool {
        self.replicated.replica.is_established()
    }

    /// Up to where this replica's log is durable.
    pub(crate) fn durable_end(&self) -> Offset {
        self.replicated.synced
    }

    /// On how many disks a record must be for `acks=all`, if that is more than a majority.
    pub fn copies_wanted(&self) -> Option<usize> {
        let voters = self.replicated.replica.hard().configuration.voters.len();
        let wanted = usize::try_from(self.config.insync_replicas_min).unwrap_or(1).min(voters);
        (wanted > voters / 2 + 1).then_some(wanted)
    }

    /// Whether that may be so before a record is committed: a majority of four replicas is three,
    /// but no longer once a reassignment has removed one.
    pub fn may_want_copies(&self) -> bool {
        self.config.insync_replicas_min > 2 && self.replicated.is_shared()
    }

    /// Up to where so many replicas have the log durably.
    pub fn copied(&self) -> Offset {
        let replica = &self.replicated.replica;
        let Some(wanted) = self.copies_wanted() else { return self.high_watermark() };
        let voters = &replica.hard().configuration.voters;
        let followers = replica.followers().iter().filter(|f| voters.contains(&f.id));
        let mut held: Vec<u64> = followers.map(|f| f.ack.held.unwrap_or(0)).collect();
        held.push(self.replicated.synced.0);
        held.sort_unstable_by(|a, b| b.cmp(a));
        let last = mutant!(C24, wanted - 1, wanted - 2);
        Offset(held.get(last).copied().unwrap_or(0)).min(self.high_watermark())
    }

    /// Has the replica take a cause that brings no records with it.
    pub fn step(&mut self, cause: Cause, storage: &mut Storage) {
        self.step_with(cause, None, storage);
    }

    /// A message of another replica has come.
    pub fn receive(
        &mut self,
        from: ReplicaId,
        message: Message,
        came: Came,
        storage: &mut Storage,
    ) -> Changed {
        self.step_with(Cause::Received { from, message }, Some(came), storage)
    }

    fn step_with(
        &mut self,
        cause: Cause,
        mut came: Option<Came>,
        storage: &mut Storage,
    ) -> Changed {
        let (log, mut changed) = (self.log, Changed::default());
        let (mut repaired, is_damaged) = (false, matches!(cause, Cause::Unreadable(_)));
        let mut effects = std::mem::take(&mut self.replicated.effects);
        self.replicated.steps += 1;
        self.replicated.replica.step(cause, &mut effects);
        if self.replicated.replica.standing().leader.is_some() {
            self.replicated.led_epoch = self.replicated.replica.epoch();
        }
        for effect in effects.drain(..) {
            let Effect::Write(write, _) = effect else {
                self.replicated.said.push(effect);
                continue;
            };
            match write {
                Write::Hard(hard) => self.replicated.write_hard(log, hard, storage),
                Write::Trim { start } => drop(storage.set_start(log, Offset(start))),
                // Who proposes records has appended them.
                Write::Append { span } => {
                    if let Some(came) = &mut came {
                        self.take(span, came, &mut changed, storage);
                    }
                }
                Write::Truncate { to } => {
                    storage.truncate(log, Offset(to));
                    self.producers.truncate(Offset(to));
                    self.transactions.truncate(Offset(to));
                    self.replicated.synced = self.replicated.synced.min(Offset(to));
                    changed.cut = Some(Offset(to));
                }
                Write::Restart { start, previous } => {
                    let state = came.as_mut().and_then(|came| came.state.take());
                    let state = state.expect("nobody begins anew without what came before");
                    storage.restart(log, Offset(start), Epoch(previous), &state);
                    storage.marks.mark(Rare::StateGiven);
                    if log != LogId::METADATA {
                        self.inherit(Saved::given(&state).expect("it was read when it came"));
                    }
                    changed.given = Some(state);
                    self.replicated.synced = Offset(start);
                    self.start = Offset(start);
                }
                // It was written before the replica was told.
                Write::Repair { span } => {
                    let (from, to) = (Offset(span.from), Offset(span.to));
                    assert!(!storage.faulty(log).touches(from, to), "{log}: {span} is not mended");
                    repaired = true;
                }
            }
        }
        self.replicated.effects = effects;
        if repaired {
            // The repair is durable already, and on an idle log no later sync would say so.
            self.step(self.replicated.durable(), storage);
        }
        let start = self.start;
        self.follow();
        // A former leader's last message can raise the floor of a replica that is alone by then.
        let has_floor = self.gives_up() || self.start.0 > self.replicated.replica.log().start();
        if (self.start > start || is_damaged) && has_floor && self.log != LogId::METADATA {
            self.drop_segments(storage);
        }
        changed
    }

    /// Appends what the leader has sent of `span`.
    fn take(&mut self, span: Span, came: &mut Came, changed: &mut Changed, storage: &mut Storage) {
        let (log, at) = (self.log, storage.wall(came.now));
        for batch in came.batches.extract_if(.., |batch| {
            let base = batch.base_offset() as u64;
            base < span.to
                && mutant!(R06, batch.next_offset() as u64 > span.from, base >= span.from)
        }) {
            let batch = suffix(batch, span.from);
            let base = Offset(batch.header().base_offset() as u64);
            if base >= self.inherited {
                let (producers, transactions) = (&mut self.producers, &mut self.transactions);
                remember(producers, transactions, &batch, base, at, (came.producers_max, true));
            }
            self.last_append = at;
            changed.appended.push(batch.clone());
            storage.append(came.now, log, Epoch(span.epoch), batch);
        }
        assert_eq!(storage.end(log), Offset(span.to), "{log}: the leader sends what it speaks of");
    }

    /// What is committed below `end` was acted on. `keeps`: the next start must know, for it would
    /// not find anything else that says so.
    pub fn acted(&mut self, end: Offset, keeps: bool, storage: &mut Storage) {
        self.replicated.acted = end;
        if keeps {
            self.replicated.keep(self.log, storage);
        }
    }

    /// Stores the directory's history, which is durable with the returned group.
    pub fn store_history(&mut self, history: Bytes, storage: &mut Storage) -> GroupSeq {
        self.replicated.history = history;
        self.replicated.keep(self.log, storage)
    }

    /// Stores the hard state again, unchanged. It is durable with the returned group.
    pub(crate) fn store_again(&self, storage: &mut Storage) -> GroupSeq {
        self.replicated.keep(self.log, storage)
    }

    /// The log is durable up to `end` on this node.
    pub fn synced(&mut self, end: Offset, storage: &mut Storage) {
        self.replicated.synced = end;
        self.step(self.replicated.durable(), storage);
    }

    /// The last hard state is durable.
    pub fn hard_state_synced(&mut self, storage: &mut Storage) {
        self.replicated.is_hard_durable = true;
        self.step(self.replicated.durable(), storage);
    }

    /// Whether all replicas of the log agree on where it starts. Of the metadata each node lets go
    /// what its own checkpoint has.
    pub fn gives_up(&self) -> bool {
        self.replicated.is_shared() && self.log != LogId::METADATA
    }

    /// Lets go of whole segments that are not shown any more: where one begins, any replica can
    /// begin.
    fn drop_segments(&mut self, storage: &mut Storage) {
        let bases = storage.segments(self.log).iter().map(|segment| segment.base);
        let held = match self.start == self.end() {
            true => Some(self.start),
            false => bases.take_while(|base| *base <= self.start).last(),
        };
        // No learner gets past corrupt records, even if they are not shown.
        let corrupt = storage.faulty(self.log).iter().map(|lost| lost.to);
        if let Some(start) = held.max(corrupt.filter(|to| *to <= self.start).max()) {
            self.step(Cause::Trim { start: start.0 }, storage);
        }
    }

    /// Everything that is derived from the log is as the replica has it.
    fn follow(&mut self) {
        let start = first_shown(&self.replicated.replica);
        if self.start < start {
            self.start = start;
            self.transactions.trimmed(start);
        }
        self.committed();
    }
}
