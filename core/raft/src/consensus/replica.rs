//! One replica: its state, what is durable of it, and the one place where the high watermark moves.

#[cfg(test)]
use super::clause::Clause;
use super::{Ack, Body, Cause, Configuration, Effect, Epoch, HardState, Log, Mark, Message};
use super::{Offset, ReplicaId, Span, Write};
use std::collections::BTreeMap;

/// What a replica is made of when its process starts: the state on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Image {
    /// The last hard state.
    pub hard: HardState,
    /// The log.
    pub log: Log,
}

impl Image {
    /// The state of a log that nobody has written to yet.
    pub fn new(configuration: Configuration) -> Image {
        Image { hard: HardState { configuration, ..HardState::default() }, log: Log::default() }
    }

    /// Takes a write. A replica does the same to itself when it asks for one, so that a replayed
    /// journal cannot say anything else than the process that wrote it.
    pub fn replay(&mut self, write: &Write) {
        match write {
            Write::Hard(hard) => {
                if hard.log_epoch > self.hard.log_epoch {
                    self.log.begin(hard.log_epoch);
                }
                self.hard.clone_from(hard);
            }
            Write::Append { span } => self.log.append(*span),
            Write::Truncate { to } => self.log.truncate(*to),
            Write::Restart { start, previous } => self.log.restart(*start, *previous),
            Write::Trim { start } => self.log.trim(*start),
            Write::Repair { span } => self.log.repair(*span),
        }
    }
}

/// How long silence is borne, in ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Timing {
    /// Ticks without a leader after which a voter stands for election, and without a majority after
    /// which a leader steps down. At least 1.
    pub election: u16,
    /// Up to so many more, by chance, until it stands. 0: none.
    pub spread: u16,
}

/// Who leads, as far as a replica knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Standing {
    /// The epoch.
    pub epoch: Epoch,
    /// Its leader, once it has been heard.
    pub leader: Option<ReplicaId>,
    /// Whether this replica leads and takes proposals.
    pub serves: bool,
}

/// A follower as its leader knows it: for who decides about members, and for Kafka's in-sync
/// replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Follower {
    /// Who it is.
    pub id: ReplicaId,
    /// First offset that it has not been proved to have; where it is sent from.
    pub next: Offset,
    /// Whether it was sent records and has not answered yet. What is proposed meanwhile gathers.
    pub waiting: bool,
    /// Ticks since then.
    pub since: u16,
    /// After so many it is sent the same again: its last answer took half as long.
    pub patience: u16,
    /// What it may be counted for. A learner with a `held` may become a voter.
    pub ack: Ack,
    /// Ticks since it was heard.
    pub quiet: u16,
}

/// What a replica does in its epoch. A learner is a follower whose vote does not count.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Role {
    /// Takes what the leader sends, once there is one.
    Follower { leader: Option<ReplicaId> },
    /// Asks who would vote for it, so that one who cannot win disturbs nobody.
    PreCandidate { votes: Vec<ReplicaId> },
    /// Asks for votes, as soon as its own is durable. What one of them does not show any more
    /// nobody must see again.
    Candidate { votes: Vec<ReplicaId>, floor: Offset },
    /// Has won.
    Leader(Leader),
}

/// What only a leader knows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    pub(super) stage: Stage,
    /// Where its epoch began; the end of its log when that was written.
    pub(super) start: Offset,
    /// Everybody else, sorted by id.
    pub(super) followers: Vec<Follower>,
    /// The version of the last configuration that was said to be settled.
    pub(super) settled: Option<u64>,
    /// What a majority knew last to be given up.
    pub(super) given_up: Offset,
}

/// How far a leader has come with beginning.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// It finds out what became of records above the high watermark that it cannot read. `without` has
    /// the lowest of them that each replica has denied: it lacks all later records too.
    Resolving { without: BTreeMap<ReplicaId, Offset> },
    /// Its epoch is on the way to the disk. It appends behind that, and says nothing yet.
    Recording,
    /// It appends, and everybody hears of it.
    Serving,
}

