//! The partitions of one mirror that this node leads, and the brokers that they are fetched from.

mod invariants;

use super::copier::{Action, Actions, Copier, Draft, Logs, Route};
use super::link::{Link, Owner, Shared};
use super::locator::Locator;
use super::port::{Lane, Port, Source};
use super::view::{Absence, View};
use crate::base::Backoff;
use crate::base::mirror::Cause;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_wire::primitive::Uuid;

/// The most records in a response, in bytes.
const RESPONSE_BYTES_MAX: u64 = 8 << 20;
/// The smallest limit. Below it, round trips would bound the rate.
const RESPONSE_BYTES_MIN: u64 = 64 << 10;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Fetcher {
    pub copiers: BTreeMap<LogId, Copier>,
    /// By address.
    links: BTreeMap<String, Link>,
    pub shared: Shared,
    locator: Locator,
    view: View,
    /// Why the last view could not be had.
    pub problem: String,
    /// When it was asked for, and how many in a row have left something without a leader.
    located: (Mono, u32),
    /// The pause after those misses, if there are any.
    relocate: Option<Backoff>,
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

    /// Moves the logs' starts, and routes new copiers.
    pub fn review(&mut self, logs: &dyn Logs, port: &mut Port) -> Actions {
        self.route(logs, port, false)
    }

    /// Divides the throttle among the nodes, and the mirror's memory `budget` among its links.
    pub fn set_limits(&mut self, now: Mono, source: &Source, nodes: u64, budget: u64) {
        let sharers = if self.sharers == 0 { nodes } else { self.sharers.into() }.max(1);
        self.shared.set_rate(now, source.mirror.throttle_bytes.div_ceil(sharers));
        // Each link holds a response, and up to two more wait for their commit.
        let bytes = budget / 2 / self.links.len().max(1) as u64;
        let bytes = bytes.clamp(RESPONSE_BYTES_MIN, RESPONSE_BYTES_MAX);
        let throttled = Some(self.shared.rate / 4).filter(|_| self.shared.rate > 0);
        self.shared.response_bytes_max = bytes.min(throttled.unwrap_or(bytes)).max(1);
    }

    /// Gives each copier to the link of its leader. Only a new view is evidence of a deletion.
    fn route(&mut self, logs: &dyn Logs, port: &mut Port, is_new: bool) -> Actions {
        let mut actions = Actions::new();
        // A pause does not renew the view, and a leader deposed meanwhile would report no lag.
        let is_renewed = !self.links.is_empty() || self.shared.is_stale || !self.locator.is_idle();
        if !is_new && !is_renewed && port.now().ms_since(self.view.asked) > port.timing.refresh_ms {
            self.view = View::default();
        }
        self.links.values_mut().for_each(|link| link.logs.clear());
        for copier in self.copiers.values_mut() {
            let Some(mut log) = copier.draft(logs) else { continue };
            copier.follow_start(&mut log);
            let route = route(&mut log, &self.view, copier, is_new).unwrap_or_else(|absence| {
                self.shared.is_stale = true;
                if absence == Some(Absence::Unasked) && self.problem.is_empty() {
                    (self.located.1, self.relocate) = (0, None);
                }
                None
            });
            self.shared.is_stale |= route.is_some() && copier.confirmed.is_none();
            if route != copier.route {
                copier.distrust();
                (copier.route, copier.routed_at) = (route, port.now());
            }
            if let Some(Route { address, epoch, .. }) = &copier.route {
                log.decide(Action::FollowEpoch(*epoch));
                let new = || Link::new(address, port.timing.reconnect);
                self.links.entry(address.clone()).or_insert_with(new).logs.push(copier.log);
            }
            actions.append(&mut log.actions);
        }
        for link in self.links.values_mut().filter(|link| link.logs.is_empty()) {
            link.abandon(port);
        }
        self.links.retain(|_, link| !link.logs.is_empty());
        actions
    }

    /// Its links, and what they need of it.
    pub fn links<'a>(
        &'a mut self,
        source: &'a Source,
    ) -> (&'a mut BTreeMap<String, Link>, Owner<'a>) {
        (&mut self.links, Owner { source, copiers: &mut self.copiers, shared: &mut self.shared })
    }

    /// Asks for the source's leaders, if that is due.
    pub fn locate_if_due(&mut self, logs: &dyn Logs, port: &mut Port, source: &Source) {
        let ((asked, misses), is_stale) = (self.located, self.shared.is_stale);
        let (mut backoff, refresh_ms) =
            (self.relocate.unwrap_or(port.timing.relocate), port.timing.refresh_ms);
        // A deposed leader returns no error, so the view is also renewed periodically.
        let due = asked.after_ms(if is_stale { backoff.pause_ms() } else { refresh_ms });
        let is_needed = is_stale || !self.links.is_empty();
        if !(is_needed && self.locator.is_idle() && port.is_due(due)) {
            return;
        }
        let is_again = is_stale && port.now().ms_since(asked) < port.timing.request_timeout_ms;
        backoff.grow();
        self.located = (port.now(), if is_again { misses + 1 } else { 0 });
        (self.relocate, self.shared.is_stale) = (is_again.then_some(backoff), false);
        // The broker may be cut off from its cluster.
        if self.located.1 > 2 && self.problem.is_empty() {
            self.locator.distrust();
        }
        let names = self.copiers.values().filter_map(|copier| Some(copier.draft(logs)?.name));
        let names = BTreeSet::from_iter(names).into_iter().map(str::to_owned).collect();
        self.locator.ask(port, source, Lane::Leaders, Some(names));
    }

    /// Reroutes the copiers if a view has arrived.
    pub fn poll_view(&mut self, logs: &dyn Logs, port: &mut Port, source: &Source) -> Actions {
        match self.locator.poll(port, source) {
            None => {}
            Some(Ok(view)) => {
                (self.view, self.problem) = (view, String::new());
                return self.route(logs, port, true);
            }
            Some(Err(why)) => (self.problem, self.shared.is_stale) = (why, true),
        }
        Actions::new()
    }
}

/// Where a copier fetches from, if it does.
///
/// # Errors
/// If the view lacks its topic, or its leader.
fn route(
    log: &mut Draft<'_>,
    view: &View,
    copier: &mut Copier,
    is_new: bool,
) -> Result<Option<Route>, Option<Absence>> {
    let entry = log.entry;
    if !entry.phase.is_fetched() || entry.has_failed(copier.index) {
        copier.problem.clear();
        return Ok(None);
    }
    if copier.failure.is_some_and(|failure| failure.cause.is_lasting()) {
        return Ok(None);
    }
    match view.topic(log.name, entry.source_id) {
        Ok(found) => {
            copier.on_topic_found();
            copier.confirmed = view.confirm(found, copier.index);
            let Some((address, epoch)) = view.leader(found, copier.index) else {
                copier.problem = "the source's partition has no leader".into();
                return Err(None);
            };
            Ok(Some(Route {
                address: address.into(),
                name: log.name.into(),
                topic: Uuid(found.id),
                epoch,
            }))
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
                        None => copier.suspect(log, cause, 0),
                    }
                }
                Absence::Error(_) => copier.problem = absence.to_string(),
                Absence::Unasked => {}
            }
            Err(Some(absence))
        }
    }
}
