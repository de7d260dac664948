//! Work on a damaged cluster: uses the partitions that have a leader, and names the others.
//!
//! An election is waited for. A partition without a running majority cannot hold one, so it gets
//! only a moment.

use crate::admin::describe_topic;
use crate::host::{Instant, sleep};
use crate::{Cluster, ErrorCode, Partition, RETRY_BACKOFF, Topic};
use crate::{error_chain, error_code, is_disconnected, is_retriable};
use anyhow::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The longest wait for an election, or for a dead node to leave the metadata.
pub(crate) const ELECTION_WAIT: Duration = Duration::from_secs(15);
/// How long the metadata may take to show a node that has just returned.
pub(crate) const GRACE: Duration = Duration::from_secs(2);
/// How long a node may take to accept a TCP connection before it counts as down.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The most partitions that one sentence names.
const NAMED_MAX: usize = 20;

/// What the available part of a cluster has returned.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Partial<T> {
    /// The results.
    pub found: T,
    /// A sentence for each part that is left out; empty if the result is complete.
    pub missing: Vec<String>,
}

impl<T> Partial<T> {
    /// Converts the results.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Partial<U> {
        Partial { found: convert(self.found), missing: self.missing }
    }
}

/// Decides how long an unavailable partition is waited for, from the first time that it is asked.
pub(crate) struct Wait {
    since: Option<Instant>,
    limit: Duration,
    grace: Duration,
    /// Whether nodes accept connections. Metadata lists a dead node for some seconds.
    probed: BTreeMap<i32, bool>,
}

impl Wait {
    pub(crate) fn new(limit: Duration, grace: Duration) -> Wait {
        Wait { since: None, limit: limit.min(ELECTION_WAIT), grace, probed: BTreeMap::new() }
    }

    /// Whether the partition may get a reachable leader soon.
    pub(crate) fn expects(&mut self, cluster: &Cluster, partition: &Partition) -> bool {
        let waited = self.since.get_or_insert_with(Instant::now).elapsed();
        if waited >= self.limit || waited < self.grace {
            return waited < self.limit;
        }
        let mut is_up = |node: i32| {
            cluster.known_nodes().get(&node).is_some_and(|address| {
                let probe = || cluster.is_local() || address.connect(PROBE_TIMEOUT).is_ok();
                waited < GRACE || *self.probed.entry(node).or_insert_with(probe)
            })
        };
        let up = partition.replicas.iter().filter(|node| is_up(**node)).count();
        // While a dead leader is still listed, Kafka can replace it with any replica.
        if partition.leader >= 0 { up > 0 } else { 2 * up > partition.replicas.len() }
    }
}

impl Topic {
    /// Whether the partition exists and has a leader.
    pub fn has_leader(&self, index: i32) -> bool {
        self.partitions.get(index as usize).is_some_and(|partition| partition.leader >= 0)
    }

    /// Names partitions in a sentence: "partitions 0, 3 of orders".
    pub fn name_partitions(&self, indexes: &[i32]) -> String {
        let named: Vec<String> = indexes.iter().take(NAMED_MAX).map(i32::to_string).collect();
        let more = match indexes.len() - named.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let plural = if indexes.len() == 1 { "" } else { "s" };
        format!("partition{plural} {}{more} of {}", named.join(", "), self.name)
    }
}

impl Cluster {
    /// Fetches a topic's metadata, in which an offline partition has the leader -1. It waits up to
    /// `wait` for a broker, and for elections in the `wanted` partitions, or in all if it is empty.
    pub fn available_topic(&mut self, name: &str, wanted: &[i32], wait: Duration) -> Result<Topic> {
        self.await_elections((name, false), wanted, wait, GRACE)
    }

    /// The same with auto-creation, if allowed, and with this time for offline partitions.
    pub(crate) fn await_elections(
        &mut self,
        (name, create): (&str, bool),
        wanted: &[i32],
        wait: Duration,
        grace: Duration,
    ) -> Result<Topic> {
        let mut elections = Wait::new(wait, grace);
        loop {
            let topic = self.current_topic(name, create, wait)?;
            let is_wanted = |p: &&Partition| wanted.is_empty() || wanted.contains(&p.index);
            let mut leaderless = topic.partitions.iter().filter(|p| p.leader < 0).filter(is_wanted);
            if !leaderless.any(|partition| elections.expects(self, partition)) {
                return Ok(topic);
            }
            sleep(RETRY_BACKOFF);
        }
    }

