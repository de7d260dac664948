//! How a log becomes its leader's: appends, divergence, the adoption of an epoch, acknowledgements,
//! commits, and changes of the members.

use super::replica::{Leader, Role, Stage, nothing_at};
use super::{Ack, Append, Body, Configuration, Effect, Epoch, Follower, HardState};
use super::{Offset, Replica, ReplicaId, Span, Write};
use sordini_mutant::mutant;
use std::cmp::Ordering;

/// Ticks after which a follower that has not got what it was sent gets it again, at most.
const PATIENCE_MAX: u16 = 20;

impl Follower {
    /// It has answered that its log is the leader's up to `verified`. Whether it is to be sent
    /// what follows.
    fn lacks_more(&mut self, verified: Offset) -> bool {
        let lacks = match verified.cmp(&self.next) {
            Ordering::Less => false,
            Ordering::Equal if !self.waiting => true,
            // The answer to a reminder may have overtaken the records. Who is slow would only
            // become slower if it got them again too soon.
            Ordering::Equal => {
                let is_lost = mutant!(X03, self.since >= self.patience, true);
                self.patience = (self.patience << u16::from(is_lost)).min(PATIENCE_MAX);
                is_lost
            }
            Ordering::Greater => {
                self.patience = (2 * self.since.min(PATIENCE_MAX)).clamp(1, PATIENCE_MAX);
                true
            }
        };
        if lacks {
            (self.next, self.waiting) = (verified, false);
        }
        lacks
    }
}

impl Replica {
    /// The leader appends. Followers are sent the records before its own sync returns, with
    /// [`Cause::Replicate`](super::Cause).
    pub(super) fn propose(&mut self, records: u64, out: &mut Vec<Effect>) {
        assert!(
            self.serves() && records > 0,
            "{records} records for a replica that does not serve"
        );
        let from = self.image.log.end();
        let span = Span { epoch: self.epoch(), from, to: from + records };
        self.write(Write::Append { span }, out);
        clause!(self, CommitUnsynced, (), self.commit(out));
        mutant!(B09, (), self.commit_to(span.to, out));
    }

    /// Sends what is new to every follower that is not still busy with what came before.
    pub(super) fn append_to_all(&mut self, out: &mut Vec<Effect>) {
        if !self.speaks() {
            return;
        }
        for n in 0..self.followers().len() {
            let follower = &self.followers()[n];
            if !follower.waiting && follower.next < self.image.log.end() {
                self.append_to(n, true, out);
            }
        }
    }

    /// Tells every follower that its leader lives, and what is committed. Who has not answered for
    /// a tick may not have got what it was sent; its answer to this says so.
    pub(super) fn remind_all(&mut self, out: &mut Vec<Effect>) {
        for n in 0..self.followers().len() {
            self.append_to(n, !self.followers()[n].waiting, out);
        }
    }

    fn append_to(&mut self, n: usize, with_records: bool, out: &mut Vec<Effect>) {
        let (epoch, high_watermark) = (self.epoch(), self.high_watermark);
        let floor = self.image.hard.floor;
        let Role::Leader(leader) = &mut self.role else { return };
        let (log, follower) = (&self.image.log, &mut leader.followers[n]);
        let from = follower.next.max(log.start());
        let span = match with_records && from < log.end() {
            true => log.readable(from),
            false => nothing_at(epoch, from),
        };
        if span.from < span.to {
            (follower.waiting, follower.since) = (true, 0);
        }
        let previous = log.epoch_before(from).expect("a leader knows what is before its records");
        let first = from == log.start();
        let append = Append { start: leader.start, previous, span, first, high_watermark, floor };
        let to = follower.id;
        self.send(to, Body::Append(append), out);
    }

    /// The leader's word. Its records are taken if the one before them is the same here.
    pub(super) fn append_received(
        &mut self,
        from: ReplicaId,
        append: Append,
        out: &mut Vec<Effect>,
    ) {
        self.follow(from);
        clause!(self, CutToHighWatermark, (), self.cut_in_a_new_epoch(out));
        clause!(self, CommitBeforeComparing, (), self.commit_blindly(append, out));
        let Append { span, previous, .. } = append;
        let matches = self.continues(&append);
        if !matches && !append.first {
            let (epoch, end) = self.image.log.part(previous, span.from.saturating_sub(1));
            return self.send(from, Body::Diverged { epoch, end }, out);
        }
        if !matches {
            assert!(self.high_watermark <= span.from, "the leader lacks what was shown here");
            self.write(Write::Restart { start: span.from, previous }, out);
            self.raise_floor(span.from, out);
        }
        self.adopt(append.start, span.from.max(self.image.log.start()), out);
        let verified = self.take(span, out);
        clause!(self, CutWhatIsLonger, (), self.cut(verified, out));
        self.adopt(append.start, verified, out);
        // In an epoch that is adopted the whole log is the leader's.
        let adopted = self.image.hard.log_epoch == self.epoch();
        let verified = if adopted { self.image.log.end() } else { verified };
        self.commit_to(append.high_watermark.min(verified), out);
        if append.floor <= self.high_watermark {
            self.raise_floor(append.floor, out);
        }
        let ack = clause!(self, CountOldEpoch, self.ack(), self.ack_without_epoch(verified));
        self.send(from, Body::Appended { verified, ack }, out);
    }

