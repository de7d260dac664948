//! ShareFetch (key 78, versions 1-2): acknowledges records and acquires more (KIP-932). Version 2
//! adds the acquire mode (KIP-1206) and renewal (KIP-1222).

crate::messages! {
    /// Acknowledges records and acquires more (KIP-932). Version 2 adds the acquire mode (KIP-1206)
    /// and renewal (KIP-1222).
    struct ShareFetchRequest: key 78, versions [1-2], flexible [0+] {
        /// The group ID.
        group_id: Option<Str> [1+];
        /// The member ID, which the client chooses.
        member_id: Option<Str> [1+] = Some(Str::EMPTY);
        /// 0 opens the session and -1 closes it; otherwise it counts the requests.
        share_session_epoch: i32 [1+];
        /// How long to wait for `min_bytes`.
        max_wait_ms: i32 [1+];
        /// The bytes that are worth a response.
        min_bytes: i32 [1+];
        /// The most bytes to return; the first batch may exceed it.
        max_bytes: i32 [1+] = i32::MAX;
        /// The most records to acquire.
        max_records: i32 [1+];
        /// The preferred number of records in a range of acquired records.
        batch_size: i32 [1+];
        /// 0 acquires whole batches; 1 never exceeds `max_records`.
        share_acquire_mode: i8 [2+];
        /// Whether the request renews locks.
        is_renew_ack: bool [2+];
        /// The topics.
        topics: Vec<FetchTopic> [1+];
        /// Partitions to remove from the session.
        forgotten_topics_data: Vec<ForgottenTopic> [1+];
    }

    /// The request for a topic.
    struct FetchTopic {
        /// The topic ID.
        topic_id: Uuid [1+];
        /// The partitions.
        partitions: Vec<FetchPartition> [1+];
    }

    /// The request for a partition.
    struct FetchPartition {
        /// The partition.
        partition_index: i32 [1+];
        /// Acknowledgements, ascending by offset.
        acknowledgement_batches: Vec<AcknowledgementBatch> [1+];
    }

    /// Acknowledgements for a range of offsets.
    struct AcknowledgementBatch {
        /// The first offset.
        first_offset: i64 [1+];
        /// The last offset, inclusive.
        last_offset: i64 [1+];
        /// One for all offsets, or one for each: 0 gap, 1 accept, 2 release, 3 reject, 4 renew.
        acknowledge_types: Vec<i8> [1+];
    }

    /// Partitions that leave the session.
    struct ForgottenTopic {
        /// The topic ID.
        topic_id: Uuid [1+];
        /// The partitions.
        partitions: Vec<i32> [1+];
    }

    /// The response to [`ShareFetchRequest`].
    struct ShareFetchResponse: key 78, versions [1-2], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [1+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The cause of the error, or null.
        error_message: Option<Str> [1+];
        /// How long a lock lasts, in ms.
        acquisition_lock_timeout_ms: i32 [1+];
        /// The results, by topic.
        responses: Vec<ShareFetchableTopicResponse> [1+];
        /// The addresses of the leaders named in `current_leader`.
        node_endpoints: Vec<NodeEndpoint> [1+];
    }

    /// The results for a topic.
    struct ShareFetchableTopicResponse {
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
        /// The error code of the acknowledgements.
        acknowledge_error_code: i16 [1+];
        /// Its cause, or null.
        acknowledge_error_message: Option<Str> [1+];
        /// The leader, if the client has asked another node.
        current_leader: LeaderIdAndEpoch [1+];
        /// Whole batches, which may include records that were not acquired.
        records: Records [1+];
        /// The offsets that the member now holds.
        acquired_records: Vec<AcquiredRecords> [1+];
    }

    /// A partition's leader.
    struct LeaderIdAndEpoch {
        /// The leader's node ID, or -1.
        leader_id: i32 [1+];
        /// The leader epoch.
        leader_epoch: i32 [1+];
    }

    /// A range of offsets with one delivery count.
    struct AcquiredRecords {
        /// The first offset.
        first_offset: i64 [1+];
        /// The last offset, inclusive.
        last_offset: i64 [1+];
        /// The number of this delivery, from 1.
        delivery_count: i16 [1+];
    }

    /// A node's address.
    struct NodeEndpoint {
        /// The node ID.
        node_id: i32 [1+];
        /// The host name.
        host: Str [1+];
        /// The port.
        port: i32 [1+];
        /// The rack, or null.
        rack: Option<Str> [1+];
    }
}
