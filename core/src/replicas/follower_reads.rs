//! Disk reads for other replicas: the records of an Append or a repair that are not in the cache.

use super::reader::{ColdReads, LogReader, Piece};
use crate::context::{Ticket, TurnContext};
use crate::partition::Partition;
use crate::seam::{DiskResult, NodeId};
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Offset, Segment};
use sordini_raft::consensus::{Body, Holding, Message, ReplicaId, Span};
use sordini_wire::batch::Batch;

/// The least that is read for a repair.
const REPAIR_BYTES_MIN: u32 = 4096;

/// The reads in flight, at most one for each replica, with the message that their batches go with.
#[derive(Clone, Debug, Default)]
pub(super) struct FollowerReads(BTreeMap<(LogId, ReplicaId), (LogReader, Message)>);

/// A message whose batches have been read.
#[derive(Debug)]
#[must_use]
pub(super) struct Outgoing {
    pub message: Message,
    pub batches: Vec<Bytes>,
}

impl FollowerReads {
    /// Whether a read for a replica is in flight.
    pub fn has(&self, flow: (LogId, ReplicaId)) -> bool {
        self.0.contains_key(&flow)
    }

    /// About how many bytes are being read for a node.
    pub fn bytes(&self, node: NodeId) -> u64 {
        let own = self.0.iter().filter(|((_, to), _)| to.node == node);
        own.map(|(_, (reader, _))| u64::from(reader.piece_bytes)).sum()
    }

    /// This node's replica of a log was removed.
    pub fn forget(&mut self, log: LogId) {
        self.0.retain(|(of, _), _| *of != log);
    }

    /// Begins to read the records of a message. Returns it if they are there at once.
    pub fn begin(
        &mut self,
        reads: &mut ColdReads<'_>,
        ctx: &mut TurnContext<'_>,
        flow @ (log, to): (LogId, ReplicaId),
        message: Message,
        bytes_max: u32,
    ) -> Option<Outgoing> {
        let span = span_of(&message.body).expect("it brings records");
        if self.has(flow) {
            return None; // Raft repeats the message
        }
        let mut reader = LogReader::new(reads.storage, log);
        reader.skip_to(Offset(span.from));
        reader.piece_bytes = match message.body {
            Body::Answer { .. } => bytes_max.min(repair_bytes(reads.storage.segments(log), span)),
            _ => bytes_max,
        };
        let piece = reads.read_next(ctx, &mut reader, Ticket::Follower(log, to));
        self.on_piece(reads, flow, (reader, message), piece)
    }

    /// A disk read has completed. Returns the message if it is complete and still valid.
    pub fn on_read(
        &mut self,
        reads: &mut ColdReads<'_>,
        ctx: &mut TurnContext<'_>,
        flow @ (log, to): (LogId, ReplicaId),
        result: DiskResult,
    ) -> Option<Outgoing> {
        let (mut reader, message) = self.0.remove(&flow).filter(|_| reads.storage.contains(log))?;
        let piece = reads.on_read(ctx, &mut reader, Ticket::Follower(log, to), result);
        self.on_piece(reads, flow, (reader, message), piece)
    }

    fn on_piece(
        &mut self,
        reads: &ColdReads<'_>,
        flow @ (log, _): (LogId, ReplicaId),
        (reader, message): (LogReader, Message),
        piece: Piece,
    ) -> Option<Outgoing> {
        match piece {
            Piece::Asked => {
                self.0.insert(flow, (reader, message));
                None
            }
            Piece::Batches(batches) => attach(reads.partitions.get(&log)?, message, batches),
            Piece::Again | Piece::Lost { .. } | Piece::End => None,
        }
    }
}

/// Twice the likely size of a range. A replica asks for each corrupt range by itself, and most are
/// a single batch. If this is too little, it asks for the rest.
fn repair_bytes(segments: &[Segment], span: Span) -> u32 {
    let segment = segments.get(segments.partition_point(|segment| segment.next.0 <= span.from));
    let per_offset = segment.map_or(0, |s| s.bytes.div_ceil((s.next.0 - s.base.0).max(1)));
    let bytes = span.to.saturating_sub(span.from).saturating_mul(2 * per_offset);
    u32::try_from(bytes).unwrap_or(u32::MAX).max(REPAIR_BYTES_MIN)
}

/// Fits a message to the batches that were read for it, unless it has become invalid meanwhile.
fn attach(partition: &Partition, mut message: Message, batches: Vec<Batch>) -> Option<Outgoing> {
    let mut span = span_of(&message.body)?;
    // An Append is valid only while its sender leads in that epoch.
    let leads = partition.replicated.replica.serves() && partition.epoch().0 == message.epoch;
    let is_valid = leads || !matches!(message.body, Body::Append(_));
    span.to = span.to.min(batches.last().map_or(0, |last| last.next_offset() as u64));
    // The log may have been trimmed or truncated during the read.
    let own = partition.replicated.replica.log();
    if !is_valid || span.from < own.start() || span.to <= span.from || own.agrees(span) < span.to {
        return None;
    }
    // A mark made from a damaged header may end inside a batch. Splitting the batch there would
    // hide its producer's sequence numbers from later replicas.
    if let Body::Answer { span: requested, .. } = &mut message.body
        && let Some(last) = batches.iter().rfind(|batch| (batch.base_offset() as u64) < span.to)
        && i64::from(last.records_count()) == last.next_offset() - last.base_offset()
    {
        span.to = span.to.max(own.agrees(Span { to: last.next_offset() as u64, ..span }));
        requested.to = requested.to.max(span.to);
    }
    let batches = batches_to_send(partition, batches, span);
    limit_span(&mut message.body, span.to);
    Some(Outgoing { message, batches })
}

/// The bytes that carry `span` to another replica.
pub(super) fn batches_to_send(
    partition: &Partition,
    batches: Vec<Batch>,
    span: Span,
) -> Vec<Bytes> {
    partition.for_replica(batches, span).into_iter().map(Batch::into_bytes).collect()
}

/// The records that a message brings.
pub(super) fn span_of(body: &Body) -> Option<Span> {
    match body {
        Body::Append(append) => Some(append.span),
        Body::Answer { span, holding: Holding::Have { to } } => Some(Span { to: *to, ..*span }),
        _ => None,
    }
}

/// Limits a message to the records below `to`.
pub(super) fn limit_span(body: &mut Body, to: u64) {
    match body {
        Body::Append(append) => append.span.to = to,
        Body::Answer { holding, .. } => *holding = Holding::Have { to },
        _ => unreachable!("{body:?} brings no records"),
    }
}
