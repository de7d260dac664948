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
    pub overtakes: bool,
}

impl PipelinedBatch {
    pub fn of(node: &Node, call: Call, place: &Place) -> Option<PipelinedBatch> {
        let batch = sequenced(&place.batch()?)?;
        let (replicas, producer_id) = (&node.replicas, batch.producer_id);
        let topic = match place.topic(call.version) {
            TopicRef::Id(id) => crc32fast::hash(&id.0),
            TopicRef::Name(name) => crc32fast::hash(name.as_bytes()),
        };
        let stream = Stream { conn: call.id.conn, producer_id, topic, index: place.index };
        let partition = place.log.and_then(|log| replicas.partitions.get(&log));
        let is_established =
            partition.is_some_and(|p| p.producers.has_batch_below(producer_id, p.high_watermark()));
        let leadership = partition.and_then(|p| Some((p.log, p.leads()?)));
        let leaves_gap = |Partition { producers, .. }: &Partition| {
            producers.seen(producer_id).is_none()
                || matches!(producers.judge(batch), Verdict::OutOfOrder { .. })
        };
        let follows =
            leadership.is_some_and(|led| replicas.pipelines.overtakes(stream, batch, led));
        let overtakes = mutant!(K14, follows && partition.is_some_and(leaves_gap), false);
        Some(PipelinedBatch { stream, batch, leadership, is_established, overtakes })
    }

    /// Remembers its result, which is none while it waits for a worker.
    pub fn finish(self, node: &mut Node, result: Option<&PartitionResult>) {
        let pipelines = &mut node.replicas.pipelines;
        match result.map_or(ErrorCode::NONE, |(answer, _)| ErrorCode(answer.error_code)) {
            ErrorCode::NONE if !self.is_established => {
                pipelines.note(self.stream, self.batch, self.leadership)
            }
            // A corrupt batch's header cannot be trusted.
            code if code.is_retriable() && code != ErrorCode::CORRUPT_MESSAGE => {
                pipelines.note(self.stream, self.batch, None);
            }
            _ => pipelines.remove(self.stream),
        }
    }
}

/// The response to a batch that overtakes. Every client retries this error in the same epoch.
pub(super) fn refusal() -> PartitionResult {
    let mut result = failed(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    result.0.error_message = Some(Str::of("the preceding batch has failed: retry both in order"));
    result
}
