//! Applies [`crate::replicas::pipelines`] to one batch of a request.

use super::Place;
use crate::base::Call;
use crate::metadata::TopicRef;
use crate::node::Node;
use crate::partition::producers::{Sequenced, Verdict};
use crate::partition::{Partition, sequenced};
use crate::replicas::pipelines::{Leadership, Stream};
use crate::response::produce::{PartitionResult, failed};
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;

/// A batch of an idempotent producer.
pub(super) struct PipelinedBatch {
    stream: Stream,
    batch: Sequenced,
    leadership: Option<Leadership>,
    /// Whether no election can make the partition forget its producer.
    is_established: bool,
    /// Whether the partition has no state of its producer.
    is_unknown: bool,
    /// Whether its predecessors may be on their way to an earlier leader.
    is_doubted: bool,
    /// Whether a predecessor will be retried, whatever becomes of this batch.
    is_behind_retry: bool,
    pub overtakes: bool,
}

impl PipelinedBatch {
    pub fn of(node: &Node, call: Call, place: &Place) -> Option<PipelinedBatch> {
        let records = place.batch()?;
        let batch = sequenced(&records)?;
        let (replicas, producer_id) = (&node.replicas, batch.producer_id);
        let topic = match place.topic(call.version) {
            TopicRef::Id(id) => crc32fast::hash(&id.0),
            TopicRef::Name(name) => crc32fast::hash(name.as_bytes()),
        };
        let stream = Stream { conn: call.id.conn, producer_id, topic, index: place.index };
        let partition = place.log.and_then(|log| replicas.partitions.get(&log));
        let is_established = partition.is_some_and(|p| {
            let committed = p.last_cutover().unwrap_or_default()..p.high_watermark();
            p.producers.has_batch_in(producer_id, committed)
        });
        let leadership = partition.and_then(|p| Some((p.log, p.leads()?)));
        let is_unknown = partition
            .is_some_and(|p| p.producers.seen(producer_id).is_none() || p.has_been_away(&records));
        let leaves_gap = |Partition { producers, .. }: &Partition| {
            is_unknown || matches!(producers.judge(batch), Verdict::OutOfOrder { .. })
        };
        let follows =
            leadership.is_some_and(|led| replicas.pipelines.overtakes(stream, batch, led));
        let overtakes = mutant!(K14, follows && partition.is_some_and(leaves_gap), false);
        let is_successor = |(_, epoch): &Leadership| {
            replicas.partitions.is_clustered() && epoch.0 > node.limits().first_leader_epoch
        };
        let doubts = |(log, _): Leadership| replicas.pipelines.doubts(stream, batch, log);
        let is_doubted = is_unknown && leadership.filter(is_successor).is_some_and(doubts);
        let is_behind_retry = overtakes || mutant!(H04, is_doubted, false);
        // A retry would only delay the error of a batch that is too large, unless it has to queue.
        let fails_now = |p: &Partition| {
            records.bytes().len() > p.config.message_bytes_max as usize && p.queue.is_empty()
        };
        let overtakes = is_behind_retry && partition.is_some_and(|p| !fails_now(p));
        Some(PipelinedBatch {
            stream,
            batch,
            leadership,
            is_established,
            is_unknown,
            is_doubted,
            is_behind_retry,
            overtakes,
        })
    }

    /// Remembers its result, which is none while it waits for a worker.
    pub fn finish(self, node: &mut Node, result: Option<&PartitionResult>) {
        let pipelines = &mut node.replicas.pipelines;
        if let Some((log, _)) = self.leadership.filter(|_| self.is_doubted) {
            pipelines.note_doubt(self.batch, log);
        }
        match result.map_or(ErrorCode::NONE, |(answer, _)| ErrorCode(answer.error_code)) {
            // A corrupt batch's header cannot be trusted.
            ErrorCode::CORRUPT_MESSAGE => pipelines.remove(self.stream),
            // Java's producer splits the batch, and retries the parts with the same sequences.
            ErrorCode::MESSAGE_TOO_LARGE
                if self.is_unknown && self.batch.first != self.batch.last =>
            {
                pipelines.note(self.stream, self.batch, None)
            }
            code if code.is_retriable() || self.is_behind_retry && code != ErrorCode::NONE => {
                pipelines.note(self.stream, self.batch, None)
            }
            _ if !self.is_established && self.leadership.is_some() => {
                pipelines.note(self.stream, self.batch, self.leadership)
            }
            _ => pipelines.remove(self.stream),
        }
    }
}

/// The response to a batch that overtakes. Every client retries this error in the same epoch.
pub(super) fn refusal() -> PartitionResult {
    let mut result = failed(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    result.0.error_message = Some(Str::of("a preceding batch is missing: retry in order"));
    result
}