/// A replica of one log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Replica {
    pub(super) me: ReplicaId,
    pub(super) timing: Timing,
    /// The state as all writes so far will leave it on disk.
    pub(super) image: Image,
    /// The last hard state that is durable.
    pub(super) durable: HardState,
    /// Everything below is committed. `log.start <= high_watermark <= log.end`.
    pub(super) high_watermark: Offset,
    /// The log is durable up to here, as it stands now. `synced <= log.end`.
    synced: Offset,
    /// The last write.
    pub(super) mark: Mark,
    /// Serial of the last hard state.
    hard_at: u64,
    /// Serial of the last write that changed what is below the end: an earlier sync says nothing of
    /// what is there now.
    changed_at: u64,
    pub(super) role: Role,
    /// Ticks since the leader was heard, or since this replica stood for election.
    pub(super) quiet: u16,
    /// How many more ticks it waits; drawn when the leader is missed.
    pub(super) patience: Option<u16>,
    #[cfg(test)]
    pub(super) weakened: Option<Clause>,
}

impl Replica {
    /// A replica as its disk remembers it. `boot` is another number in each process; `committed` is
    /// what was known to be committed at some time, and may be anything below. The first tick finds
    /// no leader.
    ///
    /// A leader of the past is a follower now: it may have lost what it had not synced, and another
    /// record may take that place only in another epoch.
    pub fn recover(
        me: ReplicaId,
        timing: Timing,
        boot: u64,
        image: Image,
        committed: Offset,
    ) -> Replica {
        assert!(timing.election > 0, "a leader must be heard at least once in a tick");
        let (start, end) = (image.log.start(), image.log.end());
        let replica = Replica {
            me,
            timing,
            durable: image.hard.clone(),
            high_watermark: committed.max(image.hard.floor).clamp(start, end),
            synced: end,
            mark: Mark { boot, serial: 0, end },
            hard_at: 0,
            changed_at: 0,
            role: Role::Follower { leader: None },
            quiet: timing.election.saturating_add(timing.spread),
            patience: None,
            image,
            #[cfg(test)]
            weakened: None,
        };
        replica.invariants();
        replica
    }

    /// A replica of a log that begins now, as whoever decides about members has said: with these
    /// members, and with `first` as the leader of `epoch`, whom nobody has to elect.
    ///
    /// What it writes first says so. Nobody may begin a log anew of which a disk has anything.
    pub fn create(
        me: ReplicaId,
        timing: Timing,
        boot: u64,
        configuration: Configuration,
        first: (ReplicaId, Epoch),
        out: &mut Vec<Effect>,
    ) -> Replica {
        Replica::create_at(me, timing, boot, configuration, first, 0, out)
    }

    /// Like [`Replica::create`], for a log whose first record will have the offset `start`.
    pub fn create_at(
        me: ReplicaId,
        timing: Timing,
        boot: u64,
        configuration: Configuration,
        (first, epoch): (ReplicaId, Epoch),
        start: Offset,
        out: &mut Vec<Effect>,
    ) -> Replica {
        let voted_for = Some(first);
        let hard = HardState { epoch, voted_for, log_epoch: epoch, ..HardState::default() };
        let mut image = Image { hard: HardState { floor: start, ..hard }, log: Log::default() };
        image.log.restart(start, 0);
        let mut replica = Replica::recover(me, timing, boot, image, start);
        replica.image.log.begin(epoch);
        replica.write_hard(|hard| hard.configuration = configuration, out);
        replica.heard();
        if first == me {
            replica.lead(Stage::Recording);
        } else {
            replica.role = Role::Follower { leader: Some(first) };
        }
        replica
    }

    /// Takes one cause; effects are appended to `out`.
    ///
    /// # Panics
    ///
    /// If a record that was shown as committed would have to go, or anything else that this
    /// protocol rules out: then the process must end before it does harm.
    pub fn step(&mut self, cause: Cause, out: &mut Vec<Effect>) {
        let before = self.standing();
        match cause {
            Cause::Tick { chance } => self.tick(chance, out),
            Cause::Received { from, message } => self.receive(from, message, out),
            Cause::Durable(mark) => self.became_durable(mark, out),
            Cause::Propose { records } => self.propose(records, out),
            Cause::Replicate => self.append_to_all(out),
            Cause::Announce => {
                if self.speaks() {
                    self.remind_all(out);
                }
            }
            Cause::Configure(configuration) => self.configure(configuration, out),
            Cause::Salvage { configuration, epoch } => self.salvage(configuration, epoch, out),
            Cause::GiveUp { floor } => self.give_up(floor, out),
            Cause::Trim { start } => self.trim(start, out),
            Cause::Unreadable(span) => self.lost(span),
            Cause::LeaderLost => self.miss_leader(),
            Cause::HandOver { to } => self.hand_over(to, out),
            Cause::Resign { to } => self.resign(to, out),
            Cause::Reelect { epoch } => self.reelect(epoch, out),
        }
        let standing = self.standing();
        if standing != before {
            out.push(Effect::Standing(standing));
        }
        self.invariants();
    }

