//! Who leads: silence, pre-votes, votes, the beginning of an epoch, and its end.

use super::replica::{Leader, Role, Stage};
use super::{Body, Candidacy, EPOCH_MAX, Effect, Epoch, Offset, Replica, ReplicaId};
use std::collections::BTreeMap;

impl Replica {
    /// Time passed.
    pub(super) fn tick(&mut self, chance: u32, out: &mut Vec<Effect>) {
        self.quiet = self.quiet.saturating_add(1);
        if matches!(self.role, Role::Leader(_)) {
            return self.lead_for_a_tick(chance, out);
        }
        let me = self.me;
        let silent = self.quiet >= self.timing.election;
        if !silent || !self.image.hard.configuration.is_voter(me) {
            if silent {
                self.miss_leader();
            }
            return self.ask_for_unreadable(chance, out);
        }
        let spread = u32::from(self.timing.spread) + 1;
        let patience = *self.patience.get_or_insert((chance % spread) as u16);
        let patience = patience.min(self.timing.spread);
        if self.quiet >= self.timing.election.saturating_add(patience) {
            self.stand(out);
        }
    }

    /// A leader was heard, or somebody better was voted for.
    pub(super) fn heard(&mut self) {
        self.quiet = 0;
        self.patience = None;
    }

    pub(super) fn miss_leader(&mut self) {
        if matches!(self.role, Role::Follower { leader: Some(_) }) {
            self.step_down();
        }
    }

    /// An epoch above ours: whatever this replica did in the old one is over.
    pub(super) fn enter(&mut self, epoch: Epoch, out: &mut Vec<Effect>) {
        if matches!(self.role, Role::Leader(_)) {
            self.heard();
        }
        self.role = Role::Follower { leader: None };
        self.write_hard(|hard| (hard.epoch, hard.voted_for) = (epoch, None), out);
    }

    /// The leader of this epoch spoke.
    pub(super) fn follow(&mut self, leader: ReplicaId) {
        assert!(!matches!(self.role, Role::Leader(_)), "{leader} leads {} too", self.epoch());
        self.role = Role::Follower { leader: Some(leader) };
        self.heard();
    }

    fn candidacy(&self) -> Candidacy {
        let hard = &self.image.hard;
        let version = hard.configuration.version;
        Candidacy { log_epoch: hard.log_epoch, end: self.image.log.end(), version }
    }

    /// Whether a candidate may lead as far as this replica can say: its log has all that ours has
    /// and that may be committed, and no change of voters that we know has passed it by.
    fn is_outranked_by(&self, candidate: Candidacy) -> bool {
        let own = self.candidacy();
        let log = clause!(
            self,
            VoteByEndOnly,
            candidate.log_epoch.cmp(&own.log_epoch),
            own.end.cmp(&own.end)
        )
        .then(candidate.end.cmp(&own.end));
        let version = clause!(self, VoteForOlderVersion, candidate.version >= own.version, true);
        log.is_ge() && version
    }

    fn ask_voters(&self, body: Body, out: &mut Vec<Effect>) {
        let configuration = self.configuration();
        let voters = configuration.members().into_iter().filter(|id| configuration.is_voter(*id));
        for id in voters.filter(|id| *id != self.me) {
            self.send(id, body, out);
        }
    }

    /// Asks who would vote for this replica.
    fn stand(&mut self, out: &mut Vec<Effect>) {
        self.heard();
        if self.epoch() >= EPOCH_MAX {
            return; // no epoch is left to stand in
        }
        if clause!(self, LeadOnAfterRestart, false, self.led_before()) {
            return self.win(out);
        }
        if self.is_alone() && self.unresolved().is_none() {
            return self.lead_alone(out);
        }
        // After an unclean election the earlier voters must not be asked, and learn the epoch.
        if self.image.hard.configuration.is_unclean_after(&self.durable.configuration) {
            return;
        }
        self.role = Role::PreCandidate { votes: Vec::new() };
        self.ask_voters(Body::PreVote(self.candidacy()), out);
        self.pre_voted(self.me, out);
    }

    /// Whether nobody else has a say, nor will have once all that was written is durable.
    fn is_alone(&self) -> bool {
        let is_me = |id| id == self.me;
        let next = &self.image.hard.configuration;
        self.durable.configuration.is_quorum(is_me) && next.is_quorum(is_me)
    }

