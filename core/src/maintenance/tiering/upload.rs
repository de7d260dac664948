//! Uploads: a leader reads a chunk from its log, stores it, and proposes it for the manifest.
//!
//! A chunk begins at the manifest's end. It ends at the last stable offset at the latest, so that
//! its footer knows the outcome of every transaction in it, and with a segment, so that retention
//! keeps the granularity of `segment.bytes`.
//!
//! Chunks that replace others take the same path, because any change of a manifest voids the
//! uploads in flight: those of a merge, and lost ones that the log still has.

mod invariants;

use super::Warning;
use super::merge::Merged;
use super::scrub::{Check, Finding, Object, Part};
use crate::base::Backoff;
use crate::chunk::ChunkBuilder;
use crate::context::{Context, Ticket};
use crate::metadata::remote::{Change, Chunk, ChunkName, Owner, PendingMarker, Update};
use crate::partition::Partition;
use crate::partition::aborted::{Aborted, Missing};
use crate::replicas::Replicas;
use crate::replicas::reader::{LogReader, Piece};
use crate::replicas::remote::Purpose;
use crate::seam::DiskResult;
use crate::seam::store::{StoreRequest, StoreResult};
use rand_core::Rng;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono, Offset};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// The chunks in memory have at most so many times the size of the largest.
const FULL_CHUNKS_MAX: u64 = 4;
/// The most chunks in memory, however small.
const UPLOADS_MAX: usize = 16;
/// The first pause after a failed request, ms. It doubles up to the task interval.
const BACKOFF_MS: u64 = 100;

/// The uploads of a node: one at a time for each log, and the logs in turn.
#[derive(Clone, Debug, Default)]
pub(super) struct Uploads {
    queue: VecDeque<LogId>,
    queued: BTreeSet<LogId>,
    /// With the memory that is reserved for each.
    active: BTreeMap<LogId, (Stage, u64)>,
    /// What finished uploads propose, until it is committed or void.
    finished: BTreeMap<LogId, Update>,
    /// What is uploaded before a log's next chunk.
    merged: BTreeMap<LogId, Merged>,
    repairs: BTreeMap<LogId, BTreeSet<ChunkName>>,
    /// The last lost chunk of each log whose end is not that of a local batch.
    misaligned: BTreeMap<LogId, ChunkName>,
    backoff: Option<Backoff>,
    paused_until: Option<Mono>,
    warning: Warning,
}

#[derive(Clone, Debug)]
enum Stage {
    /// The next piece is read in the next turn, so that no turn copies a whole chunk.
    Ready(Box<Reading>),
    Disk(Box<Reading>),
    Store(Box<Update>),
    /// A chunk that replaces others is read back, because those are then deleted.
    Readback(Box<Update>, Box<Check>),
}

#[derive(Clone, Debug)]
struct Reading {
    name: ChunkName,
    /// The lost chunk that it repairs.
    lost: Option<ChunkName>,
    epoch: Epoch,
    until: Offset,
    appended_ms: i64,
    reader: LogReader,
    builder: ChunkBuilder,
    /// The transactions that are open where the chunk ends so far, by producer. Those of earlier
    /// chunks keep their outcome, since a restored log may not know their records.
    writers: BTreeMap<i64, PendingMarker>,
}

impl Uploads {
    /// Asks for the next chunk of a log.
    pub fn enqueue(&mut self, log: LogId) {
        if !self.is_pending(log) {
            self.queued.insert(log);
            self.queue.push_back(log);
        }
    }

    /// Whether a chunk of the log is queued, being uploaded, or not yet committed.
    pub fn is_pending(&self, log: LogId) -> bool {
        self.queued.contains(&log)
            || self.active.contains_key(&log)
            || self.finished.contains_key(&log)
    }

    /// Asks for the upload of a merged chunk.
    pub fn offer(&mut self, log: LogId, merged: Merged) {
        self.merged.insert(log, merged);
    }

