//! `GET .../records`.
//!
//! A poll collects records without touching the instance's positions, and advances them in one step
//! after its last await. So an error or a disconnect before that leaves them where they were.

use super::cursors::{Cursor, Position};
use super::fetch::{self, Fetched, Part, Size, Start};
use super::instance::{Instance, State};
use super::nodes::{BACKOFF, is_transient, to_api_error};
use super::positions::leaderless;
use super::topology::{NO_LEADER, RECENT, Topology, USUAL_AGE};
use super::troubles::Source;
use super::watcher::{self, Wake};
use crate::error::ApiError;
use crate::request::{ApiRequest, ApiResponse};
use crate::rest::Proxy;
use anyhow::{Error, Result};
use sordini_client::{ErrorCode, TopicPartition, error_code};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The longest time that a poll waits for records.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The default and the largest size of the records in a response.
const BYTES: usize = 1 << 20;
const BYTES_MAX: usize = 2 << 20;
/// A response ends once it has this much JSON. Field names can make it far larger than its records.
const JSON_BYTES_MAX: usize = 16 << 20;
/// How long a poll that has records waits for those of a further leader.
const FURTHER_LEADER_WAIT: Duration = Duration::from_millis(500);

/// The partitions of each leader, in the order in which they are read.
type Plan = Vec<(i32, Vec<Start>)>;

/// Waits for records and returns them.
pub async fn records(
    proxy: &Arc<Proxy>,
    instance: &Instance,
    request: &ApiRequest,
) -> Result<ApiResponse, ApiError> {
    let [timeout, max_bytes] = ["timeout", "max_bytes"].map(|name| {
        let number = request.query.get(name)?.parse::<i64>().ok();
        if number.is_none() {
            request.warn(format!("the parameter {name:?} is ignored: it must be an integer"));
        }
        number
    });
    // Confluent's defaults are -1.
    let wait = timeout.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
    let max_bytes = max_bytes.filter(|bytes| *bytes > 0).map_or(BYTES, |bytes| bytes as usize);
    let rotation = {
        let mut state = instance.state();
        state.troubles.unreported().map_or(Ok(()), Err)?;
        state.rotation = state.rotation.wrapping_add(1);
        state.rotation.wrapping_sub(1)
    };
    let poll = Poll {
        proxy,
        instance,
        deadline: Instant::now() + wait.unwrap_or(instance.settings.wait).min(WAIT_MAX),
        max_bytes: max_bytes.min(BYTES_MAX),
        rotation,
        parts: BTreeMap::new(),
        held: None,
        must_end: false,
    };
    Ok(ApiResponse::Kind(instance.settings.format.kind(), poll.run().await?))
}

struct Poll<'a> {
    proxy: &'a Arc<Proxy>,
    instance: &'a Instance,
    deadline: Instant,
    max_bytes: usize,
    rotation: usize,
    /// What has been collected.
    parts: BTreeMap<TopicPartition, Part>,
    /// Its share of the memory for records that wait for more.
    held: Option<SemaphorePermit<'a>>,
    /// Whether the records collected so far are to be returned without waiting for more.
    must_end: bool,
}

