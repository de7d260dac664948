//! Acknowledgements: those that wait for a commit, their encoding and their outcome.

use super::{PartitionId, ShareRecord};
use crate::connection::Disconnected;
use crate::{BrokerError, ErrorCode, check_code, error_chain, error_code, is_disconnected};
use anyhow::{Error, Result, anyhow};
use sordini_wire::message::share_acknowledge::ShareAcknowledgeResponse;
use sordini_wire::message::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic};
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::ops::Range;

/// The acknowledgement type of an offset that has no record.
pub const GAP: i8 = 0;

/// What to do with an acquired record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledgement {
    /// It was processed, and is not delivered again.
    Accept = 1,
    /// Deliver it again, unless it has reached the group's delivery limit.
    Release = 2,
    /// It cannot be processed. It goes to the group's dead letter queue, if there is one.
    Reject = 3,
    /// Restart its lock (KIP-1222). It still needs one of the other acknowledgements.
    Renew = 4,
}

/// What became of the acknowledgements for one partition. They succeed or fail together.
#[derive(Debug)]
pub enum Outcome {
    /// They have taken effect.
    Committed,
    /// They have had no effect, usually because a lock had expired or ended with its session.
    Failed(Error),
    /// They may or may not have taken effect: the leader changed, or did not respond in time.
    Unknown(Error),
}

impl Outcome {
    /// An error unless they are known to have taken effect.
    pub fn into_result(self) -> Result<()> {
        match self {
            Outcome::Committed => Ok(()),
            Outcome::Failed(error) | Outcome::Unknown(error) => Err(error),
        }
    }

    fn of(error: Error) -> Outcome {
        match error_code(&error) {
            Some(
                ErrorCode::INVALID_RECORD_STATE
                | ErrorCode::INVALID_REQUEST
                | ErrorCode::SHARE_SESSION_NOT_FOUND
                | ErrorCode::INVALID_SHARE_SESSION_EPOCH
                | ErrorCode::GROUP_AUTHORIZATION_FAILED
                | ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ) => Outcome::Failed(error),
            _ => Outcome::Unknown(error),
        }
    }
}

/// The result of a commit in one partition. If its records came from several sessions, it has one
/// result for each.
#[derive(Debug)]
pub struct CommitResult {
    /// The topic.
    pub topic: Str,
    /// The partition.
    pub partition: i32,
    /// The acknowledged offsets, ascending.
    pub offsets: Vec<i64>,
    /// What became of them.
    pub outcome: Outcome,
}

/// The uncommitted acknowledgements, by the session that holds the locks.
#[derive(Debug, Default)]
pub struct Acknowledgements(BTreeMap<u64, Batch>);

/// The acknowledgements of one session, with the name of each topic.
#[derive(Debug, Default)]
pub struct Batch(BTreeMap<PartitionId, (Str, BTreeMap<i64, Acknowledgement>)>);

impl Acknowledgements {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn insert(&mut self, record: &ShareRecord, acknowledgement: Acknowledgement) {
        let Batch(partitions) = self.0.entry(record.session).or_default();
        let partition = partitions.entry((record.topic_id, record.partition));
        let (_, offsets) = partition.or_insert_with(|| (record.topic.clone(), BTreeMap::new()));
        offsets.insert(record.offset, acknowledgement);
    }

    pub fn by_session(self) -> BTreeMap<u64, Batch> {
        self.0
    }
}

impl Batch {
    pub fn has_renewal(&self) -> bool {
        self.0.values().flat_map(|(_, all)| all.values()).any(|one| *one == Acknowledgement::Renew)
    }

    pub fn encode(&self) -> BTreeMap<PartitionId, Vec<AcknowledgementBatch>> {
        self.0.iter().map(|(id, (_, offsets))| (*id, runs(offsets))).collect()
    }

    pub fn results(self, outcome: impl Fn((PartitionId, &Str)) -> Outcome) -> Vec<CommitResult> {
        let all = self.0.into_iter().map(|(id, (topic, offsets))| CommitResult {
            outcome: outcome((id, &topic)),
            topic,
            partition: id.1,
            offsets: offsets.into_keys().collect(),
        });
        all.collect()
    }

    /// The results if the whole request has failed.
    pub fn failed(self, error: &Error) -> Vec<CommitResult> {
        self.results(|_| {
            Outcome::of(match error.downcast_ref::<BrokerError>() {
                Some(refusal) => refusal.clone().into(),
                None if is_disconnected(error) => anyhow!(Disconnected).context(error_chain(error)),
                None => anyhow!(error_chain(error)),
            })
        })
    }

    pub fn answered(self, response: &ShareAcknowledgeResponse) -> Vec<CommitResult> {
        let topics = response.responses.iter();
        let found: BTreeMap<_, _> = topics
            .flat_map(|t| t.partitions.iter().map(|p| ((t.topic_id, p.partition_index), p)))
            .collect();
        self.results(|(id, topic)| {
            let operation = || format!("acknowledge records in partition {} of {topic}", id.1);
            let checked = match found.get(&id) {
                Some(p) => check_code(p.error_code, p.error_message.as_deref(), operation),
                None => Err(anyhow!("cannot {}: the response omits it", operation())),
            };
            checked.map_or_else(Outcome::of, |()| Outcome::Committed)
        })
    }
}

/// One batch for each run of consecutive offsets with the same acknowledgement.
fn runs(offsets: &BTreeMap<i64, Acknowledgement>) -> Vec<AcknowledgementBatch> {
    let all = Vec::from_iter(offsets);
    let runs = all.chunk_by(|a, b| a.0 + 1 == *b.0 && a.1 == b.1);
    runs.map(|run| batch_of(*run[0].0..run[0].0 + run.len() as i64, *run[0].1 as i8)).collect()
}

pub fn batch_of(offsets: Range<i64>, kind: i8) -> AcknowledgementBatch {
    AcknowledgementBatch {
        first_offset: offsets.start,
        last_offset: offsets.end - 1,
        acknowledge_types: vec![kind],
        ..Default::default()
    }
}

/// The topics of a request.
pub fn by_topic(partitions: BTreeMap<PartitionId, Vec<AcknowledgementBatch>>) -> Vec<FetchTopic> {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for ((topic_id, partition_index), mut acknowledgement_batches) in partitions {
        if topics.last().is_none_or(|topic| topic.topic_id != topic_id) {
            topics.push(FetchTopic { topic_id, ..Default::default() });
        }
        acknowledgement_batches.sort_by_key(|batch| batch.first_offset);
        let partition =
            FetchPartition { partition_index, acknowledgement_batches, ..Default::default() };
        topics.last_mut().expect("just pushed").partitions.push(partition);
    }
    topics
}

#[cfg(test)]
mod tests {
    use super::Acknowledgement::{Accept, Release};
    use super::*;

    #[test]
    fn a_batch_ends_at_a_hole_or_another_type() {
        let offsets = [(1, Accept), (2, Accept), (3, Release), (5, Release)].into();
        let expected = [batch_of(1..3, 1), batch_of(3..4, 2), batch_of(5..6, 2)];
        assert_eq!(runs(&offsets), expected);
    }
}
