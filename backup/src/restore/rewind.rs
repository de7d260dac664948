//! Decides where each partition of a restore ends, and which transactions are committed there.
//!
//! Producers set the timestamps of records, but brokers set those of transaction markers. So a
//! transaction belongs before an instant if its markers do, whatever its records say. In a cluster
//! its markers are not written at the same time, and a lagging replica may lack one. The
//! coordinator's log then tells whether it had been decided.

mod decider;
#[cfg(test)]
mod tests;
mod tiered;

use super::Origin;
use crate::Remedy;
use crate::disk::Disk;
use crate::host::{Course, Host, Total};
use crate::import::kafka::{KafkaLog, Place, Source};
use crate::import::log::Cut;
use crate::import::{OFFSETS_TOPIC, TRANSACTION_TOPIC, batches, replicas};
use crate::text::{count, names};
use crate::workers;
use anyhow::Result;
use bytes::Bytes;
use decider::Decider;
use sordini_core::partition::marker_of;
use sordini_wire::batch::{Batch, BatchView, Marker};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use tiered::Spanning;

/// The clocks of a cluster are assumed to agree within this, ms.
const SKEW_MS: i64 = 1000;

/// What to restore; by default everything.
#[derive(Clone, Debug, Default)]
pub struct Point {
    /// Up to this time, ms.
    pub time_ms: Option<i64>,
    /// Up to these offsets, by topic and partition.
    pub offsets: BTreeMap<(String, u32), u64>,
}

impl Point {
    pub(super) fn is_rewind(&self) -> bool {
        self.time_ms.is_some() || !self.offsets.is_empty()
    }
}

/// A producer's transaction in one partition.
#[derive(Clone, Copy, Debug)]
struct Transaction {
    epoch: i16,
    /// Its first offset that is copied, if it has one, and the offset after its last batch.
    first: u64,
    next: u64,
    /// It began after this time, ms.
    after_ms: i64,
    /// Whether retention, tiering or compaction may have removed a later marker of its producer.
    may_lack_previous: bool,
    /// The timestamp of its first batch, which its producer has set, ms.
    written_ms: i64,
    /// Whether it follows a marker that was clearly written after the instant.
    is_later: bool,
    /// Its marker, if the partition has it.
    marker: Option<Marker>,
    /// That marker's time, ms.
    marker_ms: Option<i64>,
    /// Whether it is known to have ended before the instant.
    is_decided: bool,
    /// Whether that decision may be an earlier transaction's, whose marker was deleted.
    is_tentative: bool,
    /// Whether it may be another transaction of its producer, which has no commit, or has one.
    may_be_aborted: bool,
    may_be_committed: bool,
    /// Whether it has no marker, and compaction may have removed its decision.
    may_be_compacted: bool,
    /// Whether it was open across damage, which may hide its marker. It is never committed.
    is_doubtful: bool,
}

impl Transaction {
    /// It was not decided before this time, ms. A timestamp may be an event time, and so
    /// arbitrarily old, but is assumed not to lie in the future.
    fn open_ms(&self) -> i64 {
        self.written_ms.saturating_sub(SKEW_MS)
    }

    fn has_commit(&self) -> bool {
        self.is_decided && self.marker == Some(Marker::Commit)
    }

    fn is_committed(&self) -> bool {
        self.has_commit() && !self.may_be_aborted
    }

    /// Why it is restored as aborted, if it may have been committed.
    fn doubt(&self) -> Option<&'static str> {
        if self.may_be_compacted && !self.is_decided {
            return Some("compaction of __transaction_state has removed the proof");
        }
        let is_ambiguous = !self.is_committed() && (self.has_commit() || self.may_be_committed);
        is_ambiguous.then_some("nothing shows which of that producer's transactions it is")
    }
}

