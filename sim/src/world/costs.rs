//! The check `costs_bounded`: counts what nodes spend on the disks, links and store of the world,
//! and holds that against [`BOUNDS`].
//!
//! A run is judged at its end, so that a cost never hides the failure of another check.

mod idle;

use super::World;
use crate::check::COSTS;
use crate::cost::{BOUNDS, COUNTS, Costs, Count, Measure, Peak, Totals};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::marks::Mark;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_core::metadata::remote::{ChunkName, CutId};
use sordini_core::peers::frame::Frame;
use sordini_core::seam::store::{StoreOk, StoreRequest, StoreResult};
use sordini_core::seam::{Body, ConnId, Lane, Part};
use sordini_log::disk::{DiskOk, DiskResult, FileName, LogFile, OpKind};
use sordini_log::{LogId, Offset, SegmentName};
use sordini_raft::consensus;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::FetchRequest;
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::message::share_fetch::ShareFetchRequest;

/// A node's memory is looked at after one turn in so many.
const MEMORY_TURNS: u64 = 8;
/// A byte that a node sends pays for so many that it has read.
const READS_PER_BYTE_SENT: u64 = 2;
/// A replica reads at least a page to answer a request for corrupt records, however few they are.
const PAGE_BYTES: u64 = 4096;
/// A log counts as this much larger, for the reads of single batches in a tiny one.
const LOG_BYTES_MORE: u64 = 1000;

/// What has been counted so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Meter {
    totals: Totals,
    /// By row of [`BOUNDS`].
    peaks: [(Peak, Scene); BOUNDS.len()],
    replicas: BTreeMap<(u32, LogId), ReplicaCosts>,
    /// The most bytes that any replica of a log has appended.
    appended: BTreeMap<LogId, u64>,
    /// Those of them that were appended while it was not compacted, and no cleaner has met yet.
    uncompacted: BTreeMap<LogId, u64>,
    /// By node: the bytes that it has sent to consumers, other replicas and the store.
    sent: BTreeMap<u32, u64>,
    /// By the slot of their ID.
    conns: Vec<Connection>,
    /// The connections on which a consumer has fetched.
    consumers: u64,
    largest_request: u64,
    pub(super) largest_produce: u64,
    largest_message: u64,
    largest_download: u64,
    idle: idle::Idle,
    /// The time that has passed in the forks whose costs are included.
    forked_time: Nanos,
}

/// Where and when a peak was reached.
#[derive(Clone, Copy, Debug, Default)]
struct Scene {
    at: Nanos,
    node: Option<u32>,
    log: Option<LogId>,
}

#[derive(Clone, Debug, Default)]
struct ReplicaCosts {
    /// The newest segment and its size. What is written below that again is no append.
    end: (Offset, u64),
    appended: u64,
    /// The bytes that were read, and that nothing sent has paid for.
    unsent: u64,
    /// At the last read: what the node had sent, and the number of reasons to read anything again.
    seen: (u64, u64),
}

#[derive(Clone, Copy, Debug, Default)]
struct Connection {
    id: u64,
    is_consumer: bool,
    largest_response: u64,
}

/// What a disk operation moves.
#[derive(Clone, Copy, Debug)]
pub(super) enum Transfer {
    Read(LogId),
    /// With the position after it.
    Segment {
        log: LogId,
        name: SegmentName,
        len: u64,
        end: u64,
    },
    Write(u64),
    Nothing,
}

impl Transfer {
    pub fn of(kind: &OpKind) -> Transfer {
        match kind {
            OpKind::Read { file: FileName::Log(dir, LogFile::Segment(_)), .. } => {
                Transfer::Read(dir.log)
            }
            OpKind::Write {
                file: FileName::Log(dir, LogFile::Segment(name)), at, data, ..
            } => {
                let len = data.len();
                Transfer::Segment { log: dir.log, name: *name, len, end: at + len }
            }
            OpKind::Write { data, .. } => Transfer::Write(data.len()),
            _ => Transfer::Nothing,
        }
    }
}

