//! What a recovery point lacks, and the transactions that a restore must abort because of it.
//!
//! These fields follow an entry of the index, and only if one of them is set. Releases without
//! feature level 4 refuse an entry with further bytes.

use super::CutEntry;
use crate::metadata::RecordError;
use crate::metadata::records::Reader;
use bytes::{BufMut, BytesMut};
use sordini_log::Offset;
use std::fmt;

/// Stands for a time or an offset that is absent.
const NONE: i64 = -1;

/// Marks a partition that a recovery point could not read. Its entry is an older one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stale {
    /// Why.
    pub cause: StaleCause,
    /// It has all that was committed before this time, ms; none if no point ever had it.
    pub taken_ms: Option<i64>,
}

/// Why a partition is [`Stale`]. It is displayed as a clause that can follow "because".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StaleCause {
    /// No leader has responded.
    #[default]
    Offline = 0,
    /// Its leader cannot write to the store.
    NoStore = 1,
    /// Its leader cannot read its records.
    Corrupt = 2,
    /// Its upload has timed out.
    NotUploaded = 3,
    /// Its newer records would leave a transaction incomplete.
    Transactions = 4,
}

/// A restore aborts a producer's later transactions, because a stale partition lacks part of one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rollback {
    /// The producer.
    pub producer_id: i64,
    /// Its commit markers from this offset on count as aborts.
    pub from: Offset,
    /// Those transactions have no record below this offset.
    pub first: Offset,
    /// They were committed after this time, ms; none if it applies to all.
    pub taken_ms: Option<i64>,
}

impl StaleCause {
    pub(crate) fn from_number(number: u64) -> Option<StaleCause> {
        use StaleCause::*;
        let all = [Offline, NoStore, Corrupt, NotUploaded, Transactions];
        all.into_iter().find(|cause| *cause as u64 == number)
    }
}

impl fmt::Display for StaleCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StaleCause::Offline => "it had no available leader",
            StaleCause::NoStore => "its leader could not write to the object store",
            StaleCause::Corrupt => "it had corrupt records",
            StaleCause::NotUploaded => "its upload timed out",
            StaleCause::Transactions => "it shares transactions with an unavailable partition",
        })
    }
}

impl CutEntry {
    /// Whether a restore must replace a producer's commit marker at this offset by an abort marker.
    pub fn aborts(&self, producer_id: i64, marker: Offset) -> bool {
        let found = self.rollbacks.binary_search_by_key(&producer_id, |one| one.producer_id);
        found.is_ok_and(|at| self.rollbacks[at].from <= marker)
    }

    /// A restore changes the outcome of no transaction with a record below this offset.
    pub fn settled(&self) -> Offset {
        let effective = self.rollbacks.iter().filter(|one| one.from < self.position.end);
        effective.map(|one| one.first).fold(self.position.stable, Offset::min)
    }

    pub(super) fn put_extension(&self, out: &mut BytesMut) {
        if self.stale.is_none() && self.rollbacks.is_empty() && self.decisions.is_none() {
            return;
        }
        out.put_i64(self.decisions.map_or(NONE, Offset::wire));
        out.put_i64(self.stale.map_or(NONE, |stale| stale.cause as i64));
        out.put_i64(self.stale.and_then(|stale| stale.taken_ms).unwrap_or(NONE));
        out.put_u32(self.rollbacks.len() as u32);
        for Rollback { producer_id, from, first, taken_ms } in &self.rollbacks {
            out.put_i64(*producer_id);
            out.put_u64(from.0);
            out.put_u64(first.0);
            out.put_i64(taken_ms.unwrap_or(NONE));
        }
    }

    pub(super) fn read_extension(&mut self, r: &mut Reader<'_>) -> Result<(), RecordError> {
        let optional = |number: i64| (number != NONE).then_some(number);
        self.decisions = optional(r.i64("offset")?).map(|offset| Offset(offset as u64));
        let (cause, taken_ms) = (optional(r.i64("cause")?), optional(r.i64("time")?));
        if let Some(cause) = cause {
            let cause = StaleCause::from_number(cause as u64).ok_or_else(|| r.damaged("cause"))?;
            self.stale = Some(Stale { cause, taken_ms });
        }
        for _ in 0..r.u32("number of rollbacks")? {
            self.rollbacks.push(Rollback {
                producer_id: r.i64("producer ID")?,
                from: Offset(r.u64("offset")?),
                first: Offset(r.u64("offset")?),
                taken_ms: optional(r.i64("time")?),
            });
        }
        Ok(())
    }
}
