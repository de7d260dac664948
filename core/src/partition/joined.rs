//! Of which transactions a partition is part, as their coordinators say.
//!
//! A batch of a transaction is appended only if the transaction's coordinator knows of the
//! partition: else nobody would tell it later how the transaction ended.

use crate::base::Backoff;
use crate::txn::messages::Join;
use crate::txn::{Producer, Refusal};
use sordini_btree::BTreeMap;
use sordini_log::{Mono, Offset};

/// After so long without an answer the coordinator is asked again, ms.
pub const ASK_AGAIN_MS: u64 = 200;
/// That interval doubles while refusals arrive too late to count.
const ASK_AGAIN: Backoff = Backoff::new(ASK_AGAIN_MS, 12_800);
/// Nobody waits so long for an answer, ms.
const FORGET_MS: u64 = 60_000;
/// Refusals are dropped early once there are so many entries.
const PRUNE_AT_MIN: usize = 64;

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
    /// The numbers of the first request without a response, and of its last repetition.
    numbers: (u64, u64),
    /// When it was asked last, and how much later it is repeated.
    at: Mono,
    interval: Backoff,
    said: Said,
    /// The refusal of the question before, and when that was asked.
    earlier: Option<(Mono, Refusal)>,
    /// Whether each transaction of the producer has its own epoch (KIP-890).
    has_own_epoch: bool,
}

impl Question {
    /// The latest refusal, and when its question was asked.
    fn refusal(&self) -> Option<(Mono, Refusal)> {
        match self.said {
            Said::Nothing => self.earlier,
            Said::Part(_) => None,
            Said::Refused(why) => Some((self.at, why)),
        }
    }
}

/// Questions and answers, by id and epoch of the producer: one that was shut out may ask beside the
/// one that has followed it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Joined {
    questions: BTreeMap<(i64, i16), Question>,
    /// How many entries the last pruning left.
    pruned_to: usize,
}

impl Joined {
    /// Whether the partition is part of the producer's transaction.
    pub fn has(&self, Producer { id, epoch }: Producer) -> bool {
        self.questions
            .get(&(id, epoch))
            .is_some_and(|question| matches!(question.said, Said::Part(_)))
    }

    /// Whether the sequence numbers of the producer's transaction are known to start at 0.
    pub fn starts_at_zero(&self, Producer { id, epoch }: Producer) -> bool {
        self.questions.get(&(id, epoch)).is_some_and(|question| question.has_own_epoch)
    }

    /// The answer for a request that has waited `since`; `None` if the coordinator must be asked.
    ///
    /// A refusal counts only if its question was asked during that wait, because the client may have
    /// added the partition before it sent the request. Reading it does not use it up: a request for
    /// two partitions could otherwise ask for each in turn, for ever.
    pub fn answer_since(
        &self,
        Producer { id, epoch }: Producer,
        since: Mono,
    ) -> Option<Result<(), Refusal>> {
        let question = self.questions.get(&(id, epoch))?;
        if matches!(question.said, Said::Part(_)) {
            return Some(Ok(()));
        }
        question.refusal().filter(|(asked, _)| *asked >= since).map(|(_, why)| Err(why))
    }

    /// The same for a caller that does not know since when it waits. It uses a refusal up.
    pub fn answer(&mut self, Producer { id, epoch }: Producer) -> Option<Result<(), Refusal>> {
        match self.questions.get(&(id, epoch))?.said {
            Said::Nothing => None,
            Said::Part(_) => Some(Ok(())),
            Said::Refused(why) => {
                self.questions.remove(&(id, epoch));
                Some(Err(why))
            }
        }
    }

    /// Notes that the coordinator is asked now. False if it was a moment ago.
    pub fn ask(&mut self, Producer { id, epoch }: Producer, number: u64, now: Mono) -> bool {
        self.prune(now);
        let known = self.questions.get(&(id, epoch));
        let earlier = known.and_then(Question::refusal);
        let open = known.filter(|known| known.said == Said::Nothing);
        if open.is_some_and(|open| now.ms_since(open.at) < open.interval.pause_ms()) {
            return false;
        }
        let (first, interval) =
            open.map_or((number, ASK_AGAIN), |open| (open.numbers.0, open.interval));
        let (numbers, said) = ((first, number), Said::Nothing);
        self.questions.insert(
            (id, epoch),
            Question { numbers, at: now, interval, said, earlier, has_own_epoch: false },
        );
        true
    }

    /// Bounds the refusals of made-up producers. A request that still needs one asks again.
    fn prune(&mut self, now: Mono) {
        if self.questions.len() >= PRUNE_AT_MIN.max(2 * self.pruned_to) {
            self.questions.retain(|_, q| !matches!(q.said, Said::Refused(_)) || q.at == now);
            self.pruned_to = self.questions.len();
        }
    }

