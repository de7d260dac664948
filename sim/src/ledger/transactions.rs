//! What transactional clients were promised: each transaction's records and its outcome.
//!
//! A commit without a response may have either outcome. The first `read_committed` reader decides
//! it, and every later reader must agree, in all partitions.

use super::Ledger;
use super::causes::Claims;
use crate::failure::Failure;
use crate::heap::Nanos;
use sordini_btree::BTreeMap;
use sordini_core::node::coordinators::partition_of;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use std::ops::Range;

/// A transaction: its client and number, as in the values of its records. Number 0 is none.
pub type Key = (u32, u32);

/// A topic's name and a partition.
pub type LogName = (String, i32);

/// What is known of a transaction's outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// No commit was requested.
    Open,
    /// A commit was requested then.
    Committing(Nanos),
    /// It is committed.
    Committed {
        /// When that was requested.
        asked: Nanos,
        /// When a client first knew it.
        known: Nanos,
    },
    /// It is aborted.
    Aborted,
}

/// A transaction.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// Its transactional ID.
    pub id: String,
    /// Its outcome.
    pub end: End,
}

/// A partition that transactions write to.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// The transaction of each acknowledged record, by offset.
    pub records: BTreeMap<i64, Key>,
    /// The highest offset up to which DeleteRecords was requested.
    pub trimmed_to: i64,
}

/// A transactional ID.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// Its InitProducerId requests.
    pub claims: Claims,
    /// The last producer ID and epoch that a client was given.
    pub producer: Option<(i64, i16)>,
}

/// A partition that is copied exactly once, with the offset committed in the same transaction.
#[derive(Clone, Debug)]
pub struct Copying {
    /// The transactional ID of its copiers.
    pub id: String,
    /// Their group.
    pub group: String,
    /// The topic that they read.
    pub source: String,
    /// Every source record below this offset has a committed copy.
    pub committed: i64,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Transactions {
    /// Every transaction.
    pub all: BTreeMap<Key, Transaction>,
    /// The partitions with their records.
    pub logs: BTreeMap<LogName, Log>,
    /// Every transactional ID.
    pub ids: BTreeMap<String, Identity>,
    /// By the partition of the copies.
    pub copies: BTreeMap<LogName, Copying>,
    /// Partitions of `__transaction_state`.
    pub coordinators: usize,
    /// The longest transaction timeout of any client, ms.
    pub timeout_ms_max: u64,
}

fn wrong(what: String) -> Failure {
    Failure::new("transactions", what)
}

impl Transactions {
    /// A transaction begins, unless it has.
    pub fn begin(&mut self, key: Key, id: &str) {
        self.all.entry(key).or_insert_with(|| Transaction { id: id.to_owned(), end: End::Open });
    }

    /// A batch was acknowledged.
    pub fn wrote(&mut self, key: Key, log: LogName, offsets: Range<i64>) {
        self.logs.entry(log).or_default().records.extend(offsets.map(|offset| (offset, key)));
    }

    /// A commit is requested. All batches are acknowledged.
    pub fn committing(&mut self, key: Key, now: Nanos) {
        let end = &mut self.all.get_mut(&key).expect("it has begun").end;
        if *end == End::Open {
            *end = End::Committing(now);
        }
    }

    /// Records an outcome. False if it contradicts what is known.
    fn decide(&mut self, key: Key, commits: bool, now: Nanos) -> bool {
        let Some(Transaction { end, .. }) = self.all.get_mut(&key) else { return false };
        match (*end, commits) {
            (End::Committing(asked), true) => *end = End::Committed { asked, known: now },
            (End::Open | End::Committing(_), false) => *end = End::Aborted,
            (End::Committed { .. }, true) | (End::Aborted, false) => {}
            _ => return false,
        }
        true
    }
}

impl Ledger {
    /// Whether corrupt records were read in the log of this ID's coordinator.
    pub fn is_id_damaged(&self, id: &str) -> bool {
        !self.causes.damaged.is_empty() && {
            let partition = partition_of(id, self.transactions.coordinators.max(1));
            self.causes.damaged.contains(&(TRANSACTION_TOPIC.to_owned(), partition))
        }
    }

    /// Whether damage may have taken the outcome of a transaction.
    pub fn is_in_doubt(&self, key: Key) -> bool {
        self.transactions.all.get(&key).is_some_and(|known| self.is_id_damaged(&known.id))
    }

