//! The clients that push their metrics to this node (KIP-714).
//!
//! Sums are requested as totals, so only each client's last payload is kept. It is decoded outside
//! the core, when metrics are scraped, and only the metrics that were requested are shown. Nothing
//! is kept of a client of which none are, so that it cannot displace the others.

mod invariants;

use crate::auth::Principal;
use crate::base::ConnId;
use crate::base::rows::ClientMetricsRow;
use crate::config::client_metrics::{self, INTERVAL_MS, SELECTORS};
use crate::context::RequestContext;
use crate::metadata::{Metadata, ResourceKind};
use crate::pattern::Work;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Offset};
use sordini_wire::codec::Codec;
use sordini_wire::primitive::{Str, Uuid};
use std::ops::Bound;
use std::sync::Arc;

/// Clients that are remembered. Beyond it, the one that would expire first is forgotten.
const CLIENTS_MAX: usize = 10_000;
/// The payloads of all clients together.
const PAYLOAD_BYTES_MAX: usize = 16 << 20;
/// Distinct lists of prefixes that are remembered for sharing.
const METRIC_LISTS_MAX: usize = 256;
/// A client is forgotten after three silent intervals, but not within this time, ms.
const KEPT_MS_MIN: u64 = 60_000;
/// Client IDs and software names are cut to this many characters.
const NAME_CHARS_MAX: usize = 128;

/// What is wanted of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    pub id: i32,
    pub interval_ms: i32,
    /// Prefixes of names.
    pub metrics: Vec<Str>,
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TelemetryError {
    /// It comes too early, or the payloads take all their memory.
    Throttled,
    UnknownSubscription,
    /// The instance has terminated, or belongs to another principal.
    Invalid,
}

/// A push whose form was checked.
pub struct Push<'a> {
    pub subscription: i32,
    pub is_last: bool,
    pub codec: Codec,
    pub payload: &'a [u8],
}

#[derive(Clone, Debug)]
struct Instance {
    principal: Principal,
    client_id: Str,
    /// The ID and the interval of its subscription, and the end of the metadata they are from.
    subscription: (i32, i32, Offset),
    next_get: Mono,
    next_push: Mono,
    expires: Mono,
    has_terminated: bool,
    payload: (Codec, Bytes),
    /// The prefixes that its subscription requests.
    metrics: Arc<[String]>,
}

/// Who sends a request, and when.
pub struct Sender<'a> {
    pub instance: Uuid,
    pub conn: ConnId,
    pub request: &'a RequestContext,
    pub now: Mono,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Telemetry {
    /// The software name and version that each connection has sent with ApiVersions.
    software: BTreeMap<ConnId, [Str; 2]>,
    instances: BTreeMap<Uuid, Instance>,
    by_expiry: BTreeSet<(Mono, Uuid)>,
    payload_bytes: usize,
    /// The lists of prefixes in use. Instances share them, since one can be long.
    metric_lists: BTreeSet<Arc<[String]>>,
}

/// Whether any subscription exists.
pub fn is_subscribed(metadata: &Metadata) -> bool {
    metadata.configured(ResourceKind::ClientMetrics).next().is_some()
}

fn short(name: &str) -> Str {
    name.chars().take(NAME_CHARS_MAX).collect::<String>().into()
}

impl Telemetry {
    pub fn note_software(&mut self, conn: ConnId, software: [&Str; 2]) {
        self.software.insert(conn, software.map(|name| short(name)));
    }

    pub fn connection_closed(&mut self, conn: ConnId) {
        self.software.remove(&conn);
    }

    /// Tells a client what to push.
    pub fn subscribe(
        &mut self,
        metadata: &Metadata,
        sender: &Sender<'_>,
    ) -> Result<Subscription, TelemetryError> {
        let subscription = self.subscription(metadata, sender);
        let before = self.instances.get(&sender.instance).map(|known| known.subscription.0);
        let Some(instance) = self.enroll(metadata, sender, &subscription)? else {
            return Ok(subscription);
        };
        if sender.now < instance.next_get && before == Some(subscription.id) {
            return Err(TelemetryError::Throttled);
        }
        // Clients spread their first push over the interval.
        (instance.next_get, instance.next_push) = (instance.next(sender.now), sender.now);
        Ok(subscription)
    }

    /// Keeps a client's metrics in place of its last ones.
    pub fn push(
        &mut self,
        metadata: &Metadata,
        sender: &Sender<'_>,
        push: Push<'_>,
    ) -> Result<(), TelemetryError> {
        let known = self.instances.get(&sender.instance).filter(|known| sender.now < known.expires);
        if known.is_none_or(|known| known.subscription.2 != metadata.end()) {
            let subscription = self.subscription(metadata, sender);
            if self.enroll(metadata, sender, &subscription)?.is_none() {
                let is_current = push.subscription == subscription.id;
                return is_current.then_some(()).ok_or(TelemetryError::UnknownSubscription);
            }
        }
        let (current, others) = (self.instances[&sender.instance].subscription, self.payload_bytes);
        let instance = self.instance(sender, current)?;
        if instance.has_terminated {
            return Err(TelemetryError::Invalid);
        }
        if push.subscription != current.0 {
            instance.next_get = sender.now;
            return Err(TelemetryError::UnknownSubscription);
        }
        let total = others - instance.payload.1.len() + push.payload.len();
        if sender.now < instance.next_push && !push.is_last || total > PAYLOAD_BYTES_MAX {
            return Err(TelemetryError::Throttled);
        }
        (instance.next_push, instance.has_terminated) = (instance.next(sender.now), push.is_last);
        let before = instance.payload.1.len();
        instance.payload = (push.codec, Bytes::copy_from_slice(push.payload));
        self.payload_bytes = self.payload_bytes - before + push.payload.len();
        Ok(())
    }