/// How many of these frames bring records for another replica's repair.
fn count_repair_responses(mut frames: &[u8]) -> u64 {
    let mut count = 0;
    while let Some((len, rest)) = frames.split_first_chunk()
        && let Some((frame, rest)) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)
    {
        frames = rest;
        if let Ok(Frame::Log { message, batches, .. } | Frame::TieredLog { message, batches, .. }) =
            Frame::read(Bytes::copy_from_slice(frame))
        {
            let is_response = matches!(message.body, consensus::Body::Answer { .. });
            count += u64::from(is_response && !batches.is_empty());
        }
    }
    count
}

impl Meter {
    /// A node has recovered so many bytes from its journal.
    pub(super) fn count_replay(&mut self, bytes: u64) {
        self.totals[Count::Replayed] += bytes;
    }

    fn observe(&mut self, measure: Measure, spent: u64, allowed: u64, scene: Scene) {
        let (peak, known) = (Peak { spent, allowed, seed: 0 }, &mut self.peaks[measure as usize]);
        if peak.is_above(&known.0) {
            *known = (peak, scene);
        }
    }

    fn connection(&mut self, conn: ConnId) -> &mut Connection {
        let slot = conn.0 as u32 as usize;
        self.conns.resize(self.conns.len().max(slot + 1), Connection::default());
        if self.conns[slot].id != conn.0 {
            self.conns[slot] = Connection { id: conn.0, ..Connection::default() };
        }
        &mut self.conns[slot]
    }

    /// Adds what a fork has spent in `time` since `start`, and how close it has come to each bound.
    pub fn absorb(&mut self, start: &Meter, fork: &Meter, time: Nanos) {
        self.forked_time += time;
        for &(count, _) in COUNTS {
            self.totals[count] += fork.totals[count] - start.totals[count];
        }
        for (bound, (peak, scene)) in BOUNDS.iter().zip(fork.peaks) {
            self.observe(bound.measure, peak.spent, peak.allowed, scene);
        }
    }
}

impl World {
    /// A client sends a request.
    pub(super) fn count_request(&mut self, conn: ConnId, frame: &[u8]) {
        let (meter, len) = (&mut self.meter, frame.len() as u64);
        meter.totals[Count::Requests] += 1;
        meter.totals[Count::RequestBytes] += len;
        meter.largest_request = meter.largest_request.max(len);
        match frame.get(4..6).map(|key| i16::from_be_bytes([key[0], key[1]])) {
            Some(ProduceRequest::API_KEY) => {
                meter.totals[Count::Accepted] += len;
                meter.largest_produce = meter.largest_produce.max(len);
            }
            Some(FetchRequest::API_KEY | ShareFetchRequest::API_KEY) => {
                let was_consumer = std::mem::replace(&mut meter.connection(conn).is_consumer, true);
                meter.consumers += u64::from(!was_consumer);
            }
            _ => {}
        }
    }

    /// A mirror's source responds, which causes work as a client's request does.
    pub(super) fn count_source_response(&mut self, len: u64) {
        self.meter.totals[Count::Requests] += 1;
        self.meter.totals[Count::RequestBytes] += len;
    }

    /// A node sends a response.
    pub(super) fn count_response(&mut self, node: u32, conn: ConnId, body: &Body) {
        let Some(link) = self.links.find(conn) else { return };
        let in_memory = |part: &Part| if let Part::File { .. } = part { 0 } else { part.len() };
        let (len, own) = (body.len(), body.parts.iter().map(in_memory).sum::<u64>());
        let (meter, limits) = (&mut self.meter, &self.scenario.limits);
        let connection = meter.connection(conn);
        // A part of a file that the kernel has not taken whole is in memory too.
        connection.largest_response = connection.largest_response.max(len);
        let Connection { is_consumer, largest_response, .. } = *connection;
        meter.totals[Count::DiskRead] += len - own;
        if is_consumer {
            meter.totals[Count::Delivered] += len;
            *meter.sent.entry(node).or_default() += own;
        }
        let held = link.queued.iter().map(in_memory).sum::<u64>() + own;
        let in_flight = limits.requests_in_flight_max as u64 + 1;
        let scene = Scene { at: self.now, node: Some(node), log: None };
        let allowed = limits.unsent_bytes_max + in_flight * largest_response;
        meter.observe(Measure::Responses, held, allowed, scene);
    }

