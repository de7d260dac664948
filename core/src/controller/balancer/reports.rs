//! The latest load reports, and what they say of disks and partitions. A node without a current
//! report is unknown, never idle or empty.

use super::Balancer;
use super::watch::Watch;
use crate::base::{Backoff, Condition};
use crate::config::balance::BalanceConfig;
use crate::context::Local;
use crate::metadata::placement::goals::Disk;
use crate::metadata::{Metadata, NodeId, Partition};
use crate::peers::Peers;
use crate::peers::frame::{Frame, LoadMessage, LoadSlice, LogLoad, NodeReport};
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use std::sync::Arc;

/// A node whose journal sync takes so long stores nothing, µs.
const HUNG_SYNC_US: u64 = 5_000_000;
/// When a missing report is requested again.
const RETRY: Backoff = Backoff::new(300, 1000).with_growth(150);
/// Plans wait so long for a node that is up and has not reported, ms.
const WAIT_MS: u64 = 3000;
/// A report is current for three intervals and so much longer, ms.
const GRACE_MS: u64 = 5000;
/// A node is slow if a latency is so many times that of its peers.
const SLOW_FACTOR: u64 = 5;
/// A process that is held up for less of its time is not slow.
const PAUSED_PERCENT: u64 = 25;
/// One that is held up for so much more than its peers is, even if their machines are busy too.
const PAUSED_LEAD_PERCENT: u64 = 40;
/// Syncs must be slow for so many intervals, and an idle node's last ones count for as many.
const SLOW_INTERVALS: u64 = 12;
/// Pauses must last for so many.
const PAUSED_INTERVALS: u64 = 3;

/// A latency that is compared with the peers'.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Latency {
    /// The latest value, and when it was reported.
    latest: Option<(u64, Mono)>,
    /// The median of the peers.
    pub usual: u64,
    /// When the first of the excessive values in a row was reported.
    excessive_since: Option<Mono>,
    /// Whether that has lasted long enough for a mark.
    pub is_lasting: bool,
    /// Whether the latest value, however old, is above the limit and the peers'. That keeps a mark,
    /// which would otherwise end whenever the peers are busy.
    pub is_high: bool,
    /// When it was last excessive, from being lasting until it has been normal for as long.
    suspect_at: Option<Mono>,
    /// When it was last excessive at all, while that is recent.
    excessive_at: Option<Mono>,
    /// Whether the last values were excessive, the latest in bit 0, and how many there are.
    history: u8,
    samples: u32,
}

impl Latency {
    fn record(&mut self, value: u64, now: Mono) {
        self.latest = Some((value, now));
        (self.history, self.samples) = (self.history << 1, (self.samples + 1).min(u8::BITS));
    }

    pub fn value(&self) -> u64 {
        self.latest.map_or(0, |(value, _)| value)
    }

    pub fn is_excessive(&self) -> bool {
        self.excessive_since.is_some()
    }

    /// `all` has the sorted values of all nodes, this one's included. A value above `limit` is
    /// excessive if it is a multiple of the peers', or exceeds theirs by `lead`.
    fn judge(
        &mut self,
        all: &[u64],
        (limit, lead): (u64, u64),
        lasting_ms: u64,
        is_fresh: impl Fn(Mono) -> bool,
    ) {
        let Some((value, at)) = self.latest else { return };
        let middle = all.len().saturating_sub(2) / 2;
        let usual = all.get(middle + usize::from(all[middle] >= value)).filter(|_| all.len() > 1);
        self.usual = usual.copied().unwrap_or(value);
        let stands_out = value > (SLOW_FACTOR * self.usual).min(self.usual.saturating_add(lead));
        self.is_high = value > limit.max(self.usual);
        let is_excessive = value > limit && mutant!(V07, stands_out, true) && is_fresh(at);
        self.history |= u8::from(is_excessive);
        self.excessive_since = is_excessive.then_some(self.excessive_since.unwrap_or(at));
        self.is_lasting =
            self.excessive_since.is_some_and(|since| at.ms_since(since) >= lasting_ms);
        self.excessive_at =
            is_excessive.then_some(at).or(self.excessive_at.filter(|at| is_fresh(*at)));
        self.suspect_at = self.suspect_at.filter(|at| is_fresh(*at));
        if self.is_lasting || is_excessive && self.suspect_at.is_some() {
            self.suspect_at = Some(at);
        }
    }

    /// Whether any recent value was excessive.
    pub fn was_excessive(&self) -> bool {
        self.excessive_at.is_some()
    }

    /// Whether at least half of the last values were. A new controller knows this long before it
    /// knows `is_lasting`.
    pub fn is_often_excessive(&self) -> bool {
        self.was_excessive() && 2 * self.history.count_ones() >= self.samples
    }

