//! The brokers' own work: commits, replication, markers, compaction, uploads and recovery points.

use super::tap::{Exchange, Request};
use super::{Party, Survey};
use crate::heap::MS;
use crate::world::{Node, World};
use sordini_btree::BTreeMap;
use sordini_core::config::lookup::Lookup;
use sordini_core::partition::Partition;
use sordini_log::{LogId, Offset};
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};

/// What a cleaning needs on a full disk besides its output and a part of the reserve.
const SPARE_BYTES: u64 = 64 << 10;
/// How many intervals an upload or a recovery point may take: one to notice, and one to retry.
const INTERVALS: u64 = 2;

/// The transaction that a producer has last asked to end.
#[derive(Clone, Debug, Default)]
struct Ending {
    is_confirmed: bool,
    /// Its first offset in each log.
    firsts: Vec<(LogId, Offset)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Logs {
    /// By producer ID.
    endings: BTreeMap<i64, Ending>,
    /// The number of recovery points, and the ends of the tiered logs when the last was seen.
    points: (usize, BTreeMap<LogId, Offset>),
}

/// The replicas of the serving nodes.
fn replicas(world: &World) -> impl Iterator<Item = (&Node, &Partition)> {
    let nodes = world.nodes.iter().filter(|node| node.listening);
    nodes.flat_map(|node| node.shard.node().partitions().values().map(move |p| (node, p)))
}

fn leader_of(world: &World, log: LogId) -> Option<(&Node, &Partition)> {
    world.leader(log).map(|node| (node, &node.shard.node().partitions()[&log]))
}

impl Logs {
    pub fn on_request(&mut self, world: &World, request: &Request) {
        let Some(end) = request.body::<EndTxnRequest>() else { return };
        let led = replicas(world).filter(|(_, partition)| partition.leads().is_some());
        let firsts =
            led.filter_map(|(_, p)| Some((p.log, p.transactions.first_of(end.producer_id)?)));
        self.endings
            .insert(end.producer_id, Ending { is_confirmed: false, firsts: firsts.collect() });
    }

    pub fn on_exchange(&mut self, exchange: &Exchange<'_>) {
        if let Some((request, response)) = exchange.bodies::<EndTxnRequest, EndTxnResponse>()
            && let Some(ending) = self.endings.get_mut(&request.producer_id)
        {
            ending.is_confirmed = response.error_code == 0;
        }
    }

    pub fn survey(&mut self, survey: &mut Survey<'_>) {
        let (world, calm) = (survey.world, survey.calm);
        let listed = calm.metadata.topics().flat_map(|topic| &topic.partitions).map(|p| p.log);
        for log in listed.chain([LogId::METADATA]) {
            survey_replication(survey, log);
        }
        self.survey_markers(survey);
        for node in &calm.healthy {
            survey_cleaner(survey, node);
        }
        if world.scenario.broker.remote.is_writable() && world.may_tier() {
            survey_uploads(survey);
            self.survey_recovery_points(survey);
        }
    }

    fn survey_markers(&mut self, survey: &mut Survey<'_>) {
        let (world, calm) = (survey.world, survey.calm);
        self.endings.retain(|producer, ending| {
            ending.firsts.retain(|(log, first)| {
                let Some((_, partition)) = leader_of(world, *log) else { return false };
                let is_open = partition.transactions.first_of(*producer) == Some(*first);
                if is_open && ending.is_confirmed && calm.is_lossless {
                    survey.note_waiting(Party::Marker(*log, *producer), first.0, 0);
                }
                is_open
            });
            !ending.firsts.is_empty()
        });
    }