/// What a partition's batches show.
#[derive(Debug, Default)]
struct Scan {
    time_ms: i64,
    offset: u64,
    /// The copy omits the batches below this offset.
    tiered_until: u64,
    /// Whether the replica has every committed batch.
    is_current: bool,
    spanning: Spanning,
    /// The offset after the last batch.
    end: u64,
    /// The first batch with a later timestamp.
    first_late: Option<u64>,
    /// The offset after the last marker that is not later. All before it was written in time.
    proven: u64,
    /// The first batch that goes beyond the offset.
    beyond: Option<u64>,
    /// The first offset whose record was compacted away.
    first_gap: Option<u64>,
    /// The offset after the last one that was deleted or compacted away.
    gap_end: Option<u64>,
    open: BTreeMap<i64, Transaction>,
    /// Each producer's first transaction without a marker before the instant.
    late: BTreeMap<i64, Transaction>,
    /// The time and epoch of each producer's last marker before the instant.
    markers: BTreeMap<i64, (i64, i16)>,
    /// The time and offset of each producer's last marker, also after the instant.
    ended: BTreeMap<i64, (i64, u64)>,
    /// Committed transactions that begin before `beyond` and have their marker after it.
    commits: BTreeSet<(i64, u64)>,
    /// Committed transactions that have records from `beyond` on.
    split: u64,
    /// Whether a marker was more than [`SKEW_MS`] after the instant.
    is_past: bool,
    /// Whether a marker is within [`SKEW_MS`] of the instant.
    is_close: bool,
    /// After damage, the producers that have had a marker since. That of any other may be lost.
    since_damage: Option<BTreeSet<i64>>,
    /// The producers whose transaction at the instant may be doubtful, and after when it began, ms.
    doubted: BTreeMap<i64, i64>,
}

/// Reads all partitions once. What the cuts lose is added to the source's notes.
pub(super) fn plan(
    host: &dyn Host,
    source: &mut Source,
    point: &Point,
    origin: Origin,
    is_clustered: bool,
    skip_damaged: bool,
) -> Result<BTreeMap<Place, Cut>> {
    let time_ms = point.time_ms.unwrap_or(i64::MAX);
    let total = Total::Bytes(source.logs.values().map(KafkaLog::bytes).sum());
    let logs: Vec<_> = source.logs.iter_mut().collect();
    let scans = workers::run(host, logs, total, |host, (place, log), course| {
        let offset = point.offsets.get(place).copied().unwrap_or(u64::MAX);
        let mut scan = Scan::of(host.disk(), log, (time_ms, offset), course)?;
        if scan.since_damage.is_some()
            && let Some(repaired) = replicas::repair(host.disk(), log, course)?
        {
            *log = repaired;
            scan = Scan::of(host.disk(), log, (time_ms, offset), course)?;
        }
        log.others.clear();
        // It has the markers of every commit, so no decision can belong to an open transaction.
        if origin == Origin::Backup {
            scan.late.retain(|_, late| late.marker.is_some());
        }
        Ok((place.clone(), scan))
    })?;
    let mut scans: BTreeMap<Place, Scan> = scans.into_iter().collect();
    scans.retain(|(topic, _), _| topic != TRANSACTION_TOPIC);
    let mut decider = Decider::new(&mut scans, time_ms);
    let mut notes = Vec::new();
    for (_, log) in source.logs.iter().filter(|((topic, _), _)| topic == TRANSACTION_TOPIC) {
        let damage = decider.read(host.disk(), log)?.into_iter();
        notes.extend(damage.map(|what| format!("{what}; open transactions may be aborted")));
    }
    let torn = if point.time_ms.is_some() { decider.torn() } else { Vec::new() };
    if !torn.is_empty() && !skip_damaged {
        torn.iter().for_each(|note| host.warn(note));
        let message = "the source is damaged (see above); --skip-damaged copies the rest";
        return Err(Remedy::SkipDamaged.error(message));
    }
    let is_undecided = scans.values().flat_map(|scan| scan.late.values()).any(|t| !t.is_decided);
    if is_undecided && !notes.is_empty() && !skip_damaged {
        notes.iter().for_each(|note| host.warn(note));
        return Err(Remedy::SkipDamaged.error(format!(
            "{TRANSACTION_TOPIC} is damaged (see above), so an open transaction may have been \
             committed; --skip-damaged aborts it"
        )));
    }
    notes.extend(torn);
    let cuts = scans.iter().map(|(place, scan)| (place.clone(), scan.cut())).collect();
    notes.extend(losses(source, &scans, &cuts));
    if point.time_ms.is_some() {
        let time = host.show_time(time_ms);
        notes.push(format!("topics, configs, ACLs, quotas and users are not rewound to {time}"));
    }
    if is_clustered && scans.values().any(|scan| scan.is_close) {
        notes.push(
            "transactions ended within a second of that time. One of them can be split if the \
             clocks of the nodes differed by more than half its duration"
                .into(),
        );
    }
    source.notes.extend(notes);
    Ok(cuts)
}

