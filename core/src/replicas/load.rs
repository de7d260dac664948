//! Measures this node's load, and reports it when the controller asks.
//!
//! A request only adds to its partition's counters. The averages are computed from those during a
//! report, which is a pass over all partitions in slices.

use super::Replicas;
use super::stalled_copies::StalledCopies;
use crate::base::episodes::Episodes;
use crate::base::scan::Scan;
use crate::config::balance::BalanceConfig;
use crate::config::lookup::Lookup;
use crate::context::{Local, Stage};
use crate::metadata::Metadata;
use crate::partition::Partition;
use crate::partition::replica::TICK_MS;
use crate::peers::frame::{LoadSlice, LogLoad, NodeReport};
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Now, Offset};
use sordini_raft::NodeId;

/// The median is that of at most so many syncs.
const SYNCS_MAX: usize = 63;
/// A sync that has taken so long is reported before it completes, ms.
const HUNG_MS: u64 = 5000;
/// A process has frozen if two ticks are so many slow syncs apart.
const FREEZE_SYNCS: u64 = 20;
/// A copy that does not gain on its producers is accelerated up to this factor.
const BOOST_MAX: u64 = 4;

/// The averages of a log that has had traffic here.
#[derive(Clone, Copy, Debug)]
struct Averages {
    at: Mono,
    /// Bytes in, bytes out and requests at that time.
    counters: [u64; 3],
    was_leader: bool,
    /// The same per 1,000 seconds.
    short: [u64; 3],
    /// Bytes in, per 1,000 seconds.
    long: u64,
}

/// A copy of the balancer that this node sends.
#[derive(Clone, Copy, Debug)]
struct Chase {
    /// How far the slowest learner had come at the last report, and how many records it lacked.
    held: u64,
    lag: u64,
    boost: u64,
}

/// The report that is being made.
#[derive(Clone, Copy, Debug)]
struct Pass {
    to: NodeId,
    /// The index of its next slice.
    index: u64,
    /// When the one before it began.
    since: Mono,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadMeter {
    /// The end of the metadata from which `config` was read.
    seen: Offset,
    /// None unless the cluster has a balancer.
    config: Option<BalanceConfig>,
    /// When the measuring began.
    started: Mono,
    last_tick: Option<Mono>,
    /// By how much ticks have been late since `summed_at`.
    late_ms: u64,
    summed_at: Mono,
    /// The latencies of the last report.
    summary: NodeReport,
    freezes: Episodes,
    errors: Episodes,
    sync_began: Option<Mono>,
    /// The latest syncs since `summed_at` in microseconds, as a ring, and their number.
    syncs: Vec<u64>,
    sync_count: usize,
    logs: BTreeMap<LogId, Averages>,
    chases: BTreeMap<LogId, Chase>,
    stalled: StalledCopies,
    /// The nodes on which the controller needs room, and until when, for tiering to take.
    offload: Option<(Vec<NodeId>, Mono)>,
    pass: Option<Pass>,
    scan: Scan<LogId>,
    /// Looks for entries of `logs` whose replica is gone.
    cleanup: Scan<LogId>,
    reports: u64,
    reported_at: Mono,
}

impl LoadMeter {
    /// The balancer's keys as of the last tick; none unless the cluster has a balancer.
    pub fn config(&self) -> Option<BalanceConfig> {
        self.config
    }

    /// When the next slice is due.
    pub fn deadline(&self) -> Option<Mono> {
        self.scan.deadline()
    }

    /// A commit batch is durable.
    pub fn on_durable(&mut self, now: Mono) {
        let Some(began) = self.sync_began.take() else { return };
        let us = ((now - began).as_micros() as u64).max(1);
        match self.syncs.get_mut(self.sync_count % SYNCS_MAX) {
            Some(oldest) => *oldest = us,
            None => self.syncs.push(us),
        }
        self.sync_count += 1;
    }

    /// The disk has failed a read, or has returned corrupt records.
    pub fn on_disk_error(&mut self, now: Mono) {
        if let Some(config) = &self.config {
            self.errors.note(now, config.interval_ms);
        }
    }

    /// The controller needs room on these nodes. It asks again in each interval while it does.
    pub fn on_offload(&mut self, nodes: Vec<NodeId>, now: Mono) {
        self.offload = self.config.map(|config| (nodes, now.after_ms(2 * config.interval_ms)));
    }

    /// That request, and when it lapses.
    pub fn take_offload(&mut self) -> Option<(Vec<NodeId>, Mono)> {
        self.offload.take()
    }

