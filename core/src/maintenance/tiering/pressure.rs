//! Offloads segments before their local retention is over, while a replica's disk is nearly full,
//! or the controller needs room on it for a repair.
//!
//! Each pass takes only the oldest segment of every tiered partition, so that a short shortage does
//! not empty the disks. Replicas share their local start, so a leader also acts for its followers.

use super::{Output, Tiering, Warning};
use crate::base::Condition;
use crate::base::scan::Periodic;
use crate::context::Context;
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Offset};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::NodeId;

/// The longest period of the passes, ms.
const PASS_MS: u64 = 500;
/// Pressure begins a tenth of the disk before writes could stop, but at most so many bytes.
const HEADROOM_BYTES_MAX: u64 = 1 << 30;
/// A smaller active segment is uploaded only once in a task interval. A disk may be full of other
/// data, and each pass would then make a chunk of every partition.
const ROLL_BYTES_MIN: u64 = 1 << 20;
/// A request of the controller takes one in so many of a log's segments.
const REQUEST_DIVISOR: usize = 10;

/// The controller's latest request for room.
#[derive(Clone, Debug)]
struct Request {
    nodes: Vec<NodeId>,
    until: Mono,
    /// By log, the local start that satisfies it.
    starts: BTreeMap<LogId, Offset>,
}

impl Request {
    fn wants(&mut self, replicas: &Replicas, log: LogId) -> bool {
        let (partition, segments) = (replicas.partition(log), replicas.storage().segments(log));
        let voters = &partition.replicated.replica.hard().configuration.voters;
        let local = &segments[segments.partition_point(|s| s.next <= partition.start())..];
        let Some(last) = local.get(local.len() / REQUEST_DIVISOR) else { return false };
        voters.iter().any(|id| self.nodes.contains(&id.node))
            && partition.start() < *self.starts.entry(log).or_insert(last.next)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Pressure {
    /// Whether this node or a peer is short of space.
    is_active: bool,
    request: Option<Request>,
    passes: Periodic<LogId>,
    /// When the next pass may take small active segments, and whether this one does.
    small_at: Mono,
    takes_small: bool,
    warning: Warning,
}

impl Pressure {
    pub fn deadline(&self) -> Option<Mono> {
        self.is_active.then(|| self.passes.deadline())
    }
}

impl Tiering {
    /// Continues the passes while any disk is short of space.
    pub(super) fn relieve_disks(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        out: &mut Vec<Output>,
    ) {
        let (config, now, pressure) = (&cx.local.config, cx.now(), &mut self.pressure);
        let headroom = config.disk_bytes.map_or(0, |bytes| (bytes / 10).min(HEADROOM_BYTES_MAX));
        let is_short = !replicas.storage().has_room_for(cx.turn.now, headroom);
        let is_full = |node| cx.peers.condition(node) == Some(Condition::DiskFull);
        pressure.is_active = mutant!(O33, is_short || cx.peers.nodes().any(is_full), false);
        if let Some((nodes, until)) = replicas.load.take_offload() {
            pressure.request = Some(Request { nodes, until, starts: BTreeMap::new() });
        }
        pressure.request.take_if(|request| request.until < now);
        pressure.is_active |= pressure.request.is_some();
        if !pressure.is_active {
            return;
        }
        let (due, interval_ms) = (pressure.passes.due, config.remote.interval_ms);
        let (count, pass_ms) = (cx.local.limits.scan_items_max, interval_ms.min(PASS_MS));
        let logs = pressure.passes.next(&replicas.partitions, count, now, pass_ms);
        if pressure.passes.due != due {
            pressure.takes_small = pressure.small_at <= now;
            if pressure.takes_small {
                pressure.small_at = now.after_ms(interval_ms);
            }
        }
        for log in logs {
            let is_full = |node| cx.peers.condition(node) == Some(Condition::DiskFull);
            let has_full_follower = || {
                replicas.partitions.leads(log)
                    && replicas.partitions.other_replicas(log).iter().any(|id| is_full(id.node))
            };
            let request = self.pressure.request.as_mut();
            if replicas.partition(log).config.uploads()
                && (is_short
                    || has_full_follower()
                    || request.is_some_and(|r| r.wants(replicas, log)))
            {
                self.relieve(replicas, cx, log, out);
            }
        }
    }

    /// Takes the next step for a log's oldest segment: rolls, uploads or deletes it.
    fn relieve(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        out: &mut Vec<Output>,
    ) {
        let (partition, segments) = (replicas.partition(log), replicas.storage().segments(log));
        let Some(&oldest) = segments.iter().find(|s| s.next > partition.start()) else { return };
        let is_active = oldest.next == partition.end();
        let manifest = replicas.metadata.manifest(partition.place());
        let may_offload = partition.has_claimed() && self.owns_store(replicas, cx.now());
        let uploaded = manifest.filter(|_| may_offload).map(|manifest| manifest.end);
        let stable = partition.last_stable_offset();
        let is_uploaded = uploaded.is_some_and(|end| oldest.next <= end.min(stable));
        let is_small = is_active && oldest.bytes < ROLL_BYTES_MIN;
        if is_small && !is_uploaded && !self.pressure.takes_small {
            return;
        }
        // Followers too: each replica has its own segments, and deletes only whole ones.
        if is_active {
            replicas.store.end_segment(log);
        }
        let Some(uploaded) = uploaded else { return };
        if is_uploaded {
            let Some(start) = self.recheck(replicas, cx, log, oldest.next, true) else { return };
            let what = "a replica's disk is nearly full, so uploaded segments are deleted before \
                        their local retention is over. Their records stay readable. Enlarge the \
                        disk, or lower local.retention.bytes";
            self.pressure.warning.report(cx.turn, what);
            replicas.store.marks().mark(Mark::SegmentsOffloaded);
            replicas.trim(log, start);
            // The next pass need not wait for the check of its segment.
            let ends = replicas.storage().segments(log).iter().map(|segment| segment.next);
            if let Some(next) = ends.filter(|end| *end > start).min() {
                self.recheck(replicas, cx, log, next, false);
            }
            out.push(Output::Drive(log));
        } else if uploaded < stable {
            self.uploads.enqueue(log);
        }
    }
}
