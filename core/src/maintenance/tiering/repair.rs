//! A leader's part in repairs: it uploads a lost chunk or a gap again while it has the records, and
//! reads each chunk back in full before it lets them go.
//! Only a successful read releases segments; after any other result they stay.

use super::invariants::logs_of;
use super::scrub::{Check, Finding, Object, Part};
use super::{Tiering, Warning};
use crate::context::Context;
use crate::metadata::FeatureLevel;
use crate::metadata::remote::{Chunk, ChunkName};
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::NodeId;
use crate::seam::store::StoreResult;
use crate::txn::trace::Trace;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;

/// The most reads in flight.
const READS_MAX: usize = 16;
/// No further read begins while they have so many times the size of the largest chunk.
const FULL_READS_MAX: u64 = 2;
/// The most unreadable chunks that the controller is told of, and in which time, ms.
const REPORTS_MAX: (usize, u64) = (4, 1000);
/// How long a successful read counts, ms.
const FOUND_MS: u64 = 60_000;
/// How long a gap waits for other replicas to repair its corrupt records, ms. They may have none.
const REPAIR_MS: u64 = 600_000;

/// The checks that precede the deletion of local segments.
#[derive(Clone, Debug, Default)]
pub(super) struct Rechecks {
    /// For each log that waits, the chunks that were found, and when the last one was. Another
    /// upload of the same offsets needs its own read.
    found: BTreeMap<LogId, (BTreeSet<ChunkName>, Mono)>,
    reading: BTreeMap<LogId, Check>,
    /// The logs whose check has failed. They wait for their next periodic visit, so a store that
    /// loses everything gets one upload in an interval.
    repairing: BTreeSet<LogId>,
    /// The logs that wait for a read to end.
    waiting: BTreeSet<LogId>,
    /// The checks that have ended with an error, and are repeated.
    failed: BTreeMap<LogId, Check>,
    /// The chunks that the controller has reported as lost. An earlier read does not clear them.
    reported: BTreeSet<(LogId, ChunkName)>,
    /// The chunks that this node has recently reported to the controller, and when.
    told: BTreeMap<ChunkName, Mono>,
    /// The gaps with corrupt local records, and since when.
    corrupt: BTreeMap<(LogId, ChunkName), Mono>,
    warning: Warning,
}

impl Tiering {
    /// Takes a message of a cut or a repair. A pause comes with the node's count of commits, and the
    /// trace that it asks for, if its coordinator is quiet.
    pub fn on_cut_message(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        message: CutMessage,
        quiet: Option<(i64, Option<Trace>)>,
    ) {
        if message.body.level() > replicas.metadata.feature_level().max(FeatureLevel::TIERING) {
            return;
        }
        let CutBody::Repair(name) = message.body else {
            return self.cuts.on_message(replicas, cx, from, message, quiet);
        };
        let partition = replicas.partitions.get(&message.log).filter(|p| p.has_claimed());
        let Some(place) = partition.map(|partition| partition.place()) else {
            return self.on_reported_loss(replicas, cx, (message.log, name));
        };
        let chunk = replicas.metadata.manifest(place).and_then(|m| m.object(name));
        if is_local(replicas, (message.log, name)) {
            self.rechecks.reported.insert((message.log, name));
        }
        if chunk.is_some_and(|chunk| !self.uploads.repair(replicas, message.log, chunk)) {
            self.cuts.send(from, CutMessage { body: CutBody::Unrepairable(name), ..message });
        }
    }

    /// Has the gaps uploaded whose records the log still has.
    pub(super) fn fill_gaps(&mut self, replicas: &Replicas, log: LogId) {
        for gap in local_gaps(replicas, log) {
            self.uploads.repair(replicas, log, gap);
        }
    }