    /// A node sends to another one, behind `queued` bytes that have not arrived.
    pub(super) fn count_message(&mut self, node: u32, lane: Lane, frames: &[u8], queued: u64) {
        let has_damage = self.nodes.iter().any(|node| !node.damaged.is_empty());
        let pages = if has_damage { count_repair_responses(frames) } else { 0 };
        let (meter, len) = (&mut self.meter, frames.len() as u64);
        meter.totals[Count::Messages] += 1;
        *meter.sent.entry(node).or_default() += len + pages * PAGE_BYTES / READS_PER_BYTE_SENT;
        if lane == Lane::Records {
            meter.totals[Count::Replicated] += len;
            meter.largest_message = meter.largest_message.max(len);
            let slack = 4 * meter.largest_message + (64 << 10);
            let allowed = self.scenario.limits.replication_bytes_max + slack;
            let scene = Scene { at: self.now, node: Some(node), log: None };
            meter.observe(Measure::Replication, queued + len, allowed, scene);
        }
    }

    /// A node sends a request to the store. An upload that a fault defeats has to be repeated.
    pub(super) fn count_store_request(&mut self, node: u32, request: &StoreRequest, fails: bool) {
        let meter = &mut self.meter;
        meter.totals[Count::StoreRequests] += 1;
        let StoreRequest::Put { key, body } = request else { return };
        let len = body.iter().map(|part| part.len() as u64).sum::<u64>();
        if CutId::parse(key).is_some() {
            meter.totals[Count::PointsUploaded] += if fails { 0 } else { len };
        } else if ChunkName::parse(key).or_else(|| ChunkName::parse_tail(key)).is_some() {
            *meter.sent.entry(node).or_default() += len;
            meter.totals[Count::Uploaded] += if fails { 0 } else { len };
            meter.idle.uploaded_at = self.now;
        }
    }

    /// The store has served a request.
    pub(super) fn count_download(&mut self, result: &StoreResult) {
        if let Ok(StoreOk::Bytes(bytes)) = result {
            self.meter.totals[Count::StoreRead] += bytes.len() as u64;
            self.meter.largest_download = self.meter.largest_download.max(bytes.len() as u64);
        }
    }

    /// A commit batch waits behind other operations. The ring grows at first, which is not judged.
    pub(super) fn count_journal_wait(&mut self, node: u32, wait: Nanos) {
        let is_steady = (self.scenario.span / 4..self.scenario.span).contains(&self.now);
        if let Some(allowed) = self.scenario.disk.journal_wait.filter(|_| is_steady) {
            let scene = Scene { at: self.now, node: Some(node), log: None };
            self.meter.observe(Measure::JournalWait, wait / 1000, allowed / 1000, scene);
        }
    }

    /// A disk has completed an operation.
    pub(super) fn count_disk(&mut self, node: u32, transfer: Transfer, result: &DiskResult) {
        let totals = &mut self.meter.totals;
        totals[Count::DiskOperations] += 1;
        match (transfer, result) {
            (Transfer::Read(log), Ok(DiskOk::Bytes(bytes))) => {
                self.count_read(node, log, bytes.len() as u64);
            }
            (Transfer::Segment { log, name, len, .. }, Ok(_)) if name.round() > 0 => {
                // In other logs, only a repair rewrites segments.
                let is_compacted = self.is_compacted(node, log);
                let count = if is_compacted { Count::Cleaned } else { Count::DiskWritten };
                self.meter.totals[count] += len;
                self.meter.idle.on_cleaning(self.now);
            }
            (Transfer::Segment { log, name, len, end }, Ok(_)) => {
                totals[Count::DiskWritten] += len;
                self.count_append(node, log, (name.base(), end));
            }
            (Transfer::Write(len), Ok(_)) => totals[Count::DiskWritten] += len,
            _ => {}
        }
    }

