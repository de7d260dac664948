//! Shows the progress of reassignments that the controller carries out.

use super::survey::{self, Move, Place};
use crate::output::{Progress, count, size};
use crate::terminal::IsTerminal;
use anyhow::{Context, Result, ensure};
use sordini_client::Cluster;
use sordini_client::host::{Instant, sleep};
use sordini_core::metadata::NodeId;
use sordini_wire::message::metadata::MetadataRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(250);
/// How often the new replicas are measured.
const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// How often a line is printed where there is no terminal for a bar.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// After so long without progress, the command says what it may be waiting for.
const HINT_AFTER: Duration = Duration::from_secs(60);
/// A cancellation is believed after so many polls: a former controller may lack the decommission.
const CANCELLED_POLLS: u32 = 8;

/// Waits until these reassignments have ended. Fails if any has ended elsewhere.
pub fn until_moved(cluster: &mut Cluster, timeout: Duration, moves: &[Move]) -> Result<()> {
    watch(cluster, timeout, moves, |cluster| {
        let running = survey::reassignments(cluster)?;
        let left = Vec::from_iter(moves.iter().filter(|one| running.contains_key(&one.place())));
        Ok(Some(left).filter(|left| !left.is_empty()))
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
    moves: &[Move],
) -> Result<()> {
    let mut polls_staying = 0;
    watch(cluster, timeout, moves, |cluster| {
        polls_staying = if survey::stays(cluster, node)? { polls_staying + 1 } else { 0 };
        if polls_staying == CANCELLED_POLLS {
            return Ok(None);
        }
        let mut held = replicas(cluster)?;
        held.retain(|_, all| all.contains(&node));
        let left = Vec::from_iter(moves.iter().filter(|one| held.contains_key(&one.place())));
        Ok((!held.is_empty() || survey::registered(cluster)?.contains(&node)).then_some(left))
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

/// The bytes that the new replicas of these moves still lack, of those that the plan had.
fn bytes_left(cluster: &mut Cluster, moves: &[&Move]) -> u64 {
    let mut left = 0;
    for node in BTreeSet::from_iter(moves.iter().flat_map(|one| one.added())) {
        let sizes = survey::sizes(cluster, node);
        for one in moves.iter().filter(|one| one.added().any(|added| added == node)) {
            left += one.bytes.saturating_sub(sizes.get(&one.place()).copied().unwrap_or(0));
        }
    }
    left
}

/// `left` says which moves are left, or none once the work is done.
fn watch<'a>(
    cluster: &mut Cluster,
    timeout: Duration,
    moves: &[Move],
    mut left: impl FnMut(&mut Cluster) -> Result<Option<Vec<&'a Move>>>,
) -> Result<()> {
    let (total, bytes) = (moves.len(), moves.iter().map(Move::bytes_to_copy).sum::<u64>());
    let mut progress = if bytes > 0 {
        Progress::bytes(bytes)
    } else {
        Progress::pieces(total as u64, "partitions")
    };
    let [mut printed_at, mut advanced_at, mut measured_at] = [Instant::now(); 3];
    let (mut done, mut copied) = (0, 0);
    let lost = "cannot watch any longer; the controller continues, as `sordini cluster` shows";
    while let Some(left) = cluster.with_retries(timeout, &mut left).context(lost)? {
        let before = (done, copied);
        done = total - left.len();
        if measured_at.elapsed() >= MEASURE_EVERY {
            // A node that does not respond must not take progress back.
            copied = (bytes - bytes_left(cluster, &left)).max(copied);
            measured_at = Instant::now();
        }
        if before != (done, copied) {
            advanced_at = Instant::now();
            progress.set(if bytes > 0 { copied } else { done as u64 });
        }
        if printed_at.elapsed() >= LINE_EVERY && !std::io::stderr().is_terminal() {
            let (copied, bytes) = (size(copied), size(bytes));
            eprintln!("{done} of {total} partitions reassigned, {copied} of {bytes} copied");
            printed_at = Instant::now();
        }
        if advanced_at.elapsed() >= HINT_AFTER {
            progress.aside(|| {
                eprintln!(
                    "no progress for a minute: the partitions have grown since the plan, or a \
                     node that they need is down, full, cordoned or waiting for lost chunks (see \
                     `sordini cluster check` and the controller's log)"
                );
            });
            advanced_at = Instant::now();
        }
        sleep(POLL);
    }
    Ok(())
}
