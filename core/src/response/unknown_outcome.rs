//! Rewrites a waiting response whose request has timed out or lost its leader.
//!
//! The change may still be committed, so successful items get an error that leaves the outcome
//! open. The partitions of a Produce have separate outcomes, since a producer without idempotence
//! would duplicate the records that are committed.

use super::Response;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;

impl Response {
    /// The request has timed out before its changes were committed. False if the API has no error
    /// for that.
    pub fn time_out(&mut self) -> bool {
        self.take_back(Unknown::TimedOut)
    }

    /// This node has lost the leadership, and will never know the outcome. False if the API has no
    /// error for that.
    pub fn depose(&mut self) -> bool {
        self.take_back(Unknown::Deposed)
    }

    /// Whether its partitions have separate outcomes.
    pub(crate) fn is_by_log(&self) -> bool {
        matches!(self, Response::Produce(_, logs) if !logs.is_empty())
    }

    /// Like [`Self::time_out`], where only these logs are late.
    pub(crate) fn time_out_logs(&mut self, logs: &BTreeSet<LogId>) {
        self.take_back_logs(logs, Unknown::TimedOut);
    }

    /// Like [`Self::depose`], where only these logs have lost their leader.
    pub(crate) fn depose_logs(&mut self, logs: &BTreeSet<LogId>) {
        self.take_back_logs(logs, Unknown::Deposed);
    }

    fn take_back_logs(&mut self, unknown: &BTreeSet<LogId>, why: Unknown) {
        if let Response::Produce(response, logs) = self {
            // All results depend on any other log, such as a transaction coordinator's.
            let own: BTreeSet<LogId> = logs.iter().flatten().copied().collect();
            if unknown.iter().all(|log| own.contains(log)) {
                let all = response.responses.iter_mut().flat_map(|t| &mut t.partition_responses);
                let some =
                    all.zip(&*logs).filter(|(_, log)| log.is_some_and(|l| unknown.contains(&l)));
                let codes = some.map(|(partition, _)| &mut partition.error_code);
                return late(codes, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, why);
            }
        }
        self.take_back(why);
    }

    fn take_back(&mut self, why: Unknown) -> bool {
        match self {
            Response::Produce(response, _) => {
                let partitions =
                    response.responses.iter_mut().flat_map(|t| &mut t.partition_responses);
                late(
                    partitions.map(|p| &mut p.error_code),
                    ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
                    why,
                );
            }
            Response::ListOffsets(response) => {
                let partitions = response.topics.iter_mut().flat_map(|t| &mut t.partitions);
                for p in partitions.filter(|p| p.error_code == 0) {
                    p.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER.0;
                    (p.offset, p.timestamp, p.leader_epoch) = (-1, -1, -1);
                }
            }
            Response::Heartbeat(response) => response.error_code = ErrorCode::NOT_COORDINATOR.0,
            Response::CreateTopics(response) => {
                late_topics(response.topics.iter_mut().map(|t| &mut t.error_code), why);
            }
            Response::DeleteTopics(response) => {
                late_topics(response.responses.iter_mut().map(|t| &mut t.error_code), why);
            }
            Response::DeleteRecords(response) => {
                let partitions = response.topics.iter_mut().flat_map(|t| &mut t.partitions);
                late(partitions.map(|p| &mut p.error_code), ErrorCode::OFFSET_OUT_OF_RANGE, why);
            }
            Response::CreatePartitions(response) => {
                late_topics(response.results.iter_mut().map(|t| &mut t.error_code), why);
            }
            Response::AlterPartitionReassignments(response) => {
                let partitions = response.responses.iter_mut().flat_map(|t| &mut t.partitions);
                late_topics(partitions.map(|p| &mut p.error_code), why);
            }
            Response::UpdateFeatures(response) => {
                (response.error_code, response.error_message) =
                    (why.code(ErrorCode::NOT_CONTROLLER), None);
                response.results.clear();
            }
            Response::Command(result) => {
                **result = Err(ErrorCode(why.code(ErrorCode::NOT_CONTROLLER)).into());
            }
            _ => return false,
        }
        true
    }
}

/// Why the outcome of a request stays unknown.
#[derive(Clone, Copy)]
enum Unknown {
    TimedOut,
    Deposed,
}

impl Unknown {
    /// The error to return. Clients retry after `moved`, at the new leader.
    fn code(self, moved: ErrorCode) -> i16 {
        match self {
            Unknown::TimedOut => ErrorCode::REQUEST_TIMED_OUT.0,
            Unknown::Deposed => moved.0,
        }
    }
}

/// Takes back success, and the error that only a confirmed leader may return.
fn late<'a>(codes: impl Iterator<Item = &'a mut i16>, unconfirmed: ErrorCode, why: Unknown) {
    let codes = codes.filter(|code| [0, unconfirmed.0].contains(code));
    codes.for_each(|code| *code = why.code(ErrorCode::NOT_LEADER_OR_FOLLOWER));
}

/// The same for topic changes. An error that shows whether a topic exists, or its partition count,
/// also depends on metadata that may never be committed.
fn late_topics<'a>(codes: impl Iterator<Item = &'a mut i16>, why: Unknown) {
    let tells = [
        ErrorCode::NONE,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode::TOPIC_ALREADY_EXISTS,
        ErrorCode::INVALID_PARTITIONS,
        ErrorCode::UNKNOWN_TOPIC_ID,
    ];
    let telling = codes.filter(|code| tells.iter().any(|tells| tells.0 == **code));
    telling.for_each(|code| *code = why.code(ErrorCode::NOT_CONTROLLER));
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::message::delete_topics::{DeletableTopicResult, DeleteTopicsResponse};

    #[test]
    fn a_refusal_that_tells_of_a_deletion_is_as_late_as_a_success() {
        let topic =
            |code: ErrorCode| DeletableTopicResult { error_code: code.0, ..Default::default() };
        let codes =
            [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::NONE, ErrorCode::INVALID_REQUEST];
        let responses = codes.into_iter().map(topic).collect();
        let mut response = Response::from(DeleteTopicsResponse { responses, ..Default::default() });
        response.time_out();
        let Response::DeleteTopics(response) = response else { panic!("another response") };
        let late = ErrorCode::REQUEST_TIMED_OUT.0;
        let told: Vec<i16> = response.responses.iter().map(|topic| topic.error_code).collect();
        assert_eq!(told, [late, late, ErrorCode::INVALID_REQUEST.0], "what nobody can undo stays");
    }
}