    /// How far the local start of a log may move now, on its way to `wanted`.
    pub(super) fn recheck(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        log: LogId,
        wanted: Offset,
        is_periodic: bool,
    ) -> Option<Offset> {
        // The disks have the only copy of these records.
        let gap = local_gaps(replicas, log).find(|gap| {
            self.uploads.can_repair(replicas, log, gap)
                || self.rechecks.awaits_repair(replicas, log, gap, cx.now())
        });
        let wanted = match gap.filter(|gap| gap.name.base < wanted) {
            Some(gap) => last_segment_end(replicas, log, gap.name.base)?,
            None => wanted,
        };
        let (own, partition) = (&mut self.rechecks, replicas.partition(log));
        let (place, start) = (partition.place(), partition.start());
        let chunks = replicas.metadata.manifest(place).map_or(&[][..], |m| m.chunks_from(start));
        let found = own.found_until(log, chunks, cx.now()).unwrap_or(start);
        let found = own.first_reported(replicas, log).map_or(found, |at| at.min(found)).max(start);
        let later = replicas.metadata.manifest(place).map_or(&[][..], |m| m.chunks_from(found));
        let next = later.iter().find(|chunk| !chunk.is_gap()).copied();
        let is_needed = mutant!(O23, found < wanted, false);
        if is_periodic {
            own.repairing.remove(&log);
        }
        let is_repairing = own.repairing.contains(&log);
        let Some(chunk) = next.filter(|c| c.name.base < wanted && (is_needed || is_repairing))
        else {
            own.found.remove(&log);
            return Some(wanted);
        };
        if !is_repairing && !own.reading.contains_key(&log) {
            let bytes: u64 = own.reading.values().map(|check| check.object.size()).sum();
            if own.reading.len() < READS_MAX
                && bytes < FULL_READS_MAX * cx.local.limits.chunk_bytes_max
            {
                let part = mutant!(J01, Part::Whole, Part::Summary);
                let new = Check::new(Object::Chunk(place, chunk), part);
                let failed = own.failed.remove(&log).filter(|old| old.object == new.object);
                own.read(replicas, log, failed.unwrap_or(new));
            } else {
                own.waiting.insert(log);
            }
        }
        last_segment_end(replicas, log, found.min(wanted))
    }

    /// This node cannot read a chunk. The controller's scrub might take months to come across it.
    pub(super) fn report_unreadable(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        log: LogId,
        name: ChunkName,
    ) {
        let (told, now) = (&mut self.rechecks.told, cx.now());
        told.retain(|_, at| now < at.after_ms(REPORTS_MAX.1));
        if let Some(controller) = replicas.leader_node(cx.local, LogId::METADATA)
            && replicas.metadata.feature_level() >= FeatureLevel::STORE_REPAIR
            && cx.local.config.remote.is_writable()
            && told.len() < mutant!(J03, REPORTS_MAX.0, 0)
            && !told.contains_key(&name)
        {
            told.insert(name, now);
            let body = CutBody::Unrepairable(name);
            self.cuts.send(controller, CutMessage { cut: 0, serial: 0, log, body });
        }
    }

    /// The read of a chunk has completed.
    pub(super) fn on_recheck(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        result: &StoreResult,
    ) {
        let own = &mut self.rechecks;
        let check = own.reading.remove(&log).expect("it waits for its read");
        let Object::Chunk(place, chunk) = check.object.as_listed(&replicas.metadata) else {
            unreachable!("only chunks are read")
        };
        let is_listed =
            replicas.metadata.manifest(place).and_then(|m| m.object(chunk.name)).is_some();
        match check.judge(result) {
            _ if !is_listed || !replicas.partitions.leads(log) => _ = own.found.remove(&log),
            Finding::Suspect(again) => return own.read(replicas, log, again),
            Finding::Unknown(again) => {
                own.failed.insert(log, again);
                own.repairing.insert(log);
            }
            Finding::Lost(damage) => {
                let remedy = if replicas.metadata.feature_level() < FeatureLevel::STORE_REPAIR {
                    "so its segments stay: put it back, or run `sordini cluster features --upgrade`"
                } else if self.uploads.repair(replicas, log, &chunk) {
                    "and is uploaded again"
                } else {
                    "and this replica cannot upload it again, so its segments stay: put it back, \
                     or give it up with `sordini store skip --force`"
                };
                own.warning
                    .report(cx.turn, &format!("{} is {damage}, {remedy}", check.object.key()));
                own.repairing.insert(log);
            }
            Finding::Intact(_) => {
                own.reported.remove(&(log, chunk.name));
                let (names, at) = own.found.entry(log).or_default();
                names.insert(chunk.name);
                *at = cx.now();
            }
        }
        replicas.tiered_changes.insert(log);
        // One that no longer wants a read must not strand the others.
        let count = if own.reading.is_empty() { usize::MAX } else { 1 };
        replicas.tiered_changes.extend(std::iter::from_fn(|| own.waiting.pop_first()).take(count));
    }
}