    /// The chunks that those replace which wait for their turn.
    pub fn merged_runs(&self) -> impl Iterator<Item = &[Chunk]> {
        self.merged.values().map(|merged| &merged.run[..])
    }

    /// Whether chunks of a log are about to be replaced.
    pub fn is_replacing(&self, log: LogId) -> bool {
        let update = match self.active.get(&log) {
            Some((Stage::Store(update) | Stage::Readback(update, _), _)) => Some(&**update),
            _ => self.finished.get(&log),
        };
        self.merged.contains_key(&log)
            || update.is_some_and(|update| matches!(update.change, Change::Replace { .. }))
    }

    /// Asks for a lost chunk or a gap to be uploaded again, as far as the log has its records.
    /// False if that is impossible.
    pub fn repair(&mut self, replicas: &Replicas, log: LogId, chunk: &Chunk) -> bool {
        let is_possible = self.can_repair(replicas, log, chunk);
        if is_possible {
            self.repairs.entry(log).or_default().insert(chunk.name);
        }
        is_possible
    }

    /// Whether the log has records of a chunk, and can read them.
    pub fn can_repair(&self, replicas: &Replicas, log: LogId, chunk: &Chunk) -> bool {
        let partition = replicas.partition(log);
        let base = chunk.name.base.max(partition.start());
        let is_lost = matches!(
            partition.transactions.aborted.missing(base.min(chunk.next), chunk.next),
            Some(Missing::Lost { .. })
        );
        base < chunk.next
            && !is_lost
            && !replicas.storage().faulty(log).touches(base, chunk.next)
            && self.misaligned.get(&log) != Some(&chunk.name)
    }

    /// The result of a log's upload, while the manifest may still accept it.
    pub fn uncommitted(&mut self, replicas: &Replicas, log: LogId) -> Option<Update> {
        let update = self.finished.get(&log)?;
        let leads = replicas.partitions.get(&log).and_then(Partition::leads);
        if mutant!(O02, leads == Some(Epoch(update.epoch)), true)
            && replicas.metadata.accepts(update)
        {
            return Some(update.clone());
        }
        self.finished.remove(&log);
        None
    }

    /// Where the manifest will end if the request in flight succeeds.
    #[allow(dead_code)] // only a planted bug trusts that
    pub fn end(&self, log: LogId) -> Option<Offset> {
        let (Stage::Store(update), _) = self.active.get(&log)? else { return None };
        let Change::Add { chunk, .. } = &update.change else { return None };
        Some(chunk.next)
    }

    pub fn deadline(&self) -> Option<Mono> {
        let can_begin =
            !self.queue.is_empty() && self.paused_until.is_none() && self.active.is_empty();
        if can_begin || self.ready().is_some() { Some(Mono(0)) } else { self.paused_until }
    }

    /// Begins queued uploads as far as memory allows, and reads one piece.
    pub fn advance(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        owner: Option<Owner>,
    ) {
        if let Some(log) = self.ready()
            && let Some((Stage::Ready(mut reading), bytes)) = self.active.remove(&log)
            && reading.is_valid(replicas)
        {
            // What does not fit would be read again for the next chunk.
            if mutant!(D02, reading.lost.is_none(), false) {
                let room = cx.local.limits.chunk_bytes_max.saturating_sub(reading.builder.bytes());
                reading.reader.fit_into(room);
            } else if reading.lost.is_some() {
                reading.reader.fit_into(bytes.abs_diff(reading.builder.bytes()));
            }
            let ticket = Ticket::Upload(log);
            let piece = replicas.cold_reads().read_next(cx.turn, &mut reading.reader, ticket);
            self.on_piece(replicas, cx, (reading, bytes), piece);
        }
        self.merged.retain(|log, _| replicas.partitions.leads(*log));
        self.repairs.retain(|log, names| !names.is_empty() && replicas.partitions.leads(*log));
        for log in self.merged.keys().chain(self.repairs.keys()).copied().collect::<Vec<_>>() {
            self.enqueue(log);
        }
        self.paused_until.take_if(|until| *until <= cx.now());
        let reserved_max = (FULL_CHUNKS_MAX - 1) * cx.local.limits.chunk_bytes_max;
        while self.paused_until.is_none()
            && self.active.len() < UPLOADS_MAX
            && self.active.values().map(|(_, bytes)| bytes).sum::<u64>() <= reserved_max
            && let Some(log) = self.queue.pop_front()
        {
            self.queued.remove(&log);
            let lost = self.repairs.get_mut(&log).and_then(BTreeSet::pop_first);
            let begun = match self.merged.remove(&log).filter(|_| lost.is_none()) {
                Some(merged) => {
                    owner.and_then(|owner| send_merged(replicas, cx, owner, log, merged))
                }
                None => owner.and_then(|owner| begin(replicas, cx, owner, log, lost)),
            };
            self.active.extend(begun.map(|begun| (log, begun)));
        }
    }

