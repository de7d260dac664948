//! Acquires the records of one partition for a fetch.

use super::partition::SharePartition;
use super::reader::{Batches, Demand};
use super::{Common, Failure};
use crate::config::share::ShareConfig;
use crate::context::{Cap, Context};
use crate::partition::aborted::{Aborted, Missing};
use crate::replicas::Replicas;
use crate::replicas::remote::Reader;
use crate::share::window::{Claim, Rules, Span};
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_log::{Now, Offset, Read};
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use sordini_wire::primitive::Records;

/// Batches, and the aborted transactions among them.
type Isolated = (Vec<Batch>, Vec<Aborted>);

impl SharePartition {
    /// Acquires for `claim`, and returns the batches with its records. They are charged to
    /// the demand's bytes, which only the first batch of a response may exceed.
    pub fn acquire(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        config: &ShareConfig,
        claim: &mut Claim,
        demand: &mut Demand,
    ) -> Result<Records, Failure> {
        let mut records = Records::empty();
        let start = replicas.partition(self.key.log).log_start().0;
        if self.window.start() < start && self.pause_for_log_start(replicas, cx) {
            return Ok(records);
        }
        self.window.skip(self.window.start()..start);
        let rules = self.rules_within_cap(replicas, cx, common, config);
        let mut from = self.window.start();
        'reads: while let Some(next) = self.window.next_from(from, rules) {
            demand.records = demand.records.min(claim.records_left);
            demand.is_served = !records.is_empty();
            let (batches, aborted) =
                match self.read_isolated(replicas, cx, common, config, Offset(next), demand) {
                    Ok(Some(found)) => found,
                    Err(failure) if records.is_empty() => return Err(failure),
                    Ok(None) | Err(_) => break,
                };
            from = next;
            for batch in batches {
                if claim.has_records && batch.size() as u64 > demand.bytes {
                    claim.records_left = 0;
                    break 'reads;
                }
                let span = from..batch.next_offset() as u64;
                from = span.end;
                let is_skipped = batch.attributes().control() || is_aborted(&batch, &aborted);
                let runs = if is_skipped { Vec::new() } else { runs_of(&batch) };
                let before = common.counts.acquired;
                let goes_on = self.window.acquire(span, &runs, claim, rules, &mut common.counts);
                if common.counts.acquired > before {
                    demand.bytes = demand.bytes.saturating_sub(batch.size() as u64);
                    records.push_bytes(batch.into_bytes());
                }
                if !goes_on {
                    break 'reads;
                }
            }
        }
        if replicas.partition(self.key.log).has_manifest() {
            let (reader, end) = (Reader::share(&self.key.group, false), Offset(self.window.end()));
            replicas.remote_cache.advance(self.key.log, reader, end, cx.now());
        }
        if !records.is_empty() {
            self.note_lock(claim.until);
            self.charge(common);
            replicas.partitions.count_bytes_out(self.key.log, records.len() as u64);
        }
        Ok(records)
    }

    /// About how many bytes a fetch would get, up to `wanted`.
    pub fn available(
        &self,
        replicas: &mut Replicas,
        config: &ShareConfig,
        now: Now,
        wanted: u64,
    ) -> u64 {
        let (log, until) = (self.key.log, self.readable_end(replicas, config));
        let next = self.window.next_from(self.window.start(), self.rules(replicas, config, now));
        let from = next.map(|next| Offset(next).max(replicas.partition(log).log_start()));
        let Some(from) = from.filter(|from| *from < until) else { return 0 };
        if from < replicas.partition(log).start() {
            return wanted;
        }
        let bytes_max = u32::try_from(wanted).unwrap_or(u32::MAX);
        match replicas.store.read_lent(log, from, until, bytes_max, bytes_max) {
            Read::Hot { batches, next } if next >= until => {
                batches.iter().map(|batch| batch.len() as u64).sum()
            }
            Read::Empty => 0,
            Read::Hot { .. } | Read::Cold { .. } | Read::Faulty => wanted,
        }
    }

    /// Near the cap the window does not grow, which leaves a quarter of it to new sessions.
    fn rules_within_cap(
        &self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        config: &ShareConfig,
    ) -> Rules {
        let rules = self.rules(replicas, config, cx.turn.now);
        let is_capped = common.memory > cx.local.config.caps.share_bytes / 4 * 3;
        common.cap_warning.report(cx.turn, Cap::Shares, is_capped);
        Rules { records_max: if is_capped { 0 } else { rules.records_max }, ..rules }
    }

    fn readable_end(&self, replicas: &Replicas, config: &ShareConfig) -> Offset {
        let partition = replicas.partition(self.key.log);
        match config.read_committed {
            true => partition.last_stable_offset(),
            false => partition.high_watermark(),
        }
    }

    /// The next batches that the group's isolation level allows, and the aborts among them.
    fn read_isolated(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        config: &ShareConfig,
        from: Offset,
        demand: &mut Demand,
    ) -> Result<Option<Isolated>, Failure> {
        let (log, mut until) = (self.key.log, self.readable_end(replicas, config));
        if from >= until {
            return Ok(None);
        }
        if config.read_committed {
            match replicas.partition(log).transactions.aborted.missing(from, until) {
                None => {}
                Some(Missing::Unread) => {
                    replicas.load_aborted_index(cx.turn, log);
                    return Ok(None);
                }
                Some(Missing::Lost { from: lost }) if from < lost => until = lost,
                Some(Missing::Lost { .. }) => return Err(Failure::Storage),
            }
        }
        let batches = match self.read(replicas, cx, common, from..until, demand) {
            Batches::Ready(batches) => batches,
            Batches::Later => return Ok(None),
            Batches::Remote(batches, aborted) => {
                return Ok(Some((
                    batches,
                    if config.read_committed { aborted } else { Vec::new() },
                )));
            }
            Batches::Corrupt | Batches::Unavailable => return Err(Failure::Storage),
        };
        let filters = mutant!(Q06, config.read_committed, false)
            && batches.iter().any(|batch| batch.attributes().transactional());
        let end = batches.last().map_or(from, |batch| Offset(batch.next_offset() as u64));
        let index = &replicas.partition(log).transactions.aborted;
        let aborted =
            if filters { index.between(from, end).cloned().collect() } else { Vec::new() };
        Ok(Some((batches, aborted)))
    }
}

fn is_aborted(batch: &Batch, aborted: &[Aborted]) -> bool {
    let covers = |abort: &Aborted| {
        abort.producer_id == batch.producer_id()
            && abort.first.wire() < batch.next_offset()
            && batch.base_offset() < abort.marker.wire()
    };
    batch.attributes().transactional() && aborted.iter().any(covers)
}

/// The offsets at which a batch has records. Only a compacted batch is opened.
fn runs_of(batch: &Batch) -> Vec<Span> {
    let whole = batch.base_offset() as u64..batch.next_offset() as u64;
    let opened = batch.header().is_sparse().then(|| batch.records(OPENED_BYTES_MAX));
    // If it cannot be opened here, the client reports the gaps.
    let Some(Ok(records)) = opened else { return vec![whole] };
    let mut runs: Vec<Span> = Vec::new();
    for record in records.views() {
        let after = runs.last().map_or(whole.start, |last| last.end);
        let offset = record.ok().map(|record| record.offset as u64);
        let Some(offset) = offset.filter(|offset| (after..whole.end).contains(offset)) else {
            return vec![whole];
        };
        match runs.last_mut() {
            Some(last) if last.end == offset => last.end += 1,
            _ => runs.push(offset..offset + 1),
        }
    }
    runs
}
