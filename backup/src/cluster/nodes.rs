//! The requests with which a backup learns a cluster's state, and their retries.

use super::manifest::Snapshot;
use super::{Cluster, Transient};
use crate::host::Host;
use anyhow::{Context, Result, anyhow, bail, ensure};
use sordini_core::api::fetch::backup::{self, Coordinator};
use sordini_core::metadata::{Metadata, TopicId};
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse, PartitionData};
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The pause before a retry.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// How long a lookup of offsets follows leaders that move, and its pause between two rounds. Both
/// lookups of end offsets must fit into one pause of commits.
const MOVE_TIMEOUT: Duration = Duration::from_secs(1);
const MOVE_POLL: Duration = Duration::from_millis(20);

/// A topic and a partition index.
pub type Key = (TopicId, u32);
/// The topic name and the leader of partitions; -1 if there is none.
pub type Leaders = BTreeMap<Key, (Str, i32)>;
/// An offset of each partition, and its leader epoch.
pub type Offsets = BTreeMap<Key, (u64, i32)>;

/// A failure after which the next attempt may succeed.
pub fn again(why: &'static str) -> anyhow::Error {
    Transient(anyhow!(why)).into()
}

/// Whether the next attempt may succeed.
pub fn is_transient(error: &anyhow::Error) -> bool {
    error.is::<Transient>()
}

/// Turns a response's error code into an error, unless it is zero.
pub fn check_code(host: &dyn Host, code: i16, operation: impl FnOnce() -> String) -> Result<()> {
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(()),
        code if code.is_retriable() => Err(Transient(host.refusal(code, operation())).into()),
        code => Err(host.refusal(code, operation())),
    }
}

/// The nodes of a cluster.
pub struct Nodes<'a> {
    /// Where the backup runs.
    pub host: &'a dyn Host,
    cluster: &'a mut dyn Cluster,
    /// The cluster's ID.
    pub id: String,
    /// How long to retry without progress.
    timeout: Duration,
    /// The host and port of each node when leaders were last looked up.
    pub addresses: BTreeMap<i32, (String, u16)>,
    /// The controller at that time.
    pub controller: i32,
}