    /// Whether the record before those of an append is the same here.
    pub fn continues(&self, append: &Append) -> bool {
        let (log, from) = (&self.image.log, append.span.from);
        // What is below the start of this log was committed, so every leader has the same.
        from < log.start() || log.epoch_before(from) == Some(append.previous)
    }

    /// Takes records that continue a verified log. What contradicts them is cut off, and nothing
    /// else. Returns up to where the log is verified now.
    fn take(&mut self, span: Span, out: &mut Vec<Effect>) -> Offset {
        let log = &self.image.log;
        let from = span.from.max(log.start());
        if span.to <= from {
            return from;
        }
        let agreed = log.agrees(Span { from, ..span });
        if agreed < span.to {
            if agreed < log.end() {
                self.truncate(agreed, out);
            }
            self.write(Write::Append { span: Span { from: agreed, ..span } }, out);
        }
        span.to
    }

    #[cfg(test)]
    fn cut_in_a_new_epoch(&mut self, out: &mut Vec<Effect>) {
        if self.image.hard.log_epoch < self.epoch() {
            self.cut(self.high_watermark, out);
        }
    }

    #[cfg(test)]
    fn commit_blindly(&mut self, append: Append, out: &mut Vec<Effect>) {
        self.commit_to(append.high_watermark.min(self.image.log.end()), out);
    }

    #[cfg(test)]
    fn cut(&mut self, to: Offset, out: &mut Vec<Effect>) {
        if to < self.image.log.end() {
            self.write(Write::Truncate { to }, out);
        }
    }

    /// Takes the leader's epoch for this log's, if the log is verified up to where that epoch
    /// began. What is beyond comes from older epochs, and the leader does not have it.
    fn adopt(&mut self, start: Offset, verified: Offset, out: &mut Vec<Effect>) {
        let epoch = self.epoch();
        let reached = clause!(self, AdoptAtFirstContact, verified >= start, true);
        if self.image.hard.log_epoch == epoch || !reached {
            return;
        }
        if clause!(self, AdoptWithStaleTail, self.image.log.end() > verified, false) {
            self.truncate(verified, out);
        }
        self.write_hard(|hard| hard.log_epoch = epoch, out);
    }

    /// A follower has matched.
    pub(super) fn appended(
        &mut self,
        from: ReplicaId,
        verified: Offset,
        ack: Ack,
        out: &mut Vec<Effect>,
    ) {
        if let Some(n) = self.follower(from) {
            let follower = &mut self.followers_mut()[n];
            if follower.lacks_more(verified) {
                let next = self.image.log.readable(verified.max(self.image.log.start()));
                if next.from < next.to {
                    self.append_to(n, true, out);
                }
            }
        }
        self.ack_received(from, ack, out);
    }

    /// A follower holds more, or has installed a configuration.
    pub(super) fn ack_received(&mut self, from: ReplicaId, ack: Ack, out: &mut Vec<Effect>) {
        let Some(n) = self.follower(from) else { return };
        let known = &mut self.followers_mut()[n].ack;
        known.held = known.held.max(ack.held);
        known.version = known.version.max(ack.version);
        known.floor = known.floor.max(ack.floor);
        if self.serves() {
            // A leader of the past may have told some, and not all.
            self.raise_floor(ack.floor, out);
        }
        self.commit(out);
    }

    /// A follower does not match: try where both logs may still be the same.
    pub(super) fn diverged(
        &mut self,
        from: ReplicaId,
        epoch: Epoch,
        end: Offset,
        out: &mut Vec<Effect>,
    ) {
        let Some(n) = self.follower(from) else { return };
        let (_, part) = self.image.log.part(epoch, end);
        let follower = &mut self.followers_mut()[n];
        // One that denies what it has acknowledged is not asked again and again.
        let next = part.max(follower.ack.held.unwrap_or(0));
        if next < follower.next {
            follower.next = next;
            follower.waiting = false;
            self.append_to(n, true, out);
        }
    }