    /// Nobody has to be asked: vote and epoch are one write, and what is appended lies behind it.
    fn lead_alone(&mut self, out: &mut Vec<Effect>) {
        let me = self.me;
        self.write_hard(
            |hard| {
                hard.epoch += 1;
                (hard.voted_for, hard.log_epoch) = (Some(me), hard.epoch);
            },
            out,
        );
        self.lead(Stage::Recording);
    }

    /// Whether this process has just begun, and the one before led the epoch.
    #[cfg(test)]
    fn led_before(&self) -> bool {
        let hard = &self.image.hard;
        self.mark.serial == 0 && hard.voted_for == Some(self.me) && hard.log_epoch == hard.epoch
    }

    pub(super) fn pre_vote_asked(
        &mut self,
        from: ReplicaId,
        candidate: Candidacy,
        out: &mut Vec<Effect>,
    ) {
        let led = match self.role {
            Role::Follower { leader } => {
                leader.is_some_and(|id| id != from) && self.quiet < self.timing.election
            }
            Role::Leader(_) => true,
            _ => false,
        };
        if !led && self.is_outranked_by(candidate) {
            self.send(from, Body::PreVoted, out);
        }
    }

    pub(super) fn pre_voted(&mut self, from: ReplicaId, out: &mut Vec<Effect>) {
        let Role::PreCandidate { votes } = &mut self.role else { return };
        count(votes, from);
        if self.durable.configuration.is_quorum(|id| votes.contains(&id)) {
            self.campaign(out);
        }
    }

    /// Stands in the next epoch. Nobody is asked before the own vote is durable; see
    /// [`Replica::vote_is_durable`].
    fn campaign(&mut self, out: &mut Vec<Effect>) {
        self.heard();
        self.role = Role::Candidate { votes: Vec::new(), floor: 0 };
        let me = self.me;
        self.write_hard(|hard| (hard.epoch, hard.voted_for) = (hard.epoch + 1, Some(me)), out);
        clause!(self, VoteBeforeDurable, (), self.ask_voters(Body::Vote(self.candidacy()), out));
    }

    /// The leader wants this replica to lead.
    pub(super) fn take_over(&mut self, out: &mut Vec<Effect>) {
        let may_stand = matches!(self.role, Role::Follower { .. }) && self.epoch() < EPOCH_MAX;
        if may_stand && self.configuration().is_voter(self.me) {
            self.campaign(out);
        }
    }

    /// Acts as on a [`Body::TakeOver`] from the epoch before, so safety needs no further rule.
    pub(super) fn reelect(&mut self, epoch: Epoch, out: &mut Vec<Effect>) {
        if !self.speaks() || !(self.epoch() + 2..=EPOCH_MAX).contains(&epoch) {
            return;
        }
        self.enter(epoch - 1, out);
        match self.is_alone() {
            true => self.stand(out),
            false => self.take_over(out),
        }
    }

    pub(super) fn vote_asked(
        &mut self,
        from: ReplicaId,
        candidate: Candidacy,
        out: &mut Vec<Effect>,
    ) {
        let voted_for = clause!(self, VoteTwice, self.image.hard.voted_for, None);
        if voted_for.is_some_and(|id| id != from) || !self.is_outranked_by(candidate) {
            return;
        }
        self.heard();
        if matches!(self.role, Role::PreCandidate { .. }) {
            self.role = Role::Follower { leader: None };
        }
        if self.image.hard.voted_for != Some(from) {
            self.write_hard(|hard| hard.voted_for = Some(from), out);
        }
        let durable = self.durable.epoch == self.epoch() && self.durable.voted_for == Some(from);
        if clause!(self, VoteBeforeDurable, durable, true) {
            self.send(from, self.vote(), out);
        }
    }

    fn vote(&self) -> Body {
        Body::Voted { floor: clause!(self, ForgetFloor, self.image.hard.floor, 0) }
    }

    /// The vote in the last hard state is durable: now it may be known.
    pub(super) fn vote_is_durable(&mut self, out: &mut Vec<Effect>) {
        match self.durable.voted_for {
            Some(me) if me == self.me => {
                if matches!(self.role, Role::Candidate { .. }) {
                    self.ask_voters(Body::Vote(self.candidacy()), out);
                    self.voted(me, 0, out);
                }
            }
            Some(candidate) => self.send(candidate, self.vote(), out),
            None => {}
        }
    }

    pub(super) fn voted(&mut self, from: ReplicaId, given_up: Offset, out: &mut Vec<Effect>) {
        let Role::Candidate { votes, floor } = &mut self.role else { return };
        count(votes, from);
        *floor = given_up.max(*floor);
        if self.durable.configuration.is_quorum(|id| votes.contains(&id)) {
            // Who wins has all that was ever committed.
            let floor = *floor;
            self.raise_floor(floor, out);
            self.win(out);
        }
    }