    /// Changes the timeouts. Safety does not depend on them.
    pub fn set_timing(&mut self, timing: Timing) {
        assert!(timing.election > 0, "a leader must be heard at least once in a tick");
        self.timing = timing;
    }

    /// Whether it is asking for pre-votes or votes.
    pub fn is_candidate(&self) -> bool {
        matches!(self.role, Role::PreCandidate { .. } | Role::Candidate { .. })
    }

    /// The highest epoch seen.
    pub fn epoch(&self) -> Epoch {
        self.image.hard.epoch
    }

    /// The hard state, whether it is durable yet or not.
    pub fn hard(&self) -> &HardState {
        &self.image.hard
    }

    /// The last hard state that is durable.
    pub fn durable(&self) -> &HardState {
        &self.durable
    }

    /// The log, whether it is durable yet or not.
    pub fn log(&self) -> &Log {
        &self.image.log
    }

    /// Everything below is committed and may be shown.
    ///
    /// A new leader's may lag behind what was shown before: it does not know everything to be
    /// committed until [`Replica::knows_committed`].
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Whether this leader's high watermark has reached the start of its epoch, and with it all
    /// that was ever shown.
    pub fn knows_committed(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        self.serves() && self.high_watermark >= leader.start
    }

    /// Whether a majority has this leader's epoch as its log epoch. Until then a later leader may
    /// commit older records that this log lacks, even if [`Replica::knows_committed`].
    pub fn is_established(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        leader.settled.is_some() || self.high_watermark > leader.start
    }

