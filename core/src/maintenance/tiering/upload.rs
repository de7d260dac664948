//! Uploads: a leader reads a chunk from its log, stores it, and proposes it for the manifest.
//!
//! A chunk begins at the manifest's end. It ends at the last stable offset at the latest, so that
//! its footer knows the outcome of every transaction in it, and with a segment, so that retention
//! keeps the granularity of `segment.bytes`.

use super::Warning;
use crate::chunk::ChunkBuilder;
use crate::context::{Context, Ticket};
use crate::metadata::remote::{Change, ChunkName, Owner, PendingMarker, Update};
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
    backoff_ms: u64,
    paused_until: Option<Mono>,
    warning: Warning,
}

#[derive(Clone, Debug)]
enum Stage {
    /// The next piece is read in the next turn, so that no turn copies a whole chunk.
    Ready(Box<Reading>),
    Disk(Box<Reading>),
    Store(Box<Update>),
}

#[derive(Clone, Debug)]
struct Reading {
    name: ChunkName,
    epoch: Epoch,
    until: Offset,
    appended_ms: i64,
    reader: LogReader,
    builder: ChunkBuilder,
    /// The epochs of the producers with an open transaction where the chunk ends so far.
    writers: BTreeMap<i64, i16>,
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
            let ticket = Ticket::Upload(log);
            let piece = replicas.cold_reads().read_next(cx.turn, &mut reading.reader, ticket);
            self.on_piece(replicas, cx, (reading, bytes), piece);
        }
        self.paused_until.take_if(|until| *until <= cx.now());
        let reserved_max = (FULL_CHUNKS_MAX - 1) * cx.local.limits.chunk_bytes_max;
        while self.paused_until.is_none()
            && self.active.len() < UPLOADS_MAX
            && self.active.values().map(|(_, bytes)| bytes).sum::<u64>() <= reserved_max
            && let Some(log) = self.queue.pop_front()
        {
            self.queued.remove(&log);
            if let Some((reading, bytes)) = owner.and_then(|owner| begin(replicas, cx, owner, log))
            {
                self.active.insert(log, (Stage::Ready(Box::new(reading)), bytes));
            }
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
        let Some((Stage::Store(mut update), _)) = self.active.remove(&log) else {
            unreachable!("an upload waits for its request")
        };
        if let Err(error) = result {
            let what = format!("an upload failed, so records stay on the local disk: {error}");
            self.warning.report(cx.turn, &what);
            let longest = cx.local.config.remote.interval_ms.max(BACKOFF_MS);
            self.backoff_ms = (2 * self.backoff_ms).clamp(BACKOFF_MS, longest);
            self.paused_until = Some(cx.now().after_ms(self.backoff_ms));
            // The object may exist. A new claim makes it garbage even if no chunk follows.
            let Change::Add { chunk, .. } = update.change else { unreachable!("it was uploaded") };
            update.change = Change::Claim { end: chunk.name.base };
        } else {
            replicas.store.marks().mark(Mark::ChunkUploaded);
            self.backoff_ms = 0;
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
            if size > 0 && size + batch.size() as u64 > cx.local.limits.chunk_bytes_max
                || batch.next_offset() > reading.until.wire()
            {
                is_done = true;
                break;
            }
            if batch.attributes().control() {
                reading.writers.remove(&batch.producer_id());
            } else if batch.attributes().transactional() {
                reading.writers.insert(batch.producer_id(), batch.producer_epoch());
            }
            reading.builder.push(batch);
        }
        let stage = if is_done { reading.send(replicas) } else { Some(Stage::Ready(reading)) };
        self.active.extend(stage.map(|stage| (log, (stage, bytes))));
    }
}

/// Plans the next chunk of a log. Also returns about how large it can get.
fn begin(
    replicas: &mut Replicas,
    cx: &mut Context<'_, '_>,
    owner: Owner,
    log: LogId,
) -> Option<(Reading, u64)> {
    let partition = replicas.partitions.get(&log).filter(|partition| partition.has_claimed())?;
    let manifest = replicas.metadata.manifest(partition.place())?;
    let base = manifest.end;
    let extent = replicas.local_extents(log).into_iter().find(|extent| extent.next > base)?;
    let mut until = extent.next.min(partition.last_stable_offset());
    match partition.transactions.aborted.missing(base, until) {
        None => {}
        Some(Missing::Lost { from }) => until = from,
        Some(Missing::Unread) => {
            replicas.load_aborted_index(cx.turn, log);
            return None;
        }
    }
    let (seen, attempt) = (replicas.metadata.end(), owner.attempt(cx.rng.next_u64()));
    let mut reading = Reading {
        name: ChunkName { base, owner: owner.number, seen, attempt },
        epoch: partition.epoch(),
        until,
        appended_ms: extent.appended.0,
        reader: LogReader::new(replicas.storage(), log),
        builder: ChunkBuilder::new(cx.local.limits.chunk_block_bytes),
        writers: manifest.markers.iter().map(|m| (m.producer_id, m.producer_epoch)).collect(),
    };
    reading.reader.skip_to(base);
    (base < until).then_some((reading, extent.bytes.min(cx.local.limits.chunk_bytes_max)))
}

impl Reading {
    /// Whether the log still has these records, and this leader may upload them.
    fn is_valid(&self, replicas: &Replicas) -> bool {
        replicas.partitions.get(&self.reader.log).is_some_and(|partition| {
            partition.leads() == Some(self.epoch)
                && partition.config.uploads()
                && partition.start() <= self.name.base
        })
    }

    /// Sends what was read, if anything.
    fn send(self, replicas: &mut Replicas) -> Option<Stage> {
        let (log, name, next) = (self.reader.log, self.name, self.builder.next()?);
        let partition = replicas.partition(log);
        let aborted = partition.transactions.aborted.between(name.base, next);
        let aborted: Vec<Aborted> = mutant!(O03, aborted.copied().collect(), {
            aborted.filter(|aborted| aborted.marker < next).copied().collect()
        });
        let later: BTreeSet<i64> =
            aborted.iter().filter(|a| a.marker >= next).map(|a| a.producer_id).collect();
        let marker = |(producer_id, producer_epoch)| PendingMarker {
            producer_id,
            producer_epoch,
            is_aborted: later.contains(&producer_id),
        };
        let markers = self.writers.into_iter().map(marker).collect();
        let (chunk, body) = self.builder.finish(name, self.appended_ms, aborted);
        let mut epochs = partition.replicated.replica.log().history().clone();
        epochs.truncate(next.0);
        epochs.trim(name.base.0.saturating_sub(1));
        let (place, change) = (partition.place(), Change::Add { chunk, epochs, markers });
        let request = StoreRequest::Put { key: name.key(place), body };
        replicas.store_tasks.submit(request, Purpose::Upload(log));
        Some(Stage::Store(Box::new(Update { place, epoch: self.epoch.0, seen: name.seen, change })))
    }
}