impl Poll<'_> {
    async fn run(mut self) -> Result<String, ApiError> {
        let (instance, mut wake, mut age) = (self.instance, None, USUAL_AGE);
        loop {
            let is_first = |state: &State| state.subscription.is_some() && !state.has_polled;
            if is_first(&instance.state()) {
                instance.update(|state| state.has_polled = true);
            }
            let mut changes = instance.changes();
            let topology = match instance.shared.topology(age).await {
                Ok(topology) => topology,
                Err(error) if is_transient(&error) && Instant::now() < self.deadline => {
                    sleep(BACKOFF).await;
                    continue;
                }
                Err(error) => return Err(to_api_error(&error)),
            };
            let has_advanced = self.sweep(&topology, wake).await?;
            if let Some(response) = self.conclude()? {
                return Ok(response);
            }
            // The watcher keeps waking a poll whose fetches fail.
            let is_stuck = matches!(wake, Some(Wake::Records(_))) && !has_advanced;
            age = if is_stuck { RECENT } else { USUAL_AGE };
            let positions = self.plan(&topology).into_iter().flat_map(|(leader, starts)| {
                starts.into_iter().map(move |start| (leader, start.partition, start.offset))
            });
            let woken = async {
                if is_stuck {
                    sleep(BACKOFF).await;
                }
                watcher::wait(&instance.shared, instance.settings.isolation, positions.collect())
                    .await
            };
            wake = tokio::select! {
                wake = woken => Some(wake),
                _ = changes.changed() => None,
                () = sleep_until(self.deadline) => match self.conclude()? {
                    Some(response) => return Ok(response),
                    None => None,
                },
            };
        }
    }

    /// Fetches from the leader that has woken the poll, or else from all. Returns whether it got on.
    async fn sweep(&mut self, topology: &Topology, wake: Option<Wake>) -> Result<bool, ApiError> {
        let (instance, plan, mut has_advanced) = (self.instance, self.plan(topology), false);
        let work = fetch::work(instance.settings.format);
        instance.state().troubles.retain(|source| match source {
            Source::Fetch(node) => plan.iter().any(|(leader, _)| *leader == node),
            _ => true,
        });
        for (leader, starts) in plan {
            if leader == NO_LEADER {
                self.fail(leader, &leaderless(&starts[0].partition))?;
                continue;
            }
            let is_wanted = match wake {
                Some(Wake::Records(node)) => node == leader,
                _ => !instance.shared.nodes.is_silent(leader, work),
            };
            if !is_wanted || self.must_end {
                continue;
            }
            let fetch = fetch::fetch(self.proxy, instance, leader, starts, self.room());
            let fetched = match self.has_records() {
                true => timeout(FURTHER_LEADER_WAIT, fetch).await,
                false => Ok(fetch.await),
            };
            match fetched {
                Ok(Ok(fetched)) => has_advanced |= self.collect(leader, fetched)?,
                Ok(Err(error)) => self.fail(leader, &error)?,
                Err(_) => {}
            }
            self.reserve();
        }
        Ok(has_advanced)
    }

    fn plan(&mut self, topology: &Topology) -> Plan {
        let state = self.instance.state();
        self.discard_outdated(&state);
        let readable = state.cursors.offsets().filter(|_| !state.is_rebalancing);
        let start = |(partition, cursor, offset): (&TopicPartition, &Cursor, _)| {
            let offset = self.parts.get(partition).map_or(offset, |part| part.next);
            let Cursor { topic_id, version, .. } = *cursor;
            Start { partition: partition.clone(), topic_id, version, offset }
        };
        let (mut starts, mut plan): (Vec<_>, _) = (readable.map(start).collect(), Plan::new());
        let first = self.rotation.checked_rem(starts.len()).unwrap_or(0);
        starts.rotate_left(first);
        for start in starts {
            let leader = topology.leader(&start.partition);
            match plan.iter_mut().find(|(node, _)| *node == leader) {
                Some((_, starts)) => starts.push(start),
                None => plan.push((leader, vec![start])),
            }
        }
        plan
    }

    /// Adds what a leader has sent, and returns whether any partition got further.
    fn collect(&mut self, leader: i32, fetched: Vec<Fetched>) -> Result<bool, ApiError> {
        let (mut has_advanced, mut has_failed) = (false, false);
        for (Start { partition, version, offset, .. }, new, error) in fetched {
            // An error at a position that a seek has left behind is none.
            if !self.instance.state().cursors.is_current(&partition, version) {
                continue;
            }
            if new.next != offset {
                has_advanced = true;
                let part = self.parts.entry(partition.clone()).or_default();
                (part.version, part.next) = (new.version, new.next);
                part.json += &new.json;
                part.records += new.records;
                part.payload += new.payload;
            }
            let Some(error) = error else { continue };
            if error_code(&error) != Some(ErrorCode::OFFSET_OUT_OF_RANGE) {
                has_failed = true;
                self.fail(leader, &error)?;
            } else if self.parts.get(&partition).is_some_and(|part| part.records > 0) {
                self.must_end = true;
            } else {
                let (group, (topic, index)) = (&self.instance.group, &partition);
                tracing::info!(
                    "a REST consumer of {group} applies auto.offset.reset, since offset {offset} \
                     is out of range in partition {index} of {topic}"
                );
                let reset = self.instance.settings.reset.into();
                self.instance.update(|state| state.cursors.advance(&partition, version, reset));
            }
        }
        if !has_failed {
            self.instance.succeed(Source::Fetch(leader));
        }
        Ok(has_advanced)
    }

    /// A lasting error is the response unless records precede it. The partitions take turns to be
    /// first, so neither the error nor the records of the others stay hidden.
    fn fail(&mut self, leader: i32, error: &Error) -> Result<(), ApiError> {
        if is_transient(error) {
            self.instance.state().troubles.fail(Source::Fetch(leader), error, Instant::now());
        } else if !self.has_records() {
            return Err(to_api_error(error));
        } else {
            self.must_end = true;
        }
        Ok(())
    }

    /// Accounts for the collected records, or ends the poll if they fill a response or the memory.
    fn reserve(&mut self) {
        self.held = None;
        let room = self.room();
        let size = JSON_BYTES_MAX - room.json;
        self.held = self.instance.shared.held.try_acquire_many(size as u32).ok();
        self.must_end |= self.held.is_none() || room.bytes == 0 || room.json == 0;
    }

    /// The response, if the poll is over. This is the only place where records move positions.
    fn conclude(&mut self) -> Result<Option<String>, ApiError> {
        let instance = self.instance;
        let (mut state, is_time_up) = (instance.state(), Instant::now() >= self.deadline);
        if state.is_closed {
            return Err(super::unknown(&instance.group, &instance.name));
        }
        self.discard_outdated(&state);
        let is_over = if self.has_records() {
            let payload: usize = self.parts.values().map(|part| part.payload).sum();
            self.must_end || payload >= instance.settings.min_bytes
        } else {
            self.must_end = false;
            state.troubles.current(is_time_up).map_or(Ok(false), Err)?
        };
        if !is_over && !is_time_up {
            return Ok(None);
        }
        let mut json = String::with_capacity(JSON_BYTES_MAX - self.room().json + 2);
        for (partition, part) in std::mem::take(&mut self.parts) {
            state.cursors.advance(&partition, part.version, Position::At(part.next));
            json += &part.json;
        }
        json.replace_range(..json.len().min(1), "[");
        Ok(Some(json + "]"))
    }

    /// Drops the records that a seek, a rebalance or a concurrent poll has overtaken.
    fn discard_outdated(&mut self, state: &State) {
        self.parts.retain(|partition, part| {
            !state.is_rebalancing && state.cursors.is_current(partition, part.version)
        });
    }

    fn has_records(&self) -> bool {
        self.parts.values().any(|part| part.records > 0)
    }

    /// What still fits into the response.
    fn room(&self) -> Size {
        let all = Size { bytes: self.max_bytes, json: JSON_BYTES_MAX };
        self.parts.values().map(Part::size).fold(all, |room, used| Size {
            bytes: room.bytes.saturating_sub(used.bytes),
            json: room.json.saturating_sub(used.json),
        })
    }
}