    pub fn on_disk(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        result: DiskResult,
    ) {
        let Some((Stage::Disk(mut reading), bytes)) = self.active.remove(&log) else {
            unreachable!("an upload waits for its read")
        };
        if reading.is_valid(replicas) {
            let (reader, ticket) = (&mut reading.reader, Ticket::Upload(log));
            let piece = replicas.cold_reads().on_read(cx.turn, reader, ticket, result);
            self.on_piece(replicas, cx, (reading, bytes), piece);
        }
    }

    pub fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        result: StoreResult,
    ) {
        let (mut update, failure) = match self.active.remove(&log) {
            Some((Stage::Store(update), bytes)) => match update.change {
                Change::Replace { chunk } if result.is_ok() => {
                    // The sweeper verifies a merged chunk in full before it deletes the parts.
                    let is_repair =
                        replicas.partitions.get(&log).is_some_and(|p| p.start() < chunk.next);
                    let (part, bytes) =
                        if is_repair { (Part::Whole, bytes) } else { (Part::Summary, 0) };
                    let check = Check::new(Object::Chunk(update.place, chunk), part);
                    replicas.store_tasks.submit(check.request(), Purpose::Readback(log));
                    self.active.insert(log, (Stage::Readback(update, Box::new(check)), bytes));
                    return;
                }
                _ => (update, result.err().map(|error| error.detail)),
            },
            Some((Stage::Readback(update, check), _)) => {
                let is_intact = matches!(check.judge(&result), Finding::Intact(_));
                (update, (!is_intact).then(|| format!("cannot read {} back", check.object.key())))
            }
            _ => unreachable!("an upload waits for its request"),
        };
        if let Some(error) = failure {
            let what = match update.change {
                Change::Add { .. } => {
                    format!("an upload failed, so records stay on the local disk: {error}")
                }
                _ => format!(
                    "the upload of a merged or repaired chunk failed, and will be repeated: {error}"
                ),
            };
            self.warning.report(cx.turn, &what);
            let longest = cx.local.config.remote.interval_ms.max(BACKOFF_MS);
            let backoff = self.backoff.get_or_insert(Backoff::new(BACKOFF_MS, longest));
            self.paused_until = Some(backoff.schedule(cx.now()));
            // The object may exist. A new claim makes it garbage even if no chunk follows.
            let end = match update.change {
                Change::Add { chunk, .. } => chunk.name.base,
                _ => replicas.metadata.manifest(update.place).map_or(Offset(0), |m| m.end),
            };
            update.change = Change::Claim { end };
        } else {
            replicas.store.marks().mark(Mark::ChunkUploaded);
            self.backoff = None;
        }
        self.finished.insert(log, *update);
        replicas.tiered_changes.insert(log);
    }

    fn ready(&self) -> Option<LogId> {
        let mut all = self.active.iter();
        all.find(|(_, (stage, _))| matches!(stage, Stage::Ready(_))).map(|(log, _)| *log)
    }

    fn on_piece(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        (mut reading, bytes): (Box<Reading>, u64),
        piece: Piece,
    ) {
        let log = reading.reader.log;
        let batches = match piece {
            Piece::Asked => return drop(self.active.insert(log, (Stage::Disk(reading), bytes))),
            Piece::Batches(batches) => batches,
            Piece::Lost { from, to } => {
                let Partition { name, index, .. } = replicas.partition(log);
                let what = format!(
                    "uploads of {name}-{index} wait until the corrupt records {from} to {to} are \
                     repaired or deleted"
                );
                self.warning.report(cx.turn, &what);
                Vec::new()
            }
            Piece::Again | Piece::End => Vec::new(),
        };
        let mut is_done = batches.is_empty() || reading.reader.next() >= reading.until;
        for batch in batches {
            let size = reading.builder.bytes();
            let is_full = size > 0 && size + batch.size() as u64 > cx.local.limits.chunk_bytes_max;
            if is_full && reading.lost.is_none() || batch.next_offset() > reading.until.wire() {
                if reading.builder.next() != Some(reading.until) {
                    self.misaligned.extend(reading.lost.map(|lost| (log, lost)));
                }
                is_done = true;
                break;
            }
            if batch.attributes().control() {
                reading.writers.remove(&batch.producer_id());
            } else if batch.attributes().transactional() {
                let (producer_id, producer_epoch) = (batch.producer_id(), batch.producer_epoch());
                let marker = PendingMarker {
                    producer_id,
                    producer_epoch,
                    is_aborted: false,
                    is_open: false,
                };
                reading.writers.insert(producer_id, marker);
            }
            reading.builder.push(batch);
        }
        is_done |=
            reading.lost.is_none() && reading.builder.bytes() >= cx.local.limits.chunk_bytes_max;
        let stage = if is_done { reading.send(replicas) } else { Some(Stage::Ready(reading)) };
        self.active.extend(stage.map(|stage| (log, (stage, bytes))));
    }
}

