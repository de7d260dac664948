//! The thread that replays `_schemas`.

use super::progress::Progress;
use super::topic::{self, TOPIC};
use crate::caller::Caller;
use crate::registry::state::State;
use anyhow::{Result, ensure};
use sordini_client::consumer::Isolation;
use sordini_client::offsets::{EARLIEST, LATEST};
use sordini_client::{Cluster, Consumer, ConsumerConfig, error_chain, error_code};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::{Str, Uuid};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

/// The time between rounds while no request asks for one.
const IDLE: Duration = Duration::from_millis(500);
/// The time between failed rounds: at least, and at most while no request waits.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// After this, a silent leader is looked up again.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// After a longer outage the topic is read anew, since compaction may have removed tombstones.
const GAP_MAX: Duration = Duration::from_secs(60);
/// The fetch size.
const BYTES: i32 = 1 << 20;

/// Starts the thread, which runs until `progress` is closed.
pub fn spawn(operator: Caller, progress: Arc<Progress>) {
    let shared = progress.clone();
    let builder = thread::Builder::new().name("schemas".to_owned());
    if let Err(error) = builder.spawn(move || run(&operator, &shared)) {
        tracing::error!("cannot start the schema registry's reader: {error}");
        progress.close();
    }
}

fn run(operator: &Caller, progress: &Progress) {
    let (mut replay, mut idle, mut has_failed) = (None, Duration::ZERO, false);
    while let Some(is_asked) = progress.begin(idle) {
        let result = operator.with_cluster(|cluster| {
            cluster.set_response_timeout(RESPONSE_TIMEOUT)?;
            catch_up(cluster, &mut replay, progress, is_asked)
        });
        idle = if result.is_err() && has_failed { (2 * idle).min(BACKOFF_MAX) } else { IDLE };
        has_failed = result.is_err();
        progress.end(result);
        if has_failed {
            sleep(BACKOFF_MIN);
        } else if let Some(replay) = &mut replay {
            replay.adopt(operator);
        }
    }
}

/// The state after all committed records.
fn catch_up(
    cluster: &mut Cluster,
    replay: &mut Option<Replay>,
    progress: &Progress,
    is_asked: bool,
) -> Result<Option<State>> {
    let Some(found) = topic::find(cluster)? else {
        // A broker whose registry is unused does not bother the controller.
        if !is_asked && replay.is_none() {
            return Ok(None);
        }
        topic::confirm_absence(cluster)?;
        *replay = None;
        return Ok(Some(State::default()));
    };
    let leader = found.partitions[0].leader;
    let end = topic::offset(cluster, leader, LATEST)?;
    let is_valid = |replay: &Replay| {
        replay.topic == found.id && replay.next <= end && replay.read_at.elapsed() < GAP_MAX
    };
    let current = match replay.take().filter(is_valid) {
        Some(valid) => replay.insert(valid),
        None => replay.insert(Replay::new(found.id, topic::offset(cluster, leader, EARLIEST)?)),
    };
    while current.next < end {
        if let Err(error) = current.fetch(cluster, leader, progress) {
            if error_code(&error) == Some(ErrorCode::OFFSET_OUT_OF_RANGE) {
                *replay = None;
            }
            return Err(error);
        }
    }
    if std::mem::take(&mut current.is_unsettled) {
        current.state.settle();
    }
    current.read_at = Instant::now();
    Ok(Some(current.state.clone()))
}

/// The records of one incarnation of the topic, applied up to an offset.
struct Replay {
    topic: Uuid,
    next: i64,
    state: State,
    read_at: Instant,
    is_unsettled: bool,
    is_adopted: bool,
}

impl Replay {
    fn new(topic: Uuid, start: i64) -> Replay {
        if start > 0 {
            tracing::warn!(
                "{TOPIC} begins at offset {start}. If retention or DeleteRecords removed the \
                 records before it, their schemas are lost; restore them in IMPORT mode"
            );
        }
        let (state, read_at) = (State::after_losing(start), Instant::now());
        Replay { topic, next: start, state, read_at, is_unsettled: false, is_adopted: false }
    }

    fn fetch(&mut self, cluster: &mut Cluster, leader: i32, progress: &Progress) -> Result<()> {
        let (partition, isolation) = ((Str::of(TOPIC), 0), Isolation::ReadCommitted);
        let mut consumer =
            Consumer::new(ConsumerConfig { isolation, ..ConsumerConfig::immediate(BYTES) });
        consumer.assign(partition.clone(), self.next, None);
        let mut offsets = Vec::new();
        let fetched = consumer.fetch_from(cluster.broker(leader)?, |record| {
            offsets.push(record.offset);
            if let Err(error) = self.state.replay(record.key.unwrap_or_default(), record.value) {
                tracing::warn!("{TOPIC}, offset {}: {}", record.offset, error_chain(&error));
            }
            ControlFlow::Continue(())
        });
        let next = consumer.position(&partition).expect("it is assigned");
        let has_advanced = next > std::mem::replace(&mut self.next, next);
        if has_advanced {
            (self.read_at, self.is_unsettled) = (Instant::now(), true);
            progress.advance(&offsets);
        }
        fetched?.pop().map_or(Ok(()), |(_, error)| Err(error))?;
        ensure!(has_advanced, "{TOPIC} cannot be read beyond offset {next}");
        Ok(())
    }

    /// Protects a topic that has schemas but was created by someone else or by an earlier release.
    fn adopt(&mut self, operator: &Caller) {
        if self.is_adopted || self.state.subjects(true).next().is_none() {
            return;
        }
        let operator = operator.clone();
        // It needs the controller, which reads must not wait for.
        let adopt = move || {
            if let Err(error) = operator.with_cluster(topic::adopt) {
                tracing::warn!("{}", error_chain(&error));
            }
        };
        self.is_adopted = thread::Builder::new().spawn(adopt).is_ok();
    }
}