    /// The coordinator has responded. Returns whether the response counts.
    ///
    /// A marker removes the question, so a response about a transaction that is over matches no
    /// number. Consent to any repetition counts, or a slow coordinator would always be too late. A
    /// refusal counts only for the last one: the client may have added the partition since. Consent
    /// stays until the marker, because it is what tells an earlier transaction's marker apart.
    pub fn said(&mut self, join: &Join, done: Result<Offset, Refusal>) -> bool {
        let Producer { id, epoch } = join.producer;
        let Some(question) = self.questions.get_mut(&(id, epoch)) else { return false };
        let (first, last) = question.numbers;
        let is_overtaken = (first..last).contains(&join.number) && question.said == Said::Nothing;
        if is_overtaken && done.is_err() {
            question.interval.grow();
            return false;
        }
        let counts = is_overtaken || join.number == last && !matches!(question.said, Said::Part(_));
        if counts {
            question.said = done.map_or_else(Said::Refused, Said::Part);
            question.has_own_epoch = join.adds;
        }
        counts
    }

    /// The transaction of a producer ended, as the coordinator's log says below `decided`. False if
    /// the partition is part of a later one already.
    pub fn ended(&mut self, producer_id: i64, decided: Offset) -> bool {
        let all = (producer_id, i16::MIN)..=(producer_id, i16::MAX);
        let is_later = |known: &Question| matches!(known.said, Said::Part(at) if at >= decided);
        let is_late = self.questions.range(all.clone()).any(|(_, known)| is_later(known));
        if !is_late {
            self.questions.extract_if(all, |_, _| true).for_each(drop);
        }
        !is_late
    }

    /// Forgets questions that nobody waits for any more.
    pub fn expire(&mut self, now: Mono) {
        self.questions.retain(|_, known| {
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
    fn consent_counts_after_the_request_was_repeated_but_not_after_a_marker() {
        let mut joined = Joined::default();
        assert!(joined.ask(WHO, 1, at(0)));
        assert!(!joined.ask(WHO, 2, at(ASK_AGAIN_MS - 1)), "the answer is on its way");
        assert!(joined.ask(WHO, 3, at(ASK_AGAIN_MS)));
        assert!(joined.said(&question(1), Ok(Offset(5))));
        assert_eq!((joined.answer(WHO), joined.has(WHO)), (Some(Ok(())), true));
        assert!(joined.ended(WHO.id, Offset(6)) && joined.ask(WHO, 4, at(ASK_AGAIN_MS)));
        assert!(!joined.said(&question(3), Ok(Offset(5))));
        assert_eq!((joined.answer(WHO), joined.has(WHO)), (None, false));
    }

    #[test]
    fn a_late_refusal_lengthens_the_interval_until_one_is_in_time() {
        let mut joined = Joined::default();
        assert!(joined.ask(WHO, 1, at(0)) && joined.ask(WHO, 2, at(ASK_AGAIN_MS)));
        assert!(!joined.said(&question(1), Err(Refusal::NotAdded)));
        assert_eq!(joined.answer(WHO), None);
        assert!(!joined.ask(WHO, 3, at(2 * ASK_AGAIN_MS)));
        assert!(joined.said(&question(2), Err(Refusal::NotAdded)));
        assert_eq!(joined.answer(WHO), Some(Err(Refusal::NotAdded)));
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

    /// The transaction has timed out by the time that a duplicate of the request arrives.
    #[test]
    fn a_refusal_does_not_replace_consent() {
        let mut joined = Joined::default();
        joined.ask(WHO, 1, at(0));
        assert!(joined.said(&question(1), Ok(Offset(5))));
        assert!(!joined.said(&question(1), Err(Refusal::Fenced)));
        assert!(!joined.ended(WHO.id, Offset(4)), "an earlier commit would decide this one");
    }

    #[test]
    fn a_refusal_counts_for_all_requests_that_waited_when_it_was_asked_for() {
        let (mut joined, refused) = (Joined::default(), Some(Err(Refusal::NotAdded)));
        joined.ask(WHO, 1, at(5));
        joined.said(&question(1), Err(Refusal::NotAdded));
        let answers = |joined: &Joined| [4, 5, 6].map(|since| joined.answer_since(WHO, at(since)));
        assert_eq!(answers(&joined), [refused, refused, None]);
        assert!(joined.ask(WHO, 2, at(6)));
        assert_eq!(answers(&joined), [refused, refused, None]);
        joined.said(&question(2), Ok(Offset(9)));
        assert_eq!(answers(&joined), [Some(Ok(())); 3]);
    }

    #[test]
    fn refusals_of_many_producers_are_pruned() {
        let mut joined = Joined::default();
        for n in 0..1000 {
            let producer = Producer { id: n as i64, epoch: 0 };
            joined.ask(producer, n, at(n));
            joined.said(&Join { producer, ..question(n) }, Err(Refusal::OtherProducer));
        }
        assert!(joined.questions.len() <= PRUNE_AT_MIN);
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
