//! Of which transactions a partition is part, as their coordinators say.
//!
//! A batch of a transaction is appended only if the transaction's coordinator knows of the
//! partition: else nobody would tell it later how the transaction ended.

use crate::txn::messages::Join;
use crate::txn::{Producer, Refusal};
use sordini_log::{Mono, Offset};
use std::collections::BTreeMap;

/// After so long without an answer the coordinator is asked again, ms.
pub const ASK_AGAIN_MS: u64 = 200;
/// Nobody waits so long for an answer, ms.
const FORGET_MS: u64 = 60_000;

/// What a coordinator has said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Said {
    Nothing,
    /// The partition is part of the transaction, of which the coordinator's log tells below this.
    Part(Offset),
    Refused(Refusal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Question {
    number: u64,
    /// When it was asked last.
    at: Mono,
    said: Said,
    /// Whether each transaction of the producer has its own epoch (KIP-890).
    has_own_epoch: bool,
}

/// Questions and answers, by id and epoch of the producer: one that was shut out may ask beside the
/// one that has followed it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Joined(BTreeMap<(i64, i16), Question>);

impl Joined {
    /// Whether the partition is part of the producer's transaction.
    pub fn has(&self, Producer { id, epoch }: Producer) -> bool {
        self.0.get(&(id, epoch)).is_some_and(|question| matches!(question.said, Said::Part(_)))
    }

    /// Whether the sequence numbers of the producer's transaction are known to start at 0.
    pub fn starts_at_zero(&self, Producer { id, epoch }: Producer) -> bool {
        self.0.get(&(id, epoch)).is_some_and(|question| question.has_own_epoch)
    }

    /// What the coordinator has said of a producer; `None` if it must answer first. A refusal is
    /// told once: there may be another answer the next time.
    pub fn answer(&mut self, Producer { id, epoch }: Producer) -> Option<Result<(), Refusal>> {
        match self.0.get(&(id, epoch))?.said {
            Said::Nothing => None,
            Said::Part(_) => Some(Ok(())),
            Said::Refused(why) => {
                self.0.remove(&(id, epoch));
                Some(Err(why))
            }
        }
    }

    /// Notes that the coordinator is asked now. False if it was a moment ago.
    pub fn ask(&mut self, Producer { id, epoch }: Producer, number: u64, now: Mono) -> bool {
        let is_asked =
            |known: &Question| known.said == Said::Nothing && now.ms_since(known.at) < ASK_AGAIN_MS;
        if self.0.get(&(id, epoch)).is_some_and(is_asked) {
            return false;
        }
        self.0.insert(
            (id, epoch),
            Question { number, at: now, said: Said::Nothing, has_own_epoch: false },
        );
        true
    }

    /// The coordinator has answered. Only the last question counts: the transaction of which an
    /// older one was may be over. Says whether it was that.
    pub fn said(&mut self, join: &Join, done: Result<Offset, Refusal>) -> bool {
        let Producer { id, epoch } = join.producer;
        let question = self.0.get_mut(&(id, epoch));
        let question = question.filter(|known| known.number == join.number);
        let is_last = question.is_some();
        if let Some(question) = question {
            question.said = done.map_or_else(Said::Refused, Said::Part);
            question.has_own_epoch = join.adds;
        }
        is_last
    }

    /// The transaction of a producer ended, as the coordinator's log says below `decided`. False if
    /// the partition is part of a later one already.
    pub fn ended(&mut self, producer_id: i64, decided: Offset) -> bool {
        let all = (producer_id, i16::MIN)..=(producer_id, i16::MAX);
        let is_later = |known: &Question| matches!(known.said, Said::Part(at) if at >= decided);
        let is_late = self.0.range(all.clone()).any(|(_, known)| is_later(known));
        if !is_late {
            self.0.extract_if(all, |_, _| true).for_each(drop);
        }
        !is_late
    }

    /// Forgets questions that nobody waits for any more.
    pub fn expire(&mut self, now: Mono) {
        self.0.retain(|_, known| {
            matches!(known.said, Said::Part(_)) || now.ms_since(known.at) < FORGET_MS
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::primitive::Str;

    const WHO: Producer = Producer { id: 7, epoch: 3 };

    fn question(number: u64) -> Join {
        Join { id: Str::EMPTY, producer: WHO, place: (Str::EMPTY, 0), adds: true, number }
    }

    fn at(ms: u64) -> Mono {
        Mono(0).after_ms(ms)
    }

    #[test]
    fn only_the_answer_to_the_last_question_counts() {
        let mut joined = Joined::default();
        assert!(joined.ask(WHO, 1, at(0)));
        assert!(!joined.ask(WHO, 2, at(ASK_AGAIN_MS - 1)), "the answer is on its way");
        assert!(joined.ask(WHO, 3, at(ASK_AGAIN_MS)));
        joined.said(&question(1), Ok(Offset(5)));
        assert_eq!((joined.answer(WHO), joined.has(WHO)), (None, false));
        joined.said(&question(3), Ok(Offset(5)));
        assert_eq!((joined.answer(WHO), joined.has(WHO)), (Some(Ok(())), true));
    }

    /// Each would have replaced the other's question, and asked again for ever.
    #[test]
    fn a_producer_that_was_shut_out_asks_beside_its_heir() {
        let mut joined = Joined::default();
        let heir = Producer { epoch: 4, ..WHO };
        assert!(joined.ask(WHO, 1, at(0)) && joined.ask(heir, 2, at(0)));
        assert!(!joined.ask(WHO, 3, at(1)) && !joined.ask(heir, 4, at(1)));
        assert!(joined.said(&question(1), Err(Refusal::Fenced)));
        assert_eq!((joined.answer(WHO), joined.answer(heir)), (Some(Err(Refusal::Fenced)), None));
    }

    #[test]
    fn the_end_of_an_earlier_transaction_comes_too_late() {
        let mut joined = Joined::default();
        joined.ask(WHO, 1, at(0));
        joined.said(&question(1), Ok(Offset(5)));
        assert!(!joined.ended(WHO.id, Offset(4)));
        assert!(joined.has(WHO));
        assert!(joined.ended(WHO.id, Offset(6)));
        joined.said(&question(1), Ok(Offset(5)));
        assert!(!joined.has(WHO), "an answer that comes twice says nothing of what comes next");
    }

    #[test]
    fn a_refusal_is_told_once() {
        let mut joined = Joined::default();
        joined.ask(WHO, 1, at(0));
        joined.said(&question(1), Err(Refusal::NotAdded));
        assert_eq!(joined.answer(WHO), Some(Err(Refusal::NotAdded)));
        assert_eq!(joined.answer(WHO), None);
        joined.ask(WHO, 2, at(0));
        joined.expire(at(FORGET_MS));
        assert_eq!(joined, Joined::default());
    }
}
