//! Appending: a batch that the session found sound meets the topic's rules and the producer's window,
//! gets its place in the log, and goes to the journal.
//!
//! Where a look at its records would take too long, it goes to a worker first, and comes back with
//! `append_checked`. Then it meets the producer's window again: as it is now.

use super::check::{DECOMPRESSED_BYTES_MAX, Tried};
use super::producers::{COMMON_IDS_END, Verdict, next};
use super::{Partition, remember, sequenced};
use crate::base::{Need, Needs};
use crate::config::topic::{BatchCheck, Compression, Flush, TimestampType};
use crate::limits::Limits;
use crate::txn;
use crate::validation::{Check, Unfit};
use sordini_log::{Now, Offset, Storage, Wall};
use sordini_marks::{Mark, MarkCounts};
use sordini_mutant::mutant;
use sordini_raft::consensus::Cause;
use sordini_wire::batch::look::RecordRules;
use sordini_wire::batch::validate::{TimestampRule, TopicRules, against_topic};
use sordini_wire::batch::{Batch, BatchError, Marker, Stamp};
use sordini_wire::codec::Codec;

/// Whether `batch` may be the one that is remembered with `timestamp`. A replica that copied it
/// after a compaction knows only the largest timestamp of the records that were left.
fn spans_timestamp(batch: &Batch, timestamp: i64) -> bool {
    let (first, max) = (batch.header().base_timestamp(), batch.max_timestamp());
    timestamp == max || first >= 0 && (first..max).contains(&timestamp)
}

fn fits(batch: &Batch, max: usize) -> Result<(), Refusal> {
    match batch.bytes().len() {
        size if size > max => Err(BatchError::TooLarge { size, max }.into()),
        _ => Ok(()),
    }
}

/// What the node grants a batch, whatever its topic allows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Allowance {
    /// Its size.
    pub batch_bytes: usize,
    /// The time for its validation on this thread, ns. What it takes is subtracted.
    pub validation_ns: u64,
}

/// A batch that was appended, or that was appended before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record.
    pub base: Offset,
    /// The time that the broker gave its records, ms; -1 if they keep their own.
    pub append_time: i64,
    /// What the response needs: a commit, or only replication with `flush=relaxed`.
    pub needs: Needs,
}

/// Why a batch was not appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Refusal {
    /// The header breaks a rule.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The records break one, or cannot be read.
    #[error(transparent)]
    Unfit(#[from] Unfit),
    /// Sequence numbers of an idempotent producer are not consecutive.
    #[error("expected sequence number {expected} for producer {producer_id}, got {came}")]
    OutOfOrder { producer_id: i64, expected: i32, came: i32 },
    /// A transactional batch outside of a transaction, or another one within it.
    #[error("the batch does not fit the transaction of producer {producer_id}")]
    Transaction { producer_id: i64 },
    /// The producer's epoch is old.
    #[error("expected epoch {epoch} or later for producer {producer_id}, got {came}")]
    Fenced { producer_id: i64, epoch: i16, came: i16 },
}

/// Why a partition does not take the end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stale {
    /// A later coordinator has ended one of the same producer.
    Coordinator,
    /// The producer has begun another one since.
    Producer,
}

/// What became of a batch that was not refused.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // moved once, and boxing would cost an allocation per batch
pub enum Taken {
    /// It is in the log.
    Appended(Appended),
    /// Nothing yet: somebody must look at its records who has the time.
    Long(Check),
}

impl Partition {
    /// The rules of the topic at this moment.
    pub fn rules(&self, now: Now) -> TopicRules {
        let config = &self.config;
        let ms = |limit: u64| i64::try_from(limit).unwrap_or(i64::MAX);
        let timestamps = match config.timestamp_type {
            TimestampType::LogAppendTime => TimestampRule::Append,
            TimestampType::CreateTime => TimestampRule::create(
                now.wall.0,
                ms(config.timestamp_before_ms_max),
                ms(config.timestamp_after_ms_max),
            ),
        };
        TopicRules { batch_bytes_max: config.message_bytes_max as usize, timestamps }
    }