/// Plans the next chunk of a log, or the one that replaces a lost one. Also returns about how large it can get.
fn begin(
    replicas: &mut Replicas,
    cx: &mut Context<'_, '_>,
    owner: Owner,
    log: LogId,
    lost: Option<ChunkName>,
) -> Option<(Stage, u64)> {
    let partition = replicas.partitions.get(&log).filter(|partition| partition.has_claimed())?;
    let manifest = replicas.metadata.manifest(partition.place())?;
    let old = match lost {
        Some(name) => Some(*manifest.chunks_from(name.base).first().filter(|c| c.name == name)?),
        None => None,
    };
    let base = old.map_or(manifest.end, |old| old.name.base.max(partition.start()));
    let extent = replicas.local_extents(log).into_iter().find(|extent| extent.next > base)?;
    let mut until = old.map_or(extent.next, |old| old.next).min(partition.last_stable_offset());
    if until <= base || old.is_some_and(|old| until < old.next) {
        return None;
    }
    match partition.transactions.aborted.missing(base, until) {
        None => {}
        Some(Missing::Lost { .. }) if lost.is_some() => return None,
        Some(Missing::Lost { from }) => until = from,
        Some(Missing::Unread) => {
            replicas.load_aborted_index(cx.turn, log);
            return None;
        }
    }
    let mut reading = Reading {
        name: new_name(replicas, cx, owner, base),
        lost,
        epoch: partition.epoch(),
        until,
        appended_ms: old.map_or(extent.appended.0, |old| old.appended_ms),
        reader: LogReader::new(replicas.storage(), log),
        builder: ChunkBuilder::new(cx.local.limits.chunk_block_bytes),
        writers: manifest.markers.iter().map(|m| (m.producer_id, *m)).collect(),
    };
    reading.reader.skip_to(base);
    let bytes = match old {
        // A gap has no size, so its records are taken to have the segment's mean.
        Some(old) if old.is_gap() => {
            let segment = replicas.storage().segments(log).iter().find(|s| s.next > base)?;
            let mean = segment.bytes.div_ceil((segment.next.0 - segment.base.0).max(1));
            mean.saturating_mul(until.0 - base.0)
        }
        old => old.map_or(extent.bytes, |old| old.bytes),
    };
    let bytes = bytes.min(cx.local.limits.chunk_bytes_max);
    (base < until).then(|| (Stage::Ready(Box::new(reading)), bytes))
}