    /// Unlike `is_lasting`, this outlasts a single good report.
    pub fn is_suspect(&self) -> bool {
        self.suspect_at.is_some()
    }
}

/// What one node has reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Report {
    pub node: NodeReport,
    pub at: Mono,
    pub syncs: Latency,
    pub pauses: Latency,
    /// Its last complete list and the sum of its sizes, while those are current.
    logs: Option<(Arc<Vec<LogLoad>>, u64)>,
    /// The report that is arriving, unless a slice was lost: its number, the next index, its logs
    /// and their size.
    arriving: Option<(u64, u64, Vec<LogLoad>, u64)>,
    /// When it is asked again, from a request until a complete report has come.
    retry: Option<Backoff>,
    is_wanted: bool,
    /// Since when it has been up without a current report.
    missing_since: Option<Mono>,
    /// A node that is down is not asked.
    is_up: bool,
    condition: Option<Condition>,
}

impl Report {
    pub fn disk(&self) -> Option<Disk> {
        let (_, stored) = self.logs.as_ref()?;
        let disk = Disk::new(Some(self.node.disk_bytes), self.node.free_bytes, *stored);
        Some(Disk { reserve: self.node.reserve_bytes, ..disk })
    }
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Reports {
    nodes: BTreeMap<NodeId, Report>,
    /// When all nodes were last asked.
    pub polled_at: Option<Mono>,
    /// The longest uptime that a node has reported, and when that was.
    uptime: Option<(u64, Mono)>,
}

impl Reports {
    pub fn of(&self, node: NodeId) -> Option<&Report> {
        self.nodes.get(&node)
    }

    /// A node that is also full or stopping has that condition instead of `Stalled`.
    pub fn is_hung(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|report| report.node.sync_us >= HUNG_SYNC_US)
    }

    pub fn disk(&self, node: NodeId) -> Option<Disk> {
        self.of(node)?.disk()
    }

    /// The bytes of a node's logs, if its report is current.
    pub fn stored_bytes(&self, node: NodeId) -> Option<u64> {
        Some(self.of(node)?.logs.as_ref()?.1)
    }

    /// For how long the cluster is known to have been running.
    pub fn uptime_ms(&self, now: Mono) -> u64 {
        self.uptime.map_or(0, |(ms, at)| ms.saturating_add(now.ms_since(at)))
    }

    /// Returns whether a report is complete.
    pub fn receive(&mut self, now: Mono, from: NodeId, slice: LoadSlice) -> bool {
        let Some(known) = self.nodes.get_mut(&from) else { return false };
        if slice.index == 0 {
            known.arriving = Some((slice.report, 0, Vec::new(), 0));
        }
        match &mut known.arriving {
            Some((report, next, ..)) if *report == slice.report && slice.index < *next => {
                return false;
            }
            Some((report, next, logs, bytes))
                if (*report, *next) == (slice.report, slice.index) =>
            {
                *next += 1;
                *bytes += slice.logs.iter().map(|log| log.bytes).sum::<u64>();
                logs.extend(slice.logs);
            }
            _ => known.arriving = None,
        }
        let Some(node) = slice.node else { return false };
        let Some((.., logs, bytes)) = known.arriving.take() else { return false };
        (known.node, known.at, known.logs) = (node, now, Some((Arc::new(logs), bytes)));
        (known.retry, known.missing_since) = (None, None);
        known.pauses.record(node.paused_percent, now);
        if node.sync_us > 0 {
            known.syncs.record(node.sync_us, now);
        }
        if node.uptime_ms > self.uptime_ms(now) {
            self.uptime = Some((node.uptime_ms, now));
        }
        true
    }

    /// Each tick: drops what is outdated, and compares the latencies.
    pub fn review(&mut self, watch: &Watch, config: &BalanceConfig, now: Mono) {
        self.nodes.retain(|node, _| watch.all().any(|(other, _)| other == node));
        for (node, seen) in watch.all() {
            let known = self.nodes.entry(*node).or_default();
            // A disk that has filled up or was freed changes the node's condition.
            known.is_wanted |=
                std::mem::replace(&mut known.condition, seen.condition) != seen.condition;
            known.is_up = seen.is_up;
            if !seen.is_up || now.ms_since(known.at) > 3 * config.interval_ms + GRACE_MS {
                // What is missing from now on is requested without delay.
                known.retry = known.retry.filter(|_| seen.is_up && known.logs.is_none());
                known.logs = None;
            }
            let is_missing = seen.is_up && known.logs.is_none();
            known.missing_since = is_missing.then_some(known.missing_since.unwrap_or(now));
        }
        let sorted = |latency: fn(&Report) -> Latency| {
            let latest = self.nodes.values().filter_map(|known| latency(known).latest);
            let mut values: Vec<u64> = latest.map(|(value, _)| value).collect();
            values.sort_unstable();
            values
        };
        let (syncs, pauses) = (sorted(|known| known.syncs), sorted(|known| known.pauses));
        let [slow_ms, paused_ms] =
            [SLOW_INTERVALS, PAUSED_INTERVALS].map(|n| n * config.interval_ms);
        let is_fresh = |at| now.ms_since(at) <= slow_ms;
        for known in self.nodes.values_mut() {
            known.syncs.judge(&syncs, (1000 * config.slow_sync_ms, u64::MAX), slow_ms, is_fresh);
            known.pauses.judge(&pauses, (PAUSED_PERCENT, PAUSED_LEAD_PERCENT), paused_ms, is_fresh);
        }
    }

