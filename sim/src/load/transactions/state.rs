//! One transaction as its client knows it, and the verdict on what was read of it.

use super::wrong;
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::load::Outcome;
use sordini_btree::BTreeMap;

/// What is known of how a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// It is open.
    Open,
    /// The client asked for this, and has no answer.
    Asked { commits: bool },
    /// For good.
    Decided { commits: bool },
    /// One or the other.
    Unknown,
}

/// A batch of a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub partition: i32,
    pub records: u8,
    /// Whether the broker may have it.
    pub sent: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Transaction {
    /// Its number: every value names it.
    pub number: u32,
    pub writes: Vec<Write>,
    /// What the client wants; none leaves it behind.
    pub wish: Option<bool>,
    /// Whether the coordinator was told of the partition of its next write.
    pub added: bool,
    pub end: End,
    /// How far each partition is to be read before it is judged.
    pub until: BTreeMap<i32, i64>,
    /// Records that were read of it, by partition.
    pub seen: BTreeMap<i32, u32>,
    /// A partition and an offset where the client looks before the end: it has written there.
    pub look: Option<(i32, i64)>,
    /// Whether the client asks again for the end.
    pub again: bool,
    /// Whether it has done so, and the first request may have taken effect.
    pub is_end_repeated: bool,
    /// After how many writes the client stalls, and for how long.
    pub stall: Option<(usize, Nanos)>,
    /// Whether it asks for the transaction's state before it goes on.
    pub describes: bool,
    /// Whether it was described as aborted in all partitions, before the client asked for an end.
    pub is_aborted: bool,
    /// Whether retention may have deleted some of its records before they were read.
    pub is_trimmed: bool,
}

impl Transaction {
    /// The writes that the broker may have, and the others.
    pub fn split_writes(&self) -> (&[Write], &[Write]) {
        self.writes.split_at(self.writes.iter().take_while(|write| write.sent).count())
    }

    /// Whether what was read is what the end was.
    pub fn judge(&self, client: u32) -> Result<Outcome, Failure> {
        let mut sent: BTreeMap<i32, u32> = BTreeMap::new();
        for write in &self.writes {
            *sent.entry(write.partition).or_default() += u32::from(write.records);
        }
        let (all, none) = (self.seen == sent, self.seen.is_empty());
        let all = all || self.is_trimmed && self.seen.iter().all(|(p, n)| sent.get(p) >= Some(n));
        let right = match self.end {
            End::Decided { commits: true } => all,
            End::Decided { commits: false } => none,
            _ => all || none,
        };
        match right {
            true => Ok(Outcome::Success),
            false => Err(wrong(format!("client {client} read {:?} of {self:?}", self.seen))),
        }
    }
}
