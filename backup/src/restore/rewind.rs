//! Decides where each partition of a restore ends, and which transactions are committed there.
//!
//! Producers set the timestamps of records, but brokers set those of transaction markers. So a
//! transaction belongs before an instant if its markers do, whatever its records say. In a cluster
//! its markers are not written at the same time, and a lagging replica may lack one. The
//! coordinator's log then tells whether it had been decided.

mod tiered;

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
use sordini_core::partition::marker_of;
use sordini_core::txn::{OWN_EPOCHS, Status, saved};
use sordini_log::segment::OPENED_BYTES_MAX;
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
    /// The timestamp of its first batch, which its producer has set, ms.
    written_ms: i64,
    /// Whether it follows a marker that was clearly written after the instant.
    is_later: bool,
    /// Its marker, if the partition has it.
    marker: Option<Marker>,
    /// Whether it is known to have ended before the instant.
    is_decided: bool,
    /// Whether it was open across damage, which may hide its marker. It is never committed.
    is_doubtful: bool,
}

/// What a partition's batches show.
#[derive(Debug, Default)]
struct Scan {
    time_ms: i64,
    offset: u64,
    /// The copy omits the batches below this offset.
    tiered_until: u64,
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
    /// If the front of the log was deleted, the timestamp of its first batch.
    front_ms: Option<i64>,
    open: BTreeMap<i64, Transaction>,
    /// Each producer's first transaction without a marker before the instant.
    late: BTreeMap<i64, Transaction>,
    /// The time and epoch of each producer's last marker before the instant.
    markers: BTreeMap<i64, (i64, i16)>,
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
pub fn plan(
    host: &dyn Host,
    source: &mut Source,
    point: &Point,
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
    let unsure = decider.unsure;
    let is_undecided = scans.values().flat_map(|scan| scan.late.values()).any(|t| !t.is_decided);
    if is_undecided && !notes.is_empty() && !skip_damaged {
        notes.iter().for_each(|note| host.warn(note));
        return Err(Remedy::SkipDamaged.error(format!(
            "{TRANSACTION_TOPIC} is damaged (see above), so an open transaction may have been \
             committed; --skip-damaged aborts it"
        )));
    }
    notes.extend(torn);
    notes.extend(unsure.iter().map(|((topic, index), producer)| {
        format!(
            "{topic}-{index}: the open transaction of producer {producer} may be committed in other \
             partitions, but compaction of {TRANSACTION_TOPIC} has removed the proof"
        )
    }));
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
        if scan.since_damage.is_none() {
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
        if base > self.end || (batch.records_count().max(0) as u64) < next - base {
            self.first_gap.get_or_insert(self.end.min(base));
        }
        self.end = next;
        if is_front_deleted {
            self.front_ms.get_or_insert(time_ms);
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
            let previous = match &self.since_damage {
                Some(seen) if !seen.contains(&producer) => Some(i64::MAX),
                _ => self.markers.get(&producer).map(|(time_ms, _)| *time_ms),
            };
            let begun = Transaction {
                epoch: batch.producer_epoch(),
                first: base,
                next,
                after_ms: previous.or(self.front_ms).unwrap_or(i64::MIN),
                written_ms: time_ms,
                is_later: self.is_past,
                marker: None,
                is_decided: false,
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
        let ended = self.open.remove(&producer).filter(|ended| !ended.is_doubtful);
        if time_ms > self.time_ms {
            if let Some(ended) = ended {
                self.late.entry(producer).or_insert(Transaction { marker: Some(marker), ..ended });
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
        let is_committed =
            |late: &Transaction| late.is_decided && late.marker == Some(Marker::Commit);
        let decided = self.late.iter().filter(|(_, late)| is_committed(late));
        let needed = decided.clone().map(|(_, late)| late.next).fold(self.proven, u64::max);
        let by_time = self.first_late.map(|late| late.max(needed)).filter(|end| *end < self.end);
        let mut commits = self.commits.clone();
        commits.extend(decided.map(|(producer, late)| (*producer, late.first)));
        let end = by_time.into_iter().chain(self.beyond).min();
        Cut { end, commits, tiered_commits: self.spanning.omitted(end.unwrap_or(self.end)) }
    }

    /// The producers whose transaction counts as aborted, although tiered records may be committed.
    fn torn_by_time(&self, log: &KafkaLog) -> Vec<String> {
        let is_decided = |id: &i64| self.late.get(id).is_some_and(|late| late.is_decided);
        let late = self.spanning.after(self.time_ms, &log.tiered_commits);
        late.filter(|id| !is_decided(id)).map(|id| id.to_string()).collect()
    }
}

/// Finds out which late transactions had ended before the instant.
struct Decider<'a> {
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
    compacted_ms: i64,
    /// The producer epochs whose first record is left, so that compaction has removed no later one.
    complete: BTreeSet<(i64, i16)>,
    /// The partitions and producers whose open transaction may precede the one that was committed.
    unsure: BTreeSet<(Place, i64)>,
}

impl<'a> Decider<'a> {
    fn new(scans: &'a mut BTreeMap<Place, Scan>, time_ms: i64) -> Decider<'a> {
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
            complete: BTreeSet::new(),
            unsure: BTreeSet::new(),
        }
    }

    /// Takes the decisions in a coordinator's log. Returns what could not be read.
    fn read(&mut self, disk: &dyn Disk, log: &KafkaLog) -> Result<Vec<String>> {
        if self.wanted.is_empty() {
            return Ok(Vec::new());
        }
        (self.has_missed, self.compacted_ms) = (false, i64::MIN);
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
        Ok(damage.places)
    }

    /// The transactions that damage aborts in one partition, although they may have ended before
    /// the instant in another. That damage may lie after the cut, where the copy does not see it.
    fn torn(&self) -> Vec<String> {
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

    fn decide(&mut self, state: &saved::Saved) {
        let marker = match state.status {
            Status::Empty if self.wanted.contains(&state.producer.id) => {
                self.complete.insert((state.producer.id, state.producer.epoch));
                return;
            }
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
        if !self.wanted.contains(&producer) || decided_ms > self.time_ms && !has_marker {
            return;
        }
        for (topic, index) in &state.partitions {
            let place = (topic.to_string(), *index as u32);
            let scan = self.scans.get_mut(&place);
            let Some(late) = scan.and_then(|scan| scan.late.get_mut(&producer)) else { continue };
            let may_be_older = self.compacted_ms > late.after_ms
                && !self.complete.contains(&(producer, late.epoch))
                && late.written_ms < state.started_ms.saturating_sub(SKEW_MS);
            let is_same = match state.version >= OWN_EPOCHS {
                true => late.epoch.saturating_add(1) == state.producer.epoch,
                false if self.has_missed && late.marker.is_none() => false,
                false => late.epoch == state.producer.epoch && is_earlier(late.after_ms),
            };
            if is_same && may_be_older && state.version < OWN_EPOCHS && late.marker.is_none() {
                self.unsure.extend((marker == Marker::Commit).then_some((place, producer)));
            } else if is_same && !late.is_decided && late.marker.is_none_or(|known| known == marker)
            {
                (late.is_decided, late.marker) = (true, Some(marker));
            }
        }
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
                 of those transactions below offset {} are tiered and stay committed, while their \
                 others are aborted. A backup made with --broker is rewound exactly",
                names(torn),
                scan.tiered_until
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

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_core::txn::Producer;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    const PRODUCER: i64 = 7;

    #[derive(Clone, Copy)]
    enum Entry {
        Plain(i64),
        Data(i64),
        Commit(i64),
    }
    use Entry::{Commit, Data, Plain};

    fn scan(entries: &[Entry], time_ms: i64, offset: u64) -> Scan {
        scan_with(Scan { time_ms, offset, ..Scan::default() }, entries)
    }

    fn scan_with(mut scan: Scan, entries: &[Entry]) -> Scan {
        for (base, entry) in (0..).zip(entries) {
            let record = |mut batch: BatchBuilder, time_ms| {
                batch.push(time_ms, None, Some(b"x"), &[]);
                batch
            };
            let plain = BatchBuilder::new(Codec::None);
            let batch = match *entry {
                Plain(at) => record(plain, at),
                Data(at) => record(plain.producer(PRODUCER, 0, 0).transactional(), at),
                Commit(at) => Marker::Commit.batch(at, PRODUCER, 0, 0),
            };
            scan.take(&batch.base_offset(base).build_batch().view(), false);
        }
        scan.finish();
        scan
    }

    /// The cuts of `t-0` and `t-1`, given commits with these start and decision times.
    fn cuts(
        logs: [&[Entry]; 2],
        commits: &[(i64, i64)],
        time_ms: i64,
    ) -> Vec<(Option<u64>, usize)> {
        let place = |index| ("t".to_owned(), index);
        let scans = (0..).zip(logs).map(|(n, log)| (place(n), scan(log, time_ms, u64::MAX)));
        let mut scans: BTreeMap<Place, Scan> = scans.collect();
        let mut decider = Decider::new(&mut scans, time_ms);
        for (started_ms, updated_ms) in commits.iter().copied() {
            decider.decide(&saved::Saved {
                producer: Producer { id: PRODUCER, epoch: 0 },
                status: Status::PrepareCommit,
                partitions: [("t".into(), 0), ("t".into(), 1)].into(),
                started_ms,
                updated_ms,
                ..saved::Saved::new(PRODUCER)
            });
        }
        scans.values().map(Scan::cut).map(|cut| (cut.end, cut.commits.len())).collect()
    }

    #[test]
    fn a_marker_proves_that_earlier_batches_were_in_time() {
        let log = [Data(900), Plain(800), Commit(20), Data(60), Commit(70)];
        assert_eq!(
            scan(&log, 50, u64::MAX).cut(),
            Cut { end: Some(3), commits: [].into(), ..Cut::default() }
        );
        assert_eq!(scan(&log, 15, u64::MAX).cut().end, Some(0));
    }

    #[test]
    fn a_transaction_is_whole_wherever_the_instant_falls() {
        // The clock of t-0 is 3 ms behind the coordinator's, and that of t-1 4 ms ahead.
        let behind = [Data(11), Commit(17), Data(31), Commit(37)];
        let ahead = [Data(900), Commit(24), Data(32), Commit(44)];
        for time_ms in 0..50 {
            let cuts = cuts([&behind, &ahead], &[(10, 20), (30, 40)], time_ms);
            let committed = |(end, open): (Option<u64>, usize)| end.unwrap_or(4) / 2 + open as u64;
            let expected = u64::from(time_ms >= 17) + u64::from(time_ms >= 37);
            assert_eq!([committed(cuts[0]), committed(cuts[1])], [expected; 2], "at {time_ms}");
        }
    }

    #[test]
    fn a_replica_without_the_marker_follows_the_coordinator() {
        let logs: [&[Entry]; 2] = [&[Data(11), Commit(21), Data(31)], &[Data(12)]];
        assert_eq!(cuts(logs, &[(10, 20)], i64::MAX), [(None, 0), (None, 1)]);
        assert_eq!(cuts(logs, &[], i64::MAX), [(None, 0), (None, 0)]);
    }

    #[test]
    fn no_cut_commits_a_transaction_that_is_open_across_damage() {
        let data = |base| {
            let mut batch = BatchBuilder::new(Codec::None).producer(PRODUCER, 0, 0).transactional();
            batch.push(1, None, Some(b"x"), &[]);
            batch.base_offset(base).build_batch()
        };
        let mut scan = Scan { time_ms: i64::MAX, offset: 1, ..Scan::default() };
        scan.take(&data(0).view(), false);
        scan.damaged();
        scan.take(&data(2).view(), false);
        let commit = Marker::Commit.batch(2, PRODUCER, 0, 0).base_offset(3).build_batch();
        scan.take(&commit.view(), false);
        scan.finish();
        assert_eq!(scan.cut(), Cut { end: Some(2), commits: [].into(), ..Cut::default() });
    }

    #[test]
    fn an_offset_keeps_the_outcome_of_the_transaction_that_it_cuts() {
        let log = [Data(1), Data(2), Commit(3), Data(4), Commit(5)];
        let scan = scan(&log, i64::MAX, 1);
        assert_eq!(
            scan.cut(),
            Cut { end: Some(1), commits: [(PRODUCER, 0)].into(), ..Cut::default() }
        );
        assert_eq!(scan.split, 2);
    }

    fn tiered(entries: &[Entry], time_ms: i64, offset: u64) -> Scan {
        scan_with(Scan { time_ms, offset, tiered_until: 1, ..Scan::default() }, entries)
    }

    #[test]
    fn a_partly_tiered_transaction_is_named_by_its_first_copied_batch() {
        let log = [Data(1), Data(2), Data(3), Plain(4), Commit(5)];
        let cut = tiered(&log, i64::MAX, 3).cut();
        assert_eq!((cut.end, cut.commits), (Some(3), [(PRODUCER, 1)].into()));
        // The coordinator's decision precedes the instant, and the marker follows it.
        let mut scan = tiered(&log, 4, u64::MAX);
        scan.late.values_mut().for_each(|late| late.is_decided = true);
        assert_eq!((scan.cut().end, scan.cut().commits), (Some(4), [(PRODUCER, 1)].into()));
    }

    #[test]
    fn a_cut_keeps_the_marker_of_a_tiered_transaction() {
        let kept = |log: &[Entry], offset| tiered(log, i64::MAX, offset).cut().tiered_commits;
        let log = [Plain(1), Plain(2), Commit(3), Plain(4), Commit(5)];
        assert_eq!(kept(&log, 2), [(PRODUCER, 0)].into());
        assert_eq!(kept(&log, 3), [].into(), "the marker is copied");
        assert_eq!(kept(&[Plain(1), Data(2), Commit(3)], 1), [].into(), "a first sequence");
    }

    #[test]
    fn a_replica_without_the_marker_of_a_tiered_transaction_follows_the_manifest() {
        let mut log = KafkaLog { start: 1, end: 2, ..KafkaLog::default() };
        (log.tiered_commits.at, log.tiered_commits.epochs) = (1, [(PRODUCER, 3)].into());
        let mut scan = tiered(&[Plain(1), Plain(2)], i64::MAX, u64::MAX);
        scan.spanning.finish(&log);
        assert_eq!(scan.cut().tiered_commits, [(PRODUCER, 3)].into());
    }

    #[test]
    fn a_time_that_may_tear_a_tiered_transaction_is_reported() {
        let (entries, mut log) = ([Plain(1), Plain(2), Commit(4)], KafkaLog::default());
        let torn = |log: &KafkaLog, time_ms| tiered(&entries, time_ms, u64::MAX).torn_by_time(log);
        log.tiered_commits.at = 3;
        assert_eq!([torn(&log, 3).len(), torn(&log, 4).len()], [1, 0]);
        log.tiered_commits.at = 1;
        assert_eq!(torn(&log, 3).len(), 0, "it was not open at the manifest's end");
        log.tiered_commits.epochs.insert(PRODUCER, 0);
        assert_eq!(torn(&log, 3).len(), 1);
    }
}