    fn survey_recovery_points(&mut self, survey: &mut Survey<'_>) {
        let (world, calm) = (survey.world, survey.calm);
        let (settings, count) = (&world.scenario.broker.remote, world.store.cuts.all.len());
        let mut tiered = replicas(world).map(|(_, p)| p).filter(|p| p.config.uploads());
        let (known, ends) = &mut self.points;
        if std::mem::replace(known, count) != count || ends.is_empty() {
            ends.clear();
            for partition in tiered {
                let end = ends.entry(partition.log).or_default();
                *end = partition.end().max(*end);
            }
        } else if settings.cuts_kept > 0
            && tiered.any(|p| ends.get(&p.log).is_some_and(|end| *end < p.last_stable_offset()))
            && (calm.is_whole && calm.is_writable && calm.is_lossless)
        {
            let intervals = INTERVALS * settings.cut_interval_ms * MS;
            survey.note_waiting(Party::RecoveryPoint, count as u64, intervals);
        }
    }
}

/// A log has a leader that commits its records, and its voters follow.
fn survey_replication(survey: &mut Survey<'_>, log: LogId) {
    let (world, calm) = (survey.world, survey.calm);
    let Some((_, leader)) = leader_of(world, log) else {
        return survey.note_waiting(Party::Partition(log), 0, 0);
    };
    let committed = leader.high_watermark();
    if committed < leader.end() {
        survey.note_waiting(Party::Partition(log), committed.0, 0);
    }
    let voters = &leader.replicated.replica.hard().configuration.voters;
    for id in voters.iter().filter(|_| world.scenario.cluster) {
        let Some(node) = calm.node(id.node.0 as u32) else {
            continue;
        };
        let replica = node.shard.node().partitions().get(&log);
        let replica = replica.filter(|partition| partition.replicated.replica.me() == *id);
        if let Some(end) = replica.map(Partition::end).filter(|end| *end < committed) {
            survey.note_waiting(Party::Follower(log, node.id), end.0, 0);
        }
    }
}

/// The logs that a node has to compact: by Kafka's dirty ratio if it leads, or to follow a leader.
pub(super) fn dirty_logs(node: &Node) -> impl Iterator<Item = &Partition> {
    let core = node.shard.node();
    let compacted = core.partitions().values().filter(|p| p.config.cleanup_compact);
    compacted.filter(move |partition| {
        let Some(listed) = core.metadata().partition_at(partition.place()) else { return false };
        let (log, stable) = (partition.log, partition.last_stable_offset());
        let segments = core.storage().segments(log);
        let clean = core.storage().clean_point(log).through.max(partition.start());
        let decided = listed.compaction.point.through;
        if clean < decided {
            let has_records = segments.iter().any(|s| s.bytes > 0 && s.base < decided);
            return has_records
                && decided <= stable
                && partition.high_watermark() == partition.end();
        }
        let closed =
            segments.windows(2).take_while(|pair| pair[1].base <= stable).map(|pair| pair[0]);
        let dirty: u64 = closed.clone().filter(|s| s.next > clean).map(|s| s.bytes).sum();
        let all: u64 = closed.map(|segment| segment.bytes).sum();
        let ratio = u64::from(partition.config.cleanable_dirty_millionths_min);
        partition.leads().is_some()
            && partition.config.compaction_lag_ms_min == 0
            && dirty > 0
            && dirty * 1_000_000 / all > ratio
    })
}

/// A node cleans one log at a time, so it is enough that any of them advances. That holds for a
/// throttled cleaner too, and on a full disk that has room for the output.
fn survey_cleaner(survey: &mut Survey<'_>, node: &Node) {
    let (world, core) = (survey.world, node.shard.node());
    let mut dirty = dirty_logs(node).peekable();
    if dirty.peek().is_none() {
        return;
    }
    let lookup = Lookup { metadata: core.metadata(), config: core.config() };
    if lookup.broker("log.cleaner.enable").is_some_and(|(on, _)| on.eq_ignore_ascii_case("false")) {
        return;
    }
    let (storage, mut position) = (core.storage(), 0_u64);
    for partition in core.partitions().values().filter(|p| p.config.cleanup_compact) {
        let segments = storage.segments(partition.log);
        let newest = segments.iter().map(|segment| segment.round).max().unwrap_or(0);
        position += storage.clean_point(partition.log).through.0 + u64::from(newest);
    }
    let has_room = |partition: &Partition| {
        let largest = storage.segments(partition.log).iter().map(|s| s.bytes).max().unwrap_or(0);
        node.platter.free() > world.scenario.storage.reserve_bytes / 2 + largest + SPARE_BYTES
    };
    if dirty.any(has_room) {
        let backoff_ms = lookup.number("log.cleaner.backoff.ms").clamp(0, 1 << 32) as u64;
        let party = match world.ledger.intervals.cleaner_ms {
            Some(_) => Party::Cleaner(node.id),
            None => Party::SlowCleaner(node.id),
        };
        survey.note_waiting(party, position, backoff_ms * MS);
    }
}

/// Closed segments below the last stable offset are uploaded.
fn survey_uploads(survey: &mut Survey<'_>) {
    let world = survey.world;
    for (node, partition) in
        replicas(world).filter(|(_, p)| p.config.uploads() && p.leads().is_some())
    {
        let (core, log) = (node.shard.node(), partition.log);
        let manifest = core.metadata().manifest(partition.place());
        let end = manifest.map_or(partition.start(), |manifest| manifest.end);
        let next = core.storage().segments(log).iter().map(|s| s.next).find(|next| *next > end);
        let is_due = |next| next <= partition.last_stable_offset() && next < partition.end();
        let leads = world.leader(log).is_some_and(|leader| leader.id == node.id);
        if next.is_some_and(is_due) && leads {
            let intervals = INTERVALS * world.scenario.broker.remote.interval_ms * MS;
            survey.note_waiting(Party::Upload(log), end.0, intervals);
        }
    }
}
