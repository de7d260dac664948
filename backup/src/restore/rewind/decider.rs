//! Matches the transactions that are open at the instant with their coordinators' decisions.

use super::Scan;
use crate::disk::Disk;
use crate::host::Course;
use crate::import::batches;
use crate::import::kafka::{KafkaLog, Place};
use anyhow::Result;
use bytes::Bytes;
use sordini_core::txn::{OWN_EPOCHS, Status, saved};
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_wire::batch::{Batch, Marker};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Finds out which late transactions had ended before the instant.
pub(super) struct Decider<'a> {
    scans: &'a mut BTreeMap<Place, Scan>,
    time_ms: i64,
    /// The time and epoch of each producer's last marker before the instant, in any partition.
    markers: BTreeMap<i64, (i64, i16)>,
    /// The producers of late transactions.
    wanted: BTreeSet<i64>,
    /// Whether damage hides decisions of the log at hand. Without an epoch of its own, a
    /// transaction could then be given the decision on its producer's next one.
    has_missed: bool,
    /// Compaction may have removed its decisions up to this time, ms.
    pub(super) compacted_ms: i64,
    /// Whether it has every committed record. If a partition has too, a transaction that lacks its
    /// marker there can only be its producer's last.
    pub(super) is_current: bool,
    /// The producers that have had a record in it.
    seen: BTreeSet<i64>,
}