    /// A node has taken a turn.
    pub(super) fn count_turn(&mut self, id: u32) {
        let (meter, node) = (&mut self.meter, &self.nodes[id as usize]);
        meter.idle.sample(self.now, &meter.totals);
        meter.totals[Count::Turns] += 1;
        if !meter.totals[Count::Turns].is_multiple_of(MEMORY_TURNS) || !node.listening {
            return;
        }
        let (core, sizes) = (node.shard.node(), &self.scenario.storage);
        let (levels, scene) =
            (core.storage().levels(), Scene { at: self.now, node: Some(id), log: None });
        let allowed = sizes.cache_bytes_max
            + sizes.backlog_bytes_max
            + sizes.journal.queue_bytes_max
            + levels.journal_bytes;
        let held = levels.cached_bytes.max(levels.unwritten_bytes);
        meter.observe(Measure::Batches, held, allowed, scene);
        let allowed = self.scenario.limits.check_bytes_max + 4 * meter.largest_request;
        meter.observe(Measure::Validation, core.validation_bytes(), allowed, scene);
        let cached = core.remote_cache_bytes();
        // Memory is reserved before the download, which may never complete.
        let block = meter.largest_download.max(self.scenario.limits.chunk_block_bytes as u64);
        let allowed = self.scenario.limits.remote_cache_bytes + 2 * block + (32 << 10);
        meter.observe(Measure::RemoteCache, cached, allowed, scene);
    }

    fn is_compacted(&self, node: u32, log: LogId) -> bool {
        let partitions = self.nodes[node as usize].shard.node().partitions();
        partitions.get(&log).is_some_and(|partition| partition.config.cleanup_compact)
    }

    fn count_append(&mut self, node: u32, log: LogId, end: (Offset, u64)) {
        let replica = self.meter.replicas.entry((node, log)).or_default();
        if end <= replica.end {
            return;
        }
        replica.appended += end.1 - if end.0 == replica.end.0 { replica.end.1 } else { 0 };
        replica.end = end;
        let (own, most) = (replica.appended, self.meter.appended.entry(log).or_default());
        let more = own.saturating_sub(*most);
        if more > 0 {
            *most = own;
            self.meter.totals[Count::Appended] += more;
            if self.is_compacted(node, log) {
                self.meter.totals[Count::NodeCompactable] += more * self.nodes.len() as u64;
            } else {
                *self.meter.uncompacted.entry(log).or_default() += more;
            }
            self.meter.idle.on_append(self.now, log);
        }
    }

    /// Whatever a node reads from a log, it should send to somebody.
    fn count_read(&mut self, node: u32, log: LogId, len: u64) {
        self.meter.totals[Count::DiskRead] += len;
        if self.is_compacted(node, log) {
            // After a change of `cleanup.policy`, the whole log is new to the cleaner.
            let earlier = self.meter.uncompacted.remove(&log).unwrap_or(0);
            self.meter.totals[Count::NodeCompactable] += earlier * self.nodes.len() as u64;
            self.meter.totals[Count::Cleaned] += len;
            return self.meter.idle.on_cleaning(self.now);
        }
        let storage = self.nodes[node as usize].shard.node().storage();
        if !storage.contains(log) {
            return;
        }
        let stored = storage.segments(log).iter().map(|segment| segment.bytes).sum::<u64>();
        // A new consumer, leader or process has nothing of what was read before, and a read that
        // finds corruption is repeated without that range.
        let reasons =
            self.meter.consumers + self.count_upsets() + self.marks.of(Mark::MarkedFaulty);
        let sent = self.meter.sent.get(&node).copied().unwrap_or(0);
        let replica = self.meter.replicas.entry((node, log)).or_default();
        let (sent_before, reasons_before) = std::mem::replace(&mut replica.seen, (sent, reasons));
        let left = replica.unsent.saturating_sub(READS_PER_BYTE_SENT * (sent - sent_before));
        replica.unsent = len + if reasons == reasons_before { left } else { 0 };
        let (unsent, size) = (replica.unsent, stored.max(replica.appended).max(len));
        // A chunk, a tail, a client and each follower may have a read in flight.
        let readers = 2 + self.nodes.len() as u64;
        let (measure, times) =
            if self.lively { (Measure::Rereads, 10) } else { (Measure::LoneRereads, readers) };
        let scene = Scene { at: self.now, node: Some(node), log: Some(log) };
        self.meter.observe(measure, unsent, times * (size + LOG_BYTES_MORE), scene);
    }