    /// The payloads of the live clients behind `after`.
    pub fn rows(&self, now: Mono, after: Bound<Uuid>) -> impl Iterator<Item = ClientMetricsRow> {
        let all = self.instances.range((after, Bound::Unbounded));
        let shown = all.filter(move |(_, i)| now < i.expires && !i.payload.1.is_empty());
        shown.map(|(id, instance)| ClientMetricsRow {
            instance: *id,
            client_id: instance.client_id.clone(),
            codec: instance.payload.0,
            payload: instance.payload.1.clone(),
        })
    }

    /// The prefixes of the metrics that are requested of a client.
    pub fn requested_metrics(&self, instance: Uuid) -> Option<Arc<[String]>> {
        self.instances.get(&instance).map(|known| Arc::clone(&known.metrics))
    }

    /// Notes the sender's current subscription. It has no entry if no metrics are requested of it.
    fn enroll(
        &mut self,
        metadata: &Metadata,
        sender: &Sender<'_>,
        subscription: &Subscription,
    ) -> Result<Option<&mut Instance>, TelemetryError> {
        if subscription.metrics.is_empty() {
            match self.instances.get(&sender.instance) {
                Some(known) if known.principal != sender.request.principal => {
                    return Err(TelemetryError::Invalid);
                }
                _ => self.forget(sender.instance),
            }
            return Ok(None);
        }
        let mut metrics: Arc<[String]> = subscription.metrics.iter().map(Str::to_string).collect();
        if let Some(shared) = self.metric_lists.get(&metrics) {
            metrics = Arc::clone(shared);
        } else {
            if self.metric_lists.len() >= METRIC_LISTS_MAX {
                self.metric_lists.clear();
            }
            self.metric_lists.insert(Arc::clone(&metrics));
        }
        let current = (subscription.id, subscription.interval_ms, metadata.end());
        let instance = self.instance(sender, current)?;
        (instance.subscription, instance.metrics) = (current, metrics);
        Ok(Some(instance))
    }

    fn forget(&mut self, id: Uuid) {
        if let Some(instance) = self.instances.remove(&id) {
            self.by_expiry.remove(&(instance.expires, id));
            self.payload_bytes -= instance.payload.1.len();
        }
    }

    /// The union of the subscriptions that a client matches.
    fn subscription(&self, metadata: &Metadata, sender: &Sender<'_>) -> Subscription {
        let (client, software) = (&sender.request.client, self.software.get(&sender.conn));
        let [name, version] = software.cloned().unwrap_or_default();
        let values: [String; SELECTORS.len()] = [
            sender.instance.to_string(),
            client.id.to_string(),
            name.to_string(),
            version.to_string(),
            client.host.map(|host| host.to_canonical().to_string()).unwrap_or_default(),
            sender.request.port.to_string(),
        ];
        let mut work = Work::of_a_request();
        let mut matches = |text: &str| {
            work.spend(1)?;
            let (index, mut pattern) = client_metrics::selector(text).ok()?;
            work.spend(pattern.compile_work())?;
            pattern.matches(&values[index], &mut work)
        };
        let (mut metrics, mut interval_ms) = (BTreeSet::new(), INTERVAL_MS);
        for resource in metadata.configured(ResourceKind::ClientMetrics) {
            let set = metadata.configs(resource);
            if client_metrics::list(set, "match").all(|text| matches(text) == Some(true)) {
                metrics.extend(client_metrics::list(set, "metrics"));
                let own = set.get("interval.ms").and_then(|ms| ms.trim().parse().ok());
                interval_ms = interval_ms.min(own.unwrap_or(INTERVAL_MS));
            }
        }
        let metrics: Vec<Str> = match metrics.contains("*") {
            true => vec![Str::of("*")],
            false => metrics.into_iter().map(Str::from).collect(),
        };
        // The same on every node, since a client pushes to any of them.
        let mut hash = crc32fast::Hasher::new();
        hash.update(&sender.instance.0);
        hash.update(&interval_ms.to_be_bytes());
        metrics.iter().for_each(|name| hash.update(format!("{name},").as_bytes()));
        Subscription { id: hash.finalize() as i32, interval_ms, metrics }
    }

    /// The sender's entry, which is created if need be and lives on for a while.
    fn instance(
        &mut self,
        Sender { instance: id, request, now, .. }: &Sender<'_>,
        subscription: (i32, i32, Offset),
    ) -> Result<&mut Instance, TelemetryError> {
        let is_full = |all: &Telemetry| all.instances.len() >= CLIENTS_MAX;
        while let Some(&(expires, first)) = self.by_expiry.first()
            && (expires <= *now || is_full(self) && !self.instances.contains_key(id))
        {
            self.forget(first);
        }
        let instance = self.instances.entry(*id).or_insert_with(|| Instance {
            principal: request.principal.clone(),
            client_id: short(&request.client.id),
            subscription,
            next_get: *now,
            next_push: *now,
            expires: *now,
            has_terminated: false,
            payload: (Codec::None, Bytes::new()),
            metrics: Arc::default(),
        });
        if instance.principal != request.principal {
            return Err(TelemetryError::Invalid);
        }
        self.by_expiry.remove(&(instance.expires, *id));
        instance.expires = now.after_ms(KEPT_MS_MIN.max(3 * subscription.1 as u64));
        self.by_expiry.insert((instance.expires, *id));
        Ok(instance)
    }
}

impl Instance {
    /// When the next request may come: a little early, since clocks differ.
    fn next(&self, now: Mono) -> Mono {
        now.after_ms(self.subscription.1 as u64 * 9 / 10)
    }
}