    /// Appends one batch of a producer, whose CRC was checked, unless a look at its records takes
    /// long. Nothing changes if it is refused.
    pub(crate) fn append(
        &mut self,
        now: Now,
        batch: Batch,
        limits: &Limits,
        allowance: &mut Allowance,
        storage: &mut Storage,
    ) -> Result<Taken, Refusal> {
        // A duplicate first: what was appended once must not be refused when it comes again, though the clock or
        // the topic's rules have changed in between. Its producer would take that for "never appended".
        let judged = self.judge(&batch, &mut storage.marks);
        if let Ok(Some(known)) = judged {
            return Ok(Taken::Appended(known));
        }
        mutant!(
            K03,
            (),
            if judged.is_ok() {
                let producers_max = limits.producers_per_partition_max;
                self.remember(&batch, storage.wall(now), producers_max);
            }
        );
        let check = fits(&batch, allowance.batch_bytes).and_then(|()| self.check(now, batch));
        let marks = &mut storage.marks;
        marks.mark_if(Mark::Recompressed, check.as_ref().is_ok_and(|check| check.codec.is_some()));
        let checked = match check.map(|check| check.run_within(&mut allowance.validation_ns)) {
            Ok(Tried::Long(check)) => return Ok(Taken::Long(check)),
            Ok(Tried::Done(checked)) => checked.map_err(Refusal::from),
            Err(why) => Err(why),
        };
        let appended = match checked {
            // A retry may match its original only now that validation has corrected its header.
            Ok(batch) if judged.is_err() && self.is_duplicate(&batch) => {
                self.append_checked(now, batch, limits, *allowance, storage)
            }
            checked => self.finish(now, checked, judged, limits, *allowance, storage),
        };
        appended.map(Taken::Appended)
    }

    /// The validation of a batch, if it must be expected to take longer than `limit_ns`.
    pub(crate) fn long_check(&self, now: Now, batch: Batch, limit_ns: u64) -> Option<Check> {
        self.check(now, batch).ok().filter(|check| check.is_long(limit_ns))
    }

    /// Appends a batch whose records a worker has looked at.
    pub(crate) fn append_checked(
        &mut self,
        now: Now,
        batch: Batch,
        limits: &Limits,
        allowance: Allowance,
        storage: &mut Storage,
    ) -> Result<Appended, Refusal> {
        match self.judge(&batch, &mut storage.marks) {
            Ok(Some(known)) => Ok(known),
            judged => self.finish(now, Ok(batch), judged, limits, allowance, storage),
        }
    }

    /// Appends what the look at the records and the producer's window let through.
    fn finish(
        &mut self,
        now: Now,
        checked: Result<Batch, Refusal>,
        judged: Result<Option<Appended>, Refusal>,
        limits: &Limits,
        allowance: Allowance,
        storage: &mut Storage,
    ) -> Result<Appended, Refusal> {
        storage.marks.mark_if(Mark::BatchRefused, checked.is_err());
        let batch = checked?;
        judged?;
        let producers_max = limits.producers_per_partition_max;
        mutant!(K06, (), self.remember(&batch, storage.wall(now), producers_max));
        self.check_transaction(&batch)?;
        // In another codec it has another size, and what is stored must obey the topic too; so it is in Kafka.
        let longest = allowance.batch_bytes.min(self.config.message_bytes_max as usize);
        fits(&batch, longest)?;
        let by_broker = self.config.timestamp_type == TimestampType::LogAppendTime;
        let append_time = by_broker.then_some(now.wall.0);
        Ok(self.append_trusted(now, batch, append_time, producers_max, storage))
    }

    /// Whether the transaction of the batch is still under way. A batch that comes after the end would
    /// begin one of which nobody knows.
    fn check_transaction(&self, batch: &Batch) -> Result<(), Refusal> {
        let (producer_id, epoch) = (batch.producer_id(), batch.producer_epoch());
        let fits = match batch.attributes().transactional() {
            true => self
                .leadership()
                .is_some_and(|led| led.joined.has(txn::Producer { id: producer_id, epoch })),
            false => !self.transactions.is_open(producer_id),
        };
        if fits { Ok(()) } else { Err(Refusal::Transaction { producer_id }) }
    }

    /// The topic's rules against the header, and what they want of the records.
    fn check(&self, now: Now, batch: Batch) -> Result<Check, Refusal> {
        let rules = self.rules(now);
        let misdated = match against_topic(&batch.view(), &rules) {
            Err(BatchError::Timestamp { .. }) => true,
            checked => checked.map(|()| false)?,
        };
        let codec = self.codec().filter(|(codec, _)| Ok(*codec) != batch.attributes().codec());
        let rules = RecordRules {
            keys_required: self.config.cleanup_compact,
            timestamps: rules.timestamps,
            bytes_max: DECOMPRESSED_BYTES_MAX,
        };
        Ok(Check {
            batch,
            opens: self.config.batch_check == BatchCheck::Records,
            rules,
            oldest: self.config.timestamp_before_ms_max < i64::MAX as u64,
            misdated,
            codec,
            place: (self.name.clone(), self.index),
        })
    }

