//! Transactions: who has a transactional id, which partitions its transaction writes to, and how it
//! ends.
//!
//! [`Transactions`] is the coordinator of one partition of `__transaction_state`, as a pure value
//! that knows no node. What must outlast a crash is [`saved::Saved`], one for each transactional
//! id, said anew in one record with every change.
//!
//! A transaction ends in two steps. First the log says how: from then on nothing can change that.
//! Then each partition gets a marker, and when all have theirs the log says that it is over. Who
//! reads the log after a crash goes on where it stopped: a marker that comes twice does nothing.
//!
//! The partitions may be led by other nodes: whatever is said to them or by them is a
//! [`messages::Message`].
//!
//! Since KIP-890 (version 2) every transaction has an epoch of its own, so that a request of one
//! can never be taken for one of the next.

pub mod end;
mod invariants;
pub mod messages;
pub mod outcomes;
pub mod saved;
pub mod trace;

#[cfg(test)]
mod tests;

use crate::base::Record;
use crate::base::scan::Keys;
use crate::caps::Budget;
pub use crate::config::transaction_coordinator as settings;
use messages::Place;
use outcomes::Decisions;
use saved::{NONE, Saved};
use settings::TransactionSettings;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Now, Offset, Wall};
use sordini_mutant::mutant;
use sordini_wire::primitive::{Bytes, Str};
use std::ops::Bound;
use std::ops::Range;

/// Version of the protocol from which on every transaction has an epoch of its own (KIP-890).
pub const OWN_EPOCHS: i16 = 2;

/// What later records of a transaction may add to the one that has its last partition, in bytes.
const END_BYTES: usize = 64;

/// A producer: only the one with the latest epoch may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Producer {
    /// Its id.
    pub id: i64,
    /// Its epoch.
    pub epoch: i16,
}

impl Producer {
    /// Whether no epoch is left to be given out. The very last one is kept to shut this producer
    /// out with.
    pub fn is_used_up(self) -> bool {
        self.epoch >= i16::MAX - 1
    }
}

/// How far a transaction is, with the numbers of Kafka's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum Status {
    /// The producer has had none.
    Empty = 0,
    /// Under way.
    Ongoing = 1,
    /// Committed; some partitions have not heard of it.
    PrepareCommit = 2,
    /// Aborted; some partitions have not heard of it.
    PrepareAbort = 3,
    /// Committed everywhere.
    CompleteCommit = 4,
    /// Aborted everywhere.
    CompleteAbort = 5,
}

impl Status {
    /// Every status.
    pub const ALL: [Status; 6] = [
        Status::Empty,
        Status::Ongoing,
        Status::PrepareCommit,
        Status::PrepareAbort,
        Status::CompleteCommit,
        Status::CompleteAbort,
    ];

    fn read(number: i8) -> Option<Status> {
        Status::ALL.into_iter().find(|status| *status as i8 == number)
    }

    /// Its name in Kafka's answers.
    pub fn name(self) -> &'static str {
        match self {
            Status::Empty => "Empty",
            Status::Ongoing => "Ongoing",
            Status::PrepareCommit => "PrepareCommit",
            Status::PrepareAbort => "PrepareAbort",
            Status::CompleteCommit => "CompleteCommit",
            Status::CompleteAbort => "CompleteAbort",
        }
    }

    /// Whether it is decided how the transaction ends, and not over yet.
    pub fn is_ending(self) -> bool {
        matches!(self, Status::PrepareCommit | Status::PrepareAbort)
    }
}

/// Why a request about a transaction is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// This node does not answer for the transactional id.
    NotCoordinator,
    /// Nobody can answer for it at present.
    NotAvailable,
    /// Its log is being read.
    Loading,
    /// The producer id is not that of the transactional id.
    OtherProducer,
    /// Another producer has taken over.
    Fenced,
    /// The last transaction is still being ended: it works in a moment.
    Ending,
    /// The transaction is not in a state for this.
    State,
    /// The partition is no part of the transaction.
    NotAdded,
    /// The node has reached `max.transaction.state.bytes`.
    Capped,
    /// The transaction's record would be too long for the log.
    TooLarge,
}

/// What a step of the node lends to the coordinator, and what it takes back.
#[derive(Debug)]
pub struct Turn<'a> {
    /// Both clocks.
    pub now: Now,
    /// What the operator has set.
    pub settings: &'a TransactionSettings,
    /// Producer ids to be given out: one at least.
    pub producer_ids: &'a mut Range<i64>,
    /// Epoch of a new transactional id; 0 outside the simulator.
    pub first_epoch: i16,
    /// Longest record that the log takes, in bytes.
    pub record_bytes_max: usize,
    /// What is left of `max.transaction.state.bytes`.
    pub budget: Budget,
    /// Records for the log, in this order; applied already.
    pub records: Vec<Record>,
}