/// Whether a chunk is listed, and ends after its log's local start.
fn is_local(replicas: &Replicas, (log, name): (LogId, ChunkName)) -> bool {
    replicas.partitions.get(&log).is_some_and(|partition| {
        let chunk = replicas.metadata.manifest(partition.place()).and_then(|m| m.object(name));
        chunk.is_some_and(|chunk| chunk.next > partition.start())
    })
}

/// The gaps that end after a log's local start.
fn local_gaps(replicas: &Replicas, log: LogId) -> impl Iterator<Item = &Chunk> {
    let partition = replicas.partition(log);
    let manifest = replicas.metadata.manifest(partition.place());
    let chunks = manifest.map_or(&[][..], |manifest| manifest.chunks_from(partition.start()));
    chunks.iter().filter(|chunk| chunk.is_gap())
}

/// The last end of a segment after the local start, up to `limit`.
fn last_segment_end(replicas: &Replicas, log: LogId, limit: Offset) -> Option<Offset> {
    let start = replicas.partition(log).start();
    let ends = replicas.storage().segments(log).iter().map(|segment| segment.next);
    ends.filter(|end| start < *end && *end <= limit).max()
}

impl Rechecks {
    /// The offset up to which all of a log's `chunks` were found. Forgets outdated reads.
    fn found_until(&mut self, log: LogId, chunks: &[Chunk], now: Mono) -> Option<Offset> {
        let (names, at) = self.found.get_mut(&log)?;
        // On a slow link, the next read may take longer than that.
        if at.after_ms(FOUND_MS) <= now && !self.reading.contains_key(&log) {
            names.clear();
        }
        let first = chunks.first()?.name.base;
        names.retain(|name| first <= name.base);
        let objects = chunks.iter().filter(|chunk| !chunk.is_gap());
        objects.take_while(|chunk| names.contains(&chunk.name)).last().map(|chunk| chunk.next)
    }

    /// Whether a gap has corrupt records that the other replicas may still repair.
    fn awaits_repair(&mut self, replicas: &Replicas, log: LogId, gap: &Chunk, now: Mono) -> bool {
        let partition = replicas.partition(log);
        let base = gap.name.base.max(partition.start());
        partition.replicated.is_shared()
            && replicas.storage().faulty(log).touches(base, gap.next)
            && now < self.corrupt.entry((log, gap.name)).or_insert(now).after_ms(REPAIR_MS)
    }

    /// The base offset of a log's first reported chunk that still has local records.
    fn first_reported(&self, replicas: &Replicas, log: LogId) -> Option<Offset> {
        let own = self.reported.range((log, ChunkName::default())..).take_while(|id| id.0 == log);
        own.copied().find(|id| is_local(replicas, *id)).map(|(_, name)| name.base)
    }

    /// Forgets a log's reports that no longer matter.
    pub fn prune(&mut self, replicas: &Replicas, log: LogId) {
        let own = self.reported.range((log, ChunkName::default())..).take_while(|id| id.0 == log);
        for id in Vec::from_iter(own.copied().filter(|id| !is_local(replicas, *id))) {
            self.reported.remove(&id);
        }
        self.corrupt.retain(|(log, name), _| {
            replicas.partitions.contains_key(log)
                && local_gaps(replicas, *log).any(|gap| gap.name == *name)
        });
    }

    fn read(&mut self, replicas: &mut Replicas, log: LogId, check: Check) {
        replicas.store_tasks.submit(check.request(), Purpose::Recheck(log));
        self.reading.insert(log, check);
    }

    pub fn invariants(&self, pending: &[Purpose]) {
        let requested = logs_of(pending, |purpose| match purpose {
            Purpose::Recheck(log) => Some(log),
            _ => None,
        });
        assert!(self.reading.keys().eq(&requested), "the requests of rechecks");
        assert!(self.reading.len() <= READS_MAX, "too many rechecks at once");
        assert!(self.waiting.is_empty() || !self.reading.is_empty(), "rechecks wait for no read");
    }
}