impl Scan {
    /// Reads a log. The copy reports its damage.
    fn of(disk: &dyn Disk, log: &KafkaLog, point: (i64, u64), course: &Course) -> Result<Scan> {
        let ((time_ms, offset), tiered_until) = (point, log.tiered_until());
        let mut scan = Scan { time_ms, offset, tiered_until, end: log.start, ..Scan::default() };
        scan.is_current = log.is_current;
        let damage = batches::read(disk, log, course, &mut |batch, origin| {
            if origin.follows_damage {
                scan.damaged();
            }
            scan.take(batch, log.first() > 0);
            Ok(ControlFlow::Continue(()))
        })?;
        if damage.tail_bytes.is_some() {
            scan.damaged();
        }
        if !damage.places.is_empty() {
            scan.since_damage.get_or_insert_default();
        }
        if scan.may_span() {
            scan.spanning.finish(log);
        }
        scan.finish();
        Ok(scan)
    }

    fn damaged(&mut self) {
        for (producer, open) in &mut self.open {
            open.is_doubtful = true;
            if !self.late.contains_key(producer) && !open.is_later {
                self.doubted.entry(*producer).or_insert(open.after_ms);
            }
        }
        self.since_damage = Some(BTreeSet::new());
    }

    fn take(&mut self, batch: &BatchView<'_>, is_front_deleted: bool) {
        let (base, next) = (batch.base_offset() as u64, batch.next_offset() as u64);
        let (producer, time_ms) = (batch.producer_id(), batch.max_timestamp());
        let is_sparse = (batch.records_count().max(0) as u64) < next - base;
        if base > self.end || is_sparse {
            self.first_gap.get_or_insert(self.end.min(base));
            self.gap_end = Some(if is_sparse { next } else { base });
        }
        self.end = next;
        if is_front_deleted {
            self.gap_end.get_or_insert(base);
        }
        if time_ms > self.time_ms {
            self.first_late.get_or_insert(base);
        }
        if next > self.offset {
            self.beyond.get_or_insert(base);
        }
        if batch.attributes().control() {
            let whole = Batch::parse(Bytes::copy_from_slice(batch.bytes())).ok();
            if let Some((marker, _)) = whole.as_ref().and_then(marker_of) {
                self.marker(batch, marker);
            }
        } else if batch.attributes().transactional() {
            let previous = self.ended.get(&producer).copied();
            let after_ms = match &self.since_damage {
                Some(seen) if !seen.contains(&producer) => i64::MAX,
                _ => previous.map_or(i64::MIN, |(time_ms, _)| time_ms),
            };
            let begun = Transaction {
                epoch: batch.producer_epoch(),
                first: base,
                next,
                after_ms,
                may_lack_previous: self.gap_end > previous.map(|(_, offset)| offset),
                written_ms: time_ms,
                is_later: self.is_past,
                marker: None,
                marker_ms: None,
                is_decided: false,
                is_tentative: false,
                may_be_aborted: false,
                may_be_committed: false,
                may_be_compacted: false,
                is_doubtful: false,
            };
            if self.may_span() && batch.header().base_sequence() == 0 {
                self.spanning.begins(producer);
            }
            let open = self.open.entry(producer).or_insert(begun);
            if open.next <= self.tiered_until {
                open.first = base;
            }
            open.next = next;
        }
    }

    /// Whether the last batch follows chunks, with no damage between that could hide a marker.
    fn may_span(&self) -> bool {
        (1..self.end).contains(&self.tiered_until) && self.since_damage.is_none()
    }

    fn marker(&mut self, batch: &BatchView<'_>, marker: Marker) {
        let (producer, time_ms) = (batch.producer_id(), batch.max_timestamp());
        if self.may_span() {
            self.spanning.ends(batch, marker);
        }
        self.is_past |= time_ms > self.time_ms.saturating_add(SKEW_MS);
        self.is_close |= time_ms.abs_diff(self.time_ms) <= SKEW_MS as u64;
        self.since_damage.iter_mut().for_each(|seen| _ = seen.insert(producer));
        self.ended.insert(producer, (time_ms, batch.base_offset() as u64));
        let ended = self.open.remove(&producer).filter(|ended| !ended.is_doubtful);
        if time_ms > self.time_ms {
            if let Some(ended) = ended {
                let (marker, marker_ms) = (Some(marker), Some(time_ms));
                self.late.entry(producer).or_insert(Transaction { marker, marker_ms, ..ended });
            }
            return;
        }
        self.proven = self.end;
        self.markers.insert(producer, (time_ms, batch.producer_epoch()));
        if let Some((ended, beyond)) = ended.zip(self.beyond).filter(|_| marker == Marker::Commit) {
            self.split += u64::from(ended.next > beyond);
            self.commits.extend((ended.first < beyond).then_some((producer, ended.first)));
        }
    }

