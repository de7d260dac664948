//! A leader uploads the chunks of tails that the controller asks for.
//!
//! It reads one chunk at a time, and only while less than half a chunk is being sent. After any
//! failure it forgets the request, which the controller repeats. If the cause will last, it says so.

use super::responder::epoch_before;
use crate::chunk::ChunkBuilder;
use crate::context::{Context, Ticket};
use crate::maintenance::tiering::invariants::logs_of;
use crate::maintenance::tiering::{Output, Uploads, Warning};
use crate::metadata::FeatureLevel;
use crate::metadata::remote::{ChunkName, Owner, Position, StaleCause};
use crate::partition::Partition;
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::replicas::reader::{LogReader, Piece};
use crate::replicas::remote::{CutTask, Purpose};
use crate::seam::store::{StoreRequest, StoreResult};
use crate::seam::{DiskResult, NodeId};
use rand_core::Rng;
use sordini_btree::BTreeMap;
use sordini_log::clean::CleanPoint;
use sordini_log::{Epoch, LogId, Mono, Offset};

/// The most puts in flight, however small.
const PUTS_MAX: usize = 16;
/// The longest pause after a failed put, ms.
const BACKOFF_MS_MAX: u64 = 5000;
/// A node that has not seen its claim for so long refuses uploads, ms.
const OWNERLESS_MS: u64 = 5000;

/// A message, and the controller that it is from or for.
type Addressed = (NodeId, CutMessage);

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Uploader {
    /// The newest cut that has asked.
    cut: u64,
    queue: BTreeMap<LogId, Addressed>,
    reading: Option<Box<Reading>>,
    /// The responses that wait for their put, with its size.
    sending: BTreeMap<LogId, (Addressed, u64)>,
    /// The last response for each log, in case it is lost.
    finished: BTreeMap<LogId, CutMessage>,
    pub unsent: Vec<Addressed>,
    ownerless_since: Option<Mono>,
    is_full: bool,
    paused_until: Mono,
    warning: Warning,
}

#[derive(Clone, Debug)]
struct Reading {
    request: Addressed,
    name: ChunkName,
    until: Offset,
    epoch: Epoch,
    cleaned: CleanPoint,
    reader: LogReader,
    builder: ChunkBuilder,
    is_reading: bool,
}

impl Uploader {
    pub fn on_request(&mut self, from: NodeId, request: CutMessage) {
        let CutMessage { cut, serial, log, .. } = request;
        if cut > self.cut {
            (self.cut, self.queue, self.finished) = (cut, BTreeMap::new(), BTreeMap::new());
        }
        let is_busy = self.sending.contains_key(&log)
            || self.reading.as_ref().is_some_and(|reading| reading.reader.log == log);
        match self.finished.get(&log) {
            Some(last) if (last.cut, last.serial) >= (cut, serial) => {
                self.unsent.push((from, last.clone()));
            }
            _ if is_busy || cut < self.cut => {}
            _ => _ = self.queue.insert(log, (from, request)),
        }
    }

    pub fn deadline(&self) -> Option<Mono> {
        match &self.reading {
            _ if !self.unsent.is_empty() => Some(Mono(0)),
            Some(reading) => (!reading.is_reading).then_some(Mono(0)),
            None => (!self.queue.is_empty() && !self.is_full).then_some(self.paused_until),
        }
    }

    /// Begins one request, and reads one piece.
    pub fn flush(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        owner: Option<Owner>,
        uploads: &Uploads,
        out: &mut Vec<Output>,
    ) {
        self.ownerless_since = owner.is_none().then(|| self.ownerless_since.unwrap_or(cx.now()));
        let bytes: u64 = self.sending.values().map(|(_, bytes)| bytes).sum();
        self.is_full =
            self.sending.len() >= PUTS_MAX || bytes > cx.local.limits.chunk_bytes_max / 2;
        if self.reading.is_none()
            && !self.is_full
            && self.paused_until <= cx.now()
            && let Some((_, request)) = self.queue.pop_first()
        {
            match (owner, self.ownerless_since) {
                (Some(owner), _) => {
                    self.reading = self.begin(replicas, cx, owner, uploads, request)
                }
                (_, Some(since)) if since.after_ms(OWNERLESS_MS) <= cx.now() => {
                    self.refuse(replicas, request, StaleCause::NoStore);
                }
                _ => {}
            }
        }
        if let Some(mut reading) = self.reading.take_if(|reading| !reading.is_reading)
            && reading.is_valid(replicas)
        {
            let room = cx.local.limits.chunk_bytes_max.saturating_sub(reading.builder.bytes());
            let reader = &mut reading.reader;
            reader.fit_into(room);
            let piece = replicas.cold_reads().read_next(cx.turn, reader, Ticket::Cut);
            self.on_piece(replicas, cx, reading, piece);
        }
        out.extend(self.unsent.drain(..).map(|(to, message)| Output::Cut(to, message)));
    }

    pub fn on_disk(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        result: DiskResult,
    ) {
        let mut reading = self.reading.take().expect("it waits for its read");
        if reading.is_valid(replicas) {
            let reader = &mut reading.reader;
            let piece = replicas.cold_reads().on_read(cx.turn, reader, Ticket::Cut, result);
            self.on_piece(replicas, cx, reading, piece);
        }
    }

    pub fn on_store(&mut self, cx: &mut Context<'_, '_>, log: LogId, result: StoreResult) {
        let (response, _) = self.sending.remove(&log).expect("it waits for its put");
        let Err(error) = result else { return self.respond(response.clone(), response.1.body) };
        self.warning.report(cx.turn, &format!("an upload for a recovery point failed: {error}"));
        let pause_ms = cx.local.config.remote.interval_ms.min(BACKOFF_MS_MAX);
        self.paused_until = cx.now().after_ms(pause_ms);
    }

