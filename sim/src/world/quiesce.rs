//! Everybody leaves, everything comes to rest, and what is left is written down for a check.

use super::advances::Party;
use super::{Node, World, held};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::Leftovers;
use crate::ledger::census::IdleLog;
use crate::link::Piece;
use sordini_btree::BTreeMap;
use sordini_core::partition::Partition;
use sordini_core::seam::Fact;
use sordini_core::seam::{CloseReason, ConnId};
use sordini_log::disk::Lane;
use sordini_log::{LogId, Offset};

/// After so long nothing is under way any more: what a full disk could not remove is looked for again after half of it.
const REST: Nanos = 12 * SECOND;

/// A disk that had something to do within this time is not at rest. What a full disk refuses is tried again less often.
const QUIET: Nanos = 2 * SECOND;

/// A cleaning that has advanced may be followed by another for so long: its checkpoint waits until
/// the replaced files are removed, which takes 5 s.
const NEXT_CLEANING: Nanos = 8 * SECOND;

/// A removed replica reads its chunks for less than this, even on a node with a wrong store.
const RELEASE: Nanos = 90 * SECOND;

/// The longest time that a closed connection may go on for what is on its way.
const LINGER: Nanos = 3600 * SECOND;

impl World {
    /// Every connection ends, those too of which only the broker still knows: its kernel finds out.
    pub(super) fn come_to_rest(&mut self) -> Result<(), Failure> {
        let conns: Vec<ConnId> = self.links.iter().map(|link| link.conn).collect();
        for conn in conns {
            match self.links.find(conn).is_some_and(|link| link.held_by_client) {
                true => self.hang_up(conn),
                false => self.send_inward(conn, Piece::Close(CloseReason::Peer)),
            }
        }
        // A slow link has much on its way.
        let ended = |world: &World| world.links.iter().next().is_none();
        self.run_until(LINGER, "resources", "the closing of all connections", ended)?;
        let released = |world: &World| !world.has_removed_replicas();
        self.run_until(RELEASE, "converged", "the deletion of removed replicas", released)?;
        let (since, ends) = (self.now, self.led_logs().map(|(_, p)| (p.log, p.end())).collect());
        self.settle()?;
        self.note_idle_logs(since, &ends);
        self.ledger.remains.clear();
        let image = self.scenario.image.as_ref().map_or(0, |image| image.bytes_below("journal"));
        for node in self.nodes.iter().filter(|node| node.up) {
            self.ledger.remains.push(Leftovers {
                node: node.id,
                snapshot: node.shard.snapshot(),
                sizes: self.scenario.storage.clone(),
                files: node.platter.list(),
                refused: node.platter.counts.refused,
                journal_before: if node.id == held::NODE { image } else { 0 },
                lives: node.life,
            });
        }
        Ok(())
    }