    fn finish(&mut self) {
        for (producer, open) in std::mem::take(&mut self.open) {
            if open.is_doubtful {
                continue;
            }
            self.late.entry(producer).or_insert(open);
        }
    }

    fn cut(&self) -> Cut {
        let decided = self.late.iter().filter(|(_, late)| late.is_committed());
        let needed = decided.clone().map(|(_, late)| late.next).fold(self.proven, u64::max);
        let by_time = self.first_late.map(|late| late.max(needed)).filter(|end| *end < self.end);
        let mut commits = self.commits.clone();
        commits.extend(decided.map(|(producer, late)| (*producer, late.first)));
        let end = by_time.into_iter().chain(self.beyond).min();
        Cut { end, commits, tiered_markers: self.spanning.omitted(end.unwrap_or(self.end)) }
    }

    /// The producers whose transaction counts as aborted, although tiered records may be committed.
    fn torn_by_time(&self, log: &KafkaLog) -> Vec<String> {
        let is_decided = |id: &i64| self.late.get(id).is_some_and(|late| late.is_decided);
        let late = self.spanning.commits_after(self.time_ms, &log.tiered_commits);
        late.filter(|id| !is_decided(id)).map(|id| id.to_string()).collect()
    }
}

fn losses(
    source: &Source,
    scans: &BTreeMap<Place, Scan>,
    cuts: &BTreeMap<Place, Cut>,
) -> Vec<String> {
    let (mut notes, mut compacted) = (Vec::new(), BTreeSet::new());
    let mut omitted: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (place @ (topic, index), scan) in scans {
        let log = &source.logs[place];
        let torn = scan.torn_by_time(log);
        if !torn.is_empty() {
            notes.push(format!(
                "MAY BE TORN: {topic}-{index} has commits after that time (producer {}). Records \
                 of those transactions below offset {} are tiered and stay readable, while their \
                 others are aborted. A backup made with --broker is not affected",
                names(torn),
                scan.tiered_until
            ));
        }
        for (producer, late) in &scan.late {
            let Some(cause) = late.doubt() else { continue };
            notes.push(format!(
                "{topic}-{index}: the open transaction of producer {producer} may be committed in \
                 other partitions, but {cause}"
            ));
        }
        let Some(end) = cuts[place].end else { continue };
        if topic != OFFSETS_TOPIC {
            let range = format!("{} to {} of {topic}-{index}", end.max(log.first()), scan.end - 1);
            omitted.entry(topic).or_default().push(range);
        }
        let policy = source.topics[topic].settings.get("cleanup.policy");
        let may_be_compacted = match log.compacted_through {
            // An import or a restore does not know how far its source was compacted.
            0 => policy.is_none_or(|policy| policy.contains("compact")),
            through => through > end,
        };
        if may_be_compacted && scan.first_gap.is_some_and(|gap| gap < end) {
            compacted.insert(topic.as_str());
        } else if log.first() > 0 && end <= log.first() && log.tiered.chunks.is_empty() {
            notes.push(format!(
                "{topic}-{index} is empty: its records before offset {} had already been deleted",
                log.first()
            ));
        }
        if scan.split > 0 && scan.beyond == Some(end) {
            notes.push(format!(
                "{topic}-{index}: --offset removes records of {}, whose other records are kept",
                count(scan.split, "committed transaction")
            ));
        }
    }
    if compacted.remove(OFFSETS_TOPIC) {
        notes.push(
            "committed offsets were compacted since that point, so some groups may have none. A \
             share group without a start offset skips its backlog by default: before its members \
             start, check `sordini group describe`, and run `sordini group reset --share`"
                .into(),
        );
    }
    if !compacted.is_empty() {
        notes.push(format!(
            "CANNOT BE REWOUND: {}. Compaction has removed earlier values, so keys that were \
             written after that point may be missing. Restore a backup from before it",
            names(compacted)
        ));
    }
    notes.extend(omitted.into_values().map(|ranges| format!("omitted offsets {}", names(ranges))));
    notes
}
