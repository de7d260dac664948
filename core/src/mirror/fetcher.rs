//! The partitions of one mirror that this node leads, and the brokers that they are fetched from.

use super::Env;
use super::copier::{Copier, Route};
use super::link::{Link, Owner, Shared};
use super::locator::Locator;
use super::port::{Lane, Source};
use super::view::{Absence, View};
use crate::base::mirror::Cause;
use crate::base::mirror::messages::CopiedEnd;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};

/// The most records in a response, in bytes.
const RESPONSE_BYTES_MAX: u64 = 8 << 20;
/// The memory budget lowers that no further, or round trips would bound the rate.
const RESPONSE_BYTES_MIN: u64 = 64 << 10;
/// So many copiers read their last records at a time.
const READERS_MAX: usize = 16;
/// The most comparisons that hold many keys at a time.
const WIDE_MAX: usize = 4;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Fetcher {
    pub copiers: BTreeMap<LogId, Copier>,
    /// By address.
    links: BTreeMap<String, Link>,
    shared: Shared,
    locator: Locator,
    view: View,
    /// Why the last view could not be had.
    pub problem: String,
    /// When it was asked for, and how many in a row have left something without a leader.
    located: (Mono, u32),
    /// Among how many nodes the throttle is divided; 0 until the controller has said so.
    sharers: u32,
    /// `shared.fetched_bytes` at the last report.
    reported_bytes: u64,
}

impl Fetcher {
    pub fn fetched_bytes(&self) -> u64 {
        self.shared.fetched_bytes
    }

    pub fn share_throttle(&mut self, nodes: u32) {
        self.sharers = nodes;
    }

    /// For how long the throttle lets nothing be fetched, ms.
    pub fn throttled_ms(&self, now: Mono) -> u64 {
        self.shared.throttled_until.ms_since(now)
    }

    /// Whether it needs its part of the throttle.
    pub fn take_is_busy(&mut self, now: Mono) -> bool {
        let Shared { fetched_bytes, throttled_until, .. } = self.shared;
        std::mem::replace(&mut self.reported_bytes, fetched_bytes) < fetched_bytes
            || throttled_until > now
    }

    /// How far a log is copied and committed, if this node leads it.
    pub fn end_of(&self, env: &Env<'_, '_>, log: LogId) -> Option<CopiedEnd> {
        let copier = self.copiers.get(&log)?;
        let partition = copier.partition(env)?;
        let (end, is_committed) =
            (partition.high_watermark(), partition.high_watermark() == partition.end());
        let synced = copier.synced.filter(|_| is_committed);
        Some(CopiedEnd {
            log: log.0,
            end: end.0,
            synced_ms: synced.map(|at| env.now().ms_since(at)),
        })
    }

    /// Follows the metadata and the leaderships, and moves the logs' starts.
    pub fn scan(&mut self, env: &mut Env<'_, '_>, source: &Source) {
        let (metadata, partitions) = (&env.replicas.metadata, &env.replicas.partitions);
        let mut known = std::mem::take(&mut self.copiers);
        for (topic, entry) in metadata.mirrored(&source.name).filter(|(_, e)| e.phase.is_copy()) {
            let held = topic.partitions.iter().filter_map(|one| partitions.get(&one.log));
            for partition in held.filter(|partition| partition.leads().is_some()) {
                let kept =
                    known.remove(&partition.log).filter(|old| old.epoch == partition.epoch());
                let mut copier = kept.unwrap_or_else(|| Copier::new(partition, entry));
                copier.revise(entry);
                self.copiers.insert(partition.log, copier);
            }
        }
        self.copiers.values().for_each(|copier| copier.follow_start(env));
        self.route(env, false);
        let nodes = env.replicas.metadata.nodes().len() as u64;
        let sharers = if self.sharers == 0 { nodes } else { self.sharers.into() }.max(1);
        self.shared.set_rate(env.now(), source.mirror.throttle_bytes.div_ceil(sharers));
        // Each link holds a response, and up to two more wait for their commit.
        let links = (self.links.len() * env.replicas.metadata.mirrors().mirrors.len()).max(1);
        let bytes = env.local.limits.intake_bytes_max / 2 / links as u64;
        let bytes = bytes.clamp(RESPONSE_BYTES_MIN, RESPONSE_BYTES_MAX);
        let throttled = Some(self.shared.rate / 4).filter(|_| self.shared.rate > 0);
        self.shared.response_bytes_max = bytes.min(throttled.unwrap_or(bytes)).max(1);
    }

    /// Gives each copier to the link of its leader. Only a new view is evidence of a deletion.
    fn route(&mut self, env: &mut Env<'_, '_>, is_new: bool) {
        self.links.values_mut().for_each(|link| link.logs.clear());
        for copier in self.copiers.values_mut() {
            let route = route(env, &self.view, copier, is_new).unwrap_or_else(|absence| {
                self.shared.is_stale = true;
                if absence == Some(Absence::Unasked) && self.problem.is_empty() {
                    self.located.1 = 0;
                }
                None
            });
            self.shared.is_stale |= route.is_some() && copier.confirmed.is_none();
            if route != copier.route {
                copier.distrust();
                copier.route = route;
            }
            if let Some(route) = &copier.route {
                env.replicas.follow_source_epoch(
                    env.peers,
                    env.turn.now.mono,
                    copier.log,
                    route.epoch,
                );
                self.links.entry(route.address.clone()).or_default().logs.push(copier.log);
            }
        }
        for link in self.links.values_mut().filter(|link| link.logs.is_empty()) {
            link.abandon(env.port);
        }
        self.links.retain(|_, link| !link.logs.is_empty());
    }