    /// Whether this leader has nothing to say to anybody: a majority and all others that can hear,
    /// as `is_alive` says, have its whole log.
    pub fn rests(&self, is_alive: impl Fn(ReplicaId) -> bool) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let (end, configuration) = (self.image.log.end(), self.configuration());
        let whole = self.whole_at(end);
        let has_all = |id| {
            let follower = leader.followers.iter().find(|follower| follower.id == id);
            id == self.me || follower.is_some_and(|f| f.ack == whole && f.next == end)
        };
        leader.stage == Stage::Serving
            && leader.settled == Some(configuration.version)
            && self.is_whole_at(end)
            && configuration.is_quorum(has_all)
            && configuration.members().into_iter().all(|id| has_all(id) || !is_alive(id))
    }

    /// Whether this log ends at `end`, and nothing of it is open: all is committed, durable and can
    /// be read, and the epoch is the log's.
    pub fn is_whole_at(&self, end: Offset) -> bool {
        let is_end = self.image.log.end() == end && self.high_watermark == end;
        is_end && self.ack() == self.whole_at(end)
    }

    /// What a replica says that lacks nothing, if this one does not either.
    fn whole_at(&self, end: Offset) -> Ack {
        let HardState { configuration, floor, .. } = &self.image.hard;
        Ack { held: Some(end), version: configuration.version, floor: *floor }
    }

    /// Whether this replica leads and takes proposals.
    pub fn serves(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        matches!(leader.stage, Stage::Recording | Stage::Serving)
    }

    /// Whether others may hear that it leads.
    pub fn speaks(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.stage == Stage::Serving)
    }

    /// Who it is.
    pub fn me(&self) -> ReplicaId {
        self.me
    }

    /// The last write that it asked for; see [`Cause::Durable`].
    pub fn mark(&self) -> Mark {
        self.mark
    }

    /// The last write of the hard state.
    pub fn hard_mark(&self) -> Mark {
        Mark { serial: self.hard_at, ..self.mark }
    }

    /// Who leads, as far as this replica knows.
    pub fn standing(&self) -> Standing {
        let leader = match &self.role {
            Role::Follower { leader } => *leader,
            Role::Leader(_) => Some(self.me),
            Role::PreCandidate { .. } | Role::Candidate { .. } => None,
        };
        Standing { epoch: self.epoch(), leader, serves: self.serves() }
    }

    /// The last version of the members that is settled, as far as this leader has seen; see
    /// [`Effect::Settled`].
    pub fn settled(&self) -> Option<u64> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.settled
    }

    /// The leader's followers and learners; empty for everybody else.
    pub fn followers(&self) -> &[Follower] {
        match &self.role {
            Role::Leader(leader) => &leader.followers,
            _ => &[],
        }
    }

    /// On the leader: how far a follower is known to have copied. It acknowledges nothing before it
    /// reaches the start of this epoch, and `next` is only a guess until it has responded.
    pub fn copied_by(&self, follower: &Follower) -> Option<Offset> {
        let Role::Leader(leader) = &self.role else { return None };
        follower.ack.held.or(Some(follower.next).filter(|next| *next < leader.start))
    }

    /// Who votes now: as installed durably.
    pub(super) fn configuration(&self) -> &Configuration {
        &self.durable.configuration
    }

    /// Asks for a write, and takes it.
    pub(super) fn write(&mut self, write: Write, out: &mut Vec<Effect>) {
        let changed = match &write {
            Write::Truncate { to } => Some(*to),
            Write::Repair { span } => Some(span.from),
            Write::Restart { start, .. } => Some(*start),
            Write::Hard(_) | Write::Append { .. } | Write::Trim { .. } => None,
        };
        self.image.replay(&write);
        self.mark.serial += 1;
        self.mark.end = self.image.log.end();
        if let Some(from) = changed {
            self.synced = self.synced.min(from);
            self.changed_at = self.mark.serial;
        }
        if matches!(write, Write::Hard(_)) {
            self.hard_at = self.mark.serial;
        }
        out.push(Effect::Write(write, self.mark));
    }

    /// Changes the hard state and asks for it to be written.
    pub(super) fn write_hard(
        &mut self,
        change: impl FnOnce(&mut HardState),
        out: &mut Vec<Effect>,
    ) {
        let mut hard = self.image.hard.clone();
        change(&mut hard);
        self.write(Write::Hard(hard), out);
    }

    /// A sync has returned. What waited for it follows: votes, acknowledgements, a leader's own.
    fn became_durable(&mut self, mark: Mark, out: &mut Vec<Effect>) {
        if mark.boot != self.mark.boot {
            return;
        }
        let (ack, voted_for) = (self.ack(), self.durable.vote());
        let current = clause!(self, SyncOfAnotherLife, mark.serial >= self.changed_at, true);
        if current {
            self.synced = self.synced.max(mark.end).min(self.image.log.end());
        }
        if mark.serial >= self.hard_at && self.durable != self.image.hard {
            self.durable.clone_from(&self.image.hard);
        }
        if self.durable.vote() != voted_for {
            self.vote_is_durable(out);
        }
        match self.role {
            Role::Follower { leader: Some(leader) } if self.ack() != ack => {
                self.send(leader, Body::Synced(self.ack()), out);
            }
            Role::Leader(_) => self.lead_on(out),
            _ => {}
        }
    }

    /// What the leader of this epoch may count this replica for.
    pub(super) fn ack(&self) -> Ack {
        let hard = clause!(self, AckBeforeEpochDurable, &self.durable, &self.image.hard);
        let verified = clause!(self, AckLogEnd, hard.log_epoch == self.epoch(), true);
        // Records above the high watermark that cannot be read may be the only copies but for the
        // leader's.
        let readable = self.image.log.unreadable_from(self.high_watermark).unwrap_or(self.synced);
        let end = clause!(self, AckUnreadable, self.synced.min(readable), self.synced);
        let held = verified.then_some(end);
        // Members that are to leave may have what this one cannot read: they stay until it is
        // mended.
        let whole = self.image.log.faulty().is_empty();
        let version = if whole { self.durable.configuration.version } else { 0 };
        Ack { held, version, floor: self.durable.floor }
    }

    /// What a follower would say that does not wait for the epoch to be its log's.
    #[cfg(test)]
    pub(super) fn ack_without_epoch(&self, verified: Offset) -> Ack {
        Ack { held: Some(self.synced.min(verified)), ..self.ack() }
    }

    /// The one place where the high watermark moves.
    pub(super) fn commit_to(&mut self, offset: Offset, out: &mut Vec<Effect>) {
        assert!(offset <= self.image.log.end(), "{offset} is beyond {}", self.image.log);
        if offset > self.high_watermark {
            self.high_watermark = offset;
            out.push(Effect::Committed(offset));
        }
    }

    /// Records below `floor` are not shown any more. They are committed, as whoever leads knows or
    /// has known.
    pub(super) fn raise_floor(&mut self, floor: Offset, out: &mut Vec<Effect>) {
        if floor > self.image.hard.floor {
            self.commit_to(floor, out);
            self.write_hard(|hard| hard.floor = floor, out);
        }
    }

    /// Cuts off what contradicts the leader.
    pub(super) fn truncate(&mut self, to: Offset, out: &mut Vec<Effect>) {
        assert!(to >= self.high_watermark, "{to} is below what was shown, {}", self.high_watermark);
        assert!(self.image.hard.log_epoch < self.epoch(), "the whole log is the leader's already");
        self.write(Write::Truncate { to }, out);
    }

    /// Lets go of what is below `start`.
    pub(super) fn trim(&mut self, start: Offset, out: &mut Vec<Effect>) {
        assert!(start <= self.high_watermark, "{start} is not committed yet");
        if start > self.image.log.start() {
            self.write(Write::Trim { start }, out);
        }
    }

    pub(super) fn send(&self, to: ReplicaId, body: Body, out: &mut Vec<Effect>) {
        out.push(Effect::Send(to, Message { epoch: self.epoch(), body }));
    }

    /// Sends the same to all other members.
    pub(super) fn send_all(&self, body: Body, out: &mut Vec<Effect>) {
        for id in self.configuration().members() {
            if id != self.me {
                self.send(id, body, out);
            }
        }
    }

    fn receive(&mut self, from: ReplicaId, message: Message, out: &mut Vec<Effect>) {
        if clause!(self, HearOldEpochs, message.epoch < self.epoch(), false) {
            if message.body.is_request() && !self.is_fenced(from, &message) {
                self.send(from, Body::Outdated, out);
            }
            return;
        }
        if message.epoch > self.epoch() {
            self.enter(message.epoch, out);
        }
        match message.body {
            Body::PreVote(candidacy) => self.pre_vote_asked(from, candidacy, out),
            Body::PreVoted => self.pre_voted(from, out),
            Body::Vote(candidacy) => self.vote_asked(from, candidacy, out),
            Body::Voted { floor } => self.voted(from, floor, out),
            Body::Append(append) => self.append_received(from, append, out),
            Body::Appended { verified, ack } => self.appended(from, verified, ack, out),
            Body::Synced(ack) => self.ack_received(from, ack, out),
            Body::Diverged { epoch, end } => self.diverged(from, epoch, end, out),
            Body::Ask { span, leads } => self.asked(from, span, leads, out),
            Body::Answer { span, holding } => self.answered(from, span, holding, out),
            Body::TakeOver => self.take_over(out),
            Body::Outdated => {}
        }
    }

    /// What must hold after every step.
    fn invariants(&self) {
        let (hard, log) = (&self.image.hard, &self.image.log);
        log.invariants();
        assert!(hard.log_epoch <= hard.epoch, "{hard:?}");
        assert!(self.durable.epoch <= hard.epoch && self.durable.log_epoch <= hard.log_epoch);
        assert!(log.start() <= self.high_watermark && self.high_watermark <= log.end());
        assert!(hard.floor <= self.high_watermark, "{hard:?} gives up what is not committed");
        assert!(self.synced <= log.end());
        if let Role::Leader(leader) = &self.role {
            assert!(hard.voted_for == Some(self.me), "{hard:?} leads without its own vote");
            let begun = matches!(leader.stage, Stage::Recording | Stage::Serving);
            assert!(!begun || (hard.log_epoch == hard.epoch && leader.start <= log.end()));
            let followers = &leader.followers;
            assert!(followers.iter().all(|f| f.ack.held <= Some(log.end()) && f.next <= log.end()));
        }
    }
}

impl HardState {
    /// The vote, and the epoch for which it is.
    fn vote(&self) -> (Epoch, Option<ReplicaId>) {
        (self.epoch, self.voted_for)
    }
}

/// Nothing, at an offset.
pub(super) fn nothing_at(epoch: Epoch, offset: Offset) -> Span {
    Span { epoch, from: offset, to: offset }
}
