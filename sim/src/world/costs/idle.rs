//! Work while idle. Without clients, appends and uploads must end, also while a node is down. What
//! goes on for ever, such as heartbeats and scrubbing, is counted at the end of the rest.

use crate::chance::{Chance, Entity, Purpose};
use crate::check::COSTS;
use crate::cost::{Count, Totals};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::link::Piece;
use crate::world::{Actor, Death, World};
use sordini_core::seam::CloseReason;
use sordini_log::{LogId, Room};
use std::collections::VecDeque;

/// Longer than any pause between the retries of an append.
const QUIET: Nanos = 5 * SECOND;
/// A cleaning's checkpoints follow within [`QUIET`], and the replaced segments linger as long again.
const REMOVAL: Nanos = 2 * QUIET;
/// Sessions, locks and transactions time out within this, and each appends once.
const SETTLING_MAX: Nanos = 120 * SECOND;
/// Rates are measured over at most so many seconds.
const WINDOW_S: u64 = 2;
/// How long clients go on after a node has stopped: a failover, and some work after it.
const DEGRADED_LOAD: Nanos = 2 * SECOND;
/// One cluster in so many idles with a node down, and each one with a dead letter queue.
const DEGRADED_ONE_IN: u64 = 16;

/// When brokers last worked.
#[derive(Clone, Debug, Default)]
pub(super) struct Idle {
    appended: Option<(Nanos, LogId)>,
    pub uploaded_at: Nanos,
    cleaned_at: Nanos,
    /// The cleaners' recent reads and writes.
    cleanings: VecDeque<Nanos>,
    /// The totals before the first turn of each of the last seconds.
    samples: VecDeque<(Nanos, Totals)>,
}

impl Idle {
    pub fn sample(&mut self, now: Nanos, totals: &Totals) {
        if self.samples.back().is_none_or(|(at, _)| at / SECOND < now / SECOND) {
            self.samples.retain(|(at, _)| at + WINDOW_S * SECOND >= now);
            self.samples.push_back((now, *totals));
        }
    }

    pub fn on_append(&mut self, now: Nanos, log: LogId) {
        // A throttled cleaner goes on for long, and commits each of its passes.
        if log != LogId::METADATA || now > self.cleaned_at + QUIET {
            self.appended = Some((now, log));
        }
    }

    pub fn on_cleaning(&mut self, now: Nanos) {
        while self.cleanings.pop_front_if(|at| *at + REMOVAL + QUIET < now).is_some() {}
        self.cleanings.push_back(now);
        self.cleaned_at = now;
    }

    fn worked_at(&self) -> Nanos {
        self.appended.map_or(0, |(at, _)| at).max(self.uploaded_at)
    }
}

impl World {
    /// After the rest: waits for the end of all appends and uploads, and counts what goes on.
    pub(in crate::world) fn audit_idle_costs(&mut self) -> Result<(), Failure> {
        self.await_end_of_work(0, "")?;
        // What the last process has read before it gave up is no idle work.
        if self.nodes.iter().all(|node| !node.up) {
            return Ok(());
        }
        // A node that has started at the end of the faults still lists each log's directory.
        let since = self.now.saturating_sub(WINDOW_S * SECOND).max(self.scenario.span + SECOND);
        let Some(&(at, before)) = self.meter.idle.samples.iter().find(|(at, _)| *at >= since)
        else {
            return Ok(());
        };
        let mut totals = self.meter.totals;
        let steps = self.meter.idle.cleanings.iter().filter(|step| **step + REMOVAL >= at).count();
        let jobs: usize = self.nodes.iter().map(|node| node.jobs.len()).sum();
        totals[Count::IdleCleanerSteps] += (steps + jobs) as u64;
        for (idle, all) in [
            (Count::IdleMessages, Count::Messages),
            (Count::IdleTurns, Count::Turns),
            (Count::IdleDiskOperations, Count::DiskOperations),
            (Count::IdleStoreRequests, Count::StoreRequests),
        ] {
            totals[idle] += totals[all] - before[all];
        }
        self.count_periodic_work((self.now - at).div_ceil(SECOND).max(1), &mut totals);
        self.meter.totals = totals;
        Ok(())
    }