    /// The codec that the topic wants, with its level; `None` if the producer's will do.
    fn codec(&self) -> Option<(Codec, Option<i32>)> {
        match self.config.compression {
            Compression::Producer => None,
            Compression::Uncompressed => Some((Codec::None, None)),
            Compression::Gzip(level) => Some((Codec::Gzip, Some(level))),
            Compression::Snappy => Some((Codec::Snappy, None)),
            Compression::Lz4(level) => Some((Codec::Lz4, Some(level))),
            Compression::Zstd(level) => Some((Codec::Zstd, Some(level))),
        }
    }

    /// Asks the producer's window: `Some` for a duplicate.
    fn judge(&self, batch: &Batch, marks: &mut MarkCounts) -> Result<Option<Appended>, Refusal> {
        let Some(came) = sequenced(batch) else { return Ok(None) };
        let producer_id = came.producer_id;
        // An unknown producer may start anywhere, unless this is the start of its epoch.
        let producer = txn::Producer { id: producer_id, epoch: came.epoch };
        let skips_first = came.first != 0
            && self.leadership().is_some_and(|led| led.joined.starts_at_zero(producer))
            && self.producers.seen(producer_id).is_none();
        let verdict = match skips_first {
            true => Verdict::OutOfOrder { expected: 0 },
            false => self.producers.judge(came),
        };
        match verdict {
            Verdict::Append => Ok(None),
            Verdict::OutOfOrder { expected }
                if came.first > expected && self.has_been_away(batch) =>
            {
                Ok(None)
            }
            Verdict::Duplicate { timestamp, .. } if self.is_of_namesake(batch, timestamp) => {
                let last = self.producers.seen(producer_id).map_or(-1, |seen| seen.last_sequence);
                Err(Refusal::OutOfOrder { producer_id, expected: next(last), came: came.first })
            }
            // What is answered is what was observed: it must be durable first, like the original.
            Verdict::Duplicate { base, timestamp } => {
                marks.mark(Mark::DuplicateKnown);
                let observed = [self.all_committed(), self.started()];
                let is_transactional = batch.attributes().transactional();
                let needs = mutant!(B11, self.needs(observed, is_transactional), Needs::none());
                Ok(Some(Appended { base, append_time: timestamp, needs }))
            }
            Verdict::OutOfOrder { expected } => {
                marks.mark(Mark::GapRefused);
                Err(Refusal::OutOfOrder { producer_id, expected, came: came.first })
            }
            Verdict::Fenced { epoch } => {
                marks.mark(Mark::ZombieFenced);
                Err(Refusal::Fenced { producer_id, epoch, came: came.epoch })
            }
        }
    }

    /// Whether a batch's producer has not written here since the last cut-over. It may have
    /// continued its sequence in the other cluster.
    pub(crate) fn has_been_away(&self, batch: &Batch) -> bool {
        let is_idle = |from| !self.producers.has_batch_in(batch.producer_id(), from..self.end());
        !batch.attributes().transactional() && self.last_cutover().is_some_and(is_idle)
    }

    /// Whether a seeming retry of a batch with this timestamp comes from another producer. Both
    /// clusters may have issued its ID before they were mirrored.
    fn is_of_namesake(&self, batch: &Batch, timestamp: i64) -> bool {
        let is_other = match self.config.timestamp_type {
            TimestampType::CreateTime if self.config.cleanup_compact => {
                !spans_timestamp(batch, timestamp)
            }
            TimestampType::CreateTime => batch.max_timestamp() != timestamp,
            TimestampType::LogAppendTime => batch.max_timestamp() > timestamp,
        };
        // Validation corrects a header without a timestamp, and coordinators verify transactions.
        is_other
            && batch.max_timestamp() >= 0
            && !batch.attributes().transactional()
            && batch.producer_id() < COMMON_IDS_END
            && self.follows_cutover()
    }

