//! Finding and calling group coordinators.

use super::cluster::RETRY_BACKOFF;
use super::error::is_retriable;
use super::{Cluster, Connection, check_code};
use anyhow::{Result, anyhow};
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The first FindCoordinator version with batched keys (KIP-699).
const SEVERAL_KEYS: i16 = 4;

impl Cluster {
    /// The node ID of a group's coordinator.
    pub fn coordinator(&mut self, group: &Str) -> Result<i32> {
        let nodes = self.coordinators(&BTreeSet::from([group.clone()]))?;
        let node = nodes.into_keys().next();
        node.ok_or_else(|| anyhow!("the response omits the group {group}"))
    }

    /// Partitions `groups` by the node ID of their coordinator.
    fn coordinators(&mut self, groups: &BTreeSet<Str>) -> Result<BTreeMap<i32, Vec<Str>>> {
        self.nodes()?;
        let mut found: BTreeMap<i32, Vec<Str>> = BTreeMap::new();
        let mut take = |group: Str, node: i32, code: i16, why: Option<&str>| {
            check_code(code, why, || format!("find the coordinator of the group {group}"))?;
            found.entry(node).or_default().push(group);
            anyhow::Ok(())
        };
        if self.version::<FindCoordinatorRequest>()? >= SEVERAL_KEYS {
            let coordinator_keys = groups.iter().cloned().collect();
            let request = FindCoordinatorRequest { coordinator_keys, ..Default::default() };
            for c in self.call(&request)?.coordinators {
                take(c.key, c.node_id, c.error_code, c.error_message.as_deref())?;
            }
            return Ok(found);
        }
        for group in groups {
            let request = FindCoordinatorRequest { key: group.clone(), ..Default::default() };
            let response = self.call(&request)?;
            let why = response.error_message.as_deref();
            take(group.clone(), response.node_id, response.error_code, why)?;
        }
        Ok(found)
    }

    /// Calls `ask` once per coordinator with that coordinator's groups, and returns the result of
    /// each group. Retriable errors are retried for up to `wait`.
    ///
    /// # Errors
    /// If a coordinator cannot be found or reached.
    pub fn call_coordinators<T>(
        &mut self,
        groups: BTreeSet<Str>,
        wait: Duration,
        mut ask: impl FnMut(&mut Connection, Vec<Str>) -> Result<Vec<(Str, Result<T>)>>,
    ) -> Result<BTreeMap<Str, Result<T>>> {
        let deadline = Instant::now() + wait;
        let may_pass = |error: &anyhow::Error| is_retriable(error) && Instant::now() < deadline;
        let left_out = |group: &Str| anyhow!("the response omits the group {group}");
        let mut done: BTreeMap<Str, Result<T>> =
            groups.iter().map(|group| (group.clone(), Err(left_out(group)))).collect();
        let mut left = groups;
        loop {
            match self.coordinators(&left) {
                Err(error) if may_pass(&error) => {}
                Err(error) => return Err(error),
                Ok(nodes) => {
                    left.clear();
                    for (node, groups) in nodes {
                        for (group, result) in ask(self.broker(node)?, groups)? {
                            if result.as_ref().is_err_and(may_pass) {
                                left.insert(group.clone());
                            }
                            done.insert(group, result);
                        }
                    }
                }
            }
            if left.is_empty() {
                return Ok(done);
            }
            sleep(RETRY_BACKOFF);
        }
    }
}