    /// Adds what the configuration asks idle nodes to do in so many seconds.
    fn count_periodic_work(&self, seconds: u64, totals: &mut Totals) {
        let config = &self.scenario.broker;
        let given = |key: &str| config.given.get(key).and_then(|value| value.parse::<u64>().ok());
        let rounds = |interval_ms: u64| (seconds * 1000).div_ceil(interval_ms.max(1));
        let remote = &config.remote;
        let tiering = rounds(remote.interval_ms.min(remote.cut_interval_ms));
        let tiering = if remote.is_enabled { tiering } else { 0 };
        let intervals = [
            config.retention_check_ms,
            config.producer_check_ms,
            config.transactional_id_check_ms,
            config.groups.retention_check_ms,
            given("log.cleaner.backoff.ms").unwrap_or(u64::MAX),
        ];
        // A recovery point walks all partitions several times.
        let passes = intervals.map(rounds).iter().sum::<u64>() + 4 * tiering;
        let scrubs =
            rounds(given("log.scrub.interval.ms").filter(|ms| *ms > 0).unwrap_or(u64::MAX));
        for core in self.nodes.iter().filter(|node| node.up).map(|node| node.shard.node()) {
            let logs = core.partitions().keys();
            let segments = logs.map(|log| core.storage().segments(*log).len() as u64).sum::<u64>();
            let slices = 1 + (core.partitions().len() / core.limits().scan_items_max) as u64;
            totals[Count::IdleNodeSeconds] += seconds;
            totals[Count::IdleLinkSeconds] += seconds * (self.nodes.len() as u64 - 1);
            totals[Count::IdleSlices] += passes * slices;
            let reports = rounds(given("balance.interval.ms").unwrap_or(u64::MAX));
            totals[Count::IdleReportSlices] += reports * (slices - 1);
            // No event announces free space, so a full node polls for it.
            if core.room() == Room::ReadOnly {
                totals[Count::IdleSlices] += rounds(self.scenario.storage.retry_ms);
            }
            totals[Count::IdleScrubs] += scrubs * segments;
            totals[Count::IdleTieringRounds] += tiering;
        }
    }

    /// In a fork of the converged world, a node stops for good, and clients leave soon after. What
    /// they have left to do may have to wait for that node, but must not be done again and again.
    pub fn audit_degraded_idle(&mut self) -> Result<(), Failure> {
        let mut chance = Chance::of(self.seed, Entity::Fault(u32::MAX), Purpose::Audit);
        let has_queue = self.ledger.shares.groups.values().any(|g| g.settings.queue.is_some());
        let members: Vec<u32> = self.members().map(|node| node.id).collect();
        let is_chosen = chance.odds(1, DEGRADED_ONE_IN) || has_queue;
        if !self.scenario.cluster || members.len() < 3 || !is_chosen {
            return Ok(());
        }
        let victim = *chance.pick(&members);
        self.in_fork(|fork| fork.idle_without(victim))
    }

    fn idle_without(&mut self, victim: u32) -> Result<(), Failure> {
        self.tell(Actor::World, || format!("node {victim} stops for good, and clients then leave"));
        self.ledger.fleet.operator = Some(u32::MAX); // its restarts would be further faults
        self.down(victim, Death::Kill);
        self.advance_under_load(DEGRADED_LOAD)?;
        self.lively = false;
        let links: Vec<_> = self.links.iter().map(|l| (l.conn, l.held_by_client)).collect();
        for (conn, is_held) in links {
            match is_held {
                true => self.hang_up(conn),
                false => self.send_inward(conn, Piece::Close(CloseReason::Peer)),
            }
        }
        self.await_end_of_work(self.now, &format!(", while node {victim} is down"))
    }

    /// Lets time pass until nothing was appended or uploaded for a while after `since`.
    fn await_end_of_work(&mut self, since: Nanos, circumstances: &str) -> Result<(), Failure> {
        let began = self.now;
        let mut limit = began + SETTLING_MAX + self.ledger.transactions.timeout_ms_max * MS;
        let mut cleaned = self.cleaned();
        loop {
            // A recovery point uploads what each pass of a slow cleaner has rewritten.
            if self.cleaned() > cleaned {
                (cleaned, limit) = (self.cleaned(), limit.max(self.now + 4 * QUIET));
            }
            let (idle, now) = (&self.meter.idle, self.now);
            let worked_at = idle.worked_at().max(since);
            if worked_at + QUIET <= now {
                return Ok(());
            }
            if worked_at > limit {
                let work = match idle.appended.filter(|(at, _)| *at == worked_at) {
                    Some((_, log)) => format!("{} still grows", self.partition_name(log)),
                    None => "records are still uploaded".to_owned(),
                };
                let seconds = (now - began) / SECOND;
                let what = format!("{work} after {seconds} s without clients{circumstances}");
                return Err(Failure::new(COSTS, what));
            }
            self.pause(worked_at + QUIET - now)?;
        }
    }
}
