//! Messages that no replica of the same history can have sent.
//!
//! [`Replica::step`] asserts what the protocol guarantees, but these guarantees assume that disks
//! never go back in time. A node on a restored directory breaks them, so every message from the
//! network is checked here first. A contradictory one is dropped whole, its epoch included.

use super::replica::Role;
use super::{
    Ack, Append, Body, EPOCH_MAX, Epoch, Holding, Message, Offset, Replica, ReplicaId, Span,
};

/// Offsets are signed on the wire; the margin keeps sums of them from overflowing.
const OFFSET_MAX: Offset = 1 << 62;

const INVALID: &str = "its offsets or epochs are out of order or out of range";
const TWO_LEADERS: &str = "it claims to lead an epoch that has another leader";
const LACKS_COMMITTED: &str = "it claims leadership but lacks records that are committed here";
const BEYOND_END: &str = "it has records that the leader lacks";

/// The error says what the sender claims.
type Checked = Result<(), &'static str>;

fn require(holds: bool, otherwise: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(otherwise) }
}

fn check_span(span: Span) -> Checked {
    require(span.from <= span.to && span.to <= OFFSET_MAX, INVALID)
}

impl Replica {
    /// Checks that a message is consistent with this replica's state. If it is, [`Replica::step`]
    /// does not panic on it.
    pub fn check(&self, from: ReplicaId, message: &Message) -> Checked {
        match message.body {
            Body::Answer { span, holding: Holding::Have { to } } => {
                check_span(span).and(check_span(Span { to, ..span }))?;
            }
            Body::Append(Append { span, .. })
            | Body::Ask { span, .. }
            | Body::Answer { span, .. } => check_span(span)?,
            _ => {}
        }
        if message.epoch < self.epoch() {
            return Ok(());
        }
        require(message.epoch <= EPOCH_MAX, INVALID)?;
        require(from != self.me, "it has the identity of this replica")?;
        let is_current = message.epoch == self.epoch();
        let leader = self.standing().leader.filter(|_| is_current);
        let (leads, may_lead) = (leader == Some(self.me), leader.is_none_or(|id| id == from));
        let end = self.log().end();
        match message.body {
            Body::Append(append) => {
                require(may_lead, TWO_LEADERS)?;
                self.check_append(message.epoch, &append)
            }
            Body::Ask { leads: true, .. } => require(may_lead, TWO_LEADERS),
            Body::Appended { verified, ack } if leads => {
                require(verified <= end, BEYOND_END).and(self.check_ack(ack))
            }
            Body::Synced(ack) if leads => self.check_ack(ack),
            Body::Answer { holding: Holding::Trimmed { start }, .. } if leads => {
                require(start <= end, BEYOND_END)
            }
            Body::Voted { floor } if is_current => self.check_vote(from, floor),
            _ => Ok(()),
        }
    }

    /// Where a checked message would truncate the log. Only the caller knows whether a batch
    /// begins there.
    pub fn truncation(&self, message: &Message) -> Option<Offset> {
        let Body::Append(append) = &message.body else { return None };
        if message.epoch < self.epoch() || !self.continues(append) {
            return None;
        }
        let (agreed, truncates) = self.agreement(message.epoch, append);
        truncates.then_some(agreed)
    }

    /// Whether this replica leads, and a quorum without `node` has adopted its log.
    pub fn has_quorum_without(&self, node: crate::NodeId) -> bool {
        let adopted = |id| self.followers().iter().any(|f| f.id == id && f.ack.held.is_some());
        let agrees = |id: ReplicaId| id == self.me || id.node != node && adopted(id);
        self.speaks() && self.configuration().is_quorum(agrees)
    }

    fn check_ack(&self, ack: Ack) -> Checked {
        let end = self.log().end();
        require(self.serves() || ack.held.is_none(), TWO_LEADERS)?;
        require(ack.held <= Some(end) && ack.floor <= end, BEYOND_END)
    }

    fn check_vote(&self, from: ReplicaId, voter_floor: Offset) -> Checked {
        let Role::Candidate { votes, floor } = &self.role else { return Ok(()) };
        require(self.durable.epoch == self.epoch(), "it grants a vote that was not requested")?;
        // A candidate that lacks committed records may get some votes, but never a quorum.
        let wins = self.configuration().is_quorum(|id| id == from || votes.contains(&id));
        require(!wins || voter_floor.max(*floor) <= self.log().end(), BEYOND_END)
    }

    /// Follows the steps of [`Replica::append_received`] without taking them.
    fn check_append(&self, epoch: Epoch, append: &Append) -> Checked {
        let Append { previous, span, first, .. } = *append;
        let (log, committed) = (self.log(), self.high_watermark);
        let is_ordered = span.from == span.to || (previous..=epoch).contains(&span.epoch);
        require(is_ordered && previous <= epoch && (span.from > 0 || previous == 0), INVALID)?;
        if !self.continues(append) {
            let keeps_committed = match first {
                true => span.from >= committed,
                false => span.from > committed || span.from == log.start(),
            };
            return require(keeps_committed, LACKS_COMMITTED);
        }
        let (agreed, truncates) = self.agreement(epoch, append);
        if truncates {
            require(agreed >= committed, LACKS_COMMITTED)?;
            require(self.hard().log_epoch != epoch, TWO_LEADERS)?;
        }
        require(agreed >= span.to || log.epoch_before(agreed) <= Some(span.epoch), INVALID)
    }

    /// Up to where the log agrees with an append that continues it, and whether the rest goes.
    fn agreement(&self, epoch: Epoch, append: &Append) -> (Offset, bool) {
        let (log, Append { start, span, .. }) = (self.log(), *append);
        let from = span.from.max(log.start());
        let verified = span.to.max(from);
        let was_adopted = self.hard().log_epoch == epoch;
        let agreed = match !was_adopted && from >= start {
            true => from,
            false => log.agrees(Span { from, to: verified, ..span }),
        };
        let appends = agreed < verified;
        (agreed, agreed < log.end() && (appends || !was_adopted && verified >= start))
    }
}