    /// Time passes until nothing is under way. After a start that found thousands of deleted logs the disk may need longer than
    /// [`REST`], and what waits behind them in its queue is not written before.
    fn settle(&mut self) -> Result<(), Failure> {
        let patience = if self.scenario.cluster { LINGER / 30 } else { LINGER };
        let (mut last, limit) = (self.now + patience, self.now + LINGER);
        let (mut cleaned, mut sampled_at) = (self.cleaned(), self.now);
        let mut end = self.now + REST;
        // A cleaner that the checks expect to catch up is awaited through all its pauses. A slower
        // one is awaited while it has not advanced lately, which `advances` bounds.
        let rest_ends = end;
        let awaits_cleaner = self.ledger.intervals.cleaner_ms.is_some();
        // A read gets time to complete, also one that a slow disk has begun before it was healed.
        // So does a share window, whose messages may still be lost. What has leaked stays.
        let is_busy = |n: &Node| n.shard.node().reads() > 0 || n.shard.snapshot().share_memory > 0;
        let grace = |world: &World| {
            if world.nodes.iter().any(|node| node.up && is_busy(node)) { patience } else { 0 }
        };
        while self.next().is_some_and(|(at, _)| at <= end || at <= end + grace(self)) {
            self.step()?;
            // Reads for nobody go on for ever: old records are looked through again and again.
            let writes = |lane| self.nodes.iter().any(|node| node.platter.ready_in(lane) > 0);
            // A cleaning only reads while it collects keys, but it does so with workers.
            let works = awaits_cleaner && self.nodes.iter().any(|node| !node.jobs.is_empty());
            if writes(Lane::Journal) || writes(Lane::Store) || works {
                end = end.max(self.now + QUIET);
            }
            let is_cleaner =
                |party: &Party| matches!(party, Party::Cleaner(_) | Party::SlowCleaner(_));
            if self.now + QUIET > end && self.is_awaited(rest_ends - NEXT_CLEANING, is_cleaner) {
                end = self.now + QUIET;
                // Its result is still to be written.
                last = last.max(limit.min(end + patience));
            }
            // A throttled cleaner with a small key map needs many passes, each of which advances.
            if end > last || self.now >= sampled_at + SECOND {
                sampled_at = self.now;
                if self.cleaned() > cleaned {
                    (last, cleaned) = (limit.min(self.now + patience), self.cleaned());
                    if awaits_cleaner {
                        end = end.max(self.now + NEXT_CLEANING);
                    }
                }
            }
            if end > last {
                // A disk may have filled during the audit, and its node retries the write.
                if self.add_requested_space()? {
                    return self.settle();
                }
                let what = format!("disk I/O is still running at {} ms", self.now / MS);
                return Err(Failure::new("resources", what));
            }
        }
        Ok(())
    }

    /// The leader's replica of every partition.
    pub(super) fn led_logs(&self) -> impl Iterator<Item = (&Node, &Partition)> {
        let nodes = self.nodes.iter().filter(|node| node.listening);
        let all = nodes.flat_map(|n| n.shard.node().partitions().values().map(move |p| (n, p)));
        all.filter(|(_, partition)| partition.leads().is_some())
    }

    /// Records what each partition still holds. `ends` are their end offsets at `since`.
    fn note_idle_logs(&mut self, since: Nanos, ends: &BTreeMap<LogId, Offset>) {
        let rest_ms = ((self.now - since) / MS) as i64;
        // Without clients, only transactions that time out append anything.
        let timeout_ms = self.ledger.transactions.timeout_ms_max as i64 + 1000;
        let idle = |(node, partition): (&Node, &Partition)| {
            let segments = node.shard.node().storage().segments(partition.log).iter();
            let kept = segments.filter(|s| s.bytes > 0 && s.next > partition.start());
            let has_grown = ends.get(&partition.log) != Some(&partition.end());
            let is_election = |fact: &Fact| matches!(fact, Fact::Leads { log, epoch: Some(_) } if *log == partition.log);
            let elected = self.facts.iter().rev().find(|(.., fact)| is_election(fact));
            IdleLog {
                name: (partition.name.to_string(), partition.index),
                node: node.id,
                idle_ms: rest_ms - if has_grown { timeout_ms } else { 0 },
                segments: kept.map(|segment| (segment.base.0 as i64, segment.bytes)).collect(),
                producers: partition.producers.len(),
                led_ms: ((self.now - elected.map_or(0, |(at, ..)| *at)) / MS) as i64,
            }
        };
        // A disk that stays full may keep the broker from deleting anything.
        let has_space = |(node, _): &(&Node, _)| node.platter.capacity >= 1 << 30;
        self.ledger.idle_logs = self.led_logs().filter(has_space).map(idle).collect();
    }

    /// The sum of the clean points of all replicas.
    pub(super) fn cleaned(&self) -> u64 {
        let nodes = self.nodes.iter().filter(|node| node.up).map(|node| node.shard.node());
        let points = nodes.flat_map(|node| {
            node.partitions().keys().map(|log| node.storage().clean_point(*log).through.0)
        });
        points.sum()
    }
}