    fn count_upsets(&self) -> u64 {
        self.upsets + self.marks.of(Mark::Elected) + self.marks.of(Mark::ReplicaCreated)
    }

    /// The costs so far.
    pub fn costs(&self) -> Costs {
        let mut costs = Costs { totals: self.meter.totals, ..Costs::default() };
        let (totals, nodes) = (&mut costs.totals, self.nodes.len() as u64);
        totals[Count::Runs] = 1;
        totals[Count::Upsets] = self.count_upsets();
        totals[Count::NodeSeconds] = nodes * (self.now + self.meter.forked_time).div_ceil(SECOND);
        totals[Count::LinkSeconds] = (nodes - 1) * totals[Count::NodeSeconds];
        totals[Count::NodeRequests] = nodes * totals[Count::Requests];
        totals[Count::NodeUpsets] = nodes * totals[Count::Upsets];
        totals[Count::NodeAppended] = nodes * totals[Count::Appended];
        for (row, (bound, (peak, _))) in BOUNDS.iter().zip(&self.meter.peaks).enumerate() {
            let (spent, allowed) =
                bound.rule.apply(&costs.totals).unwrap_or((peak.spent, peak.allowed));
            costs.peaks[row][0] = Peak { spent, allowed, seed: self.seed };
        }
        costs
    }

    /// Fails if any cost has exceeded its bound.
    pub fn audit_costs(&mut self) -> Result<(), Failure> {
        // What an image holds is uploaded, compacted and read, but was appended before the run.
        if self.looks.entry(COSTS).or_default().excuses(self.scenario.image.is_some()) {
            return Ok(());
        }
        self.judge_costs(self.costs().peaks.map(|[peak, ..]| peak))
    }

    /// The same for the bounds that hold at every moment, and thus at the end of any fork.
    pub(super) fn audit_peaks(&self) -> Result<(), Failure> {
        match self.scenario.image {
            Some(_) => Ok(()),
            None => self.judge_costs(self.meter.peaks.map(|(peak, _)| peak)),
        }
    }

    fn judge_costs(&self, peaks: [Peak; BOUNDS.len()]) -> Result<(), Failure> {
        let is_exceeded = |peak: &Peak| peak.spent > peak.allowed;
        let Some(row) = peaks.iter().position(is_exceeded) else { return Ok(()) };
        let (bound, Peak { spent, allowed, .. }) = (&BOUNDS[row], peaks[row]);
        let Scene { at, node, log } = self.meter.peaks[row].1;
        let node = node.map(|node| format!(" on node {node} at {} ms", at / MS));
        let log = log.map(|log| format!(" in {}", self.partition_name(log)));
        let what = format!(
            "{}{}{}: {spent}, but {allowed} are allowed ({}), because {}",
            bound.name,
            log.unwrap_or_default(),
            node.unwrap_or_default(),
            bound.rule.describe(),
            bound.reason
        );
        Err(Failure::new(COSTS, what))
    }
}
