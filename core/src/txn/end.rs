//! How transactions end.

use super::messages::End;
use super::saved::{NONE, Saved};
use super::{OWN_EPOCHS, Producer, Refusal, Status, Transaction, Transactions, Turn};
use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_wire::primitive::Str;

/// A partition that does not say that it has its marker is told again after so long, ms.
pub const TELL_AGAIN_MS: u64 = 500;

impl Transactions {
    /// Commits or aborts the transaction of a producer; its identity from now on.
    pub fn end(
        &mut self,
        turn: &mut Turn<'_>,
        id: &Str,
        producer: Producer,
        commits: bool,
        version: i16,
    ) -> Result<Producer, Refusal> {
        let saved = &self.by_id.get(id).ok_or(Refusal::OtherProducer)?.saved;
        if saved.is_next(producer) {
            return Err(Refusal::Ending);
        }
        // Who cannot be told its new epoch must ask for another identity.
        let again = version >= OWN_EPOCHS && saved.was_ended_by(producer);
        if saved.producer.id != producer.id && !again {
            return Err(Refusal::OtherProducer);
        }
        let is_other = saved.producer.epoch != producer.epoch && !again;
        if mutant!(K04, is_other, false) {
            return Err(Refusal::Fenced);
        }
        // Who has an epoch for each transaction means the next one, in which nothing was written:
        // it can be aborted.
        let means_next = version >= OWN_EPOCHS && !again;
        let ended = match saved.status {
            Status::Ongoing => return Ok(self.decide(turn, id, commits, version, true)),
            status if status.is_ending() && means_next => return Err(Refusal::Ending),
            _ if means_next && !commits => return Ok(self.decide(turn, id, false, version, true)),
            _ if means_next => return Err(Refusal::State),
            Status::Empty => return Err(Refusal::State),
            Status::PrepareCommit | Status::CompleteCommit => true,
            Status::PrepareAbort | Status::CompleteAbort => false,
        };
        match (ended == commits, saved.status.is_ending()) {
            (true, true) => Err(Refusal::Ending),
            // A timeout took the last epoch, in which no transaction could get its marker.
            (true, false) if again && saved.producer.epoch == i16::MAX => {
                let mut transaction = self.by_id[id].clone();
                let next = Producer { id: turn.producer_id(), epoch: 0 };
                (transaction.saved.previous_id, transaction.saved.producer) = (producer.id, next);
                self.put(turn, id, transaction);
                Ok(next)
            }
            (true, false) => Ok(saved.producer),
            // A timeout or a successor has aborted it. Unlike an invalid state, Kafka Streams
            // recovers from this error (KAFKA-20785).
            (false, _) if mutant!(H06, again && commits, false) => Err(Refusal::Fenced),
            (false, _) => Err(Refusal::State),
        }
    }

    /// Aborts an open transaction whose producer is not asked, and shuts it out.
    pub(super) fn shut_out(&mut self, turn: &mut Turn<'_>, id: &Str) {
        self.decide(turn, id, false, OWN_EPOCHS, false);
    }

    /// Decides how a transaction ends; what its producer is called from now on. One that `goes_on`
    /// needs an epoch for its next transaction.
    pub(super) fn decide(
        &mut self,
        turn: &mut Turn<'_>,
        id: &Str,
        commits: bool,
        version: i16,
        goes_on: bool,
    ) -> Producer {
        let mut transaction = self.by_id[id].clone();
        if let Some(due) = transaction.due.take() {
            self.due.remove(&(due, id.clone()));
        }
        let saved = &mut transaction.saved;
        if version >= OWN_EPOCHS {
            if goes_on && saved.producer.is_used_up() {
                saved.next_id = turn.producer_id();
            }
            transaction.last_epoch = saved.producer.epoch;
            saved.producer.epoch = saved.producer.epoch.saturating_add(1);
        }
        let after = saved.next_producer();
        if saved.status != Status::Ongoing {
            saved.started_ms = turn.wall_ms();
        }
        saved.version = version;
        saved.status = if commits { Status::PrepareCommit } else { Status::PrepareAbort };
        transaction.ask_for_marks();
        self.ending.insert(id.detached());
        self.put(turn, id, transaction);
        after
    }

