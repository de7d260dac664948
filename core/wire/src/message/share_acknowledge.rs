//! ShareAcknowledge (key 79, versions 1-2): acknowledges records (KIP-932). Version 2 adds renewal
//! (KIP-1222).

pub use super::share_fetch::{FetchTopic, LeaderIdAndEpoch, NodeEndpoint};

crate::messages! {
    /// Acknowledges records (KIP-932). Version 2 adds renewal (KIP-1222).
    struct ShareAcknowledgeRequest: key 79, versions [1-2], flexible [0+] {
        /// The group ID.
        group_id: Option<Str> [1+];
        /// The member ID, which the client chooses.
        member_id: Option<Str> [1+] = Some(Str::EMPTY);
        /// 0 opens the session and -1 closes it; otherwise it counts the requests.
        share_session_epoch: i32 [1+];
        /// Whether the request renews locks.
        is_renew_ack: bool [2+];
        /// The topics.
        topics: Vec<FetchTopic> [1+];
    }

    /// The response to [`ShareAcknowledgeRequest`].
    struct ShareAcknowledgeResponse: key 79, versions [1-2], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [1+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The cause of the error, or null.
        error_message: Option<Str> [1+];
        /// How long a lock lasts, in ms.
        acquisition_lock_timeout_ms: i32 [2+];
        /// The results, by topic.
        responses: Vec<ShareAcknowledgeTopicResponse> [1+];
        /// The addresses of the leaders named in `current_leader`.
        node_endpoints: Vec<NodeEndpoint> [1+];
    }

    /// The results for a topic.
    struct ShareAcknowledgeTopicResponse {
        /// The topic ID.
        topic_id: Uuid [1+];
        /// The partitions.
        partitions: Vec<PartitionData> [1+];
    }

    /// The result for a partition.
    struct PartitionData {
        /// The partition.
        partition_index: i32 [1+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The cause of the error, or null.
        error_message: Option<Str> [1+];
        /// The leader, if the client has asked another node.
        current_leader: LeaderIdAndEpoch [1+];
    }
}