    /// Moves the high watermark to what a majority of each set of voters holds durably in this
    /// epoch.
    pub(super) fn commit(&mut self, out: &mut Vec<Effect>) {
        let own = clause!(
            self,
            CommitUnsynced,
            self.ack(),
            Ack { held: Some(self.image.log.end()), ..self.ack() }
        );
        let me = self.me;
        let Role::Leader(leader) = &self.role else { return };
        if leader.stage != Stage::Serving {
            return;
        }
        let ack = |id| match id == me {
            true => own,
            false => leader.followers.iter().find(|f| f.id == id).map_or(Ack::default(), |f| f.ack),
        };
        let configuration = self.configuration();
        let agreed = configuration.agreed(|id| ack(id).held).unwrap_or(0);
        let (start, settled) = (leader.start, leader.settled);
        let high_watermark = self.high_watermark.max(agreed);
        // Who has installed this version refuses its vote to whoever has not; what is committed is
        // held by its quorum.
        let version = configuration.version;
        let is_settled = settled != Some(version)
            && high_watermark >= start
            && configuration
                .is_quorum(|id| ack(id).version >= version && ack(id).held >= Some(high_watermark));
        let given_up = configuration.agreed(|id| Some(ack(id).floor)).unwrap_or(0);
        self.commit_to(high_watermark, out);
        let Role::Leader(leader) = &mut self.role else { return };
        if is_settled {
            leader.settled = Some(version);
            out.push(Effect::Settled(version));
        }
        if given_up > leader.given_up {
            leader.given_up = given_up;
            out.push(Effect::GivenUp(given_up));
        }
    }

    /// The leader shows nothing below `floor` any more, and tells everybody.
    pub(super) fn give_up(&mut self, floor: Offset, out: &mut Vec<Effect>) {
        assert!(self.serves() && floor <= self.high_watermark, "{floor} is not committed yet");
        self.raise_floor(floor, out);
        if self.speaks() {
            self.remind_all(out);
        }
    }

    /// Installs a configuration; it counts once it is durable.
    pub(super) fn configure(&mut self, configuration: Configuration, out: &mut Vec<Effect>) {
        if configuration.version > self.image.hard.configuration.version {
            self.resign_if_dropped(&configuration);
            let next = clause!(self, NewVotersAlone, configuration, configuration.hasty());
            // Alone, it gave up what it trimmed.
            let start = if self.serves() { self.image.log.start() } else { 0 };
            let change = |hard: &mut HardState| {
                (hard.configuration, hard.floor) = (next, hard.floor.max(start));
            };
            self.write_hard(change, out);
            self.list_followers();
            if self.speaks() {
                self.remind_all(out);
            }
        }
    }

    /// Makes the leader's list of followers that of the members.
    pub(super) fn list_followers(&mut self) {
        let (me, next) = (self.me, self.image.log.end());
        let Role::Leader(Leader { followers, .. }) = &mut self.role else { return };
        let mut members = self.image.hard.configuration.members();
        members.retain(|id| *id != me);
        let known = std::mem::take(followers);
        followers.extend(members.into_iter().map(|id| {
            let (waiting, ack) = (false, Ack::default());
            let new = Follower { id, next, waiting, since: 0, patience: 1, ack, quiet: 0 };
            known.iter().find(|f| f.id == id).copied().unwrap_or(new)
        }));
    }

    /// Where a leader has this replica in its list; it was heard.
    pub(super) fn follower(&mut self, id: ReplicaId) -> Option<usize> {
        let n = self.followers().iter().position(|f| f.id == id)?;
        self.followers_mut()[n].quiet = 0;
        Some(n)
    }

    fn followers_mut(&mut self) -> &mut [Follower] {
        match &mut self.role {
            Role::Leader(leader) => &mut leader.followers,
            _ => &mut [],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_slow_is_not_sent_the_same_over_and_over() {
        let (id, ack) = (ReplicaId::default(), Ack::default());
        let sent = |since, patience| Follower {
            id,
            next: 5,
            waiting: true,
            since,
            patience,
            ack,
            quiet: 0,
        };
        let answers = |mut follower: Follower, verified| {
            (follower.lacks_more(verified), follower.next, follower.patience)
        };
        assert_eq!(answers(sent(0, 1), 5), (false, 5, 1), "the records are on their way");
        assert_eq!(answers(sent(1, 1), 5), (true, 5, 2), "they are lost, as far as anybody knows");
        assert_eq!(answers(sent(3, 2), 9), (true, 9, 6), "they have taken three ticks");
        assert_eq!(answers(sent(5, 6), 9), (true, 9, 10));
        assert_eq!(answers(sent(0, 6), 9), (true, 9, 1), "it is quick again");
        assert_eq!(answers(sent(u16::MAX, 1), 9), (true, 9, PATIENCE_MAX));
        assert_eq!(answers(sent(9, 1), 4), (false, 5, 1), "an old answer");
    }
}