    /// Whether transactions are ending.
    pub fn has_ending(&self) -> bool {
        !self.ending.is_empty()
    }

    /// Whether a transaction is ending whose later records may be lost.
    pub(crate) fn has_doubtful(&self) -> bool {
        self.ending.iter().any(|id| self.by_id[id].is_doubtful)
    }

    /// What partitions are to be told now of the transactions that are ending. The log is committed
    /// up to `committed`: what is not decided for good must not be told.
    pub fn carry_on(
        &mut self,
        turn: &mut Turn<'_>,
        committed: Offset,
        coordinator_epoch: i32,
    ) -> Vec<End> {
        let (mut ends, mut over) = (Vec::new(), Vec::new());
        let now = turn.now.mono;
        for id in &self.ending {
            let transaction = self.by_id.get_mut(id).expect("it is ending");
            let (marker, decided) = (transaction.saved.marker(), transaction.through);
            if mutant!(R15, decided > committed, false) {
                continue;
            }
            if transaction.unmarked.is_empty() {
                over.push(id.clone());
            }
            for (place, told) in &mut transaction.unmarked {
                if told.is_none_or(|at| at.after_ms(TELL_AGAIN_MS) <= now) {
                    *told = Some(now);
                    let (id, place, marker) = (id.clone(), place.clone(), marker.clone());
                    ends.push(End { id, place, marker, coordinator_epoch, decided });
                }
            }
        }
        over.iter().for_each(|id| self.over(turn, id));
        ends
    }

    /// A partition has its marker. The transaction is over with the last of them.
    pub fn marked(&mut self, turn: &mut Turn<'_>, end: &End) {
        let Some(transaction) = self.by_id.get_mut(&end.id) else { return };
        // It may speak of an earlier transaction, or to an earlier coordinator.
        if !transaction.saved.status.is_ending() || transaction.through != end.decided {
            return;
        }
        transaction.unmarked.remove(&end.place);
        if transaction.unmarked.is_empty() {
            self.over(turn, &end.id);
        }
    }

    /// Every partition has its marker.
    fn over(&mut self, turn: &mut Turn<'_>, id: &Str) {
        self.ending.remove(id);
        let mut transaction = self.by_id[id].clone();
        if transaction.is_doubtful {
            return self.forget(turn, id);
        }
        transaction.complete();
        self.put(turn, id, transaction);
    }
}

impl Transaction {
    /// Every partition has its marker.
    fn complete(&mut self) {
        let saved = &mut self.saved;
        saved.status = match saved.status {
            Status::PrepareCommit => Status::CompleteCommit,
            _ => Status::CompleteAbort,
        };
        saved.partitions.clear();
        if saved.next_id != i64::from(NONE) {
            saved.previous_id = saved.producer.id;
            saved.producer = saved.next_producer();
            saved.next_id = i64::from(NONE);
        }
    }
}

impl Saved {
    /// Whether this is the rotated producer id, which EndTxn returns before the markers are
    /// written.
    pub(super) fn is_next(&self, producer: Producer) -> bool {
        self.status.is_ending() && producer.id >= 0 && producer.id == self.next_id
    }

    /// Who has the transactional id once the transaction is over.
    fn next_producer(&self) -> Producer {
        match self.next_id {
            -1 => self.producer,
            id => Producer { id, epoch: 0 },
        }
    }

    /// Whether this producer has ended the last transaction and got a new identity by it, of which
    /// it may not have heard.
    fn was_ended_by(&self, producer: Producer) -> bool {
        let is_over = mutant!(K05, !matches!(self.status, Status::Empty | Status::Ongoing), true);
        let Producer { id, epoch } = self.producer;
        let next_epoch = id == producer.id && producer.epoch.checked_add(1) == Some(epoch);
        let next_id = self.previous_id == producer.id && producer.is_used_up() && epoch == 0;
        self.version >= OWN_EPOCHS && is_over && (next_epoch || next_id)
    }
}