    /// Won. What cannot be read and may be committed is looked into before the epoch begins.
    fn win(&mut self, out: &mut Vec<Effect>) {
        self.lead(Stage::Resolving { without: BTreeMap::new() });
        self.resolve(out);
    }

    /// Leads from the end of its log on.
    pub(super) fn lead(&mut self, stage: Stage) {
        let (start, followers) = (self.image.log.end(), Vec::new());
        self.role = Role::Leader(Leader { stage, start, followers, settled: None, given_up: 0 });
        self.list_followers();
    }

    /// Begins the epoch at the end of the log: from now on this log is what all others become.
    pub(super) fn begin(&mut self, out: &mut Vec<Effect>) {
        let (epoch, end) = (self.epoch(), self.image.log.end());
        let Role::Leader(leader) = &mut self.role else { return };
        leader.stage = Stage::Recording;
        leader.start = end;
        for follower in &mut leader.followers {
            follower.next = end;
        }
        self.write_hard(|hard| hard.log_epoch = epoch, out);
    }

    /// Goes on as a leader after a sync has returned.
    pub(super) fn lead_on(&mut self, out: &mut Vec<Effect>) {
        let is_member = !self.durable.configuration.voters.is_empty();
        let begun = self.durable.log_epoch == self.epoch() && is_member;
        let Role::Leader(leader) = &mut self.role else { return };
        if begun && leader.stage == Stage::Recording {
            leader.stage = Stage::Serving;
            self.remind_all(out);
        }
        self.commit(out);
    }

    /// Speaks to everybody, and steps down if a majority has been silent for too long: it may have
    /// another leader.
    fn lead_for_a_tick(&mut self, chance: u32, out: &mut Vec<Effect>) {
        let (me, election) = (self.me, self.timing.election);
        let Role::Leader(leader) = &mut self.role else { return };
        for follower in &mut leader.followers {
            follower.quiet = follower.quiet.saturating_add(1);
            follower.since = follower.since.saturating_add(u16::from(follower.waiting));
        }
        let is_heard =
            |id| id == me || leader.followers.iter().any(|f| f.id == id && f.quiet <= election);
        // Of a log that begins now the disk knows no voters yet: nobody can have been silent.
        let known = &self.durable.configuration;
        if !known.voters.is_empty() && !known.is_quorum(is_heard) {
            return self.step_down();
        }
        match leader.stage {
            Stage::Resolving { .. } => self.resolve(out),
            Stage::Recording => {}
            Stage::Serving => {
                self.ask_for_unreadable(chance, out);
                self.remind_all(out);
                self.leave_if_removed(out);
            }
        }
    }

    /// Leads no more, in an epoch that has no other leader.
    pub(super) fn step_down(&mut self) {
        self.heard();
        self.role = Role::Follower { leader: None };
    }

    /// Asks a voter to take over at once. This replica leads until another epoch begins.
    pub(super) fn hand_over(&mut self, to: ReplicaId, out: &mut Vec<Effect>) {
        if self.speaks() && to != self.me && self.configuration().is_voter(to) {
            self.send(to, Body::TakeOver, out);
        }
    }

    pub(super) fn resign(&mut self, to: ReplicaId, out: &mut Vec<Effect>) {
        if !matches!(self.role, Role::Leader(_)) || to == self.me {
            return;
        }
        if self.speaks() {
            // With the high watermark, the successor can serve as soon as it has won.
            self.remind_all(out);
        }
        self.send(to, Body::TakeOver, out);
        self.step_down();
    }

    /// A leader that has no vote any more leaves once the change is settled, and a voter has its
    /// whole log.
    fn leave_if_removed(&mut self, out: &mut Vec<Effect>) {
        let Role::Leader(leader) = &self.role else { return };
        let configuration = self.configuration();
        if configuration.is_voter(self.me) || leader.settled != Some(configuration.version) {
            return;
        }
        let voters = leader.followers.iter().filter(|f| configuration.is_voter(f.id));
        let mut ready = voters.filter(|f| f.ack.held == Some(self.image.log.end()));
        if let Some(next) = ready.rfind(|f| f.quiet <= self.timing.election) {
            self.hand_over(next.id, out);
        }
    }
}

/// Counts a vote, once.
fn count(votes: &mut Vec<ReplicaId>, from: ReplicaId) {
    if !votes.contains(&from) {
        votes.push(from);
    }
}
