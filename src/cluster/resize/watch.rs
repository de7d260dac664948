//! Shows the progress of reassignments that the controller carries out.

use super::survey::{self, Move, Place};
use crate::output::{Progress, count};
use anyhow::{Context, Result, ensure};
use sordini_client::Cluster;
use sordini_core::metadata::NodeId;
use sordini_wire::message::metadata::MetadataRequest;
use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(250);
/// How often a line is printed where there is no terminal for a bar.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// After so long without a finished partition, the command says what it may be waiting for.
const HINT_AFTER: Duration = Duration::from_secs(60);
/// A cancellation is believed after so many polls: a former controller may lack the decommission.
const CANCELLED_POLLS: u32 = 8;

/// Waits until these reassignments have ended. Fails if any has ended elsewhere.
pub fn until_moved(cluster: &mut Cluster, timeout: Duration, moves: &[Move]) -> Result<()> {
    watch(cluster, timeout, moves.len(), |cluster| {
        let running = survey::reassignments(cluster)?;
        let left = moves.iter().filter(|one| running.contains_key(&(one.topic.clone(), one.index)));
        Ok(Some(left.count()).filter(|left| *left > 0))
    })?;
    let now = cluster.with_retries(timeout, replicas)?;
    let is_elsewhere = |one: &&Move| {
        now.get(&(one.topic.clone(), one.index)).is_some_and(|replicas| *replicas != one.to)
    };
    let elsewhere = moves.iter().filter(is_elsewhere).count();
    ensure!(
        elsewhere == 0,
        "the reassignment of {} was cancelled or replaced by another; run the command again for a \
         new plan",
        count(elsewhere as u64, "partition")
    );
    Ok(())
}

/// Waits until a node has lost its replicas, and is unregistered. Fails if that is cancelled.
pub fn until_removed(
    cluster: &mut Cluster,
    timeout: Duration,
    node: NodeId,
    total: usize,
) -> Result<()> {
    let mut polls_staying = 0;
    watch(cluster, timeout, total, |cluster| {
        polls_staying = if survey::stays(cluster, node)? { polls_staying + 1 } else { 0 };
        if polls_staying == CANCELLED_POLLS {
            return Ok(None);
        }
        let left = replicas(cluster)?.values().filter(|all| all.contains(&node)).count();
        Ok((left > 0 || survey::registered(cluster)?.contains(&node)).then_some(left))
    })?;
    ensure!(
        polls_staying < CANCELLED_POLLS,
        "the decommissioning was cancelled, and node {} stays in the cluster",
        node.0
    );
    Ok(())
}

/// The replicas of all partitions, according to the controller.
fn replicas(cluster: &mut Cluster) -> Result<BTreeMap<Place, Vec<NodeId>>> {
    let request = MetadataRequest { topics: None, ..Default::default() };
    let mut all = BTreeMap::new();
    for topic in cluster.call_controller(&request)?.topics {
        for partition in topic.partitions {
            let place = (topic.name.clone().unwrap_or_default(), partition.partition_index);
            all.insert(place, partition.replica_nodes.into_iter().map(NodeId).collect());
        }
    }
    Ok(all)
}

/// `left` says how many partitions are left, or none once the work is done.
fn watch(
    cluster: &mut Cluster,
    timeout: Duration,
    total: usize,
    mut left: impl FnMut(&mut Cluster) -> Result<Option<usize>>,
) -> Result<()> {
    let mut progress = Progress::pieces(total as u64, "partitions");
    let (mut printed_at, mut advanced_at, mut done) = (Instant::now(), Instant::now(), 0);
    let lost = "cannot watch any longer; the controller continues, as `sordini cluster` shows";
    while let Some(left) = cluster.with_retries(timeout, &mut left).context(lost)? {
        if std::mem::replace(&mut done, total.saturating_sub(left)) != done {
            advanced_at = Instant::now();
        }
        progress.set(done as u64);
        if printed_at.elapsed() >= LINE_EVERY && !std::io::stderr().is_terminal() {
            eprintln!("{done} of {total} partitions reassigned");
            printed_at = Instant::now();
        }
        if advanced_at.elapsed() >= HINT_AFTER {
            progress.aside(|| {
                eprintln!(
                    "no partition has finished for a minute: they are large or throttled, or a \
                     node that they need is down or cordoned (see `sordini cluster` and the \
                     controller's log)"
                );
            });
            advanced_at = Instant::now();
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}