    /// Gives a batch its place and hands it to the journal.
    pub fn append_trusted(
        &mut self,
        now: Now,
        batch: Batch,
        append_time: Option<i64>,
        producers_max: usize,
        storage: &mut Storage,
    ) -> Appended {
        let base = self.end();
        let stamp =
            Stamp { base_offset: base.wire(), leader_epoch: self.epoch().wire(), append_time };
        let is_transactional = batch.attributes().transactional();
        self.append_placed(now, stamp.stamp(batch), producers_max, storage);
        let append_time = append_time.unwrap_or(-1);
        Appended { base, append_time, needs: self.needs([self.all_committed()], is_transactional) }
    }

    /// Appends a batch that has the log's end offset and the leader's epoch already.
    pub(crate) fn append_placed(
        &mut self,
        now: Now,
        batch: Batch,
        producers_max: usize,
        storage: &mut Storage,
    ) {
        let (base, at) = (self.end(), storage.wall(now));
        self.last_append = at;
        mutant!(K03, mutant!(K06, self.remember(&batch, at, producers_max), ()), ());
        let next = Offset(batch.next_offset() as u64);
        self.traffic.bytes_in += batch.size() as u64;
        self.traffic.records_in += next.0 - base.0;
        self.requests += 1;
        storage.append(now, self.log, self.epoch(), batch);
        self.step(Cause::Propose { records: next.0 - base.0 }, storage);
    }

    /// Whether a batch is the retry of one that was appended.
    pub(crate) fn is_duplicate(&self, batch: &Batch) -> bool {
        let verdict = sequenced(batch).map(|came| self.producers.judge(came));
        matches!(verdict, Some(Verdict::Duplicate { .. }))
    }

    /// Notes what the batch that comes next says of its producer.
    fn remember(&mut self, batch: &Batch, at: Wall, producers_max: usize) {
        let (base, may_go) = (self.end(), self.replicated.is_shared());
        if !may_go {
            self.undoable_from = Offset(base.0 + 1);
        }
        let (producers, transactions) = (&mut self.producers, &mut self.transactions);
        remember(producers, transactions, batch, base, at, (producers_max, may_go));
    }

    /// Ends the transaction of a producer with a marker, if it has written here. One that comes twice
    /// leaves nothing behind, and one that comes late must not end the next (KIP-1228).
    pub fn end_transaction(
        &mut self,
        now: Now,
        marker: &txn::messages::Marker,
        coordinator_epoch: i32,
        storage: &mut Storage,
    ) -> Result<(), Stale> {
        let txn::Producer { id, epoch } = marker.producer;
        let known = self.producers.seen(id);
        if known.is_some_and(|known| known.coordinator_epoch > coordinator_epoch) {
            return Err(Stale::Coordinator);
        }
        if !self.transactions.is_open(id) {
            return Ok(());
        }
        let least = known.map_or(0, |known| known.epoch);
        let has_own = marker.version >= txn::OWN_EPOCHS;
        if epoch < least || has_own && epoch == least {
            return Err(Stale::Producer);
        }
        let kind = if marker.commits { Marker::Commit } else { Marker::Abort };
        let batch = kind.batch(now.wall.0, id, epoch, coordinator_epoch).build_batch();
        self.append_trusted(now, batch, None, 0, storage);
        Ok(())
    }

    /// What the answer to a producer needs that tells of `observed`.
    fn needs<const N: usize>(&self, observed: [Need; N], is_transactional: bool) -> Needs {
        // A durable commit decision must not outlast the records of its transaction.
        if self.config.flush == Flush::Durable || is_transactional {
            return observed.into_iter().collect();
        }
        if mutant!(R11, !self.replicated.is_shared(), true) {
            return Needs::none();
        }
        Need::Received { log: self.log, epoch: self.epoch(), end: self.end(), min_isr: false }
            .into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::{BatchBuilder, Retained};

    #[test]
    fn a_retry_matches_what_compaction_left_of_its_batch() {
        let mut builder = BatchBuilder::new(Codec::None).producer(0, 0, 0);
        for timestamp in [10, 11, 12] {
            builder.push(timestamp, Some(b"key"), Some(b"value"), &[]);
        }
        let batch = builder.build_batch();
        let Ok(Retained::Some(left)) = batch.retain(1000, |record| record.offset == 1) else {
            panic!("one record is left");
        };
        assert_eq!(left.max_timestamp(), 11);
        let matches = [9, 10, 11, 12, 13].map(|timestamp| spans_timestamp(&batch, timestamp));
        assert_eq!(matches, [false, true, true, true, false]);
    }
}