    /// Asks all nodes once in an interval, and sooner those whose report is missing.
    pub fn poll(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        config: &BalanceConfig,
        now: Mono,
    ) {
        let is_due = self.polled_at.is_none_or(|at| now.ms_since(at) >= config.interval_ms);
        if is_due {
            self.polled_at = Some(now);
        }
        for (node, known) in self.nodes.iter_mut().filter(|(_, known)| known.is_up) {
            let is_lost = known.retry.map_or(known.logs.is_none(), |retry| retry.is_due(now));
            if std::mem::take(&mut known.is_wanted) || is_due || is_lost {
                let first = if known.logs.is_none() { RETRY } else { Backoff::fixed(WAIT_MS) };
                known.retry.get_or_insert(first).schedule(now);
                match *node == local.me() {
                    true => replicas.load.request(local, *node, now),
                    false => peers.route(*node, Frame::Load(LoadMessage::Request)),
                }
            }
        }
    }

    /// Whether every node that is up has a current report, or has had its time for one.
    pub fn is_complete(&self, now: Mono) -> bool {
        let has_waited = |since| now.ms_since(since) >= WAIT_MS;
        self.polled_at.is_some()
            && self.nodes.values().all(|known| known.missing_since.is_none_or(has_waited))
    }

    /// Whether the last poll has been answered, or has had its time.
    pub fn is_answered(&self, config: &BalanceConfig, now: Mono) -> bool {
        let wait_ms = WAIT_MS.min(config.interval_ms / 2);
        self.polled_at.is_some_and(|at| now.ms_since(at) >= wait_ms)
            || self.nodes.values().all(|known| !known.is_up || known.retry.is_none())
    }

    /// The lists as they are now. A plan keeps them, since they belong to the disks that it has.
    pub fn sizes(&self) -> Sizes {
        let list =
            |(node, known): (&NodeId, &Report)| Some((*node, known.logs.as_ref()?.0.clone()));
        Sizes(self.nodes.iter().filter_map(list).collect())
    }

    /// The size of a partition, as far as it is known.
    fn bytes(&self, partition: &Partition) -> u64 {
        let of = |node: &NodeId| find(&self.of(*node)?.logs.as_ref()?.0, partition.log);
        partition.replicas.iter().filter_map(of).map(|load| load.bytes).max().unwrap_or(0)
    }

    pub fn invariants(&self) {
        for (node, known) in self.nodes.iter() {
            let complete = known.logs.as_ref().map(|(logs, bytes)| (&**logs, bytes));
            let arriving = known.arriving.as_ref().map(|(.., logs, bytes)| (logs, bytes));
            for (logs, bytes) in complete.into_iter().chain(arriving) {
                assert!(logs.is_sorted_by(|a, b| a.log < b.log), "{node:?}: an unordered report");
                assert_eq!(logs.iter().map(|log| log.bytes).sum::<u64>(), *bytes, "{node:?}");
            }
            let is_missing = known.is_up && known.logs.is_none();
            assert_eq!(known.missing_since.is_some(), is_missing, "{node:?}: its report's timer");
        }
    }
}

fn find(logs: &[LogLoad], log: LogId) -> Option<&LogLoad> {
    logs.binary_search_by_key(&log, |load| load.log).ok().map(|at| &logs[at])
}

/// The logs of the nodes with a current report.
#[derive(Clone, Debug, Default)]
pub(super) struct Sizes(BTreeMap<NodeId, Arc<Vec<LogLoad>>>);

/// A partition, as the reports of its nodes show it.
#[derive(Debug, Default)]
pub(super) struct Measure {
    /// The largest of the sizes, and the sums of the rates.
    pub load: LogLoad,
    /// False if no replica that has the log has reported.
    pub is_known: bool,
    /// The bytes that nodes have yet to receive, or to report.
    pub lacking: Vec<(NodeId, u64)>,
}

impl Measure {
    pub fn growth_rate(&self) -> u64 {
        self.load.rate_in.max(self.load.write_rate)
    }
}