    /// The coordinator has reported a transaction's outcome.
    pub fn ended(&mut self, key: Key, commits: bool, now: Nanos) -> Result<(), Failure> {
        if self.transactions.decide(key, commits, now) || self.is_in_doubt(key) {
            return Ok(());
        }
        let (told, known) = (if commits { "committed" } else { "aborted" }, &self.transactions.all);
        Err(wrong(format!("{key:?} was reported {told}, but readers found {:?}", known.get(&key))))
    }

    /// A `read_committed` reader has read `range` of a partition, and got these records.
    pub fn read_committed(
        &mut self,
        log: &LogName,
        range: Range<i64>,
        visible: &[(i64, u32, u32)],
        now: Nanos,
    ) -> Result<(), Failure> {
        let is_damaged = self.causes.damaged.contains(log);
        if range.is_empty() || self.tolerates("transactions in a corrupt partition", is_damaged) {
            return Ok(());
        }
        // By offset: the transaction that was acknowledged there, and the one that was read.
        let mut places: BTreeMap<i64, (Option<Key>, Option<Key>)> = BTreeMap::new();
        let acked = self.transactions.logs.get(log).into_iter();
        for (offset, key) in acked.flat_map(|log| log.records.range(range.clone())) {
            places.insert(*offset, (Some(*key), None));
        }
        for (offset, client, number) in visible.iter().filter(|(.., number)| *number > 0) {
            places.entry(*offset).or_default().1 = Some((*client, *number));
        }
        for (offset, (acked, read)) in places {
            let key = read.or(acked).expect("one of them made the entry");
            let in_doubt = self.is_in_doubt(key);
            if self.tolerates("a transaction whose coordinator's log is corrupt", in_doubt) {
                continue;
            }
            let what = match read {
                Some(_) if !self.transactions.decide(key, true, now) => "is visible",
                Some(_) if read != acked => "is visible, but was not acknowledged there",
                None if !self.transactions.decide(key, false, now) => "is missing",
                _ => continue,
            };
            let ((topic, partition), known) = (log, self.transactions.all.get(&key));
            return Err(wrong(format!(
                "with read_committed, the record of transaction {key:?} at offset {offset} of \
                 {topic}-{partition} {what}: {known:?}"
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Key = (1, 1);

    fn log(partition: i32) -> LogName {
        ("a".to_owned(), partition)
    }

    /// A transaction with one record in each of two partitions.
    fn written() -> Ledger {
        let mut ledger = Ledger::default();
        ledger.transactions.begin(KEY, "id");
        (0..2).for_each(|partition| ledger.transactions.wrote(KEY, log(partition), 5..6));
        ledger
    }

    fn reads(ledger: &mut Ledger, partition: i32, offsets: &[i64]) -> bool {
        let visible: Vec<_> = offsets.iter().map(|offset| (*offset, 1, 1)).collect();
        ledger.read_committed(&log(partition), 0..9, &visible, 0).is_ok()
    }

    #[test]
    fn nothing_is_visible_before_a_commit_is_requested() {
        assert!(!reads(&mut written(), 0, &[5]));
        assert!(reads(&mut written(), 0, &[]));
    }

    #[test]
    fn the_first_reader_decides_an_unknown_outcome() {
        for (first, second) in [(&[5][..], &[][..]), (&[], &[5])] {
            let mut ledger = written();
            ledger.transactions.committing(KEY, 0);
            assert!(reads(&mut ledger, 0, first) && reads(&mut ledger, 1, first));
            assert!(!reads(&mut ledger, 1, second));
            assert!(ledger.ended(KEY, first.is_empty(), 0).is_err());
        }
    }

    #[test]
    fn a_committed_record_is_there_exactly_once() {
        for (offsets, is_right) in [(&[5][..], true), (&[], false), (&[5, 6], false)] {
            let mut ledger = written();
            ledger.transactions.committing(KEY, 0);
            ledger.ended(KEY, true, 0).expect("it was requested");
            assert_eq!(reads(&mut ledger, 0, offsets), is_right, "{offsets:?}");
        }
    }

    #[test]
    fn damage_excuses_only_its_own_partition() {
        let mut ledger = written();
        ledger.damage("a", 0, 0, 0..1);
        assert!(reads(&mut ledger, 0, &[5]) && !reads(&mut ledger, 1, &[5]));
    }
}