    pub fn advance(&mut self, env: &mut Env<'_, '_>, source: &Source) {
        if !self.locator.is_idle() {
            self.on_view(env, source);
        }
        self.read_tails(env);
        let mut owner = Owner { source, copiers: &mut self.copiers, shared: &mut self.shared };
        for (address, link) in &mut self.links {
            link.advance(env, &mut owner, address);
        }
        self.read_tails(env);
        let (asked, misses) = self.located;
        // A deposed leader returns no error, so the view is also renewed periodically.
        let due = asked.after_ms(match self.shared.is_stale {
            true => env.interval_ms(100) << misses.min(6),
            false => env.interval_ms(1),
        });
        let is_needed = self.shared.is_stale || !self.links.is_empty();
        if is_needed && self.locator.is_idle() && env.is_due(due) {
            self.locate(env, source);
        }
    }

    fn locate(&mut self, env: &mut Env<'_, '_>, source: &Source) {
        let (asked, misses) = self.located;
        let is_again = self.shared.is_stale && env.now().ms_since(asked) < 2 * env.interval_ms(1);
        self.located = (env.now(), if is_again { misses + 1 } else { 0 });
        self.shared.is_stale = false;
        // The broker may be cut off from its cluster.
        if self.located.1 > 2 && self.problem.is_empty() {
            self.locator.distrust();
        }
        let metadata = &env.replicas.metadata;
        let topics: BTreeSet<_> = self.copiers.values().map(|copier| copier.topic).collect();
        let names =
            topics.into_iter().filter_map(|id| Some(metadata.topic_by_id(id)?.name.to_string()));
        let names = names.collect();
        self.locator.ask(env, source, Lane::Leaders, Some(names));
    }

    fn on_view(&mut self, env: &mut Env<'_, '_>, source: &Source) {
        match self.locator.poll(env, source) {
            None => {}
            Some(Ok(view)) => {
                (self.view, self.problem) = (view, String::new());
                self.route(env, true);
            }
            Some(Err(why)) => (self.problem, self.shared.is_stale) = (why, true),
        }
    }

    fn read_tails(&mut self, env: &mut Env<'_, '_>) {
        let first: Vec<LogId> = self.shared.unread.iter().copied().take(READERS_MAX).collect();
        let mut is_full = false;
        for log in first {
            let is_wide = self.copiers.get(&log).is_some_and(Copier::will_be_wide);
            if is_wide && !is_full {
                is_full = self.copiers.values().filter(|one| one.is_wide()).count() >= WIDE_MAX;
            }
            let copier = self.copiers.get_mut(&log).filter(|_| !(is_wide && is_full));
            let copier = copier.filter(|copier| copier.partition(env).is_some());
            let is_waiting = copier.is_some_and(|copier| {
                copier.read_tail(env);
                copier.is_unread() && copier.retry_at <= env.now()
            });
            if !is_waiting {
                self.shared.unread.remove(&log);
                if !self.shared.unread.is_empty() {
                    env.after_ms(0);
                }
            }
        }
    }
}

/// Where a copier fetches from, if it does.
///
/// # Errors
/// If the view lacks its topic, or its leader.
fn route(
    env: &mut Env<'_, '_>,
    view: &View,
    copier: &mut Copier,
    is_new: bool,
) -> Result<Option<Route>, Option<Absence>> {
    let metadata = &env.replicas.metadata;
    let entry = metadata.mirrors().topics.get(&copier.topic);
    let entry = entry.filter(|entry| entry.phase.is_fetched() && !entry.has_failed(copier.index));
    let (Some(entry), Some(topic)) = (entry, metadata.topic_by_id(copier.topic)) else {
        copier.problem.clear();
        return Ok(None);
    };
    if copier.failure.is_some_and(|failure| failure.cause.is_lasting()) {
        return Ok(None);
    }
    match view.topic(&topic.name, entry.source_id) {
        Ok(found) => {
            copier.on_topic_found();
            copier.confirmed = view.confirm(found, copier.index);
            let Some((address, epoch)) = view.leader(found, copier.index) else {
                copier.problem = "the source's partition has no leader".into();
                return Err(None);
            };
            Ok(Some(Route { address: address.into(), topic: found.id, epoch }))
        }
        Err(absence) => {
            match absence {
                Absence::Deleted | Absence::Recreated if !is_new => {}
                Absence::Deleted | Absence::Recreated if !view.is_confirmed => {
                    copier.problem = absence.to_string();
                }
                Absence::Deleted | Absence::Recreated => {
                    let is_deleted = absence == Absence::Deleted;
                    let cause = if is_deleted { Cause::Deleted } else { Cause::Recreated };
                    match &mut copier.failure {
                        Some(failure) => failure.cause = cause,
                        None => copier.suspect(env, cause, 0),
                    }
                }
                Absence::Error(_) => copier.problem = absence.to_string(),
                Absence::Unasked => {}
            }
            Err(Some(absence))
        }
    }
}
