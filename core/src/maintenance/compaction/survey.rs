//! Finds the logs that are to be cleaned, a slice of all logs at a time.
//!
//! On a full disk no further batch comes to end the active segment or to raise the dirty ratio. So
//! there the segment is closed and cleaned as it is, whatever the ratio.

use crate::base::scan::Scan;
use crate::config::topic::TopicConfig;
use crate::context::Local;
use crate::maintenance::Maintenance;
use crate::partition::compaction::{Dirt, Facts, dirt};
use crate::replicas::Replicas;
use sordini_log::clean::CleanPoint;
use sordini_log::segment::Segment;
use sordini_log::{LogId, Now, Offset, Storage, Wall};
use sordini_mutant::mutant;
use std::borrow::Cow;
use std::cmp::Reverse;

/// A pass over all logs.
#[derive(Clone, Debug, Default)]
pub(super) struct Survey {
    pub scan: Scan<LogId>,
    /// The logs that can be cleaned. One without a measure follows a committed decision.
    found: Vec<(Option<Dirt>, LogId)>,
    /// Whether others wait for a checkpoint.
    waits: bool,
}

/// What is to be cleaned of a log.
pub(super) struct Choice {
    pub log: LogId,
    pub segments: usize,
    pub until: Offset,
    pub decided: Option<CleanPoint>,
}

/// The state of one log.
#[derive(Default)]
pub(super) struct Finding {
    pub choice: Option<(Option<Dirt>, Choice)>,
    /// Whether a checkpoint would let more be cleaned.
    waits: bool,
    /// Whether its active segment must end.
    must_roll: bool,
}

/// The segments of a log, and an empty one at its end if the last one is closed.
pub(super) fn segments_to_end(storage: &Storage, log: LogId) -> Cow<'_, [Segment]> {
    let mut segments = Cow::Borrowed(storage.segments(log));
    if storage.is_closed(log) && !segments.is_empty() {
        segments.to_mut().push(Segment::new(storage.end(log), Wall(0)));
    }
    segments
}

impl Maintenance {
    /// Surveys the next slice. After the last one, returns the logs that can be cleaned, most
    /// urgent first, and whether others wait for a checkpoint.
    pub(super) fn survey(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        now: Now,
    ) -> Option<(Vec<LogId>, bool)> {
        let scan = &mut self.compactor.survey.scan;
        let logs = scan.next(&replicas.partitions, local.limits.scan_items_max, now.mono)?;
        let wall = replicas.store.wall(now);
        for log in logs {
            let Finding { choice, waits, must_roll } = self.assess(replicas, wall, log);
            self.compactor.survey.found.extend(choice.map(|(dirt, _)| (dirt, log)));
            self.compactor.survey.waits |= waits;
            if must_roll {
                replicas.store.end_segment(log);
            }
        }
        if self.compactor.survey.scan.is_running() {
            return None;
        }
        let Survey { mut found, waits, .. } = std::mem::take(&mut self.compactor.survey);
        found.sort_by_key(|(dirt, _)| dirt.map(Reverse));
        Some((found.into_iter().map(|(_, log)| log).collect(), waits))
    }

    /// What can be cleaned of a log now.
    pub(super) fn assess(&self, replicas: &Replicas, now: Wall, log: LogId) -> Finding {
        let Some(partition) = replicas.partitions.get(&log) else { return Finding::default() };
        let is_ours = partition.config.cleanup_compact && log != LogId::METADATA;
        if !is_ours || replicas.storage().needs_checkpoint(log) || self.repairs.has(log) {
            return Finding::default();
        }
        let clean = replicas.storage().clean_point(log).through.max(partition.start());
        let compaction = replicas.metadata.compaction_of(partition.topic, partition.index);
        let (decided, state) = (compaction.point, self.compactor.logs.get(&log));
        // Until then, another cleaning would not move the horizon.
        let is_due = compaction.is_due(now.0, partition.config.delete_retention_ms);
        let expiring_bytes = state.filter(|_| is_due).map_or(0, |state| state.expiring_bytes);
        let own = || match replicas.partitions.leads(log) {
            true => assess_dirt(replicas, now, log, clean, expiring_bytes),
            false => Finding::default(),
        };
        if decided.through <= clean {
            return own();
        }
        let behind = assess_decision(replicas, log, clean);
        let Some(shortfall) = state.and_then(|state| state.shortfall) else {
            return behind;
        };
        // A segment that does not fit must not keep the later ones from being cleaned.
        let (own, tried) = (own(), shortfall.until.max(decided.through));
        let (waits, must_roll) = (own.waits || behind.waits, own.must_roll || behind.must_roll);
        let choice = own.choice.filter(|(_, choice)| choice.until > tried).or(behind.choice);
        Finding { choice, waits, must_roll }
    }
}