impl<'a> Decider<'a> {
    pub(super) fn new(scans: &'a mut BTreeMap<Place, Scan>, time_ms: i64) -> Decider<'a> {
        let mut markers: BTreeMap<i64, (i64, i16)> = BTreeMap::new();
        for (producer, (time_ms, epoch)) in scans.values().flat_map(|scan| &scan.markers) {
            let known = markers.entry(*producer).or_insert((*time_ms, *epoch));
            *known = (known.0.max(*time_ms), known.1.max(*epoch));
        }
        let mut wanted = BTreeSet::new();
        for (producer, late) in scans.values_mut().flat_map(|scan| &mut scan.late) {
            // A later epoch begins only when the transaction has been decided.
            let is_over = markers.get(producer).is_some_and(|(_, epoch)| *epoch > late.epoch);
            late.is_decided = is_over && late.marker.is_some();
            wanted.insert(*producer);
        }
        Decider {
            scans,
            time_ms,
            markers,
            wanted,
            has_missed: false,
            compacted_ms: i64::MIN,
            is_current: false,
            seen: BTreeSet::new(),
        }
    }

    /// Takes the decisions in a coordinator's log. Returns what could not be read.
    pub(super) fn read(&mut self, disk: &dyn Disk, log: &KafkaLog) -> Result<Vec<String>> {
        if self.wanted.is_empty() {
            return Ok(Vec::new());
        }
        (self.has_missed, self.compacted_ms, self.is_current) = (false, i64::MIN, log.is_current);
        self.seen.clear();
        let (mut end, mut precedes_gap) = (0, false);
        let damage = batches::read(disk, log, &Course::default(), &mut |batch, origin| {
            self.has_missed |= origin.follows_damage;
            // The cleaner extends the batch before a gap over it, so the next one bounds its time.
            let has_gap = batch.next_offset() - end > i64::from(batch.records_count());
            if std::mem::replace(&mut precedes_gap, has_gap) || has_gap {
                self.compacted_ms = self.compacted_ms.max(batch.max_timestamp());
            }
            end = batch.next_offset();
            let batch = Batch::parse(Bytes::copy_from_slice(batch.bytes()))?;
            for record in batch.records(OPENED_BYTES_MAX).into_iter().flatten().flatten() {
                if let Some((_, Some(state))) =
                    record.key.and_then(|k| saved::read(k, record.value))
                {
                    self.decide(&state);
                }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        if !damage.places.is_empty() {
            self.withdraw_tentative();
        }
        Ok(damage.places)
    }

    /// Damage may hide the transactions that followed a tentative decision.
    fn withdraw_tentative(&mut self) {
        for (producer, late) in self.scans.values_mut().flat_map(|scan| &mut scan.late) {
            if self.seen.contains(producer) && late.is_tentative && late.marker_ms.is_none() {
                late.may_be_committed |= late.marker.take() == Some(Marker::Commit);
                (late.is_decided, late.is_tentative) = (false, false);
            }
        }
    }

    /// The transactions that damage aborts in one partition, although they may have ended before
    /// the instant in another. That damage may lie after the cut, where the copy does not see it.
    pub(super) fn torn(&self) -> Vec<String> {
        let has_ended = |producer: i64, after_ms: i64| {
            let mut late = self.scans.values().filter_map(|scan| scan.late.get(&producer));
            self.markers.get(&producer).is_some_and(|(at, _)| *at > after_ms)
                || late.any(|late| late.is_decided)
        };
        let mut notes = Vec::new();
        for ((topic, index), scan) in &*self.scans {
            for (producer, _) in scan.doubted.iter().filter(|(id, after)| has_ended(**id, **after))
            {
                notes.push(format!(
                    "{topic}-{index}: damage hides the outcome of a transaction of producer \
                     {producer}, which may be committed in other partitions"
                ));
            }
        }
        notes
    }

    /// Compaction removes the oldest records first, so a producer's first one shows what is gone.
    fn take_first(&mut self, state: &saved::Saved) {
        let lagging = self.scans.values_mut().filter(|scan| !(scan.is_current && self.is_current));
        let lates = lagging.filter_map(|scan| scan.late.get_mut(&state.producer.id));
        for late in lates.filter(|late| late.marker_ms.is_none()) {
            let precedes_decision = match state.status {
                _ if state.producer.epoch != late.epoch => state.producer.epoch < late.epoch,
                Status::Empty => true,
                _ if state.version >= OWN_EPOCHS => true,
                Status::Ongoing | Status::PrepareCommit | Status::PrepareAbort => {
                    state.started_ms <= late.written_ms
                }
                _ => false,
            };
            late.may_be_compacted =
                !precedes_decision && self.compacted_ms > late.after_ms.max(late.open_ms());
        }
    }

    /// Takes back a tentative decision if the partition's batches may be this later transaction's.
    fn reconsider(&mut self, state: &saved::Saved) {
        let is_decision = matches!(state.status, Status::PrepareCommit | Status::PrepareAbort);
        if !is_decision && state.status != Status::Ongoing {
            return;
        }
        let middle_ms = state.started_ms.midpoint(state.updated_ms);
        for (topic, index) in &state.partitions {
            let scan = self.scans.get_mut(&(topic.to_string(), *index as u32));
            let may_lag = !(self.is_current && scan.as_ref().is_some_and(|scan| scan.is_current));
            let late = scan.and_then(|scan| scan.late.get_mut(&state.producer.id));
            let Some(late) = late.filter(|late| late.epoch == state.producer.epoch) else {
                continue;
            };
            // A marker belongs to the last decision before it.
            let may_be_its = late.marker_ms.is_none_or(|at| is_decision && middle_ms < at);
            if late.is_tentative && may_be_its {
                (late.is_decided, late.is_tentative) = (false, false);
                match late.marker.take_if(|_| late.marker_ms.is_none()).filter(|_| may_lag) {
                    Some(Marker::Abort) => late.may_be_aborted = true,
                    Some(Marker::Commit) => late.may_be_committed = true,
                    None => {}
                }
            }
        }
    }

    pub(super) fn decide(&mut self, state: &saved::Saved) {
        if !self.wanted.contains(&state.producer.id) {
            return;
        }
        if self.seen.insert(state.producer.id) {
            self.take_first(state);
        }
        self.reconsider(state);
        let marker = match state.status {
            Status::PrepareCommit => Marker::Commit,
            Status::PrepareAbort => Marker::Abort,
            _ => return,
        };
        let (producer, decided_ms) = (state.producer.id, state.updated_ms);
        // The previous transaction's markers precede the start of this one, and its own follow the
        // decision. The middle separates them even if clocks differ a little.
        let middle_ms = state.started_ms.midpoint(decided_ms);
        let is_earlier = |time_ms: i64| time_ms <= middle_ms && time_ms < decided_ms;
        let has_marker = self.markers.get(&producer).is_some_and(|(at, _)| !is_earlier(*at));
        if decided_ms > self.time_ms && !has_marker {
            return;
        }
        for (topic, index) in &state.partitions {
            let scan = self.scans.get_mut(&(topic.to_string(), *index as u32));
            let may_lag = !(self.is_current && scan.as_ref().is_some_and(|scan| scan.is_current));
            let Some(late) = scan.and_then(|scan| scan.late.get_mut(&producer)) else { continue };
            let is_tentative = late.may_lack_previous && state.version < OWN_EPOCHS;
            let is_hidden = self.has_missed || late.may_be_compacted;
            let is_too_early = is_tentative && may_lag && decided_ms < late.open_ms();
            let is_same = match state.version >= OWN_EPOCHS {
                true => late.epoch.saturating_add(1) == state.producer.epoch,
                false if late.marker_ms.is_none() && (is_hidden || is_too_early) => false,
                false => late.epoch == state.producer.epoch && is_earlier(late.after_ms),
            };
            if is_same && !late.is_decided && late.marker.is_none_or(|known| known == marker) {
                (late.is_decided, late.is_tentative) = (true, is_tentative);
                late.marker = Some(marker);
            }
        }
    }
}