impl Turn<'_> {
    fn producer_id(&mut self) -> i64 {
        self.producer_ids.next().expect("the node keeps one at least")
    }

    fn wall_ms(&self) -> i64 {
        self.now.wall.0
    }
}

/// A transactional id.
#[derive(Clone, Debug)]
struct Transaction {
    /// What the log says.
    saved: Saved,
    /// The epoch before the last that was given out: who has it and asks again is given that
    /// again. Or -1.
    last_epoch: i16,
    /// The log holds its last record once it is committed up to here.
    through: Offset,
    /// The position of that record, as [`trace`] counts it.
    changed_at: Offset,
    /// When it is aborted, if it is open.
    due: Option<Mono>,
    /// While it ends: the partitions that may lack their marker, and when each was told last.
    unmarked: BTreeMap<Place, Option<Mono>>,
    /// Whether later records of it may be lost. Then partitions may have seen later epochs of its
    /// producer: whoever comes next gets another one.
    is_doubtful: bool,
}

/// The coordinator of the transactional ids of one partition of `__transaction_state`.
#[derive(Clone, Debug, Default)]
pub struct Transactions {
    by_id: BTreeMap<Str, Transaction>,
    /// Open ones, by when they are aborted.
    due: BTreeSet<(Mono, Str)>,
    /// Those that are ending.
    ending: BTreeSet<Str>,
    /// Those that have changed in this step.
    changed: Vec<Str>,
    /// The log holds the last tombstone once it is committed up to here.
    forgotten_through: Offset,
    /// For partitions that have lost their marker.
    decisions: Decisions,
    /// The sum of [`Saved::memory`].
    memory: u64,
}

impl Transactions {
    /// Takes a record of the log; what is not ours is passed over.
    pub fn replay(&mut self, key: Option<Bytes>, value: Option<Bytes>) {
        let Some((id, saved)) = key.and_then(|key| saved::read(key, value)) else { return };
        match saved {
            None => self.remove(&id),
            Some(saved) => self.insert(id, Transaction::new(saved)),
        }
    }

    fn insert(&mut self, id: Str, mut transaction: Transaction) {
        transaction.changed_at = self.decisions.history.position;
        self.decisions.note(&id, &transaction.saved);
        self.memory += transaction.saved.memory(&id);
        let before = self.by_id.insert(id.clone(), transaction);
        self.memory -= before.map_or(0, |before| before.saved.memory(&id));
    }

    fn remove(&mut self, id: &Str) {
        self.decisions.forget(id);
        self.memory -= self.by_id.remove(id).map_or(0, |before| before.saved.memory(id));
    }

    /// Forgets an id, here and in the log.
    fn forget(&mut self, turn: &mut Turn<'_>, id: &Str) {
        self.remove(id);
        self.changed.push(id.clone());
        turn.records.push(saved::forgotten(id));
    }