/// Of a replica that is behind the committed decision.
fn assess_decision(replicas: &Replicas, log: LogId, clean: Offset) -> Finding {
    let (mut finding, partition) = (Finding::default(), replicas.partition(log));
    let compaction = replicas.metadata.compaction_of(partition.topic, partition.index);
    let decided = compaction.point;
    // A marker may lie far behind the records that it aborts.
    if decided.through > partition.last_stable_offset() {
        return finding;
    }
    let segments = segments_to_end(replicas.storage(), log);
    let count = segments.partition_point(|s| s.base < decided.through);
    let (checkpointed, committed) =
        (replicas.storage().checkpointed(log), partition.high_watermark());
    let is_ready = |pair: &&[Segment]| pair[0].next <= checkpointed && pair[1].base <= committed;
    let ready = segments.windows(2).take(count).take_while(is_ready).count();
    let until = segments.get(ready).map_or(clean, |s| s.base).min(decided.through);
    // A replica that never catches up with the latest decision must not hold back the horizon
    // forever.
    if until == decided.through || clean < compaction.next && compaction.next <= until {
        let choice = Choice { log, segments: ready, until, decided: Some(decided) };
        finding.choice = Some((None, choice));
    }
    finding.waits = segments[..count].iter().any(|s| s.next > checkpointed);
    // Where it was decided a new one had begun.
    finding.must_roll = count == segments.len();
    finding
}

/// Of a log that this node leads.
fn assess_dirt(
    replicas: &Replicas,
    now: Wall,
    log: LogId,
    clean: Offset,
    expiring_bytes: u64,
) -> Finding {
    let (mut finding, partition) = (Finding::default(), replicas.partition(log));
    let mut segments = Cow::Borrowed(replicas.storage().segments(log));
    let mut config = Cow::Borrowed(&partition.config);
    if let Some(bytes_min) = replicas.urgent_dirty_bytes(log) {
        segments = segments_to_end(replicas.storage(), log);
        let dirty_bytes = |s: &Segment| if s.next > clean { s.bytes } else { 0 };
        finding.must_roll = segments.last().is_some_and(|last| dirty_bytes(last) >= bytes_min);
        if segments.iter().rev().skip(1).map(dirty_bytes).sum::<u64>() >= bytes_min {
            let eager =
                TopicConfig { cleanable_dirty_millionths_min: 0, ..partition.config.clone() };
            config = Cow::Owned(eager);
        }
    }
    let stable = mutant!(K07, partition.last_stable_offset(), partition.end());
    // A log that grows all the time always has some that the checkpoint does not name yet.
    let checkpointed = replicas.storage().checkpointed(log);
    let named = segments.partition_point(|s| s.next <= checkpointed);
    let named = &segments[..segments.len().min(named + 1)];
    let facts = Facts { config: &config, segments: &segments, clean, expiring_bytes, stable, now };
    match dirt(Facts { segments: named, ..facts }) {
        Some(dirt) => {
            let until = segments[dirt.segments].base;
            let choice = Choice { log, segments: dirt.segments, until, decided: None };
            finding.choice = Some((Some(dirt), choice));
            finding.waits = named.len() < segments.len() && matches!(config, Cow::Owned(_));
        }
        None => finding.waits = dirt(facts).is_some(),
    }
    finding
}