    /// Begins a report, unless this controller is getting one.
    pub fn request(&mut self, local: &Local, to: NodeId, now: Mono) {
        let is_running = self.pass.is_some_and(|pass| pass.to == to);
        // A shutdown does not end while the disk hangs, and the controller must learn why.
        let has_logs = matches!(local.stage, Stage::Serving | Stage::Draining);
        if self.config.is_some() && has_logs && !is_running {
            let since = std::mem::replace(&mut self.reported_at, now);
            self.pass = Some(Pass { to, index: 0, since });
            self.reports += 1;
            self.scan.restart(now);
        }
    }

    fn tick(&mut self, now: Mono) {
        let Some(config) = &self.config else { return };
        let Some(last) = self.last_tick.replace(now) else {
            (self.started, self.summed_at, self.reported_at) = (now, now, now);
            return;
        };
        let apart_ms = now.ms_since(last);
        self.late_ms += apart_ms.saturating_sub(TICK_MS);
        if apart_ms >= (FREEZE_SYNCS * config.slow_sync_ms).max(3 * TICK_MS) {
            self.freezes.note(now, config.interval_ms);
        }
    }

    /// Brings a log's averages up to date.
    fn sample(
        &mut self,
        partition: &Partition,
        config: &BalanceConfig,
        span: [Mono; 2],
    ) -> LogLoad {
        let (log, [since, now]) = (partition.log, span);
        let counters =
            [partition.traffic.bytes_in, partition.traffic.bytes_out, partition.requests];
        if counters == [0; 3] {
            return LogLoad { log, ..LogLoad::default() };
        }
        let first =
            Averages { at: since, counters: [0; 3], was_leader: false, short: [0; 3], long: 0 };
        let averages = self.logs.entry(log).or_insert(first);
        let (ms, uptime_ms) = (now.ms_since(averages.at), now.ms_since(self.started));
        if ms > 0 {
            let leads = partition.leads().is_some();
            // A replica that was removed and has come back counts from 0 again.
            let mut news = [0, 1, 2].map(|n| counters[n].saturating_sub(averages.counters[n]));
            // What consumers fetch from a follower does not move with the leadership.
            if !leads && !averages.was_leader && news[0] == 0 {
                news = [0; 3];
            }
            // Samples are as old on average as in a window of twice the time constant.
            let short_ms = (config.cooldown_ms / 4).min(uptime_ms);
            for (average, new) in averages.short.iter_mut().zip(news) {
                *average = blend(*average, new, ms, short_ms);
            }
            averages.long =
                blend(averages.long, news[0], ms, (config.window_ms / 2).min(uptime_ms));
            (averages.at, averages.counters, averages.was_leader) = (now, counters, leads);
        }
        let [rate_in, rate_out, requests] = averages.short;
        let (rate_in, rate_out, write_rate) =
            (rate_in / 1000, rate_out / 1000, averages.long / 1000);
        LogLoad { log, rate_in, rate_out, requests, write_rate, ..LogLoad::default() }
    }

    /// Follows a copy that this node sends. Returns whether producers outrun it at full speed.
    fn chase(&mut self, partition: &Partition) -> bool {
        let replica = &partition.replicated.replica;
        let learners = &replica.hard().configuration.learners;
        let copies = replica.followers().iter().filter(|follower| learners.contains(&follower.id));
        let Some(held) = copies.filter_map(|follower| follower.ack.held).min() else {
            return false;
        };
        let lag = replica.log().end().saturating_sub(held);
        let chase = self.chases.entry(partition.log).or_insert(Chase { held, lag, boost: 1 });
        // A learner that stands still has another problem than the throttle.
        let is_losing = held > chase.held && lag > 0 && lag >= chase.lag;
        let is_outrun = is_losing && chase.boost == BOOST_MAX;
        let boost = if is_losing { (2 * chase.boost).min(BOOST_MAX) } else { chase.boost };
        *chase = Chase { held, lag, boost };
        is_outrun
    }