impl<'a> Nodes<'a> {
    /// Asks a cluster for its ID.
    pub fn new(
        host: &'a dyn Host,
        cluster: &'a mut dyn Cluster,
        timeout: Duration,
    ) -> Result<Nodes<'a>> {
        let (id, addresses) = Default::default();
        let mut nodes = Nodes { host, cluster, id, timeout, addresses, controller: -1 };
        let found = nodes.retry(|nodes| nodes.cluster.metadata(Vec::new()))?;
        nodes.id = found.cluster_id.context("the cluster has no ID")?.to_string();
        Ok(nodes)
    }

    /// Discards responses that are still in flight.
    pub fn disconnect(&mut self) {
        self.addresses.keys().for_each(|node| self.cluster.disconnect(*node));
    }

    /// Connects again after a failure.
    pub fn reconnect(&mut self) {
        self.cluster.reconnect();
    }

    /// Repeats `attempt` after transient failures, until the timeout.
    pub fn retry<T>(&mut self, mut attempt: impl FnMut(&mut Self) -> Result<T>) -> Result<T> {
        let mut failing_since = None;
        loop {
            match attempt(self) {
                Err(error) => self.back_off(error, &mut failing_since)?,
                done => return done,
            }
        }
    }

    /// Waits and reconnects if the error is transient and there is time left. The timeout counts
    /// from the first failure, since a silent node takes a whole response timeout to fail.
    pub fn back_off(&mut self, error: anyhow::Error, since: &mut Option<Duration>) -> Result<()> {
        if !is_transient(&error) {
            return Err(error);
        }
        let now = self.host.elapsed();
        if now - *since.get_or_insert(now) >= self.timeout {
            let seconds = self.timeout.as_secs();
            return Err(error.context(format!("gave up after {seconds} s (--timeout)")));
        }
        self.host.sleep(RETRY_BACKOFF);
        self.cluster.reconnect();
        Ok(())
    }

    /// The controller's metadata.
    pub fn snapshot(&mut self) -> Result<Snapshot> {
        let request = backup::request(&self.id, backup::SNAPSHOT, 0);
        let entries = entries(self.host, self.cluster.fetch_from_controller(&request)?)?;
        let records = entries.first().and_then(|data| data.records.as_ref()?.contiguous());
        Snapshot::parse(records.context("the controller sent no metadata")?)
    }

    /// Sends a request that the backup can do without, so that a refusal is no error.
    pub fn tell_controller(&mut self, request: &FetchRequest) -> Result<()> {
        let code = ErrorCode(self.cluster.fetch_from_controller(request)?.error_code);
        ensure!(code != ErrorCode::NOT_LEADER_OR_FOLLOWER, again("the cluster has no controller"));
        Ok(())
    }

    /// Pauses transaction commits on these nodes for so long. Returns their coordinators.
    pub fn pause(&mut self, nodes: &BTreeSet<i32>, ms: u64) -> Result<Vec<Coordinator>> {
        let request = backup::request(&self.id, backup::PAUSE, ms);
        let mut found = Vec::new();
        let requests = nodes.iter().map(|node| (*node, request.clone())).collect();
        for response in self.cluster.fetch(requests)? {
            found.extend(entries(self.host, response)?.iter().map(Coordinator::read));
        }
        Ok(found)
    }

    /// The leaders of those partitions that still exist.
    pub fn leaders(&mut self, metadata: &Metadata) -> Result<Leaders> {
        // A request for all topics would silently omit those that the user may not describe.
        let names = metadata.topics().map(|topic| Str::from(&*topic.name)).collect();
        let response = self.cluster.metadata(names)?;
        self.controller = response.controller_id;
        for broker in &response.brokers {
            let (host, port) = (broker.host.to_string(), broker.port as u16);
            self.addresses.insert(broker.node_id, (host, port));
        }
        let mut leaders = Leaders::new();
        for topic in response.topics {
            let name = topic.name.unwrap_or_default().detached();
            if topic.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0 {
                check_code(self.host, topic.error_code, || format!("back up the topic {name}"))?;
            }
            for partition in topic.partitions {
                let key = (topic.topic_id.into(), partition.partition_index as u32);
                leaders.insert(key, (name.clone(), partition.leader_id));
            }
        }
        Ok(leaders)
    }

    /// The leaders of exactly these partitions.
    pub fn all_leaders(&mut self, metadata: &Metadata) -> Result<Leaders> {
        let (mut found, mut leaders) = (self.leaders(metadata)?, Leaders::new());
        for topic in metadata.topics() {
            for index in 0..topic.partitions.len() as u32 {
                let Some(leader) = found.remove(&(topic.id, index)) else {
                    return Err(leaderless(&topic.name, index));
                };
                leaders.insert((topic.id, index), leader);
            }
        }
        Ok(leaders)
    }

    /// The offset for a special timestamp and its leader epoch, in the topics that are `wanted`.
    /// Only the partitions whose leaders have moved are asked again; `leaders` follows them.
    pub fn offsets(
        &mut self,
        metadata: &Metadata,
        leaders: &mut Leaders,
        timestamp: i64,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Offsets> {
        let (mut found, mut deadline) = (Offsets::new(), None);
        loop {
            let mut open = leaders.clone();
            open.retain(|key, (name, _)| wanted(name) && !found.contains_key(key));
            let Some(error) = self.ask_offsets(&open, timestamp, &mut found)? else {
                return Ok(found);
            };
            let now = self.host.elapsed();
            if now >= *deadline.get_or_insert(mutant!(J04, now + MOVE_TIMEOUT, now)) {
                return Err(error);
            }
            self.host.sleep(MOVE_POLL);
            for (key, current) in self.all_leaders(metadata)? {
                if current.1 >= 0 {
                    leaders.entry(key).and_modify(|known| *known = current);
                }
            }
        }
    }

    /// One round of that. Returns the transient error of a partition that is still open.
    fn ask_offsets(
        &mut self,
        leaders: &Leaders,
        timestamp: i64,
        found: &mut Offsets,
    ) -> Result<Option<anyhow::Error>> {
        let (mut requests, mut ids) = (BTreeMap::<i32, ListOffsetsRequest>::new(), BTreeMap::new());
        let mut failure = None;
        for ((id, index), (name, leader)) in leaders {
            if *leader < 0 {
                failure = Some(leaderless(name, *index));
                continue;
            }
            let new =
                || ListOffsetsRequest { replica_id: -1, timeout_ms: 10_000, ..<_>::default() };
            let topics = &mut requests.entry(*leader).or_insert_with(new).topics;
            if topics.last().is_none_or(|last| last.name != *name) {
                topics.push(ListOffsetsTopic { name: name.clone(), ..Default::default() });
                ids.insert(name.clone(), *id);
            }
            let partition_index = *index as i32;
            let partition = ListOffsetsPartition { partition_index, timestamp, ..<_>::default() };
            topics.last_mut().expect("one was pushed").partitions.push(partition);
        }
        let responses = self.cluster.list_offsets(requests.into_iter().collect())?;
        for topic in responses.into_iter().flat_map(|response| response.topics) {
            let id = *ids.get(&topic.name).context("the response has another topic")?;
            for p in topic.partitions {
                let index = p.partition_index;
                let operation = || format!("back up {}-{index}", topic.name);
                match check_code(self.host, p.error_code, operation) {
                    Err(error) if is_transient(&error) => failure = Some(error),
                    Err(error) => return Err(error),
                    Ok(()) => {
                        let offset = u64::try_from(p.offset)?;
                        found.insert((id, index as u32), (offset, p.leader_epoch));
                    }
                }
            }
        }
        let is_complete = leaders.keys().all(|key| found.contains_key(key));
        ensure!(is_complete || failure.is_some(), "a ListOffsets response omits partitions");
        Ok(failure)
    }
}

/// The error for a partition without a leader.
pub fn leaderless(topic: &str, index: u32) -> anyhow::Error {
    again("it has no leader, or was just deleted")
        .context(format!("cannot back up {topic}-{index}"))
}

/// The entries of the response to a [`backup::request`].
fn entries(host: &dyn Host, response: FetchResponse) -> Result<Vec<PartitionData>> {
    if response.error_code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0 {
        bail!("a backup needs the ClusterAction permission on the cluster, and Read on all topics");
    }
    check_code(host, response.error_code, || "read the cluster's metadata".into())?;
    let entries: Vec<_> = response.responses.into_iter().flat_map(|t| t.partitions).collect();
    ensure!(
        entries.iter().all(|data| data.error_code == 0),
        "the cluster does not support backups: it is not Sordini, or a node has an older version"
    );
    Ok(entries)
}
