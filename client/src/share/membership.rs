//! Membership in a share group: a thread that sends heartbeats and looks up the leaders.

use super::PartitionId;
use crate::{Address, Cluster, ErrorCode, RETRY_BACKOFF, check_code, error_code};
use crate::{is_disconnected, is_retriable};
use anyhow::{Context, Error, Result, anyhow};
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatRequest;
use sordini_wire::primitive::{Str, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The member epochs that join and leave.
const JOIN: i32 = 0;
const LEAVE: i32 = -1;
/// Well below the session timeout, so that a member outlives an unresponsive node.
const RESPONSE_MAX: Duration = Duration::from_secs(8);
/// How often the leaders are looked up without a cause. An unresponsive one gives no error.
const METADATA_AGE_MAX: Duration = Duration::from_secs(5);
/// The pause after an error that is not retriable.
const ERROR_BACKOFF: Duration = Duration::from_secs(1);

/// Where an assigned partition is.
#[derive(Debug)]
pub struct Location {
    pub topic: Str,
    /// A node that [`Assignment::brokers`] has.
    pub leader: Option<i32>,
}

/// The assigned partitions with their leaders.
#[derive(Debug, Default)]
pub struct Assignment {
    pub partitions: BTreeMap<PartitionId, Location>,
    pub brokers: BTreeMap<i32, Address>,
    /// All topics ever seen, since a response may arrive after its partition was revoked.
    names: BTreeMap<Uuid, Str>,
}

impl Assignment {
    pub fn by_leader(&self) -> BTreeMap<i32, BTreeSet<PartitionId>> {
        let mut all = BTreeMap::<_, BTreeSet<_>>::new();
        for (id, location) in &self.partitions {
            if let Some(leader) = location.leader {
                all.entry(leader).or_default().insert(*id);
            }
        }
        all
    }

    pub fn name(&self, topic: Uuid) -> Str {
        self.names.get(&topic).cloned().unwrap_or_else(|| topic.to_string().into())
    }

    /// A fetch, for an error message.
    pub fn operation(&self, (topic, index): PartitionId) -> String {
        format!("fetch from partition {index} of {}", self.name(topic))
    }
}

/// What the consumer and the thread exchange.
#[derive(Debug, Default)]
struct State {
    assignment: Arc<Assignment>,
    error: Option<Error>,
    wants_metadata: bool,
    is_leaving: bool,
    /// Nobody waits for the result of leaving, so it is not retried.
    is_dropped: bool,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The consumer's handle to the thread. Dropping it leaves the group.
#[derive(Debug)]
pub struct Membership {
    pub group: Str,
    pub member: Str,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Result<()>>>,
}

impl Membership {
    /// Joins, retrying until the cluster's timeout, and starts the thread.
    pub fn join(mut cluster: Cluster, group: Str, topics: Vec<Str>) -> Result<Membership> {
        cluster.set_response_timeout(RESPONSE_MAX)?;
        cluster.version::<ShareGroupHeartbeatRequest>().context("share groups are unavailable")?;
        let (member, shared) = (new_member_id(), Arc::<Shared>::default());
        let mut worker = Worker {
            cluster,
            shared: shared.clone(),
            group: group.clone(),
            member: member.clone(),
            topics,
            coordinator: None,
            epoch: JOIN,
            is_in_step: false,
            assigned: BTreeSet::new(),
            heartbeat_due: Instant::now(),
            metadata_due: Instant::now(),
        };
        worker.retry(Worker::step)?;
        let thread = std::thread::Builder::new().name("share heartbeat".into());
        let thread = thread.spawn(move || worker.run()).context("cannot start a thread")?;
        Ok(Membership { group, member, shared, thread: Some(thread) })
    }

    pub fn assignment(&self) -> Arc<Assignment> {
        self.shared.lock().assignment.clone()
    }

    pub fn take_error(&self) -> Option<Error> {
        self.shared.lock().error.take()
    }

    /// Has the leaders looked up again.
    pub fn refresh(&self) {
        self.shared.lock().wants_metadata = true;
        self.shared.changed.notify_all();
    }

    pub fn leave(&mut self) -> Result<()> {
        self.shared.lock().is_leaving = true;
        self.shared.changed.notify_all();
        let Some(thread) = self.thread.take() else { return Ok(()) };
        thread.join().unwrap_or_else(|_| Err(anyhow!("the heartbeat thread has panicked")))
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        // If it fails, the member's session times out.
        self.shared.lock().is_dropped = true;
        let _ = self.leave();
    }
}

/// A random UUID in Kafka's notation, from the seeds of the standard library's hash maps.
fn new_member_id() -> Str {
    let [high, low] = [0, 1].map(|half: u8| u128::from(RandomState::new().hash_one(half)));
    Uuid((high << 64 | low).to_be_bytes()).to_string().into()
}

struct Worker {
    cluster: Cluster,
    shared: Arc<Shared>,
    group: Str,
    member: Str,
    topics: Vec<Str>,
    coordinator: Option<i32>,
    epoch: i32,
    /// Whether the last heartbeat succeeded. If not, the next one repeats the subscription, which
    /// makes the coordinator repeat the assignment.
    is_in_step: bool,
    assigned: BTreeSet<PartitionId>,
    heartbeat_due: Instant,
    metadata_due: Instant,
}

impl Worker {
    fn run(mut self) -> Result<()> {
        let shared = self.shared.clone();
        loop {
            let result = self.retry(Worker::step);
            let pause = if result.is_ok() { RETRY_BACKOFF } else { ERROR_BACKOFF };
            let mut state = shared.lock();
            state.error = result.err();
            // The pause limits the rate of lookups while a partition keeps failing.
            let earliest = Instant::now() + pause;
            while !state.is_leaving {
                if std::mem::take(&mut state.wants_metadata) {
                    self.metadata_due = earliest;
                }
                let due = self.heartbeat_due.min(self.metadata_due).max(earliest);
                let Some(left) = due.checked_duration_since(Instant::now()) else { break };
                let waited = shared.changed.wait_timeout(state, left);
                (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            }
            if std::mem::take(&mut state.is_leaving) {
                drop(state);
                return self.retry(Worker::leave);
            }
        }
    }

    /// Runs `act`, and again after errors that may pass, until the cluster's timeout.
    fn retry(&mut self, act: fn(&mut Worker) -> Result<()>) -> Result<()> {
        let (started, timeout) = (Instant::now(), self.cluster.config().timeout);
        loop {
            let Err(error) = act(self) else { return Ok(()) };
            self.coordinator = None;
            let is_gone = is_disconnected(&error);
            if is_gone {
                let _ = self.cluster.reconnect(); // the next attempt reports a failure
            }
            let state = self.shared.lock();
            let is_stopped = state.is_leaving || state.is_dropped || self.cluster.is_cancelled();
            drop(state);
            if !(is_gone || is_retriable(&error) || is_fenced(&error)) || is_stopped {
                return Err(error);
            }
            if started.elapsed() >= timeout {
                return Err(error.context(format!("gave up after {} s", timeout.as_secs())));
            }
            std::thread::sleep(RETRY_BACKOFF);
        }
    }

    /// Does what is due. Leaders are looked up even while the coordinator is unavailable.
    fn step(&mut self) -> Result<()> {
        let beat = if self.heartbeat_due <= Instant::now() { self.heartbeat() } else { Ok(()) };
        let wanted = std::mem::take(&mut self.shared.lock().wants_metadata);
        if wanted || self.metadata_due <= Instant::now() {
            self.metadata_due = Instant::now();
            return beat.and(self.find_leaders());
        }
        beat
    }

    fn heartbeat(&mut self) -> Result<()> {
        let Err(error) = self.send(self.epoch) else { return Ok(()) };
        // The member has expired, or its group was deleted.
        if self.epoch != JOIN && is_unknown_member(&error) {
            self.epoch = JOIN;
            return self.send(JOIN);
        }
        Err(error)
    }

    fn leave(&mut self) -> Result<()> {
        self.send(LEAVE)
            .or_else(|error| if is_unknown_member(&error) { Ok(()) } else { Err(error) })
    }

    fn send(&mut self, member_epoch: i32) -> Result<()> {
        let node = match self.coordinator {
            Some(node) => node,
            None => *self.coordinator.insert(self.cluster.coordinator(&self.group)?),
        };
        let is_complete = !std::mem::take(&mut self.is_in_step) && member_epoch != LEAVE;
        let response = self.cluster.broker(node)?.call(&ShareGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.member.clone(),
            member_epoch,
            subscribed_topic_names: is_complete.then(|| self.topics.clone()),
            ..Default::default()
        })?;
        check_code(response.error_code, response.error_message.as_deref(), || {
            let verb = match member_epoch {
                JOIN => "join",
                LEAVE => "leave",
                _ => "stay in",
            };
            format!("{verb} the share group {}", self.group)
        })?;
        (self.epoch, self.is_in_step) = (response.member_epoch, true);
        let interval = Duration::from_millis(response.heartbeat_interval_ms.max(0) as u64);
        self.heartbeat_due = Instant::now() + interval;
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.iter();
            let all = topics.flat_map(|t| t.partitions.iter().map(|index| (t.topic_id, *index)));
            (self.assigned, self.metadata_due) = (all.collect(), Instant::now());
        }
        Ok(())
    }

    fn find_leaders(&mut self) -> Result<()> {
        let response = self.cluster.metadata(Some(self.topics.clone()), false)?;
        let brokers = self.cluster.known_nodes().clone();
        let mut names = self.shared.lock().assignment.names.clone();
        let mut partitions = BTreeMap::new();
        for topic in response.topics.into_iter().filter(|topic| topic.error_code == 0) {
            let name = topic.name.unwrap_or_default().detached();
            for partition in topic.partitions {
                let id = (topic.topic_id, partition.partition_index);
                let leader = Some(partition.leader_id).filter(|node| brokers.contains_key(node));
                if self.assigned.contains(&id) {
                    partitions.insert(id, Location { topic: name.clone(), leader });
                }
            }
            names.insert(topic.topic_id, name);
        }
        // This node may not know of a new topic yet.
        let is_complete = partitions.len() == self.assigned.len();
        self.metadata_due =
            Instant::now() + if is_complete { METADATA_AGE_MAX } else { RETRY_BACKOFF };
        self.shared.lock().assignment = Arc::new(Assignment { partitions, brokers, names });
        Ok(())
    }
}

fn is_fenced(error: &Error) -> bool {
    matches!(error_code(error), Some(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH))
}

/// In a join, GROUP_ID_NOT_FOUND instead means that the group has another type.
fn is_unknown_member(error: &Error) -> bool {
    is_fenced(error) || error_code(error) == Some(ErrorCode::GROUP_ID_NOT_FOUND)
}