    fn summarize(&mut self, config: &BalanceConfig, now: Mono) -> NodeReport {
        // A repeated request would otherwise get the latencies of a few milliseconds.
        let ms = now.ms_since(self.summed_at);
        if ms >= config.interval_ms / 2 {
            self.syncs.sort_unstable();
            let median = self.syncs.get(self.syncs.len().saturating_sub(1) / 2);
            let hung_ms = self.sync_began.map(|at| now.ms_since(at)).filter(|ms| *ms >= HUNG_MS);
            self.summary.sync_us = median.copied().or(hung_ms.map(|ms| 1000 * ms)).unwrap_or(0);
            self.summary.paused_percent = (100 * self.late_ms / ms).min(100);
            self.syncs.clear();
            (self.sync_count, self.late_ms, self.summed_at) = (0, 0, now);
        }
        NodeReport {
            uptime_ms: now.ms_since(self.started),
            freezes: self.freezes.within(now, config.cooldown_ms),
            errors: self.errors.within(now, config.cooldown_ms),
            ..self.summary
        }
    }
}

/// An exponential average per 1,000 seconds, after `count` more in `ms`.
fn blend(average: u64, count: u64, ms: u64, constant_ms: u64) -> u64 {
    let constant_ms = u128::from(constant_ms.max(ms));
    let kept = u128::from(average) * (constant_ms - u128::from(ms));
    ((kept + u128::from(count) * 1_000_000) / constant_ms) as u64
}

/// Whether this node sends a copy that the balancer has begun.
fn sends_copy(metadata: &Metadata, partition: &Partition) -> bool {
    !partition.replicated.replica.hard().configuration.learners.is_empty()
        && partition.leads().is_some()
        && metadata.balance().reason(partition.log).goal().is_some()
}

impl Replicas {
    /// A turn has ended, and its commit batch is on the way.
    pub(crate) fn time_sync(&mut self, now: Mono) {
        if self.load.config.is_some() {
            let began = self.load.sync_began.unwrap_or(now);
            self.load.sync_began = self.store.storage.has_unsynced_writes().then_some(began);
        }
    }

    /// Each tick of the cluster: follows the balancer's keys and the demotions.
    pub(crate) fn load_tick(&mut self, local: &Local, now: Mono) {
        let (load, metadata) = (&mut self.load, &self.metadata);
        if std::mem::replace(&mut load.seen, metadata.end()) != metadata.end() {
            let lookup = Lookup { metadata, config: &local.config };
            load.config = metadata.has_balancer().then(|| BalanceConfig::read(lookup));
            self.health.demotions.read(metadata);
        }
        if local.stage == Stage::Serving {
            load.tick(now);
        }
        let partitions = &self.partitions;
        load.chases.retain(|log, _| partitions.get(log).is_some_and(|p| sends_copy(metadata, p)));
        self.throttle.boost = load.chases.values().map(|chase| chase.boost).max().unwrap_or(1);
        let ticks = self.health.ticks();
        self.health.demotions.tick(local.me(), ticks, !self.leading.is_empty());
    }

    /// The next slice of a report and its receiver, if one is due.
    pub(crate) fn next_load_slice(
        &mut self,
        local: &Local,
        now: Now,
    ) -> Option<(NodeId, LoadSlice)> {
        let Replicas { load, partitions, store, metadata, throttle, .. } = self;
        let count = local.limits.scan_items_max;
        let logs = load.scan.next(&*partitions, count, now.mono)?;
        let (pass, config) = (load.pass?, load.config?);
        let mut slice = LoadSlice { report: load.reports, index: pass.index, ..Default::default() };
        for log in logs.into_iter().filter(|log| store.storage.contains(*log)) {
            let partition = partitions.at(log);
            let replica = &partition.replicated.replica;
            let sampled = load.sample(partition, &config, [pass.since, now.mono]);
            let is_corrupt = !store.storage.faulty(log).is_empty();
            let is_stalled =
                load.stalled.observe(metadata, partition, throttle, is_corrupt, &config, now.mono);
            slice.logs.push(LogLoad {
                is_stalled,
                is_corrupt: is_stalled && is_corrupt,
                bytes: store.storage.size(log),
                is_learner: !replica.hard().configuration.is_voter(replica.me()),
                is_outrun: sends_copy(metadata, partition) && load.chase(partition),
                ..sampled
            });
        }
        for log in load.cleanup.rotate(&load.logs, count) {
            if !partitions.contains_key(&log) {
                load.logs.remove(&log);
            }
        }
        load.pass = load.scan.is_running().then_some(Pass { index: pass.index + 1, ..pass });
        if load.pass.is_none() {
            load.stalled.retain(|log| metadata.is_changing(log));
            slice.node = Some(NodeReport {
                disk_bytes: local.config.disk_bytes.unwrap_or(0),
                free_bytes: now.disk_free.saturating_sub(store.storage.levels().unwritten_bytes),
                reserve_bytes: store.storage.reserve_bytes(),
                ..load.summarize(&config, now.mono)
            });
        }
        Some((pass.to, slice))
    }
}