    fn respond(&mut self, (to, request): Addressed, body: CutBody) {
        let response = CutMessage { body, ..request };
        self.finished.insert(request.log, response.clone());
        self.unsent.push((to, response));
    }

    /// Lets the cut go on without a partition that this node leads.
    fn refuse(&mut self, replicas: &Replicas, request: Addressed, cause: StaleCause) {
        let level = replicas.metadata.feature_level();
        if level >= FeatureLevel::STORE_REPAIR && replicas.partitions.leads(request.1.log) {
            self.respond(request, CutBody::Unable(cause));
        }
    }

    fn begin(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        owner: Owner,
        uploads: &Uploads,
        request: Addressed,
    ) -> Option<Box<Reading>> {
        let CutMessage { cut, log, .. } = request.1;
        let CutBody::Upload { from, target, previous, cleaned: expected } = request.1.body else {
            unreachable!("only uploads are queued")
        };
        let partition = replicas.partitions.get(&log)?;
        let (epoch, cleaned) = (partition.leads()?, replicas.storage().clean_point(log));
        let continues = |expected| expected == cleaned && contains(partition, previous);
        if !contains(partition, target) {
            self.respond(request, CutBody::Diverged);
            return None;
        }
        let tiered_end = replicas.metadata.manifest(partition.place()).map(|m| m.end);
        if from < partition.start() || Some(from) < tiered_end || !expected.is_none_or(continues) {
            self.respond(request, CutBody::Restart { start: partition.start() });
            return None;
        }
        if replicas.metadata.feature_level() >= FeatureLevel::STORE_REPAIR
            && replicas.storage().faulty(log).touches(from, target.end)
        {
            self.refuse(replicas, request, StaleCause::Corrupt);
            return None;
        }
        // A tail would store the backlog twice, and take bandwidth from its upload.
        if uploads.is_pending(log) || partition.is_tiered() && !partition.has_claimed() {
            return None;
        }
        let (owner, attempt) = (owner.number, owner.attempt(cx.rng.next_u64()));
        let name = ChunkName { base: from, owner, seen: Offset(cut), attempt };
        let mut reader = LogReader::new(replicas.storage(), log);
        reader.skip_to(from);
        let builder = ChunkBuilder::new(cx.local.limits.chunk_block_bytes);
        let (until, is_reading) = (target.end, false);
        Some(Reading { request, name, until, epoch, cleaned, reader, builder, is_reading }.into())
    }

    fn on_piece(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        mut reading: Box<Reading>,
        piece: Piece,
    ) {
        reading.is_reading = matches!(piece, Piece::Asked);
        let batches = match piece {
            Piece::Asked => return self.reading = Some(reading),
            Piece::Batches(batches) => batches,
            Piece::End => Vec::new(),
            Piece::Again => return,
            Piece::Lost { from, to } => {
                let Partition { name, index, .. } = replicas.partition(reading.reader.log);
                let what = format!(
                    "recovery points cannot include {name}-{index} until its corrupt records \
                     {from} to {to} are repaired or deleted"
                );
                return self.warning.report(cx.turn, &what);
            }
        };
        for batch in batches {
            let size = reading.builder.bytes();
            if size > 0 && size + batch.size() as u64 > cx.local.limits.chunk_bytes_max
                || batch.base_offset() >= reading.until.wire()
            {
                return self.send(replicas, *reading);
            }
            reading.builder.push(batch);
        }
        let is_full = reading.builder.bytes() >= cx.local.limits.chunk_bytes_max;
        match is_full || reading.reader.next() >= reading.until {
            true => self.send(replicas, *reading),
            false => self.reading = Some(reading),
        }
    }

    fn send(&mut self, replicas: &mut Replicas, reading: Reading) {
        let Reading { request: (to, request), name, cleaned, builder, .. } = reading;
        if builder.next().is_none() {
            return self.respond((to, request), CutBody::Exhausted);
        }
        let partition = replicas.partition(request.log);
        // A restore derives the aborted transactions from the markers.
        let (chunk, body) = builder.finish(name, partition.last_append().0, Vec::new());
        let put = StoreRequest::Put { key: name.tail_key(partition.place()), body };
        replicas.store_tasks.submit(put, Purpose::Cut(CutTask::Tail(request.log)));
        let response = CutMessage { body: CutBody::Uploaded { chunk, cleaned }, ..request };
        self.sending.insert(request.log, ((to, response), chunk.bytes));
    }

    pub fn invariants(&self, pending: &[Purpose]) {
        let requested = logs_of(pending, |purpose| match purpose {
            Purpose::Cut(CutTask::Tail(log)) => Some(log),
            _ => None,
        });
        assert!(self.sending.keys().eq(&requested), "the requests of tails");
        assert!(self.sending.len() <= PUTS_MAX, "too many tails are in flight");
        for (log, (_, request)) in self.queue.iter() {
            assert_eq!((request.log, request.cut), (*log, self.cut), "a queued tail");
            assert!(!self.sending.contains_key(log), "{log}: its tail is uploaded twice");
        }
    }
}

impl Reading {
    /// Whether the next piece continues those before it.
    fn is_valid(&self, replicas: &Replicas) -> bool {
        let log = self.reader.log;
        replicas.partitions.get(&log).is_some_and(|partition| {
            partition.leads() == Some(self.epoch)
                && partition.start().max(replicas.storage().start(log)) <= self.reader.next()
                && replicas.storage().clean_point(log) == self.cleaned
        })
    }
}

/// Whether the local log has no other records below a position than the leader that reported it.
fn contains(partition: &Partition, Position { end, last_epoch, .. }: Position) -> bool {
    end <= partition.high_watermark()
        && (end <= partition.start() || epoch_before(partition, end) == last_epoch)
}
