//! The rates of bytes and records of all nodes and topics, sampled in the background.

mod samples;

use super::log_dirs::{self, Extra};
use super::partitions::{self, Topic};
use super::survey::{Survey, lock};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::context::Context;
use crate::error::ApiError;
use anyhow::{Result, ensure};
use samples::{Rate, Sample, Samples};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::time::now_ms;
use sordini_client::{ErrorCode, Str, error_code};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The time between samples while somebody looks at rates, and otherwise.
const WATCHED_INTERVAL: Duration = Duration::from_secs(5);
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// The time between the first two readings, which give the first sample.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
/// How long a look counts.
const WATCH_TIME: Duration = Duration::from_secs(60);
/// Each so many replicas add one interval, so that the cost per second is bounded.
const REPLICAS_PER_INTERVAL: usize = 5000;
/// The busiest topics that are listed.
const BUSIEST_MAX: usize = 5;

/// The query of `console/rates`. Without a topic or a node it is about the cluster.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RatesQuery {
    topic: Option<String>,
    node: Option<i32>,
}

/// The samples of one server.
#[derive(Default)]
pub struct Rates {
    samples: Mutex<Samples>,
    /// What the last sample lacked. It names only nodes.
    notes: Mutex<Vec<String>>,
    watched: Mutex<Option<Instant>>,
    wake: Notify,
    /// Whether the node's own login was denied, which is then repeated only for somebody who looks.
    is_denied: AtomicBool,
}

/// The last sample, for a list.
#[derive(Default)]
pub struct Latest {
    sample: Option<Arc<Sample>>,
    topics: Arc<BTreeMap<Str, Rate>>,
}

impl Latest {
    /// The rates of a topic.
    pub fn of_topic(&self, topic: &Topic) -> Value {
        let Some(sample) = &self.sample else { return Value::Null };
        let rate = self.topics.get(&topic.name).copied().unwrap_or_default();
        sample.point(Some(rate), Some(&holders(topic)))
    }

    /// The rates of a node.
    pub fn of_node(&self, node: i32) -> Value {
        self.sample.as_ref().map_or(Value::Null, |sample| sample.of_node(node))
    }
}

fn holders(topic: &Topic) -> BTreeSet<i32> {
    topic.partitions.iter().flat_map(|partition| &partition.replicas).copied().collect()
}

impl Rates {
    /// Starts to sample on the current runtime, until that ends.
    pub fn start(context: &Context) -> Arc<Rates> {
        let (rates, context) = (Arc::<Rates>::default(), context.clone());
        let (shared, lane) = (rates.clone(), context.lane("rate samples", 1));
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = tokio::time::sleep(shared.interval()) => {}
                    () = shared.wake.notified() => {}
                }
                if shared.is_denied.load(Ordering::Relaxed) && !shared.is_watched() {
                    continue;
                }
                let (rates, survey) = (shared.clone(), Survey::new(&context, &context.operator));
                let sample = move || {
                    rates.sample(&survey);
                    Ok(())
                };
                // It fails only while the server is overloaded; the next sample may succeed.
                let _ = lane.run(sample).await;
            }
        });
        rates
    }

    fn is_watched(&self) -> bool {
        lock(&self.watched).is_some_and(|since| since.elapsed() < WATCH_TIME)
    }

    fn watch(&self) {
        let was_watched = self.is_watched();
        *lock(&self.watched) = Some(Instant::now());
        if !was_watched {
            self.wake.notify_one();
        }
    }

    fn interval(&self) -> Duration {
        let (is_watched, samples) = (self.is_watched(), lock(&self.samples));
        let base = match is_watched {
            true if samples.all().is_empty() => FIRST_INTERVAL,
            true => WATCHED_INTERVAL,
            false => IDLE_INTERVAL,
        };
        base * (1 + samples.replicas() / REPLICAS_PER_INTERVAL) as u32
    }

    fn sample(&self, survey: &Survey) {
        let topics = survey.or_note("Rates", partitions::topics(survey, None));
        let alive = survey.local(|cluster| Ok(Vec::from_iter(cluster.nodes()?.keys().copied())));
        let mut work = BTreeMap::<i32, Vec<_>>::new();
        if let Some(topics) = &topics {
            work.extend(alive.into_iter().flatten().map(|node| (node, Vec::new())));
            for partition in topics.iter().flat_map(|topic| &topic.partitions) {
                for node in &partition.replicas {
                    work.entry(*node).or_default().push(&partition.id);
                }
            }
        }
        let nodes = Vec::from_iter(work.keys().copied());
        self.is_denied.store(false, Ordering::Relaxed);
        let readings = survey.each("Rates", work, |link, ids| {
            let directory =
                log_dirs::describe(link, &ids, Extra::Traffic).inspect_err(|error| {
                    if error_code(error) == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) {
                        self.is_denied.store(true, Ordering::Relaxed);
                    }
                })?;
            ensure!(directory.uptime_ms.is_some(), "its release does not report them");
            Ok(directory)
        });
        *lock(&self.notes) = survey.notes();
        lock(&self.samples).add(now_ms(), &nodes, readings);
    }

    /// The last sample, if it is recent and the caller may describe the cluster.
    pub fn latest(&self, survey: &Survey) -> Result<Latest> {
        if !survey.may(Operation::Describe, Kind::Cluster, CLUSTER)? {
            return Ok(Latest::default());
        }
        // Before this look shortens the interval.
        let oldest = now_ms() - (self.interval() + IDLE_INTERVAL).as_millis() as i64;
        self.watch();
        let samples = lock(&self.samples);
        let last = samples.all().back().filter(|sample| sample.time >= oldest);
        Ok(Latest { sample: last.cloned(), topics: samples.topics() })
    }

    /// The history of the cluster, a node or a topic.
    pub fn history(&self, survey: &Survey, query: &RatesQuery) -> Result<Value, ApiError> {
        if query.topic.is_some() && query.node.is_some() {
            return Err(ApiError::new(400, "rates are kept for a topic or a node, not for both"));
        }
        survey.caller.require(Operation::Describe, Kind::Cluster, CLUSTER)?;
        let topic =
            query.topic.as_deref().map(|name| partitions::topic(survey, name)).transpose()?;
        self.watch();
        let samples = lock(&self.samples);
        let (all, topics) = (samples.all().clone(), samples.topics());
        drop(samples);

        let nodes = topic.as_ref().map(holders);
        let points = all.iter().map(|sample| match (&topic, query.node) {
            (Some(topic), _) => sample.point(sample.topic(&topic.name), nodes.as_ref()),
            (None, Some(node)) => sample.of_node(node),
            (None, None) => sample.point(Some(sample.total()), None),
        });
        let points: Vec<Value> = points.collect();
        if points.last().is_some_and(|point| point["unknown"] != 0) {
            lock(&self.notes).iter().for_each(|note| survey.note(note.clone()));
        }
        let mut busiest = Vec::new();
        if let (Some(last), None, None) = (all.back(), &topic, query.node) {
            let names = last.busiest();
            let allowed = survey.caller.may(Operation::Describe, Kind::Topic, &names)?;
            let visible = names.iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed);
            busiest.extend(visible.take(BUSIEST_MAX).map(|(name, _)| {
                json!({ "name": name, "rates": last.point(topics.get(*name).copied(), None) })
            }));
        }
        Ok(json!({
            "points": points, "busiest": busiest, "node": survey.context.monitor.local.node,
            "interval_s": self.interval().as_secs(),
        }))
    }
}