/// Names a merged chunk and sends it, if the manifest still has those that it replaces.
fn send_merged(
    replicas: &mut Replicas,
    cx: &mut Context<'_, '_>,
    owner: Owner,
    log: LogId,
    Merged { run, mut chunk, body }: Merged,
) -> Option<(Stage, u64)> {
    let partition = replicas.partitions.get(&log).filter(|partition| partition.has_claimed())?;
    let (place, epoch) = (partition.place(), partition.epoch().0);
    replicas
        .metadata
        .manifest(place)
        .filter(|m| m.chunks_from(chunk.name.base).starts_with(&run))?;
    chunk.name = new_name(replicas, cx, owner, chunk.name.base);
    let request = StoreRequest::Put { key: chunk.name.key(place), body };
    replicas.store_tasks.submit(request, Purpose::Upload(log));
    let update = Update { place, epoch, seen: chunk.name.seen, change: Change::Replace { chunk } };
    Some((Stage::Store(Box::new(update)), chunk.bytes))
}

fn new_name(
    replicas: &Replicas,
    cx: &mut Context<'_, '_>,
    owner: Owner,
    base: Offset,
) -> ChunkName {
    let (seen, attempt) = (replicas.metadata.end(), owner.attempt(cx.rng.next_u64()));
    ChunkName { base, owner: owner.number, seen, attempt }
}

impl Reading {
    /// Whether the log still has these records, and this leader may upload them.
    fn is_valid(&self, replicas: &Replicas) -> bool {
        replicas.partitions.get(&self.reader.log).is_some_and(|partition| {
            partition.leads() == Some(self.epoch)
                && (partition.config.uploads() || self.lost.is_some())
                && partition.start() <= self.name.base
        })
    }

    /// Sends what was read, if anything.
    fn send(self, replicas: &mut Replicas) -> Option<Stage> {
        let (log, name, next) = (self.reader.log, self.name, self.builder.next()?);
        if self.lost.is_some() && next != self.until {
            return None;
        }
        let partition = replicas.partition(log);
        let aborted = partition.transactions.aborted.between(name.base, next);
        let aborted: Vec<Aborted> = mutant!(O03, aborted.copied().collect(), {
            aborted.filter(|aborted| aborted.marker < next).copied().collect()
        });
        let later: BTreeSet<i64> =
            aborted.iter().filter(|a| a.marker >= next).map(|a| a.producer_id).collect();
        let marker = |(producer_id, known): (i64, PendingMarker)| PendingMarker {
            is_aborted: known.is_aborted || later.contains(&producer_id),
            is_open: false,
            ..known
        };
        let markers = self.writers.into_iter().map(marker).collect();
        let (chunk, body) = self.builder.finish(name, self.appended_ms, aborted);
        let mut epochs = partition.replicated.replica.log().history().clone();
        epochs.truncate(next.0);
        epochs.trim(name.base.0.saturating_sub(1));
        let change = match self.lost {
            Some(_) => Change::Replace { chunk },
            None => Change::Add { chunk, epochs, markers },
        };
        let place = partition.place();
        let request = StoreRequest::Put { key: name.key(place), body };
        replicas.store_tasks.submit(request, Purpose::Upload(log));
        Some(Stage::Store(Box::new(Update { place, epoch: self.epoch.0, seen: name.seen, change })))
    }
}
