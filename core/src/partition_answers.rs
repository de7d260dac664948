//! Requests that name partitions, and their answers put together again.
//!
//! Such a request becomes a [`PartitionAnswers`] with one slot per partition; a slot may be filled at once or by a later
//! event. A request changes a partition by a [`PartOp`] and in no other way, so that partitions can live on other
//! shards than the session that asks. What only reads looks at the partition, which it cannot change.

pub use crate::base::Call;
use crate::base::{Need, Needs};
use crate::partition::produce::{Appended, Refusal};
use crate::partition::queue::Asker;
use sordini_log::{LogId, Offset};
use sordini_wire::batch::Batch;

/// A change of one partition that a request asks for.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum PartOp {
    /// Append a batch whose CRC was checked.
    Append { log: LogId, batch: Batch, asker: Asker },
    /// Let the log start at `to`; `None` means at the high watermark.
    DeleteRecords { log: LogId, to: Option<Offset> },
}

/// What a [`PartOp`] came to.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum PartDone {
    /// Appended (or known already), with the log's start offset.
    Appended { done: Appended, log_start: Offset },
    /// The batch was refused, with the log's start offset and what the response needs.
    Refused { why: Refusal, log_start: Offset, need: Option<Need> },
    /// Nothing yet: the asker will be told.
    Later,
    /// The batch waited for a worker, and its log was deleted meanwhile.
    Deleted,
    /// Another node leads the partition.
    NotLeader,
    /// The same, and the disk is full.
    Full,
    /// The log starts at this offset, durably once the need is met.
    Trimmed { low_watermark: Offset, need: Need },
    /// The offset lies outside the log.
    OutOfRange,
}

/// An answer in the making.
#[derive(Clone, Debug)]
pub struct PartitionAnswers<T> {
    /// The request.
    pub call: Call,
    slots: Vec<Option<T>>,
    missing: usize,
    /// What all slots together wait for.
    needs: Needs,
}

impl<T> PartitionAnswers<T> {
    /// An answer with so many slots, all empty.
    pub fn new(call: Call, slots: usize) -> PartitionAnswers<T> {
        let mut empty = Vec::with_capacity(slots);
        empty.resize_with(slots, || None);
        PartitionAnswers { call, slots: empty, missing: slots, needs: Needs::none() }
    }

    /// Fills a slot, whose part of the answer may leave once `needs` are true.
    pub fn fill(&mut self, slot: usize, value: T, needs: impl IntoIterator<Item = Need>) {
        assert!(self.slots[slot].replace(value).is_none(), "slot {slot} was filled before");
        self.missing -= 1;
        self.needs.add(needs);
    }

    /// Fills all that are still empty.
    pub fn fill_rest(&mut self, value: &T)
    where
        T: Clone,
    {
        let empty = self.slots.iter_mut().filter(|slot| slot.is_none());
        empty.for_each(|slot| *slot = Some(value.clone()));
        self.missing = 0;
    }

    /// Whether every slot is filled.
    pub fn is_complete(&self) -> bool {
        self.missing == 0
    }

    /// The slots in order, and what all of them together need.
    pub fn finish(self) -> (Vec<T>, Needs) {
        assert!(self.missing == 0, "{} slots are empty", self.missing);
        (self.slots.into_iter().map(|s| s.expect("filled")).collect(), self.needs)
    }
}