impl Sizes {
    pub fn measure(
        &self,
        metadata: &Metadata,
        partition: &Partition,
        leader: Option<NodeId>,
    ) -> Measure {
        let of = |node: &NodeId| find(self.0.get(node)?, partition.log);
        let (mut measure, mut has_voter) = (Measure::default(), false);
        for one in partition.replicas.iter().filter_map(of) {
            let load = &mut measure.load;
            load.bytes = load.bytes.max(one.bytes);
            load.rate_in += one.rate_in;
            load.rate_out += one.rate_out;
            load.requests += one.requests;
            load.write_rate += one.write_rate;
            load.is_outrun |= one.is_outrun;
            load.is_stalled |= one.is_stalled;
            load.is_corrupt |= one.is_corrupt;
            has_voter |= !one.is_learner;
        }
        if !has_voter {
            // It is newer than the reports, or has moved since.
            let copied = metadata.balance().last_move(partition.log).map_or(0, |last| last.bytes);
            measure.load.bytes = measure.load.bytes.max(copied);
        }
        measure.is_known = has_voter || leader.is_some_and(|node| self.0.contains_key(&node));
        let is_moving = !partition.target.is_empty();
        for node in if is_moving { &partition.target } else { &partition.replicas } {
            let (own, is_copy) = (of(node), is_moving && !partition.replicas.contains(node));
            let bytes = measure.load.bytes.saturating_sub(own.map_or(0, |own| own.bytes));
            if is_copy || bytes > 0 && own.is_none_or(|own| own.is_learner) {
                measure.lacking.push((*node, bytes));
            }
        }
        measure
    }
}

impl Balancer {
    /// 0 for a node that has room for new partitions, 1 above the limit, and 2 above that for
    /// repairs.
    pub(in crate::controller) fn fullness(&self, node: NodeId) -> usize {
        let Some(((_, config), disk)) = self.term.config.zip(self.term.reports.disk(node)) else {
            return 0;
        };
        let incoming = i128::from(self.term.moves.load(node).incoming_bytes);
        let limits = [config.disk_max_percent, config.disk_repair_percent()];
        limits
            .into_iter()
            .filter(|limit| disk.size.is_some() && disk.room(*limit) < incoming)
            .count()
    }

    pub(in crate::controller) fn reported_bytes(&self, partition: &Partition) -> u64 {
        self.term.reports.bytes(partition)
    }

    /// The free bytes of the disks of known size, once the running copies are complete.
    pub(in crate::controller) fn free_space(&self, metadata: &Metadata) -> BTreeMap<NodeId, i128> {
        let (reports, sizes) = (&self.term.reports, self.term.reports.sizes());
        let free = |node: &NodeId| {
            Some((*node, reports.disk(*node).filter(|disk| disk.size.is_some())?.room(100)))
        };
        let mut free: BTreeMap<NodeId, i128> = metadata.nodes().keys().filter_map(free).collect();
        let running = metadata.changing_partitions().running.values();
        for partition in running.filter_map(|place| metadata.partition_at(*place)) {
            for (node, bytes) in sizes.measure(metadata, partition, None).lacking {
                free.entry(node).and_modify(|free| *free -= i128::from(bytes));
            }
        }
        free
    }

    /// Takes a queued copy off `free`, unless it would not fit at all.
    pub(in crate::controller) fn reserve(
        &self,
        free: &mut BTreeMap<NodeId, i128>,
        partition: &Partition,
    ) -> bool {
        let bytes = i128::from(self.reported_bytes(partition));
        let fits =
            partition.added().all(|n| bytes == 0 || free.get(&n).is_none_or(|f| *f >= bytes));
        for node in partition.added().filter(|_| fits) {
            free.entry(node).and_modify(|free| *free -= bytes);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_one_good_report_nor_one_bad_report_outweighs_the_others() {
        for (values, expected) in
            [(&[200][..], true), (&[200, 200, 1], true), (&[1, 1, 200], false), (&[], false)]
        {
            let mut latency = Latency::default();
            for value in values {
                latency.record(*value, Mono(0));
                latency.judge(&[1, 1, *value], (50, u64::MAX), 1000, |_| true);
            }
            assert_eq!(latency.is_often_excessive(), expected, "{values:?}");
        }
    }

    #[test]
    fn less_keeps_a_mark_than_begins_one() {
        for (own, peers, begins, keeps) in [
            (200, 20, true, true),
            (200, 60, false, true),
            (200, 200, false, false),
            (40, 1, false, false),
        ] {
            let mut latency = Latency { latest: Some((own, Mono(0))), ..Latency::default() };
            latency.judge(&[peers, peers, own], (50, u64::MAX), 0, |_| true);
            assert_eq!((latency.is_excessive(), latency.is_high), (begins, keeps), "{own} {peers}");
        }
    }
}
