//! Reads end offsets of all partitions that are consistent with each other.
//!
//! - Those of `__consumer_offsets` are read first. So whatever a consumer had read and produced
//!   before it committed an offset is within the other ends.
//! - No transaction commits meanwhile. So a committed one has all its records, offsets and markers
//!   within the ends, as have the transactions that it read from. All others can be aborted.
//!
//! The coordinators hold commits for that time. If one got through anyway, or a coordinator has
//! moved, the attempt is repeated. Any other partition that moves is asked again by itself.

use super::manifest::Snapshot;
use super::nodes::{Leaders, Nodes, Offsets, again};
use crate::import::{OFFSETS_TOPIC, TRANSACTION_TOPIC};
use anyhow::{Result, ensure};
use sordini_core::api::fetch::backup::{Coordinator, PAUSE_MS_MAX};
use sordini_core::metadata::Metadata;
use std::collections::BTreeSet;
use std::time::Duration;

/// The timestamps with which ListOffsets asks for the start and the end of a log.
pub const EARLIEST: i64 = -2;
const LATEST: i64 = -1;
/// How long commits that were under way may take to write their markers.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const DRAIN_POLL: Duration = Duration::from_millis(2);

/// A consistent state of the cluster.
pub struct Cut {
    /// When it was taken, ms.
    pub taken_ms: i64,
    /// Its metadata.
    pub snapshot: Snapshot,
    /// The log start offsets from just before. A partition that is newer has none.
    pub starts: Offsets,
    /// Each partition's high watermark and leader epoch.
    pub ends: Offsets,
}

/// One attempt.
pub fn take(nodes: &mut Nodes<'_>) -> Result<Cut> {
    let before = nodes.snapshot()?.metadata;
    let mut leaders = nodes.all_leaders(&before)?;
    // This also shows that all leaders respond, before any commit has to wait for them.
    let starts = nodes.offsets(&before, &mut leaders, EARLIEST, |_| true)?;
    let coordinators = leaders.iter().filter(|(_, (topic, _))| **topic == *TRANSACTION_TOPIC);
    let coordinators: BTreeSet<i32> = coordinators.map(|(_, (_, leader))| *leader).collect();
    let paused = drain(nodes, &coordinators).and_then(|quiet| {
        let (snapshot, ends) = read_ends(nodes, &before, leaders)?;
        Ok((quiet, Cut { taken_ms: nodes.host.now_ms(), snapshot, starts, ends }))
    });
    if paused.is_err() {
        nodes.disconnect();
    }
    let resumed = nodes.pause(&coordinators, 0);
    let (quiet, cut) = paused?;
    ensure!(
        quiet == resumed?,
        again(
            "a transaction committed while the end offsets were read; is another backup running?"
        )
    );
    let expected = match transaction_partitions(&cut.snapshot.metadata) {
        // The first transaction may have come just now.
        0 => transaction_partitions(&nodes.snapshot()?.metadata),
        partitions => partitions,
    };
    let found: BTreeSet<i32> = quiet.iter().map(|coordinator| coordinator.partition).collect();
    ensure!(found.len() == expected, again("a transaction coordinator is not available"));
    Ok(cut)
}

/// Pauses commits, and waits for those that are under way.
fn drain(nodes: &mut Nodes<'_>, coordinators: &BTreeSet<i32>) -> Result<Vec<Coordinator>> {
    let deadline = nodes.host.elapsed() + DRAIN_TIMEOUT;
    loop {
        let found = nodes.pause(coordinators, PAUSE_MS_MAX)?;
        if !found.iter().any(|coordinator| coordinator.is_committing) {
            return Ok(found);
        }
        ensure!(
            nodes.host.elapsed() < deadline,
            again("a committed transaction lacks its markers")
        );
        nodes.host.sleep(DRAIN_POLL);
    }
}

fn read_ends(
    nodes: &mut Nodes<'_>,
    before: &Metadata,
    mut leaders: Leaders,
) -> Result<(Snapshot, Offsets)> {
    // Only now does it have every topic that a committed transaction has written to.
    let snapshot = nodes.snapshot()?;
    let shape = |of: &Metadata| of.topics().map(|t| (t.id, t.partitions.len())).collect::<Vec<_>>();
    if shape(&snapshot.metadata) != shape(before) {
        leaders = nodes.all_leaders(&snapshot.metadata)?;
    }
    let metadata = &snapshot.metadata;
    let mut ends = nodes.offsets(metadata, &mut leaders, LATEST, |topic| topic == OFFSETS_TOPIC)?;
    ends.extend(nodes.offsets(metadata, &mut leaders, LATEST, |topic| topic != OFFSETS_TOPIC)?);
    Ok((snapshot, ends))
}

fn transaction_partitions(metadata: &Metadata) -> usize {
    metadata.topic(TRANSACTION_TOPIC).map_or(0, |topic| topic.partitions.len())
}