    /// An unknown topic is retried only while it is being created.
    fn current_topic(&mut self, name: &str, create: bool, wait: Duration) -> Result<Topic> {
        let found =
            self.with_retries(wait, |cluster| match describe_topic(cluster, name, create) {
                Err(error) if create || !is_unknown(&error) => Err(error),
                done => Ok(done),
            });
        found.map_err(|error| match is_transient(&error) {
            true => error.context(format!("gave up after {} s", wait.as_secs())),
            false => error,
        })?
    }

    /// Calls `ask` with each leader and the `wanted` partitions that it leads, or with all if that
    /// is empty. Leader changes are followed, so `ask` must be safe to repeat. Partitions that stay
    /// unavailable are left out.
    pub fn call_leaders<T>(
        &mut self,
        name: &str,
        wanted: &[i32],
        wait: Duration,
        mut ask: impl FnMut(&mut Cluster, &Topic, i32, &[i32]) -> Result<T>,
    ) -> Result<(Topic, Partial<Vec<T>>)> {
        let (mut elections, mut found) = (Wait::new(wait, GRACE), Vec::new());
        let (mut done, mut id) = (BTreeSet::new(), None);
        loop {
            let topic = self.current_topic(name, false, wait)?;
            // Offsets of a deleted topic must not be applied to its successor.
            if id.replace(topic.id) != Some(topic.id) {
                found.clear();
                done.clear();
            }
            let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
            for index in topic.select_partitions(wanted)?.into_iter().filter(|n| !done.contains(n))
            {
                by_leader.entry(topic.partitions[index as usize].leader).or_default().push(index);
            }
            let (mut missing, mut is_expected) = (Vec::new(), false);
            for (leader, indexes) in by_leader {
                let which = || topic.name_partitions(&indexes);
                missing.push(match (leader >= 0).then(|| ask(self, &topic, leader, &indexes)) {
                    None => format!("no leader for {}", which()),
                    Some(Ok(result)) => {
                        found.push(result);
                        done.extend(indexes);
                        continue;
                    }
                    Some(Err(error)) if is_transient(&error) => {
                        self.disconnect(leader);
                        format!("no response for {}: {}", which(), error_chain(&error))
                    }
                    Some(Err(error)) => return Err(error),
                });
                let mut partitions = indexes.iter().map(|index| &topic.partitions[*index as usize]);
                is_expected |= partitions.any(|partition| elections.expects(self, partition));
            }
            if !is_expected {
                return Ok((topic, Partial { found, missing }));
            }
            sleep(RETRY_BACKOFF);
        }
    }

    /// Calls `ask` with each node that is a coordinator for the internal topic `topic`, perhaps
    /// more than once. A client that may not describe the topic asks all brokers, and cannot tell
    /// whether a coordinator is missing.
    pub fn call_all_coordinators<T>(
        &mut self,
        topic: &str,
        wait: Duration,
        mut ask: impl FnMut(&mut Cluster, i32) -> Result<T>,
    ) -> Result<Partial<Vec<T>>> {
        let is_hidden = |e: &Error| error_code(e) == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        match self.call_leaders(topic, &[], wait, |cluster, _, node, _| ask(cluster, node)) {
            Err(error) if is_unknown(&error) || is_hidden(&error) => {}
            done => return Ok(done?.1),
        }
        let mut all = Partial { found: Vec::new(), missing: Vec::new() };
        for node in Vec::from_iter(self.known_nodes().keys().copied()) {
            let attempt = |cluster: &mut Cluster| {
                let is_listed = cluster.nodes()?.contains_key(&node);
                is_listed.then(|| ask(cluster, node)).transpose()
            };
            match self.with_retries(wait.min(ELECTION_WAIT), attempt) {
                Ok(result) => all.found.extend(result),
                Err(error) if is_transient(&error) => all.missing.push(error_chain(&error)),
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }
}

fn is_unknown(error: &Error) -> bool {
    error_code(error) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

pub(crate) fn is_transient(error: &Error) -> bool {
    is_disconnected(error) || is_retriable(error)
}
