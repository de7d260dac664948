//! What an idle node must have let go: caches, state below the log start offset, open transactions
//! and tombstones.

use super::audit::PATIENCE;
use super::auditor::{only, require};
use super::{Node, World};
use crate::failure::Failure;
use crate::heap::{MS, SECOND};
use crate::ledger::census::CommittedLog;
use crate::ledger::transactions::LogName;
use crate::load::tables::tombstone_ms;
use crate::load::wire;
use sordini_log::Offset;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::primitive::Uuid;

const RECLAIMED: &str = "reclaimed";

/// A tombstone goes in the third cleaning after it was written, or soon after where a replica lags.
const CLEANINGS_MAX: u32 = 12;
const FILLER_BYTES: usize = 500;

impl World {
    /// Caches with a short lifetime become empty, also after a node's own last write.
    pub(super) fn audit_caches(&mut self) -> Result<(), Failure> {
        let is_empty = |node: &Node| node.shard.node().storage().levels().cached_bytes == 0;
        let are_empty = |world: &World| world.nodes.iter().all(|n| !n.listening || is_empty(n));
        if self.scenario.storage.cache_age_ms_max > 1000 || are_empty(self) {
            return Ok(());
        }
        self.in_fork(|fork| {
            fork.run_until(PATIENCE, "resources", "the expiry of caches", are_empty)
        })
    }

    /// No segment stays wholly below the log start offset, unless it is the active one. An idle
    /// node still trims its metadata log, so a deletion may be in progress.
    pub(super) fn audit_trimmed_segments(&mut self) -> Result<(), Failure> {
        if !self.has_ample_disks() || self.untrimmed_segment().is_none() {
            return Ok(());
        }
        self.in_fork(|fork| {
            let end = fork.now + SECOND;
            while let Some(what) = fork.untrimmed_segment() {
                if fork.now >= end {
                    return Err(Failure::new(RECLAIMED, what));
                }
                fork.pause(10 * MS)?;
            }
            Ok(())
        })
    }

    fn untrimmed_segment(&self) -> Option<String> {
        for node in self.nodes.iter().filter(|node| node.listening) {
            let storage = node.shard.node().storage();
            for (log, partition) in node.shard.node().partitions() {
                let (name, index, start) = (&partition.name, partition.index, storage.start(*log));
                if let [first, _, ..] = storage.segments(*log)
                    && first.next <= start
                {
                    let id = node.id;
                    return Some(format!(
                        "node {id}: {name}-{index} starts at {start}, and has {first:?}"
                    ));
                }
            }
        }
        None
    }

    /// Every transaction ends, also one whose coordinator has lost its records.
    pub(super) fn await_open_transactions(&mut self) -> Result<(), Failure> {
        if self.scenario.cluster || self.scenario.image.is_some() || !self.has_ample_disks() {
            return Ok(());
        }
        let has_open = |node: &Node| {
            let core = node.shard.node();
            // Only its source can end the transactions of a copy.
            core.partitions().values().any(|p| {
                p.transactions.open().next().is_some()
                    && !core.metadata().mirrors().is_copy(p.topic)
            })
        };
        let are_over = |world: &World| !world.nodes.iter().any(|n| n.listening && has_open(n));
        let limit = PATIENCE + self.ledger.transactions.timeout_ms_max * MS;
        self.run_until(limit, "transactions", "the end of all open transactions", are_over)
    }

    /// Tombstones go only in a cleaning, and an idle log has none. So this writes to a compacted
    /// topic until its old tombstones are gone. It needs a fork, since the ledger is not told.
    pub(super) fn audit_tombstones(&mut self) -> Result<(), Failure> {
        let census = self.ledger.censuses.last().into_iter().flat_map(|census| &census.logs);
        let mut tables = census.filter(|(_, log)| last_tombstone(log).is_some());
        let found = tables.find_map(|(name, _)| Some((name.clone(), tombstone_ms(&name.0)?)));
        let Some(((name, kept_ms), cleaner_ms)) = found.zip(self.ledger.intervals.cleaner_ms)
        else {
            return Ok(());
        };
        // A replica that is gone for good, or a decision dated in the future, keeps them.
        let is_held = self.nodes.iter().any(Node::is_lost)
            || self.ledger.ahead_ms + self.ledger.behind_ms > 1000
            || !self.has_ample_disks();
        if self.looks.entry(RECLAIMED).or_default().excuses(is_held) {
            return Ok(());
        }
        let mut last = None;
        for _ in 0..CLEANINGS_MAX {
            // A cleaning waits until 1 % of the log is new.
            for _ in 0..=self.compacted_bytes(&name) / 99 / FILLER_BYTES as u64 {
                self.append_filler(&name)?;
            }
            // A cleaning covers only what a checkpoint names.
            for id in 0..self.scenario.nodes {
                self.want_checkpoint(id);
            }
            self.pause(SECOND / 2 + (cleaner_ms + kept_ms) as u64 * MS)?;
            last = self.read_committed_log(&name)?.as_ref().and_then(last_tombstone);
            if last.is_none() {
                return Ok(());
            }
        }
        Err(Failure::new(RECLAIMED, format!("{name:?} keeps its tombstone at offset {last:?}")))
    }

    /// The size of the largest replica, as far as it is compacted.
    fn compacted_bytes(&self, (topic, index): &LogName) -> u64 {
        let replicas = self.nodes.iter().filter(|node| node.listening).flat_map(|node| {
            let node = node.shard.node();
            let own = node
                .partitions()
                .values()
                .filter(|p| (&*p.name, p.index) == (topic.as_str(), *index));
            own.map(|p| node.storage().segments(p.log).iter().filter(|s| s.round > 0))
        });
        replicas.map(|segments| segments.map(|segment| segment.bytes).sum()).max().unwrap_or(0)
    }

    fn has_ample_disks(&self) -> bool {
        self.nodes.iter().all(|node| node.platter.capacity >= 1 << 30)
    }

    fn append_filler(&mut self, (topic, partition): &LogName) -> Result<(), Failure> {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.push(self.wall_ms(), Some(&[0xff; FILLER_BYTES]), Some(&[0; 8]), &[]);
        let mut request =
            wire::produce(topic.as_str().into(), Uuid::ZERO, *partition, batch.build());
        request.acks = 1;
        let accept =
            |r: ProduceResponse| require(only(only(r.responses)?.partition_responses)?.error_code);
        self.query(RECLAIMED, (&request, 9), accept).map(drop)
    }
}

impl Node {
    /// Nothing is remembered of records below the log start offset, at rest or after recovery.
    pub(super) fn audit_trimmed_state(&self) -> Result<(), Failure> {
        let storage = self.shard.node().storage();
        for (log, partition) in self.shard.node().partitions() {
            let replicated = partition.replicated.replica.log();
            let epochs = replicated.history().entries();
            let what = if epochs.get(1).is_some_and(|(_, at)| *at < replicated.start()) {
                format!("the leader epochs {epochs:?}")
            } else if storage.faulty(*log).touches(Offset(0), storage.start(*log)) {
                format!("the corrupt ranges {:?}", storage.faulty(*log))
            } else {
                continue;
            };
            let (name, index, start) = (&partition.name, partition.index, partition.start());
            let what =
                format!("node {}: {name}-{index} starts at {start}, and has {what}", self.id);
            return Err(Failure::new("resources", what));
        }
        Ok(())
    }
}

fn last_tombstone(log: &CommittedLog) -> Option<i64> {
    log.records.iter().rfind(|record| record.value.is_none()).map(|record| record.offset)
}
