//! Finding and calling the coordinators of groups and transactions.

use super::admin::describe_topic;
use super::available::{GRACE, Wait, is_transient};
use super::cluster::RETRY_BACKOFF;
use super::connection::Disconnected;
use super::{Cluster, Connection, check_code, error_chain, is_disconnected};
use crate::host::{Instant, sleep};
use anyhow::{Result, anyhow};
use sordini_core::metadata::{OFFSETS_TOPIC, TRANSACTION_TOPIC};
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The first FindCoordinator version with batched keys (KIP-699).
const SEVERAL_KEYS: i16 = 4;

/// A kind of coordinator.
#[derive(Clone, Copy)]
struct Kind {
    key_type: i8,
    noun: &'static str,
    topic: &'static str,
}

const GROUP: Kind = Kind { key_type: 0, noun: "group", topic: OFFSETS_TOPIC };
const TRANSACTION: Kind = Kind { key_type: 1, noun: "transactional ID", topic: TRANSACTION_TOPIC };

type Results<T> = Vec<(Str, Result<T>)>;

impl Cluster {
    /// The node ID of a group's coordinator.
    pub fn coordinator(&mut self, group: &Str) -> Result<i32> {
        let found = self.coordinators(GROUP, &BTreeSet::from([group.clone()]))?.pop();
        found.ok_or_else(|| anyhow!("the response omits the group {group}"))?.1
    }

    /// The node ID of each key's coordinator.
    fn coordinators(&mut self, kind: Kind, keys: &BTreeSet<Str>) -> Result<Results<i32>> {
        self.nodes()?;
        let Kind { key_type, noun, .. } = kind;
        let result = |key: Str, node: i32, code: i16, why: Option<Str>| {
            let operation = || format!("find the coordinator of the {noun} {key}");
            let node = check_code(code, why.as_deref(), operation).map(|()| node);
            (key, node)
        };
        if self.version::<FindCoordinatorRequest>()? >= SEVERAL_KEYS {
            let coordinator_keys = keys.iter().cloned().collect();
            let request =
                FindCoordinatorRequest { coordinator_keys, key_type, ..Default::default() };
            let all = self.call(&request)?.coordinators.into_iter();
            return Ok(all
                .map(|c| result(c.key, c.node_id, c.error_code, c.error_message))
                .collect());
        }
        let one = |key: &Str| {
            let request =
                FindCoordinatorRequest { key: key.clone(), key_type, ..Default::default() };
            let found = self.call(&request)?;
            Ok(result(key.clone(), found.node_id, found.error_code, found.error_message))
        };
        keys.iter().map(one).collect()
    }

    /// Calls `ask` once per coordinator with that coordinator's groups, and returns the result of
    /// each group. Retriable errors are retried for up to `wait`, but a group whose partition of
    /// `__consumer_offsets` is offline fails within seconds, and does not affect the others.
    ///
    /// # Errors
    /// If no coordinator can be found and reached, or `ask` fails.
    pub fn call_coordinators<T>(
        &mut self,
        groups: BTreeSet<Str>,
        wait: Duration,
        ask: impl FnMut(&mut Connection, Vec<Str>) -> Result<Vec<(Str, Result<T>)>>,
    ) -> Result<BTreeMap<Str, Result<T>>> {
        self.call_by_key(GROUP, groups, wait, ask)
    }

    /// Like [`Cluster::call_coordinators`], for transactional IDs.
    pub fn call_transaction_coordinators<T>(
        &mut self,
        ids: BTreeSet<Str>,
        wait: Duration,
        ask: impl FnMut(&mut Connection, Vec<Str>) -> Result<Vec<(Str, Result<T>)>>,
    ) -> Result<BTreeMap<Str, Result<T>>> {
        self.call_by_key(TRANSACTION, ids, wait, ask)
    }

    fn call_by_key<T>(
        &mut self,
        kind: Kind,
        mut left: BTreeSet<Str>,
        wait: Duration,
        mut ask: impl FnMut(&mut Connection, Vec<Str>) -> Result<Results<T>>,
    ) -> Result<BTreeMap<Str, Result<T>>> {
        let (deadline, mut elections) = (Instant::now() + wait, Wait::new(wait, GRACE));
        let left_out = |key: &Str| anyhow!("the response omits the {} {key}", kind.noun);
        let mut done: BTreeMap<Str, Result<T>> =
            left.iter().map(|key| (key.clone(), Err(left_out(key)))).collect();
        let mut has_asked = false;
        while !left.is_empty() {
            let (mut nodes, mut failed) = (BTreeMap::<i32, Vec<Str>>::new(), Vec::new());
            for (key, node) in self.coordinators(kind, &std::mem::take(&mut left))? {
                match node {
                    Ok(node) => nodes.entry(node).or_default().push(key),
                    Err(error) => failed.push((key, error)),
                }
            }
            for (node, keys) in nodes {
                let link = match self.broker(node) {
                    Err(error) if is_disconnected(&error) => {
                        let copy = || anyhow!(Disconnected).context(error_chain(&error));
                        failed.extend(keys.into_iter().map(|key| (key, copy())));
                        continue;
                    }
                    link => link?,
                };
                has_asked = true;
                for (key, result) in ask(link, keys)? {
                    if result.as_ref().is_err_and(crate::is_retriable) {
                        left.insert(key.clone());
                    }
                    done.insert(key, result);
                }
            }
            let is_in_doubt = failed.iter().any(|(_, error)| is_transient(error));
            // Without the right to describe the topic, only the timeout ends the wait.
            let topic = is_in_doubt.then(|| describe_topic(self, kind.topic, false).ok()).flatten();
            for (key, mut error) in failed {
                let home = topic.as_ref().and_then(|topic| {
                    topic.partitions.get(hash(&key).checked_rem(topic.partitions.len())?)
                });
                match home.filter(|home| is_transient(&error) && !elections.expects(self, home)) {
                    Some(home) if home.leader < 0 => {
                        let why =
                            format!("no leader for partition {} of {}", home.index, kind.topic);
                        error = error.context(why);
                    }
                    Some(_) => {}
                    None => left.extend(is_transient(&error).then(|| key.clone())),
                }
                done.insert(key, Err(error));
            }
            if left.is_empty() || Instant::now() >= deadline {
                break;
            }
            sleep(RETRY_BACKOFF);
        }
        match has_asked {
            true => Ok(done),
            false => done.into_values().next().transpose().map(|_| BTreeMap::new()),
        }
    }
}

/// The absolute value of Java's `String.hashCode`, which chooses a key's coordinator.
fn hash(key: &str) -> usize {
    let step = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(unit.into());
    key.encode_utf16().fold(0, step).checked_abs().unwrap_or(0) as usize
}
