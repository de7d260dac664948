//! An injected fault: which requests it hits.
//!
//! Without `total` and `for`, that depends only on the seed, the fault, the client ID and that
//! client's earlier matches, not on the order in which clients are served.

use super::rule::{Effect, Rule};
use super::{ByClient, Fault, When, glob_matches};
use crate::testing::history::IncomingRequest;
use crate::testing::responses::concerns_acknowledgements;
use crate::testing::responses::{Item, Scope};
use sordini_sim_disk::chance::Chance;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;
use std::time::Instant;

/// A request at one of the two moments when a fault can strike.
pub struct Probe<'a> {
    pub request: &'a IncomingRequest<'a>,
    pub when: When,
    pub now: Instant,
    /// The partitions in which it stored or fetched records. That takes a look at the response,
    /// so it is asked only when needed.
    pub with_records: &'a dyn Fn() -> Vec<Item>,
    /// The fault that throttles the connection, which does not hit it again.
    pub throttled_by: Option<u64>,
}

/// A fault striking a request.
#[derive(Debug)]
pub struct Hit {
    /// The fault's number.
    pub fault: u64,
    pub effect: Effect,
    /// The matching part of the request.
    pub scope: Scope,
}

/// A validated fault and its counters.
#[derive(Debug)]
pub struct ActiveFault {
    /// The definition.
    pub fault: Fault,
    rule: Rule,
    /// Matches and hits.
    clients: ByClient<(u64, u64)>,
    /// How many requests were hit.
    pub hits: u64,
    first_hit: Option<Instant>,
}

impl ActiveFault {
    /// Validates a fault.
    pub fn new(fault: Fault) -> Result<ActiveFault, String> {
        let rule = Rule::new(&fault)?;
        Ok(ActiveFault { fault, rule, clients: ByClient::default(), hits: 0, first_hit: None })
    }

    /// Whether it hits only members of groups.
    pub fn needs_member(&self) -> bool {
        matches!(self.rule.effect, Effect::Absence(_))
    }

    /// Whether it was an outage, and that has ended.
    pub fn has_expired(&self, now: Instant) -> bool {
        let outage = self.first_hit.zip(self.rule.outage);
        outage.is_some_and(|(start, duration)| now.duration_since(start) >= duration)
    }

    /// Counts a matching request, and decides whether it is hit. `number` is the fault's number.
    pub fn apply(&mut self, (seed, number): (u64, u64), probe: &Probe<'_>) -> Option<Hit> {
        if self.fault.when != probe.when
            || probe.throttled_by == Some(number)
            || self.fault.total.is_some_and(|total| self.hits >= total)
            || self.has_expired(probe.now)
        {
            return None;
        }
        let scope = self.scope(probe)?;
        let is_outage = self.first_hit.is_some() && self.rule.outage.is_some();
        if !is_outage && !self.is_due((seed, number), probe.request.client) {
            return None;
        }
        self.hits += 1;
        self.first_hit.get_or_insert(probe.now);
        Some(Hit { fault: number, effect: self.rule.effect.clone(), scope })
    }

    /// Applies `nth`, `times` and `chance` to a client's next matching request.
    fn is_due(&mut self, (seed, number): (u64, u64), client: &str) -> bool {
        let (matched, hits) = self.clients.entry(client);
        *matched += 1;
        let is_over = self.fault.times != 0 && *hits >= self.fault.times;
        if *matched < self.fault.nth || is_over {
            return false;
        }
        // Each client has its own random stream, indexed by its match count.
        let stream = client
            .bytes()
            .fold(number, |sum, byte| sum.wrapping_mul(0x0100_0000_01b3) ^ u64::from(byte));
        let draw = Chance::new(seed ^ *matched << 32, stream).below(1 << 32);
        let is_hit = (draw as f64) < self.fault.chance * (1_u64 << 32) as f64;
        *hits += u64::from(is_hit);
        is_hit
    }

    /// The part of a request that matches, if the request does.
    fn scope(&self, probe: &Probe<'_>) -> Option<Scope> {
        let (matches, request) = (&self.fault.matches, probe.request);
        let (subject, apis) = (request.subject, &self.rule.apis);
        let fits = |pattern: &Option<String>, text: &str| {
            pattern.as_ref().is_none_or(|pattern| glob_matches(pattern, text))
        };
        let select = |pattern: &Option<String>, ids: &[Str]| {
            let ids: Vec<Str> = ids.iter().filter(|id| fits(pattern, id)).cloned().collect();
            (pattern.is_none() || !ids.is_empty()).then_some(ids)
        };
        // A Metadata request for no topic has no place for any other error.
        let is_futile = subject.wants_only_brokers
            && matches!(self.rule.effect, Effect::Error(code)
                if code != ErrorCode::REBOOTSTRAP_REQUIRED);
        if !(apis.is_empty() || apis.contains(&request.key))
            || matches.node.is_some_and(|node| node != request.node)
            || matches.acks.is_some_and(|acks| subject.acks != Some(acks))
            || !fits(&matches.client, request.client)
            || is_futile
        {
            return None;
        }
        let groups = select(&matches.group, &subject.groups)?;
        let transactional_ids = select(&matches.transactional_id, &subject.transactional_ids)?;
        // Metadata names no partitions, but returns them; a fault must ask for that by name.
        let implied = matches.partition.filter(|_| request.key == ApiKey::METADATA);
        let implied = implied.filter(|_| !apis.is_empty());
        let mut items = match matches.records {
            true => (probe.with_records)(),
            false => subject.items.clone(),
        };
        let needs_acknowledgements = request.key == ApiKey::SHARE_FETCH
            && matches!(self.rule.effect, Effect::Error(code) if concerns_acknowledgements(code));
        if needs_acknowledgements {
            let acknowledged = &subject.acknowledged;
            items.retain(|item| {
                item.partition
                    .is_some_and(|index| acknowledged.contains(&(item.key.clone(), index)))
            });
        }
        items.retain_mut(|item| {
            item.partition = item.partition.or(implied);
            let is_named = matches.topic.is_none() || item.topic.is_some();
            is_named
                && fits(&matches.topic, item.topic.as_deref().unwrap_or_default())
                && matches.partition.is_none_or(|partition| item.partition == Some(partition))
        });
        let is_narrow = matches.topic.is_some()
            || matches.partition.is_some()
            || matches.records
            || needs_acknowledgements;
        (!is_narrow || !items.is_empty())
            .then(|| Scope::new(items, is_narrow, groups, transactional_ids))
    }
}