    fn forget_if(&mut self, turn: &mut Turn<'_>, is_gone: impl Fn(&Transaction) -> bool) {
        let gone = self.by_id.iter().filter(|(_, transaction)| is_gone(transaction));
        for id in gone.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.forget(turn, &id);
        }
    }

    /// What it counts towards `max.transaction.state.bytes`.
    pub fn memory(&self) -> u64 {
        self.memory + self.decisions.memory()
    }

    /// Records of the log are lost.
    pub fn lost(&mut self) {
        self.decisions = Decisions::default();
        self.by_id.values_mut().for_each(|transaction| transaction.is_doubtful = true);
    }

    /// The log was read to its `end`: open transactions go on, and those that were ending end.
    pub fn open(&mut self, turn: &mut Turn<'_>, end: Offset) {
        self.advance_to(end);
        self.forget_if(turn, |all| all.is_doubtful && all.saved.is_at_rest());
        for (id, transaction) in &mut self.by_id {
            transaction.through = end;
            let saved = &transaction.saved;
            if saved.status == Status::Ongoing {
                // No clock may make it longer than its producer wanted.
                let timeout_ms = i64::from(saved.timeout_ms);
                let left_ms = saved.started_ms + timeout_ms - turn.wall_ms();
                let due = turn.now.mono.after_ms(left_ms.clamp(0, timeout_ms) as u64);
                transaction.due = Some(due);
                mutant!(T06, _ = self.due.insert((due, id.clone())), ());
            }
            if saved.status.is_ending() {
                transaction.ask_for_marks();
                self.ending.insert(id.clone());
            }
        }
        let is_open = |all: &Transaction| all.is_doubtful && all.saved.status == Status::Ongoing;
        let doubtful = self.by_id.iter().filter(|(_, transaction)| is_open(transaction));
        for id in doubtful.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.shut_out(turn, &id);
        }
    }

    /// Gives the id to whoever asks, and with it the right to write. With `expected`, only if the
    /// producer that asks is the one that had it last.
    pub fn init(
        &mut self,
        turn: &mut Turn<'_>,
        id: &Str,
        timeout_ms: i32,
        expected: Option<Producer>,
    ) -> Result<Producer, Refusal> {
        let known = match self.by_id.get(id) {
            Some(known) => known.clone(),
            None if !turn.budget.admits(Saved::new(0).memory(id), 0) => {
                return Err(Refusal::Capped);
            }
            None => Transaction::new(Saved::new(turn.producer_id())),
        };
        let Producer { id: producer_id, epoch } = known.saved.producer;
        let previous_id = known.saved.previous_id;
        let may_have = |came: Producer| {
            epoch == NONE || came.id == producer_id || came.id == previous_id && came.is_used_up()
        };
        if known.saved.status.is_ending() {
            return Err(Refusal::Ending);
        }
        if !expected.is_none_or(may_have) {
            return Err(Refusal::Fenced);
        }
        let is_open = known.saved.status == Status::Ongoing;
        if mutant!(T02, is_open, false) {
            self.shut_out(turn, id);
            return Err(Refusal::Ending);
        }
        let mut next = known;
        match expected.filter(|came| epoch != NONE && came.epoch != epoch) {
            // Somebody else has had the id since.
            Some(came) if came.epoch != next.last_epoch => return Err(Refusal::Fenced),
            // Its last response was lost, or a timeout has raised its epoch: it gets that one,
            // unless it is the last, in which nobody may write.
            Some(_) if mutant!(H05, epoch < i16::MAX, true) => {}
            _ => {
                next.saved.producer = match next.saved.producer.is_used_up() {
                    true => Producer { id: turn.producer_id(), epoch: 0 },
                    false if epoch == NONE => Producer { id: producer_id, epoch: turn.first_epoch },
                    false => Producer { id: producer_id, epoch: epoch + 1 },
                };
                next.saved.previous_id = producer_id;
                next.last_epoch =
                    expected.filter(|_| epoch != NONE).map_or(NONE, |came| came.epoch);
            }
        }
        next.saved.status = Status::Empty;
        next.saved.partitions.clear();
        next.saved.started_ms = i64::from(NONE);
        next.saved.timeout_ms = timeout_ms;
        let producer = next.saved.producer;
        self.put(turn, id, next);
        Ok(producer)
    }

    /// Makes partitions part of the producer's transaction, which begins with the first.
    pub fn add(
        &mut self,
        turn: &mut Turn<'_>,
        id: &Str,
        producer: Producer,
        partitions: impl IntoIterator<Item = (Str, i32)>,
        version: i16,
    ) -> Result<(), Refusal> {
        let known = self.of(id, producer)?;
        let has = |partition: &(Str, i32)| known.saved.partitions.contains(partition);
        let mut new = partitions.into_iter().filter(|partition| !has(partition)).peekable();
        if known.saved.status == Status::Ongoing && new.peek().is_none() {
            return Ok(());
        }
        let mut transaction = known.clone();
        let saved = &mut transaction.saved;
        saved.partitions.extend(new.map(|(topic, index)| (topic.detached(), index)));
        if !turn.budget.admits_one(Some(known.saved.memory(id)), saved.memory(id)) {
            return Err(Refusal::Capped);
        }
        // Its memory is an upper bound that spares ordinary transactions the encoding.
        let is_large = saved.memory(id) > turn.record_bytes_max as u64;
        let ongoing = || Saved { status: Status::Ongoing, ..saved.clone() };
        if is_large && ongoing().record(id).bytes() + END_BYTES > turn.record_bytes_max {
            return Err(Refusal::TooLarge);
        }
        if saved.status != Status::Ongoing {
            saved.started_ms = turn.wall_ms();
            saved.status = Status::Ongoing;
            let due = turn.now.mono.after_ms(saved.timeout_ms.max(0) as u64);
            transaction.due = Some(due);
            self.due.insert((due, id.detached()));
        }
        transaction.saved.version = version;
        self.put(turn, id, transaction);
        Ok(())
    }

    /// Whether a partition is part of the producer's transaction.
    pub fn has(&self, id: &Str, producer: Producer, partition: &(Str, i32)) -> Result<(), Refusal> {
        match self.of(id, producer)?.saved.partitions.contains(partition) {
            true => Ok(()),
            false => Err(Refusal::NotAdded),
        }
    }

    /// The transaction of a producer that may write.
    fn of(&self, id: &Str, producer: Producer) -> Result<&Transaction, Refusal> {
        let known = self.by_id.get(id).ok_or(Refusal::OtherProducer)?;
        if known.saved.is_next(producer) {
            return Err(Refusal::Ending);
        }
        if known.saved.producer.id != producer.id {
            return Err(Refusal::OtherProducer);
        }
        if known.saved.producer.epoch != producer.epoch || producer.epoch == i16::MAX {
            return Err(Refusal::Fenced);
        }
        if known.saved.status.is_ending() {
            return Err(Refusal::Ending);
        }
        Ok(known)
    }

    /// Up to where the log must be committed before anybody may count on what it says of an id.
    pub fn through(&self, id: &str) -> Offset {
        self.by_id.get(id).map_or(self.forgotten_through, |transaction| transaction.through)
    }

    /// The records of this step are in the log, which ends at `end` now.
    pub fn appended(&mut self, end: Offset) {
        self.advance_to(end);
        for id in self.changed.drain(..) {
            match self.by_id.get_mut(&id) {
                Some(transaction) => transaction.through = end,
                None => self.forgotten_through = end,
            }
        }
    }

    /// Remembers a transactional id, here and in the log.
    fn put(&mut self, turn: &mut Turn<'_>, id: &Str, mut transaction: Transaction) {
        transaction.saved.updated_ms = turn.wall_ms();
        turn.records.push(transaction.saved.record(id));
        let id = id.detached();
        self.changed.push(id.clone());
        self.insert(id, transaction);
    }

    /// When [`Transactions::tick`] is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Aborts transactions that have taken too long.
    pub fn tick(&mut self, turn: &mut Turn<'_>) {
        self.time_out(turn, turn.now.mono);
    }

    /// Aborts transactions whose time is up by then.
    pub fn time_out(&mut self, turn: &mut Turn<'_>, by: Mono) {
        while let Some((_, id)) = self.due.first().filter(|(at, _)| *at <= by).cloned() {
            mutant!(
                H01,
                self.shut_out(turn, &id),
                _ = self.decide(turn, &id, false, self.by_id[&id].saved.version, false)
            );
        }
    }

    /// Forgets ids that nobody has used for long; `now` is the time by which things are old.
    pub fn expire(&mut self, turn: &mut Turn<'_>, now: Wall) {
        self.expire_ids(turn, now, self.by_id.keys().cloned().collect());
    }

    /// The same for these ids only.
    pub fn expire_ids(&mut self, turn: &mut Turn<'_>, now: Wall, ids: Vec<Str>) {
        let id_ms = turn.settings.id_ms;
        let is_old =
            |saved: &Saved| saved.is_at_rest() && now.0.saturating_sub(saved.updated_ms) >= id_ms;
        for id in ids {
            if self.get(&id).is_some_and(is_old) {
                self.forget(turn, &id);
            }
        }
    }

    /// What is known of an id.
    pub fn get(&self, id: &str) -> Option<&Saved> {
        self.by_id.get(id).map(|transaction| &transaction.saved)
    }

    /// Every id, sorted.
    pub fn all(&self) -> impl Iterator<Item = (&Str, &Saved)> {
        self.by_id.iter().map(|(id, transaction)| (id, &transaction.saved))
    }
}

impl Keys<Str> for Transactions {
    fn keys_from(&self, from: Bound<&Str>, count: usize) -> Vec<Str> {
        self.by_id.keys_from(from, count)
    }
}

impl Transaction {
    fn new(saved: Saved) -> Transaction {
        Transaction {
            saved,
            last_epoch: NONE,
            through: Offset(0),
            changed_at: Offset(0),
            due: None,
            unmarked: BTreeMap::new(),
            is_doubtful: false,
        }
    }

    fn ask_for_marks(&mut self) {
        self.unmarked = self.saved.partitions.iter().map(|part| (part.clone(), None)).collect();
    }
}
